"""The habits whose result under `failover` differs from plain Supervisor on purpose."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from typing import Final

import pytest

from tests.integration.habits.site import Site, running_site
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
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    sections = [
        f"[program:{name}]\ncommand = RUN {command}\nFAILOVER\n{options}"
        for name, (command, options) in PROGRAMS.items()
    ]
    with running_site(tmp_path_factory.mktemp("site"), sections, FILES, is_plain=False) as made:
        yield made


def workers(site: Site, name: str, count: int = 1) -> list[bool]:
    """Wait for `count` workers of a launcher, and return which of all are alive."""
    return [alive(int(pid)) for pid in site.lines(f"{name}.workers", count)]


def is_reported(site: Site, pid: int, namespec: str) -> bool:
    warnings = site.host.rpc().supvisors.get_status()["warnings"]
    return any(f"process {pid} " in each and namespec in each for each in warnings)


@pytest.mark.parametrize("name", ["attached", "detached", "leaving", "forking"])
def test_launcher_has_one_worker_after_each_restart_and_none_after_a_stop(
    site: Site, name: str
) -> None:
    assert workers(site, name) == [True]
    site.host.wait_state(name, "EXITED")
    site.host.rpc().supvisors.restart_application("", name, True)
    assert workers(site, name, 2) == [False, True]

    site.host.wait_state(name, "EXITED")
    assert site.ctl("restart", name) == (0, [f"{name}: started", f"{name}: stopped"])
    assert workers(site, name, 3) == [False, False, True]
    assert not site.file(f"{name}.log").exists()

    site.host.rpc().supvisors.stop_application(name, False)
    wait_for(lambda: not any(workers(site, name)), site.host.log)


@pytest.mark.parametrize(("name", "state"), [("slow", "RUNNING"), ("failing", "EXITED")])
def test_daemon_of_a_launcher_that_has_not_completed_runs_once(
    site: Site, name: str, state: str
) -> None:
    site.host.wait_state(name, state)
    assert workers(site, name) == [True]
    assert site.ctl("restart", name) == (0, [f"{name}: started", f"{name}: stopped"])
    assert workers(site, name, 2) == [False, True]
    assert not site.file(f"{name}.log").exists()

    site.host.wait_state(name, state)
    site.host.rpc().supvisors.stop_application(name, False)
    wait_for(lambda: not any(workers(site, name)), site.host.log)


def test_detached_script_restarts_a_program_that_looks_like_a_launcher(site: Site) -> None:
    site.running("updater")
    site.file("update.go").touch()
    assert site.lines("updater.out", 2) == ["updater: stopped", "updater: started"]


def test_daemon_that_cannot_be_identified_is_reported_after_a_stop(site: Site) -> None:
    (daemon,) = map(int, site.lines("hidden.workers"))
    site.host.wait_state("hidden", "EXITED")
    try:
        assert not is_reported(site, daemon, "hidden:hidden")
        site.host.rpc().supvisors.stop_application("hidden", False)
        wait_for(lambda: is_reported(site, daemon, "hidden:hidden"), every_s=0.2)
        assert alive(daemon)
    finally:
        os.kill(daemon, signal.SIGKILL)


def test_only_a_detached_service_outlives_the_stop_of_an_init_job(site: Site) -> None:
    site.host.wait_state("init", "EXITED")
    assert workers(site, "helper") == workers(site, "service") == [True]
    assert site.ctl("stop", "init:*") == (0, ["init: stopped"])
    assert (workers(site, "helper"), workers(site, "service")) == ([False], [True])


def test_server_that_restarts_itself_under_a_wrapper_runs_once(site: Site) -> None:
    site.running("wrapped")
    site.file("wrapped.go").touch()
    assert site.lines("wrapped.out", 2) == ["wrapped: stopped", "wrapped: started"]
    assert [alive(int(pid)) for pid in site.lines("servers", 2)] == [False, True]


def test_scheduled_job_has_an_empty_input(site: Site) -> None:
    site.host.rpc().supvisors.start_process("", "job:job", "", False)
    assert site.lines("job.out") == ["ended"]
