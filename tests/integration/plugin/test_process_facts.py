"""Exit details and extra arguments of a process: facts 13 and 14 of test_plugin_facts.py."""

from __future__ import annotations

import os
import signal
import sys

import pytest

from supvisors.domain.model import ProcessState
from tests.support.live.harness import LiveHost, command_line, wait_for
from tests.support.live.probe import Probe

STARTING = ProcessState.STARTING
RUNNING = ProcessState.RUNNING
BACKOFF = ProcessState.BACKOFF
STOPPING = ProcessState.STOPPING
STOPPED = ProcessState.STOPPED
EXITED = ProcessState.EXITED
FATAL = ProcessState.FATAL

ENDS = {
    "stopped": ("sleep 1000", None, signal.SIGTERM, STOPPED),
    "unexpected": ("sh -c 'sleep 0.3; exit 3'", 3, None, EXITED),
    "expected": ("sh -c 'sleep 0.3; exit 0'", 0, None, EXITED),
    "killed": ("sh -c 'sleep 0.3; kill -KILL $$'", None, signal.SIGKILL, EXITED),
}


@pytest.mark.parametrize("end", ENDS)
def test_fact_13_events_include_pid_exit_code_signal_and_run_time(
    host: LiveHost, probe: Probe, end: str
) -> None:
    command, code, number, state = ENDS[end]
    host.write(f"[program:one]\ncommand = {command}\nstartsecs = 0\nautorestart = false\n")
    host.start()
    starting = probe.inputs.wait("ProcessChanged", name="one", state=STARTING)
    if end == "stopped":
        host.wait_executed()
        host.rpc().supervisor.stopProcess("one")
    ended = probe.inputs.wait("ProcessChanged", name="one", state=state)
    assert starting["pid"] > 0
    assert {record["pid"] for record in probe.inputs.lines("ProcessChanged", name="one")} == {
        starting["pid"]
    }
    assert (ended["exit"]["code"], ended["exit"]["signal"]) == (code, number)
    assert ended["expected"] is (code == 0 or end == "stopped")
    ran_ms = (ended["wall_ns"] - starting["wall_ns"]) / 1e6
    assert abs(ended["exit"]["run_time_ms"] - ran_ms) < 250


def test_fact_13_failed_start_reports_its_reason(host: LiveHost, probe: Probe) -> None:
    host.write(
        """
        [program:quick]
        command = sh -c 'exit 7'
        startsecs = 60
        startretries = 0

        [program:missing]
        command = /no/such/program
        startretries = 0
        """
    )
    host.start()
    quick = probe.inputs.wait("ProcessChanged", name="quick", state=BACKOFF)["exit"]
    missing = probe.inputs.wait("ProcessChanged", name="missing", state=BACKOFF)["exit"]
    assert (quick["code"], quick["signal"]) == (7, None)
    assert "Exited too quickly" in quick["spawn_error"]
    assert (missing["code"], missing["signal"], missing["run_time_ms"]) == (None, None, None)
    assert "can't find command" in missing["spawn_error"]
    for name in ("quick", "missing"):
        probe.inputs.wait("ProcessChanged", name=name, state=FATAL)
        assert probe.inputs.states(name) == [STARTING, BACKOFF, FATAL]


def test_fact_14_extra_arguments_are_kept_until_a_manual_start_without_arguments(
    host: LiveHost, probe: Probe
) -> None:
    host.write(
        """
        [program:shell]
        command = sh -c "sleep 1000; true" plain
        startsecs = 0
        autostart = false
        autorestart = true
        stopasgroup = true
        killasgroup = true
        """
    )
    host.start()

    def arguments_of_run(number: int) -> list[str]:
        pid = probe.inputs.wait("ProcessChanged", number, name="shell", state=RUNNING)["pid"]
        host.wait_executed()
        return command_line(pid)[3:]

    assert probe.do("start", namespec="shell", extra_args="--more") == ("", "")
    assert arguments_of_run(1) == ["plain", "--more"]
    assert "No config updates" in host.ctl("reread")
    assert host.ctl("update") == ""
    os.killpg(host.info("shell")["pid"], signal.SIGKILL)
    assert arguments_of_run(2) == ["plain", "--more"], "an automatic restart keeps them"
    host.rpc().supervisor.stopProcess("shell")
    host.rpc().supervisor.startProcess("shell")
    assert arguments_of_run(3) == ["plain"]


def test_fact_14_fastcgi_programs_and_event_listeners_work(host: LiveHost, probe: Probe) -> None:
    host.directory.joinpath("listener.py").write_text(LISTENER)
    host.write(
        f"""
        [fcgi-program:fast]
        socket = unix://%(here)s/fast.sock
        command = sh -c "test -S /proc/self/fd/0 && echo a socket; sleep 1000" plain
        startsecs = 0
        stopasgroup = true
        killasgroup = true

        [eventlistener:ear]
        command = {sys.executable} %(here)s/listener.py
        events = PROCESS_STATE
        startsecs = 0
        """
    )
    host.start()
    received = host.directory / "heard"
    host.wait_output("fast", "a socket")
    host.wait_executed()
    host.rpc().supervisor.stopProcess("fast")
    assert probe.do("start", namespec="fast", extra_args="more") == ("", "")
    pid = probe.inputs.wait("ProcessChanged", 2, name="fast", state=RUNNING)["pid"]
    host.wait_executed()
    assert command_line(pid)[3:] == ["plain", "more"]
    wait_for(received.exists, "the listener receives an event")
    wait_for(lambda: received.read_text().count("processname:fast") >= 5, "all events arrive")
    os.kill(host.info("ear")["pid"], signal.SIGKILL)
    ended = probe.inputs.wait("ProcessChanged", name="ear", state=EXITED)
    assert ended["exit"]["signal"] == signal.SIGKILL
    probe.inputs.wait("ProcessChanged", 2, name="ear", state=RUNNING)
    assert probe.inputs.states("fast") == [
        *(STARTING, RUNNING, STOPPING, STOPPED),
        *(STARTING, RUNNING),
    ]


LISTENER = """
import sys

while True:
    print("READY", flush=True)
    header = dict(word.split(":") for word in sys.stdin.readline().split())
    with open("heard", "a") as file:
        print(sys.stdin.read(int(header["len"])), file=file)
    print("RESULT 2", end="\\nOK", flush=True)
"""
