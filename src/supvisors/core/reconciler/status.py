"""The *own status* of a slot: its status before it waits for any other program.

It follows from the slot's records, and from the hosts that its `home` and its partners leave open.
Step 3 of `reconcile()` decides from the own statuses, and step 4 then applies the start order.
"""

from __future__ import annotations

from typing import Final

from supvisors.core.protocol.records import NO_CAUSE, Cause, CauseKind, RunRecord
from supvisors.core.reconciler.attempts import Attempt, next_attempt, start_cause
from supvisors.core.reconciler.failures import failure, is_retried
from supvisors.core.reconciler.model import (
    Application,
    Cluster,
    HostState,
    Reason,
    Slot,
    State,
    Status,
)
from supvisors.core.reconciler.move_after import wait_end_s
from supvisors.core.reconciler.moves import is_further_attempt, replacement_status
from supvisors.core.reconciler.permits import awaited_permit, depends_on_master
from supvisors.core.reconciler.placement import (
    Obstacle,
    is_removed,
    kept_host,
    local_host,
    obstacle,
    unreported_start,
)
from supvisors.core.reconciler.runs import (
    has_crashed,
    has_ended_by_itself,
    has_rebooted,
    is_autostart_due,
    is_final,
    is_lingering,
    is_stopped_by_operator,
    is_superseded,
    permit_end_s,
    restart_cause,
    until_stop_is_overdue,
    while_stopping,
)
from supvisors.domain.immutable import replace
from supvisors.domain.rules import RunningFailureStrategy
from supvisors.domain.runs import Phase, StartMode, UpdateStage

#: How long later programs wait for a start that its host has not confirmed.
START_TIMEOUT_S: Final = 60.0
#: How long an update may take to add a group again before its programs start elsewhere.
UPDATE_WAIT_S: Final = 3.0
#: The pause after a host has rejected a start, for a reason that the master has yet to receive.
REJECTION_PAUSE_S: Final = 0.5

#: The failures after which the master starts a service again.
_REPAIRED: Final = (Reason.CRASHED, Reason.HOST_LOST, Reason.HOST_SHUT_DOWN)
#: An update replaces the phase of a failed start.
_FAILED_OR_UPDATED: Final = (Phase.START_FAILED, Phase.STOPPED_BY_UPDATE)
_INTERRUPTED_BY_SHUTDOWN: Final = (State.STARTING, State.READY, State.OUTDATED, State.RELOCATING)


def own_status(cluster: Cluster, application: Application, slot: Slot) -> Status:
    """Return a program's status, ignoring the other programs."""
    status = status_of_runs(cluster, application, slot) or _next_run_status(
        cluster, application, slot
    )
    if status.state not in _INTERRUPTED_BY_SHUTDOWN:
        return status

    # Its supervisord is shutting down, and will stop it in a moment.
    hosts = [run.address for run in slot.live_runs]
    if hosts and all(cluster.host(name).is_shutting_down for name in hosts):
        cause = NO_CAUSE if status.state is State.READY else status.cause
        return Status(State.RELOCATING, Reason.HOST_SHUT_DOWN, hosts[0], cause, status.deadline_s)
    return status


def status_of_runs(cluster: Cluster, application: Application, slot: Slot) -> Status | None:
    """Return the status that follows from a program's records, or None if it needs a new run."""
    # It should not run.
    stopped = _stopped_status(cluster, slot)
    if stopped is not None:
        if application.is_managed or _has_overtaken_start(slot):
            return while_stopping(cluster, slot, stopped)
        return stopped

    # It is not known whether it still runs.
    doubtful = _doubtful_status(cluster, application, slot)
    if doubtful is not None:
        return doubtful

    # No command or rule has ever started it.
    if _is_not_requested(slot):
        return Status(State.STOPPED, Reason.NOT_REQUESTED)

    run = slot.run
    if run is not None:
        if run.is_active:
            return _active_status(cluster, application, slot, run)
        if run.phase is Phase.COMPLETED and _is_complete(cluster, application, slot, run):
            return Status(State.READY, Reason.COMPLETED, run.address, run.cause)
        if slot.live_runs:
            return _ending_status(cluster, application, slot, run)

    return _down_status(cluster, application, slot)


# --- a slot that should not run, or may still run ------------------------------------------


def _stopped_status(cluster: Cluster, slot: Slot) -> Status | None:
    """Return the status that a program has once it is stopped, or None if it should run."""
    if slot.desired.is_surplus:
        scale = slot.desired.scale
        return Status(State.STOPPED, Reason.SURPLUS, scale.subject, scale)
    if slot.desired.is_stopped:
        return Status(State.STOPPED, cause=slot.desired.stop)
    if cluster.ending is not None:
        return Status(State.STOPPED, cause=cluster.ending)

    run = slot.run
    if run is not None and is_stopped_by_operator(slot, run):
        cause = run.stop_requested or Cause(kind=CauseKind.MANUAL_STOP, address=run.address)
        return Status(State.STOPPED_BY_OPERATOR, cause=cause)
    return None


def _has_overtaken_start(slot: Slot) -> bool:
    """Return whether a stop has followed the command for which the master began a live run.

    The stop of an unmanaged program goes straight to the hosts that were known to run it. It ends
    no later local start, but it must end a start that was still on its way.
    """
    local_starts = (CauseKind.MANUAL_START, CauseKind.AUTOSTART)
    is_by_master = any(run.cause.kind not in local_starts for run in slot.live_runs)
    return slot.desired.is_stopped and is_by_master


def _doubtful_status(cluster: Cluster, application: Application, slot: Slot) -> Status | None:
    """Return a WAITING status if it is not known yet whether a program's run has ended, or None.

    This is the only case in which a program is waiting although it has a live run.
    """
    is_cold_start = application.is_managed and application.record.cold_starts != cluster.cold_starts
    for run in slot.live_runs:
        state = cluster.host(run.address).state

        # Its host may keep it running until the permit expires.
        is_cut_off = state is HostState.UNREACHABLE and depends_on_master(cluster, run)
        is_fenced = is_cut_off or (run.self_fence_s and cluster.host(run.address).is_gone)
        if is_fenced or awaited_permit(cluster, slot, run):
            loss = CauseKind.SELF_FENCE if is_fenced else CauseKind.HOST_LOST
            kind = CauseKind.COLD_START if is_cold_start else loss
            cause = Cause(kind=kind, subject=slot.namespec, address=run.address)
            return Status(State.WAITING, Reason.FENCING, run.address, cause)

        # All directors were down together, and this host may or may not have been down too.
        if is_cold_start and state is HostState.LATE:
            cause = Cause(kind=CauseKind.COLD_START)
            return Status(State.WAITING, Reason.HOST_UNREACHABLE, run.address, cause)
    return None


def _is_not_requested(slot: Slot) -> bool:
    run = slot.run
    if run is None:
        return not slot.desired.start.timestamp

    # An agent has stopped its run without the master, as before the rules managed the program.
    was_stopped_directly = run.phase is Phase.STOPPED_BY_COMMAND and run.stop_requested is None
    is_switched_off = was_stopped_directly or run.is_stopped_for(CauseKind.UPDATE_REVERTED)
    return is_switched_off and not run.is_alive and not slot.desired.generation


# --- a slot that runs ----------------------------------------------------------------------


def _active_status(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord
) -> Status:
    # A round or an ordinary restart stops it in the stop sequence. A rolling one is handled below.
    restart = restart_cause(application, slot, run)
    if restart is not None and not restart.at_a_time:
        return Status(State.STOPPING, cause=restart)

    if slot.is_ready(run):
        return replacement_status(cluster, application, slot, run) or _ready_status(slot, run)

    status = _starting_status(cluster, slot, run)

    # A drain or a move interrupts a further attempt. A rolling restart waits for its result.
    if restart is None and is_further_attempt(slot):
        replacement = replacement_status(cluster, application, slot, run)
        if replacement is not None and replacement.state is State.OUTDATED:
            return replacement

    # A program in a crash loop counts as failed until it is ready. It is then no longer in
    # progress, and `gate.py` treats it like any other failed program, except directly after a move.
    if status.state is State.STARTING and run.is_retry:
        return replace(status, state=State.FAILED, reason=Reason.RETRYING, subject=run.address)

    # Its start has failed but it runs. A rolling restart, a drain or a move need not wait for it.
    if status.reason is Reason.NOT_READY:
        replacement = replacement_status(cluster, application, slot, run)
        if replacement is not None and replacement.state is State.OUTDATED:
            return replacement
    return status


def _ready_status(slot: Slot, run: RunRecord) -> Status:
    # A rolling restart has failed at another program before it reached this one.
    if run.skipped_for:
        restart = slot.desired.restart
        return Status(State.READY, Reason.ROLLING_RESTART_FAILED, run.skipped_for, restart)

    # A rolling restart waits to see that the new run keeps working.
    if run.probation_s:
        return Status(State.READY, cause=run.cause, deadline_s=slot.changed_s + run.probation_s)
    return Status(State.READY, cause=run.cause)


def _starting_status(cluster: Cluster, slot: Slot, run: RunRecord) -> Status:
    """Return STARTING for a run that is not ready yet, or FAILED if it has taken too long."""
    if run.was_late:
        return Status(State.FAILED, Reason.NOT_READY, run.address, run.cause)

    # An init job has no timeout, because later programs must not overtake it.
    if slot.rule.wait_exit or _host_concludes_start(cluster, slot, run):
        return Status(State.STARTING, cause=run.cause)

    deadline_s = slot.changed_s + START_TIMEOUT_S
    if run.awaits_readiness and slot.rule.readiness is not None:
        deadline_s += slot.rule.readiness.within_s
    if cluster.now_s < deadline_s:
        return Status(State.STARTING, cause=run.cause, deadline_s=deadline_s)

    # `within` counts from each spawn, so in a crash loop the host never reports it as missed.
    if run.awaits_readiness and cluster.is_reporting(run.address):
        return Status(State.FAILED, Reason.NOT_READY, run.address, run.cause)
    return Status(State.FAILED, Reason.START_OVERDUE, run.address, run.cause)


def _host_concludes_start(cluster: Cluster, slot: Slot, run: RunRecord) -> bool:
    """Return whether the host will report the result of a start, so that it needs no timeout."""
    if not cluster.is_reporting(run.address):
        return False

    # Supervisor ends every start that it has begun with RUNNING or FATAL.
    if run.phase is not Phase.PENDING and not run.awaits_readiness:
        return True

    # The host also times the readiness of a first process, because sd_notify can extend `within`.
    reported = slot.reported(run)
    return reported is not None and reported.execution == 1


def _ending_status(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord
) -> Status:
    """Return the status of a program that starts again once its live runs have ended."""
    restart = restart_cause(application, slot, run)
    cause = run.stop_requested or restart or NO_CAUSE

    # The round of the failover does not wait for it.
    if is_lingering(cluster, slot):
        return until_stop_is_overdue(cluster, slot, State.RELOCATING, cause)

    # The stops that come later in the stop sequence wait for a program that is STOPPING. A rolling
    # restart that overrides the restart of the application does not release them.
    is_ordinary_restart = restart is not None and not restart.at_a_time
    if is_ordinary_restart or run.is_stopped_for(CauseKind.RESTART_APPLICATION):
        return until_stop_is_overdue(cluster, slot, State.STOPPING, cause)
    return until_stop_is_overdue(cluster, slot, State.RELOCATING, cause)


# --- a slot that is down -------------------------------------------------------------------


def _is_complete(cluster: Cluster, application: Application, slot: Slot, run: RunRecord) -> bool:
    """Return whether a completed run still satisfies its program, because no new start is due."""
    # A job that runs only on request is not repeated by a restart of its application.
    if slot.rule.start_sequence <= 0:
        return is_final(slot, run)

    if is_superseded(application, slot, run) or is_autostart_due(cluster, application, slot, run):
        return False

    # A start of the application does not repeat an init job or a one-shot program. A manual start
    # does, if its run may have been lost in a reboot before a master had recorded it.
    if slot.rule.completes_once and unreported_start(slot) is None:
        return True
    return is_final(slot, run)


def _down_status(cluster: Cluster, application: Application, slot: Slot) -> Status | None:
    """Return why a program without a live run does not start, or None if it needs a new run."""
    run = slot.run

    # The master starts an unmanaged program once for each request, and does not keep it running.
    if run is not None and not application.is_managed:
        has_begun = run.phase not in (Phase.CANCELLED, Phase.START_FAILED)
        if has_begun and run.generation >= slot.desired.generation:
            return Status(State.STOPPED, Reason.NOT_REQUESTED)

    if slot.desired.is_disabled:
        return Status(State.DISABLED, cause=slot.desired.disable)

    failed = failure(cluster, application, slot)

    if run is not None and (awaiting := _status_until_next_command(slot, run, failed)):
        return awaiting

    # It has failed, and its failure strategy does not start it again.
    if run is not None and failed is not None:
        is_repaired = failed in _REPAIRED and (slot.rule.is_service or is_retried(slot, run.cause))
        if not is_repaired or has_ended_by_itself(slot, run):
            return Status(State.FAILED, failed, run.address, run.cause)

    delayed = _delayed_status(cluster, slot) or _status_without_agent(cluster, application, slot)
    if delayed is None:
        return None
    return replace(delayed, cause=start_cause(cluster, application, slot))


def _status_until_next_command(slot: Slot, run: RunRecord, failed: Reason | None) -> Status | None:
    """Return the status of a program whose section forbids an automatic restart, or None."""
    # An update has stopped a service and turned it into a job, which the rules do not know yet.
    if slot.rule.start_mode is StartMode.SCHEDULED:
        is_named = slot.desired.start.kind in (CauseKind.START, CauseKind.RESTART)
        if not is_named or is_final(slot, run):
            return Status(State.STOPPED, Reason.NOT_REQUESTED)

    # A restore that has failed or was interrupted must not run again unattended.
    if not _has_had_its_only_run(slot, run):
        return None
    if failed is None and run.phase is Phase.START_FAILED:
        failed = Reason.START_FAILED
    if failed is None:
        return Status(State.STOPPED, Reason.NOT_REQUESTED)
    return Status(State.FAILED, failed, run.address, run.cause)


def _has_had_its_only_run(slot: Slot, run: RunRecord) -> bool:
    """Return whether a program with `autostart = false` stays down until its next command."""
    desired = slot.desired
    if slot.rule.start_mode is not StartMode.BY_COMMAND:
        return False

    # It was started before its `autostart` applied, and may be a server with `autorestart = false`.
    if not desired.start.timestamp:
        return False

    # The start was never made.
    if run.phase is Phase.CANCELLED:
        return False

    # A program with Supervisor's defaults may be a server, and fails over once it has started. If
    # the operator's own start fails, it stays FATAL, as under plain Supervisor.
    is_by_operator = run.cause.kind in (CauseKind.START, CauseKind.MANUAL_START)
    has_failed_start = not run.has_started and run.phase in _FAILED_OR_UPDATED
    if not slot.rule.is_one_shot(slot.kind) and not (is_by_operator and has_failed_start):
        return False

    # `restart shop:restore` runs it again, but `restart shop` does not.
    is_own_restart = desired.restart.kind is not CauseKind.RESTART_APPLICATION
    if is_own_restart and run.generation < desired.restart.timestamp:
        return False
    return is_final(slot, run)


def _delayed_status(cluster: Cluster, slot: Slot) -> Status | None:
    """Return the status of a start that waits for a host on which the program ran, or None."""
    # An operator has started it by hand on a host that has gone silent since.
    manual_host = unreported_start(slot)
    if manual_host is not None and (silent := _silent_host_status(cluster, manual_host)):
        return silent

    run = slot.run
    if run is None:
        return None

    # Its host was lost, and is back but has not reported yet, so the program may still run there.
    may_be_running = run.is_presumed and not run.self_fence_s
    if may_be_running and (silent := _silent_host_status(cluster, run.address)):
        return silent

    if run.phase is Phase.STOPPED_BY_UPDATE:
        return _update_status(cluster, slot, run)

    # Its host has rejected the start. The reason, such as a stop, may be on its way to the master.
    if run.phase is Phase.CANCELLED and run.stop_requested is None and not run.is_presumed:
        return _pause(cluster, slot, run, Reason.START_REJECTED, REJECTION_PAUSE_S)
    return None


def _status_without_agent(cluster: Cluster, application: Application, slot: Slot) -> Status | None:
    """Return the status of a failed program that must stay on a host whose agent is down."""
    run = slot.run
    if run is None or cluster.host(run.address).state is not HostState.UNREACHABLE:
        return None
    if not kept_host(cluster, slot, start_cause(cluster, application, slot)):
        return None
    return Status(State.FAILED, Reason.AGENT_DOWN, run.address, deadline_s=wait_end_s(slot))


def _silent_host_status(cluster: Cluster, name: str) -> Status | None:
    """Return the status of a start that waits for a host, if that is alive but does not report."""
    state = cluster.host(name).state
    if state is HostState.LATE:
        return Status(State.WAITING, Reason.HOST_UNREACHABLE, name)
    if state is HostState.UNREACHABLE:
        return Status(State.FAILED, Reason.HOST_UNREACHABLE, name)
    return None


def _update_status(cluster: Cluster, slot: Slot, run: RunRecord) -> Status | None:
    """Return the status of a program that an update or a reload has stopped, while that goes on."""
    host = cluster.host(run.address)
    if host.state is not HostState.REPORTING:
        silent = _silent_host_status(cluster, run.address)

        # Without its agent, the host cannot complete `supervisorctl restart` of a self-fenced
        # program. It fails over at the same time as if it had kept running.
        due_s = permit_end_s(cluster, run)
        if silent is None or due_s is None:
            return silent
        return replace(silent, deadline_s=due_s) if cluster.now_s < due_s else None

    # The update never ends if supervisord has died or hangs. Without `failover`, a supervisord
    # that only hangs would later duplicate the program through `autostart`.
    is_over = host.accepts_starts and slot.update is not UpdateStage.REPLACEMENT
    is_given_up = host.is_abandoned or (host.is_stalled and slot.rule.has_failover)
    if not is_over and not is_given_up:
        return Status(State.WAITING, Reason.UPDATE_IN_PROGRESS, run.address)

    # `supervisorctl update` removes a group before it adds the new definition.
    if run.address not in slot.candidates:
        return _pause(cluster, slot, run, Reason.UPDATE_IN_PROGRESS, UPDATE_WAIT_S)
    return None


def _pause(
    cluster: Cluster, slot: Slot, run: RunRecord, reason: Reason, pause_s: float
) -> Status | None:
    """Return a WAITING status until `pause_s` after the end of a run, and then None."""
    due_s = slot.changed_s + pause_s
    if cluster.now_s < due_s:
        return Status(State.WAITING, reason, run.address, deadline_s=due_s)
    return None


# --- a slot that needs a new run -----------------------------------------------------------


def _next_run_status(cluster: Cluster, application: Application, slot: Slot) -> Status:
    """Return the status of a program that needs a new run, which depends on the hosts that fit."""
    # The home of its application does not define it, and the application does without it.
    if slot.is_omitted and slot.home:
        return Status(State.ABSENT, Reason.PROGRAM_REMOVED, slot.home[0])

    attempt = next_attempt(cluster, application, slot)
    if _restarts_application(cluster, application, slot, attempt):
        status = Status(State.WAITING, Reason.APPLICATION_RESTARTS)
    elif attempt.host is not None:
        status = Status(State.STARTABLE)
    else:
        status = _unplaced_status(cluster, application, slot, attempt)

    # During a back-off the program is FAILED, unless no host fits. It is then UNSCHEDULABLE at
    # once, for two reasons. Each director times the back-off on its own clock, so they would
    # publish that state at different times. And a colocated application need not wait for a retry
    # in a home that has no room; see case 3 in `moves.py`.
    paused = _back_off_status(cluster, slot, attempt)
    if paused is not None:
        would_hide = paused.reason is Reason.BACK_OFF and status.state is State.UNSCHEDULABLE
        if not would_hide:
            status = paused
    return replace(status, cause=attempt.cause)


def _restarts_application(
    cluster: Cluster, application: Application, slot: Slot, attempt: Attempt
) -> bool:
    """Return whether the failure of a program's last run has yet to restart its application."""
    run = slot.run
    strategy = slot.rule.running_failure_strategy
    if run is None or strategy is not RunningFailureStrategy.RESTART_APPLICATION:
        return False

    # An init job is retried alone, and so is a replica on which the application does not count.
    if slot.rule.wait_exit or slot.is_excluded_replica:
        return False

    # The round for this failure has begun, or the strategy was set only after the failure.
    if run.round != application.record.round or cluster.predates_rules(run):
        return False

    # After a shutdown or with `apart`, a program that fits nowhere waits and disturbs no other.
    failed = failure(cluster, application, slot)
    if attempt.host is None and (failed is Reason.HOST_SHUT_DOWN or slot.rule.apart):
        return False
    return failed is not None


def _back_off_status(cluster: Cluster, slot: Slot, attempt: Attempt) -> Status | None:
    """Return the status of a program that has failed repeatedly, unless its next start is due."""
    run = slot.run
    if run is None:
        return None

    limit = slot.rule.restart_limit
    if attempt.is_counted and limit is not None and attempt.restart_attempts > limit:
        return Status(State.FAILED, Reason.RESTART_LIMIT, run.address)
    if not attempt.is_retry:
        return None

    # It has crashed again before it was ready, and its starting failure strategy is STOP.
    if has_crashed(run) and attempt.cause == run.cause and not is_retried(slot, run.cause):
        return Status(State.FAILED, Reason.CRASHED, run.address)

    due_s = slot.changed_s + attempt.pause_s
    if cluster.now_s < due_s:
        return Status(State.FAILED, Reason.BACK_OFF, run.address, deadline_s=due_s)
    return None


def _unplaced_status(
    cluster: Cluster, application: Application, slot: Slot, attempt: Attempt
) -> Status:
    """Return the status of a program that no host fits, with the reason."""
    only_host = local_host(cluster, application, slot, attempt.cause)
    host_by_obstacle = {
        obstacle(cluster, slot, name, attempt.failed_hosts): name
        for name in slot.candidates
        if only_host in ("", name)
    }
    last_host = slot.replica or (slot.run.address if slot.run is not None else "")

    # A host that would fit is about to report.
    if Obstacle.LATE in host_by_obstacle and not attempt.is_given_up:
        return Status(State.WAITING, Reason.HOST_UNREACHABLE, host_by_obstacle[Obstacle.LATE])

    if is_removed(cluster, slot) and cluster.is_reporting(last_host):
        return Status(State.ABSENT, Reason.PROGRAM_REMOVED, last_host)

    # A replica is not expected to run while its host is down or drained.
    if slot.replica and (not host_by_obstacle or Obstacle.UNAVAILABLE in host_by_obstacle):
        return Status(State.ABSENT, Reason.HOST_UNREACHABLE, last_host)
    if slot.replica and Obstacle.DRAINED in host_by_obstacle:
        return Status(State.ABSENT, Reason.HOST_DRAINED, last_host)

    if attempt.failed_hosts:
        return Status(State.FAILED, Reason.START_FAILED, attempt.failed_hosts[-1])

    # It waits for its host, which was shut down. A host that has rebooted since is not shut down
    # just because its latest message is late.
    is_late = cluster.host(last_host).state is HostState.LATE
    is_back = is_late and slot.run is not None and has_rebooted(cluster, slot.run)
    if attempt.cause.kind is CauseKind.HOST_SHUT_DOWN and not is_back:
        return Status(State.FAILED, Reason.HOST_SHUT_DOWN, last_host)

    return Status(State.UNSCHEDULABLE, Reason.NO_HOST_FITS, only_host)
