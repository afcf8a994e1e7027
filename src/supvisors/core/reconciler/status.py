"""Step 4 of `reconcile()`, first half: the status of each program or replica taken by itself."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from supvisors.core.protocol.records import (
    APPLICATION_STARTS,
    NO_CAUSE,
    START_REQUESTS,
    Cause,
    CauseKind,
    RunRecord,
)
from supvisors.core.reconciler.model import (
    Application,
    Cluster,
    HostState,
    Reason,
    Slot,
    State,
    Status,
)
from supvisors.core.reconciler.observe import (
    is_final,
    is_moved_away,
    is_stopped_by_operator,
    is_superseded,
    restart_cause,
)
from supvisors.core.reconciler.placement import (
    Obstacle,
    local_host,
    obstacle,
    place,
    unreported_start,
)
from supvisors.domain.immutable import immutable
from supvisors.domain.model import (
    ConciliationStrategy,
    RunningFailureStrategy,
    StartingFailureStrategy,
)
from supvisors.domain.runs import HOST_FAILURES_MAX, Phase, UpdateStage

#: The pause before each restart of a failed program. The last one is repeated without a limit.
BACK_OFF_S: Final = (0.0, 1.0, 2.0, 4.0, 8.0, 16.0, 30.0)
#: If each attempt interrupts other programs too, the pause is longer after this many attempts.
SLOW_AFTER_ATTEMPTS: Final = 20
SLOW_BACK_OFF_S: Final = 300.0
#: How long later programs wait for a start that its host has not confirmed.
START_TIMEOUT_S: Final = 60.0
#: How much longer than `stopwaitsecs` other programs wait for a stop.
STOP_MARGIN_S: Final = 10.0
#: How long an update may take to add a group again before its programs start elsewhere.
UPDATE_WAIT_S: Final = 3.0
#: The pause after a host has rejected a start, for a reason that the master has yet to receive.
REJECTION_PAUSE_S: Final = 0.5

_REPAIRED: Final = (Reason.CRASHED, Reason.HOST_LOST, Reason.HOST_SHUT_DOWN)
_BY_OPERATOR: Final = START_REQUESTS | {CauseKind.ROLLING_RESTART, CauseKind.MANUAL_START}
#: The ends of a run that were caused by its host.
HOST_ENDS: Final = frozenset({Phase.LOST, Phase.FENCED, Phase.SUPERVISORD_EXITED})

_INTERRUPTED_BY_SHUTDOWN: Final = (State.STARTING, State.READY, State.OUTDATED, State.RELOCATING)
_GONE: Final = frozenset({HostState.UNREACHABLE, HostState.LOST, HostState.SHUT_DOWN})


def own_status(cluster: Cluster, application: Application, slot: Slot) -> Status:
    """Return a program's status, ignoring the other programs."""
    status = status_of_runs(cluster, application, slot) or _due_status(cluster, application, slot)
    hosts = [run.address for run in slot.live_runs]
    is_ending = hosts and all(cluster.host(name).is_shutting_down for name in hosts)
    if not is_ending or status.state not in _INTERRUPTED_BY_SHUTDOWN:
        return status
    cause = NO_CAUSE if status.state is State.READY else status.cause
    return Status(State.RELOCATING, Reason.HOST_SHUT_DOWN, hosts[0], cause, status.deadline_s)


def status_of_runs(cluster: Cluster, application: Application, slot: Slot) -> Status | None:
    """Return the status that follows from a program's records, or None if it needs a new run."""
    stopped = _stopped_status(cluster, slot)
    if stopped is not None:
        is_enforced = application.is_managed or _has_overtaken_start(slot)
        return while_stopping(cluster, slot, stopped) if is_enforced else stopped
    if (status := _doubtful_status(cluster, application, slot)) is not None:
        return status
    run = slot.run
    if run is None and not slot.desired.start.timestamp:
        return Status(State.STOPPED, Reason.NOT_REQUESTED)
    if run is not None and not slot.desired.generation and _was_stopped_directly(run):
        return Status(State.STOPPED, Reason.NOT_REQUESTED)
    if run is not None and run.is_active:
        return _active_status(cluster, application, slot, run)
    if run is not None and slot.completed_run and _is_complete(application, slot, run):
        return Status(State.READY, Reason.COMPLETED, run.address, run.cause)
    if run is not None and slot.live_runs:
        restart = restart_cause(application, slot, run)
        # A rolling restart that overrides an ordered one does not release the stops that wait.
        is_ordered = restart is not None and not restart.at_a_time
        is_ordered = is_ordered or run.is_stopped_for(CauseKind.RESTART_APPLICATION)
        state = State.STOPPING if is_ordered else State.RELOCATING
        return _until_overdue(cluster, slot, state, run.stop_requested or restart or NO_CAUSE)
    return _down_status(cluster, application, slot)


def _doubtful_status(cluster: Cluster, application: Application, slot: Slot) -> Status | None:
    """Return a WAITING status if it is not known yet whether a program's run has ended, or None.

    This is the only case in which a program is waiting although it has a live run.
    """
    is_cold_start = application.is_managed and application.record.cold_starts != cluster.cold_starts
    for run in slot.live_runs:
        state = cluster.host(run.address).state
        if run.self_fence_s and state in _GONE:
            kind = CauseKind.COLD_START if is_cold_start else CauseKind.SELF_FENCE
            cause = Cause(kind=kind, subject=slot.namespec, address=run.address)
            return Status(State.WAITING, Reason.FENCING, run.address, cause)
        if is_cold_start and state is HostState.LATE:
            cause = Cause(kind=CauseKind.COLD_START)
            return Status(State.WAITING, Reason.HOST_UNREACHABLE, run.address, cause)
    return None


def _has_overtaken_start(slot: Slot) -> bool:
    """Return whether a stop has followed the command for which the master began a live run.

    The stop of an unmanaged program goes straight to the hosts that were known to run it. It ends
    no later local start, but it must end a start that was still on its way.
    """
    local_starts = (CauseKind.MANUAL_START, CauseKind.AUTOSTART)
    is_ours = any(run.cause.kind not in local_starts for run in slot.live_runs)
    return slot.desired.is_stopped and is_ours


def _was_stopped_directly(run: RunRecord) -> bool:
    """Return whether an agent stopped a run without the master, as for an unmanaged program."""
    return run.phase is Phase.STOPPED_BY_COMMAND and run.stop_requested is None and not run.is_alive


def while_stopping(cluster: Cluster, slot: Slot, stopped: Status) -> Status:
    """Return a stopping status while a program has live runs, and `stopped` after they end."""
    if not slot.live_runs:
        return stopped
    return _until_overdue(cluster, slot, State.STOPPING, stopped.cause)


def _stopped_status(cluster: Cluster, slot: Slot) -> Status | None:
    if slot.desired.is_surplus:
        scale = slot.desired.scale
        return Status(State.STOPPED, Reason.SURPLUS, scale.subject, scale)
    if slot.desired.is_stopped:
        return Status(State.STOPPED, cause=slot.desired.stop)
    if cluster.ending is not None:
        return Status(State.STOPPED, cause=cluster.ending)
    run = slot.run
    if run is not None and is_stopped_by_operator(slot, run):
        cause = Cause(kind=CauseKind.MANUAL_STOP, address=run.address)
        return Status(State.STOPPED_BY_OPERATOR, cause=run.stop_requested or cause)
    return None


def _until_overdue(cluster: Cluster, slot: Slot, state: State, cause: Cause) -> Status:
    if slot.active_runs:
        return Status(state, cause=cause)
    deadline_s = slot.changed_s + slot.stop_wait_s + STOP_MARGIN_S
    if cluster.now_s >= deadline_s:
        return Status(State.FAILED, Reason.STOP_OVERDUE, slot.live_runs[0].address, cause)
    return Status(state, cause=cause, deadline_s=deadline_s)


# --- a slot that runs ----------------------------------------------------------------------


def _active_status(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord
) -> Status:
    restart = restart_cause(application, slot, run)
    if restart is not None and not restart.at_a_time:
        return Status(State.STOPPING, cause=restart)
    if slot.is_ready(run):
        return _replacement_status(cluster, application, slot, run)
    status = _starting_status(cluster, slot, run)
    if status.state is State.STARTING and run.is_retry:
        return replace(status, state=State.FAILED, reason=Reason.RETRYING, subject=run.address)
    if status.reason is not Reason.NOT_READY:
        return status
    # Its start is over, so a rolling restart, a drain or a move need not wait for it.
    replacement = _replacement_status(cluster, application, slot, run)
    return replacement if replacement.state is State.OUTDATED else status


def _replacement_status(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord
) -> Status:
    """Return OUTDATED if a run must be replaced and can be, and otherwise READY."""
    restart = restart_cause(application, slot, run)
    cause = restart or relocation_cause(cluster, application, slot, run)
    if cause is None and (failed := _hang_cause(cluster, application, slot, run)):
        outdated = Status(State.OUTDATED, cause=failed)
        return delayed_replacement(cluster, slot, run, failed) or outdated
    if cause is None and run.skipped_for:
        reason = Reason.ROLLING_RESTART_FAILED
        return Status(State.READY, reason, run.skipped_for, slot.desired.restart)
    if cause is None:
        proven_s = slot.changed_s + run.probation_s if run.probation_s else None
        return Status(State.READY, cause=run.cause, deadline_s=proven_s)
    host = place(cluster, application, slot, cause, hosts_to_avoid(slot, cause))
    if host is None or (cause.kind is CauseKind.MOVE and host != cause.address):
        local = local_host(cluster, application, slot, cause)
        return Status(State.READY, Reason.NO_HOST_FITS, local, cause)
    return delayed_replacement(cluster, slot, run, cause) or Status(State.OUTDATED, cause=cause)


def _hang_cause(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord
) -> Cause | None:
    """Return a cause if a service was left UNHEALTHY, and another host can now take it."""
    assignment = slot.assignment
    if not assignment or not slot.is_left_unhealthy(cluster.now_s) or slot.desired.is_disabled:
        return None
    # A standby that cannot start it must neither interrupt it repeatedly nor leave it down.
    if assignment.restart_attempts or slot.rule.restart_limit == 0:
        return None
    cause = Cause(kind=CauseKind.CRASH, subject=slot.namespec, address=run.address)
    tried = (run.address, *assignment.unhealthy_hosts)
    return cause if place(cluster, application, slot, cause, tried) else None


def delayed_replacement(
    cluster: Cluster, slot: Slot, run: RunRecord, cause: Cause
) -> Status | None:
    """Return the status of a run that must be replaced but cannot be stopped now, or None."""
    if (unmet := slot.first_unmet) is not None:  # it could not start again, so it keeps running
        state = State.OUTDATED if unmet.is_expected else State.READY
        return Status(state, Reason.REQUIREMENT, unmet.entry, cause)
    if not cluster.is_reporting(run.address):
        return Status(State.OUTDATED, Reason.HOST_UNREACHABLE, run.address, cause)
    return None


def _starting_status(cluster: Cluster, slot: Slot, run: RunRecord) -> Status:
    # Supervisor concludes every start by itself, so only a host that is silent needs a timeout.
    # An init job has none, because later programs must not overtake it.
    is_reported = cluster.is_reporting(run.address)
    is_concluded = is_reported and run.phase is not Phase.PENDING and not run.awaits_readiness
    if run.was_late:
        return Status(State.FAILED, Reason.NOT_READY, run.address, run.cause)
    reported = slot.reported(run)
    # The host also decides when a first process is LATE, because sd_notify can extend `within`.
    is_concluded |= is_reported and reported is not None and reported.execution == 1
    if slot.rule.wait_exit or is_concluded:
        return Status(State.STARTING, cause=run.cause)
    deadline_s = slot.changed_s + START_TIMEOUT_S
    if run.awaits_readiness and slot.rule.readiness is not None:
        deadline_s += slot.rule.readiness.within_s
    if cluster.now_s < deadline_s:
        return Status(State.STARTING, cause=run.cause, deadline_s=deadline_s)
    # `within` counts from each spawn, so a process in a crash loop never becomes LATE.
    reason = Reason.NOT_READY if run.awaits_readiness and is_reported else Reason.START_OVERDUE
    return Status(State.FAILED, reason, run.address, run.cause)


def relocation_cause(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord
) -> Cause | None:
    """Return the move, drain or dead supervisord for which a run must leave its host, or None."""
    if slot.replica or slot.desired.is_disabled or not application.is_managed:
        return None
    if is_moved_away(slot, run):
        return slot.desired.move
    # A drained host would restart a service forever, so even one that was started by hand leaves.
    may_leave = slot.rule.is_service and (slot.rule.required or not application.rule.is_colocated)
    if drain := drain_of(cluster, run, is_failing=may_leave and run.failures > 0):
        return drain
    host = cluster.host(run.address)
    if host.is_abandoned and slot.rule.is_restarted:
        return Cause(kind=CauseKind.SUPERVISORD_DIED, address=run.address)
    return None


def drain_of(cluster: Cluster, run: RunRecord, *, is_failing: bool = False) -> Cause | None:
    """Return the drain command that requires a run to leave its host, or None.

    A run that was started by hand after the drain may stay, unless it `is_failing`.
    """
    drain = cluster.host(run.address).drain
    if drain is not None and drain.kind is CauseKind.RESTORED_DRAIN:
        return None  # a restore never restarts a program
    is_manual = run.cause.kind is CauseKind.MANUAL_START and not is_failing
    return None if drain and is_manual and run.cause.timestamp > drain.timestamp else drain


# --- a slot that is down -------------------------------------------------------------------


def _is_complete(application: Application, slot: Slot, run: RunRecord) -> bool:
    """Return whether a completed run still satisfies its program, because no new start is due."""
    if slot.rule.start_sequence <= 0:
        return is_final(slot, run)
    # A job is repeated only by a restart, or by a manual start whose run may have been lost.
    is_repeatable = not slot.rule.completes_once or unreported_start(slot) is not None
    is_requested = is_repeatable and not is_final(slot, run)
    return not is_requested and not is_superseded(application, slot, run)


def failure(cluster: Cluster, application: Application, slot: Slot) -> Reason | None:
    """Return why a program's last run failed, or None if it did not or was started again.

    The loss of a host is a failure only until that host is back, and only if the run was ready.
    """
    run = slot.run
    if run is None or not is_final(slot, run) or run.generation < slot.desired.restart.timestamp:
        return None
    if run.round < application.record.retry_round:
        return None
    if _has_crashed(run):
        is_left = slot.rule.running_failure_strategy is RunningFailureStrategy.CONTINUE
        if is_left and slot.rule.keeps_running and _is_rebooted(cluster, run):
            return None
        # While the program was disabled, `autorestart` could not continue the run.
        was_disabled = 0 < slot.desired.disable.timestamp <= run.ended_at
        is_enabled_since = was_disabled and run.ended_at < slot.desired.enable.timestamp
        return None if is_enabled_since else Reason.CRASHED
    if run.phase is Phase.STOPPED_UNTRUSTED and run.stop_requested is None:
        return None if _is_rebooted(cluster, run) else Reason.STOPPED_UNTRUSTED
    is_ended_by_host = run.phase in HOST_ENDS and run.stop_requested is None
    if not is_ended_by_host or not slot.is_ready(run) or slot.replica:
        return None
    if cluster.host(run.address).accepts_starts:
        return None
    if run.phase is not Phase.SUPERVISORD_EXITED:
        return Reason.HOST_LOST
    is_sent_away = is_moved_away(slot, run) or drain_of(cluster, run) is not None
    return None if is_sent_away else Reason.HOST_SHUT_DOWN


def _is_rebooted(cluster: Cluster, run: RunRecord) -> bool:
    return cluster.host(run.address).incarnation not in ("", run.incarnation)


def host_end_cause(cluster: Cluster, slot: Slot, run: RunRecord) -> Cause:
    """Return why a program starts again after its run has ended with its host."""
    kind = CauseKind.HOST_LOST
    if cluster.host(run.address).accepts_starts:
        kind = CauseKind.HOST_RETURNED
    elif run.phase is Phase.SUPERVISORD_EXITED:
        if not slot.replica and (drain := drain_of(cluster, run)) is not None:
            return drain
        kind = CauseKind.HOST_SHUT_DOWN
    return Cause(kind=kind, subject=slot.namespec, address=run.address)


def _has_crashed(run: RunRecord) -> bool:
    if run.stop_requested is None:
        return run.phase is Phase.CRASHED
    is_conciliated = run.stop_requested.strategy == ConciliationStrategy.RUNNING_FAILURE
    return is_conciliated or run.is_stopped_for(CauseKind.CRASH)


def _down_status(cluster: Cluster, application: Application, slot: Slot) -> Status | None:
    run = slot.run
    if run is not None and not application.is_managed:
        is_served = run.generation >= slot.desired.generation and run.phase is not Phase.CANCELLED
        if is_served and run.phase is not Phase.START_FAILED:
            return Status(State.STOPPED, Reason.NOT_REQUESTED)
    if slot.desired.is_disabled:
        return Status(State.DISABLED, cause=slot.desired.disable)
    failed = failure(cluster, application, slot)
    if run is not None and failed is not None:
        is_repaired = failed in _REPAIRED and (slot.rule.is_service or is_retried(slot, run.cause))
        if not is_repaired:
            return Status(State.FAILED, failed, run.address, run.cause)
    status = _awaiting_report(cluster, unreported_start(slot))
    if status is None and run is not None:
        status = _previous_run_status(cluster, slot, run)
    return status and replace(status, cause=start_cause(cluster, application, slot))


def _due_status(cluster: Cluster, application: Application, slot: Slot) -> Status:
    """Return the status of a program that needs a new run, which depends on the hosts that fit."""
    if slot.is_omitted and slot.home:
        return Status(State.ABSENT, Reason.PROGRAM_REMOVED, slot.home[0])
    attempt = next_attempt(cluster, application, slot)
    if _restarts_application(cluster, application, slot, attempt):
        status = Status(State.WAITING, Reason.APPLICATION_RESTARTS)
    elif attempt.host is not None:
        status = Status(State.STARTABLE)
    else:
        local = local_host(cluster, application, slot, attempt.cause)
        status = _unplaced_status(cluster, slot, attempt, local)
    paused = slot.run and _back_off_status(cluster, slot, slot.run, attempt)
    # Each agent times a back-off by itself, so its end alone must not make a program FATAL.
    if paused and not (paused.reason is Reason.BACK_OFF and status.state is State.UNSCHEDULABLE):
        status = paused
    return replace(status, cause=attempt.cause)


def _restarts_application(
    cluster: Cluster, application: Application, slot: Slot, attempt: Attempt
) -> bool:
    """Return whether the failure of a program's last run has yet to restart its application."""
    run = slot.run
    strategy = slot.rule.running_failure_strategy
    if run is None or slot.rule.wait_exit or strategy != RunningFailureStrategy.RESTART_APPLICATION:
        return False
    failed = failure(cluster, application, slot)
    # After a shutdown or with `apart`, a program that fits nowhere waits and disturbs no other.
    waits = attempt.host is None and (failed is Reason.HOST_SHUT_DOWN or slot.rule.apart)
    is_due = run.round == application.record.round and not cluster.predates_rules(run)
    return failed is not None and is_due and not waits and not slot.is_excluded_replica


def is_retried(slot: Slot, cause: Cause) -> bool:
    """Return whether the master keeps trying if the start of a program for this cause fails."""
    rule = slot.rule
    if rule.wait_exit and (cause.kind in _BY_OPERATOR or rule.start_sequence <= 0):
        return False
    return rule.is_restarted and not is_stopped_by_failed_start(slot, cause)


def is_stopped_by_failed_start(slot: Slot, cause: Cause) -> bool:
    """Return whether the strategy STOP acts if the start of a program for this cause fails."""
    is_stop = slot.rule.starting_failure_strategy is StartingFailureStrategy.STOP
    return is_stop and slot.rule.required and cause.kind in APPLICATION_STARTS


def _awaiting_report(cluster: Cluster, name: str | None) -> Status | None:
    """Return the status of a program that may still run on a host, if that host is silent."""
    if name is None or cluster.host(name).state not in (HostState.LATE, HostState.UNREACHABLE):
        return None
    is_late = cluster.host(name).state is HostState.LATE
    return Status(State.WAITING if is_late else State.FAILED, Reason.HOST_UNREACHABLE, name)


def _previous_run_status(cluster: Cluster, slot: Slot, run: RunRecord) -> Status | None:
    """Return a waiting or failed status if a program's last run delays or forbids a new start."""
    host = cluster.host(run.address)
    is_updating = run.phase is Phase.STOPPED_BY_UPDATE
    may_be_running = run.is_presumed and not run.self_fence_s
    if (may_be_running or is_updating) and (status := _awaiting_report(cluster, run.address)):
        return status

    pause_s = 0.0
    reason = Reason.START_REJECTED
    if is_updating and host.state is HostState.REPORTING:
        may_move = host.is_stalled and slot.rule.has_failover  # `autostart` could duplicate others
        is_over = host.accepts_starts and slot.update is not UpdateStage.REPLACEMENT
        if not (is_over or host.is_abandoned or may_move):
            return Status(State.WAITING, Reason.UPDATE_IN_PROGRESS, run.address)
        pause_s = 0.0 if run.address in slot.candidates else UPDATE_WAIT_S
        reason = Reason.UPDATE_IN_PROGRESS
    elif run.phase is Phase.CANCELLED and run.stop_requested is None and not run.is_presumed:
        pause_s = REJECTION_PAUSE_S
    if cluster.now_s < slot.changed_s + pause_s:
        return Status(State.WAITING, reason, run.address, deadline_s=slot.changed_s + pause_s)
    return None


def _back_off_status(
    cluster: Cluster, slot: Slot, run: RunRecord, attempt: Attempt
) -> Status | None:
    """Return the status of a program that has failed repeatedly, unless its next start is due."""
    limit = slot.rule.restart_limit
    if attempt.is_counted and limit is not None and attempt.restart_attempts > limit:
        return Status(State.FAILED, Reason.RESTART_LIMIT, run.address)
    if not attempt.is_retry:
        return None
    if _has_crashed(run) and attempt.cause == run.cause and not is_retried(slot, run.cause):
        return Status(State.FAILED, Reason.CRASHED, run.address)
    due_s = slot.changed_s + attempt.pause_s
    if cluster.now_s < due_s:
        return Status(State.FAILED, Reason.BACK_OFF, run.address, deadline_s=due_s)
    return None


def is_removed(cluster: Cluster, slot: Slot) -> bool:
    """Return whether no host defines a program. Under `failover`, a lost host does not count."""
    if slot.rule.has_failover and slot.candidates:
        return all(cluster.host(name).is_gone for name in slot.candidates)
    return not slot.candidates and not slot.is_only_on_excluded_hosts


def _unplaced_status(cluster: Cluster, slot: Slot, attempt: Attempt, local: str) -> Status:
    """Return the status of a program that no host fits. `local` is the result of `local_host`."""
    obstacles = {
        obstacle(cluster, slot, name, attempt.failed_hosts): name
        for name in slot.candidates
        if local in ("", name)
    }
    if Obstacle.LATE in obstacles and not attempt.is_given_up:
        return Status(State.WAITING, Reason.HOST_UNREACHABLE, obstacles[Obstacle.LATE])
    host = slot.replica or (slot.run.address if slot.run is not None else "")
    if is_removed(cluster, slot) and cluster.is_reporting(host):
        return Status(State.ABSENT, Reason.PROGRAM_REMOVED, host)
    if slot.replica and (not obstacles or Obstacle.UNAVAILABLE in obstacles):
        return Status(State.ABSENT, Reason.HOST_UNREACHABLE, host)
    if slot.replica and Obstacle.DRAINED in obstacles:
        return Status(State.ABSENT, Reason.HOST_DRAINED, host)
    if attempt.failed_hosts:
        return Status(State.FAILED, Reason.START_FAILED, attempt.failed_hosts[-1])
    is_late = cluster.host(host).state is HostState.LATE
    has_returned = is_late and slot.run is not None and _is_rebooted(cluster, slot.run)
    if attempt.cause.kind is CauseKind.HOST_SHUT_DOWN and not has_returned:
        return Status(State.FAILED, Reason.HOST_SHUT_DOWN, host)
    return Status(State.UNSCHEDULABLE, Reason.NO_HOST_FITS, local)


# --- the next run --------------------------------------------------------------------------


@immutable
class Attempt:
    """The planned next start of a program that is down: its reason, host and earlier failures.

    Attributes:
        host: where it would start, or None if no host fits.
        failed_hosts, restart_attempts, unhealthy_hosts: the new values of `Assignment`.
        is_counted: `restart_attempts` has risen.
        is_given_up: no other host is tried, because a rolling restart has failed.
        pause_s: the back-off, which counts from the end of the last run.
        is_retry: see `RunRecord`.
        failures: how many consecutive failures on `host` precede it.
    """

    cause: Cause
    host: str | None
    failed_hosts: tuple[str, ...] = ()
    restart_attempts: int = 0
    unhealthy_hosts: tuple[str, ...] = ()
    is_counted: bool = False
    is_given_up: bool = False
    pause_s: float = 0.0
    is_retry: bool = False
    failures: int = 0


def next_attempt(cluster: Cluster, application: Application, slot: Slot) -> Attempt:
    """Return why, when and on which host a program that is down would start."""
    cause = start_cause(cluster, application, slot)
    assignment = slot.assignment
    if (
        assignment is None
        or (run := assignment.run).generation < slot.desired.generation
        or run.phase is Phase.STOPPED_BY_UPDATE  # the new configuration may work
    ):
        return Attempt(cause, place(cluster, application, slot, cause))

    record = application.record
    failed_hosts = hosts_to_avoid(slot, cause)
    is_given_up = bool(failed_hosts and cause.at_a_time) and not run.is_retry
    host = None if is_given_up else place(cluster, application, slot, cause, failed_hosts)
    is_late = not is_given_up and any(
        obstacle(cluster, slot, name, failed_hosts) is Obstacle.LATE
        for name in (slot.candidates if host is None and failed_hosts else ())
    )
    # A failed health check is not counted, because the check may be wrong. Its host paces those.
    was_unhealthy = run.was_unhealthy or run.is_stopped_for(CauseKind.CRASH)
    is_counted = slot.rule.is_restarted and _has_crashed(run) and not was_unhealthy
    shortest_s = 0.0
    is_repeated = is_retried(slot, cause) or (slot.rule.is_service and slot.is_ready(run))
    if host is None and failed_hosts and not is_late and is_repeated:
        # Every host has failed, so the list begins again, if possible after the last one.
        host = place(cluster, application, slot, cause, failed_hosts[-1:])
        host = host or place(cluster, application, slot, cause)
        failed_hosts = ()
        is_given_up = False
        if not _has_crashed(run):
            is_counted = True
            # There is always a pause, so that a waiting command sees the failure.
            shortest_s = max(BACK_OFF_S[1], min(record.pause_s, BACK_OFF_S[-1]))

    attempts = assignment.restart_attempts + is_counted
    # While its application restarts for another reason, the later programs wait for this one.
    is_alone = run.round >= record.retry_round
    pause_s = _back_off_s(slot, attempts) if is_counted and is_alone else 0.0
    pause_s = max(pause_s, shortest_s)
    # A move for a failure has its own pauses, and another one would prolong the outage.
    has_left_home = run.round < record.round and record.cause.kind is CauseKind.HOME_FAILED
    is_still_failing = run.is_retry and run.cause == cause and not slot.is_ready(run)
    has_exited = _has_crashed(run) or run.phase is Phase.RESTART_DUE
    is_continued = host == run.address and has_exited and run.failures < HOST_FAILURES_MAX
    failures = run.failures if is_continued else 0
    return Attempt(
        cause,
        host,
        failed_hosts,
        attempts,
        assignment.unhealthy_hosts,
        is_counted,
        is_given_up,
        0.0 if has_left_home else pause_s,
        is_retry=pause_s > 0 or is_still_failing,
        # The maximum makes the host leave an UNHEALTHY process alone.
        failures=HOST_FAILURES_MAX if host in assignment.unhealthy_hosts else failures,
    )


def _back_off_s(slot: Slot, attempts: int) -> float:
    strategy = slot.rule.running_failure_strategy
    if attempts > SLOW_AFTER_ATTEMPTS and strategy is RunningFailureStrategy.RESTART_APPLICATION:
        return SLOW_BACK_OFF_S
    return BACK_OFF_S[min(attempts, len(BACK_OFF_S)) - 1]


def has_failed_on_host(slot: Slot, run: RunRecord) -> bool:
    """Return whether a start has failed, or a service or job has failed three times in a row."""
    keeps_crashing = _has_crashed(run) and run.failures >= HOST_FAILURES_MAX
    return run.phase is Phase.START_FAILED or (keeps_crashing and slot.rule.is_restarted)


def start_cause(cluster: Cluster, application: Application, slot: Slot) -> Cause:
    """Return why a program that is down would start."""
    desired = slot.desired
    record = application.record
    run = slot.run
    if _is_scaled_up(slot):
        return desired.scale
    if run is None or run.generation < desired.generation:
        return _requested_cause(slot)
    if run.round < record.retry_round:
        return record.retry_cause
    if run.round < record.round and (run.has_started or run.stop_requested is not None):
        return record.cause
    is_restarted_alone = (
        slot.rule.running_failure_strategy is RunningFailureStrategy.RESTART_PROCESS
    )
    is_unfinished = slot.rule.wait_exit or (run.awaits_readiness and is_restarted_alone)
    if _has_crashed(run) and is_unfinished:
        return run.cause  # whatever waits for that start must go on waiting
    if _has_crashed(run):
        is_new_boot = not slot.rule.is_restarted and _is_rebooted(cluster, run)
        kind = CauseKind.HOST_RETURNED if is_new_boot else CauseKind.CRASH
        return Cause(kind=kind, subject=slot.namespec, address=run.address)
    if run.stop_requested is not None:
        return run.stop_requested
    if not slot.is_ready(run):
        return run.cause  # its start failed or was interrupted, and is tried again
    return _end_cause(cluster, slot, run)


def _is_scaled_up(slot: Slot) -> bool:
    """Return whether a process that is down was surplus, and no start has followed the `scale`."""
    desired = slot.desired
    run = slot.run
    if not desired.surplus.timestamp or desired.scale.timestamp < desired.generation:
        return False
    if run is None or run.generation < desired.generation:
        return True
    return run.is_stopped_for(CauseKind.SCALE)


def _end_cause(cluster: Cluster, slot: Slot, run: RunRecord) -> Cause:
    """Return why a program starts again after its host has ended a run that was ready."""
    if run.phase is Phase.STOPPED_BY_UPDATE:
        return Cause(kind=CauseKind.UPDATE, address=run.address)
    if run.phase is Phase.RESTART_DUE:
        return Cause(kind=CauseKind.AUTORESTART, subject=slot.namespec, address=run.address)
    if run.phase is Phase.FENCED:
        return Cause(kind=CauseKind.SELF_FENCE, subject=slot.namespec, address=run.address)
    return host_end_cause(cluster, slot, run) if run.phase in HOST_ENDS else run.cause


def _requested_cause(slot: Slot) -> Cause:
    """Return the command for which a program starts, which is normally the latest one.

    A rolling restart only replaces runs. It does not take over a start that is still due, and a
    `start` that found the program running does not take over the rolling restart.
    """
    desired = slot.desired
    run = slot.run
    if desired.restart.at_a_time:
        if run is None or not is_final(slot, run):
            return max(desired.start, desired.move)
        if run.stop_requested == desired.restart:
            return max(desired.restart, desired.move)
    return max(desired.start, desired.restart, desired.move)


def hosts_to_avoid(slot: Slot, cause: Cause) -> tuple[str, ...]:
    """Return the hosts to avoid when a program starts for the given command or event."""
    assignment = slot.assignment
    if assignment is None:
        return ()
    run = assignment.run
    has_failed = _has_crashed(run) or run.phase in (Phase.START_FAILED, Phase.RESTART_DUE)
    if run.cause != cause and not (has_failed and slot.rule.is_restarted):
        return ()
    if has_failed_on_host(slot, run):
        return (*(name for name in assignment.failed_hosts if name != run.address), run.address)
    # A program that has returned to its drained host must not try the same hosts again.
    is_kept = has_failed or cause.kind is CauseKind.DRAIN or not run.has_started
    return assignment.failed_hosts if is_kept else ()
