"""Process events report their cause, the restart count and whether a restart will follow.

The process snapshot also includes the configured timing options.
"""

from __future__ import annotations

import os
import signal
from typing import Any

import pytest

from supvisors.domain.model import ProcessState
from supvisors.domain.runs import (
    BY_AUTORESTART,
    BY_AUTOSTART,
    BY_COMMAND,
    BY_NOTHING,
    BY_RELOAD,
    BY_SHUTDOWN,
    CauseCode,
    ProcessCause,
)
from tests.support.live.harness import LiveHost
from tests.support.live.probe import Probe

STARTING = ProcessState.STARTING
RUNNING = ProcessState.RUNNING
BACKOFF = ProcessState.BACKOFF
STOPPING = ProcessState.STOPPING
STOPPED = ProcessState.STOPPED
EXITED = ProcessState.EXITED
FATAL = ProcessState.FATAL

A_RULE = ProcessCause(CauseCode.AUTOMATIC, "a rule")
CONCILIATION = ProcessCause(CauseCode.CONFLICT, "conciliation", "SENICIDE")
FAILOVER = ProcessCause(CauseCode.HOST_LOST, "moved", "RESTART_PROCESS", "beta")

SLEEPER = """
    [program:sleeper]
    command = sleep 1000
    startsecs = 0
    autorestart = {autorestart}
    startretries = 7
    stopwaitsecs = 11
"""


def changes(probe: Probe, name: str) -> list[tuple[int, ProcessCause, int, bool]]:
    """Return the state, cause, restart count and restart flag of each event of a process."""
    lines = probe.inputs.lines("ProcessChanged", name=name)
    return [(i["state"], i["cause"], i["restarts"], i["again"]) for i in lines]


def cause_of(probe: Probe, count: int = 1, **keys: object) -> ProcessCause:
    cause: ProcessCause = probe.inputs.wait("ProcessChanged", count, **keys)["cause"]
    return cause


def kill(host: LiveHost, probe: Probe, count: int) -> None:
    """Kill the sleeper during its run number `count`."""
    pid = probe.inputs.wait("ProcessChanged", count, name="sleeper", state=RUNNING)["pid"]
    host.wait_executed()
    os.kill(pid, signal.SIGKILL)


def start_quick(probe: Probe) -> None:
    """Start the program that exits at once: supervisord may see its end before it answers."""
    fault, _ = probe.do("start", namespec="quick", cause=A_RULE)
    assert fault in ("", "SPAWN_ERROR")


def test_autostart_and_autorestart_are_reported_as_causes(host: LiveHost, probe: Probe) -> None:
    host.write(SLEEPER.format(autorestart="unexpected"))
    host.start()
    kill(host, probe, 1)
    kill(host, probe, 2)
    probe.inputs.wait("ProcessChanged", 3, name="sleeper", state=RUNNING)
    assert changes(probe, "sleeper") == [
        (STARTING, BY_AUTOSTART, 0, False),
        (RUNNING, BY_AUTOSTART, 0, False),
        (EXITED, BY_AUTOSTART, 0, True),
        (STARTING, BY_AUTORESTART, 1, False),
        (RUNNING, BY_AUTORESTART, 1, False),
        (EXITED, BY_AUTORESTART, 1, True),
        (STARTING, BY_AUTORESTART, 2, False),
        (RUNNING, BY_AUTORESTART, 2, False),
    ]


def test_agent_and_supervisorctl_commands_report_their_own_cause(
    host: LiveHost, probe: Probe
) -> None:
    host.write(SLEEPER.format(autorestart="true"))
    host.start()
    kill(host, probe, 1)
    probe.inputs.wait("ProcessChanged", 2, name="sleeper", state=RUNNING)
    host.wait_executed()
    assert probe.do("stop", namespec="sleeper", cause=CONCILIATION) == ("", "")
    probe.inputs.wait("ProcessChanged", name="sleeper", state=STOPPED)
    assert probe.do("start", namespec="sleeper", cause=FAILOVER) == ("", "")
    probe.inputs.wait("ProcessChanged", 3, name="sleeper", state=RUNNING)
    host.wait_executed()
    host.ctl("restart", "sleeper")
    probe.inputs.wait("ProcessChanged", 4, name="sleeper", state=RUNNING)
    assert changes(probe, "sleeper")[3:] == [
        *((state, BY_AUTORESTART, 1, False) for state in (STARTING, RUNNING)),
        *((state, CONCILIATION, 1, False) for state in (STOPPING, STOPPED)),
        *((state, FAILOVER, 0, False) for state in (STARTING, RUNNING)),
        *((state, BY_COMMAND, 0, False) for state in (STOPPING, STOPPED)),
        *((state, BY_COMMAND, 0, False) for state in (STARTING, RUNNING)),
    ]


def test_start_retry_keeps_the_cause_of_the_first_attempt(host: LiveHost, probe: Probe) -> None:
    host.write(
        """
        [program:quick]
        command = sh -c "exit 7"
        startsecs = 60
        startretries = 1
        autostart = false
        autorestart = true
        """
    )
    host.start()
    start_quick(probe)
    probe.inputs.wait("ProcessChanged", name="quick", state=FATAL)
    assert changes(probe, "quick") == [
        *((state, A_RULE, 0, False) for state in (STARTING, BACKOFF)),
        *((state, A_RULE, 1, False) for state in (STARTING, BACKOFF, FATAL)),
    ]


@pytest.mark.parametrize(
    ("autorestart", "code", "again"),
    [("false", 3, False), ("unexpected", 3, True), ("unexpected", 0, False), ("true", 0, True)],
)
def test_exit_event_reports_whether_autorestart_will_follow(
    host: LiveHost, probe: Probe, autorestart: str, code: int, again: bool
) -> None:
    host.write(
        f"""
        [program:one]
        command = sh -c "sleep 0.1; exit {code}"
        startsecs = 0
        autorestart = {autorestart}
        stopasgroup = true
        """
    )
    host.start()
    ended = probe.inputs.wait("ProcessChanged", name="one", state=EXITED)
    assert (ended["again"], ended["cause"]) == (again, BY_AUTOSTART)
    if again:
        probe.inputs.wait("ProcessChanged", 2, name="one", state=STARTING)
    else:
        host.ctl("start", "one")
        assert cause_of(probe, 2, name="one", state=STARTING) == BY_COMMAND


BACKS_OFF = """
    [program:quick]
    command = sh -c "exit 7"
    startsecs = 60
    startretries = 1000
    autostart = false
"""


@pytest.mark.parametrize(("action", "cause"), [("restart", BY_RELOAD), ("shutdown", BY_SHUTDOWN)])
def test_reload_and_shutdown_are_reported_as_stop_causes(
    host: LiveHost, probe: Probe, action: str, cause: ProcessCause
) -> None:
    host.write(SLEEPER.format(autorestart="true") + BACKS_OFF)
    host.start()
    start_quick(probe)
    assert cause_of(probe, name="quick", state=BACKOFF) == A_RULE
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    host.wait_executed()
    probe.send({"do": action})
    for state in (STOPPING, STOPPED):
        assert cause_of(probe, name="sleeper", state=state) == cause
    assert cause_of(probe, name="quick", state=FATAL) == A_RULE, "it is given up, not stopped"
    if action == "shutdown":
        host.wait_ended()
        return
    reset = probe.inputs.wait("GroupsReset")
    assert {process["why"] for process in reset["processes"]} == {BY_NOTHING}
    host.wait_ready()


def test_process_snapshot_includes_cause_restart_count_and_timing(
    host: LiveHost, probe: Probe
) -> None:
    host.write(SLEEPER.format(autorestart="true"))
    host.start()
    kill(host, probe, 1)
    probe.inputs.wait("ProcessChanged", 2, name="sleeper", state=RUNNING)
    os.kill(host.agent_pid(), signal.SIGKILL)
    host.wait_ready()
    again = probe.inputs.wait("ProcessListLoaded", 2)
    timing = {"startsecs": 0, "startretries": 7, "stopwaitsecs": 11, "priority": 999}
    assert _process(again)["timing"] == {**timing, "has_autorestart": True}
    assert (_process(again)["why"], _process(again)["restarts"]) == (BY_AUTORESTART, 1)


def _process(loaded: dict[str, Any]) -> dict[str, Any]:
    (found,) = (p for p in loaded["processes"] if p["name"] == "sleeper")
    return dict(found)
