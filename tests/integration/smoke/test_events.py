"""Every Supervisor state reaches a plain SUB client in the specified order and format.

For one change of a process, the client receives `event`, then `process`, then `application` if the
application changed too.
"""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

from supvisors.domain.model import PRESENT_STATES, ProcessState
from tests.support.live.harness import LiveHost, ReceivedEvents, alive, wait_for

#: Keys and types of every body (the specification of the event interface; semantics, 2).
FORMS: dict[str, dict[str, type]] = {
    "supvisors": {"statecode": int, "statename": str},
    "address": {
        "address_name": str,
        "statecode": int,
        "statename": str,
        "remote_time": int,
        "local_time": int,
        "loading": int,
    },
    "application": {
        "application_name": str,
        "statecode": int,
        "statename": str,
        "major_failure": bool,
        "minor_failure": bool,
    },
    "process": {
        "application_name": str,
        "process_name": str,
        "statecode": int,
        "statename": str,
        "expected_exit": bool,
        "last_event_time": int,
        "addresses": list,
    },
    "event": {
        "group": str,
        "name": str,
        "state": int,
        "expected": bool,
        "now": int,
        "pid": int,
        "address": str,
    },
}

BREAKER = """
import errno, os

def make(supervisord):
    real = supervisord.options.kill
    def kill(pid, number):
        if os.path.exists(os.environ["BREAK"]):
            raise OSError(errno.EPERM, "not permitted")
        real(pid, number)
    supervisord.options.kill = kill
    return object()
"""


def check_forms(received: ReceivedEvents) -> None:
    """Check keys, their order and their types in every message."""
    for header, body in received.messages:
        form = FORMS[header]
        assert list(body) == list(form), (header, body)
        for key, kind in form.items():
            assert type(body[key]) is kind, (header, key, body)


def check_order(received: ReceivedEvents, group: str, name: str | None = None) -> list[str]:
    """Check that each event is followed by the status it makes; return the state names."""
    reported = received.about(group, name)
    states = []
    for at, (header, state) in enumerate(reported):
        if header == "event":
            state_name = ProcessState(int(state)).name
            assert reported[at + 1] == ("process", state_name), reported
            states.append(state_name)
    return states


def test_start_and_stop_publish_event_process_and_application_in_order(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write("[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n")
    host.start()
    received.wait("process", application_name="camera", statename="RUNNING")
    host.ctl("stop", "camera")
    received.wait("application", count=2, application_name="camera", statename="STOPPED")

    assert received.about("camera") == [
        ("process", "STOPPED"),
        ("application", "STOPPED"),
        ("event", "10"),
        ("process", "STARTING"),
        ("application", "STARTING"),
        ("event", "20"),
        ("process", "RUNNING"),
        ("application", "RUNNING"),
        ("event", "40"),
        ("process", "STOPPING"),
        ("application", "STOPPING"),
        ("event", "0"),
        ("process", "STOPPED"),
        ("application", "STOPPED"),
    ]
    check_forms(received)
    running, stopping = received.bodies("event", name="camera")[1:3]
    assert running["pid"] == stopping["pid"] > 0
    assert running["address"] == "alpha"
    for body in received.bodies("process", process_name="camera"):
        present = ProcessState(body["statecode"]) in PRESENT_STATES
        assert body["addresses"] == (["alpha"] if present else [])
        assert body["expected_exit"] is True


def test_startup_publishes_each_state_from_initialization_to_operation(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write()
    host.start()
    received.wait("address", statename="RUNNING")
    received.wait("supvisors", statename="OPERATION")

    states = [body["statename"] for body in received.bodies("supvisors")]
    assert states == ["INITIALIZATION", "DEPLOYMENT", "OPERATION"]
    assert received.messages[0][0] == "supvisors"
    address_states = [body["statename"] for body in received.bodies("address")]
    assert [s for i, s in enumerate(address_states) if s not in address_states[:i]] == [
        "UNKNOWN",
        "CHECKING",
        "RUNNING",
    ]


def test_address_timestamps_are_published_periodically(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write()
    host.start()
    received.wait("address", count=3, statename="RUNNING")

    first, second, third = received.bodies("address", statename="RUNNING")[:3]
    assert first["local_time"] < second["local_time"] < third["local_time"]
    assert third["local_time"] == third["remote_time"]
    assert 4000 <= third["local_time"] - second["local_time"] <= 6500


@pytest.mark.parametrize(
    ("code", "expected"), [pytest.param(0, True, id="expected"), pytest.param(3, False, id="not")]
)
def test_exit_event_shows_whether_the_exit_was_expected(
    host: LiveHost, received: ReceivedEvents, code: int, expected: bool
) -> None:
    host.write(
        f"""
        [program:job]
        command = sh -c "sleep 0.3; exit {code}"
        startsecs = 0
        autorestart = false
        """
    )
    host.start()
    body = received.wait("process", process_name="job", statename="EXITED")
    received.wait("application", count=2, application_name="job", statename="STOPPED")

    assert body["expected_exit"] is expected
    assert received.bodies("event", name="job")[-1]["expected"] is expected
    assert check_order(received, "job") == ["STARTING", "RUNNING", "EXITED"]
    # a stopped application has no failures
    assert received.bodies("application", application_name="job")[-1]["minor_failure"] is False
    check_forms(received)


def test_an_unexpected_exit_in_a_running_application_is_a_minor_failure(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write(
        """
        [group:station]
        programs = camera, job
        [program:camera]
        command = sleep 1000
        startsecs = 0
        [program:job]
        command = sh -c "sleep 0.3; exit 3"
        startsecs = 0
        autorestart = false
        """
    )
    host.start()
    body = received.wait("application", application_name="station", minor_failure=True)

    assert (body["statename"], body["major_failure"]) == ("RUNNING", False)


def test_death_by_signal_is_published_and_logged_with_the_signal(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write(
        "[program:camera]\ncommand = sleep 1000\nstartsecs = 0\nautorestart = false\n",
        supvisors=f"address_list = alpha\nevent_port = {host.event_port}\nloglevel = debug\n",
    )
    host.start()
    received.wait("event", name="camera", state=ProcessState.RUNNING)
    host.rpc().supervisor.signalProcess("camera", "KILL")
    body = received.wait("event", name="camera", state=ProcessState.EXITED)

    assert body["expected"] is False
    assert body["pid"] == 0
    wait_for(lambda: "to=EXITED" in host.agent_log(), host.agent_log)
    lines = [line for line in host.agent_log().splitlines() if "to=EXITED" in line]
    assert "process=camera:camera" in lines[0]
    assert "signal=9" in lines[0]


def test_failing_start_publishes_backoff_and_then_fatal(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write("[program:loser]\ncommand = false\nstartsecs = 60\nstartretries = 1\n")
    host.start()
    received.wait("process", process_name="loser", statename="FATAL")
    received.wait("application", count=2, application_name="loser", statename="STOPPED")

    assert check_order(received, "loser") == ["STARTING", "BACKOFF", "STARTING", "BACKOFF", "FATAL"]
    application_states = [s for header, s in received.about("loser") if header == "application"]
    assert application_states == ["STOPPED", "STARTING", "STOPPED"], "it does not flap"
    check_forms(received)


def test_missing_executable_publishes_backoff_and_then_fatal(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write("[program:ghost]\ncommand = ./there-is-no-such-file\nstartretries = 0\n")
    host.start()
    received.wait("process", process_name="ghost", statename="FATAL")

    assert check_order(received, "ghost") == ["STARTING", "BACKOFF", "FATAL"]


def test_failed_kill_publishes_the_unknown_state(host: LiveHost, received: ReceivedEvents) -> None:
    (host.directory / "breaker.py").write_text(BREAKER)
    broken = host.directory / "broken"
    host.environment |= {"PYTHONPATH": str(host.directory), "BREAK": str(broken)}
    host.write(
        """
        [rpcinterface:breaker]
        supervisor.rpcinterface_factory = breaker:make
        [program:camera]
        command = sleep 1000
        startsecs = 0
        """
    )
    host.start()
    pid = received.wait("event", name="camera", state=ProcessState.RUNNING)["pid"]
    broken.touch()
    assert "not permitted" in host.ctl("stop", "camera")
    received.wait("process", process_name="camera", statename="UNKNOWN")
    broken.unlink()
    host.stop()
    os.kill(pid, signal.SIGKILL)  # Supervisor no longer manages it
    wait_for(lambda: not alive(pid), "it ends")

    assert check_order(received, "camera")[-2:] == ["STOPPING", "UNKNOWN"]
    check_forms(received)


def test_update_publishes_added_and_removed_groups(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write("[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n")
    host.start()
    received.wait("event", name="camera", state=ProcessState.RUNNING)
    pid = host.agent_pid()

    host.write("[program:radio]\ncommand = sleep 1000\nstartsecs = 0\n")
    host.ctl("update")
    received.wait("event", name="radio", state=ProcessState.RUNNING)
    removed = received.wait("process", process_name="camera", statename="UNKNOWN")
    received.wait("process", process_name="radio", statename="RUNNING")

    assert removed["addresses"] == []
    assert received.about("camera")[-1] == ("process", "UNKNOWN"), "it was STOPPED before"
    wait_for(
        lambda: received.state() == host.states(), lambda: f"{received.state()} {host.states()}"
    )
    assert host.agent_pid() == pid, "an update of others does not restart the agent"
    names = {p["process_name"] for p in host.rpc().supvisors.get_all_process_info()}
    assert names == {"radio", "supvisors"}


def test_reducing_numprocs_publishes_removed_processes_as_unknown(
    host: LiveHost, received: ReceivedEvents
) -> None:
    program = "[program:sensor]\ncommand = sleep 1000\nstartsecs = 0\nnumprocs = {}\n"
    program += "process_name = sensor_%(process_num)d\n"
    host.write(program.format(3))
    host.start()
    received.wait("event", name="sensor_2", state=ProcessState.RUNNING)
    host.write(program.format(1))
    host.ctl("update")
    received.wait("process", process_name="sensor_2", statename="UNKNOWN")

    wait_for(
        lambda: received.state() == host.states(), lambda: f"{received.state()} {host.states()}"
    )
    assert "sensor:sensor_0" in received.state()


def test_reload_publishes_restarting_shutdown_and_a_new_startup(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write("[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n")
    host.start()
    received.wait("event", name="camera", state=ProcessState.RUNNING)
    pid = host.pid
    agent_pid = host.agent_pid()
    host.write("[program:radio]\ncommand = sleep 1000\nstartsecs = 0\n")
    host.rpc().supervisor.restart()
    received.wait("event", name="radio", state=ProcessState.RUNNING)
    received.wait("supvisors", count=2, statename="OPERATION")

    wait_for(
        lambda: received.state() == host.states(), lambda: f"{received.state()} {host.states()}"
    )
    states = [body["statename"] for body in received.bodies("supvisors")]
    startup = ["INITIALIZATION", "DEPLOYMENT", "OPERATION"]
    assert states == [*startup, "RESTARTING", "SHUTDOWN", *startup]
    assert check_order(received, "camera")[-2:] == ["STOPPING", "STOPPED"]
    assert host.pid == pid
    assert host.agent_pid() not in (0, agent_pid)


def test_stop_all_publishes_every_stop_and_keeps_the_agent_running(
    host: LiveHost, received: ReceivedEvents
) -> None:
    names = [f"p{number}" for number in range(8)]
    host.write("".join(f"[program:{n}]\ncommand = sleep 1000\nstartsecs = 0\n" for n in names))
    host.start()
    for name in names:
        received.wait("event", name=name, state=ProcessState.RUNNING)
    agent_pid = host.agent_pid()
    host.ctl("stop", "all")
    for name in names:
        received.wait("event", name=name, state=ProcessState.STOPPED)

    assert host.agent_pid() == agent_pid
    # the agent's own STARTING lasts a second, which eight stops may not
    host.wait_state("supvisors", "RUNNING")
    wait_for(
        lambda: received.state() == host.states(), lambda: f"{received.state()} {host.states()}"
    )
    assert set(host.states().values()) == {"STOPPED", "RUNNING"}


def test_shutdown_publishes_all_stops_before_the_shutdown_state(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write("[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n")
    host.start()
    received.wait("event", name="camera", state=ProcessState.RUNNING)
    assert host.stop() == 0
    received.wait("supvisors", statename="SHUTDOWN")

    states = [body["statename"] for body in received.bodies("supvisors")]
    assert states[-2:] == ["SHUTTING_DOWN", "SHUTDOWN"]
    assert check_order(received, "camera")[-2:] == ["STOPPING", "STOPPED"]
    assert received.messages[-1][0] == "supvisors"


def test_event_port_listens_only_on_loopback_by_default(host: LiveHost) -> None:
    host.write()
    host.start()
    listening = []
    for table in ("tcp", "tcp6"):
        for line in Path(f"/proc/{host.agent_pid()}/net/{table}").read_text().splitlines()[1:]:
            local = line.split()[1]
            state = line.split()[3]
            if state == "0A" and int(local.rpartition(":")[2], 16) == host.event_port:
                listening.append(local.rpartition(":")[0])
    assert listening == ["0100007F"]
