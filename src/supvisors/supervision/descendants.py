"""Decides which of a program's other processes end with its main process, and ends them.

The plugin applies this policy while supervisord works. The agent applies it while supervisord hangs
(`supervisord_watch.py`) and after its death (`orphan_keeper.py`). Only the fence guard does not use
it, because that must work when all of these have failed.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterable
from contextlib import suppress
from enum import Enum, auto

from supvisors.domain.runs import Instruction, Run
from supvisors.supervision.pid_table import PidEntry
from supvisors.supervision.process_group import ProcessGroup
from supvisors.supervision.process_tree import ProcessStat, ProcessTree


class MainExit(Enum):
    """Why the main process of a program has exited."""

    STOPPED = auto()
    CRASHED = auto()
    #: With an expected exit code, after which `autorestart` starts it again.
    RECYCLED = auto()
    #: With an expected exit code, and without `autorestart`.
    FINISHED = auto()
    #: It has outlived its supervisord, so its exit status is not available.
    UNKNOWN = auto()


def may_end_descendants(instruction: Instruction, run: Run | None) -> bool:
    """Return whether any exit of a program can end its descendants.

    This needs no system call, so it spares most unmanaged programs a delay of their exit events.
    """
    return instruction.is_managed or instruction.has_checks or must_not_overlap(instruction, run)


def must_not_overlap(instruction: Instruction, run: Run | None) -> bool:
    """Return whether no process of a program may be left to run beside its replacement."""
    return instruction.is_service or _is_self_fenced(instruction, run)


def _is_self_fenced(instruction: Instruction, run: Run | None) -> bool:
    """Return whether a program has `self_fence` in its rules or in its run."""
    # A child that survived a crash during a pause would run twice after the next failover.
    return bool(instruction.self_fence_s or (run and run.self_fence_s))


class Descendants:
    """The processes that one main process has created. No method blocks or raises `OSError`.

    Call `record` before a stop, `stop` once the main process has exited, and `kill` after
    `stopwaitsecs`.

    Args:
        scan: returns a current list of this machine's processes, or raises `OSError`.
    """

    def __init__(
        self,
        main: PidEntry,
        instruction: Instruction,
        scan: Callable[[], ProcessTree] = ProcessTree,
    ) -> None:
        self._main = main
        self._instruction = instruction
        self._scan = scan
        self._processes = ProcessGroup(main.pid, main.descendants)
        self._is_self_fenced = _is_self_fenced(instruction, main.run)
        self._must_not_overlap = must_not_overlap(instruction, main.run)

        # Health checks test all of a program's processes, and an RQ worker runs each job in a
        # group of its own. Any other program may keep a daemon in another group.
        self._includes_other_groups = instruction.has_checks or self._must_not_overlap

    def must_end(self, main_exit: MainExit) -> bool:
        """Return whether the descendants end after the main process has exited in this way."""
        instruction = self._instruction
        # `stopasgroup` implies `killasgroup`.
        owns_group = instruction.has_checks or (instruction.is_managed and self._main.killasgroup)

        # Any other program, such as an unmanaged one, behaves as under plain Supervisor.
        if not (owns_group or self._must_not_overlap):
            return False

        # A stop of `sh -c` ends only the shell. After a drain or a crash, its child would run
        # beside the replacement.
        if main_exit in (MainExit.STOPPED, MainExit.CRASHED):
            return True

        # A worker exits after some tasks and is restarted. Its children may finish those tasks.
        if main_exit is MainExit.RECYCLED and not owns_group:
            return False

        # Any other exit of a program that must keep running counts as a crash.
        if instruction.keeps_running:
            return True

        # It may have crashed, and old workers could hold the port or pass the next checks.
        if main_exit is MainExit.UNKNOWN:
            return instruction.has_checks or self._is_self_fenced

        # An init job may have started a daemon on purpose.
        return False

    def record(self, *, is_unhealthy: bool = False) -> tuple[tuple[int, int], ...]:
        """Find the descendants before a stop, and return them for `PidEntry.descendants`.

        One that has left the group and closed its standard streams cannot be found later. It must
        not survive the stop of a service, or of a program that hangs or has `self_fence`.
        """
        if is_unhealthy or self._must_not_overlap:
            self._search()
        return self._processes.descendants

    def ended_by_stop(self) -> list[ProcessStat]:
        """Return the descendants that would end after a stop of the main process."""
        with suppress(OSError):
            if self.must_end(MainExit.STOPPED):
                return ProcessGroup(self._main.pid).add_descendants(self._scan(), self._main.pipes)
        return []

    def spare(self, processes: Iterable[ProcessStat]) -> None:
        """Let some of them, and their future children, outlive the main process."""
        self._processes.spare(processes)

    def stop(self, main_exit: MainExit) -> bool:
        """Send the stop signal to those that must end, and return whether there are any."""
        main = self._main
        if not self.must_end(main_exit):
            return False

        if main.pipes or self._processes.exists():
            self._search()
        if not self._processes.exists():
            return False

        # With only `killasgroup`, they get no signal before SIGKILL, as in plain Supervisor.
        if self._includes_other_groups or main.stopasgroup:
            has_signalled_group = main_exit is MainExit.STOPPED and main.stopasgroup
            self._processes.stop(main.stopsignal, skips_group=has_signalled_group)
        return True

    def kill(self) -> None:
        """Send SIGKILL to all, including those that were forked since the stop began."""
        self._search()
        self._processes.send(signal.SIGKILL)

    def are_running(self) -> bool:
        """Return whether one of them is left that this user may signal."""
        return self._processes.has_members()

    def _search(self) -> None:
        if not self._includes_other_groups:
            return
        with suppress(OSError):  # without /proc, the group itself can still be signalled
            self._processes.add_descendants(self._scan(), self._main.pipes)
