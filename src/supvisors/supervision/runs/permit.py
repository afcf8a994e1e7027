"""Ends the runs with a `self_fence` of `auto` or a number when their permit expires."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace

from supvisors.domain.runs import Phase, RunCommand
from supvisors.supervision.runs.conditions import StartConditions
from supvisors.supervision.runs.programs import ProgramTable


class Permit:
    """The permission to run self-fenced programs, which expires unless it is renewed."""

    def __init__(
        self, programs: ProgramTable, conditions: StartConditions, monotonic_s: Callable[[], float]
    ) -> None:
        self._programs = programs
        self._conditions = conditions
        self._monotonic_s = monotonic_s
        #: The time from which the permit counts. A new incarnation has none.
        self.renewed_s = -math.inf
        self._fenced: list[str] = []

    def renew(self, since_s: float, arrived_s: float = math.inf) -> None:
        """Apply a renewal from the master, or from the directors through the permit guard.

        A run whose permit has already expired must still stop. A start that was issued before the
        expiry must fail too, because the master may have replaced that run, so its ID is marked as
        used.

        Args:
            since_s: when the host sent the message from which the renewal counts.
            arrived_s: when this host received the renewal, if that was earlier than now. The permit
                has no gap merely because supervisord was too busy to read its renewals.
        """
        now_s = min(arrived_s, self._monotonic_s())
        self.fence_expired(now_s)
        fenced = (each for each in self._conditions.instructions.programs if each.self_fence_s)
        expired = [each for each in fenced if self.has_expired(each.self_fence_s, now_s)]
        self.renewed_s = max(self.renewed_s, min(since_s, self._monotonic_s()))
        for each in expired:
            if not self.has_expired(each.self_fence_s, now_s):
                report = self._programs.report(each.namespec)
                self._programs.put(replace(report, highest_run_id=report.highest_run_id + 1))

    def may_change(self, namespec: str, command: RunCommand) -> bool:
        """Return whether a `self_fence` command can be applied now. The master repeats it."""
        now_s = self._monotonic_s()
        run = self._programs.get(namespec).active_run

        # A delayed command must not lengthen a time that the master has since shortened.
        if run is None or not run.is_same(command) or command.fence_change <= run.fence_change:
            return False

        # A permit that has expired stays expired, because its guard is about to kill the program.
        if run.self_fence_s and self.has_expired(run.self_fence_s, now_s):
            return False

        # The host must know of the same rules and pause, on which its renewals and starts depend.
        instruction = self._conditions.instruction(namespec)
        if command.self_fence_s != (0 if instruction.is_paused else instruction.self_fence_s):
            return False

        # A healthy program must not be fenced because the first renewal is still on its way.
        return not command.self_fence_s or now_s < self.renewed_s + command.self_fence_s / 2

    def change(self, namespec: str, command: RunCommand) -> None:
        """Apply a `self_fence` command that `may_change` has accepted."""
        self._programs.update(
            self._programs.get(namespec),
            self_fence_s=command.self_fence_s,
            fence_change=command.fence_change,
        )

    @property
    def fence_due_s(self) -> float | None:
        """When the first self-fenced program must stop without a renewal; None if none runs."""
        timeouts_s = self._programs.self_fenced.values()
        return self.renewed_s + min(timeouts_s) if timeouts_s else None

    def take_fenced(self) -> list[str]:
        """Return and clear the programs whose permit has expired, which the caller must stop."""
        self.fence_expired(self._monotonic_s())
        fenced = self._fenced
        self._fenced = []
        return fenced

    def has_expired(self, self_fence_s: int, now_s: float) -> bool:
        return now_s >= self.renewed_s + self_fence_s

    def fence_expired(self, now_s: float) -> None:
        """End the runs whose permit had expired at the given time."""
        for namespec, self_fence_s in list(self._programs.self_fenced.items()):
            if self.has_expired(self_fence_s, now_s):
                self._programs.end(self._programs.get(namespec), Phase.FENCED)
                self._fenced.append(namespec)
