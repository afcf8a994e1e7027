"""Step 4 of `reconcile()`, second half: the other programs for which a start has to wait."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Final

from supvisors.core.protocol.records import APPLICATION_STARTS, CauseKind
from supvisors.core.reconciler.model import (
    IN_PROGRESS,
    Application,
    Cluster,
    Outcome,
    Reason,
    Slot,
    State,
    Status,
)
from supvisors.core.reconciler.observe import restart_cause
from supvisors.core.reconciler.status import next_attempt
from supvisors.domain.immutable import replace
from supvisors.domain.model import StartingFailureStrategy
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
DOWN_FOR_NOW: Final = frozenset({State.FAILED, State.UNSCHEDULABLE, State.DISABLED, State.BLOCKED})


def apply_start_gate(
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> Iterator[Outcome]:
    """Yield each outcome, with a new status if other programs hold back its start."""
    gate = _Gate(application, outcomes)
    for outcome in sorted(outcomes, key=lambda each: each.slot.rule.start_order):
        status = gate.holds(outcome) or _awaiting_retry(cluster, application, outcome)
        result = replace(outcome, status=status) if status else outcome
        gate.add(result)
        yield result


class _Gate:
    """Collects the programs that delay or block starts. It must be given them in start order."""

    def __init__(self, application: Application, outcomes: Sequence[Outcome]) -> None:
        self._application = application
        serving = [each.slot for each in outcomes if _is_in_service(each)]
        self._last_in_service = max((slot.rule.start_order for slot in serving), default=0)
        self._served_pools = {slot.program for slot in serving if application.rule.is_spread} - {""}
        self._last_to_end = _last_to_end(application, outcomes)
        #: By the cause of each restart, a program that it is still stopping.
        self._stopping = {
            restart_cause(application, each.slot, each.slot.run): each
            for each in reversed(outcomes)
            if each.status.state is State.STOPPING and each.slot.run and _starts_again(each)
        }
        # Each of these is the first such program in start order.
        self._in_progress: Outcome | None = None
        self._retried: Outcome | None = None
        self._failed: Outcome | None = None
        self._failed_job: Outcome | None = None

    def add(self, outcome: Outcome) -> None:
        """Record the effect of a program on the later ones."""
        slot = outcome.slot
        status = outcome.status
        is_served = slot.program in self._served_pools
        if status.state in IN_PROGRESS:
            is_stopping = status.is_ending or status.reason is Reason.PROGRAM_STOPPING
            is_needed = not is_served and (slot.rule.required or not slot.rule.has_failover)
            if not is_stopping or slot.rule.wait_exit or (is_needed and _starts_again(outcome)):
                self._in_progress = self._in_progress or outcome
        elif _blocks_later_programs(outcome) and not is_served:
            self._failed = self._failed or outcome
            if slot.rule.wait_exit and not _is_switched_off_job(outcome):
                self._failed_job = self._failed_job or outcome
        if status.reason is Reason.RETRYING and slot.rule.required and slot.home:
            self._retried = self._retried or outcome

    def holds(self, outcome: Outcome) -> Status | None:
        """Return the status of a program that must wait before it starts, or None if it can."""
        slot = outcome.slot
        cause = outcome.status.cause
        is_first = cause.kind in APPLICATION_STARTS or cause.kind is CauseKind.SCALE
        is_startable = outcome.status.state is State.STARTABLE
        may_get_host = is_first or (slot.home is not None and self._last_to_end)
        if not is_startable and not (outcome.status.state is State.UNSCHEDULABLE and may_get_host):
            return None
        if _is_late_replica(outcome) and slot.rule.start_order < self._last_in_service:
            return Status(State.ABSENT, Reason.HOST_JOINED_LATE, slot.replica)
        is_updated = slot.update and slot.run and slot.run.phase is Phase.STOPPED_BY_UPDATE
        is_failover = is_updated or _is_due_to_round(self._application, slot)
        blocker = self._failed if is_first else self._failed_job if is_failover else None
        if blocker and blocker.slot.rule.start_order < slot.rule.start_order < math.inf:
            return Status(State.BLOCKED, Reason.EARLIER_PROGRAM, blocker.slot.namespec, cause)
        if stopping := self._awaited_stop(outcome):
            if stopping.status.reason is Reason.HOST_UNREACHABLE:
                return replace(stopping.status, cause=cause)
            return Status(State.WAITING, Reason.PROGRAM_STOPPING, stopping.slot.namespec, cause)
        # After a move, the later programs were stopped for the next attempt, so they follow it.
        for other in (self._retried if is_failover else None, self._in_progress):
            if other and other.slot.rule.start_order < slot.rule.start_order:
                return Status(State.WAITING, Reason.EARLIER_PROGRAM, other.slot.namespec, cause)
        if (earlier := self._application.earlier_application) and cause.kind in AUTOMATIC_STARTS:
            return Status(State.WAITING, Reason.EARLIER_APPLICATION, earlier, cause)
        if is_startable and (unmet := slot.first_unmet):
            state = State.WAITING if unmet.is_expected else State.BLOCKED
            return Status(state, Reason.REQUIREMENT, unmet.entry, cause)
        return None

    def _awaited_stop(self, outcome: Outcome) -> Outcome | None:
        """Return a program that is stopping for the same restart or move as this one, or None."""
        slot = outcome.slot
        is_restarted = slot.run is None or slot.run.generation < slot.desired.restart.timestamp
        is_named = outcome.status.cause.kind is CauseKind.START and slot.home is None
        return (
            self._stopping.get(self._application.record.cause)
            or (self._stopping.get(slot.desired.restart) if is_restarted else None)
            or (None if is_named else self._last_to_end)
        )


def _starts_again(outcome: Outcome) -> bool:
    is_stopped_locally = outcome.status.cause.kind is CauseKind.MANUAL_STOP
    return not outcome.slot.desired.is_unwanted and not is_stopped_locally


def _last_to_end(application: Application, outcomes: Sequence[Outcome]) -> Outcome | None:
    """Return a live program if all of them are ending, and the application follows as a whole."""

    def is_leaving(outcome: Outcome) -> bool:
        status = outcome.own_status
        home = outcome.slot.home
        is_left = home is not None and any(r.address not in home for r in outcome.slot.live_runs)
        is_shut_down = status.reason is Reason.HOST_SHUT_DOWN and not application.rule.is_spread
        is_in_doubt = status.state is State.WAITING
        return is_shut_down or is_in_doubt or (is_left and status.is_ending)

    live = [outcome for outcome in outcomes if outcome.slot.live_runs]
    is_ending = all(each.own_status.is_ending or is_leaving(each) for each in live)
    return next(filter(is_leaving, live), None) if is_ending else None


def _awaiting_retry(cluster: Cluster, application: Application, outcome: Outcome) -> Status | None:
    """Return the status of a retry that is due on a host that is not the master, or None.

    Only the master ends a back-off. Other hosts would show a start in progress for a moment.
    """
    status = outcome.status
    run = outcome.slot.run
    is_due = status.state is State.STARTABLE or status.reason is Reason.APPLICATION_RESTARTS
    if cluster.may_act or not is_due or run is None:
        return None
    is_retry = next_attempt(cluster, application, outcome.slot).is_retry
    return Status(State.FAILED, Reason.BACK_OFF, run.address, status.cause) if is_retry else None


def _is_due_to_round(application: Application, slot: Slot) -> bool:
    """Return whether a program starts because its whole application restarts or moves."""
    if slot.run is None or slot.run.round >= application.record.round:
        return False
    return slot.desired.start.timestamp <= max(slot.run.generation, slot.desired.move.timestamp)


def _is_in_service(outcome: Outcome) -> bool:
    run = outcome.slot.active_run
    if run is None or run.cause.kind is CauseKind.AUTOSTART:
        return False
    return outcome.status.state is State.READY and outcome.slot.rule.start_sequence > 0


def _is_late_replica(outcome: Outcome) -> bool:
    """Return whether a replica of a `wait_exit` job would start without a command naming it.

    This happens when its host joins after the application has started.
    """
    slot = outcome.slot
    is_named = outcome.status.cause.kind in (CauseKind.START, CauseKind.RESTART)
    return slot.replica != "" and slot.rule.wait_exit and not is_named


def _blocks_later_programs(outcome: Outcome) -> bool:
    rule = outcome.slot.rule
    if not rule.required or rule.starting_failure_strategy is StartingFailureStrategy.CONTINUE:
        return False
    status = outcome.status
    if status.state is State.STOPPED_BY_OPERATOR and status.cause.kind is CauseKind.CONFLICT:
        return True  # no operator has decided that the application can do without it
    if status.state in (State.STOPPED, State.STOPPED_BY_OPERATOR):
        is_stopped = status.reason is Reason.NONE
        return rule.wait_exit and is_stopped and not _is_switched_off_job(outcome)
    return status.state in DOWN_FOR_NOW or is_outdated_and_late(outcome)


def is_outdated_and_late(outcome: Outcome) -> bool:
    """Return whether a run that waits to be replaced has never become ready."""
    run = outcome.slot.run
    is_outdated = outcome.status.state is State.OUTDATED
    return is_outdated and run is not None and not outcome.slot.is_ready(run)


def _is_switched_off_job(outcome: Outcome) -> bool:
    """Return whether an operator has stopped or disabled a job that had completed."""
    is_complete = outcome.slot.completed_run is not None
    return is_complete and outcome.status.state in (State.STOPPED, State.DISABLED)
