"""A supervisord that was killed alone leaves its programs running: its successor takes them over.

Copies are counted as the machine runs them, whatever supervisord or an agent says.
"""

from __future__ import annotations

import json
import os
import shutil
import signal

import pytest

from supvisors.model import BY_AUTORESTART, BY_AUTOSTART, BY_COMMAND, BY_SURVIVAL, ProcessState
from tests.live.harness import BASE, Site, alive, wait_for
from tests.live.probe import Probe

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


def copies(site: Site, word: str = "1000") -> list[int]:
    """Return the pids of all that runs with a word in its command line."""
    return [pid for pid, words in site.processes().items() if word in " ".join(words)]


def kill(site: Site) -> None:
    """Kill supervisord alone, and remove what the real agent would have removed."""
    site.wait_executed()
    site.kill()
    for path in site.tmpdir.iterdir():
        shutil.rmtree(path)


def kill_and_start(site: Site) -> None:
    kill(site)
    site.start()


@pytest.fixture
def sleeper(site: Site, probe: Probe) -> int:
    """The pid of a program that outlived its supervisord; the next one runs."""
    site.write(SLEEPER)
    site.start()
    pid: int = site.wait_state("sleeper", "RUNNING")["pid"]
    probe.told.wait("ProcessChanged", name="sleeper", state=RUNNING)
    kill_and_start(site)
    return pid


def test_what_runs_is_taken_over_and_not_started_again(
    site: Site, probe: Probe, sleeper: int
) -> None:
    info = site.info("sleeper")
    assert (info["statename"], info["pid"]) == ("RUNNING", sleeper)
    assert copies(site) == [sleeper]
    loaded = probe.told.wait("ProcessListLoaded", 2)
    (told,) = [p for p in loaded["processes"] if p["name"] == "sleeper"]
    assert (told["state"], told["pid"], told["cause"]) == (RUNNING, sleeper, BY_SURVIVAL)
    assert told["event_ns"] > 0
    (report,) = loaded["reports"]
    begun = probe.told.wait("ProcessChanged", name="sleeper", state=RUNNING)["report"]
    assert (report["run"], report["highest_run_id"]) == (begun["run"], 0)
    assert report["run"]["incarnation"] != loaded["boot"]
    assert ("takes the process over, so it is not started again") in site.log()


def test_it_is_stopped_and_started_like_any_other(site: Site, probe: Probe, sleeper: int) -> None:
    assert site.ctl("stop", "sleeper") == "sleeper: stopped\n"
    assert not alive(sleeper)
    assert site.ctl("start", "sleeper") == "sleeper: started\n"
    assert copies(site) == [site.info("sleeper")["pid"]]
    stop = probe.told.wait("ProcessChanged", name="sleeper", state=STOPPED)
    assert stop["cause"] == BY_COMMAND


def test_its_end_is_told_at_once_and_autorestart_holds(
    site: Site, probe: Probe, sleeper: int
) -> None:
    os.kill(sleeper, signal.SIGKILL)
    end = probe.told.wait("ProcessChanged", name="sleeper", state=EXITED)
    assert (end["expected"], end["again"]) == (False, True)
    assert "exit status unknown" in end["exit"]["spawn_error"]
    again = probe.told.wait("ProcessChanged", 2, name="sleeper", state=RUNNING)
    assert again["cause"] == BY_AUTORESTART
    assert copies(site) == [again["pid"]]


def test_a_stop_that_was_under_way_is_not_undone(site: Site, probe: Probe) -> None:
    """The agent of the dead supervisord had sent the signal; what it wrote down says why."""
    state_dir = site.directory / "state"
    options = f"address_list = alpha\nevent_port = {site.event_port}\nstate_dir = {state_dir}\n"
    site.write(SLEEPER + "    autorestart = true\n", options)
    site.start()
    pid = site.wait_state("sleeper", "RUNNING")["pid"]
    wish = {"kind": "process", "name": "sleeper:sleeper", "wanted": "stopped", "stamp": 1}
    content = {"v": 1, "intents": [{**wish, "by": "beta", "why": "an operator"}]}
    state_dir.mkdir()
    state_dir.joinpath("intents.json").write_text(json.dumps(content))
    kill_and_start(site)
    assert site.info("sleeper")["pid"] == pid
    os.kill(pid, signal.SIGTERM)
    stop = probe.told.wait("ProcessChanged", name="sleeper", state=STOPPED)
    assert stop["cause"] == "operator: a stop that began under the previous supervisord"
    assert stop["report"]["run"]["phase"] == "stopped_by_command"
    assert copies(site) == []


def test_it_survives_a_second_kill_and_ends_with_a_shutdown(
    site: Site, probe: Probe, sleeper: int
) -> None:
    kill_and_start(site)
    assert site.info("sleeper")["pid"] == sleeper
    site.rpc().supervisor.restart()
    wait_for(lambda: not alive(sleeper), "a reload stops it")
    wait_for(site.answers, "supervisord answers")
    again = site.wait_state("sleeper", "RUNNING")["pid"]
    assert copies(site) == [again]
    assert site.stop() == 0
    assert copies(site) == []
    assert site.pid_tables() == []


def test_one_that_does_not_stop_is_killed(site: Site, probe: Probe) -> None:
    site.write(STUBBORN)
    site.start()
    pid = site.wait_state("stubborn", "RUNNING")["pid"]
    kill_and_start(site)
    assert site.ctl("stop", "stubborn") == "stubborn: stopped\n"
    assert not alive(pid)


@pytest.mark.parametrize("is_all", [False, True])
def test_what_was_being_stopped_is_stopped(site: Site, probe: Probe, is_all: bool) -> None:
    """An operator's stop holds; after a shutdown that was cut short, `autostart` does."""
    site.write(STUBBORN.replace("stopwaitsecs = 1", "stopwaitsecs = 3"))
    site.start()
    before = site.wait_state("stubborn", "RUNNING")["pid"]
    site.wait_executed()
    if is_all:
        site.rpc().supervisor.shutdown()
    else:
        site.rpc().supervisor.stopProcess("stubborn", False)
    wait_for(lambda: "killing stubborn (pid" in site.log(), site.log)
    site.answers()  # whatever it says: the turn that logged this has written the roll by then
    kill_and_start(site)
    info = site.wait_state("stubborn", "RUNNING" if is_all else "STOPPED")
    assert not alive(before)
    assert (info["pid"] != 0) == is_all


@pytest.mark.parametrize("siblings", [False, True])
def test_a_program_that_the_configuration_has_no_more_is_shown_and_can_be_stopped(
    site: Site, probe: Probe, siblings: bool
) -> None:
    site.write(SLEEPER + (BOTH + OTHER if siblings else ""))
    site.start()
    pid = site.wait_state("sleeper:sleeper", "RUNNING")["pid"]
    kill(site)
    site.write(ALONE + OTHER if siblings else "")
    site.start()
    info = site.info("sleeper:sleeper")
    assert (info["statename"], info["pid"]) == ("RUNNING", pid)
    assert copies(site) == [pid]
    site.rpc().supervisor.stopProcess("sleeper:sleeper")
    assert not alive(pid)
    if siblings:
        assert "ERROR" in site.ctl("start", "sleeper:sleeper")
        assert site.info("sleeper:other")["statename"] == "RUNNING"
    else:
        wait_for(lambda: "sleeper:sleeper" not in site.states(), "its group goes")
    assert copies(site) == []


def test_what_ended_meanwhile_is_started(site: Site, probe: Probe) -> None:
    site.write(SLEEPER)
    site.start()
    pid = site.wait_state("sleeper", "RUNNING")["pid"]
    probe.told.wait("ProcessChanged", name="sleeper", state=RUNNING)
    kill(site)
    os.kill(pid, signal.SIGKILL)
    wait_for(lambda: not alive(pid), "it ends")
    site.start()
    told = probe.told.wait("ProcessChanged", 2, name="sleeper", state=RUNNING)
    assert told["cause"] == BY_AUTOSTART
    assert copies(site) == [told["pid"]]


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (b"nonsense\n", "Expecting value"),
        (b'{"v": 7}\n', "unsupported file version, expected 1"),
        (None, "regular"),
    ],
)
def test_a_damaged_roll_is_said_and_starts_everything(
    site: Site, probe: Probe, content: bytes | None, why: str
) -> None:
    site.write(SLEEPER)
    site.start()
    (directory,) = site.pid_tables()
    os.kill(site.pid, signal.SIGSTOP)  # so that it does not repair the table
    roll = directory / "programs"
    roll.unlink()
    if content is None:
        roll.mkdir()
    else:
        roll.write_bytes(content)
    kill(site)
    site.end_processes()
    site.start()
    site.wait_state("sleeper", "RUNNING")
    assert f"cannot read the PID table {roll}" in site.log()
    assert why in site.log() or content is None


def test_programs_are_adopted_whatever_happens_beside_the_pid_file(
    site: Site, probe: Probe
) -> None:
    run = site.directory / "run"
    (run / "supervisord.pid.programs").mkdir(parents=True)
    site.write(SLEEPER, base=BASE.replace("/supervisord.pid", "/run/supervisord.pid"))
    site.start()
    sleeper = site.wait_state("sleeper", "RUNNING")["pid"]
    kill(site)
    shutil.rmtree(run)  # as systemd does with RuntimeDirectory
    run.mkdir()
    site.start()
    assert site.wait_state("sleeper", "RUNNING")["pid"] == sleeper
    assert copies(site) == [sleeper]


def test_an_event_listener_is_replaced(site: Site, probe: Probe) -> None:
    site.write(
        """
        [eventlistener:ears]
        command = sh -c "echo READY; trap '' TERM; exec sleep 3000"
        events = TICK_3600
        """
    )
    site.start()
    before = site.wait_state("ears", "RUNNING")["pid"]
    kill_and_start(site)
    after = site.wait_state("ears", "RUNNING")["pid"]
    assert after != before
    assert not alive(before)
