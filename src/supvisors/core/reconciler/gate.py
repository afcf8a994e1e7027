"""Step 4 of `reconcile()`: the other programs for which a start has to wait.

A start *waits* for a program that is in progress, and is *blocked* by a required one that is down.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Final

from supvisors.core.protocol.records import APPLICATION_STARTS, Cause, CauseKind
from supvisors.core.reconciler.apart import Occupancy
from supvisors.core.reconciler.attempts import next_attempt
from supvisors.core.reconciler.draft import Draft
from supvisors.core.reconciler.halts import halted_outcomes
from supvisors.core.reconciler.model import (
    DOWN_FOR_NOW,
    IN_PROGRESS,
    Application,
    Cluster,
    Reason,
    Slot,
    SlotOutcome,
    State,
    Status,
)
from supvisors.core.reconciler.moves import is_planned
from supvisors.core.reconciler.requires import entries_of
from supvisors.core.reconciler.runs import is_lingering, restart_cause
from supvisors.domain.immutable import replace
from supvisors.domain.rules import StartingFailureStrategy
from supvisors.domain.runs import Phase

#: The starts that follow the start sequence of the applications.
AUTOMATIC_STARTS: Final = frozenset(
    {
        CauseKind.RULES,
        CauseKind.START_ALL,
        CauseKind.COLD_START,
        CauseKind.CLUSTER_END,
        CauseKind.UPDATE_RESTARTS_APPLICATION,
    }
)


def hold_back_starts(draft: Draft) -> Occupancy:
    """Apply a halt and the start gate; return the nodes that programs with `apart` occupy."""
    _apply_gate(draft)
    occupancy = Occupancy(draft.cluster, draft.slots)

    # A program with `apart` that restarts keeps its node, which changes what its partners can do.
    before_holding = draft.outcomes
    holders = occupancy.hold_for_restarts(draft.application, before_holding)
    if not holders:
        return occupancy

    draft.assess(map(occupancy.apply, draft.slots))
    _apply_gate(draft)

    # It gives its node up if the partner that is left without one would block its start.
    if any(outcome.slot.namespec in holders for outcome in draft.in_state(State.BLOCKED)):
        draft.put(*before_holding)
        return Occupancy(draft.cluster, draft.slots)
    return occupancy


def _apply_gate(draft: Draft) -> None:
    cluster = draft.cluster
    application = draft.application
    draft.put(*halted_outcomes(cluster, draft.outcomes))

    outcomes = draft.outcomes
    gate = _Gate(cluster, application, outcomes)
    for outcome in sorted(outcomes, key=lambda each: each.slot.rule.start_order):
        status = gate.holds(outcome) or _retry_on_follower(cluster, application, outcome)
        if status is not None:
            outcome = replace(outcome, status=status)
            draft.put(outcome)
        gate.add(outcome)


class _Gate:
    """Collects the programs that delay or block starts. It must be given them in start order."""

    def __init__(
        self, cluster: Cluster, application: Application, outcomes: Sequence[SlotOutcome]
    ) -> None:
        self._application = application

        in_service = [outcome.slot for outcome in outcomes if _is_in_service(outcome)]
        #: How far in its start sequence the application has got.
        self._last_in_service = max((slot.rule.start_order for slot in in_service), default=0)
        #: Under `spread`, one process that is in service stands for all of its `numprocs`.
        self._served_programs: set[str] = set()
        if application.rule.is_spread:
            self._served_programs = {slot.program for slot in in_service if slot.program}

        awaitable = [outcome for outcome in outcomes if not is_lingering(cluster, outcome.slot)]
        #: A program that must end before anything of the application starts again.
        self._awaited_end = _awaited_end(application, awaitable)
        #: By the cause of each round or restart command, a program that it is still stopping.
        self._stopping = _stopping_by_restart(application, outcomes)

        # Each of the following is the first such program in start order.
        #: It is starting, or will start after its stop. Every later start waits for it.
        self._in_progress: Slot | None = None
        #: It is required, and is being retried in the home. The later starts of a move wait for it.
        self._retried: Slot | None = None
        #: It is required and down. It blocks a start of the application from the beginning.
        self._failed: Slot | None = None
        #: The same for an init job, which also blocks the later starts of a move.
        self._failed_job: Slot | None = None

    def add(self, outcome: SlotOutcome) -> None:
        """Record the effect of a program on the later ones."""
        slot = outcome.slot
        status = outcome.status

        if status.state in IN_PROGRESS:
            if self._delays_later_programs(outcome):
                self._in_progress = self._in_progress or slot
        elif _blocks_later_programs(outcome) and slot.program not in self._served_programs:
            self._failed = self._failed or slot
            if slot.rule.wait_exit and not _is_switched_off_job(outcome):
                self._failed_job = self._failed_job or slot

        if status.reason is Reason.RETRYING and slot.rule.required and slot.home:
            self._retried = self._retried or slot

    def _delays_later_programs(self, outcome: SlotOutcome) -> bool:
        """Return whether later programs wait for one that is in progress."""
        slot = outcome.slot
        status = outcome.status
        is_stopping = status.is_ending or status.reason is Reason.PROGRAM_STOPPING
        if not is_stopping or slot.rule.wait_exit:
            return True

        # A worker that finishes a long job must not delay the restart of a web server. A program
        # that is stopping is waited for only if it comes back, and the later ones may need it.
        if slot.program in self._served_programs or not _starts_again(outcome):
            return False
        return slot.rule.required or not slot.rule.has_failover

    def holds(self, outcome: SlotOutcome) -> Status | None:
        """Return the status of a program that must wait before it starts, or None if it can."""
        if not self._applies_to(outcome):
            return None

        slot = outcome.slot
        cause = outcome.status.cause

        # Its host has joined after the application had got past this init job.
        if _is_unrequested_job_replica(outcome) and slot.rule.start_order < self._last_in_service:
            return Status(State.ABSENT, Reason.HOST_JOINED_LATE, slot.replica)

        # A required program that comes earlier is down.
        if blocker := self._blocker(slot, cause):
            return Status(State.BLOCKED, Reason.EARLIER_PROGRAM, blocker.namespec, cause)

        # The restart or move that it belongs to is still stopping programs.
        if stopping := self._awaited_stop(slot, cause):
            if stopping.status.reason is Reason.HOST_UNREACHABLE:
                return replace(stopping.status, cause=cause)
            return Status(State.WAITING, Reason.PROGRAM_STOPPING, stopping.slot.namespec, cause)

        # An earlier program has not finished its start.
        if earlier := self._awaited_start(slot):
            return Status(State.WAITING, Reason.EARLIER_PROGRAM, earlier.namespec, cause)

        # An operator's start of one application does not wait for the earlier applications.
        application = self._application.earlier_application
        if application and cause.kind in AUTOMATIC_STARTS:
            return Status(State.WAITING, Reason.EARLIER_APPLICATION, application, cause)

        if outcome.status.state is State.STARTABLE:
            return self._requirement_status(slot, cause)
        return None

    def _requirement_status(self, slot: Slot, cause: Cause) -> Status | None:
        """Return the status of a start that an entry of its `requires` holds back, or None."""
        if (unmet := slot.first_unmet) is not None:
            state = State.WAITING if unmet.is_expected else State.BLOCKED
            return Status(state, Reason.REQUIREMENT, unmet.entry, cause)

        # It has stopped so that the entry can move, and would lose it again in a moment.
        if self._application.leaving_entries and is_planned(cause):
            for entry in entries_of(slot.namespec, slot.rule):
                if entry in self._application.leaving_entries:
                    return Status(State.WAITING, Reason.REQUIREMENT_MOVES, entry, cause)
        return None

    def _applies_to(self, outcome: SlotOutcome) -> bool:
        if outcome.status.state is State.STARTABLE:
            return True
        if outcome.status.state is not State.UNSCHEDULABLE:
            return False

        # That a program fits nowhere is no failure before its turn, or while its colocated
        # application has yet to leave the old home.
        is_leaving_home = outcome.slot.home is not None and self._awaited_end is not None
        return _is_from_beginning(outcome.status.cause) or is_leaving_home

    def _blocker(self, slot: Slot, cause: Cause) -> Slot | None:
        """Return an earlier program whose failure forbids this start, or None."""
        if _is_from_beginning(cause):
            failed = self._failed
        elif _follows_application(self._application, slot):
            # One program with CONTINUE must not prevent the failover of the others.
            failed = self._failed_job
        else:
            # The start order blocks neither a start by name nor a restart after a crash.
            return None

        if failed is not None and failed.rule.start_order < slot.rule.start_order < math.inf:
            return failed
        return None

    def _awaited_stop(self, slot: Slot, cause: Cause) -> SlotOutcome | None:
        """Return a program that is stopping for the same restart or move as this one, or None."""
        # A round stops all programs before it starts any.
        if stopping := self._stopping.get(self._application.record.cause):
            return stopping

        # So does a restart command, for the programs that it names.
        restart = slot.desired.restart
        is_restarted = slot.run is None or slot.run.generation < restart.timestamp
        if is_restarted and (stopping := self._stopping.get(restart)):
            return stopping

        # No restart has begun, but the last programs are about to end, as on a host that shuts
        # down. A round will follow, which this start must not overtake. A program that an operator
        # names starts at once, unless it needs the others' next home.
        if cause.kind is CauseKind.START and slot.home is None:
            return None
        return self._awaited_end

    def _awaited_start(self, slot: Slot) -> Slot | None:
        """Return an earlier program whose start is in progress, or None."""
        # A retry counts as failed and normally delays nothing. After a move, however, the later
        # programs were stopped for that attempt, so they follow it.
        retried = self._retried
        is_after_retried = retried is not None and retried.rule.start_order < slot.rule.start_order
        if is_after_retried and _follows_application(self._application, slot):
            return retried

        earlier = self._in_progress
        if earlier is not None and earlier.rule.start_order < slot.rule.start_order:
            return earlier
        return None


# --- the start that is held back -----------------------------------------------------------


def _is_from_beginning(cause: Cause) -> bool:
    """Return whether a start needs the earlier required programs, like that of an application."""
    return cause.kind in APPLICATION_STARTS or cause.kind is CauseKind.SCALE


def _follows_application(application: Application, slot: Slot) -> bool:
    """Return whether a program starts because its application moves, restarts or is updated."""
    run = slot.run
    if run is None:
        return False
    if slot.update and run.phase is Phase.STOPPED_BY_UPDATE:
        return True

    # A start command that has followed the round takes over, unless it is the move itself.
    is_started_since = slot.desired.start.timestamp > max(
        run.generation, slot.desired.move.timestamp
    )
    return run.round < application.record.round and not is_started_since


def _is_unrequested_job_replica(outcome: SlotOutcome) -> bool:
    """Return whether a replica of an init job would start without a command that names it."""
    slot = outcome.slot
    is_named = outcome.status.cause.kind in (CauseKind.START, CauseKind.RESTART)
    return slot.replica != "" and slot.rule.wait_exit and not is_named


def _retry_on_follower(
    cluster: Cluster, application: Application, outcome: SlotOutcome
) -> Status | None:
    """Return the status of a retry that is due, if the caller is not the master.

    Only the master ends a back-off. Other hosts would show a start in progress for a moment.
    """
    run = outcome.slot.run
    if cluster.may_act or run is None:
        return None

    status = outcome.status
    is_due = status.state is State.STARTABLE or status.reason is Reason.APPLICATION_RESTARTS
    if is_due and next_attempt(cluster, application, outcome.slot).is_retry:
        return Status(State.FAILED, Reason.BACK_OFF, run.address, status.cause)
    return None


# --- the programs that hold it back --------------------------------------------------------


def _is_in_service(outcome: SlotOutcome) -> bool:
    """Return whether a program is ready as part of the start sequence, and not by `autostart`."""
    run = outcome.slot.active_run
    if run is None or run.cause.kind is CauseKind.AUTOSTART:
        return False
    return outcome.status.state is State.READY and outcome.slot.rule.start_sequence > 0


def _starts_again(outcome: SlotOutcome) -> bool:
    is_stopped_locally = outcome.status.cause.kind is CauseKind.MANUAL_STOP
    return not outcome.slot.desired.is_unwanted and not is_stopped_locally


def _stopping_by_restart(
    application: Application, outcomes: Sequence[SlotOutcome]
) -> dict[Cause, SlotOutcome]:
    stopping: dict[Cause, SlotOutcome] = {}
    for outcome in outcomes:
        run = outcome.slot.run
        if outcome.status.state is not State.STOPPING or run is None or not _starts_again(outcome):
            continue
        if restart := restart_cause(application, outcome.slot, run):
            stopping.setdefault(restart, outcome)
    return stopping


def _awaited_end(application: Application, outcomes: Sequence[SlotOutcome]) -> SlotOutcome | None:
    """Return a live program if all of them are ending, and the application follows as a whole."""
    awaited = None
    for outcome in outcomes:
        if not outcome.slot.live_runs:
            continue
        if _takes_application_along(application, outcome):
            awaited = awaited or outcome
        elif not outcome.own_status.is_ending:
            return None
    return awaited


def _takes_application_along(application: Application, outcome: SlotOutcome) -> bool:
    """Return whether the application would start again in order once a live program has ended."""
    slot = outcome.slot
    status = outcome.own_status

    # Its host is shutting down. The programs of a `spread` application do not wait for each other.
    if status.reason is Reason.HOST_SHUT_DOWN and not application.rule.is_spread:
        return True

    # It is not known yet whether it has ended, as before the expiry of its permit.
    if status.state is State.WAITING:
        return True

    # It is stopping in the old home of a colocated application.
    if slot.home is None or not status.is_ending:
        return False
    return any(run.address not in slot.home for run in slot.live_runs)


def _blocks_later_programs(outcome: SlotOutcome) -> bool:
    """Return whether a program that is not in progress keeps the later ones from starting."""
    rule = outcome.slot.rule
    status = outcome.status
    if not rule.required or rule.starting_failure_strategy is StartingFailureStrategy.CONTINUE:
        return False

    # The conciliation strategy STOP has stopped it. No operator has decided that the application
    # can do without it.
    if status.state is State.STOPPED_BY_OPERATOR and status.cause.kind is CauseKind.CONFLICT:
        return True

    # A program that an operator has stopped is skipped, but not an init job that had yet to finish.
    if status.state in (State.STOPPED, State.STOPPED_BY_OPERATOR):
        is_stopped_by_command = status.reason is Reason.NONE
        return rule.wait_exit and is_stopped_by_command and not _is_switched_off_job(outcome)

    return status.state in DOWN_FOR_NOW or outcome.is_outdated_and_late


def _is_switched_off_job(outcome: SlotOutcome) -> bool:
    """Return whether an operator has stopped or disabled a job that had completed."""
    is_complete = outcome.slot.completed_run is not None
    return is_complete and outcome.status.state in (State.STOPPED, State.DISABLED)
