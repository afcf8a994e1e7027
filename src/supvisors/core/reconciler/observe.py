"""Steps 1 and 2 of `reconcile()`: updates a slot's assignment from the reports of the hosts.

Step 1 updates the runs that the assignment already has. Step 2 adopts the runs that hosts report
and the assignment lacks, such as one that `supervisorctl start` has begun. One run is the
*assigned* run; any others are duplicates, or old copies on lost hosts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from supvisors.core.protocol.records import Assignment, Cause, CauseKind, RunRecord
from supvisors.core.reconciler.bystanders import Bystanders
from supvisors.core.reconciler.fence_changes import with_fence_change
from supvisors.core.reconciler.model import Application, Cluster, HostState, PermitWait, Slot
from supvisors.core.reconciler.move_after import reason_to_wait, with_times
from supvisors.core.reconciler.moves import after_survival
from supvisors.core.reconciler.pauses import with_suspension
from supvisors.core.reconciler.permits import awaited_permit, is_suspended_old_copy
from supvisors.core.reconciler.placement import unreported_start
from supvisors.core.reconciler.runs import (
    fenced_s,
    is_moved_away,
    is_same_run,
    is_stopped_by_operator,
    is_superseded,
)
from supvisors.domain.immutable import replace
from supvisors.domain.model import FAILED_HEALTH
from supvisors.domain.runs import ACTIVE_PHASES, HOST_FAILURES_MAX, STABLE_S, Origin, Phase, Run

#: The order in which a run passes through its phases. All ends rank as `_ENDING`, except that an
#: update overrides an earlier end: the new definition of a crashed program may work.
_PROGRESS: Final = {
    Phase.PENDING: 0,
    Phase.STARTING: 1,
    Phase.RUNNING: 2,
    Phase.STOPPED_BY_UPDATE: 4,
}
_ENDING: Final = 3


def observe(cluster: Cluster, application: Application, slot: Slot) -> Slot:
    """Return a program or replica with its assignment updated from the hosts' reports."""
    previous = slot.assignment
    if previous is None and not slot.reports:
        return slot

    # Step 1: update the known runs. The assigned run comes first.
    known = []
    if previous is not None:
        for record in (previous.run, *previous.others):
            updated = _update(cluster, slot, record)
            if record.is_presumed and updated.is_active:
                assigned = assigned_runs(cluster, application)
                updated = after_survival(cluster, application, updated, assigned)

                # Its replacement may have worked since, so it must not continue with its memory.
                if is_suspended_old_copy(slot, updated):
                    cause = Cause(kind=CauseKind.HOST_RECONNECTED, address=updated.address)
                    updated = replace(updated, stop_requested=cause)
            known.append(updated)

    # Step 2: find the other runs, and decide which run is the assigned one.
    found = _unknown_runs(cluster, application, slot, known)
    if previous is not None:
        assignment = _reassign(application, slot, previous, known, found)
    elif found:
        run = max(found, key=lambda each: (each.is_active, each.is_alive, each.generation))
        assignment = Assignment(slot.namespec, slot.replica, run)
    else:
        return slot

    if found or len(known) > 1:
        others = _other_runs(cluster, slot, assignment.run, known, found)
        assignment = replace(assignment, others=others)

    assignment = _with_progress(cluster, application, slot, assignment)
    if assignment != previous:
        slot = with_assignment(cluster, slot, assignment)
    return _with_unhealthy_hosts(cluster, application, slot, (*known, *found))


def with_assignment(cluster: Cluster, slot: Slot, assignment: Assignment) -> Slot:
    """Return a slot with a changed assignment. Ten minutes of uptime have cleared its failures."""
    was_running = slot.run is not None and slot.run.phase is Phase.RUNNING
    was_stable = was_running and cluster.now_s >= slot.working_since_s + STABLE_S

    # A run on a host that it had left as UNHEALTHY begins with the maximum. A count above that
    # means that it has failed again, and may have been UNHEALTHY all that time.
    if was_stable and assignment.run.failures <= HOST_FAILURES_MAX:
        assignment = _without_failures(assignment)
    return replace(slot, assignment=with_times(cluster, slot, assignment), changed_s=cluster.now_s)


def _without_failures(assignment: Assignment) -> Assignment:
    run = replace(assignment.run, is_retry=False)
    return replace(assignment, run=run, restart_attempts=0, failed_hosts=(), unhealthy_hosts=())


# --- step 1: the known runs ----------------------------------------------------------------


def _update(cluster: Cluster, slot: Slot, record: RunRecord) -> RunRecord:
    """Return the record of a run after applying its host's report, or its host's silence."""
    host = cluster.host(record.address)
    if host.state is not HostState.REPORTING:
        return _update_on_silent_host(cluster, slot, record)

    reported = slot.reported(record)
    if reported is not None:
        return with_fence_change(cluster, slot, _with_report(cluster, record, reported), reported)

    # The host does not report the run, which confirms an end that was only presumed.
    if not record.is_alive:
        return replace(record, is_presumed=False) if record.is_presumed else record

    # The host has not received the start command yet.
    report = slot.reports.get(record.address)
    highest_run_id = report.highest_run_id if report is not None else 0
    if host.incarnation == record.incarnation and highest_run_id < record.run_id:
        return record

    # The host has rebooted, or has used up the run's ID without beginning the run.
    return _ended(cluster, record, Phase.LOST)


def _update_on_silent_host(cluster: Cluster, slot: Slot, record: RunRecord) -> RunRecord:
    host = cluster.host(record.address)
    deadline_s = fenced_s(cluster, record)
    has_permit_expired = deadline_s is not None and cluster.now_s >= deadline_s

    # The host has reported the end, but no master has recorded it. A job that completed just
    # before a shutdown would otherwise run again. An operator's stop can still be withdrawn.
    may_change = record.is_alive or record.phase is Phase.STOPPED_LOCALLY
    if may_change and (host.state is not HostState.LATE or has_permit_expired):
        last = slot.reported(record)
        if last is not None and last.phase not in ACTIVE_PHASES and not _predates_end(last, record):
            record = _with_report(cluster, record, last)

    # A standing permit never ends, so `pauses.py` holds the program on its host instead.
    permit = awaited_permit(cluster, slot, record)
    is_standing = permit is not None and permit.wait is PermitWait.STANDING

    # A self-fenced run is over when its permit has expired, even if its host is not declared
    # lost, and no earlier, even if it is.
    if record.self_fence_s and not is_standing:
        if not (has_permit_expired and record.is_alive) or permit is not None:
            return record
        phase = Phase.SUPERVISORD_EXITED if host.state is HostState.SHUT_DOWN else Phase.FENCED
        return replace(_ended(cluster, record, phase), is_presumed=True)

    if record.is_alive and host.is_gone and (permit is None or is_standing):
        phase = Phase.LOST if host.state is HostState.LOST else Phase.SUPERVISORD_EXITED
        return replace(_ended(cluster, record, phase), is_presumed=True)

    # The host is only late, only its agent is down, or it may still have a permit.
    return record


def _predates_end(last: Run, record: RunRecord) -> bool:
    """Return whether a silent host's last report is older than the presumed end of its run.

    A host that has died during a `supervisorctl stop` has last reported the process as stopping.
    """
    return record.is_presumed and last.is_alive and last.phase is record.phase


def _ended(cluster: Cluster, record: RunRecord, phase: Phase) -> RunRecord:
    """Return a run's record marked as ended, although its host has not reported the end."""
    if record.phase not in ACTIVE_PHASES:
        return replace(record, is_alive=False)

    if record.phase is Phase.PENDING:
        phase = Phase.CANCELLED
    return replace(record, phase=phase, is_alive=False, ended_at=cluster.timestamp)


def _with_report(cluster: Cluster, record: RunRecord, reported: Run) -> RunRecord:
    """Copy the reported status of a run into its record, unless the record has a later one."""
    # A run that fails its checks before it has ever been ready has failed to start.
    if reported.health in FAILED_HEALTH and not record.was_late:
        is_still_starting = not _has_been_ready(reported) and not _has_been_ready(record)
        if is_still_starting:
            record = replace(record, was_late=True, ended_at=record.ended_at or cluster.timestamp)

    # A process has failed or recovered within the run. Recording that changes the assignment, from
    # which its uptime and its failing time follow.
    has_changed = (reported.failures, reported.is_failing) != (record.failures, record.is_failing)
    if has_changed and record.phase is Phase.RUNNING:
        record = replace(record, failures=reported.failures, is_failing=reported.is_failing)

    # Any report overrides an end that the master has only concluded: a lost host may return with
    # the run, and a delayed command may still begin a run that the master has given up.
    is_concluded = record.is_presumed or record.phase is Phase.CANCELLED
    if not is_concluded and _progress(reported) <= _progress(record):
        return record

    return replace(
        record,
        phase=reported.phase,
        is_alive=reported.is_alive,
        has_started=reported.has_started,
        awaits_readiness=reported.awaits_readiness,
        ended_at=_end_timestamp(cluster, record, reported),
        is_presumed=False,
        failures=reported.failures,
        was_unhealthy=reported.was_unhealthy,
        is_failing=reported.is_failing,
    )


def _progress(run: Run | RunRecord) -> tuple[int, bool, bool]:
    """Return a value that only rises as a run proceeds."""
    return _PROGRESS.get(run.phase, _ENDING), not run.is_alive, _has_been_ready(run)


def _has_been_ready(run: Run | RunRecord) -> bool:
    """Return whether a run has been both RUNNING and past its readiness check."""
    return run.has_started and not run.awaits_readiness


def _end_timestamp(cluster: Cluster, record: RunRecord, reported: Run) -> int:
    """Return the new `ended_at` of a run. Only a start with a later timestamp overrides the end."""
    if reported.phase in ACTIVE_PHASES:
        return 0
    if reported.phase is record.phase:
        return record.ended_at

    # A `supervisorctl stop` may be reported after a start command that followed it, so its own
    # timestamp counts. The limit keeps a clock that is ahead from overriding later starts.
    if reported.phase is Phase.STOPPED_LOCALLY:
        return min(reported.stopped_at, cluster.timestamp)
    return cluster.timestamp


def assigned_runs(cluster: Cluster, application: Application) -> Iterator[RunRecord]:
    """Yield the runs that were assigned before this call, each updated from its host's report."""
    for slot in application.slots:
        if slot.run is not None:
            yield _update(cluster, slot, slot.run)


# --- step 2: the runs that the assignment lacks --------------------------------------------


def _unknown_runs(
    cluster: Cluster, application: Application, slot: Slot, known: Sequence[RunRecord]
) -> list[RunRecord]:
    """Return new records for the runs that hosts report and the master has not recorded."""
    found = []
    for host, report in slot.reports.items():
        run = report.run
        if run is None or _is_recorded(known, host, run):
            continue
        if not cluster.is_reporting(host) and not _is_last_report_of_start(
            cluster, slot, host, run
        ):
            continue
        if run.is_alive or not known or _has_followed(cluster, slot, host, run, assigned=known[0]):
            found.append(_new_record(cluster, application, slot, host, run))
    return found


def _is_recorded(known: Sequence[RunRecord], host: str, run: Run) -> bool:
    """Return whether the master knows a reported run, or a later one of the same supervisord."""
    for record in known:
        is_same_supervisord = record.address == host and record.incarnation == run.incarnation
        if is_same_supervisord and record.run_id >= run.run_id:
            return True
    return False


def _is_last_report_of_start(cluster: Cluster, slot: Slot, host: str, run: Run) -> bool:
    """Return whether a host that is gone has reported a manual start that no master has recorded.

    The desired state has that start, so without its run the program would start once more.
    """
    is_same_start = run.generation == slot.desired.start.timestamp
    return cluster.host(host).is_gone and is_same_start and unreported_start(slot) == host


def _has_followed(
    cluster: Cluster, slot: Slot, host: str, ended: Run, *, assigned: RunRecord
) -> bool:
    """Return whether a run that has ended is later than the assigned one.

    Hosts keep reporting their last run, so most ended runs are just old.
    """
    # The host of the assigned run has run the program again, for example after a reboot.
    current_incarnations = (assigned.incarnation, cluster.host(host).incarnation)
    if host == assigned.address and ended.incarnation in current_incarnations:
        return True

    # The run has served a later command, such as `supervisorctl start` on another host.
    return min(ended.generation, slot.desired.generation) > assigned.generation


def _new_record(
    cluster: Cluster, application: Application, slot: Slot, host: str, run: Run
) -> RunRecord:
    """Return the record of a reported run that this master has not assigned."""
    generation = min(run.generation, slot.desired.generation)
    round_ = application.record.round
    if run.origin is Origin.MASTER:
        cause = slot.desired.start
        # Without an assignment the table may have been lost, which must restart nothing.
        if slot.assignment is not None:
            round_ = min(run.round, round_)
    else:
        kind = CauseKind.MANUAL_START if run.origin is Origin.MANUAL else CauseKind.AUTOSTART
        timestamp = min(run.generation, cluster.timestamp) or cluster.timestamp
        cause = Cause(timestamp, kind, address=host)
        if not application.is_managed and slot.assignment is None:
            # An unmanaged program has no slot until a request, so this run precedes that request.
            generation = 0
        elif not generation:
            # A run without a generation, as from `autostart`, satisfies the commands so far.
            generation = slot.desired.generation

    record = RunRecord(host, run.incarnation, run.run_id, generation, round_, cause)
    if _is_unwanted_copy(cluster, slot, run, is_ahead=run.generation > generation):
        record = replace(record, is_replaced=True)

    record = with_self_fence(cluster, slot, record, run.self_fence_s)
    return _update(cluster, slot, _with_report(cluster, record, run))


def _is_unwanted_copy(cluster: Cluster, slot: Slot, run: Run, *, is_ahead: bool) -> bool:
    """Return whether a new run beside the assigned one counts as a copy that was replaced.

    The master stops such a copy by default, while any other duplicate waits for an operator.

    Args:
        is_ahead: the run has served a later command than any that this slot has.
    """
    if slot.run is None:
        return False

    # That command was for one replica, before new rules allowed only a single instance. The
    # operator wanted both copies, so the operator chooses between them.
    if is_ahead and run.generation < cluster.rules_at:
        return False

    # Its host has started it before it had the rule `failover`.
    if run.origin is Origin.AUTOSTART:
        return slot.rule.has_failover

    # Another master has started it, as on the other side of a partition between two hosts.
    return run.origin is Origin.MASTER and not _is_local_duplicate(slot.run, run)


def _is_local_duplicate(assigned: RunRecord, run: Run) -> bool:
    """Return whether the assigned run is the duplicate, begun locally while `run` was alive."""
    cause = assigned.cause
    if cause.kind is CauseKind.AUTOSTART:
        return True

    # A run with a lower generation precedes the manual start. One with the same generation was
    # started later, by a master that had lost contact with the assigned run.
    return cause.kind is CauseKind.MANUAL_START and run.generation < cause.timestamp


def with_self_fence(cluster: Cluster, slot: Slot, run: RunRecord, self_fence_s: int) -> RunRecord:
    """Return a new record with the `self_fence` of its run, which is 0 for no self-fencing."""
    if not self_fence_s:
        return run

    # A fence guard kills the run on time. The master does not rely on that for a run that a new
    # supervisord has adopted, and also waits for an ordinary stop.
    is_adopted = cluster.host(run.address).incarnation != run.incarnation
    stop_wait_s = slot.stop_wait_s if is_adopted else 0
    return replace(run, self_fence_s=self_fence_s, stop_wait_s=stop_wait_s)


# --- step 2: the choice of the assigned run ------------------------------------------------


def _reassign(
    application: Application,
    slot: Slot,
    previous: Assignment,
    known: Sequence[RunRecord],
    found: Sequence[RunRecord],
) -> Assignment:
    """Return the assignment with its updated run, or with another run that takes its place."""
    assigned = known[0]
    successors = []
    if found or len(known) > 1:
        successors = _successors(application, slot, previous, known, found)
    if not successors:
        return previous if assigned is previous.run else replace(previous, run=assigned)

    successor = max(successors, key=lambda each: each.generation)
    assignment = previous
    if successor.generation > assigned.generation:
        assignment = _without_failures(assignment)  # an operator has started it again

    # If it takes the place of a retry that never started, the program still counts as failed.
    is_retry = successor.is_retry or (assignment.run.is_retry and not assigned.has_started)
    successor = replace(successor, is_replaced=False, replaced_after_ms=0, is_retry=is_retry)
    return replace(assignment, run=successor, failed_hosts=(), halted_at=0)


def _successors(
    application: Application,
    slot: Slot,
    previous: Assignment,
    known: Sequence[RunRecord],
    found: Sequence[RunRecord],
) -> list[RunRecord]:
    """Return the runs that may take the place of the assigned run, which is `known[0]`."""
    assigned, *duplicates = known

    # An operator stopped the program on a disconnected host before the master replaced it, so the
    # stop holds. The stopped run gets the latest generation. Otherwise the replacement, which its
    # host keeps reporting after its end, could look like a later run and displace it again.
    stopped = [run for run in duplicates if _was_stopped_before_failover(slot, previous, run)]
    if stopped:
        return [replace(run, generation=slot.desired.generation) for run in stopped]

    active = [run for run in (*duplicates, *found) if run.is_active]
    ended = [run for run in found if not run.is_active]
    if is_stopped_by_operator(slot, previous.run):
        # An `autostart` does not end the stop, not even once the master has stopped that run.
        active = [run for run in active if run.cause.kind is CauseKind.MANUAL_START]
        ended = [run for run in ended if run.cause.kind is not CauseKind.AUTOSTART]
    elif assigned.is_active:
        # Only `move` or `conciliate --keep` displaces a run that works, by naming the other host.
        is_moved = is_moved_away(slot, assigned)
        active = [run for run in active if is_moved and run.address == slot.desired.move.address]
    elif _is_completed_init_job(application, slot, assigned):
        # An old copy of a job that has completed elsewhere does not make the job unfinished.
        active = [run for run in active if run in found]

    if active or assigned.is_alive:
        return active
    return ended


def _is_completed_init_job(application: Application, slot: Slot, run: RunRecord) -> bool:
    is_completed = slot.rule.wait_exit and run.phase is Phase.COMPLETED
    return is_completed and not is_superseded(application, slot, run)


def _other_runs(
    cluster: Cluster,
    slot: Slot,
    assigned: RunRecord,
    known: Sequence[RunRecord],
    found: Sequence[RunRecord],
) -> tuple[RunRecord, ...]:
    """Return the runs to remember beside the assigned one: those that are or may be alive."""
    runs = [*known, *found]

    # The old copy has returned, and takes the place of its replacement, whose host is lost too.
    # If that host returns as well, its copy must be the one that is stopped.
    is_old_copy_back = any(run.is_replaced and is_same_run(run, assigned) for run in known)
    if is_old_copy_back and runs[0].is_presumed:
        runs[0] = as_replaced(cluster, runs[0])

    others = []
    for run in runs:
        may_return = run.is_presumed and run.address in cluster.hosts
        if (run.is_alive or may_return) and not is_same_run(run, assigned):
            others.append(run)

    # An operator's stop on a disconnected host also stops the replacement.
    previous = slot.assignment
    if previous is not None and _was_stopped_before_failover(slot, previous, assigned):
        cause = Cause(kind=CauseKind.MANUAL_STOP, address=assigned.address)
        return tuple(replace(run, stop_requested=cause) for run in others)
    return tuple(others)


def as_replaced(cluster: Cluster, run: RunRecord) -> RunRecord:
    """Mark a lost run as replaced, and record for how long its host has been silent."""
    contact_s = cluster.host(run.address).contact_s
    if run.is_replaced or contact_s is None:
        return replace(run, is_replaced=True)

    silent_ms = max(1, round((cluster.now_s - contact_s) * 1000))
    return replace(run, is_replaced=True, replaced_after_ms=silent_ms)


def _was_stopped_before_failover(slot: Slot, previous: Assignment, run: RunRecord) -> bool:
    """Return whether a returning host reports that an operator stopped a run before its failover.

    Such a stop applies to the program, while a later one ends only the old copy. The host and the
    master have each measured the time from their last contact, so their clocks need not agree.
    """
    old = next((each for each in previous.others if is_same_run(each, run)), None)
    if old is None:
        return False

    has_just_returned = old.is_presumed and not run.is_presumed
    if not has_just_returned or not is_stopped_by_operator(slot, run):
        return False

    # For example, the master replaced it 5 s after their last contact, and the stop came at 60 s.
    # Either time is 0 if it is unknown, and then the stop holds.
    reported = slot.reported(run)
    was_stopped_later = reported is not None and 0 < old.replaced_after_ms < reported.silent_ms
    return not was_stopped_later


# --- step 2: what follows for the assignment -----------------------------------------------


def _with_unhealthy_hosts(
    cluster: Cluster, application: Application, slot: Slot, runs: Sequence[RunRecord]
) -> Slot:
    """Record the hosts that have used up their health restarts on any copy of the program."""
    for run in runs:
        assignment = slot.assignment
        if assignment is None or not run.was_unhealthy or run.failures < HOST_FAILURES_MAX:
            continue

        # While it has to stay on its host, a process that hangs is restarted each time.
        if run.address == assignment.run.address and _must_stay(cluster, application, slot):
            continue

        # An operator's start gives every host a new chance.
        is_current = run.generation >= slot.desired.generation
        hosts = assignment.unhealthy_hosts
        if is_current and run.address not in hosts:
            assignment = replace(assignment, unhealthy_hosts=(*hosts, run.address))
            slot = replace(slot, assignment=assignment)
    return slot


def _must_stay(cluster: Cluster, application: Application, slot: Slot) -> bool:
    if reason_to_wait(slot):
        return True
    bystanders = Bystanders(cluster, application, application.slots)
    return application.rule.is_colocated and bool(bystanders.of(slot))


def _with_progress(
    cluster: Cluster, application: Application, slot: Slot, assignment: Assignment
) -> Assignment:
    """Record the commands that the assigned run satisfies, its pause and its probation."""
    run = _satisfying_commands(application, slot, assignment.run)
    run = with_suspension(cluster, slot, run)

    # A release has switched the program on, as with `autostart = true`, and has been reverted.
    if slot.was_off_before_update and run.generation and not slot.desired.generation:
        run = replace(run, generation=0, stop_requested=Cause(kind=CauseKind.UPDATE_REVERTED))

    # The new run of a rolling restart has been ready, and unchanged, for its healthy time.
    if run.probation_s and run == slot.run and run.is_active and slot.is_ready(run):
        is_over = cluster.now_s >= slot.changed_s + run.probation_s
        if is_over:
            run = replace(run, probation_s=0)

    if run is assignment.run:
        return assignment

    # An operator's start takes over a retry that is in progress, and resets the back-off.
    if run.is_retry and run.generation > assignment.run.generation:
        return _without_failures(replace(assignment, run=run))
    return replace(assignment, run=run)


def _satisfying_commands(application: Application, slot: Slot, run: RunRecord) -> RunRecord:
    """Give an active run the latest generation and round, if those do not require its restart.

    A start that finds the program running is thereby served. A later crash would otherwise look
    like a start that is still due, and would bypass the failure strategy and the back-off.
    """
    desired = slot.desired
    if not run.is_active or desired.is_stopped:
        return run

    # A disabled program is kept even after a restart or a move, because it could not start again.
    must_restart = is_superseded(application, slot, run) or is_moved_away(slot, run)
    if must_restart and not desired.is_disabled:
        return run

    generation = max(run.generation, desired.generation)
    if generation == run.generation and run.round == application.record.round:
        return run
    return replace(run, generation=generation, round=application.record.round)
