"""Recognises the failures that directly follow an operator's action, such as a restart.

A web server that worked until it was restarted with bad code would fail on any other host too, and
so would one whose database an operator has stopped. The host reports this in `Run.disturbance`, and
the master then retries the program in place. It passes the mark on to the next run, and the host
clears it once the program has worked again.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from supvisors.domain.runs import Disturbance

#: A failure follows an action directly if it comes within this time, which covers three failed
#: liveness checks with their default period. A process that works for this long has worked again.
SETTLE_S: Final = 60


class _Action(NamedTuple):
    kind: Disturbance
    namespec: str
    at_s: float


class OperatorActions:
    """The latest stop or signal that an operator has directed at a service of each group."""

    def __init__(self) -> None:
        self._by_group: dict[str, _Action] = {}

    def record(self, namespec: str, kind: Disturbance, now_s: float) -> None:
        """Record an action on one program. `kind` is STOP, also for a restart, or SIGNAL."""
        self._by_group[namespec.partition(":")[0]] = _Action(kind, namespec, now_s)

    def disturbance(
        self, namespec: str, before: Disturbance, *, since_s: float, until_s: float
    ) -> Disturbance:
        """Return the disturbance of a program whose process has worked for a time, and has ended.

        Args:
            before: its disturbance when that process was spawned.
            since_s, until_s: the time for which the process was ready and healthy.
        """
        action = self._by_group.get(namespec.partition(":")[0])
        if action is not None and max(since_s, until_s - SETTLE_S) <= action.at_s <= until_s:
            is_own_stop = action.kind is Disturbance.STOP and action.namespec == namespec
            return Disturbance.RESTART if is_own_stop else action.kind

        has_worked_again = until_s - since_s >= SETTLE_S
        return Disturbance.NONE if has_worked_again else before
