"""Questions about one run, which several steps of `reconcile()` ask."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from supvisors.core.protocol.records import Cause, CauseKind, RunRecord
from supvisors.core.reconciler.model import (
    Application,
    Cluster,
    HostState,
    Reason,
    Slot,
    SlotOutcome,
    State,
    Status,
)
from supvisors.core.reconciler.permits import depends_on_master
from supvisors.domain.rules import ConciliationStrategy
from supvisors.domain.runs import ACTIVE_PHASES, SLOW_STOP_S, Phase

#: How much longer than `stopwaitsecs` other programs wait for a stop.
STOP_MARGIN_S: Final = 10.0
#: How long after a loss of the quorum a fenced program waits for its host, unless that is lost.
RECONNECT_WAIT_S: Final = 10.0


def is_same_run(one: RunRecord, other: RunRecord) -> bool:
    """Return whether two records describe the same run."""
    is_same_supervisord = one.address == other.address and one.incarnation == other.incarnation
    return is_same_supervisord and one.run_id == other.run_id


def has_rebooted(cluster: Cluster, run: RunRecord) -> bool:
    """Return whether the host of a run has a newer supervisord than the one that began the run."""
    return cluster.host(run.address).incarnation not in ("", run.incarnation)


# --- commands that concern a run -----------------------------------------------------------


def is_superseded(application: Application, slot: Slot, run: RunRecord) -> bool:
    """Return whether a restart command or a round has followed the start of a run."""
    return run.generation < slot.desired.restart.timestamp or run.round < application.record.round


def restart_cause(application: Application, slot: Slot, run: RunRecord) -> Cause | None:
    """Return the round or the restart command that supersedes a run, or None."""
    if run.round < application.record.round:
        return application.record.cause
    if run.generation < slot.desired.restart.timestamp:
        return slot.desired.restart
    return None


def current_runs(
    application: Application, outcomes: Iterable[SlotOutcome]
) -> list[tuple[SlotOutcome, RunRecord]]:
    """Return the assigned runs that are not superseded, alive or not, each with its outcome."""
    current = []
    for outcome in outcomes:
        run = outcome.slot.run
        if run is not None and not is_superseded(application, outcome.slot, run):
            current.append((outcome, run))
    return current


def is_moved_away(slot: Slot, run: RunRecord) -> bool:
    """Return whether an operator has requested a move to another host since a run started."""
    move = slot.desired.move
    return run.generation < move.timestamp and run.address != move.address


def drain_of(cluster: Cluster, run: RunRecord, *, even_if_manual: bool = False) -> Cause | None:
    """Return the drain command that applies to a run, or None."""
    drain = cluster.host(run.address).drain
    if drain is None:
        return None

    # The restore of a backup never restarts a program.
    if drain.kind is CauseKind.RESTORED_DRAIN:
        return None

    # An operator has started the program there by hand, after the drain.
    is_manual = run.cause.kind is CauseKind.MANUAL_START and run.cause.timestamp > drain.timestamp
    if is_manual and not even_if_manual:
        return None
    return drain


# --- the end of a run ----------------------------------------------------------------------


def is_final(slot: Slot, run: RunRecord) -> bool:
    """Return whether a run is stopping or has ended, and no start has been requested since."""
    # An end is dated with the highest known timestamp, so a start with the same one came before it.
    return run.phase not in ACTIVE_PHASES and run.ended_at >= slot.desired.start.timestamp


def is_stopped_by_operator(slot: Slot, run: RunRecord) -> bool:
    """Return whether an operator stopped a run, so that it stays down until the next start."""
    return is_operator_stop(run) and is_final(slot, run)


def is_stopped(slot: Slot) -> bool:
    """Return whether an operator has stopped a program, with either tool."""
    if slot.desired.is_stopped:
        return True
    return slot.run is not None and is_stopped_by_operator(slot, slot.run)


def stopped_at(slot: Slot) -> int:
    """Return the timestamp of the operator's stop that keeps a program down, or 0."""
    if slot.desired.is_stopped:
        return slot.desired.stop.timestamp
    return slot.run.ended_at if slot.run is not None and is_stopped(slot) else 0


def has_ended_by_itself(slot: Slot, run: RunRecord) -> bool:
    """Return whether a program that `autorestart = false` keeps down has exited or cannot start."""
    if not slot.is_exit_final or run.stop_requested is not None:
        return False

    # It was interrupted on another host, and a standby that cannot run it is no replacement.
    if run.phase is Phase.START_FAILED:
        return slot.worked_on in ("", run.address)
    return run.phase in (Phase.COMPLETED, Phase.CRASHED)


def is_autostart_due(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord
) -> bool:
    """Return whether such a program starts again, because its supervisord or application has."""
    if slot.rule.start_sequence <= 0 or not has_ended_by_itself(slot, run):
        return False
    is_back = has_rebooted(cluster, run) and cluster.host(run.address).accepts_starts
    return is_back or is_superseded(application, slot, run)


def is_operator_stop(run: RunRecord) -> bool:
    """Return whether a run was stopped with `supervisorctl` or by the conflict strategy STOP."""
    cause = run.stop_requested
    is_conciliated = cause is not None and cause.strategy == ConciliationStrategy.STOP
    return run.phase is Phase.STOPPED_LOCALLY or is_conciliated


def has_crashed(run: RunRecord) -> bool:
    """Return whether a run has crashed, or the master has stopped it and treats that as a crash."""
    if run.stop_requested is None:
        return run.phase is Phase.CRASHED

    # The conciliation strategy RUNNING_FAILURE stops all copies, as if they had crashed.
    if run.stop_requested.strategy == ConciliationStrategy.RUNNING_FAILURE:
        return True

    # The master has stopped a service that stayed UNHEALTHY, to start it on another host.
    return run.is_stopped_for(CauseKind.CRASH)


def fenced_s(cluster: Cluster, run: RunRecord) -> float | None:
    """Return the monotonic time at which the master's renewals cannot keep a run alive any more.

    The result is None without a time in `self_fence`, if the caller is not the master, and if the
    host reports or the directors still renew its permit. See also `awaited_permit`.
    """
    may_expire = depends_on_master(cluster, run) or cluster.host(run.address).is_gone
    return permit_end_s(cluster, run) if run.is_alive and may_expire else None


def permit_end_s(cluster: Cluster, run: RunRecord) -> float | None:
    """Return the same as `fenced_s`, also for a run that has already ended."""
    if not run.self_fence_s or cluster.inherited_s is None:
        return None

    host = cluster.host(run.address)
    if host.state is HostState.REPORTING:
        return None

    # The last permit came either from this master or from an earlier one.
    renewed_s = max(host.renewed_s, cluster.inherited_s)
    expired_s = renewed_s + run.fence_wait_s
    if host.is_gone or cluster.quorum_since_s is None:
        return expired_s

    # After the reboot of a switch, all permits have expired, and the hosts reconnect one by one.
    # The first two can elect a master just before the one with the application's data is back.
    return max(expired_s, cluster.quorum_since_s + RECONNECT_WAIT_S)


# --- the status of runs that are stopping --------------------------------------------------


def is_lingering(cluster: Cluster, slot: Slot) -> bool:
    """Return whether an optional program only finishes its work on a host that is shutting down.

    A busy worker can take minutes to stop, and its host stops the rest of the application long
    before that. The application then fails over without it, and only its replacement waits.
    """
    rule = slot.rule
    if rule.required or rule.wait_exit or not rule.has_failover or slot.stop_wait_s <= SLOW_STOP_S:
        return False
    return bool(slot.live_runs) and all(
        cluster.host(run.address).is_shutting_down and run.phase not in ACTIVE_PHASES
        for run in slot.live_runs
    )


def while_stopping(cluster: Cluster, slot: Slot, stopped: Status) -> Status:
    """Return a stopping status while a program has live runs, and `stopped` after they end."""
    if not slot.live_runs:
        return stopped
    return until_stop_is_overdue(cluster, slot, State.STOPPING, stopped.cause)


def until_stop_is_overdue(cluster: Cluster, slot: Slot, state: State, cause: Cause) -> Status:
    """Return a status with `state` for a program with live runs, or FAILED if they do not end.

    The other programs of a stop sequence do not wait for a program that is FAILED.
    """
    # Its stop has not been requested yet, so the time does not run.
    if slot.active_runs:
        return Status(state, cause=cause)

    deadline_s = slot.changed_s + slot.stop_wait_s + STOP_MARGIN_S
    if cluster.now_s >= deadline_s:
        return Status(State.FAILED, Reason.STOP_OVERDUE, slot.live_runs[0].address, cause)
    return Status(state, cause=cause, deadline_s=deadline_s)
