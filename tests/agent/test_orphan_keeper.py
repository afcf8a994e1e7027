"""What an agent tells and does of the programs of a supervisord that is dead."""

from __future__ import annotations

import asyncio
import os
import pwd
import signal
import subprocess
import sys
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import pytest

from supvisors.agent.orphan_keeper import OrphanKeeper
from supvisors.core.inputs import PeerSnapshot, ProcessChanged, ReportsChanged, SupervisordDied
from supvisors.model import ProcessInfo, Timing
from supvisors.model import ProcessState as S
from supvisors.runs import Instruction, Instructions, Phase, RunCommand
from supvisors.shared.pid_table import PidEntry, start_time
from supvisors.system.log import Log

#: Runs until it is ended.
STAYS = "print(1, flush=True); input()"
#: Says that it is ready, and does not end by SIGTERM.
STUBBORN = "import signal, time; signal.signal(15, signal.SIG_IGN); print(1, flush=True); input()"
#: Says the pid of a child, which ends with its group only.
LEADER = "import subprocess; print(subprocess.Popen(['sleep', '1000']).pid, flush=True); input()"
#: No process has it: the kernel gives none that is so high.
GONE_PID = 2**22 + 1


class Orphans:
    """Processes that a dead supervisord left, and what a keeper tells of them."""

    def __init__(self, roll: Path) -> None:
        self.roll = roll
        self.told: list[ProcessChanged | ReportsChanged | SupervisordDied] = []
        self.ended = asyncio.Event()
        self.leaves_alone: bool | None = None
        self.running: dict[str, subprocess.Popen[str]] = {}
        self.infos: list[ProcessInfo] = []
        self.entries: list[PidEntry] = []

    def spawn(self, name: str, code: str, state: S = S.RUNNING, **options: bool | int) -> str:
        """Start a program; return what it says first."""
        pipe = subprocess.PIPE
        process = subprocess.Popen(
            [sys.executable, "-c", code], stdin=pipe, stdout=pipe, text=True, process_group=0
        )
        self.running[name] = process
        assert process.stdout is not None
        said = process.stdout.readline()
        started = start_time(process.pid)
        assert started is not None
        entry = PidEntry("g", name, process.pid, started, **options)  # type: ignore[arg-type]
        self.entries.append(entry)
        self.know(name, state, process.pid, entry.stopwaitsecs)
        return said

    def know(
        self, name: str, state: S, pid: int = 0, wait_s: int = 10, *, again: bool = False
    ) -> None:
        timing = Timing(stopwaitsecs=wait_s)
        self.infos.append(
            ProcessInfo("g", name, state, pid=pid, cause="a test", again=again, timing=timing)
        )

    def end(self, with_supervisord: bool) -> None:
        self.leaves_alone = not with_supervisord
        self.ended.set()

    def keep(self, is_ours: bool = True) -> OrphanKeeper:
        """Let a keeper begin, with the roll as a supervisord that died left it."""
        code = f"""
from supvisors.shared.pid_table import Roll, PidEntry
Roll({str(self.roll)!r}, ({"".join(f"{entry!r}, " for entry in self.entries)})).rewrite()
"""
        writer = subprocess.Popen([sys.executable, "-c", code])
        assert writer.wait() == 0
        told = PeerSnapshot("b", 7, tuple(self.infos), tap_number=5)
        managed = Instructions(programs=(Instruction("g:managed", is_managed=True),))
        keeper = OrphanKeeper("alpha", told, self.told.append, self.end, Log(), managed)
        keeper.begin(str(self.roll), writer.pid if is_ours else 1)
        return keeper

    def states(self, name: str) -> list[S]:
        changes = [told for told in self.told if isinstance(told, ProcessChanged)]
        return [change.state for change in changes if change.name == name]

    async def until(self, condition: Callable[[], bool]) -> None:
        """Wait until a condition holds."""
        async with asyncio.timeout(30):
            while not condition():
                await asyncio.sleep(0.01)


Story = Callable[[Orphans], Awaitable[None]]


@pytest.fixture
def play(tmp_path: Path) -> Iterator[Callable[[Story], None]]:
    """Lets a story be played with orphans of its own."""
    made: list[Orphans] = []

    async def run(story: Story) -> None:
        made.append(Orphans(tmp_path / "roll"))
        await story(made[0])

    yield lambda story: asyncio.run(run(story))
    for process in made[0].running.values():
        process.kill()
        process.communicate()


Play = Callable[[Story], None]


def test_a_stop_applies_only_to_the_run_that_it_names(play: Play) -> None:
    async def story(it: Orphans) -> None:
        it.spawn("one", STAYS)
        keeper = it.keep()
        await keeper.do("stop", namespec="g:one", run=RunCommand("b", 1))
        assert it.states("one") == []
        await keeper.do("stop", namespec="g:one", run=RunCommand("b", 2))
        await it.until(it.ended.is_set)
        end = it.told[-1]
        assert isinstance(end, ProcessChanged)
        assert end.report is not None
        assert end.report.run is not None
        assert (end.report.run.phase, end.report.run.is_alive) == (Phase.STOPPED_BY_COMMAND, False)

    play(story)


def test_each_end_is_told_once_and_the_last_one_ends_it(play: Play) -> None:
    async def story(it: Orphans) -> None:
        it.spawn("one", STAYS)
        it.spawn("two", STAYS, S.STARTING)
        it.keep()
        # what its supervisord did not come to tell is told first, and that it is dead last
        assert [type(told) for told in it.told] == [ProcessChanged, ReportsChanged, SupervisordDied]
        assert it.states("two") == [S.RUNNING]
        it.running["one"].kill()
        await it.until(lambda: it.states("one") == [S.EXITED])
        end = it.told[-1]
        assert isinstance(end, ProcessChanged)
        assert (end.seq, end.number, end.boot) == (10, 7, "b")
        assert (end.expected, end.again, end.cause) == (False, False, "a test")
        assert end.exit is not None
        assert "exit status unknown" in end.exit.spawn_error
        assert not it.ended.is_set()
        it.running["two"].kill()
        await it.until(it.ended.is_set)
        assert it.states("two") == [S.RUNNING, S.EXITED]

    play(story)


def test_what_does_not_run_any_more_is_told_at_once(play: Play) -> None:
    async def story(it: Orphans) -> None:
        it.know("ran", S.RUNNING, GONE_PID)
        it.know("began", S.STARTING, GONE_PID)
        it.know("stopped", S.STOPPING, GONE_PID)
        it.know("tried", S.BACKOFF)
        it.know("crashed", S.EXITED, again=True)
        it.know("rests", S.STOPPED)
        it.keep()
        assert it.ended.is_set()
        told = {info.name: it.states(info.name) for info in it.infos}
        assert told == {
            "ran": [S.EXITED],
            "began": [S.EXITED],
            "stopped": [S.STOPPED],
            "tried": [S.FATAL],
            "crashed": [S.EXITED],
            "rests": [],
        }

    play(story)


def test_a_stop_is_supervisords_own(play: Play) -> None:
    async def story(it: Orphans) -> None:
        it.spawn("stubborn", STUBBORN, stopwaitsecs=1)
        child = int(it.spawn("leader", LEADER, stopsignal=int(signal.SIGINT), stopasgroup=True))
        child_started = start_time(child)
        assert child_started is not None
        keeper = it.keep()
        for name in ("stubborn", "leader", "leader"):
            done = await keeper.do("stop", namespec=f"g:{name}", cause="an operator")
            assert done.fault == ""
        await it.until(it.ended.is_set)
        for name in ("stubborn", "leader"):
            assert it.states(name) == [S.STOPPING, S.STOPPED]
        await it.until(lambda: start_time(child) != child_started)
        assert it.running["stubborn"].wait() == -signal.SIGKILL
        assert isinstance(it.told[-1], ProcessChanged)
        assert it.told[-1].cause == "an operator"

    play(story)


def test_a_stop_waits_for_the_process_group_of_a_managed_program_only(play: Play) -> None:
    async def story(it: Orphans) -> None:
        names = ("unmanaged", "managed")
        children = [int(it.spawn(name, LEADER, killasgroup=True, stopwaitsecs=1)) for name in names]
        keeper = it.keep()
        for name in names:
            await keeper.do("stop", namespec=f"g:{name}")
        await it.until(it.ended.is_set)
        survivors = [pid for pid in children if start_time(pid) is not None]
        for pid in survivors:
            os.kill(pid, signal.SIGKILL)
        assert survivors == children[:1]

    play(story)


def test_one_that_was_being_stopped_is_killed_in_time(play: Play) -> None:
    async def story(it: Orphans) -> None:
        it.spawn("stubborn", STUBBORN, S.STOPPING, stopwaitsecs=1)
        it.keep()
        await it.until(it.ended.is_set)
        assert it.states("stubborn") == [S.STOPPED]

    play(story)


def test_nothing_is_started_and_strangers_are_not_stopped(play: Play) -> None:
    async def story(it: Orphans) -> None:
        it.spawn("one", STAYS)
        keeper = it.keep()
        refused = await keeper.do("start", namespec="g:one", cause="", extra_args="")
        assert (refused.fault, refused.text[:30]) == ("FAILED", "the supervisord on alpha is de")
        unknown = await keeper.do("stop", namespec="g:two")
        assert unknown.fault == "NOT_RUNNING"
        keeper.close()

    play(story)


def test_where_another_supervisord_was_faster_nothing_is_told(play: Play) -> None:
    async def story(it: Orphans) -> None:
        it.spawn("one", STAYS)
        it.know("two", S.RUNNING, GONE_PID)
        it.keep(is_ours=False)
        assert it.ended.is_set()
        assert (it.leaves_alone, it.told) == (True, [])

    play(story)


def test_without_a_roll_what_was_told_must_do(play: Play) -> None:
    async def story(it: Orphans) -> None:
        it.spawn("one", STAYS)
        it.know("two", S.RUNNING, GONE_PID)
        it.roll.mkdir()
        told = PeerSnapshot("b", 7, tuple(it.infos))
        keeper = OrphanKeeper("alpha", told, it.told.append, it.end, Log())
        keeper.begin(str(it.roll), 1)
        assert it.states("one") == []
        assert it.states("two") == [S.EXITED]
        assert not it.ended.is_set()
        keeper.close()

    play(story)


@pytest.mark.needs("root")
def test_what_the_agents_user_may_not_stop_is_said(play: Play) -> None:
    async def story(it: Orphans) -> None:
        it.spawn("one", STAYS)
        keeper = it.keep()
        nobody = pwd.getpwnam("nobody").pw_uid
        os.setresuid(nobody, nobody, 0)
        try:
            done = await keeper.do("stop", namespec="g:one")
        finally:
            os.setresuid(0, 0, 0)
        assert done.fault == "FAILED"
        assert f"run 'kill {it.running['one'].pid}' on that host" in done.text
        assert it.states("one") == []
        keeper.close()

    play(story)
