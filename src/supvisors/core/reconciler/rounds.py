"""Step 3 of `reconcile()`: begins a round, which replaces all runs of an application.

A round supersedes all earlier runs, so the later steps stop them, and start the programs again in
order. It begins for one of three things:

- A restart. This is a *retry round*: it also ends a halt, and starts the programs that their
  failure strategy had left down.
- A move, which `moves.py` decides. A program that had crashed with CONTINUE stays down.
- STOP_APPLICATION. The halt keeps the programs down, and the round only makes sure that they later
  start from the beginning.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from supvisors.core.protocol.records import ApplicationRecord, Cause, CauseKind, RunRecord
from supvisors.core.reconciler.halts import halt_cause, latest_halt
from supvisors.core.reconciler.model import (
    AWAITS_HOST,
    Application,
    Cluster,
    Reason,
    Slot,
    SlotOutcome,
    State,
)
from supvisors.core.reconciler.moves import Moves
from supvisors.core.reconciler.runs import current_runs, is_lingering
from supvisors.domain.immutable import replace
from supvisors.domain.runs import Phase

_MEANT_TO_BE_DOWN: Final = frozenset(
    {State.STOPPED, State.STOPPED_BY_OPERATOR, State.DISABLED, State.ABSENT}
)


def next_record(
    cluster: Cluster, application: Application, outcomes: Sequence[SlotOutcome]
) -> ApplicationRecord:
    """Return an application's record, with a new round if it must restart or move now.

    Args:
        application: with the slots as they were before this call of `reconcile()` observed them.
        outcomes: the observed slots with their own statuses.
    """
    record = application.record

    # All directors were down together, and it is not known yet whether any run has survived that.
    is_cold_start = record.cold_starts != cluster.cold_starts
    if is_cold_start:
        live_states = {each.own_status.state for each in outcomes if each.slot.live_runs}
        if live_states == {State.WAITING}:
            return record

    is_down = not _has_live_run(cluster, application, outcomes)
    is_interrupted = is_down and not _is_down_on_purpose(application, outcomes)
    cause = _restart_or_halt(
        cluster, application, outcomes, is_down=is_down, is_interrupted=is_interrupted
    )

    moves = Moves(cluster, application, outcomes)
    move = moves.next_move(is_interrupted=is_interrupted, is_restarting=cause is not None)
    if move is not None and move.awaits_slow_programs:
        return replace(move.record, leaving=move.cause)

    if move is not None:
        record = _with_next_round(move.record, move.cause)
    elif cause is not None:
        record = _with_next_round(record, cause)

    # A retry round makes `failure()` forget the earlier failures, which would end a halt.
    is_halt = cause is not None and cause.kind is CauseKind.FAILURE_STOPS_APPLICATION
    if cause is not None and not is_halt:
        record = replace(record, retry_round=record.round, retry_cause=record.cause)

    if is_cold_start:
        record = replace(record, cold_starts=cluster.cold_starts)
    return record


def _with_next_round(record: ApplicationRecord, cause: Cause) -> ApplicationRecord:
    return replace(record, round=record.round + 1, cause=cause, leaving=None)


def _has_live_run(
    cluster: Cluster, application: Application, outcomes: Sequence[SlotOutcome]
) -> bool:
    return any(
        outcome.slot.live_runs and not is_autostarted(before, outcome.slot)
        for before, outcome in zip(application.slots, outcomes, strict=True)
        if not is_lingering(cluster, outcome.slot)
    )


def is_autostarted(before: Slot, observed: Slot) -> bool:
    """Return whether a program's only run is a newly reported Supervisor `autostart`.

    Such a run belongs to the start that follows a reboot, so it neither prevents an automatic
    restart of the application nor is replaced by that restart.
    """
    run = observed.run
    if run is None or run.cause.kind is not CauseKind.AUTOSTART or observed.live_runs != [run]:
        return False
    return before.run is None or before.run.incarnation != run.incarnation


def _is_down_on_purpose(application: Application, outcomes: Sequence[SlotOutcome]) -> bool:
    """Return whether an application is halted, or is between an init job and the next program."""
    if latest_halt(outcomes) is not None:
        return True

    # A host was lost while the init job ran elsewhere, and the lost programs have waited for it.
    # The call that records its completion starts them, and must not begin a round that repeats it.
    for before, outcome in zip(application.slots, outcomes, strict=True):
        was_running_job = before.rule.wait_exit and before.live_runs
        if was_running_job and outcome.own_status.reason is Reason.COMPLETED:
            return True
    return False


# --- the reasons for a restart or a halt ---------------------------------------------------


def _restart_or_halt(
    cluster: Cluster,
    application: Application,
    outcomes: Sequence[SlotOutcome],
    *,
    is_down: bool,
    is_interrupted: bool,
) -> Cause | None:
    """Return the most important reason to restart or halt a whole application now, or None.

    Args:
        is_down: it has no live process, apart from those that `autostart` has just begun.
        is_interrupted: it is down, and neither halted nor between an init job and a program.
    """
    record = application.record

    # The cluster restarts or shuts down. One round makes it start from the beginning afterwards.
    if cluster.ending is not None:
        is_due = record.cause != cluster.ending and _may_repeat(application, outcomes)
        return cluster.ending if is_due else None

    # All directors were down together, as in a power cut, and nothing of it has survived.
    if is_down and record.cold_starts != cluster.cold_starts:
        has_run = any(slot.assignment is not None for slot in application.slots)
        if has_run and _may_repeat(application, outcomes):
            return Cause(kind=CauseKind.COLD_START)

    # A program with STOP_APPLICATION has failed.
    current = current_runs(application, outcomes)
    for outcome, _ in current:
        halt = halt_cause(outcome.slot)
        if halt is not None and halt.kind is CauseKind.FAILURE_STOPS_APPLICATION:
            return halt

    # A program with RESTART_APPLICATION has failed, and its back-off is over. In a halted
    # application, this applies only to a program that an operator has started since.
    for outcome, _ in current:
        if outcome.own_status.reason is not Reason.APPLICATION_RESTARTS:
            continue
        halt = latest_halt(outcomes)
        if halt is None or outcome.slot.desired.generation > halt.timestamp:
            return replace(outcome.own_status.cause, kind=CauseKind.FAILURE_RESTARTS_APPLICATION)

    # An update has stopped its last process.
    if is_interrupted:
        return _update_cause(current)
    return None


def _update_cause(current: Sequence[tuple[SlotOutcome, RunRecord]]) -> Cause | None:
    has_completed_jobs = any(outcome.slot.completed_run for outcome, _ in current)
    for outcome, run in current:
        status = outcome.own_status
        if run.phase is not Phase.STOPPED_BY_UPDATE:
            continue

        # `cluster update` repeats only the jobs that have changed.
        if has_completed_jobs and outcome.slot.update:
            continue

        # The init jobs would start on other hosts while the update goes on, or would run for
        # nothing if the program stays down.
        if status.reason in AWAITS_HOST or status.state in _MEANT_TO_BE_DOWN:
            continue
        return Cause(kind=CauseKind.UPDATE_RESTARTS_APPLICATION, address=run.address)
    return None


def _may_repeat(application: Application, outcomes: Sequence[SlotOutcome]) -> bool:
    """Return whether a restart of the cluster or a cold start may restart an application."""
    runs = [(outcome, run) for outcome in outcomes if (run := outcome.slot.run) is not None]
    if application.rule.start_sequence > 0:
        return bool(runs)

    # The application was started on request. If it consists of jobs, they must not run again, so
    # it restarts only for a program that was interrupted.
    for outcome, run in runs:
        # A job that is still alive may yet complete before it is stopped.
        if run.is_alive or run.phase is Phase.COMPLETED or outcome.slot.desired.is_unwanted:
            continue
        if run.is_stopped_for(CauseKind.CLUSTER_END):
            return True
        if outcome.own_status.state not in _MEANT_TO_BE_DOWN:
            return True
    return False
