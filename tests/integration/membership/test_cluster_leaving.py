"""An agent exits while its supervisord keeps running, or a supervisord shuts down cleanly."""

from __future__ import annotations

import signal
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.live.cluster import LIMIT_S, LONG, LiveCluster, cluster, now
from tests.support.live.harness import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.also_in("live-long")]


def _kill(hosts: LiveCluster, name: str) -> None:
    hosts.signal_agent(name, signal.SIGKILL)


def _restart(hosts: LiveCluster, name: str) -> None:
    printed = hosts.by_name[name].ctl("restart", "supvisors")
    assert "supvisors: started" in printed, printed


def _end(hosts: LiveCluster, name: str, how: Callable[[LiveCluster, str], None]) -> None:
    """Terminate the agent of a host, and wait until the next agent has joined."""
    before = hosts.by_name[name].agent_pid()
    begin = now()
    how(hosts, name)
    wait_for(lambda: hosts.by_name[name].agent_pid() not in (0, before), hosts.logs)
    hosts.wait_address(name, "RUNNING", name, since=begin)
    hosts.wait_operation()
    hosts.cause_events(name)
    shown = hosts.wait_consistent()
    assert shown["addresses"] == dict.fromkeys(hosts.names, "RUNNING")


@pytest.mark.parametrize(
    "name", [pytest.param("beta", marks=pytest.mark.long("live-long")), "alpha"]
)
def test_host_is_not_lost_when_only_its_agent_restarts(tmp_path: Path, name: str) -> None:
    # On a busy machine, the agent may need longer than the default timeout to restart.
    with cluster(tmp_path, options="" if LONG else "inactivity_ticks = 20") as hosts:
        # Linux divides CPU time between sessions, so other tests then delay the agent much less.
        hosts.by_name[name].prefix = ("setsid",)
        hosts.start()
        others = hosts.others(name)
        begin = now()
        for how in (_kill, _restart, _kill):
            _end(hosts, name, how)
        assert not hosts.lost_since(begin, *others), hosts.logs()
        for other in others:
            log = hosts.by_name[other].agent_log()
            leave_notices = [line for line in log.splitlines() if "leave notice received" in line]
            assert len(leave_notices) == 1, log
            assert f"address={name} leaving=agent" in leave_notices[0]
            events = hosts.received[other].bodies("event", address=name, name="camera")
            assert [body["state"] for body in events] in ([20], []), "its programs went on"


@pytest.mark.parametrize(
    "name", [pytest.param("gamma", marks=pytest.mark.long("live-long")), "alpha"]
)
def test_host_becomes_silent_immediately_after_a_clean_shutdown(tmp_path: Path, name: str) -> None:
    with cluster(tmp_path) as hosts:
        hosts.start()
        others = hosts.others(name)
        hosts.by_name[name].rpc().supervisor.startProcess("station:radio")
        for observer in others:
            hosts.received[observer].wait("process", process_name="radio", addresses=[name])
        begin = now()
        assert hosts.by_name[name].stop() == 0
        ended = now()
        silent = hosts.wait_address(name, "SILENT", since=begin)
        print("SILENT after its end:", {n: round(at - ended, 2) for n, at in silent.items()})
        assert max(silent.values()) - ended < LIMIT_S / 2, "a leave notice, not a timeout"
        hosts.wait_operation(*others)
        shown = hosts.wait_consistent(*others)
        states = {p["process_name"]: (p["statename"], p["addresses"]) for p in shown["processes"]}
        assert states == {"camera": ("RUNNING", others), "radio": ("STOPPED", [])}
        assert shown["master"] == others[0]
        for observer in others:
            reported = hosts.received[observer].bodies("process", process_name="radio")
            assert "FATAL" not in [body["statename"] for body in reported]
            assert set(hosts.lost_since(begin, observer)) == {
                f"{observer} reports {name} as SILENT"
            }
        hosts.start(name)
        hosts.wait_consistent()
