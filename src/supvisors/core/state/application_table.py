"""Derives the state of each application from the states of its processes.

The table keeps counters, so the cost of a change does not depend on the size of the application.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from typing import Final, NamedTuple

from supvisors.domain.formula import FormulaTally
from supvisors.domain.model import ApplicationState, ApplicationStatus, ProcessState, ProcessStatus
from supvisors.domain.rules import ProcessRule

_COUNTED_AS: Final[Mapping[ProcessState, ApplicationState]] = {
    ProcessState.STARTING: ApplicationState.STARTING,
    ProcessState.BACKOFF: ApplicationState.STARTING,
    ProcessState.STOPPING: ApplicationState.STOPPING,
    ProcessState.RUNNING: ApplicationState.RUNNING,
    ProcessState.STOPPED: ApplicationState.STOPPED,
    ProcessState.EXITED: ApplicationState.STOPPED,
    ProcessState.FATAL: ApplicationState.STOPPED,
    ProcessState.UNKNOWN: ApplicationState.STOPPED,
}

_CAN_FAIL: Final = frozenset({ApplicationState.STARTING, ApplicationState.RUNNING})
_NOT_STARTED: Final = frozenset({ProcessState.STOPPED, ProcessState.FATAL, ProcessState.UNKNOWN})


def is_missing(status: ProcessStatus, rule: ProcessRule) -> bool:
    """Return whether a process counts as a failure of its application (semantics, section 6).

    Any process counts if it is FATAL or has exited unexpectedly. A process that is required or in
    the start sequence also counts if it is STOPPED or UNKNOWN.
    """
    crashed = status.state is ProcessState.EXITED and not status.expected_exit
    if rule.required or rule.start_sequence > 0:
        return crashed or status.state in _NOT_STARTED
    return crashed or status.state is ProcessState.FATAL


class Progress(NamedTuple):
    """The facts about a program, beyond its process state, that affect its application's status.

    Attributes:
        ordered: STARTING or STOPPING while a start or stop of the whole application is waiting for
            this program, otherwise None.
        has_completed: it has exited as expected, even if its supervisord has since forgotten that.
        lacks_replica: it runs, but not on every host on which it should.
        is_spare: it is above the count of its program, a higher count is starting it, or the home
            of its application does not define it.
        is_in_turn: a rolling restart is replacing it, or is about to.
        is_replaced: an update, a drain or a move is replacing it, or is about to.
    """

    ordered: ApplicationState | None = None
    has_completed: bool = False
    lacks_replica: bool = False
    is_spare: bool = False
    is_in_turn: bool = False
    is_replaced: bool = False


NO_PROGRESS: Final = Progress()


class Pool(NamedTuple):
    """The `[program:x]` section of a process, and whether that process is ready."""

    name: str
    is_ready: bool
    is_spread: bool


class Share(NamedTuple):
    """One process's contribution to its application's status: a state and failure flags.

    Attributes:
        serves: the pool in which the process is ready, or ''.
        covered_by: the pool whose ready processes make its major failure a minor one, or ''.
    """

    state: ApplicationState
    ordered: ApplicationState | None
    is_major_failure: bool
    is_minor_failure: bool
    is_sequenced_failure: bool
    serves: str = ""
    covered_by: str = ""


#: Instances are reused, because tens of thousands of processes have only a few distinct shares.
_share: Final = cache(Share)


def share_of(
    status: ProcessStatus,
    rule: ProcessRule,
    progress: Progress = NO_PROGRESS,
    *,
    has_failed_check: bool = False,
    pool: Pool | None = None,
) -> Share:
    """Return the state and failure flags that a process contributes to its application.

    Args:
        has_failed_check: the process is LATE or UNHEALTHY on some host.
        pool: given if the process is required, and its section has `numprocs`.
    """
    is_stopped = status.state is ProcessState.STOPPED
    is_excused = progress.ordered is not None or (
        is_stopped and (progress.has_completed or progress.is_replaced)
    )
    fails = not progress.is_spare and (
        has_failed_check or progress.lacks_replica or (not is_excused and is_missing(status, rule))
    )

    state = _COUNTED_AS[status.state]
    return _share(
        state,
        progress.ordered,
        fails and rule.required,
        fails and not rule.required,
        fails and rule.start_sequence > 0,
        pool.name if pool and pool.is_ready else "",
        pool.name if pool and fails and (pool.is_spread or progress.is_in_turn) else "",
    )


def has_exited_as_expected(status: ProcessStatus, progress: Progress = NO_PROGRESS) -> bool:
    """Return whether a process has finished its work, which makes it true in a formula."""
    if status.state is ProcessState.EXITED:
        return status.expected_exit
    return progress.has_completed and status.state is ProcessState.STOPPED


@dataclass(slots=True, eq=False)
class Tally:
    """Counts an application's processes by state and failure, to derive its status."""

    by_state: list[int] = field(default_factory=lambda: [0] * len(ApplicationState))
    ordered: list[int] = field(default_factory=lambda: [0] * len(ApplicationState))
    major_failures: int = 0
    minor_failures: int = 0
    sequenced_failures: int = 0
    #: By pool, the number of ready processes, and that of the failures which these may cover.
    serving: Counter[str] = field(default_factory=Counter)
    coverable: Counter[str] = field(default_factory=Counter)
    formula: FormulaTally | None = None
    status: ApplicationStatus | None = None

    @property
    def is_empty(self) -> bool:
        return not any(self.by_state)

    def add(self, share: Share, number: int) -> None:
        """Add a process to its application's counters (`number` is 1) or subtract it (-1)."""
        self.by_state[share.state] += number
        if share.ordered is not None:
            self.ordered[share.ordered] += number
        self.major_failures += number * share.is_major_failure
        self.minor_failures += number * share.is_minor_failure
        self.sequenced_failures += number * share.is_sequenced_failure
        if share.serves:
            self.serving[share.serves] += number
        if share.covered_by:
            self.coverable[share.covered_by] += number

    def set_operand(self, formula: str, process: str, value: bool | None) -> None:
        """Record the value of a process in the application's `operational_status`.

        After `formula` has changed, this must be called for every process.

        Args:
            formula: '' if the application has none.
            value: None if the process no longer exists.
        """
        if not formula:
            self.formula = None
            return
        if self.formula is None or self.formula.text != formula:
            self.formula = FormulaTally(formula)
        self.formula.set(process, value)

    def _state(self) -> ApplicationState:
        """Return the application's state, derived from the number of processes in each state."""
        if self.by_state[ApplicationState.STARTING]:
            return ApplicationState.STARTING
        # In a restart, the programs that have stopped are already waiting to start.
        for state in (ApplicationState.STOPPING, ApplicationState.STARTING):
            if self.ordered[state]:
                return state
        for state in (ApplicationState.STOPPING, ApplicationState.RUNNING):
            if self.by_state[state]:
                return state
        return ApplicationState.STOPPED

    def refresh(self, name: str) -> bool:
        """Update the status of the application `name`, and return whether it changed."""
        state = self._state()
        can_fail = state in _CAN_FAIL
        if self.formula is None:
            covered = sum(count for pool, count in self.coverable.items() if self.serving[pool])
            major = can_fail and self.major_failures > covered
            minor = can_fail and self.minor_failures + covered > 0
        else:
            is_operational = self.formula.is_true
            major = can_fail and not is_operational and not any(self.ordered)
            minor = can_fail and is_operational and self.sequenced_failures > 0

        was = self.status
        if was is not None and (was.state, was.major_failure, was.minor_failure) == (
            state,
            major,
            minor,
        ):
            return False
        self.status = ApplicationStatus(name, state, major, minor)
        return True


class ApplicationTable:
    """Derives the status of every application (Supervisor group) from its processes' states."""

    def __init__(self) -> None:
        self._tallies: dict[str, Tally] = {}

    def count(self, name: str, before: Share | None, after: Share | None) -> None:
        """Update an application's counters after one of its processes has changed.

        `before` and `after` are the old and new contribution of the process. `before` is None for a
        new process, and `after` is None for a removed one.
        """
        tally = self._tallies.get(name)
        if tally is None:
            tally = Tally()
            self._tallies[name] = tally
        if before is not None:
            tally.add(before, -1)
        if after is not None:
            tally.add(after, 1)

    def set_operand(self, name: str, formula: str, process: str, value: bool | None) -> None:
        """Call `Tally.set_operand` for an application, after `count`."""
        self._tallies[name].set_operand(formula, process, value)

    def refresh(self, name: str) -> ApplicationStatus | None:
        """Return the status of an application if it is new or has changed, otherwise None.

        An application without processes is removed, and its last status is STOPPED.
        """
        tally = self._tallies[name]
        changed = tally.refresh(name)
        if tally.is_empty:
            del self._tallies[name]
        return tally.status if changed else None

    def exists(self, name: str) -> bool:
        """Return whether an application has a process."""
        return name in self._tallies

    def statuses(self) -> list[ApplicationStatus]:
        """Return the last published status of each application, sorted by name."""
        known = (tally.status for tally in self._tallies.values())
        return sorted(
            (status for status in known if status is not None),
            key=lambda status: status.application_name,
        )
