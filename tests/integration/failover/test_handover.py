"""Hosts shut down in an orderly way: the master hands over, and three voters remain."""

from __future__ import annotations

import os
import signal
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import EVERY_S, QUICK, LiveCluster, now, pause
from tests.support.live.harness import wait_for
from tests.support.live.managed import copies, managed, pid_of, programs, wait_changes, wait_copies
from tests.support.live.nats_setup import nats_options, servers

pytestmark = pytest.mark.slow

RULES: Final = """
<root>
  <application name="app">
    <program name="web"/>
    <program name="idle"/>
  </application>
</root>
"""
#: `web` ignores SIGTERM, so the test decides when it has stopped.
PROGRAMS: Final = programs(
    {"app": ("web", "idle")},
    commands={"web": "sh -c \"trap '' TERM; exec sleep 1000\""},
    lines={"web": "stopwaitsecs = 600\nstartsecs = 1"},
)


def _wait_master(hosts: LiveCluster, names: list[str]) -> str:
    """Wait until these hosts operate under one of themselves, and return that master."""
    wait_for(
        lambda: all(hosts.status(name)["master"] in names for name in names),
        hosts.logs,
        every_s=EVERY_S,
    )
    hosts.wait_operation(*names)
    return str(hosts.status(names[0])["master"])


@pytest.mark.parametrize(
    ("topology", "signals_all"),
    [
        ("mesh", False),
        ("mesh", True),
        pytest.param("star", True, marks=pytest.mark.long("live-long")),
        ("nats", True),
    ],
)
def test_master_hands_over_and_reports_until_its_programs_have_stopped(
    tmp_path: Path, topology: str, signals_all: bool
) -> None:
    with ExitStack() as stack:
        options = "cluster = star\ndirectors = alpha, beta, gamma" if topology == "star" else ""
        if topology == "nats":
            options = nats_options(stack.enter_context(servers(tmp_path, 1)), "alpha, beta, gamma")
        hosts = stack.enter_context(managed(tmp_path, RULES, f"{QUICK}\n{options}", PROGRAMS))
        hosts.start()
        old = _wait_master(hosts, hosts.others())
        host = hosts.by_name[old]
        host.rpc().supervisor.startProcess("app:web")
        wait_copies(hosts, "app:web", [old])
        web = pid_of(hosts, "app:web", old)
        begin = now()
        try:
            # With its default KillMode, systemd signals all processes of the service.
            others = [pid for pid in host.processes() if pid != host.pid]
            for pid in [host.pid, *others] if signals_all else [host.pid]:
                with suppress(ProcessLookupError):  # supervisord may have stopped it already
                    os.kill(pid, signal.SIGTERM)
            new = _wait_master(hosts, hosts.others(old))
            assert hosts.by_name[new].rpc().supvisors.start_process("CONFIG", "app:idle", "", True)
            assert len(copies(hosts, "app:idle", *hosts.others(old))) == 1
            pause(1.5)  # longer than an agent waits after a stop signal
        finally:
            os.kill(web, signal.SIGKILL)
        assert host.wait_ended() == 0
        wait_changes(hosts, new, begin, [("app:web", old, "STOPPED")])
        notice = f"address={old} leaving=supervisord"
        wait_for(lambda: notice in hosts.by_name[new].agent_log(), hosts.logs)


def test_last_host_keeps_its_programs_and_continues_alone_after_a_recovery(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, written=programs({"app": ("web", "idle")})) as hosts:
        hosts.start()
        last = hosts.by_name["gamma"]
        last.rpc().supervisor.startProcess("app:web")
        web = pid_of(hosts, "app:web", "gamma")
        for name in ("alpha", "beta"):
            assert hosts.by_name[name].stop() == 0
            hosts.wait_address(name, "SILENT", "gamma")
        assert not hosts.status("gamma")["master"]
        assert "'supvisors cluster recover'" in run("status", "-c", last.conf).stdout
        assert run("cluster", "recover", "--yes", "-c", last.conf).returncode == 0
        hosts.wait_operation("gamma")
        assert last.rpc().supvisors.start_process("CONFIG", "app:idle", "", True)
        assert pid_of(hosts, "app:web", "gamma") == web
