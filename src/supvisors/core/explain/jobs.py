"""Describes scheduled jobs, and finds those that need an operator's attention."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from supvisors.core.findings import Action, Finding, ProblemCause, action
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


def _short_time(time_s: int, now_s: int) -> str:
    """Format a POSIX time, without its date if that is today."""
    today = time_text(now_s).partition(" ")[0]
    return time_text(time_s).removeprefix(f"{today} ")


def job_findings(jobs: Iterable[JobStatus], now_s: int) -> Iterator[Finding]:
    """Yield a finding for each job that hangs, has failed since its last success, or cannot run."""
    for status in jobs:
        is_suspended = not status.next_s
        if not is_suspended and (finding := _finding(status, now_s)):
            yield finding


def _finding(status: JobStatus, now_s: int) -> Finding | None:
    job = status.record
    name = job.namespec
    actions: tuple[Action, ...] = (action(f"Run {name} now", "start_programs", name=name),)

    if status.overdue_on:
        title = f"{name} is still running"
        reason = f"its run on {status.overdue_on} had not ended when the next one was due"
        hint = f"see 'supvisors tail {name}'. If it hangs, 'supvisors restart {name}' runs it again"
        warning = Notice("job_overdue", f"the scheduled job {title}: {reason}", hint)
        actions = (action(f"Restart {name}", "restart_programs", name=name),)
    elif job.has_failed:
        outcome = "failed" if job.result is JobResult.FAILED else "not completed"
        title = f"{name} {_ENDINGS.get(job.result, 'failed')} at {_short_time(job.ended_s, now_s)}"
        reason = _last_run(status)
        hint = f"see 'supvisors tail {name}'; 'supvisors start {name}' runs it now"
        warning = Notice("job_failed", f"the scheduled job {name} has {outcome}: {reason}", hint)
    elif job.due_s > now_s + CLOCK_ERROR_MAX_S:
        title = f"{name} is delayed"
        reason = f"a clock was set back, so it does not run before {time_text(status.next_s)}"
        hint = "correct the clocks. If they are right now, change the schedule to reset it"
        warning = Notice("job_delayed", f"{title}: {reason}", hint)
    else:
        return None

    return Finding(
        warning,
        ProblemCause.PROCESS_FAILED,
        subject=f"process:{name}",
        title=title,
        reason=reason,
        impact=HealthLevel.DEGRADED,
        actions=actions,
    )
