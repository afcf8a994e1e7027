"""Programs survive a killed supervisord, and the next supervisord adopts them.

Copies are counted in the process table, independently of supervisord and the agent.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import socket

import pytest

from supvisors.domain.model import ProcessState
from supvisors.domain.runs import BY_AUTORESTART, BY_AUTOSTART, BY_COMMAND
from tests.support.live.harness import BASE, LiveHost, alive, wait_for
from tests.support.live.probe import Probe

RUNNING = ProcessState.RUNNING
STOPPED = ProcessState.STOPPED
EXITED = ProcessState.EXITED

SLEEPER = """
    [program:sleeper]
    command = sleep 1000
"""
OTHER = """
    [program:other]
    command = sleep 5000
"""
BOTH = """
    [group:sleeper]
    programs = sleeper, other
"""
ALONE = BOTH.replace("sleeper, other", "other")
STUBBORN = """
    [program:stubborn]
    command = sh -c "trap : TERM; while :; do sleep 0.1; done"
    stopwaitsecs = 1
    killasgroup = true
"""


def copies(host: LiveHost, word: str = "1000") -> list[int]:
    """Return the PIDs of the host's processes whose command line contains `word`."""
    return [pid for pid, argv in host.processes().items() if word in " ".join(argv)]


def kill(host: LiveHost) -> None:
    """Kill supervisord alone, and remove what the real agent would have removed."""
    host.wait_executed()
    host.kill()
    for path in host.tmpdir.iterdir():
        shutil.rmtree(path)


def kill_and_start(host: LiveHost) -> None:
    kill(host)
    host.start()


@pytest.fixture
def sleeper(host: LiveHost, probe: Probe) -> int:
    """The pid of a program that outlived its supervisord; the next one runs."""
    host.write(SLEEPER)
    host.start()
    pid: int = host.wait_state("sleeper", "RUNNING")["pid"]
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    kill_and_start(host)
    return pid


def test_running_orphan_is_adopted_and_not_started_again(
    host: LiveHost, probe: Probe, sleeper: int
) -> None:
    info = host.info("sleeper")
    assert (info["statename"], info["pid"]) == ("RUNNING", sleeper)
    assert copies(host) == [sleeper]
    loaded = probe.inputs.wait("ProcessListLoaded", 2)
    (reported,) = [p for p in loaded["processes"] if p["name"] == "sleeper"]
    assert (reported["state"], reported["pid"], reported["why"]) == (
        RUNNING,
        sleeper,
        BY_AUTOSTART._replace(text="supervisord: it outlived the supervisord that started it"),
    )
    assert reported["event_ns"] > 0
    (report,) = loaded["reports"]
    begun = probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)["report"]
    assert (report["run"], report["highest_run_id"]) == (begun["run"], 0)
    assert report["run"]["incarnation"] != loaded["boot"]
    assert "takes the process over" in host.log()


def test_adopted_process_can_be_stopped_and_started(
    host: LiveHost, probe: Probe, sleeper: int
) -> None:
    assert host.ctl("stop", "sleeper") == "sleeper: stopped\n"
    assert not alive(sleeper)
    assert host.ctl("start", "sleeper") == "sleeper: started\n"
    assert copies(host) == [host.info("sleeper")["pid"]]
    stop = probe.inputs.wait("ProcessChanged", name="sleeper", state=STOPPED)
    assert stop["cause"] == BY_COMMAND


def test_exit_of_an_adopted_process_is_reported_and_triggers_autorestart(
    host: LiveHost, probe: Probe, sleeper: int
) -> None:
    os.kill(sleeper, signal.SIGKILL)
    end = probe.inputs.wait("ProcessChanged", name="sleeper", state=EXITED)
    assert (end["expected"], end["again"]) == (False, True)
    assert "exit status unknown" in end["exit"]["spawn_error"]
    again = probe.inputs.wait("ProcessChanged", 2, name="sleeper", state=RUNNING)
    assert again["cause"] == BY_AUTORESTART
    assert copies(host) == [again["pid"]]


def test_adopted_process_with_a_pending_stop_is_not_restarted(host: LiveHost, probe: Probe) -> None:
    """The previous agent had saved the stop, and sent the signal."""
    state_dir = host.directory / "state"
    options = f"address_list = alpha\nevent_port = {host.event_port}\nstate_dir = {state_dir}\n"
    host.write(SLEEPER + "    autorestart = true\n", options)
    host.start()
    pid = host.wait_state("sleeper", "RUNNING")["pid"]
    stopped = {"namespec": "sleeper:sleeper", "stopped_at": 1}
    content = {"v": 1, "instructions": [{"programs": [stopped]}]}
    state_dir.mkdir()
    state_dir.joinpath("instructions.json").write_text(json.dumps(content))
    kill_and_start(host)
    assert host.info("sleeper")["pid"] == pid
    os.kill(pid, signal.SIGTERM)
    stop = probe.inputs.wait("ProcessChanged", name="sleeper", state=STOPPED)
    assert stop["cause"][:2] == (
        "operator",
        "an operator stopped it under the previous supervisord",
    )
    assert stop["report"]["run"]["phase"] == "stopped_by_command"
    assert copies(host) == []


def test_adopted_process_survives_a_second_kill_and_stops_on_reload(
    host: LiveHost, probe: Probe, sleeper: int
) -> None:
    kill_and_start(host)
    assert host.info("sleeper")["pid"] == sleeper
    host.rpc().supervisor.restart()
    wait_for(lambda: not alive(sleeper), "a reload stops it")
    wait_for(host.responds, "supervisord responds")
    again = host.wait_state("sleeper", "RUNNING")["pid"]
    assert copies(host) == [again]
    assert host.stop() == 0
    assert copies(host) == []
    assert host.pid_tables() == []


def test_adopted_process_is_killed_if_it_ignores_sigterm(host: LiveHost, probe: Probe) -> None:
    host.write(STUBBORN)
    host.start()
    pid = host.wait_state("stubborn", "RUNNING")["pid"]
    kill_and_start(host)
    assert host.ctl("stop", "stubborn") == "stubborn: stopped\n"
    assert not alive(pid)


@pytest.mark.parametrize("is_all", [False, True])
def test_next_supervisord_completes_an_interrupted_stop(
    host: LiveHost, probe: Probe, is_all: bool
) -> None:
    """A manual stop persists. After an interrupted shutdown, `autostart` applies again."""
    host.write(STUBBORN.replace("stopwaitsecs = 1", "stopwaitsecs = 3"))
    host.start()
    before = host.wait_state("stubborn", "RUNNING")["pid"]
    host.wait_executed()
    if is_all:
        host.rpc().supervisor.shutdown()
    else:
        host.rpc().supervisor.stopProcess("stubborn", False)
    wait_for(lambda: "killing stubborn (pid" in host.log(), host.log)
    host.responds()  # after any response, supervisord has written the PID table
    kill_and_start(host)
    info = host.wait_state("stubborn", "RUNNING" if is_all else "STOPPED")
    assert not alive(before)
    assert (info["pid"] != 0) == is_all


@pytest.mark.parametrize("siblings", [False, True])
def test_orphan_missing_from_the_configuration_is_shown_and_can_be_stopped(
    host: LiveHost, probe: Probe, siblings: bool
) -> None:
    host.write(SLEEPER + (BOTH + OTHER if siblings else ""))
    host.start()
    pid = host.wait_state("sleeper:sleeper", "RUNNING")["pid"]
    kill(host)
    host.write(ALONE + OTHER if siblings else "")
    host.start()
    info = host.info("sleeper:sleeper")
    assert (info["statename"], info["pid"]) == ("RUNNING", pid)
    assert copies(host) == [pid]
    host.rpc().supervisor.stopProcess("sleeper:sleeper")
    assert not alive(pid)
    if siblings:
        assert "ERROR" in host.ctl("start", "sleeper:sleeper")
        assert host.info("sleeper:other")["statename"] == "RUNNING"
    else:
        wait_for(lambda: "sleeper:sleeper" not in host.states(), "its group goes")
    assert copies(host) == []


def test_orphan_that_exited_before_adoption_is_autostarted(host: LiveHost, probe: Probe) -> None:
    host.write(SLEEPER)
    host.start()
    pid = host.wait_state("sleeper", "RUNNING")["pid"]
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    kill(host)
    os.kill(pid, signal.SIGKILL)
    wait_for(lambda: not alive(pid), "it ends")
    host.start()
    reported = probe.inputs.wait("ProcessChanged", 2, name="sleeper", state=RUNNING)
    assert reported["cause"] == BY_AUTOSTART
    assert copies(host) == [reported["pid"]]


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (b"nonsense\n", "Expecting value"),
        (b'{"v": 7}\n', "unsupported file version, expected 1"),
        (None, "regular"),
    ],
)
def test_damaged_pid_table_is_logged_and_programs_start_normally(
    host: LiveHost, probe: Probe, content: bytes | None, why: str
) -> None:
    host.write(SLEEPER)
    host.start()
    (directory,) = host.pid_tables()
    os.kill(host.pid, signal.SIGSTOP)  # so that it does not repair the table
    pid_table = directory / "programs"
    pid_table.unlink()
    if content is None:
        pid_table.mkdir()
    else:
        pid_table.write_bytes(content)
    kill(host)
    host.end_processes()
    host.start()
    host.wait_state("sleeper", "RUNNING")
    assert f"cannot read the PID table {pid_table}" in host.log()
    assert why in host.log() or content is None


def test_programs_are_adopted_even_if_the_pid_file_directory_is_recreated(
    host: LiveHost, probe: Probe
) -> None:
    run = host.directory / "run"
    (run / "supervisord.pid.programs").mkdir(parents=True)
    host.write(SLEEPER, base=BASE.replace("/supervisord.pid", "/run/supervisord.pid"))
    host.start()
    sleeper = host.wait_state("sleeper", "RUNNING")["pid"]
    kill(host)
    shutil.rmtree(run)  # as systemd does with RuntimeDirectory
    run.mkdir()
    host.start()
    assert host.wait_state("sleeper", "RUNNING")["pid"] == sleeper
    assert copies(host) == [sleeper]


def test_orphaned_event_listener_is_replaced_instead_of_adopted(
    host: LiveHost, probe: Probe
) -> None:
    host.write(
        """
        [eventlistener:ears]
        command = sh -c "echo READY; trap '' TERM; exec sleep 3000"
        events = TICK_3600
        """
    )
    host.start()
    before = host.wait_state("ears", "RUNNING")["pid"]
    kill_and_start(host)
    after = host.wait_state("ears", "RUNNING")["pid"]
    assert after != before
    assert not alive(before)


@pytest.mark.parametrize("options", ["", "failover = together"], ids=["unmanaged", "failover"])
def test_orphaned_fastcgi_workers_are_replaced_so_that_their_socket_works(
    host: LiveHost, options: str
) -> None:
    path = host.directory / "php.sock"
    host.write(
        f"""
        [fcgi-program:php]
        socket = unix://{path}
        command = sleep 3000
        process_name = p%(process_num)d
        numprocs = 2
        {options}
        """,
        f"address_list = alpha\nevent_port = {host.event_port}\nstate_dir = %(here)s/state\n",
    )
    host.start()
    before = {host.wait_state(f"php:p{number}", "RUNNING")["pid"] for number in range(2)}

    kill_and_start(host)

    after = {host.wait_state(f"php:p{number}", "RUNNING")["pid"] for number in range(2)}
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(str(path))
    assert after.isdisjoint(before)
    assert set(copies(host, "sleep 3000")) == after


def write_talker(host: LiveHost, prelude: str = "", options: str = "") -> None:
    """Configure a program that writes a line to each stream whenever the file `go` appears."""
    (host.directory / "talk").write_text(
        f"{prelude}\ntouch began\n"
        "while :; do if rm go 2>&-; then echo out; echo err >&2; touch done; fi; sleep 0.05; done\n"
    )
    host.write(
        "[program:talker]\ncommand = bash talk\ndirectory = %(here)s\nstartsecs = 0\n"
        f"stopasgroup = true\nstdout_logfile = %(here)s/logs/out\n{options}\n"
    )
    (host.directory / "logs").mkdir()


@pytest.mark.parametrize(
    ("prelude", "options", "expected"),
    [
        pytest.param("", "", ("out\n", "err\n"), id="plain"),
        pytest.param("", "redirect_stderr = true", ("out\nerr\n", ""), id="redirect_stderr"),
        pytest.param("exec >&2 <&-", "", ("", "out\nerr\n"), id="merged"),
        pytest.param("exec >/dev/null", "", ("", "err\n"), id="discarded"),
        pytest.param("exec > >(sed -u s/^/my-/)", "", ("my-out\n", "err\n"), id="own-filter"),
    ],
)
def test_output_of_an_adopted_process_reaches_its_logs(
    host: LiveHost, probe: Probe, prelude: str, options: str, expected: tuple[str, str]
) -> None:
    write_talker(host, prelude, options or "stderr_logfile = %(here)s/logs/err")
    logs = [host.directory / "logs" / name for name in ("out", "err")]
    host.start()
    wait_for((host.directory / "began").exists)
    pid = host.wait_state("talker", "RUNNING")["pid"]

    def logged() -> tuple[str, ...]:
        return tuple(log.read_text() if log.exists() else "" for log in logs)

    for count in (1, 2):
        host.kill()
        host.start()
        (host.directory / "go").touch()
        wanted = tuple(text * count for text in expected)
        wait_for(lambda: logged() == wanted, lambda: f"{logged()}\n{host.log()}", 5)  # noqa: B023

    assert host.info("talker")["pid"] == pid
    assert host.ctl("tail", "talker").strip() == logged()[0].strip()
    assert host.ctl("restart", "talker") == "talker: stopped\ntalker: started\n"


def test_adopted_process_is_not_blocked_by_a_log_that_cannot_be_opened(
    host: LiveHost, probe: Probe
) -> None:
    write_talker(host, "trap '' PIPE; echo() { head -c 1000000 /dev/zero; }")
    host.start()
    wait_for((host.directory / "began").exists)
    host.kill()
    (host.directory / "logs" / "out").unlink()
    (host.directory / "logs" / "out").mkdir()

    host.start()
    (host.directory / "go").touch()

    wait_for((host.directory / "done").exists, host.log, 5)
    assert "cannot log the stdout of talker:talker" in host.log()


def test_programs_are_adopted_after_the_pid_table_was_deleted_under_supervisord(
    host: LiveHost, probe: Probe
) -> None:
    host.write(SLEEPER)
    host.start()
    pid = host.wait_state("sleeper", "RUNNING")["pid"]
    (directory,) = host.pid_tables()
    shutil.rmtree(directory)
    wait_for(host.pid_tables, "supervisord writes the table again", every_s=0.1)
    kill_and_start(host)
    assert copies(host) == [pid] == [host.info("sleeper")["pid"]]
