"""The explanation and the hint of each status, as templates."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from supvisors.core import rejections
from supvisors.core.reconciler.model import PENDING_MAX, PENDING_PER_HOST_MAX, Reason, State, Status
from supvisors.core.reconciler.status import START_TIMEOUT_S

START: Final = "run 'supvisors start {name}' to start it"
ERRORS: Final = "run 'supvisors tail {name} --stderr --host {host}' to see its errors"
PLACES: Final = "run 'supvisors why {name} --verbose' to see where it may run"
RECOVER: Final = "bring {subject} back, or run 'supvisors start {name}' to start it elsewhere"
_RETRY: Final = ERRORS + ", then 'supvisors start {name}'"
_WHY: Final = "run 'supvisors why {subject}'"
_AGENT: Final = "check that supervisord and its agent are running on {subject}"
_MEET: Final = rejections.meet_requirement("{subject}")
_KEEPS_TRYING: Final = (
    f"{ERRORS}. Once it is fixed, it starts by itself. 'supvisors start {{name}}' tries at once, "
    "and 'supvisors stop {name}' ends the attempts"
)
#: How to end the run of the scheduled job `subject` without losing its later runs.
STOP_JOB: Final = (
    "to end it now, run 'supvisors stop {subject}', and then 'supvisors start {application}' to "
    "resume its schedule"
)

#: For each status, the deciding fact and how to change it, if an operator may have to.
TEXTS: Final[Mapping[tuple[State, Reason], tuple[str, str]]] = {
    (State.STOPPED, Reason.NONE): ("it was stopped ({cause})", START),
    (State.STOPPED, Reason.NOT_REQUESTED): ("it was not started, because {not_automatic}", START),
    (State.STOPPED, Reason.SURPLUS): (
        "it is above the count of its program ({cause})",
        "raise the count with 'supvisors scale {subject} N'",
    ),
    (State.STOPPED, Reason.HALTED): (
        "the failure of {subject} stopped the application",
        "fix {subject}, then run 'supvisors start {application}'",
    ),
    (State.STOPPED_BY_OPERATOR, Reason.NONE): ("it was stopped on {host} ({cause})", START),
    (State.DISABLED, Reason.NONE): ("it is disabled ({cause})", "run 'supvisors enable {name}'"),
    (State.ABSENT, Reason.HOST_UNREACHABLE): ("its host {subject} is not available", _AGENT),
    (State.ABSENT, Reason.HOST_DRAINED): (
        "its host {subject} is drained",
        "run 'supvisors undrain {subject}'",
    ),
    (State.ABSENT, Reason.HOST_JOINED_LATE): (
        "{subject} joined after the application had started, and a wait_exit job does not run then",
        "run 'supvisors start {name} --host {subject}'",
    ),
    (State.ABSENT, Reason.PROGRAM_REMOVED): (
        "the program was removed from {subject}",
        "add it to Supervisor's configuration and run 'supervisorctl update'",
    ),
    (State.READY, Reason.NONE): ("it was started on {host} ({cause})", ""),
    (State.READY, Reason.COMPLETED): ("it has completed on {subject}", ""),
    (State.READY, Reason.NO_HOST_FITS): (
        "it keeps running on {host} despite '{cause}', because {no_host}",
        PLACES,
    ),
    (State.READY, Reason.OTHER_DISABLED): (
        "it keeps running on {host} despite '{cause}', because its application moves only as a "
        "whole, and {subject} is disabled",
        "run 'supvisors enable {subject}'",
    ),
    (State.READY, Reason.ROLLING_RESTART_FAILED): (
        "it was not restarted on {host}, because {subject} failed in the rolling restart",
        "fix {subject}, then repeat the rolling restart",
    ),
    (State.READY, Reason.REQUIREMENT): (
        "it keeps running on {host} despite '{cause}' until it can start again: it requires "
        "{subject}, which {entry}",
        _MEET,
    ),
    (State.OUTDATED, Reason.REQUIREMENT): (
        "it keeps running on {host} until it can start again: it requires {subject}, which {entry}",
        _WHY,
    ),
    (State.OUTDATED, Reason.NONE): ("it runs on {host} until its turn comes ({cause})", ""),
    (State.OUTDATED, Reason.APPLICATION_MOVES): (
        "it runs on {host} until its whole application moves ({cause})",
        "",
    ),
    (State.OUTDATED, Reason.RUNNING_JOB): (
        "it runs on {host} until the scheduled job {subject} has ended ({cause})",
        STOP_JOB,
    ),
    (State.OUTDATED, Reason.HOST_UNREACHABLE): (
        "it keeps running on {host} until {subject} reports ({cause})",
        _AGENT,
    ),
    (State.FAILED, Reason.CRASHED): (
        "it crashed on {subject}, and is not restarted {policy}",
        _RETRY,
    ),
    (State.FAILED, Reason.HOST_LOST): (
        "its host {subject} was lost, and it is not moved {policy}",
        RECOVER,
    ),
    (State.FAILED, Reason.STOPPED_UNTRUSTED): (
        "it was stopped on {subject} through an HTTP server that may not control the cluster, so "
        "it starts again when that supervisord does",
        "run 'supvisors start {name}' to start it now, or 'supvisors stop {name}' to keep it down",
    ),
    (State.FAILED, Reason.HOST_SHUT_DOWN): (
        "the supervisord of {subject} was shut down, and it is not moved {policy}",
        RECOVER,
    ),
    (State.FAILED, Reason.BACK_OFF): (
        "{last_failure}, and the next attempt is due {next_attempt}",
        _KEEPS_TRYING,
    ),
    (State.FAILED, Reason.RETRYING): (
        "{last_failure}, and an attempt is in progress on {subject}",
        _KEEPS_TRYING,
    ),
    (State.FAILED, Reason.HOST_UNREACHABLE): (
        "it is not started elsewhere, because {subject} does not report and may still run it",
        _AGENT,
    ),
    (State.FAILED, Reason.AGENT_DOWN): (
        "it has failed on {subject}, and is retried there when the agent of that host is back",
        _AGENT,
    ),
    (State.FAILED, Reason.START_FAILED): ("it does not start on {failures}", _RETRY),
    (State.FAILED, Reason.NOT_READY): (
        "it keeps running on {subject}, but {missed}",
        ERRORS + ". Fix the program and run 'supvisors restart {name}', or raise 'within' if it "
        "needs more time",
    ),
    (State.FAILED, Reason.RESTART_LIMIT): (
        "{last_failure}, and is given up because its restart_limit is {restart_limit}",
        _RETRY,
    ),
    (State.FAILED, Reason.START_OVERDUE): (
        f"{{subject}} has not confirmed its start within {START_TIMEOUT_S:.0f} s and may be "
        "running it, so it is not started elsewhere",
        _AGENT,
    ),
    (State.FAILED, Reason.STOP_OVERDUE): (
        "it has not stopped on {subject} within its stopwaitsecs ({cause})",
        _AGENT + ", and whether the process hangs",
    ),
    (State.UNSCHEDULABLE, Reason.NO_HOST_FITS): ("{no_host}", PLACES),
    (State.BLOCKED, Reason.EARLIER_PROGRAM): (
        "it waits for {subject}, which is {blocker}",
        _WHY + "; the application continues once that program has started",
    ),
    (State.BLOCKED, Reason.REQUIREMENT): (
        "it requires {subject}, which {entry}, and starts as soon as that is ready",
        _MEET,
    ),
    (State.STOPPING, Reason.NONE): ("it is being stopped in stop_sequence order ({cause})", ""),
    (State.RELOCATING, Reason.NONE): ("it is stopping on {host} ({cause})", ""),
    (State.RELOCATING, Reason.HOST_SHUT_DOWN): (
        "its supervisord on {subject} is shutting down",
        "",
    ),
    (State.WAITING, Reason.HOST_UNREACHABLE): ("it waits for {subject} to report", _AGENT),
    (State.WAITING, Reason.FENCING): (
        "it can start elsewhere{countdown} when the copy on {subject} must have stopped itself",
        _AGENT,
    ),
    (State.WAITING, Reason.UPDATE_IN_PROGRESS): ("it waits for an update on {subject}", ""),
    (State.WAITING, Reason.START_REJECTED): ("it will be started again in a moment ({cause})", ""),
    (State.WAITING, Reason.APPLICATION_RESTARTS): (
        "its application will be restarted {policy}",
        "",
    ),
    (State.WAITING, Reason.EARLIER_PROGRAM): (
        "it waits for {subject}, which comes earlier in the start sequence",
        _WHY,
    ),
    (State.WAITING, Reason.EARLIER_APPLICATION): (
        "it waits for the application {subject}, which has a lower start_sequence",
        _WHY,
    ),
    (State.WAITING, Reason.REQUIREMENT): ("it requires {subject}, which {entry}", _WHY),
    (State.WAITING, Reason.REQUIREMENT_MOVES): (
        "it requires {subject}, and starts when that has moved ({cause})",
        _WHY,
    ),
    (State.WAITING, Reason.PROGRAM_STOPPING): ("it waits for {subject} to stop", _WHY),
    (State.STARTABLE, Reason.NONE): ("it is due to start ({cause})", ""),
    (State.STARTABLE, Reason.THROTTLED): (
        f"it is queued, because at most {PENDING_MAX} starts may be unconfirmed at a time, and "
        f"{PENDING_PER_HOST_MAX} on one host",
        "",
    ),
    (State.STARTING, Reason.NONE): ("it is starting on {host}{until} ({cause})", ""),
}


def templates(status: Status) -> tuple[str, str]:
    """Return the explanation and the hint of a status."""
    # A missing text must not end the agent, which explains failures while it handles them.
    names = f"it is {status.state} {status.reason}".rstrip().replace("_", " ")
    return TEXTS.get((status.state, status.reason), (names, ""))
