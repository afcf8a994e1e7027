"""Turns the due times of scheduled jobs into starts, and records their results.

One record of the table holds both the last due time and the start for it. A new master, or one
whose clock was set back, therefore continues after that time.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice, takewhile
from typing import Final

from supvisors.core.clock import NS_PER_S
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.control_loop.jobs import is_due, is_requested, was_made, was_rejected
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.outbox import Outbox
from supvisors.core.protocol.records import (
    NO_CAUSE,
    Cause,
    CauseKind,
    JobRecord,
    JobResult,
    Key,
    RunRecord,
)
from supvisors.core.reconciler.loaded_rules import loaded_schedule
from supvisors.core.reconciler.model import IN_PROGRESS, Slot, SlotOutcome, State
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared
from supvisors.core.view import JobStatus
from supvisors.domain.immutable import replace
from supvisors.domain.model import application_of
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import Phase
from supvisors.domain.schedule import due_times_s, is_valid_schedule, next_due_s, time_text

#: After a long outage, one tick examines at most this many due times of a job.
TIMES_PER_TICK_MAX: Final = 2000
#: A due time that falls into a stop shorter than this, as in a deployment, is made up afterwards.
SHORT_STOP_S: Final = 600
#: A run that would begin later than this after its due time is one that is being made up.
ON_TIME_S: Final = 5

_RESULTS: Final = {
    Phase.COMPLETED: JobResult.SUCCEEDED,
    Phase.CRASHED: JobResult.FAILED,
    Phase.START_FAILED: JobResult.FAILED,
    Phase.STOPPED_BY_COMMAND: JobResult.STOPPED,
    Phase.STOPPED_LOCALLY: JobResult.STOPPED,
    Phase.STOPPED_UNTRUSTED: JobResult.STOPPED,
}
_STOPPED: Final = (State.STOPPED, State.STOPPED_BY_OPERATOR)


class Scheduler:
    """Tracks the scheduled jobs on every director, and advances them on the master."""

    def __init__(
        self, shared: Shared, table: Table, desired: DesiredStates, slots: Slots, loop: ControlLoop
    ) -> None:
        self._desired = desired
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._table = table
        self._slots = slots
        self._loop = loop
        self._keys: set[Key] = set()

    def update(self, changed: Iterable[SlotOutcome]) -> None:
        """Find the scheduled jobs among changed or removed slots."""
        for slot in (each.slot for each in changed):
            if slot.rule.schedule and self._loop.get(slot.key) is not None:
                self._keys.add(slot.key)
            else:
                self._keys.discard(slot.key)

    def statuses(self) -> tuple[JobStatus, ...]:
        """Return the status of each job, sorted by namespec."""
        return tuple(map(self._status, self.jobs()))

    def _status(self, slot: Slot) -> JobStatus:
        job = self._slots.record(application_of(slot.namespec)).job(slot.namespec)

        next_s = 0
        if job.due_s and not self.is_suspended(slot):
            handled_s = max(job.due_s, self._desired.scheduled_until_s(slot.namespec))
            next_s = next_due_s(slot.rule.schedule, slot.rule.timezone, handled_s)

        error = ""
        if slot.run and job.result is JobResult.FAILED and (reported := slot.reported(slot.run)):
            error = reported.error

        overdue = (run.address for run in slot.live_runs if _identity(run) == job.overdue_run)
        return JobStatus(job, next_s, error, overdue_on=next(overdue, ""))

    def advance(self) -> None:
        """As the master, record the runs that have ended, and request those that are due."""
        now_s = self._clock.wall_ns // NS_PER_S
        slots = self.jobs()
        names = {slot.namespec for slot in slots}
        for slot in slots:
            record = self._slots.record(application_of(slot.namespec))
            before = record.job(slot.namespec)
            job = self._with_result(before, slot, now_s)
            job = self._with_stop(job, slot, now_s)
            job = self._with_due_times(job, slot, now_s)
            if job != before:
                others = (each for each in record.jobs if each is not before)
                kept = tuple(each for each in others if each.namespec in names)
                self._table.write(replace(record, jobs=(*kept, job)))
                self._loop.mark(slot.key)

    def jobs(self) -> list[Slot]:
        """Return the jobs that have a host, sorted by namespec."""
        outcomes = filter(None, map(self._loop.get, sorted(self._keys)))
        slots = (each.slot for each in outcomes if each.slot.candidates or each.slot.live_runs)
        return list(map(self._with_loaded_schedule, slots))

    def _with_loaded_schedule(self, slot: Slot) -> Slot:
        """Return a job with the schedule that its host has loaded, if that one is valid."""
        if not slot.other_rules:
            return slot
        loaded = loaded_schedule(self._slots.cluster(may_act=False), slot)
        if loaded is None or not is_valid_schedule(*loaded):
            return slot
        schedule, timezone = loaded
        return replace(slot, rule=replace(slot.rule, schedule=schedule, timezone=timezone))

    def is_suspended(self, slot: Slot) -> bool:
        """Return whether an operator has stopped, disabled or scaled away a job."""
        return self._is_stopped(slot) or _is_switched_off(slot)

    def _is_stopped(self, slot: Slot) -> bool:
        """Return whether an operator has stopped a job, or all services of its application."""
        members = self._loop.samples(application_of(slot.namespec))
        services = [o for o in members if o.slot.rule.keeps_running and not o.slot.completed_run]
        is_stopped = bool(services) and all(each.status.state in _STOPPED for each in services)
        return is_stopped or slot.desired.is_stopped

    def _is_application_starting(self, slot: Slot) -> bool:
        """Return whether a required program of a job's colocated application is on its way."""
        for outcome in self._loop.samples(application_of(slot.namespec)):
            is_starting = outcome.status.state in IN_PROGRESS and not outcome.status.is_ending
            if is_starting and outcome.slot.rule.required and outcome.slot.home is not None:
                return True
        return False

    def _with_result(self, job: JobRecord, slot: Slot, now_s: int) -> JobRecord:
        run = slot.run
        if run is None or run.is_alive or was_rejected(self._slots.cluster(may_act=True), slot):
            return job

        # A lost host can return with the real result.
        ended = f"{_identity(run)} {run.is_presumed}"
        if ended == job.ended_run or not job.due_s:  # the first may date from another rule
            return replace(job, ended_run=ended)

        result = _RESULTS.get(run.phase, JobResult.INTERRUPTED)
        has_failed = result is not JobResult.SUCCEEDED
        if has_failed:
            facts = ("process", job.namespec), ("address", run.address), ("result", result.value)
            self._outbox.note("a scheduled job has failed", *facts, level="warn", code="job_failed")

        return replace(
            job,
            ended_run=ended,
            result=result,
            address=run.address,
            ended_s=now_s,
            has_failed=has_failed,
        )

    def _with_stop(self, job: JobRecord, slot: Slot, now_s: int) -> JobRecord:
        """Record the beginning or the end of a stop. Its due times are left for that end."""
        cluster = self._slots.cluster(may_act=True)

        if self._is_stopped(slot):
            # The stop has overtaken the start for the last due time, which thus falls into it.
            is_latest = job.start.timestamp > 0 and job.start.count == job.due_s
            if is_latest and not was_made(cluster, slot, job.start):
                job = replace(job, start=NO_CAUSE, due_s=job.due_s - 1)
            return replace(job, stopped_s=job.stopped_s or now_s)

        if not job.stopped_s:
            return job

        # Nothing is made up after a long stop, or if an operator has run the job instead.
        is_long = now_s - job.stopped_s >= SHORT_STOP_S
        if is_long or is_requested(cluster, slot) or _has_run_by_command(job, slot):
            job = replace(job, due_s=max(job.due_s, now_s))
        return replace(job, stopped_s=0)

    def _with_due_times(self, job: JobRecord, slot: Slot, now_s: int) -> JobRecord:
        rule = slot.rule

        # A new or changed schedule counts from now.
        if job.schedule != (schedule := f"{rule.schedule} {rule.timezone}"):
            return replace(job, schedule=schedule, due_s=now_s)

        if not 0 < next_due_s(rule.schedule, rule.timezone, job.due_s) <= now_s:
            return job
        if _is_switched_off(slot):
            return replace(job, due_s=now_s)
        if job.stopped_s:
            return job

        passed_s = passed_times_s(rule, job.due_s, now_s)
        *missed_s, latest_s = passed_s

        if len(passed_s) == TIMES_PER_TICK_MAX:
            return self._skip(replace(job, due_s=missed_s[-1]), missed_s, "a later one is due")

        # A run that is made up after a boot or a deployment would always find the database of its
        # application still starting. It is late anyway, so it waits, at most until the next is due.
        if now_s - latest_s > ON_TIME_S and self._is_application_starting(slot):
            return job

        job = replace(job, due_s=latest_s)
        if slot.live_runs:
            job = replace(job, overdue_run=_identity(slot.live_runs[0]))
            return self._skip(job, passed_s, "the previous run has not ended")
        if is_due(self._slots.cluster(may_act=True), slot, job.start):
            missed_s.insert(0, job.start.count)

        # A start counts only if its timestamp follows the end of the last run.
        ended_at = slot.assignment.timestamp if slot.assignment else 0
        timestamp = max(slot.desired.timestamp, ended_at) + 1
        job = replace(job, start=Cause(timestamp, CauseKind.SCHEDULE, count=latest_s))
        return self._skip(job, missed_s, "a later one is due")

    def _skip(self, job: JobRecord, times_s: list[int], why: str) -> JobRecord:
        if times_s:
            note_skipped(self._outbox, job.namespec, times_s, why)
        return replace(job, skipped=job.skipped + len(times_s))


def passed_times_s(rule: ProcessRule, after_s: int, now_s: int) -> list[int]:
    """Return a job's due times after `after_s` that have passed, or the first of very many."""
    times_s = due_times_s(rule.schedule, rule.timezone, after_s)
    return list(takewhile(lambda s: s <= now_s, islice(times_s, TIMES_PER_TICK_MAX)))


def note_skipped(outbox: Outbox, namespec: str, times_s: list[int], why: str) -> None:
    """Log that a job does not run at these due times."""
    outbox.note(
        "runs of a scheduled job were skipped",
        ("process", namespec),
        ("count", len(times_s)),
        ("first", time_text(times_s[0])),
        ("why", why),
        level="warn",
        code="job_skipped",
    )


def _identity(run: RunRecord) -> str:
    return f"{run.address} {run.incarnation} {run.run_id}"


def _is_switched_off(slot: Slot) -> bool:
    """Return whether a job is disabled or scaled away. Unlike a stop, that drops its due times."""
    return slot.desired.is_disabled or slot.desired.is_surplus


def _has_run_by_command(job: JobRecord, slot: Slot) -> bool:
    """Return whether an operator's run of a job continues, or has ended after its next due time."""
    run = slot.run
    if run is None or run.cause.kind is CauseKind.SCHEDULE:
        return False
    if run.is_active:
        return True

    has_finished = job.result in (JobResult.SUCCEEDED, JobResult.FAILED)
    missed_s = next_due_s(slot.rule.schedule, slot.rule.timezone, job.due_s)
    return has_finished and job.ended_s >= missed_s
