"""Steps 1 and 2 of `reconcile()`: updates where a program runs from the reports of its hosts."""

from __future__ import annotations

from typing import Final

from supvisors.core.protocol.records import Assignment, Cause, CauseKind, RunRecord
from supvisors.core.reconciler.model import Application, Cluster, HostState, Slot
from supvisors.core.reconciler.placement import place_of, unreported_start
from supvisors.domain.immutable import replace
from supvisors.domain.model import FAILED_HEALTH, ConciliationStrategy
from supvisors.domain.runs import ACTIVE_PHASES, HOST_FAILURES_MAX, STABLE_S, Origin, Phase, Run

_PROGRESS: Final = {
    Phase.PENDING: 0,
    Phase.STARTING: 1,
    Phase.RUNNING: 2,
    Phase.STOPPED_BY_UPDATE: 4,
}
_ENDING: Final = 3
_FAILOVERS: Final = (CauseKind.HOST_LOST, CauseKind.HOST_SHUT_DOWN, CauseKind.HOST_RETURNED)


def observe(cluster: Cluster, application: Application, slot: Slot) -> Slot:
    """Return a program or replica with its assignment updated from the hosts' reports."""
    previous = slot.assignment
    if previous is None and not slot.reports:
        return slot
    records = [previous.run, *previous.others] if previous is not None else []
    updated = [_rejoin(cluster, application, r, _update(cluster, slot, r)) for r in records]
    found = _unassigned_runs(cluster, application, slot, updated)
    if previous is None:
        if not found:
            return slot
        run = max(found, key=lambda each: (each.is_active, each.is_alive, each.generation))
        assignment = Assignment(slot.namespec, slot.replica, run)
    else:
        assignment = _adopt(application, slot, previous, updated, found)
        is_restored = any(r.is_replaced and is_same_run(r, assignment.run) for r in updated)
        if is_restored and updated[0].is_presumed:  # the old copy replaces its lost replacement
            updated[0] = as_replaced(cluster, updated[0])
    others = tuple(
        each
        for each in (*updated, *found)
        if not is_same_run(each, assignment.run)
        and (each.is_alive or (each.is_presumed and each.address in cluster.hosts))
    )
    if previous is not None and _is_replaced_by_local_stop(slot, previous, assignment.run):
        cause = Cause(kind=CauseKind.MANUAL_STOP, address=assignment.run.address)
        others = tuple(replace(each, stop_requested=cause) for each in others)
    for each in (*updated, *found):
        hosts = assignment.unhealthy_hosts
        is_spent = each.was_unhealthy and each.failures >= HOST_FAILURES_MAX
        if is_spent and each.generation >= slot.desired.generation and each.address not in hosts:
            assignment = replace(assignment, unhealthy_hosts=(*hosts, each.address))
    run = _end_probation(cluster, slot, _satisfy_commands(application, slot, assignment.run))
    if run.is_retry and run.generation > assignment.run.generation:
        # An operator's start takes over an attempt that is in progress.
        assignment = _without_failures(replace(assignment, run=run, others=others))
    elif run is not assignment.run or others != assignment.others:
        assignment = replace(assignment, run=run, others=others)
    return slot if assignment == previous else with_assignment(cluster, slot, assignment)


def with_assignment(cluster: Cluster, slot: Slot, assignment: Assignment) -> Slot:
    """Return a slot with a changed assignment. Ten minutes of uptime have cleared its failures."""
    was_running = slot.run is not None and slot.run.phase is Phase.RUNNING
    was_stable = was_running and cluster.now_s >= slot.changed_s + STABLE_S
    # A process with more failures may have been UNHEALTHY all that time.
    if was_stable and assignment.run.failures <= HOST_FAILURES_MAX:
        assignment = _without_failures(assignment)
    return replace(slot, assignment=assignment, changed_s=cluster.now_s)


def _end_probation(cluster: Cluster, slot: Slot, run: RunRecord) -> RunRecord:
    is_steady = run.probation_s and run == slot.run and run.is_active and slot.is_ready(run)
    is_over = is_steady and cluster.now_s >= slot.changed_s + run.probation_s
    return replace(run, probation_s=0) if is_over else run


def _without_failures(assignment: Assignment) -> Assignment:
    run = replace(assignment.run, is_retry=False)
    return replace(assignment, run=run, restart_attempts=0, failed_hosts=(), unhealthy_hosts=())


def is_superseded(application: Application, slot: Slot, run: RunRecord) -> bool:
    """Return whether a run must be replaced, because a restart was requested after it began."""
    return run.generation < slot.desired.restart.timestamp or run.round < application.record.round


def restart_cause(application: Application, slot: Slot, run: RunRecord) -> Cause | None:
    """Return the round or the restart command that replaces a run, or None."""
    if run.round < application.record.round:
        return application.record.cause
    return slot.desired.restart if is_superseded(application, slot, run) else None


def is_final(slot: Slot, run: RunRecord) -> bool:
    """Return whether a run is stopping or has ended, and no start has been requested since."""
    return run.phase not in ACTIVE_PHASES and run.ended_at >= slot.desired.start.timestamp


def is_stopped_by_operator(slot: Slot, run: RunRecord) -> bool:
    """Return whether an operator stopped a run, so that it stays down until the next start."""
    return is_operator_stop(run) and is_final(slot, run)


def is_operator_stop(run: RunRecord) -> bool:
    """Return whether a run was stopped with `supervisorctl` or by the conflict strategy STOP."""
    cause = run.stop_requested
    is_conciliated = cause is not None and cause.strategy == ConciliationStrategy.STOP
    return run.phase is Phase.STOPPED_LOCALLY or is_conciliated


def is_moved_away(slot: Slot, run: RunRecord) -> bool:
    """Return whether an operator has requested a move to another host since a run started."""
    move = slot.desired.move
    return run.generation < move.timestamp and run.address != move.address


def fenced_s(cluster: Cluster, run: RunRecord) -> float | None:
    """Return the monotonic time by which a silent host has certainly stopped a program.

    A host stops a program that has `self_fence` when it loses contact with the master. The result
    is None for other programs, if the host reports, and if the caller is not the master.
    """
    host = cluster.host(run.address)
    is_silent = run.is_alive and host.state is not HostState.REPORTING
    if not run.self_fence_s or not is_silent or cluster.inherited_s is None:
        return None
    renewed_s = max(host.renewed_s, cluster.inherited_s)
    return renewed_s + run.fence_wait_s


# --- step 1: the known runs ----------------------------------------------------------------


def _update(cluster: Cluster, slot: Slot, record: RunRecord) -> RunRecord:
    host = cluster.host(record.address)
    last = slot.reported(record) if host.is_gone or host.state is HostState.UNREACHABLE else None
    if last is not None and record.is_alive and last.phase not in ACTIVE_PHASES:
        record = _with_status(cluster, record, last)  # the end was reported, but not recorded
    if record.self_fence_s and host.state is not HostState.REPORTING:
        deadline_s = fenced_s(cluster, record)
        if deadline_s is None or cluster.now_s < deadline_s:
            return record
        phase = Phase.SUPERVISORD_EXITED if host.state is HostState.SHUT_DOWN else Phase.FENCED
        return replace(_end(cluster, record, phase), is_presumed=True)
    if host.is_gone and record.is_alive:
        phase = Phase.LOST if host.state is HostState.LOST else Phase.SUPERVISORD_EXITED
        return replace(_end(cluster, record, phase), is_presumed=True)
    if host.state is not HostState.REPORTING:
        return record
    if (run := slot.reported(record)) is not None:
        return _with_status(cluster, record, run)
    if not record.is_alive:
        return replace(record, is_presumed=False) if record.is_presumed else record
    report = slot.reports.get(record.address)
    highest_run_id = report.highest_run_id if report is not None else 0
    if host.incarnation == record.incarnation and highest_run_id < record.run_id:
        return record  # the host has not received the command yet
    return _end(cluster, record, Phase.LOST)


def _rejoin(
    cluster: Cluster, application: Application, before: RunRecord, run: RunRecord
) -> RunRecord:
    """Mark a run that survived the presumed loss of its host as current, so it is not stopped.

    If a failover has already replaced the run, the two copies are treated as a conflict.
    """
    record = application.record
    has_survived = before.is_presumed and run.is_active and run.round >= record.retry_round
    if not has_survived or record.cause.kind not in _FAILOVERS:
        return run
    is_kept_together = application.rule.is_colocated and cluster.conciliation_strategy is None
    if is_kept_together and works_elsewhere(cluster, application, run.address):
        return run  # the application has moved, and must not be split
    return replace(run, round=record.round)


def works_elsewhere(cluster: Cluster, application: Application, host: str) -> bool:
    """Return whether a program of a colocated application has started outside a host's place."""
    home = place_of(cluster, application, host)
    runs = (_update(cluster, slot, slot.run) for slot in application.slots if slot.run)
    working = (run for run in runs if run.is_active and run.has_started and not run.was_late)
    return any(place_of(cluster, application, run.address) != home for run in working)


def _end(cluster: Cluster, record: RunRecord, phase: Phase) -> RunRecord:
    """Return a run's record marked as ended, although its host has not reported the end."""
    if record.phase not in ACTIVE_PHASES:
        return replace(record, is_alive=False)
    phase = Phase.CANCELLED if record.phase is Phase.PENDING else phase
    return replace(record, phase=phase, is_alive=False, ended_at=cluster.timestamp)


def _with_status(cluster: Cluster, record: RunRecord, run: Run) -> RunRecord:
    """Copy the reported status of a run, unless the table already has a later one."""
    is_late = run.health in FAILED_HEALTH and _is_unproven(run) and _is_unproven(record)
    if is_late and not record.was_late:
        record = replace(record, was_late=True, ended_at=record.ended_at or cluster.timestamp)
    if run.failures != record.failures and record.phase is Phase.RUNNING:
        record = replace(record, failures=run.failures)  # so that `changed_s` restarts the uptime
    reported = _PROGRESS.get(run.phase, _ENDING), not run.is_alive, not _is_unproven(run)
    known = _PROGRESS.get(record.phase, _ENDING), not record.is_alive, not _is_unproven(record)
    # A command that was delayed may still begin a run that the master has given up.
    if reported <= known and not record.is_presumed and record.phase is not Phase.CANCELLED:
        return record
    if run.phase in ACTIVE_PHASES:
        ended_at = 0
    elif run.phase is record.phase:
        ended_at = record.ended_at
    elif run.phase is Phase.STOPPED_LOCALLY:
        # The limit keeps a clock that is ahead from overriding starts that come later.
        ended_at = min(run.stopped_at, cluster.timestamp)
    else:
        ended_at = cluster.timestamp
    return replace(
        record,
        phase=run.phase,
        is_alive=run.is_alive,
        has_started=run.has_started,
        awaits_readiness=run.awaits_readiness,
        ended_at=ended_at,
        is_presumed=False,
        failures=run.failures,
        was_unhealthy=run.was_unhealthy,
    )


def _is_unproven(run: Run | RunRecord) -> bool:
    """Return whether a run has never been both RUNNING and past its readiness check."""
    return run.awaits_readiness or not run.has_started


# --- step 2: the other runs ----------------------------------------------------------------


def _unassigned_runs(
    cluster: Cluster, application: Application, slot: Slot, known: list[RunRecord]
) -> list[RunRecord]:
    """Return the runs that hosts report and the master has not recorded, if alive or newer."""
    found = []
    for name, report in slot.reports.items():
        host = cluster.host(name)
        run = report.run
        is_current = host.state is HostState.REPORTING
        if run is None or not (is_current or _is_last_report_of_start(cluster, slot, name, run)):
            continue
        on_host = [record for record in known if record.address == name]
        if any(r.incarnation == run.incarnation and r.run_id >= run.run_id for r in on_host):
            continue
        if run.is_alive or not known:
            is_newer = True
        elif known[0].address == name:
            is_newer = run.incarnation in (known[0].incarnation, host.incarnation)
        else:
            is_newer = False
        if is_newer or min(run.generation, slot.desired.generation) > known[0].generation:
            found.append(_new_record(cluster, application, slot, name, run))
    return found


def _is_last_report_of_start(cluster: Cluster, slot: Slot, host: str, run: Run) -> bool:
    """Return whether a host that is gone has reported a manual start that no master has recorded.

    The desired state has that start, so without its run the program would start once more.
    """
    is_same_start = run.generation == slot.desired.start.timestamp
    return cluster.host(host).is_gone and is_same_start and unreported_start(slot) == host


def _new_record(
    cluster: Cluster, application: Application, slot: Slot, host: str, run: Run
) -> RunRecord:
    generation = min(run.generation, slot.desired.generation)
    round_ = application.record.round
    if run.origin is Origin.MASTER:
        cause = slot.desired.start
        round_ = min(run.round, round_) if slot.assignment is not None else round_
    else:
        kind = CauseKind.MANUAL_START if run.origin is Origin.MANUAL else CauseKind.AUTOSTART
        timestamp = min(run.generation, cluster.timestamp) or cluster.timestamp
        cause = Cause(timestamp, kind, address=host)
        # An unmanaged program has no slot until a request, so its first run precedes that request.
        is_new = application.is_managed or slot.assignment is not None
        generation = (generation or slot.desired.generation) if is_new else 0
    record = RunRecord(host, run.incarnation, run.run_id, generation, round_, cause)
    by_master = run.origin is Origin.MASTER and slot.run and not _is_local_duplicate(slot.run, run)
    missed_rule = run.origin is Origin.AUTOSTART and slot.run and slot.rule.has_failover
    if by_master or missed_rule:  # started by another master, or before its host had the rule
        # The exception is an operator's start on one host, which earlier rules allowed.
        record = replace(record, is_replaced=not generation < run.generation < cluster.rules_at)
    record = _with_status(cluster, with_self_fence(cluster, slot, record, run.self_fence_s), run)
    return _update(cluster, slot, record)


def _is_local_duplicate(assigned: RunRecord, run: Run) -> bool:
    """Return whether the assigned run may have been started locally while `run` was alive.

    A run with the generation of a manual start was started later, as its replacement.
    """
    cause = assigned.cause
    is_manual = cause.kind is CauseKind.MANUAL_START and run.generation < cause.timestamp
    return is_manual or cause.kind is CauseKind.AUTOSTART


def with_self_fence(cluster: Cluster, slot: Slot, run: RunRecord, self_fence_s: int) -> RunRecord:
    """Copy the `self_fence` and stop timeouts into a run's record, unless `self_fence_s` is 0."""
    host = cluster.host(run.address)
    is_guarded = host.has_guard and host.incarnation == run.incarnation
    stop_wait_s = 0 if is_guarded else slot.stop_wait_s
    return replace(run, self_fence_s=self_fence_s, stop_wait_s=stop_wait_s) if self_fence_s else run


def _adopt(
    application: Application,
    slot: Slot,
    assignment: Assignment,
    updated: list[RunRecord],
    found: list[RunRecord],
) -> Assignment:
    """Choose the primary one among a program's running copies, and return the new assignment."""
    assigned, *others = updated
    candidates = [run for run in (*others, *found) if run.is_active]
    if is_stopped_by_operator(slot, assignment.run):
        # An `autostart` does not end the stop, not even once the master has stopped that run.
        found = [run for run in found if run.cause.kind is not CauseKind.AUTOSTART]
        candidates = [run for run in candidates if run.cause.kind is CauseKind.MANUAL_START]
    elif assigned.is_active:
        move = slot.desired.move
        is_moved = is_moved_away(slot, assigned)
        candidates = [run for run in candidates if is_moved and run.address == move.address]
    elif assigned.phase is Phase.COMPLETED and not is_superseded(application, slot, assigned):
        # An old copy of a job that has completed elsewhere does not make the job unfinished.
        candidates = [run for run in candidates if run in found or not slot.rule.wait_exit]
    if not candidates and not assigned.is_alive:
        candidates = [run for run in found if not run.is_active]
    # With a lower generation, such a run would be displaced again by its ended replacement.
    candidates = [
        replace(run, generation=slot.desired.generation)
        for run in others
        if _is_replaced_by_local_stop(slot, assignment, run)
    ] or candidates
    if candidates:
        run = max(candidates, key=lambda each: each.generation)
        if run.generation > assigned.generation:
            assignment = _without_failures(assignment)
        is_retry = run.is_retry or (assignment.run.is_retry and not assigned.has_started)
        run = replace(run, is_replaced=False, replaced_after_ms=0, is_retry=is_retry)
        return replace(assignment, run=run, failed_hosts=(), halted_at=0)
    return assignment if assigned is assignment.run else replace(assignment, run=assigned)


def as_replaced(cluster: Cluster, run: RunRecord) -> RunRecord:
    """Mark a lost run as replaced, and record for how long its host has been silent."""
    contact_s = cluster.host(run.address).contact_s
    if run.is_replaced or contact_s is None:
        return replace(run, is_replaced=True)
    silent_ms = max(1, round((cluster.now_s - contact_s) * 1000))
    return replace(run, is_replaced=True, replaced_after_ms=silent_ms)


def _is_replaced_by_local_stop(slot: Slot, previous: Assignment, run: RunRecord) -> bool:
    """Return whether an operator stopped a run before the master replaced it as lost.

    A later stop ends only the old copy. The host and the master have each measured the time from
    their last contact, so their clocks need not agree.
    """
    old = next((each for each in previous.others if is_same_run(each, run)), None)
    if not (old and old.is_presumed) or run.is_presumed or not is_stopped_by_operator(slot, run):
        return False
    reported = slot.reported(run)
    return not (reported and 0 < old.replaced_after_ms < reported.silent_ms)


def _satisfy_commands(application: Application, slot: Slot, run: RunRecord) -> RunRecord:
    """Mark a run as up to date if the latest commands do not require restarting it.

    The run of a disabled program is kept even after a restart command, because it could not be
    started again.
    """
    desired = slot.desired
    if not run.is_active or desired.is_stopped:
        return run
    is_outdated = is_superseded(application, slot, run) or is_moved_away(slot, run)
    if is_outdated and not desired.is_disabled:
        return run
    current = max(run.generation, desired.generation), application.record.round
    if current == (run.generation, run.round):
        return run
    return replace(run, generation=current[0], round=current[1])


def is_same_run(one: RunRecord, other: RunRecord) -> bool:
    """Return whether two records describe the same run."""
    is_same_supervisord = one.address == other.address and one.incarnation == other.incarnation
    return is_same_supervisord and one.run_id == other.run_id
