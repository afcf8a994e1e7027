"""The habits whose result under `failover` differs from plain Supervisor on purpose."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from typing import Final

import pytest

from tests.integration.habits.supervisord import Supervisord, running_supervisord
from tests.support.live.harness import alive, wait_for

pytestmark = pytest.mark.slow

ONE_SHOT: Final = "startsecs = 0\nautorestart = false"
PROGRAMS: Final = {
    "attached": ("sh -c 'sh worker attached &'", ONE_SHOT),
    "detached": ("sh -c 'setsid sh worker detached <&- >&- 2>&- &'", ONE_SHOT),
    # These detach only after the launcher's exit has been seen, as any may on a busy host.
    "leaving": ("sh -c '(sleep 0.2; exec setsid sh worker leaving) <&- >&- 2>&- &'", ONE_SHOT),
    "forking": ("sh -c '(sleep 0.2; setsid -f sh worker forking) <&- >&- 2>&- &'", ONE_SHOT),
    "slow": ("sh -c 'setsid -f sh worker slow <&- >&- 2>&-; sleep 1000'", ONE_SHOT),
    "failing": ("sh -c 'setsid -f sh worker failing <&- >&- 2>&-; exit 1'", ONE_SHOT),
    "updater": ("sh -c 'setsid -f sh update <&- >&- 2>&-; sleep 1000'", ONE_SHOT),
    "hidden": ("sh hide", ONE_SHOT),
    "init": (
        "sh -c 'setsid sh worker service <&- >&- 2>&- & sh worker helper & sleep 1'",
        f"{ONE_SHOT}\nwait_exit = true",
    ),
    "wrapped": ("sh -c 'PYTHON server.py; true'", "startsecs = 5"),
    "job": ("sh -c 'cat; echo ended > job.out'", "schedule = 0 3 1 1 *"),
}
FILES: Final = {
    # It is slow to stop, and records whether its predecessor has ended.
    "worker": "[ -e $1.lock ] && echo overlap >> $1.log; touch $1.lock\n"
    'trap "sleep 1; rm $1.lock; exit" TERM; echo $$ >> $1.workers; while :; do sleep 0.1; done',
    "hide": "setsid -f env -i sh worker hidden <&- >&- 2>&-\n"
    "until [ -s hidden.workers ]; do sleep 0.1; done",
    "update": "until rm update.go 2>&-; do sleep 0.1; done\n"
    "$CTL restart updater > updater.out 2>&1",
    "server.py": """
import os, time
print(os.getpid(), file=open("servers", "a"))
while not os.path.exists("wrapped.go"):
    time.sleep(0.1)
os.remove("wrapped.go")
os.system("$CTL restart wrapped > wrapped.out")
time.sleep(1000)
""",
}


@pytest.fixture(scope="module")
def supervisord(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Supervisord]:
    sections = [
        f"[program:{name}]\ncommand = RUN {command}\nFAILOVER\n{options}"
        for name, (command, options) in PROGRAMS.items()
    ]
    with running_supervisord(
        tmp_path_factory.mktemp("supervisord"), sections, FILES, is_plain=False
    ) as made:
        yield made


def workers(supervisord: Supervisord, name: str, count: int = 1) -> list[bool]:
    """Wait for `count` workers of a launcher, and return which of all are alive."""
    return [alive(int(pid)) for pid in supervisord.lines(f"{name}.workers", count)]


def is_reported(supervisord: Supervisord, pid: int, namespec: str) -> bool:
    warnings = supervisord.host.rpc().supvisors.get_status()["warnings"]
    return any(f"process {pid} " in each and namespec in each for each in warnings)


@pytest.mark.parametrize("name", ["attached", "detached", "leaving", "forking"])
def test_launcher_has_one_worker_after_each_restart_and_none_after_a_stop(
    supervisord: Supervisord, name: str
) -> None:
    assert workers(supervisord, name) == [True]
    supervisord.host.wait_state(name, "EXITED")
    supervisord.host.rpc().supvisors.restart_application("", name, True)
    assert workers(supervisord, name, 2) == [False, True]

    supervisord.host.wait_state(name, "EXITED")
    assert supervisord.ctl("restart", name) == (0, [f"{name}: started", f"{name}: stopped"])
    assert workers(supervisord, name, 3) == [False, False, True]
    assert not supervisord.file(f"{name}.log").exists()

    supervisord.host.rpc().supvisors.stop_application(name, False)
    wait_for(lambda: not any(workers(supervisord, name)), supervisord.host.log)


@pytest.mark.parametrize(("name", "state"), [("slow", "RUNNING"), ("failing", "EXITED")])
def test_daemon_of_a_launcher_that_has_not_completed_runs_once(
    supervisord: Supervisord, name: str, state: str
) -> None:
    supervisord.host.wait_state(name, state)
    assert workers(supervisord, name) == [True]
    assert supervisord.ctl("restart", name) == (0, [f"{name}: started", f"{name}: stopped"])
    assert workers(supervisord, name, 2) == [False, True]
    assert not supervisord.file(f"{name}.log").exists()

    supervisord.host.wait_state(name, state)
    supervisord.host.rpc().supvisors.stop_application(name, False)
    wait_for(lambda: not any(workers(supervisord, name)), supervisord.host.log)


def test_detached_script_restarts_a_program_that_looks_like_a_launcher(
    supervisord: Supervisord,
) -> None:
    supervisord.running("updater")
    supervisord.file("update.go").touch()
    assert supervisord.lines("updater.out", 2) == ["updater: stopped", "updater: started"]


def test_daemon_that_cannot_be_identified_is_reported_after_a_stop(
    supervisord: Supervisord,
) -> None:
    (daemon,) = map(int, supervisord.lines("hidden.workers"))
    supervisord.host.wait_state("hidden", "EXITED")
    try:
        assert not is_reported(supervisord, daemon, "hidden:hidden")
        supervisord.host.rpc().supvisors.stop_application("hidden", False)
        wait_for(lambda: is_reported(supervisord, daemon, "hidden:hidden"), every_s=0.2)
        assert alive(daemon)
    finally:
        os.kill(daemon, signal.SIGKILL)


def test_only_a_detached_service_outlives_the_stop_of_an_init_job(supervisord: Supervisord) -> None:
    supervisord.host.wait_state("init", "EXITED")
    assert workers(supervisord, "helper") == workers(supervisord, "service") == [True]
    assert supervisord.ctl("stop", "init:*") == (0, ["init: stopped"])
    assert (workers(supervisord, "helper"), workers(supervisord, "service")) == ([False], [True])


def test_server_that_restarts_itself_under_a_wrapper_runs_once(supervisord: Supervisord) -> None:
    supervisord.running("wrapped")
    supervisord.file("wrapped.go").touch()
    assert supervisord.lines("wrapped.out", 2) == ["wrapped: stopped", "wrapped: started"]
    assert [alive(int(pid)) for pid in supervisord.lines("servers", 2)] == [False, True]


def test_scheduled_job_has_an_empty_input(supervisord: Supervisord) -> None:
    supervisord.host.rpc().supvisors.start_process("", "job:job", "", False)
    assert supervisord.lines("job.out") == ["ended"]
