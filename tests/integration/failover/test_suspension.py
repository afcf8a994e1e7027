"""A real host suspends its programs while it has no permit, whichever of its processes dies."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import psutil

from tests.support.live.cluster import EVERY_S, LiveCluster, cluster, pause
from tests.support.live.harness import LiveHost, alive, wait_for
from tests.support.ports import free_port

# Two seconds of a suspension would fail the check. SIGHUP does not end the program.
PROGRAMS = """
[program:store]
command = nohup {python} -m http.server --bind 127.0.0.1 {port}
startsecs = 0
failover = together
readiness = tcp=127.0.0.1:{port}
liveness = http=http://127.0.0.1:{port}/ period=1 timeout=1 failures=2
"""


def has_new_guard(host: LiveHost, before: int) -> bool:
    return host.permit_guard not in (0, before)


@contextmanager
def frozen(hosts: LiveCluster, *names: str) -> Iterator[None]:
    by_name = [hosts.by_name[name] for name in names]
    pids = [pid for host in by_name for pid in (host.pid, *host.children())]
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


class Site:
    """Three hosts, and the process of the store on its `home`."""

    def __init__(self, hosts: LiveCluster) -> None:
        hosts.start(*hosts.names)
        hosts.wait_operation()
        self.hosts = hosts
        self.wait(lambda: all(each.permit_guard for each in hosts.by_name.values()))
        self.name = wait_for(
            lambda: next((n for n in hosts.names if hosts.by_name[n].info("store")["pid"]), ""),
            hosts.logs,
        )
        self.home = hosts.by_name[self.name]
        self.standbys = hosts.others(self.name)
        self.store = psutil.Process(self.home.info("store")["pid"])

    def wait(self, condition: Callable[[], object]) -> None:
        wait_for(condition, self.hosts.logs, every_s=EVERY_S)

    def is_suspended(self) -> bool:
        return self.store.status() == psutil.STATUS_STOPPED

    def settle(self) -> None:
        self.hosts.wait_operation()
        pause(2)  # nothing shows that an acknowledgement has arrived


def reload_standbys(site: Site) -> None:
    """Supervisor closes all descriptors at a reload, including those to the guard."""
    for name in site.standbys:
        standby = site.hosts.by_name[name]
        before = standby.permit_guard
        standby.ctl("reload")
        site.wait(partial(has_new_guard, standby, before))
        standby.wait_ready()
        site.hosts.wait_operation()
    site.settle()


def kill_guard_during_suspension(site: Site) -> None:
    with frozen(site.hosts, *site.standbys):
        site.wait(site.is_suspended)
        first = wait_for(lambda: site.home.permit_guard, site.hosts.logs)
        os.kill(first, signal.SIGKILL)
        site.wait(partial(has_new_guard, site.home, first))
        pause(3)
        assert site.is_suspended()

    site.wait(lambda: not site.is_suspended())
    site.settle()
    assert site.home.info("store")["pid"] == site.store.pid
    assert "stopping store" not in site.home.log()


def restart_during_suspension(site: Site) -> None:
    """The restart cannot be completed, but must not remain as a stop."""
    with frozen(site.hosts, *site.standbys):
        site.wait(site.is_suspended)
        site.wait(lambda: not site.hosts.status(site.name)["master"])
        assert "ERROR" in site.home.run_ctl("restart", "store").stdout
        assert not alive(site.store.pid)

    site.wait(lambda: site.home.info("store")["pid"])
    site.store = psutil.Process(site.home.info("store")["pid"])
    site.settle()


def kill_supervisord_during_suspension(site: Site) -> None:
    with frozen(site.hosts, *site.standbys):
        site.wait(lambda: "SUSPENDED" in site.home.info("store")["description"])

        # The agent would stop the program of a dead supervisord, if a master told it to.
        os.kill(site.home.agent_pid(), signal.SIGKILL)
        os.kill(site.home.pid, signal.SIGKILL)
        site.wait(lambda: not alive(site.store.pid))
    site.hosts.kill_host(site.name)


def test_a_suspension_outlasts_the_guard_but_not_supervisord(tmp_path: Path) -> None:
    programs = PROGRAMS.format(python=sys.executable, port=free_port())
    with cluster(tmp_path, programs=programs) as hosts:
        site = Site(hosts)
        reload_standbys(site)
        kill_guard_during_suspension(site)
        restart_during_suspension(site)
        kill_supervisord_during_suspension(site)
