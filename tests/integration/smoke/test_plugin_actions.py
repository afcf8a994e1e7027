"""Each action that the agent can ask the plugin to run, and the Supervisor fault of each error."""

from __future__ import annotations

from typing import Any

import pytest

from supvisors.domain.model import ProcessState
from supvisors.plugin.actions import TAIL_BYTES_MAX
from tests.support.live.harness import LiveHost, alive, command_line, wait_for
from tests.support.live.probe import Probe

RUNNING = ProcessState.RUNNING
STOPPED = ProcessState.STOPPED

PROGRAMS = """
    [program:sleeper]
    command = sleep 1000
    startsecs = 0

    [program:idle]
    command = sh -c "sleep 1000; true"
    startsecs = 0
    autostart = false
    stopasgroup = true

    [program:talker]
    command = sh -c "printf 'first\\nl\\303\\251st\\n'; exec sleep 1000"
    startsecs = 0
    redirect_stderr = true

    [program:missing]
    command = /no/such/program
    autostart = false

    [program:quiet]
    command = sleep 1000
    autostart = false
    stdout_logfile = %(here)s/quiet.log

    [program:directory]
    command = %(here)s
    autostart = false
"""

REAP_BEFORE_READING = """
def install(supervisord):
    poll = supervisord.options.poller.poll

    def poll_and_reap(timeout):
        ready = poll(timeout)
        supervisord.reap()
        return ready

    supervisord.options.poller.poll = poll_and_reap
    return object()
"""

SLOW_TO_STOP = """
    [program:slow]
    command = sh -c "trap '' TERM; echo ready; sleep 1000"
    startsecs = 0
    stopwaitsecs = 2
    killasgroup = true
"""


@pytest.fixture
def ready(host: LiveHost, probe: Probe) -> Probe:
    """The probe of a host that runs the programs above."""
    host.write(PROGRAMS)
    host.start()
    for name in ("sleeper", "talker"):
        probe.inputs.wait("ProcessChanged", name=name, state=RUNNING)
    return probe


def test_a_process_is_started_with_extra_arguments(host: LiveHost, ready: Probe) -> None:
    assert ready.do("start", namespec="idle", extra_args="one 'two three'") == ("", "")
    pid = ready.inputs.wait("ProcessChanged", name="idle", state=RUNNING)["pid"]
    wait_for(
        lambda: command_line(pid)[1:] == ["-c", "sleep 1000; true", "one", "two three"],
        lambda: f"the arguments arrive: {command_line(pid)}",
    )


def test_stop_action_stops_the_process(host: LiveHost, ready: Probe) -> None:
    assert ready.do("stop", namespec="sleeper:sleeper") == ("", "")
    ready.inputs.wait("ProcessChanged", name="sleeper", state=STOPPED)
    assert host.info("sleeper")["statename"] == "STOPPED"


def test_stop_that_arrives_just_before_reaping_is_performed_once(
    host: LiveHost, probe: Probe
) -> None:
    host.module_path("late.py").write_text(REAP_BEFORE_READING)
    host.write(f"""{PROGRAMS}
    [rpcinterface:late]
    supervisor.rpcinterface_factory = late:install
    """)
    host.start()
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    assert probe.do("stop", namespec="sleeper:sleeper") == ("", "")


def test_tail_action_returns_the_last_bytes_of_the_output(host: LiveHost, ready: Probe) -> None:
    host.wait_output("talker", "lést")

    def end(argument: str) -> str:
        done = ready.done("tail", namespec="talker", argument=argument)
        assert done["fault"] == ""
        text: str = done["result"]
        return text

    assert end("stdout 4000") == "first\nlést\n"
    assert end("stdout 5") == "ést\n"
    assert end("stdout 4") == "\ufffdst\n", "a character is cut"
    assert end("stdout 0") == ""


def test_tail_action_limits_the_size_of_its_result(host: LiveHost, ready: Probe) -> None:
    path = host.rpc().supervisor.getProcessInfo("talker")["stdout_logfile"]
    with open(path, "w") as log:
        log.write("x" * 200_000)
    done = ready.done("tail", namespec="talker", argument="stdout 200000")
    assert done["result"] == "x" * TAIL_BYTES_MAX


#: For each invalid request: the action, its arguments and the expected fault name.
REFUSED: dict[str, tuple[str, dict[str, object], str]] = {
    "unknown process": ("start", {"namespec": "nobody"}, "BAD_NAME"),
    "unknown process of a group": ("stop", {"namespec": "sleeper:nobody"}, "BAD_NAME"),
    "a whole group": ("start", {"namespec": "sleeper:*"}, "BAD_NAME"),
    "runs already": ("start", {"namespec": "sleeper"}, "ALREADY_STARTED"),
    "runs not": ("stop", {"namespec": "idle"}, "NOT_RUNNING"),
    "too late": ("start", {"namespec": "idle", "until_ns": 1}, "FAILED"),
    "no file": ("start", {"namespec": "missing"}, "NO_FILE"),
    "no program": ("start", {"namespec": "directory"}, "NOT_EXECUTABLE"),
    "signal without a PID": ("signal", {"namespec": "idle", "argument": "SIGCONT"}, "NOT_RUNNING"),
    "unknown signal": ("signal", {"namespec": "sleeper", "argument": "SIGHOP"}, "BAD_SIGNAL"),
    "tail of nobody": ("tail", {"namespec": "nobody", "argument": "stdout 9"}, "BAD_NAME"),
    "tail of stderr": ("tail", {"namespec": "talker", "argument": "stderr 9"}, "NO_FILE"),
    "tail of nothing": ("tail", {"namespec": "quiet", "argument": "stdout 9"}, "NO_FILE"),
    "tail of stdin": (
        "tail",
        {"namespec": "talker", "argument": "stdin 9"},
        "INCORRECT_PARAMETERS",
    ),
    "tail of less": (
        "tail",
        {"namespec": "talker", "argument": "stdout -9"},
        "INCORRECT_PARAMETERS",
    ),
    "tail without": (
        "tail",
        {"namespec": "talker", "argument": "stdout"},
        "INCORRECT_PARAMETERS",
    ),
    "odd quotes": ("start", {"namespec": "idle", "extra_args": "'"}, "INCORRECT_PARAMETERS"),
    "no namespec": ("start", {}, "INCORRECT_PARAMETERS"),
    "one too many": ("stop", {"namespec": "sleeper", "wait": True}, "INCORRECT_PARAMETERS"),
    "no text": ("start", {"namespec": 1}, "FAILED"),
    "unknown verb": ("dance", {"namespec": "sleeper"}, "UNKNOWN_METHOD"),
}


def test_invalid_actions_return_supervisor_fault_names_and_change_nothing(
    host: LiveHost, ready: Probe
) -> None:
    def reported() -> list[dict[str, Any]]:
        """Return the records of all processes but the agent, which becomes RUNNING meanwhile."""
        return [
            record
            for record in ready.inputs.numbered()
            if record.get("group", "supvisors") != "supvisors"
        ]

    before = reported()
    faults = {
        why: ready.do(action, **arguments)[0] for why, (action, arguments, _) in REFUSED.items()
    }
    assert faults == {why: fault for why, (_, _, fault) in REFUSED.items()}
    assert reported() == before, "a rejected action changes no process"


def test_restart_action_reloads_supervisord(host: LiveHost, ready: Probe) -> None:
    assert ready.do("restart") == ("", "")
    assert ready.inputs.wait("SupervisordLeaving")["mode"] == "reload"
    ready.inputs.wait("GroupsReset")
    host.wait_ready()
    assert alive(host.pid)


def test_shutdown_action_stops_supervisord_and_rejects_later_starts(
    host: LiveHost, probe: Probe
) -> None:
    host.write(PROGRAMS + SLOW_TO_STOP)
    host.start()
    host.wait_output("slow", "ready")
    probe.send({"do": "shutdown"}, {"do": "restart"}, {"do": "start", "namespec": "idle"})
    assert host.wait_ended() == 0
    assert [done["fault"] for done in probe.inputs.lines("DoneFrame")] == ["", "", "SHUTDOWN_STATE"]
    assert [leaving["mode"] for leaving in probe.inputs.lines("SupervisordLeaving")] == ["shutdown"]
