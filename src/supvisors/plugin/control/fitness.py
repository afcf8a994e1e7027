"""Examines whether this host could start its programs with `failover`, before it has to.

A child process accesses the files and the user database, either of which may hang. The results
reach the directors in the reports of the programs, and name no path. `ReleaseExamination` does the
same for the definitions that an update would load.
"""

from __future__ import annotations

import functools
import mmap
import os
import pwd
import signal
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from supervisor import events
from supervisor.options import ProcessConfig, ProcessException, ServerOptions
from supervisor.process import Subprocess

from supvisors.domain.runs import EXAMINATION_TIMEOUT_S, MISSING_FILES, Defect, GroupRule
from supvisors.plugin.config.rule_sections import sections_of
from supvisors.plugin.guard import Guard
from supvisors.plugin.main_loop.child_process import ChildProcess
from supvisors.plugin.update.group_change import GroupChangedEvent
from supvisors.supervision.runs.tracker import RunTracker

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: The pause between two examinations. While a program is unfit, every tick of 5 s begins one.
PERIOD_S: Final = 180
#: The result of a requested examination is kept for this long, for the caller that polls for it.
FRESH_S: Final = 1

#: The child writes the index of each program's result. A byte that it has not reached is 0.
_RESULTS: Final = (None, *Defect)


class Fitness:
    """Examines the programs after each load of a group, periodically, and on request.

    The same instance is used across reloads.

    Args:
        now_s: the clock of the tracker.
    """

    def __init__(self, guard: Guard, tracker: RunTracker, now_s: Callable[[], float]) -> None:
        self._guard = guard
        self._tracker = tracker
        self._now_s = now_s
        self._supervisord: Supervisor | None = None
        self._child = ChildProcess(guard.wrap(self._handle_exit, None))

        #: The namespecs of the current examination, and the memory that has their results.
        self._examined: list[str] = []
        self._results: mmap.mmap  # set by `_start`
        self._began_s = 0.0
        self._ended_s = 0.0
        #: A definition has changed since the current examination began.
        self._is_outdated = False
        #: A request has begun an examination, and has not received its end yet.
        self._is_requested = False
        self._group_rules: tuple[GroupRule, ...] = ()

        #: The last results, including those of running programs, and when they were begun.
        self._defects: dict[str, Defect] = {}
        self._defects_s = 0.0
        self._is_unfit = False
        self._prepared: dict[str, Defect] = {}

    def begin(self, supervisord: Supervisor) -> None:
        """Examine the programs of a supervisord that has started or reloaded."""
        self._supervisord = supervisord
        self._child.attach(supervisord.options)
        events.subscribe(events.ProcessGroupEvent, self._guard.wrap(self._handle_load, None))
        events.subscribe(GroupChangedEvent, self._guard.wrap(self._handle_load, None))
        self._handle_load()

    def end(self) -> None:
        """Cancel an examination without waiting, because supervisord exits or reloads."""
        self._supervisord = None
        self._is_outdated = True
        self._child.kill()

    def follow_rules(self) -> None:
        """Examine the programs if new rules may have given a group `failover`."""
        rules = self._tracker.conditions.instructions.group_rules
        if rules != self._group_rules:
            self._group_rules = rules
            self._handle_load()

    def poll(self) -> None:
        """Begin the periodic examination if it is due, or end one that has timed out."""
        if self._child.pid:
            self._check_timeout()
        elif self._is_unfit or self._now_s() >= self._ended_s + PERIOD_S:
            self._start()

    def refresh(self) -> bool:
        """Begin an examination for a caller that polls; return whether it has ended.

        A periodic one does not count, because a script may have changed the files just after it.
        """
        is_abandoned = not self._child.pid and self._now_s() >= self._ended_s + FRESH_S
        if not self._is_requested or is_abandoned:
            self._handle_load()

        is_finished = not self._child.pid or self._check_timeout()
        self._is_requested = not is_finished
        return is_finished

    def _handle_load(self, _event: object = None) -> None:
        self._is_outdated = True
        if not self._child.pid:
            self._start()

    # --- one examination -------------------------------------------------------------------

    def _start(self) -> None:
        if self._supervisord is None:
            return

        processes = dict(self._failover_processes(self._supervisord))
        self._is_outdated = False
        self._examined = list(processes)
        self._began_s = self._now_s()
        if not processes:
            self._take_results()
            return

        self._results = mmap.mmap(-1, len(processes))
        self._child.start(functools.partial(_examine_all, list(processes.values()), self._results))

    def _failover_processes(self, supervisord: Supervisor) -> Iterator[tuple[str, ProcessConfig]]:
        for name, group in supervisord.process_groups.items():
            if sections_of(group.config) or self._tracker.conditions.has_failover(name):
                yield from ((f"{name}:{key}", each.config) for key, each in group.processes.items())

    def _check_timeout(self) -> bool:
        """Return whether the child has timed out. No other is started before it has exited."""
        if self._now_s() < self._began_s + EXAMINATION_TIMEOUT_S:
            return False

        # Another examination would hang too, so it is left to `poll`.
        self._is_outdated = False
        self._child.kill()
        self._take_results()
        return True

    def _handle_exit(self, _code: int) -> None:
        if self._is_outdated:
            self._start()
        else:
            self._take_results()

    def _take_results(self) -> None:
        defects = {}
        for index, namespec in enumerate(self._examined):
            before = self._defects.get(namespec, Defect.NONE)
            found = _RESULTS[self._results[index]]
            defects[namespec] = before if found is None else found

            is_created = before in MISSING_FILES and found is Defect.NONE
            if is_created and self._has_init_job_run(namespec):
                self._prepared[namespec] = before

        self._prepared = {name: each for name, each in self._prepared.items() if name in defects}
        self._defects = defects
        self._defects_s = self._began_s
        self._ended_s = self._now_s()

        idle = {name: each for name, each in defects.items() if each and not self._is_running(name)}
        self._is_unfit = bool(idle)
        self._tracker.programs.set_fitness(idle, dict(self._prepared))

    def _is_running(self, namespec: str) -> bool:
        return self._tracker.programs.get(namespec).is_running

    def _has_init_job_run(self, namespec: str) -> bool:
        """Return whether an init job of a program's group has run since the last examination."""
        for instruction in self._tracker.conditions.group_of(namespec):
            job = self._tracker.programs.get(instruction.namespec)
            if not instruction.is_init_job or job.namespec == namespec or job.spawned_s is None:
                continue
            if job.active_run is not None or job.changed_s >= self._defects_s:
                return True
        return False


class ReleaseExamination:
    """One examination of the definitions that an update would load. It begins at once.

    Args:
        configs: the new definitions, by namespec.
    """

    def __init__(self, options: ServerOptions, configs: Mapping[str, ProcessConfig]) -> None:
        self._examined = list(configs)
        self._deadline_s = time.monotonic() + EXAMINATION_TIMEOUT_S
        self._child = ChildProcess(lambda _code: None)
        self._child.attach(options)
        if configs:
            self._results = mmap.mmap(-1, len(configs))
            self._child.start(functools.partial(_examine_all, [*configs.values()], self._results))

    def defects(self) -> dict[str, Defect] | None:
        """Return the findings by namespec, or None while the examination is in progress."""
        if self._child.pid and time.monotonic() < self._deadline_s:
            return None
        self.cancel()

        defects = {}
        for index, namespec in enumerate(self._examined):
            found = _RESULTS[self._results[index]]
            if found is None:  # the child hung at an earlier program
                defects[namespec] = Defect.TIMEOUT
            elif found is not Defect.NONE:
                defects[namespec] = found
        return defects

    def cancel(self) -> None:
        """Kill the child without waiting for it."""
        self._child.kill()


# --- in the child --------------------------------------------------------------------------


def _examine_all(configs: list[ProcessConfig], results: mmap.mmap) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.alarm(EXAMINATION_TIMEOUT_S)  # the agent may have died, and no longer polls
    for index, config in enumerate(configs):
        results[index] = _RESULTS.index(Defect.TIMEOUT)  # this remains if the next call hangs
        results[index] = _RESULTS.index(_examine(config))


def _examine(config: ProcessConfig) -> Defect:
    """Take the steps of Supervisor's spawn, and return the first that would fail."""
    try:
        executable, _ = Subprocess(config).get_execv_args()
    except (ProcessException, ValueError):
        executable = ""

    try:
        with _as_user(config.uid):
            directory = config.directory or os.curdir
            if config.directory and not (os.path.isdir(directory) and _may_execute(directory)):
                return Defect.DIRECTORY

            # A relative path is executed from the program's directory.
            if not executable or not _may_execute(os.path.join(directory, executable)):
                return Defect.EXECUTABLE
    except (KeyError, PermissionError):
        return Defect.USER
    except ValueError:  # a path has a null character
        return Defect.EXECUTABLE

    # supervisord opens the logs itself. Only a file is a string, unlike NONE and a pending AUTO.
    logs = (config.stdout_logfile, config.stderr_logfile)
    if not all(_has_log_directory(each) for each in logs if isinstance(each, str)):
        return Defect.LOG
    return Defect.NONE


def _has_log_directory(path: str) -> bool:
    # In a container, the log is often /dev/stdout. The child has closed that descriptor.
    target = os.path.realpath(path)
    if target.startswith("/proc/") or os.path.exists(target):
        return True

    directory = os.path.dirname(target)
    return os.path.isdir(directory) and os.access(directory, os.W_OK | os.X_OK)


def _may_execute(path: str) -> bool:
    return os.access(path, os.X_OK, effective_ids=True)


@contextmanager
def _as_user(uid: int | None) -> Iterator[None]:
    """Switch to the effective IDs of a user, if supervisord runs as another.

    Raises:
        KeyError: the user has no account.
        PermissionError: supervisord does not run as root.
    """
    account = None if uid is None else pwd.getpwuid(uid)
    if account is None or account.pw_uid == os.getuid():
        yield
        return

    own_groups = os.getgroups()
    os.initgroups(account.pw_name, account.pw_gid)
    os.setegid(account.pw_gid)
    os.seteuid(account.pw_uid)
    try:
        yield
    finally:
        os.seteuid(os.getuid())
        os.setegid(os.getgid())
        os.setgroups(own_groups)
