"""Reconstructs what operators want from their commands and the responses.

A failed command may have taken effect, and concurrent commands may take effect in either order.
Each question therefore has two forms: what is *certainly* so, which obliges the cluster, and what
*may* be so, which permits it to act.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Final

from tests.support.checker.history import NEVER, Command, Result, Run
from tests.support.checker.report import Exemption
from tests.support.checker.timeline import Timeline


@dataclass(frozen=True)
class Write:
    """One request to switch something on or off.

    Attributes:
        source: the command, or the run that `supervisorctl` started or stopped; None for a rule.
        applied_s: the latest time at which the request can have received its timestamp.
        acknowledged_s: when the operator was given a success; `NEVER` if that did not happen, or
            if the request need not affect this subject.
        exemption: the limit by which the request may be lost or overridden all the same.
    """

    source: Command | Run | None
    host: str
    issued_s: float
    applied_s: float
    acknowledged_s: float
    exemption: Exemption | None = None

    @classmethod
    def of(cls, command: Command, timeline: Timeline) -> Write:
        """Return the write that a command makes."""
        applied_s = timeline.calm_after(command.issued_s)
        if command.result is not Result.SUCCEEDED:
            return cls(command, command.host, command.issued_s, applied_s, NEVER)
        answered_s = command.answered_s
        is_stranded = (
            not timeline.is_calm(command.issued_s, answered_s)
            and timeline.calm_after(answered_s, command.host) == NEVER
        )
        exemption = Exemption.PARTITION if is_stranded else None
        applied_s = min(applied_s, answered_s)
        return cls(command, command.host, command.issued_s, applied_s, answered_s, exemption)

    def uncertain(self) -> Write:
        """Return this write as one that permits an action but does not require it."""
        return replace(self, acknowledged_s=NEVER)

    def __str__(self) -> str:
        if isinstance(self.source, Run):
            return f"supervisorctl ({self.host}, {self.issued_s:.2f} s)"
        return str(self.source or "the rules")


#: A start sequence above 0 counts as a start that precedes every command.
RULE: Final = Write(None, "", -NEVER, -NEVER, -NEVER)


@dataclass
class Switch:
    """A state that commands set and clear: stopped, disabled or drained."""

    timeline: Timeline
    sets: list[Write] = field(default_factory=list)
    clears: list[Write] = field(default_factory=list)

    def certainly_set(self, at_s: float) -> Write | None:
        """Return the acknowledged write that holds at a time, if there is one."""
        return _best(self._winners(self.sets, self.clears, at_s))

    def certainly_cleared(self, at_s: float) -> Write | None:
        """Return the acknowledged write that has cleared the state at a time, if there is one."""
        return _best(self.clearing_writes(at_s))

    def clearing_writes(self, at_s: float) -> list[Write]:
        """Return all acknowledged clearing writes that no setting write has followed."""
        return self._winners(self.clears, self.sets, at_s)

    def possibly_set(self, start_s: float, end_s: float | None = None) -> list[Write]:
        """Return the writes that some host may consider active at a time, or within a period."""
        known = [
            write
            for write in self.clears
            if write.exemption is None and self.timeline.calm_after(write.acknowledged_s) <= start_s
        ]
        return [
            write
            for write in self.sets
            if write.issued_s <= (start_s if end_s is None else end_s)
            and not any(self._is_known_to_precede(write, later) for later in known)
        ]

    def _winners(self, writes: list[Write], opposed: list[Write], at_s: float) -> list[Write]:
        rivals = [write for write in opposed if write.issued_s <= at_s]
        winners = []
        for write in writes:
            if write.acknowledged_s > at_s or not all(_precedes(r, write) for r in rivals):
                continue
            if all(self._is_known_to_precede(rival, write) for rival in rivals):
                winners.append(write)
            else:
                winners.append(replace(write, exemption=Exemption.CLOCK_ORDER))
        return winners

    def _is_known_to_precede(self, first: Write, second: Write) -> bool:
        """Return whether the cluster must order two writes as they really happened."""
        if not _precedes(first, second):
            return False
        return (
            _share_supervisord(first, second)
            or second.issued_s - first.applied_s > self.timeline.clock_spread_s(second.applied_s)
            or self.timeline.is_calm(first.issued_s, second.issued_s)
            or self.timeline.calm_after(first.applied_s, first.host) <= second.issued_s
        )


def _precedes(first: Write, second: Write) -> bool:
    if _share_supervisord(first, second):
        return first.issued_s < second.issued_s
    return first.applied_s <= second.issued_s


def _share_supervisord(first: Write, second: Write) -> bool:
    is_local = isinstance(first.source, Run) and isinstance(second.source, Run)
    return is_local and first.host == second.host


def _best(writes: list[Write]) -> Write | None:
    """Return the write that obliges most: one without an exemption, and the earliest."""
    return min(writes, key=lambda w: (w.exemption is not None, w.acknowledged_s), default=None)
