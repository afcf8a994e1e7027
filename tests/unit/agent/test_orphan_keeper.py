"""Tests how an agent monitors and stops the programs of a dead supervisord."""

from __future__ import annotations

import asyncio
import os
import pickle
import pwd
import signal
import subprocess
import sys
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import pytest

from supvisors.agent.supervisord.orphan_keeper import OrphanKeeper
from supvisors.core.protocol.inputs import (
    PeerSnapshot,
    ProcessChanged,
    ReportsChanged,
    SupervisordDied,
)
from supvisors.daemon.log import Log
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo, Timing
from supvisors.domain.runs import (
    BY_COMMAND,
    Instruction,
    Instructions,
    Phase,
    ProcessCause,
    RunCommand,
)
from supvisors.supervision.pid_table import PidEntry, start_time

#: Runs until it is killed.
STAYS = "print(1, flush=True); input()"
#: Prints a line when it is ready, and ignores SIGTERM.
STUBBORN = "import signal, time; signal.signal(15, signal.SIG_IGN); print(1, flush=True); input()"
#: Prints the pid of a child that exits only if the process group is signalled.
LEADER = "import subprocess; print(subprocess.Popen(['sleep', '1000']).pid, flush=True); input()"
#: Above the kernel's maximum, so no process has this pid.
GONE_PID = 2**22 + 1


class Orphans:
    """Processes left by a dead supervisord, and the keeper's reports about them."""

    def __init__(self, pid_table: Path) -> None:
        self.pid_table = pid_table
        self.reported: list[ProcessChanged | ReportsChanged | SupervisordDied] = []
        self.ended = asyncio.Event()
        self.leaves_alone: bool | None = None
        self.running: dict[str, subprocess.Popen[str]] = {}
        self.infos: list[ProcessInfo] = []
        self.entries: list[PidEntry] = []

    def spawn(self, name: str, code: str, state: S = S.RUNNING, **options: bool | int) -> str:
        """Start a program and return its first line of output."""
        pipe = subprocess.PIPE
        process = subprocess.Popen(
            [sys.executable, "-c", code], stdin=pipe, stdout=pipe, text=True, process_group=0
        )
        self.running[name] = process
        assert process.stdout is not None
        first_line = process.stdout.readline()
        started = start_time(process.pid)
        assert started is not None
        entry = PidEntry("g", name, process.pid, started, **options)  # type: ignore[arg-type]
        self.entries.append(entry)
        self.know(name, state, process.pid, entry.stopwaitsecs)
        return first_line

    def know(
        self, name: str, state: S, pid: int = 0, wait_s: int = 10, *, again: bool = False
    ) -> None:
        timing = Timing(stopwaitsecs=wait_s)
        self.infos.append(
            ProcessInfo(
                "g",
                name,
                state,
                pid=pid,
                why=ProcessCause(text="a test"),
                again=again,
                timing=timing,
            )
        )

    def end(self, with_supervisord: bool) -> None:
        self.leaves_alone = not with_supervisord
        self.ended.set()

    def keep(self, is_ours: bool = True) -> OrphanKeeper:
        """Write a PID table as a dead supervisord would leave it, and start a keeper."""
        code = f"""
from supvisors.supervision.pid_table import PidTableFile
import pickle
entries = pickle.loads({pickle.dumps(tuple(self.entries))!r})
PidTableFile({str(self.pid_table)!r}, entries).rewrite()
"""
        writer = subprocess.Popen([sys.executable, "-c", code])
        assert writer.wait() == 0
        reported = PeerSnapshot("b", 7, tuple(self.infos), tap_number=5)
        service = Instruction("g:service", is_service=True, keeps_running=True)
        managed = Instructions(programs=(Instruction("g:managed", is_managed=True), service))
        keeper = OrphanKeeper("alpha", reported, self.reported.append, self.end, Log(), managed)
        keeper.start(str(self.pid_table), writer.pid if is_ours else 1)
        return keeper

    def states(self, name: str) -> list[S]:
        changes = [reported for reported in self.reported if isinstance(reported, ProcessChanged)]
        return [change.state for change in changes if change.name == name]

    async def until(self, condition: Callable[[], bool]) -> None:
        """Wait until a condition holds."""
        async with asyncio.timeout(30):
            while not condition():
                await asyncio.sleep(0.01)


Scenario = Callable[[Orphans], Awaitable[None]]


@pytest.fixture
def run_scenario(tmp_path: Path) -> Iterator[Callable[[Scenario], None]]:
    """Yield a function that runs an async scenario; kill its processes afterwards."""
    made: list[Orphans] = []

    async def run(scenario: Scenario) -> None:
        made.append(Orphans(tmp_path / "roll"))
        await scenario(made[0])

    yield lambda scenario: asyncio.run(run(scenario))
    for process in made[0].running.values():
        process.kill()
        process.communicate()


RunScenario = Callable[[Scenario], None]


def test_stop_of_an_orphan_is_ignored_if_it_names_another_run_id(run_scenario: RunScenario) -> None:
    async def scenario(orphans: Orphans) -> None:
        orphans.spawn("one", STAYS)
        keeper = orphans.keep()
        await keeper.do("stop", namespec="g:one", run=RunCommand("b", 1))
        assert orphans.states("one") == []
        await keeper.do("stop", namespec="g:one", run=RunCommand("b", 2))
        await orphans.until(orphans.ended.is_set)
        end = orphans.reported[-1]
        assert isinstance(end, ProcessChanged)
        assert end.report is not None
        assert end.report.run is not None
        assert (end.report.run.phase, end.report.run.is_alive) == (Phase.STOPPED_BY_COMMAND, False)

    run_scenario(scenario)


def test_each_orphan_exit_is_reported_once_and_the_last_one_ends_the_keeper(
    run_scenario: RunScenario,
) -> None:
    async def scenario(orphans: Orphans) -> None:
        orphans.spawn("one", STAYS)
        orphans.spawn("two", STAYS, S.STARTING)
        orphans.keep()
        # Changes that supervisord did not report come first, and its death comes last.
        assert [type(reported) for reported in orphans.reported] == [
            ProcessChanged,
            ReportsChanged,
            SupervisordDied,
        ]
        assert orphans.states("two") == [S.RUNNING]
        orphans.running["one"].kill()
        await orphans.until(lambda: orphans.states("one") == [S.EXITED])
        end = orphans.reported[-1]
        assert isinstance(end, ProcessChanged)
        assert (end.seq, end.number, end.boot) == (10, 7, "b")
        assert (end.expected, end.again, end.cause.text) == (False, False, "a test")
        assert end.exit is not None
        assert "exit status unknown" in end.exit.spawn_error
        assert not orphans.ended.is_set()
        orphans.running["two"].kill()
        await orphans.until(orphans.ended.is_set)
        assert orphans.states("two") == [S.RUNNING, S.EXITED]

    run_scenario(scenario)


def test_processes_that_are_already_gone_are_reported_immediately(
    run_scenario: RunScenario,
) -> None:
    async def scenario(orphans: Orphans) -> None:
        orphans.know("ran", S.RUNNING, GONE_PID)
        orphans.know("began", S.STARTING, GONE_PID)
        orphans.know("stopped", S.STOPPING, GONE_PID)
        orphans.know("tried", S.BACKOFF)
        orphans.know("crashed", S.EXITED, again=True)
        orphans.know("rests", S.STOPPED)
        orphans.keep()
        assert orphans.ended.is_set()
        reported = {info.name: orphans.states(info.name) for info in orphans.infos}
        assert reported == {
            "ran": [S.EXITED],
            "began": [S.EXITED],
            "stopped": [S.STOPPED],
            "tried": [S.FATAL],
            "crashed": [S.EXITED],
            "rests": [],
        }

    run_scenario(scenario)


@pytest.mark.slow
def test_orphan_is_stopped_with_its_configured_signal_and_timeout(
    run_scenario: RunScenario,
) -> None:
    async def scenario(orphans: Orphans) -> None:
        orphans.spawn("stubborn", STUBBORN, stopwaitsecs=1)
        child = int(
            orphans.spawn("leader", LEADER, stopsignal=int(signal.SIGINT), stopasgroup=True)
        )
        child_started = start_time(child)
        assert child_started is not None
        keeper = orphans.keep()
        for name in ("stubborn", "leader", "leader"):
            done = await keeper.do("stop", namespec=f"g:{name}", cause=BY_COMMAND)
            assert done.fault == ""
        await orphans.until(orphans.ended.is_set)
        for name in ("stubborn", "leader"):
            assert orphans.states(name) == [S.STOPPING, S.STOPPED]
        await orphans.until(lambda: start_time(child) != child_started)
        assert orphans.running["stubborn"].wait() == -signal.SIGKILL
        assert isinstance(orphans.reported[-1], ProcessChanged)
        assert orphans.reported[-1].cause == BY_COMMAND

    run_scenario(scenario)


@pytest.mark.slow
def test_a_stop_waits_for_the_process_group_of_a_managed_program_only(
    run_scenario: RunScenario,
) -> None:
    async def scenario(orphans: Orphans) -> None:
        names = ("unmanaged", "managed")
        children = [
            int(orphans.spawn(name, LEADER, killasgroup=True, stopwaitsecs=1)) for name in names
        ]
        keeper = orphans.keep()
        for name in names:
            await keeper.do("stop", namespec=f"g:{name}")
        await orphans.until(orphans.ended.is_set)
        survivors = [pid for pid in children if start_time(pid) is not None]
        for pid in survivors:
            os.kill(pid, signal.SIGKILL)
        assert survivors == children[:1]

    run_scenario(scenario)


@pytest.mark.slow
@pytest.mark.parametrize("is_stubborn", [False, True])
@pytest.mark.parametrize("crashes", [False, True])
def test_process_group_of_a_service_ends_with_it(
    run_scenario: RunScenario, crashes: bool, is_stubborn: bool
) -> None:
    async def scenario(orphans: Orphans) -> None:
        code = "import signal; signal.signal(15, signal.SIG_IGN); " * is_stubborn + LEADER
        child = int(orphans.spawn("service", code, stopwaitsecs=1 if is_stubborn else 600))
        keeper = orphans.keep()
        if crashes:
            orphans.running["service"].kill()
        else:
            await keeper.do("stop", namespec="g:service")
        await orphans.until(orphans.ended.is_set)
        if start_time(child) is not None:
            os.kill(child, signal.SIGKILL)
            pytest.fail("the child has survived")

    run_scenario(scenario)


@pytest.mark.slow
def test_orphan_that_was_stopping_is_killed_after_stopwaitsecs(run_scenario: RunScenario) -> None:
    async def scenario(orphans: Orphans) -> None:
        orphans.spawn("stubborn", STUBBORN, S.STOPPING, stopwaitsecs=1)
        orphans.keep()
        await orphans.until(orphans.ended.is_set)
        assert orphans.states("stubborn") == [S.STOPPED]

    run_scenario(scenario)


def test_keeper_rejects_starts_and_stops_of_unknown_processes(run_scenario: RunScenario) -> None:
    async def scenario(orphans: Orphans) -> None:
        orphans.spawn("one", STAYS)
        keeper = orphans.keep()
        refused = await keeper.do("start", namespec="g:one", cause="", extra_args="")
        assert (refused.fault, refused.text[:30]) == ("FAILED", "the supervisord on alpha is de")
        unknown = await keeper.do("stop", namespec="g:two")
        assert unknown.fault == "NOT_RUNNING"
        keeper.close()

    run_scenario(scenario)


def test_keeper_reports_nothing_if_a_new_supervisord_took_over_first(
    run_scenario: RunScenario,
) -> None:
    async def scenario(orphans: Orphans) -> None:
        orphans.spawn("one", STAYS)
        orphans.know("two", S.RUNNING, GONE_PID)
        orphans.keep(is_ours=False)
        assert orphans.ended.is_set()
        assert (orphans.leaves_alone, orphans.reported) == (True, [])

    run_scenario(scenario)


def test_keeper_falls_back_to_the_snapshot_without_a_pid_table(run_scenario: RunScenario) -> None:
    async def scenario(orphans: Orphans) -> None:
        orphans.spawn("one", STAYS)
        orphans.know("two", S.RUNNING, GONE_PID)
        orphans.pid_table.mkdir()
        reported = PeerSnapshot("b", 7, tuple(orphans.infos))
        keeper = OrphanKeeper("alpha", reported, orphans.reported.append, orphans.end, Log())
        keeper.start(str(orphans.pid_table), 1)
        assert orphans.states("one") == []
        assert orphans.states("two") == [S.EXITED]
        assert not orphans.ended.is_set()
        keeper.close()

    run_scenario(scenario)


@pytest.mark.needs("root")
def test_stop_without_permission_fails_with_a_hint_to_run_kill(run_scenario: RunScenario) -> None:
    async def scenario(orphans: Orphans) -> None:
        orphans.spawn("one", STAYS)
        keeper = orphans.keep()
        nobody = pwd.getpwnam("nobody").pw_uid
        os.setresuid(nobody, nobody, 0)
        try:
            done = await keeper.do("stop", namespec="g:one")
        finally:
            os.setresuid(0, 0, 0)
        assert done.fault == "FAILED"
        assert f"run 'kill {orphans.running['one'].pid}' on that host" in done.text
        assert orphans.states("one") == []
        keeper.close()

    run_scenario(scenario)
