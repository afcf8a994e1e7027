"""A real host suspends its programs while it has no permit, whichever of its processes dies."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psutil

from tests.support.live.cluster import EVERY_S, LiveCluster, cluster, pause
from tests.support.live.harness import LiveHost, alive, command_line, wait_for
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


def guard_of(host: LiveHost) -> int:
    return next((pid for pid in host.children() if "permits" in str(command_line(pid))), 0)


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


def test_a_suspension_outlasts_the_guard_but_not_supervisord(tmp_path: Path) -> None:
    programs = PROGRAMS.format(python=sys.executable, port=free_port())
    with cluster(tmp_path, programs=programs) as hosts:
        hosts.start(*hosts.names)
        hosts.wait_operation()
        wait_for(lambda: all(map(guard_of, hosts.by_name.values())), hosts.logs, every_s=EVERY_S)
        name = next(name for name in hosts.names if hosts.by_name[name].info("store")["pid"])
        home = hosts.by_name[name]
        store = psutil.Process(home.info("store")["pid"])
        pause(3)  # nothing shows that the first acknowledgement has arrived

        def wait_until(*, is_suspended: bool) -> None:
            wait_for(
                lambda: (store.status() == psutil.STATUS_STOPPED) == is_suspended,
                hosts.logs,
                every_s=EVERY_S,
            )

        with frozen(hosts, *hosts.others(name)):
            wait_until(is_suspended=True)
            first = wait_for(lambda: guard_of(home), hosts.logs)
            os.kill(first, signal.SIGKILL)
            wait_for(lambda: guard_of(home) not in (0, first), hosts.logs, every_s=EVERY_S)
            pause(3)
            assert store.status() == psutil.STATUS_STOPPED

        wait_until(is_suspended=False)
        hosts.wait_operation()
        assert home.info("store")["pid"] == store.pid
        assert "stopping store" not in home.log()

        with frozen(hosts, *hosts.others(name)):
            wait_for(lambda: home.log().count("suspended store") >= 2, hosts.logs, every_s=EVERY_S)
            wait_until(is_suspended=True)
            pause(0.5)  # the guard arms the kill after it has sent the signals

            # The agent would stop the program of a dead supervisord, if a master told it to.
            os.kill(home.agent_pid(), signal.SIGKILL)
            os.kill(home.pid, signal.SIGKILL)
            wait_for(lambda: not alive(store.pid), hosts.logs, every_s=EVERY_S)
        hosts.kill_host(name)
