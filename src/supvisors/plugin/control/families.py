"""Keeps track of the processes that programs have created, and ends them at the right time."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import Final

from supervisor.states import ProcessStates

from supvisors.domain.notice import Notice
from supvisors.plugin.config.start_mode import is_job
from supvisors.plugin.control.background import Background, is_alive, is_launcher, left_behind
from supvisors.plugin.control.calling_script import calling_script
from supvisors.plugin.control.process_hooks import UNKNOWN_STATUS, ProcessHooks
from supvisors.plugin.guard import Guard
from supvisors.plugin.rpc.callers import caller
from supvisors.supervision.descendants import (
    Descendants,
    MainExit,
    may_end_descendants,
    must_not_overlap,
)
from supvisors.supervision.pid_table import PidEntry
from supvisors.supervision.process_tree import ProcessStat, ProcessTree
from supvisors.supervision.runs.tracker import RunTracker

GROUP_POLL_S: Final = 0.02
KILL_REPEAT_S: Final = 1.0
#: How often the processes in the background are looked at, unless the instructions change.
BACKGROUND_POLL_S: Final = 1.0


@dataclass
class _Remainder:
    """The processes that are being stopped after a program's main process has exited.

    Attributes:
        kill_s: when they get SIGKILL, on `time.monotonic`.
        finish: lets Supervisor see the exit of the main process, if that has been held back.
    """

    namespec: str
    processes: Descendants | Background
    kill_s: float
    finish: Callable[[], object] | None = None


def _main_exit(hooks: ProcessHooks, status: int) -> MainExit:
    """Return why a process has exited, given its wait status."""
    if hooks.process.state == ProcessStates.STOPPING:
        return MainExit.STOPPED
    if status == UNKNOWN_STATUS:
        return MainExit.UNKNOWN
    if not hooks.is_expected(status):
        return MainExit.CRASHED
    return MainExit.RECYCLED if hooks.autorestarts(expected=True) else MainExit.FINISHED


def _settled_ns(hooks: ProcessHooks) -> int:
    """Return by when a process had started its own workers."""
    return hooks.spawned_mono_ns + max(1, hooks.process.config.startsecs) * 10**9


class Families:
    """The descendants of one supervisord's programs, from a stop or an exit until they have ended.

    Args:
        wake_in: makes supervisord's loop run again after some seconds.
        on_ended: called with a namespec when its remaining processes have ended.

    Attributes:
        stopping: the processes whose descendants were found before their stop, with those.
    """

    def __init__(
        self,
        guard: Guard,
        tracker: RunTracker,
        wake_in: Callable[[float], None],
        on_ended: Callable[[str], None],
    ) -> None:
        self.stopping: dict[ProcessHooks, Descendants] = {}
        self._log = guard.log
        self._tracker = tracker
        self._wake_in = wake_in
        self._on_ended = on_ended
        self._remainders: list[_Remainder] = []
        self._backgrounds: list[Background] = []
        self._unsearched: list[Background] = []
        self._suspects: list[tuple[str, ProcessStat]] = []
        self._next_poll_s = 0.0
        self._next_follow_s = 0.0
        #: All stops in one iteration of supervisord's loop share one scan of /proc.
        self._tree: ProcessTree | None = None

    def poll(self) -> None:
        """Do what is due. Call this once in each iteration of supervisord's loop."""
        if self._unsearched:
            self._search_workers()

        is_leaving = self._tracker.conditions.leaving is not None
        if self._backgrounds and (is_leaving or time.monotonic() >= self._next_follow_s):
            self.follow_instructions()
        if self._remainders and time.monotonic() >= self._next_poll_s:
            self._poll_remainders()
        self._tree = None

    def close(self) -> None:
        """End all that is left, after supervisord has stopped its programs."""
        for each in self._remainders:
            # No program has waited for a launcher's workers, which may be finishing their tasks.
            is_graceful = isinstance(each.processes, Background)
            while is_graceful and each.processes.are_running() and time.monotonic() < each.kill_s:
                time.sleep(GROUP_POLL_S)
            self._tree = None
            each.processes.kill()

    # --- a stop or an exit -----------------------------------------------------------------

    def observe_stop(self, hooks: ProcessHooks) -> None:
        """Prepare for the exit of a process that has become STOPPING."""
        namespec = hooks.namespec
        instruction = self._tracker.instruction(namespec)
        run = self._tracker.run(namespec)
        if daemons := self._workers_of(hooks, hooks.process.pid, has_completed=False):
            self._backgrounds.append(daemons)
        self._end(self._of(namespec), _settled_ns(hooks))

        is_requested = caller() is not None and may_end_descendants(instruction, run)
        if is_requested or must_not_overlap(instruction, run):
            self.record(hooks)

        if is_requested:
            descendants = self.stopping[hooks]
            script = calling_script(descendants.ended_by_stop(), _settled_ns(hooks))
            if script:
                descendants.spare(script)
                self._keep_script(hooks.pid_entry(hooks.process.pid, run), script)

    def record(self, hooks: ProcessHooks, *, is_unhealthy: bool = False) -> None:
        """Find a process's descendants before it is stopped, while it is still their ancestor."""
        self.stopping[hooks] = self._descendants_of(hooks, hooks.process.pid)
        hooks.descendants = self.stopping[hooks].record(is_unhealthy=is_unhealthy)

    def defers_exit(
        self, hooks: ProcessHooks, pid: int, status: int, finish: Callable[[], object]
    ) -> bool:
        """Stop the descendants that must end with a main process, which has just exited.

        They are killed after `stopwaitsecs`. During a stop, the process stays STOPPING until then,
        so that everything that waits for the stop also waits for them.

        Args:
            status: the wait status of the main process.

        Returns:
            whether `finish` is called later, from here.
        """
        instruction = self._tracker.instruction(hooks.namespec)
        may_end = may_end_descendants(instruction, self._tracker.run(hooks.namespec))
        if not may_end and hooks not in self.stopping:
            return False

        # A scan from before this exit would count a daemon that has detached as a child.
        if self._tree is not None and self._tree.has_children(pid):
            self._tree = None

        main_exit = _main_exit(hooks, status)
        descendants = self.stopping.get(hooks) or self._descendants_of(hooks, pid)
        has_completed = not descendants.must_end(main_exit)
        # A failed launcher's daemons may still serve. `observe_stop` has ended a stopped one's.
        is_kept = has_completed or main_exit is not MainExit.STOPPED
        if is_kept and (workers := self._workers_of(hooks, pid, has_completed=has_completed)):
            self._unsearched.append(workers)

        # The start of `supervisorctl restart` would be rejected while those daemons are ending.
        awaits_others = main_exit is MainExit.STOPPED and self.has_remainder(hooks.namespec)
        if not descendants.stop(main_exit) and not awaits_others:
            return False

        wait_s = hooks.process.config.stopwaitsecs
        if main_exit is MainExit.STOPPED:
            remainder = _Remainder(hooks.namespec, descendants, hooks.stopped_s + wait_s, finish)
        else:
            remainder = _Remainder(hooks.namespec, descendants, time.monotonic() + wait_s)
        self._await(remainder)
        return remainder.finish is not None

    def has_remainder(self, namespec: str) -> bool:
        """Return whether processes of a program are being stopped, apart from its main process."""
        return any(remainder.namespec == namespec for remainder in self._remainders)

    def _descendants_of(self, hooks: ProcessHooks, pid: int) -> Descendants:
        main = hooks.pid_entry(pid, self._tracker.run(hooks.namespec))
        return Descendants(main, self._tracker.instruction(hooks.namespec), self._scan)

    def _scan(self) -> ProcessTree:
        self._tree = self._tree or ProcessTree()
        return self._tree

    def _await(self, remainder: _Remainder) -> None:
        self._remainders.append(remainder)
        if len(self._remainders) == 1:
            self._schedule_poll()

    def _poll_remainders(self) -> None:
        for remainder in list(self._remainders):
            if not remainder.processes.are_running():
                if remainder.finish is not None and self._has_earlier(remainder):
                    continue
                self._remainders.remove(remainder)
                if remainder.finish is not None:
                    remainder.finish()
                else:
                    self._on_ended(remainder.namespec)
            elif time.monotonic() >= remainder.kill_s:
                self._log("warn", f"killing the remaining processes of {remainder.namespec}")
                remainder.processes.kill()
                remainder.kill_s = time.monotonic() + KILL_REPEAT_S
        self._schedule_poll()  # also after the last one, because `autorestart` may wait for it

    def _has_earlier(self, remainder: _Remainder) -> bool:
        """Return whether others of its program are still ending, such as a launcher's daemons."""
        first = next(each for each in self._remainders if each.namespec == remainder.namespec)
        return first is not remainder

    def _schedule_poll(self) -> None:
        self._next_poll_s = time.monotonic() + GROUP_POLL_S
        self._wake_in(GROUP_POLL_S)

    # --- processes in the background -------------------------------------------------------

    def background_groups(self) -> dict[int, str]:
        """Return the namespec of each process group that runs without its main process."""
        ending = (e.processes for e in self._remainders if isinstance(e.processes, Background))
        backgrounds = (*self._backgrounds, *ending)
        return {group: each.main.namespec for each in backgrounds for group in each.groups}

    def warnings(self) -> list[Notice]:
        """Return a warning for each daemon that may have outlived its program."""
        self._suspects = [each for each in self._suspects if is_alive(each[1])]
        by_pid = defaultdict(set)
        for namespec, suspect in self._suspects:
            by_pid[suspect.pid].add(namespec)
        return [left_behind(*each) for each in by_pid.items()]

    def has_workers(self, namespec: str) -> bool:
        """Return whether a program that has exited has left workers running."""
        workers = [each for each in self._of(namespec) if not each.is_script]
        for each in workers:
            each.search()  # one may have forked a daemon and exited since the last poll
        return any(each.are_running() or each.suspects for each in workers)

    def stop_workers(self, hooks: ProcessHooks) -> bool:
        """Stop the workers of a program; return whether it had any."""
        workers = [each for each in self._of(hooks.namespec) if not each.is_script]
        had_workers = self.has_workers(hooks.namespec)
        self._end(workers, _settled_ns(hooks))
        return had_workers

    def follow_instructions(self) -> None:
        """End what a program has left in the background if it has been stopped or moved."""
        self._next_follow_s = time.monotonic() + BACKGROUND_POLL_S
        conditions = self._tracker.conditions
        for each in list(self._backgrounds):
            program = self._tracker.programs.get(each.main.namespec)
            instruction = conditions.instruction(program.namespec)
            is_stopped = conditions.is_stopped(program) or bool(instruction.surplus_of)
            if each.has_moved(instruction.assigned_to) or is_stopped or conditions.leaving:
                self._end([each])
            elif not each.follow():
                self._backgrounds.remove(each)

    def _of(self, namespec: str) -> list[Background]:
        return [each for each in self._backgrounds if each.main.namespec == namespec]

    def _workers_of(
        self, hooks: ProcessHooks, pid: int, *, has_completed: bool
    ) -> Background | None:
        """Return what a main process may leave running, if its program can have workers."""
        instruction = self._tracker.instruction(hooks.namespec)
        if instruction.keeps_running or not self._tracker.conditions.has_failover(hooks.namespec):
            return None
        if instruction.is_scheduled or is_job(hooks.process.config):
            return None  # cron leaves a job's children alone too

        launched_ns = hooks.spawned_mono_ns if is_launcher(instruction) else 0
        if not (has_completed or launched_ns):
            return None
        return Background(
            hooks.pid_entry(pid, None),
            self._scan,
            instruction.assigned_to,
            launched_ns=launched_ns,
            has_completed=has_completed,
        )

    def _search_workers(self) -> None:
        """Find what the exits of this iteration have left, in one scan that follows them all."""
        self._tree = None
        unsearched, self._unsearched = self._unsearched, []
        for workers in unsearched:
            if workers.search(follows_pipes=True) or workers.is_launched:
                self._backgrounds.append(workers)

    def _keep_script(self, main: PidEntry, script: list[ProcessStat]) -> None:
        main = replace(main, descendants=tuple((each.pid, each.started) for each in script))
        assigned_to = self._tracker.instruction(main.namespec).assigned_to
        self._backgrounds.append(kept := Background(main, self._scan, assigned_to, is_script=True))
        kept.groups = {each.group_id for each in script}

    def _end(self, backgrounds: Iterable[Background], settled_ns: int = 0) -> None:
        for each in backgrounds:
            namespec = each.main.namespec
            self._backgrounds.remove(each)
            if script := calling_script(each.search(), settled_ns):
                each.spare(script)
                self._keep_script(each.main, script)
            self._suspects += [(namespec, suspect) for suspect in each.suspects]
            if not each.are_running():
                continue

            # Suspended workers may have been replaced, so they must not run again.
            is_suspended = self._tracker.conditions.forbids_spawn(namespec)
            self._log("info", f"stopping the processes that {namespec} has left running")
            if is_suspended:
                each.kill()
            else:
                each.stop()
            self._await(_Remainder(namespec, each, time.monotonic() + each.main.stopwaitsecs))
