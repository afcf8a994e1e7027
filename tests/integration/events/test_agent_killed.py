"""Clients lose no event when the agent is killed, frozen or orphaned.

The core's recorded inputs have no gap and no duplicate, and the clients agree with supervisord.
"""

from __future__ import annotations

import functools
import os
import signal
import threading
import time
from pathlib import Path
from typing import Any

import pytest

from supvisors.domain.model import ProcessState
from tests.support.live.harness import LiveHost, ReceivedEvents, alive, wait_for
from tests.support.live.probe import recorded


def inputs(trace: Path) -> list[dict[str, Any]]:
    """Return the inputs that all successive agents of a host recorded."""
    lines, _ = recorded(trace.read_bytes())
    return lines


def numbers(trace: Path) -> list[int]:
    """Return the sequence numbers of all records that the agents received."""
    reported = inputs(trace)
    return [
        entry["seq"]
        for entry in reported
        if "seq" in entry and entry["input"] != "ProcessListLoaded"
    ]


@pytest.mark.parametrize("count", [30, pytest.param(300, marks=pytest.mark.long("live-long"))])
@pytest.mark.saturates
def test_no_event_is_lost_when_the_agent_is_killed_in_a_burst(
    host: LiveHost, received: ReceivedEvents, count: int
) -> None:
    trace = host.directory / "trace"
    host.environment["SUPVISORS_TRACE"] = str(trace)
    host.write(
        f"""
        [program:burst]
        command = sleep 1000
        process_name = %(process_num)d
        numprocs = {count}
        autostart = false
        startsecs = 0
        stdout_logfile = NONE
        stderr_logfile = NONE
        """
    )
    host.start()
    burst = Burst(host)
    burst.start()
    try:
        for kills in range(1, 6):
            wait_for(
                functools.partial(_has_reached_incarnation, trace, kills),
                "a new agent with records",
                every_s=0.05,
            )
            os.kill(wait_for(host.agent_pid, host.log), signal.SIGKILL)
    finally:
        burst.finish()
    host.wait_ready()
    wait_for(lambda: len(_stops(trace)) >= count * burst.rounds, host.log)

    reported_numbers = numbers(trace)
    assert reported_numbers == list(range(1, max(reported_numbers) + 1)), "each once, in order"
    wait_for(lambda: received.state() == host.states(), lambda: _difference(received, host))
    reported = [
        (entry["name"], entry["state"])
        for entry in inputs(trace)
        if entry["input"] == "ProcessChanged" and entry["group"] == "burst"
    ]
    for number in range(count):
        states = [state for name, state in reported if name == str(number)]
        assert states == [10, 20, 40, 0] * burst.rounds, f"burst:{number}"


class Burst(threading.Thread):
    """Starts and stops the processes repeatedly, until `finish` is called."""

    def __init__(self, host: LiveHost) -> None:
        super().__init__()
        self.rounds = 0
        self._rpc = host.rpc().supervisor
        self._last_round = threading.Event()

    def run(self) -> None:
        while not self._last_round.is_set() or not self.rounds:
            self._rpc.startProcessGroup("burst")
            self._rpc.stopProcessGroup("burst")
            self.rounds += 1

    def finish(self) -> None:
        self._last_round.set()
        self.join()


def _has_reached_incarnation(trace: Path, incarnations: int) -> bool:
    return _incarnation(trace) >= incarnations


def _incarnation(trace: Path) -> int:
    """Return how many agents have started, or 0 if the latest has no record yet."""
    reported = inputs(trace) if trace.exists() else []
    incarnations = [at for at, entry in enumerate(reported) if entry["input"] == "Started"]
    has_records = any(entry["input"] == "ProcessChanged" for entry in reported[incarnations[-1] :])
    return len(incarnations) if has_records else 0


def _stops(trace: Path) -> list[dict[str, Any]]:
    """Return the recorded STOPPED events of the group `burst`."""
    return [e for e in inputs(trace) if e.get("group") == "burst" and e.get("state") == 0]


def _difference(received: ReceivedEvents, host: LiveHost) -> str:
    real = host.states()
    reported = received.state()
    return str(
        {
            name: (reported.get(name), real[name])
            for name in real
            if reported.get(name) != real[name]
        }
    )


def test_frozen_agent_does_not_block_supervisord_and_catches_up(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write("[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n")
    host.start()
    received.wait("event", name="camera", state=ProcessState.RUNNING)
    pid = host.agent_pid()
    os.kill(pid, signal.SIGSTOP)
    try:
        began = time.monotonic()
        for _ in range(20):
            wait_for(lambda: _is_executing(host.info("camera")["pid"], "sleep"))
            host.rpc().supervisor.stopProcess("camera")
            host.rpc().supervisor.startProcess("camera")
        assert time.monotonic() - began < 10, "40 commands, each far below a second"
        assert not received.bodies("event", name="camera", state=ProcessState.STOPPED)
    finally:
        os.kill(pid, signal.SIGCONT)
    received.wait("event", count=21, name="camera", state=ProcessState.RUNNING)

    assert len(received.bodies("event", name="camera", state=ProcessState.STOPPED)) == 20
    assert host.agent_pid() == pid
    wait_for(lambda: received.state() == host.states(), lambda: _difference(received, host))


def _is_executing(pid: int, program: str) -> bool:
    """Return whether a child has called `exec`. A signal sent before that is lost."""
    return Path(f"/proc/{pid}/comm").read_text().strip() == program


def test_supervisord_publishes_events_again_after_kill_and_restart(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write("[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n")
    host.start()
    received.wait("event", name="camera", state=ProcessState.RUNNING)
    camera_pid = host.info("camera")["pid"]
    host.kill()
    os.kill(camera_pid, signal.SIGKILL)
    wait_for(lambda: not alive(camera_pid), "the camera ends")
    host.start()
    received.wait("supvisors", count=2, statename="OPERATION")
    received.wait("event", count=2, name="camera", state=ProcessState.RUNNING)

    wait_for(lambda: received.state() == host.states(), lambda: _difference(received, host))


def test_stopped_supervisord_leaves_no_child_process(host: LiveHost) -> None:
    host.write("[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n")
    host.start()
    children = host.children()
    assert len(children) == 2
    assert host.stop() == 0
    assert not [pid for pid in children if alive(pid)]


def test_manually_restarted_agent_reports_the_events_it_missed(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write("[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n")
    host.start()
    received.wait("event", name="camera", state=ProcessState.RUNNING)
    pid = host.agent_pid()
    host.ctl("stop", "supvisors")
    host.rpc().supervisor.stopProcess("camera")
    assert host.info("supvisors")["statename"] == "STOPPED", "an explicit stop is respected"
    host.ctl("start", "supvisors")
    host.wait_ready()
    received.wait("event", name="camera", state=ProcessState.STOPPED)

    assert host.agent_pid() not in (0, pid)
    wait_for(lambda: received.state() == host.states(), lambda: _difference(received, host))
    assert "SHUTDOWN" not in [body["statename"] for body in received.bodies("supvisors")]
