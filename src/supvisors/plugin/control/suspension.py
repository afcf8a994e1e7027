"""Keeps supervisord in step with the permit guard, which suspends and continues its programs."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from supervisor.states import ProcessStates

from supvisors.domain.runs import ProgramKind
from supvisors.plugin.config.program_kind import kind_of
from supvisors.plugin.control.fence_guards import FenceGuards
from supvisors.plugin.control.permit_guard import PermitGuard
from supvisors.plugin.control.process_hooks import ProcessHooks, hooks_in
from supvisors.plugin.guard import Guard
from supvisors.supervision import fence_guard
from supvisors.supervision.instance import OWNER_NAME
from supvisors.supervision.runs.tracker import RunTracker

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: The programs of a host stop partly in turn. This limits what the others add to the slowest one.
_OTHER_STOPS_MAX_S: Final = 120
_SHUTDOWN_MARGIN_S: Final = 5


class Suspension:
    """Lists the processes for the guard, and keeps suspended time from counting for them.

    Args:
        fence_guards: those of the programs that are stopped instead, whose permit the guard renews.
        directory: returns the directory of the PID table, or '' if there is none.
    """

    def __init__(
        self,
        guard: Guard,
        tracker: RunTracker,
        fence_guards: FenceGuards,
        directory: Callable[[], str],
    ) -> None:
        self.permit_guard = PermitGuard(guard, self._follow_permit, fence_guards.renew)
        self._fence_guards = fence_guards
        self._fence_paths: list[str] = []
        self._log = guard.log
        self._tracker = tracker
        self._directory = directory
        #: The PID of every program that has one, because new rules can make any of them guarded.
        self._pids: dict[ProcessHooks, int] = {}
        self._background: Mapping[int, str] = {}
        self._doomed: set[int] = set()
        self._shutdown_s = 0
        self._is_changed = True

    def adopt(self, supervisord: Supervisor) -> None:
        """Guard the processes that have outlived the previous supervisord."""
        for group in supervisord.process_groups.values():
            for hooks in hooks_in(group):
                self.observe(hooks, hooks.process.state)

    def follow_rules(self) -> None:
        self._is_changed = True

    def observe(self, hooks: ProcessHooks, state: int) -> None:
        """Follow a change of a process's state."""
        pid = hooks.process.pid
        if state not in (ProcessStates.STARTING, ProcessStates.RUNNING, ProcessStates.STOPPING):
            pid = 0

        if pid != self._pids.get(hooks, 0):
            self._is_changed = True
            self._doomed.discard(self._pids.pop(hooks, 0))
            hooks.suspended_since_s = None
            if pid:
                self._pids[hooks] = pid

        # It may have been replaced, so it must not run again, not even to handle its stop signal.
        if state == ProcessStates.STOPPING and hooks.suspended_since_s is not None:
            self._is_changed = True
            self._doomed.add(pid)
            self._log("warn", f"killing {hooks.namespec}: {hooks.causes.cause.text}")

    def poll(self, background: Mapping[int, str]) -> None:
        """Pass the changes of this loop iteration on to the guard.

        Args:
            background: see `Families.background_groups`.
        """
        if background != self._background:
            self._background = background
            self._is_changed = True

        if self._tracker.conditions.leaving == "shutdown" and not self._shutdown_s:
            fenced = {*self._guarded(), *filter(self._is_stopped_without_permit, self._pids)}
            stops_s = sorted(each.process.config.stopwaitsecs for each in fenced)
            others_s = min(sum(stops_s[:-1]), _OTHER_STOPS_MAX_S)
            self._shutdown_s = max(stops_s, default=0) + others_s + _SHUTDOWN_MARGIN_S
            self._is_changed = True

        if self._fence_paths != self._fence_guards.paths:
            self._fence_paths = self._fence_guards.paths
            self._is_changed = True

        if not self._is_changed:
            self.permit_guard.poll()
            return

        self._is_changed = False
        self.permit_guard.send(self._wanted())
        if self._tracker.conditions.lacks_permit:
            self._mark_suspended()

    def _guarded(self) -> list[ProcessHooks]:
        return [each for each in self._pids if self._tracker.instruction(each.namespec).suspends]

    def _is_stopped_without_permit(self, hooks: ProcessHooks) -> bool:
        run = self._tracker.run(hooks.namespec)
        return run is not None and run.self_fence_s > 0

    def _wanted(self) -> dict[str, Any]:
        programs = []
        for hooks in self._guarded():
            pid = self._pids[hooks]
            with suppress(OSError):  # it may not have reached its own call of `setpgrp` yet
                if hooks.process.state == ProcessStates.STARTING:
                    os.setpgid(pid, pid)

            # It removes the address at this signal, which SIGSTOP would leave for three seconds.
            holds_address = kind_of(hooks.process.config) is ProgramKind.FLOATING_ADDRESS
            programs.append((pid, signal.SIGTSTP if holds_address else signal.SIGSTOP))

        for group, namespec in self._background.items():
            if self._tracker.instruction(namespec).suspends:
                programs.append((group, signal.SIGSTOP))

        return {
            "programs": programs,
            "doomed": sorted(self._doomed),
            "shutdown_s": self._shutdown_s,
            "fence_guards": self._fence_paths,
            # It changes when the next supervisord adopts the programs of this one.
            "owner_path": os.path.join(self._directory() or os.devnull, OWNER_NAME),
        }

    def _follow_permit(self, has_expired: bool) -> None:
        self._tracker.conditions.lacks_permit = has_expired
        if has_expired:
            self._mark_suspended()
        else:
            self._mark_continued()

    def _mark_suspended(self) -> None:
        added = [each for each in self._guarded() if each.suspended_since_s is None]
        for hooks in added:
            hooks.suspended_since_s = fence_guard.now_s()
            self._tracker.set_suspended(hooks.namespec, is_suspended=True)
        if added:
            self._log(
                "warn",
                f"suspended {_names(added)}, because this host has no permit from the directors, "
                "which may start another copy. Hint: check the network and the other hosts",
            )

    def _mark_continued(self) -> None:
        continued = []
        duration_s = 0.0
        for hooks in self._pids:
            if hooks.suspended_since_s is None:
                continue
            duration_s = fence_guard.now_s() - hooks.suspended_since_s
            hooks.suspended_since_s = None
            hooks.suspended_s += duration_s
            if hooks.process.state == ProcessStates.STARTING:  # `startsecs` counts from there
                hooks.process.laststart = min(hooks.process.laststart + duration_s, time.time())
            self._tracker.set_suspended(hooks.namespec, is_suspended=False)
            continued.append(hooks)

        if continued:
            self._log("info", f"continued {_names(continued)} after {duration_s:.1f} s")


def _names(processes: list[ProcessHooks]) -> str:
    return ", ".join(each.namespec for each in processes)
