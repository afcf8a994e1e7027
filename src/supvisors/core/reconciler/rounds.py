"""Step 3 of `reconcile()`: decides when to stop or restart an application or the cluster.

A round is a restart of the whole application that the master begins by itself.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from supvisors.core.protocol.records import ApplicationRecord, Cause, CauseKind, RunRecord
from supvisors.core.reconciler.model import (
    AWAITS_HOST,
    OWN_FAILURES,
    Application,
    Cluster,
    Outcome,
    Reason,
    Slot,
    State,
)
from supvisors.core.reconciler.moves import Moves
from supvisors.core.reconciler.observe import is_same_run, is_superseded
from supvisors.core.reconciler.status import failure, is_stopped_by_failed_start
from supvisors.domain.model import RunningFailureStrategy
from supvisors.domain.runs import Phase

#: The failure strategies by which one crash ends the whole cluster.
CLUSTER_STRATEGIES: Final = (RunningFailureStrategy.SHUTDOWN, RunningFailureStrategy.RESTART)

_MEANT_TO_BE_DOWN: Final = frozenset(
    {State.STOPPED, State.STOPPED_BY_OPERATOR, State.DISABLED, State.ABSENT}
)


def endings(cluster: Cluster, application: Application, outcomes: list[Outcome]) -> Iterator[Cause]:
    """Yield a cause for each crash that calls for a shutdown or a restart of the cluster.

    Only the call that records a crash yields it, so a crash never ends the cluster twice. The
    arguments are those of `next_record`.
    """
    for before, outcome in zip(application.slots, outcomes, strict=True):
        slot = outcome.slot
        run = slot.run
        strategy = slot.rule.running_failure_strategy
        if (
            strategy in CLUSTER_STRATEGIES
            and outcome.own_status.reason is Reason.CRASHED
            and run is not None
            and run.has_started
            and not slot.rule.wait_exit
            and run.address in slot.candidates
            and _is_new(cluster, application, before, run)
        ):
            ending = Cause(cluster.timestamp, CauseKind.CLUSTER_END, strategy=strategy.value)
            yield replace(ending, subject=slot.namespec, address=run.address)


def _is_new(cluster: Cluster, application: Application, before: Slot, run: RunRecord) -> bool:
    """Return whether a crash is not in the table yet, and is not from before a restart."""
    if run.incarnation != cluster.host(run.address).incarnation:
        # Either this supervisord has adopted the run, or it reports a crash that it has saved.
        return bool(before.live_runs) and application.record.cold_starts == cluster.cold_starts
    known = before.run
    is_recorded = known is not None and is_same_run(known, run) and known.phase is run.phase
    return bool(before.live_runs) or not is_recorded


def update_halt(cluster: Cluster, application: Application, outcome: Outcome) -> Outcome:
    """Record in `halted_at` whether a program's failure keeps its whole application stopped."""
    slot = outcome.slot
    assignment = slot.assignment
    if assignment is None:
        return outcome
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
        return outcome
    return replace(outcome, slot=replace(slot, assignment=replace(assignment, halted_at=halted_at)))


def _stops_application(application: Application, outcome: Outcome, run: RunRecord) -> bool:
    slot = outcome.slot
    rule = slot.rule
    status = outcome.own_status
    if status.state is not State.FAILED or is_superseded(application, slot, run):
        return False
    if _is_running_failure(slot, run):
        return (
            not slot.is_excluded_replica
            and status.reason in (Reason.CRASHED, Reason.HOST_LOST)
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
    cluster: Cluster, application: Application, outcomes: list[Outcome]
) -> ApplicationRecord:
    """Return an application's record, with its restart counter raised if it must restart.

    Args:
        application: with the slots as they were before this call of `reconcile()` observed them.
        outcomes: the observed slots with their own statuses.
    """
    record = application.record
    is_cold_start = record.cold_starts != cluster.cold_starts
    live = {each.own_status.state for each in outcomes if each.slot.live_runs}
    if is_cold_start and live == {State.WAITING}:
        return record  # it is not known yet whether any run has survived the cold start
    is_down = not any(
        outcome.slot.live_runs and not is_autostarted(before, outcome.slot)
        for before, outcome in zip(application.slots, outcomes, strict=True)
    )
    halt = latest_halt(outcomes)
    has_completed = any(map(_has_just_completed, application.slots, outcomes))
    is_interrupted = is_down and halt is None and not has_completed
    has_run = any(slot.assignment is not None for slot in application.slots)
    moves = Moves(cluster, application, outcomes)
    if cluster.ending is not None:
        is_due = record.cause != cluster.ending and _may_repeat(application, outcomes)
        cause = cluster.ending if is_due else None
    elif is_cold_start and is_down and has_run and _may_repeat(application, outcomes):
        cause = Cause(kind=CauseKind.COLD_START)
    else:
        cause = next(_restarts(moves.current, halt, is_down=is_interrupted), None)
    is_retry = cause is not None and cause.kind is not CauseKind.FAILURE_STOPS_APPLICATION
    moved = moves.next_move(is_down=is_interrupted) if cluster.ending is None else None
    if moved and moved.leaving and cause is None:
        return replace(moved, cause=record.cause)
    # A restart chooses the hosts again by itself, but would not avoid a failed home.
    if moved and (cause is None or moved.cause.kind is CauseKind.HOME_FAILED):
        record = moved
        cause = moved.cause
    if is_cold_start:
        record = replace(record, cold_starts=cluster.cold_starts)
    if cause is None:
        return record
    record = replace(record, round=record.round + 1, cause=cause, leaving=None)
    return replace(record, retry_round=record.round, retry_cause=cause) if is_retry else record


def _restarts(
    current: Sequence[tuple[Outcome, RunRecord]], halt: Cause | None, *, is_down: bool
) -> Iterator[Cause]:
    """Yield the failures and updates that restart a whole application, the most important first."""
    halts = filter(None, (halt_cause(outcome.slot) for outcome, _ in current))
    yield from (cause for cause in halts if cause.kind is CauseKind.FAILURE_STOPS_APPLICATION)
    for outcome, _ in current:
        is_halted = halt is not None and outcome.slot.desired.generation <= halt.timestamp
        if outcome.own_status.reason is Reason.APPLICATION_RESTARTS and not is_halted:
            yield replace(outcome.own_status.cause, kind=CauseKind.FAILURE_RESTARTS_APPLICATION)
    has_jobs = any(outcome.slot.completed_run for outcome, _ in current)
    for outcome, run in current if is_down else ():
        if has_jobs and outcome.slot.update:
            continue  # `cluster update` repeats only the jobs that have changed
        # Until the update is over, the init jobs would start on other hosts, or for nothing.
        is_over = outcome.own_status.reason not in AWAITS_HOST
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


def _may_repeat(application: Application, outcomes: Sequence[Outcome]) -> bool:
    """Return whether an application may be restarted automatically.

    It may not if the restart would only repeat jobs that were started on request. For such an
    application a run counts only once it has ended, because a job may still complete before it is
    stopped.
    """
    runs = [(outcome, run) for outcome in outcomes if (run := outcome.slot.run) is not None]
    if application.rule.start_sequence > 0:
        return bool(runs)
    return any(
        run.phase is not Phase.COMPLETED
        and not run.is_alive
        and not outcome.slot.desired.is_unwanted
        and (
            run.is_stopped_for(CauseKind.CLUSTER_END)
            or outcome.own_status.state not in _MEANT_TO_BE_DOWN
        )
        for outcome, run in runs
    )
