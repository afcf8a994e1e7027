"""Step 3 of `reconcile()`: decides when the master stops or restarts a whole application.

A round is a restart of the whole application that the master begins by itself. A slot is a
single-instance program, or one replica of a program.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from supvisors.core.protocol.records import ApplicationRecord, Cause, CauseKind, RunRecord
from supvisors.core.reconciler import homes, moves
from supvisors.core.reconciler.model import (
    OWN_FAILURES,
    Application,
    Cluster,
    Outcome,
    Reason,
    Slot,
    State,
)
from supvisors.core.reconciler.observe import is_superseded
from supvisors.core.reconciler.status import (
    failure,
    is_stopped_by_failed_start,
)
from supvisors.domain.model import RunningFailureStrategy
from supvisors.domain.runs import Phase

_MEANT_TO_BE_DOWN: Final = frozenset(
    {State.STOPPED, State.STOPPED_BY_OPERATOR, State.DISABLED, State.ABSENT}
)


def update_halt(cluster: Cluster, application: Application, outcome: Outcome) -> Slot:
    """Record whether a program's failure keeps its whole application stopped.

    Return the program's slot with `halted_at` set or cleared.
    """
    slot = outcome.slot
    assignment = slot.assignment
    if assignment is None:
        return slot
    run = assignment.run
    stops = _stops_application(application, outcome, run)
    if assignment.halted_at:
        is_over = (
            assignment.halted_at < slot.desired.generation
            or run.round < application.record.retry_round
            or run.phase is Phase.STOPPED_BY_UPDATE
            or (slot.is_ready(run) and failure(cluster, application, slot) is None)
        )
        halted_at = 0 if is_over else assignment.halted_at
        if is_over and run.is_active and stops:
            halted_at = cluster.timestamp  # a new start does not replace a run that is LATE
    else:
        halted_at = cluster.timestamp if stops and not cluster.predates_rules(run) else 0
    if halted_at == assignment.halted_at:
        return slot
    return replace(slot, assignment=replace(assignment, halted_at=halted_at))


def _stops_application(application: Application, outcome: Outcome, run: RunRecord) -> bool:
    slot = outcome.slot
    rule = slot.rule
    status = outcome.own_status
    if status.state is not State.FAILED or is_superseded(application, slot, run):
        return False
    if _is_running_failure(slot, run):
        return (
            status.reason in (Reason.CRASHED, Reason.HOST_LOST)
            and rule.running_failure_strategy is RunningFailureStrategy.STOP_APPLICATION
        )
    return (
        status.reason in OWN_FAILURES
        and status.cause == run.cause
        and is_stopped_by_failed_start(slot, run.cause)
    )


def _is_running_failure(slot: Slot, run: RunRecord) -> bool:
    """Return whether the running failure strategy decides if a failure stops the application.

    STOP_APPLICATION also applies to the crash of a RUNNING process that was not ready yet.
    """
    stops = slot.rule.running_failure_strategy is RunningFailureStrategy.STOP_APPLICATION
    return slot.is_ready(run) or (stops and run.awaits_readiness and run.phase is Phase.CRASHED)


def halt_cause(slot: Slot) -> Cause | None:
    """Return the failure of this program that has stopped its application, or None."""
    assignment = slot.assignment
    if assignment is None or not assignment.halted_at:
        return None
    kind = CauseKind.START_FAILURE_STOPS_APPLICATION
    if _is_running_failure(slot, assignment.run):
        kind = CauseKind.FAILURE_STOPS_APPLICATION
    return Cause(assignment.halted_at, kind, subject=slot.namespec, address=assignment.run.address)


def latest_halt(outcomes: Sequence[Outcome]) -> Cause | None:
    """Return the latest failure that keeps an application stopped, if there is one."""
    return max(filter(None, (halt_cause(each.slot) for each in outcomes)), default=None)


def next_record(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> ApplicationRecord:
    """Return an application's record, with its restart counter raised if it must restart.

    Args:
        application: with the slots as they were before this call of `reconcile()` observed them.
        outcomes: the observed slots with their own statuses.
    """
    record = application.record
    if record.cold_starts != cluster.cold_starts:
        if {each.own_status.state for each in outcomes if each.slot.live_runs} == {State.WAITING}:
            return record  # it is not known yet whether any run has survived the cold start
        record = replace(record, cold_starts=cluster.cold_starts)
    is_down = not any(
        outcome.slot.live_runs and not is_autostarted(before, outcome.slot)
        for before, outcome in zip(application.slots, outcomes, strict=True)
    )
    is_halted = latest_halt(outcomes) is not None
    has_completed = any(map(_has_just_completed, application.slots, outcomes))
    is_interrupted = is_down and not is_halted and not has_completed
    restarts = _restarts(cluster, application, outcomes, is_down, is_interrupted)
    cause = next(restarts, None)
    is_retry = cause is not None and cause.kind is not CauseKind.FAILURE_STOPS_APPLICATION
    if cluster.ending is None:
        moved = moves.next_move(cluster, application, outcomes, is_down=is_interrupted)
        # A restart chooses the hosts again by itself, but would not avoid a failed home.
        if moved and (cause is None or moved.cause.kind is CauseKind.HOME_FAILED):
            record = replace(moved, cold_starts=record.cold_starts)
            cause = moved.cause
    if cause is None:
        return record
    record = replace(record, round=record.round + 1, cause=cause)
    return replace(record, retry_round=record.round, retry_cause=cause) if is_retry else record


def _restarts(
    cluster: Cluster,
    application: Application,
    outcomes: Sequence[Outcome],
    is_down: bool,
    is_interrupted: bool,
) -> Iterator[Cause]:
    """Yield the reasons to restart a whole application, the most important first."""
    record = application.record
    runs = [(outcome, run) for outcome in outcomes if (run := outcome.slot.run) is not None]
    if cluster.ending is not None:
        if record.cause != cluster.ending and _may_repeat(application, runs):
            yield cluster.ending
        return
    has_run = any(slot.assignment is not None for slot in application.slots)
    is_cold_start = record.cold_starts != cluster.cold_starts
    if is_cold_start and is_down and has_run and _may_repeat(application, runs):
        yield Cause(kind=CauseKind.COLD_START)

    current = moves.current_runs(application, outcomes)
    halts = filter(None, (halt_cause(outcome.slot) for outcome, _ in current))
    yield from (cause for cause in halts if cause.kind is CauseKind.FAILURE_STOPS_APPLICATION)
    halt = latest_halt(outcomes)
    for outcome, _ in current:
        is_halted = halt is not None and outcome.slot.desired.generation <= halt.timestamp
        if outcome.own_status.reason is Reason.APPLICATION_RESTARTS and not is_halted:
            yield replace(outcome.own_status.cause, kind=CauseKind.FAILURE_RESTARTS_APPLICATION)
    for outcome, run in current if is_interrupted else ():
        # Until the update is over, the init jobs would start on other hosts, or for nothing.
        is_over = outcome.own_status.reason not in homes.AWAITS_HOST
        should_run = outcome.own_status.state not in _MEANT_TO_BE_DOWN
        if run.phase is Phase.STOPPED_BY_UPDATE and is_over and should_run:
            yield Cause(kind=CauseKind.UPDATE_RESTARTS_APPLICATION, address=run.address)


def _has_just_completed(before: Slot, outcome: Outcome) -> bool:
    """Return whether a `wait_exit` job has just completed, which is no reason for a restart."""
    is_complete = outcome.own_status.reason is Reason.COMPLETED
    return is_complete and before.rule.wait_exit and bool(before.live_runs)


def is_autostarted(before: Slot, observed: Slot) -> bool:
    """Return whether a program's only run is a newly reported Supervisor `autostart`.

    Such a run belongs to the start that follows a reboot, so it neither prevents an automatic
    restart of the application nor is replaced by that restart.
    """
    run = observed.run
    if run is None or run.cause.kind is not CauseKind.AUTOSTART or observed.live_runs != [run]:
        return False
    return before.run is None or before.run.incarnation != run.incarnation


def _may_repeat(application: Application, runs: Sequence[tuple[Outcome, RunRecord]]) -> bool:
    """Return whether an application may be restarted automatically.

    It may not if the restart would only repeat jobs that were started on request. For such an
    application a run counts only once it has ended, because a job may still complete before it is
    stopped.
    """
    if application.rule.start_sequence > 0:
        return bool(runs)
    return any(
        run.phase is not Phase.COMPLETED
        and not run.is_alive
        and not outcome.slot.desired.is_unwanted
        and (_is_stopped_with_cluster(run) or outcome.own_status.state not in _MEANT_TO_BE_DOWN)
        for outcome, run in runs
    )


def _is_stopped_with_cluster(run: RunRecord) -> bool:
    cause = run.stop_requested
    return cause is not None and cause.kind is CauseKind.CLUSTER_END
