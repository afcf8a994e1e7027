"""Describes scheduled jobs, and finds those that need an operator's attention."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from supvisors.core.findings import Finding, ProblemCause, action
from supvisors.core.protocol.records import JobResult
from supvisors.core.view import JobStatus
from supvisors.domain.model import HealthLevel
from supvisors.domain.notice import Notice
from supvisors.domain.schedule import time_text

#: A last due time that is further in the future than this was recorded with a wrong clock.
CLOCK_ERROR_MAX_S: Final = 3600

_ENDINGS: Final = {JobResult.STOPPED: "was stopped", JobResult.INTERRUPTED: "was interrupted"}


def describe_job(status: JobStatus) -> str:
    """Return a job's last result and its next time."""
    next_run = f"the next run is at {time_text(status.next_s)}"
    skipped = f" ({status.record.skipped} skipped so far)" if status.record.skipped else ""
    return f"{_last_run(status)}; {next_run if status.next_s else 'it is suspended'}{skipped}"


def _last_run(status: JobStatus) -> str:
    job = status.record
    if not job.result:
        return "no run has ended yet"
    ending = _ENDINGS.get(job.result, job.result.value)
    error = f" ({status.error})" if status.error else ""
    return f"its last run {ending} on {job.address} at {time_text(job.ended_s)}{error}"


def job_findings(jobs: Iterable[JobStatus], now_s: int) -> Iterator[Finding]:
    """Yield a finding for each job that has failed since its last success, or that cannot run."""
    for status in (each for each in jobs if each.next_s):
        name = status.record.namespec
        if status.record.has_failed:
            reason = _last_run(status)
            hint = f"see 'supvisors tail {name}'; 'supvisors start {name}' runs it now"
            warning = Notice("job_failed", f"the scheduled job {name} has failed: {reason}", hint)
        elif status.record.due_s > now_s + CLOCK_ERROR_MAX_S:
            reason = f"a clock was set back, so it does not run before {time_text(status.next_s)}"
            hint = "correct the clocks. If they are right now, change the schedule to reset it"
            warning = Notice("job_delayed", f"{name} is delayed: {reason}", hint)
        else:
            continue

        yield Finding(
            warning,
            ProblemCause.PROCESS_FAILED,
            f"process:{name}",
            f"{name} has not run as scheduled",
            reason,
            HealthLevel.DEGRADED,
            (action(f"Run {name} now", "start_programs", name=name),),
        )
