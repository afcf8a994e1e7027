"""Step 3 of `reconcile()`: the failures that stop a whole application, or the whole cluster.

The running failure strategy STOP_APPLICATION and the starting failure strategy STOP *halt* an
application. The assignment of the failed program records that in `halted_at`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from supvisors.core.protocol.records import Assignment, Cause, CauseKind, RunRecord
from supvisors.core.reconciler.failures import failure, is_stopped_by_failed_start
from supvisors.core.reconciler.model import (
    OWN_FAILURES,
    Application,
    Cluster,
    Reason,
    Slot,
    SlotOutcome,
    State,
    Status,
)
from supvisors.core.reconciler.runs import is_same_run, is_superseded, while_stopping
from supvisors.domain.immutable import replace
from supvisors.domain.rules import RunningFailureStrategy
from supvisors.domain.runs import Phase

#: The failure strategies by which one crash ends the whole cluster.
CLUSTER_STRATEGIES: Final = (RunningFailureStrategy.SHUTDOWN, RunningFailureStrategy.RESTART)


# --- the application -----------------------------------------------------------------------


def update_halt(cluster: Cluster, application: Application, outcome: SlotOutcome) -> SlotOutcome:
    """Record in `halted_at` whether a program's failure keeps its whole application stopped."""
    slot = outcome.slot
    assignment = slot.assignment
    if assignment is None:
        return outcome

    run = assignment.run
    if assignment.halted_at and not _is_halt_over(cluster, application, slot, assignment):
        return outcome

    if assignment.halted_at:
        # A new start does not replace a run that has missed its readiness deadline, so that run
        # halts the application again.
        may_halt = run.is_active
    else:
        # New rules do not act on an earlier failure.
        may_halt = not cluster.predates_rules(run)

    halted_at = 0
    if may_halt and _stops_application(application, outcome, run):
        halted_at = cluster.timestamp

    if halted_at == assignment.halted_at:
        return outcome
    return replace(outcome, slot=replace(slot, assignment=replace(assignment, halted_at=halted_at)))


def _is_halt_over(
    cluster: Cluster, application: Application, slot: Slot, assignment: Assignment
) -> bool:
    run = assignment.run

    # An operator has started the program, or a round such as a cold start starts everything.
    if assignment.halted_at < slot.desired.generation or run.round < application.record.retry_round:
        return True

    # The new definition of the program may work.
    if run.phase is Phase.STOPPED_BY_UPDATE:
        return True

    # The program works after all, or its lost host is back.
    return slot.is_ready(run) and failure(cluster, application, slot) is None


def _stops_application(application: Application, outcome: SlotOutcome, run: RunRecord) -> bool:
    """Return whether a program has a failure whose strategy stops the application."""
    slot = outcome.slot
    status = outcome.own_status
    if status.state is not State.FAILED or is_superseded(application, slot, run):
        return False

    if _is_running_failure(slot, run):
        return (
            slot.rule.running_failure_strategy is RunningFailureStrategy.STOP_APPLICATION
            and status.reason in (Reason.CRASHED, Reason.HOST_LOST)
            and not slot.is_excluded_replica
        )

    # The failure must be that of this start, and must not merely be the lack of a host.
    return (
        is_stopped_by_failed_start(slot, run.cause)
        and status.reason in OWN_FAILURES
        and status.cause == run.cause
    )


def _is_running_failure(slot: Slot, run: RunRecord) -> bool:
    """Return whether the running failure strategy applies, and not the starting one."""
    if slot.is_ready(run):
        return True

    # STOP_APPLICATION also applies to the crash of a RUNNING process that was not ready yet.
    stops = slot.rule.running_failure_strategy is RunningFailureStrategy.STOP_APPLICATION
    return stops and run.awaits_readiness and run.phase is Phase.CRASHED


def halt_cause(slot: Slot) -> Cause | None:
    """Return the failure of this program that has stopped its application, or None."""
    assignment = slot.assignment
    if assignment is None or not assignment.halted_at:
        return None

    kind = CauseKind.START_FAILURE_STOPS_APPLICATION
    if _is_running_failure(slot, assignment.run):
        kind = CauseKind.FAILURE_STOPS_APPLICATION
    return Cause(assignment.halted_at, kind, subject=slot.namespec, address=assignment.run.address)


def latest_halt(outcomes: Sequence[SlotOutcome]) -> Cause | None:
    """Return the latest failure that keeps an application stopped, if there is one."""
    return max(filter(None, (halt_cause(each.slot) for each in outcomes)), default=None)


def halted_outcomes(cluster: Cluster, outcomes: Sequence[SlotOutcome]) -> Iterator[SlotOutcome]:
    """Yield new outcomes that stop the programs of a halted application. This is part of step 4."""
    cause = latest_halt(outcomes)
    if cause is None:
        return

    halted = Status(State.STOPPED, Reason.HALTED, cause.subject, cause)
    for outcome in outcomes:
        slot = outcome.slot
        status = outcome.status

        # An operator has started it by name since the failure, or it is stopped anyway.
        if slot.desired.generation > cause.timestamp:
            continue
        if status.state in (State.STOPPED, State.STOPPED_BY_OPERATOR):
            continue

        # The failed program keeps its status, unless that awaits a restart which will not come.
        if halt_cause(slot) is not None and status.reason is not Reason.APPLICATION_RESTARTS:
            continue

        yield replace(outcome, status=while_stopping(cluster, slot, halted))


# --- the cluster ---------------------------------------------------------------------------


def cluster_endings(
    cluster: Cluster, application: Application, outcomes: Sequence[SlotOutcome]
) -> Iterator[Cause]:
    """Yield a cause for each crash that calls for a shutdown or a restart of the cluster.

    Only the call that records a crash yields it, so a crash never ends the cluster twice.

    Args:
        application: with the slots as they were before this call of `reconcile()` observed them.
    """
    for before, outcome in zip(application.slots, outcomes, strict=True):
        slot = outcome.slot
        strategy = slot.rule.running_failure_strategy
        if strategy not in CLUSTER_STRATEGIES or outcome.own_status.reason is not Reason.CRASHED:
            continue

        # A failed start, a failed job and a copy on a host that the rule excludes do not count.
        run = slot.run
        if run is None or not run.has_started:
            continue
        if slot.rule.wait_exit or run.address not in slot.candidates:
            continue

        if _is_new_crash(cluster, application, before, run):
            yield Cause(
                timestamp=cluster.timestamp,
                kind=CauseKind.CLUSTER_END,
                subject=slot.namespec,
                address=run.address,
                strategy=strategy.value,
            )


def _is_new_crash(cluster: Cluster, application: Application, before: Slot, run: RunRecord) -> bool:
    """Return whether a crash is not in the table yet, and is not from before a restart."""
    # Either this supervisord has adopted the run, or it reports a crash that it has saved.
    if run.incarnation != cluster.host(run.address).incarnation:
        return bool(before.live_runs) and application.record.cold_starts == cluster.cold_starts

    known = before.run
    is_recorded = known is not None and is_same_run(known, run) and known.phase is run.phase
    return bool(before.live_runs) or not is_recorded
