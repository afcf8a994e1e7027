"""Measures for how long a program has kept failing on its host, for the option `move_after`.

Most failures would happen on any host, as with bad code or an outage of another system. A program
that has worked on its host is therefore retried there until its failing time reaches `move_after`.

Terms:

    worked        It has been ready on a host, and has passed its liveness check there if it has
                  one. At its very first start, being ready is enough. A job has to complete.
    uptime        For how long a program has been ready since its last failure on this host.
                  Expected exits and restarts for `memory_limit` are no failures.
    proof time    The uptime after which it has recovered from a failure.
    failing time  The time since its first failure on this host, without each uptime that has
                  reached the proof time. Ten minutes of uptime, or another host, clear it.
    excuse        A pause, an unfinished update or the stop of a required program. While it lasts,
                  the failing time is 0. Afterwards the program gets another attempt in place.

Both times are stored in the assignment as durations up to its last change, so a new master
continues them. A decision uses only the stored failing time, and is therefore made at a failure.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from supvisors.core.protocol.records import Assignment, RunRecord
from supvisors.core.reconciler.model import Cluster, Slot, StayReason
from supvisors.core.reconciler.returns import is_arriving
from supvisors.core.reconciler.runs import is_same_run, is_stopped, is_stopped_by_operator
from supvisors.domain.immutable import replace
from supvisors.domain.rules import START_ALLOWANCE_S
from supvisors.domain.runs import STABLE_S, Phase

#: The proof time of a program without a liveness check.
PROVEN_AFTER_S: Final = 30
#: At most this much of the time between two attempts counts, which is the longest back-off. A
#: program that waits an hour for a requirement has not been failing for that hour.
BETWEEN_ATTEMPTS_MAX_S: Final = 30


# --- questions -----------------------------------------------------------------------------


def reason_to_wait(slot: Slot) -> StayReason | None:
    """Return why a program that has failed must not leave its host for that yet, or None."""
    assignment = slot.assignment
    if assignment is None or not has_recent_failure(slot):
        return None

    if assignment.is_excused:
        return slot.excuse or StayReason.NOT_TRIED_AGAIN
    if is_arriving(slot, assignment.run):
        return None
    if slot.rule.move_after is None:
        return StayReason.NEVER

    # After a failover, the first standby may be unable to run it. It has no data there to lose.
    if assignment.worked_on != assignment.run.address:
        return None
    return StayReason.WAITING if assignment.failing_ms < 1000 * slot.rule.move_after else None


def wait_end_s(slot: Slot) -> float | None:
    """Return when the wait of a program that stays down would be over, or None for never."""
    if slot.rule.move_after is None or slot.assignment is None:
        return None
    return slot.changed_s + slot.rule.move_after - slot.assignment.failing_ms / 1000


def has_recent_failure(slot: Slot) -> bool:
    """Return whether a program has failed on its host, and has not been stable there since."""
    assignment = slot.assignment
    if assignment is None or not _is_measured(slot):
        return False
    return assignment.failed_at > 0 or assignment.is_excused


def has_waited(slot: Slot) -> bool:
    """Return whether a program has a wait above 0, and has kept failing for that long."""
    wait_s = slot.rule.move_after
    if not wait_s or slot.assignment is None:
        return False
    return slot.assignment.failing_ms >= 1000 * wait_s


def failing_s(cluster: Cluster, slot: Slot) -> float:
    """Return the failing time that a program would have if it failed now, for messages."""
    if slot.assignment is None:
        return 0.0
    current = _with_elapsed_time(cluster, slot, slot.assignment, ends_gap=True)
    return _after_failure(slot, current).failing_ms / 1000


def works(slot: Slot) -> bool:
    """Return whether a program's run has been ready, and has no failed process at present."""
    run = slot.active_run
    return run is not None and slot.is_ready(run) and not run.is_failing


def proof_time_s(slot: Slot) -> int:
    """Return for how long a program must work, which gives its liveness check the time to fail."""
    check = slot.rule.liveness
    if check is None:
        return PROVEN_AFTER_S

    attempts_s = check.failures * (check.period_s + check.timeout_s)
    return min(PROVEN_AFTER_S + (check.within_s or START_ALLOWANCE_S) + attempts_s, int(STABLE_S))


def has_proved_itself(cluster: Cluster, slot: Slot) -> bool:
    """Return whether a program works, and its uptime has reached the proof time."""
    return works(slot) and cluster.now_s >= slot.working_since_s + proof_time_s(slot)


def uptime_due_s(slot: Slot) -> float | None:
    """Return when the uptime of a program that works next changes its assignment, or None."""
    assignment = slot.assignment
    if assignment is None or not _is_measured(slot) or not works(slot):
        return None

    if assignment.worked_on != assignment.run.address or assignment.is_excused:
        return slot.working_since_s + proof_time_s(slot)
    has_failures = assignment.failed_at or assignment.failed_hosts
    return slot.working_since_s + STABLE_S if has_failures else None


def _is_measured(slot: Slot) -> bool:
    # A replica never leaves its host. A pause hides the failure strategy until it ends.
    return not slot.replica and (slot.rule.is_restarted or slot.desired.is_paused)


def _is_failing(slot: Slot, run: RunRecord) -> bool:
    has_missed_deadline = run.was_late and not slot.is_ready(run)
    return run.is_failing or has_missed_deadline or run.phase in (Phase.CRASHED, Phase.START_FAILED)


# --- when the assignment changes -----------------------------------------------------------


def with_times(cluster: Cluster, slot: Slot, changed: Assignment) -> Assignment:
    """Return the assignment that replaces that of a slot, with its times brought up to now."""
    if not _is_measured(slot):
        return changed

    run = changed.run
    times = _unmeasured(changed)
    has_failed_meanwhile = False

    if (before := slot.assignment) is not None:
        is_new_run = not is_same_run(before.run, run)
        times = _with_elapsed_time(cluster, slot, before, ends_gap=is_new_run)
        if works(slot):
            times = _after_uptime(cluster, slot, times)

        # It has recovered from an outage, so a single later crash does not continue those retries.
        if run.is_retry and not is_new_run and has_proved_itself(cluster, slot):
            changed = replace(changed, run=replace(run, is_retry=False))

        if run.address != before.run.address:
            times = replace(_unmeasured(changed), worked_on=times.worked_on)
        elif is_new_run:
            times = replace(times, is_excused=times.is_excused and slot.excuse is not None)
        else:
            # The host may have restarted the process before the master received the report.
            has_failed_meanwhile = run.failures > before.run.failures

    changed = _with_times_of(changed, times)
    return _with_result(cluster, slot, changed, has_failed_meanwhile=has_failed_meanwhile)


def _unmeasured(assignment: Assignment) -> Assignment:
    return Assignment(assignment.namespec, assignment.replica, assignment.run)


def _with_times_of(assignment: Assignment, source: Assignment) -> Assignment:
    return replace(
        assignment,
        worked_on=source.worked_on,
        failed_at=source.failed_at,
        failing_ms=source.failing_ms,
        working_ms=source.working_ms,
        is_excused=source.is_excused,
    )


def _with_elapsed_time(
    cluster: Cluster, slot: Slot, assignment: Assignment, *, ends_gap: bool
) -> Assignment:
    """Add the time since the last change of a slot's assignment to one of its two durations."""
    elapsed_ms = round(1000 * max(0.0, cluster.now_s - slot.changed_s))
    if works(slot):
        return replace(assignment, working_ms=assignment.working_ms + elapsed_ms)

    # It is only between two processes that work, as after an expected exit or a restart.
    if assignment.working_ms or not assignment.failed_at:
        return assignment

    # While the master had no quorum, the program was suspended or could not be started.
    if cluster.quorum_since_s is not None:
        elapsed_ms = min(elapsed_ms, round(1000 * (cluster.now_s - cluster.quorum_since_s)))
    if not assignment.run.is_alive:
        elapsed_ms = min(elapsed_ms, 1000 * BETWEEN_ATTEMPTS_MAX_S) if ends_gap else 0
    return replace(assignment, failing_ms=assignment.failing_ms + elapsed_ms)


def _after_uptime(cluster: Cluster, slot: Slot, assignment: Assignment) -> Assignment:
    """Record what follows from the uptime of a slot that has worked until now."""
    if cluster.now_s >= slot.working_since_s + STABLE_S:
        assignment = replace(assignment, failed_at=0, failing_ms=0, failed_hosts=())
    if has_proved_itself(cluster, slot):
        assignment = replace(assignment, worked_on=assignment.run.address, is_excused=False)
    return assignment


def _with_result(
    cluster: Cluster, slot: Slot, assignment: Assignment, *, has_failed_meanwhile: bool = False
) -> Assignment:
    """Record what the present state of the assigned run shows: a success, a failure or both."""
    run = assignment.run

    # Its next run is a new start, and does not replace a process that has worked.
    if slot.is_exit_final and run.phase in (Phase.COMPLETED, Phase.CRASHED):
        return _with_times_of(assignment, _unmeasured(assignment))
    if run.phase is Phase.COMPLETED:
        return _with_times_of(assignment, replace(_unmeasured(assignment), worked_on=run.address))

    # This also holds for a run that has failed since, as during an election.
    if assignment.worked_on != run.address and _has_worked(slot, assignment):
        assignment = replace(assignment, worked_on=run.address)

    if not has_failed_meanwhile and not _is_failing(slot, run):
        return assignment

    assignment = _after_failure(slot, assignment)
    if assignment.failed_at or assignment.is_excused:
        return assignment
    return replace(assignment, failed_at=max(1, cluster.timestamp))


def _has_worked(slot: Slot, assignment: Assignment) -> bool:
    reported = slot.reported(assignment.run)
    is_live = slot.rule.liveness is None or (reported is not None and reported.has_passed_all)
    return slot.is_ready(assignment.run) and (is_live or not assignment.worked_on)


def _after_failure(slot: Slot, assignment: Assignment) -> Assignment:
    """End the uptime. A short one between two failures becomes part of the failing time."""
    failing_ms = assignment.failing_ms
    if assignment.failed_at and assignment.working_ms < 1000 * proof_time_s(slot):
        failing_ms += assignment.working_ms
    return replace(assignment, failing_ms=failing_ms, working_ms=0)


# --- in every call -------------------------------------------------------------------------


def with_excuses(cluster: Cluster, slots: Sequence[Slot]) -> list[Slot]:
    """Return the observed slots of an application with their excuses, and their uptime applied.

    Neither counts as a change for `Slot.changed_s`, so a back-off or a probation continues.
    """
    is_required_stopped = any(slot.rule.required and is_stopped(slot) for slot in slots)

    updated = []
    for slot in slots:
        if slot.assignment is not None and _is_measured(slot):
            slot = replace(slot, excuse=_excuse(slot, is_required_stopped=is_required_stopped))

            # On another host, a record that differs from the stored one would reset `changed_s`.
            if cluster.may_act:
                slot = replace(slot, assignment=_up_to_date(cluster, slot))
        updated.append(slot)
    return updated


def _excuse(slot: Slot, *, is_required_stopped: bool) -> StayReason | None:
    if slot.desired.is_paused:
        return StayReason.PAUSED
    if slot.update:
        return StayReason.UPDATE_UNFINISHED

    # `supervisorctl restart` stops the program for a moment. A watchdog script that does so every
    # two minutes must not keep it on a faulty host.
    if slot.run is not None and is_stopped_by_operator(slot, slot.run):
        return None
    return StayReason.REQUIRED_STOPPED if is_required_stopped else None


def _up_to_date(cluster: Cluster, slot: Slot) -> Assignment | None:
    assignment = slot.assignment
    if assignment is None:
        return None

    if works(slot):
        assignment = _after_uptime(cluster, slot, assignment)

    # New rules may have made it a service since the last change.
    assignment = _with_result(cluster, slot, assignment)

    if slot.excuse is not None and assignment.failed_at:
        return replace(assignment, failed_at=0, failing_ms=0, is_excused=True)
    return assignment
