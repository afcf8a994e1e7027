"""Derives the start and stop progress that clients see from the results of `reconcile()`.

The results arrive one loop iteration after the event that caused them. Until then the previous ones
apply, and those already count the later sequences as in progress, so an application does not flap.
The cost of an update does not depend on the size of its application.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import IntEnum, auto
from typing import Final

from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.explain import cause_texts, texts
from supvisors.core.protocol.records import CauseKind
from supvisors.core.reconciler.model import (
    BEING_STOPPED,
    FAILURES,
    IN_PROGRESS,
    RETRIES,
    UNSETTLED,
    Cluster,
    Reason,
    SlotOutcome,
    State,
)
from supvisors.core.shared import Shared
from supvisors.core.state.application_table import NO_PROGRESS, Progress
from supvisors.domain.model import ApplicationState
from supvisors.domain.runs import Phase

#: These failures are recorded in the table, so they hold even without a master.
_RECORDED_FAILURES: Final = frozenset({Reason.RESTART_LIMIT, Reason.START_FAILED, Reason.BACK_OFF})
#: The failures of a slot whose process can be RUNNING.
_UNPROVEN: Final = (Reason.NOT_READY, Reason.RETRYING)
_PLANNED_WORK: Final = (CauseKind.UPDATE, CauseKind.DRAIN, CauseKind.MOVE)


class _Mark(IntEnum):
    """A property of a program or replica that affects a published status."""

    ORDERED_START = auto()
    ORDERED_STOP = auto()
    DUE = auto()
    RUNNING = auto()
    NOT_READY = auto()
    COMPLETED = auto()
    MISSING_REPLICA = auto()
    FAILED = auto()
    FATAL = auto()
    SPARE = auto()
    IN_TURN = auto()
    REPLACED = auto()


#: The outcomes of a program's slots, by mark and then by replica. No entry is empty.
_Marked = dict[_Mark, dict[str, SlotOutcome]]


class ProgressTracker:
    """Tracks which programs are starting, stopping or failed, for the statuses sent to clients."""

    def __init__(self, shared: Shared, desired: DesiredStates) -> None:
        self._desired = desired
        self._processes = shared.processes
        self._publisher = shared.publisher
        self._outbox = shared.outbox
        self._programs: dict[str, _Marked] = {}
        self._changed: dict[str, None] = {}
        self._changed_processes = shared.processes.follow()
        self._incomplete: set[str] = set()
        self._fatal: set[str] = set()
        #: The failures that were shown. Without a master, a slot may only seem to fit nowhere.
        self._failed: dict[str, dict[str, SlotOutcome]] = {}

    def update_slot(self, outcome: SlotOutcome, *, is_ordered: bool) -> None:
        """Update a program's progress from a new outcome of `reconcile()`.

        Args:
            is_ordered: its cause starts or stops the application as a whole.
        """
        slot = outcome.slot
        marks = list(_marks(outcome, is_ordered))
        is_only_due = not slot.replica and marks == [_Mark.ORDERED_START, _Mark.DUE]
        if is_only_due and marks == list(self._programs.get(slot.namespec, ())):
            return  # clients see no difference between a queued start and a pending one
        self.forget(slot.namespec, slot.replica)
        for mark in marks:
            marked = self._programs.setdefault(slot.namespec, {})
            marked.setdefault(mark, {})[slot.replica] = outcome

    def is_still_failed(self, outcome: SlotOutcome) -> bool:
        """Return whether a failed slot has only a prospect of starting, without a new request.

        It may wait for a stop that frees some load, and the master may give that load to another.
        """
        failed = self._failed.get(outcome.slot.namespec, {}).get(outcome.slot.replica)
        status = outcome.status
        awaits_host = status.state is State.FAILED and status.reason is Reason.HOST_UNREACHABLE
        is_pending = awaits_host or status.state in (State.WAITING, State.STARTABLE)
        return is_pending and failed is not None and status.cause == failed.status.cause

    def forget(self, namespec: str, replica: str) -> None:
        """Stop tracking a program or replica that no longer exists."""
        self.mark(namespec)
        marked = self._programs.pop(namespec, {})
        for outcomes in marked.values():
            outcomes.pop(replica, None)
        if remaining := {mark: outcomes for mark, outcomes in marked.items() if outcomes}:
            self._programs[namespec] = remaining

    def mark(self, namespec: str) -> None:
        """Mark a program to be published again."""
        self._changed[namespec] = None

    def invalidate(self) -> None:
        """Mark all programs to be published again."""
        self._changed.update(dict.fromkeys(self._programs))

    def tick(self) -> None:
        """Schedule republishing of the statuses that can change without a new decision.

        A stopped replica is missing only while its host is up. FATAL gives way to any newer event,
        and applies again if that event has not changed the outcome.
        """
        names = self._incomplete | (self._changed_processes.take() & self._fatal)
        self._changed.update(dict.fromkeys(sorted(names)))

    @property
    def has_changes(self) -> bool:
        return bool(self._changed)

    def publish(self, cluster: Cluster, *, is_current: bool) -> None:
        """Publish the progress of the programs that have changed since the last call.

        `is_current` means that this agent has a master and that master's table.
        """
        names = list(self._changed)
        self._changed.clear()
        progress = {}
        for name in names:
            marked = self._programs.get(name, {})
            was_failed = self._failed.pop(name, None) is not None  # `forget` may have emptied it
            if _Mark.FAILED in marked and (is_current or was_failed):
                self._failed[name] = marked[_Mark.FAILED]
            self._override(cluster, name, marked, is_current)
            progress[name] = self._progress(cluster, name, marked, is_current)
        self._publisher.progress(progress)

    def _progress(self, cluster: Cluster, name: str, marked: _Marked, is_current: bool) -> Progress:
        is_running = _Mark.RUNNING in marked
        is_alive = is_running or _Mark.NOT_READY in marked
        missing = marked.get(_Mark.MISSING_REPLICA, {}) if is_alive else {}
        if missing:
            self._incomplete.add(name)
        else:
            self._incomplete.discard(name)

        ordered = None
        if is_current and _Mark.ORDERED_STOP in marked:
            ordered = ApplicationState.STOPPING
        elif is_current and _Mark.ORDERED_START in marked and not is_running:
            # A replica that starts on a late host does not start its application again.
            ordered = ApplicationState.STARTING

        lacks_replica = _any_in_service(cluster, missing)
        # A program with replicas has no slot if its rule leaves it no host, as `@` can.
        is_spare = _Mark.SPARE in marked or self._desired.get(name).is_surplus
        progress = Progress(
            ordered,
            _Mark.COMPLETED in marked,
            lacks_replica,
            is_spare,
            _Mark.IN_TURN in marked,
            is_current and _Mark.REPLACED in marked,
        )
        return NO_PROGRESS if progress == NO_PROGRESS else progress

    def _override(self, cluster: Cluster, name: str, marked: _Marked, is_current: bool) -> None:
        fatal = {
            replica: outcome
            for replica, outcome in marked.get(_Mark.FATAL, {}).items()
            if is_current or outcome.status.reason in _RECORDED_FAILURES
        }

        if not fatal or _Mark.RUNNING in marked:
            self._fatal.discard(name)
            # The state from before the failure must not reappear while there is no master, or
            # until a start that is due shows.
            if _Mark.RUNNING in marked or marked.keys().isdisjoint((_Mark.DUE, _Mark.FATAL)):
                self._processes.override(name, "")
            return

        first = fatal[min(fatal)]
        why = texts.explain(cluster, first)
        self._processes.override(name, why, cause_texts.failure_code(first))

        is_new = name not in self._fatal
        self._fatal.add(name)
        if is_new and first.status.reason not in RETRIES:  # those are logged once, by `Plans`
            facts = ("process", name), ("why", why)
            self._outbox.note("process declared FATAL", *facts, level="warn", code="process_fatal")


def _any_in_service(cluster: Cluster, names: Iterable[str]) -> bool:
    hosts = map(cluster.host, names)
    return any(host.accepts_starts and host.drain is None for host in hosts)


def _marks(outcome: SlotOutcome, is_ordered: bool) -> Iterator[_Mark]:
    status = outcome.status
    slot = outcome.slot

    # What is in progress for it.
    if is_ordered and status.state in IN_PROGRESS:
        yield _Mark.ORDERED_STOP if status.state in BEING_STOPPED else _Mark.ORDERED_START
    if status.state in (State.STARTABLE, State.STARTING) or status.reason is Reason.RETRYING:
        yield _Mark.DUE

    yield from _service_marks(outcome)

    # Whether its application misses it while it is down.
    is_scaling = status.cause.kind is CauseKind.SCALE and status.state in IN_PROGRESS
    if is_scaling or slot.desired.is_surplus or is_left_out(outcome):
        yield _Mark.SPARE
    elif is_missing_replica(outcome):
        yield _Mark.MISSING_REPLICA

    if status.state in UNSETTLED:
        # A rolling restart replaces the programs one after the other.
        if status.cause.at_a_time:
            yield _Mark.IN_TURN

        is_updated = slot.run is not None and slot.run.phase is Phase.STOPPED_BY_UPDATE
        if is_updated or status.cause.kind in _PLANNED_WORK:
            yield _Mark.REPLACED

    yield from _failure_marks(outcome)


def _service_marks(outcome: SlotOutcome) -> Iterator[_Mark]:
    """Yield whether a job has done its work, or whether a replica that has started serves."""
    status = outcome.status
    slot = outcome.slot
    if status.reason is Reason.COMPLETED:
        yield _Mark.COMPLETED
    elif slot.replica and status.state in (State.READY, State.OUTDATED):
        yield _Mark.RUNNING
    elif slot.replica and status.reason in _UNPROVEN and slot.run and slot.run.has_started:
        yield _Mark.NOT_READY


def _failure_marks(outcome: SlotOutcome) -> Iterator[_Mark]:
    status = outcome.status
    slot = outcome.slot
    if status.state in FAILURES:
        yield _Mark.FAILED
    # After a crash, Supervisor's own state is EXITED, which fits a program that starts again.
    is_paused = status.reason is Reason.BACK_OFF and slot.run and slot.run.phase is Phase.CRASHED
    if not is_paused and (
        status.state is State.UNSCHEDULABLE
        or status.reason in _RECORDED_FAILURES
        or status.reason is Reason.START_OVERDUE
    ):
        yield _Mark.FATAL


def is_left_out(outcome: SlotOutcome) -> bool:
    """Return whether an application with `failover` does without a program that its host lacks."""
    is_single = outcome.slot.rule.has_failover and not outcome.slot.replica
    return is_single and outcome.status.reason is Reason.PROGRAM_REMOVED


def is_missing_replica(outcome: SlotOutcome) -> bool:
    """Return whether a replica that should start with its application is down and stays down."""
    slot = outcome.slot
    status = outcome.status
    if not slot.replica or slot.rule.start_sequence <= 0 or slot.rule.wait_exit or slot.live_runs:
        return False
    if not slot.candidates or slot.desired.is_surplus:
        return False  # its host no longer has the program, or should not run it
    return status.state not in (State.READY, State.ABSENT, *IN_PROGRESS)
