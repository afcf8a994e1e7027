"""Builds the messages that explain starts, stops and program states to operators.

No decision depends on these texts.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from itertools import groupby
from typing import Final

from supvisors.core import rejections
from supvisors.core.explain import stays
from supvisors.core.explain.pauses import confirmation_hint, release_hint
from supvisors.core.protocol.records import RESTART_INTERVAL_S, Cause, CauseKind, RunRecord
from supvisors.core.reconciler.halts import CLUSTER_STRATEGIES
from supvisors.core.reconciler.model import (
    PENDING_MAX,
    PENDING_PER_HOST_MAX,
    Cluster,
    HostState,
    PermitWait,
    Reason,
    Slot,
    SlotOutcome,
    State,
    Status,
)
from supvisors.core.reconciler.placement import Obstacle, obstacle
from supvisors.core.reconciler.runs import fenced_s
from supvisors.core.reconciler.status import START_TIMEOUT_S
from supvisors.core.state.process import Process
from supvisors.domain.model import (
    NO_INDEX,
    ConciliationStrategy,
    HealthState,
    ProcessInfo,
    ProcessRule,
    RunningFailureStrategy,
    application_of,
)
from supvisors.domain.permits import Fencing
from supvisors.domain.runs import (
    BY_AUTOSTART,
    BY_COMMAND,
    CauseCode,
    Phase,
    ProcessCause,
    Run,
    StartMode,
    describe_check,
)

#: A text names at most this many hosts.
HOSTS_MAX: Final = 10

_DEFAULT_RULE: Final = ProcessRule()

#: For each cause that is not an operator's command, a sentence and the rule that applied. No
#: sentence starts with a name, because the web UI capitalises the first letter.
_EVENTS: Final[Mapping[CauseKind, tuple[str, str]]] = {
    CauseKind.NONE: ("", ""),
    CauseKind.MANUAL_START: (BY_COMMAND.text, ""),
    CauseKind.SCHEDULE: ("it was due according to its schedule", ""),
    CauseKind.MANUAL_STOP: (BY_COMMAND.text, ""),
    CauseKind.AUTOSTART: (BY_AUTOSTART.text, ""),
    CauseKind.UPDATE: ("restarted after a configuration update on {address}", ""),
    CauseKind.RULES: ("started automatically", ""),
    CauseKind.COLD_START: ("started automatically after all directors were down", ""),
    CauseKind.CRASH: ("restarted after {subject} failed on {address}", "RESTART_PROCESS"),
    CauseKind.AUTORESTART: ("restarted after {subject} exited on {address}", "autorestart"),
    CauseKind.HOST_LOST: ("host {address} stopped responding", "RESTART_PROCESS"),
    CauseKind.HOST_SHUT_DOWN: ("host {address} was shut down", "RESTART_PROCESS"),
    CauseKind.HOST_RETURNED: ("started automatically after {address} returned", ""),
    CauseKind.SUPERVISORD_DIED: ("the supervisord of {address} died", ""),
    CauseKind.SELF_FENCE: ("host {address} lost contact with the master", "self_fence"),
    CauseKind.FAILURE_RESTARTS_APPLICATION: (
        "the application restarts because {subject} failed on {address}",
        "RESTART_APPLICATION",
    ),
    CauseKind.FAILURE_STOPS_APPLICATION: (
        "the application stops because {subject} failed on {address}",
        "STOP_APPLICATION",
    ),
    CauseKind.START_FAILURE_STOPS_APPLICATION: (
        "the application stops because {subject} could not be started",
        "STOP",
    ),
    CauseKind.UPDATE_RESTARTS_APPLICATION: (
        "the application restarts after a configuration update on {address}",
        "",
    ),
    CauseKind.HOME_CHANGED: ("started automatically after the application left {address}", ""),
    CauseKind.HOME_FAILED: ("the application leaves {address}, where {subject} keeps failing", ""),
    CauseKind.CONFLICT: ("more than one host ran {subject}", ""),
    CauseKind.HOST_RECONNECTED: ("host {address} returned with a copy that had been replaced", ""),
    CauseKind.GROUP_REMOVED: ("an update has removed its group from the other hosts", ""),
    CauseKind.UPDATE_REVERTED: ("the update that had switched it on was reverted", ""),
    CauseKind.ADDRESS_TAKEN: ("{subject} holds the same floating address", ""),
    CauseKind.CLUSTER_END: ("the cluster stops because {subject} failed on {address}", ""),
}

#: The published code of each cause, except for the commands, whose code is OPERATOR.
_CODES: Final[Mapping[CauseKind, CauseCode]] = {
    CauseKind.NONE: CauseCode.NONE,
    CauseKind.CLUSTER_END: CauseCode.SHUTDOWN,
    CauseKind.AUTOSTART: CauseCode.AUTOMATIC,
    CauseKind.UPDATE: CauseCode.UPDATE,
    CauseKind.SCHEDULE: CauseCode.AUTOMATIC,
    CauseKind.RULES: CauseCode.AUTOMATIC,
    CauseKind.COLD_START: CauseCode.AUTOMATIC,
    CauseKind.CRASH: CauseCode.RECOVERY,
    CauseKind.AUTORESTART: CauseCode.RECOVERY,
    CauseKind.HOST_LOST: CauseCode.HOST_LOST,
    CauseKind.HOST_SHUT_DOWN: CauseCode.SHUTDOWN,
    CauseKind.HOST_RETURNED: CauseCode.AUTOMATIC,
    CauseKind.SUPERVISORD_DIED: CauseCode.HOST_LOST,
    CauseKind.SELF_FENCE: CauseCode.SELF_FENCE,
    CauseKind.FAILURE_RESTARTS_APPLICATION: CauseCode.RECOVERY,
    CauseKind.FAILURE_STOPS_APPLICATION: CauseCode.RECOVERY,
    CauseKind.START_FAILURE_STOPS_APPLICATION: CauseCode.RECOVERY,
    CauseKind.UPDATE_RESTARTS_APPLICATION: CauseCode.UPDATE,
    CauseKind.HOME_CHANGED: CauseCode.AUTOMATIC,
    CauseKind.HOME_FAILED: CauseCode.RECOVERY,
    CauseKind.CONFLICT: CauseCode.CONFLICT,
    CauseKind.HOST_RECONNECTED: CauseCode.CONFLICT,
    CauseKind.GROUP_REMOVED: CauseCode.UPDATE,
    CauseKind.UPDATE_REVERTED: CauseCode.UPDATE,
    CauseKind.ADDRESS_TAKEN: CauseCode.CONFLICT,
}
#: The codes of a process that has ended because of its host.
HOST_CODES: Final = frozenset({CauseCode.HOST_LOST, CauseCode.SHUTDOWN, CauseCode.SELF_FENCE})

#: For each command, what the operator did.
_COMMANDS: Final[Mapping[CauseKind, str]] = {
    CauseKind.START_APPLICATION: "started {target}",
    CauseKind.STOP_APPLICATION: "stopped {target}",
    CauseKind.RESTART_APPLICATION: "restarted {target}",
    CauseKind.START_ALL: "started all applications",
    CauseKind.STOP_ALL: "stopped all applications",
    CauseKind.START: "started {target}",
    CauseKind.STOP: "stopped {target}",
    CauseKind.RESTART: "restarted {target}",
    CauseKind.ROLLING_RESTART: "began a rolling restart of {target}",
    CauseKind.MOVE: "moved {target}",
    CauseKind.ENABLE: "enabled {target}",
    CauseKind.DISABLE: "disabled {target}",
    CauseKind.SCALE: "scaled {target} to {count}",
    CauseKind.DRAIN: "drained {target}",
    CauseKind.UNDRAIN: "ended the drain of {target}",
    CauseKind.PAUSE: "paused {target}",
    CauseKind.RESUME: "resumed {target}",
    CauseKind.RESTORED_DRAIN: "restored the drain of {target} from a backup",
    CauseKind.CLUSTER_END: "requested a cluster {target}",
    CauseKind.CONFLICT: "resolved the conflict of {target}",
}

#: For each cause that moves programs to other hosts, what happened to the host that they left.
_MOVES: Final[Mapping[CauseKind, str]] = {
    CauseKind.HOST_LOST: "stopped responding",
    CauseKind.HOST_SHUT_DOWN: "was shut down",
    CauseKind.SELF_FENCE: "lost contact with the master",
    CauseKind.DRAIN: "{operator} drained",
}

#: The explanation of each strategy for a failed program, unless it acts on the whole cluster.
_POLICIES: Final[Mapping[RunningFailureStrategy, str]] = {
    RunningFailureStrategy.CONTINUE: "it has no failover rule",
    RunningFailureStrategy.RESTART_PROCESS: "its failover rule does not apply to this failure",
    RunningFailureStrategy.STOP_APPLICATION: "a failure stops its application",
    RunningFailureStrategy.RESTART_APPLICATION: "its programs fail over together",
}

#: The reasons that `failure_policy` explains.
_BY_POLICY: Final = (
    Reason.CRASHED,
    Reason.HOST_LOST,
    Reason.HOST_SHUT_DOWN,
    Reason.APPLICATION_RESTARTS,
)

_InfoAt = Callable[[str, str], ProcessInfo | None]

_START: Final = "run 'supvisors start {name}' to start it"
_ERRORS: Final = "run 'supvisors tail {name} --stderr --host {host}' to see its errors"
_NOT_SPAWNED: Final = (
    "correct the program's section in Supervisor's configuration on {host} and run "
    "'supvisors cluster update'"
)
_LOG_UNREACHABLE: Final = "read its log when {host} is reachable again"
_NO_LOG: Final = "set stdout_logfile and stderr_logfile to files on {host} to see its output"
_RETRY: Final = _ERRORS + ", then 'supvisors start {name}'"
_WHY: Final = "run 'supvisors why {subject}'"
_AGENT: Final = "check that supervisord and its agent are running on {subject}"
_SILENT: Final = frozenset({Reason.HOST_UNREACHABLE, Reason.START_OVERDUE, Reason.STOP_OVERDUE})
_WITHOUT_HOST: Final = frozenset({Reason.HOST_LOST, Reason.HOST_SHUT_DOWN, Reason.NO_HOST_FITS})
_PLACES: Final = "run 'supvisors why {name} --verbose' to see where it may run"
_MAY_STILL_RUN: Final = "it is not started elsewhere, because it may still run on {host}"
_AFTER_PAUSE: Final = " after its pause, or after a shutdown of the other hosts"
_FEW_DIRECTORS: Final = ", and an automatic failover needs three directors or self_fence = 0"
_UNTIL_SUSPENDED: Final = "it can start elsewhere when the copy on {subject} must be suspended"
_UNTIL_RECONNECTED: Final = (
    "it waits up to 35 s for {subject}, because the network has only just returned"
)
_FENCED: Final = "self_fence stopped it when {subject} lost contact, and it is not moved {policy}"
_EXCLUDED: Final = "its rule does not allow it on {subject}"
_ENDED: Final = "it exited or was stopped on {host}, and no rule starts it again"
_NOT_STARTED: Final = "it does not start on {host}{error}"
_KEEP: Final = "run 'supvisors conciliate --keep HOST {name}' to choose the copy that stays"
_MEET: Final = rejections.meet_requirement("{subject}")
_NOT_LOCAL: Final = "give the command on another host, or choose another strategy"
_UNHEALTHY: Final = (
    f"{_ERRORS}. If neither restarts nor other hosts help, it is left running, and restarted "
    "again within ten minutes"
)
_KEEPS_TRYING: Final = (
    f"{_ERRORS}. Once it is fixed, it starts by itself. 'supvisors start {{name}}' tries at once, "
    "and 'supvisors stop {name}' ends the attempts"
)
#: How to end the run of the scheduled job `subject` without losing its later runs.
STOP_JOB: Final = (
    "to end it now, run 'supvisors stop {subject}', and then 'supvisors start {application}' to "
    "resume its schedule"
)
_RECOVER: Final = "bring {subject} back, or run 'supvisors start {name}' to start it elsewhere"

#: For each status, the deciding fact and how to change it, if an operator may have to.
TEXTS: Final[Mapping[tuple[State, Reason], tuple[str, str]]] = {
    (State.STOPPED, Reason.NONE): ("it was stopped ({cause})", _START),
    (State.STOPPED, Reason.NOT_REQUESTED): ("it was not started, because {not_automatic}", _START),
    (State.STOPPED, Reason.SURPLUS): (
        "it is above the count of its program ({cause})",
        "raise the count with 'supvisors scale {subject} N'",
    ),
    (State.STOPPED, Reason.HALTED): (
        "the failure of {subject} stopped the application",
        "fix {subject}, then run 'supvisors start {application}'",
    ),
    (State.STOPPED_BY_OPERATOR, Reason.NONE): ("it was stopped on {host} ({cause})", _START),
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
        _PLACES,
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
        _RECOVER,
    ),
    (State.FAILED, Reason.STOPPED_UNTRUSTED): (
        "it was stopped on {subject} through an HTTP server that may not control the cluster, so "
        "it starts again when that supervisord does",
        "run 'supvisors start {name}' to start it now, or 'supvisors stop {name}' to keep it down",
    ),
    (State.FAILED, Reason.HOST_SHUT_DOWN): (
        "the supervisord of {subject} was shut down, and it is not moved {policy}",
        _RECOVER,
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
    (State.FAILED, Reason.START_FAILED): ("it does not start on {failures}", _RETRY),
    (State.FAILED, Reason.NOT_READY): (
        "it keeps running on {subject}, but {missed}",
        _ERRORS + ". Fix the program and run 'supvisors restart {name}', or raise 'within' if it "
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
    (State.UNSCHEDULABLE, Reason.NO_HOST_FITS): ("{no_host}", _PLACES),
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
    (State.WAITING, Reason.PROGRAM_STOPPING): ("it waits for {subject} to stop", _WHY),
    (State.STARTABLE, Reason.NONE): ("it is due to start ({cause})", ""),
    (State.STARTABLE, Reason.THROTTLED): (
        f"it is queued, because at most {PENDING_MAX} starts may be unconfirmed at a time, and "
        f"{PENDING_PER_HOST_MAX} on one host",
        "",
    ),
    (State.STARTING, Reason.NONE): ("it is starting on {host}{until} ({cause})", ""),
}


def describe(cause: Cause, name: str = "", started_on: str = "") -> str:
    """Return the reason for a start or stop as a sentence for operators, or '' if there is none.

    Args:
        name: the application or namespec to which the cause applies, if there is one.
        started_on: the host on which the cause starts that program, if it does.
    """
    operator = f"an operator ({cause.operator})" if cause.operator else "an operator"
    if cause.kind is CauseKind.RULES and name:
        return f"started automatically with {name.partition(':')[0]}"
    if cause.kind in _MOVES and started_on not in ("", cause.address):
        return f"moved from {cause.address}, which {_MOVES[cause.kind].format(operator=operator)}"
    if _is_event(cause):
        text = _EVENTS[cause.kind][0].format(subject=cause.subject, address=cause.address)
        return f"restarted after {text}" if started_on and cause.kind in _MOVES else text
    if cause.kind is CauseKind.RESUME and cause.address:
        return f"{operator} resumed {cause.subject} and confirmed that {cause.address} is off"
    target = cause.subject or cause.address
    if cause.address not in ("", target):
        target += f" {'to' if cause.kind is CauseKind.MOVE else 'on'} {cause.address}"
    return f"{operator} {_COMMANDS[cause.kind].format(target=target, count=cause.count)}".rstrip()


def process_cause(cause: Cause, name: str = "", started_on: str = "") -> ProcessCause:
    """Return the cause that the events of a start or stop carry. See `describe`."""
    code = _CODES.get(cause.kind, CauseCode.OPERATOR)
    return ProcessCause(code, describe(cause, name, started_on), _details(cause))


def log_facts(cause: Cause, name: str = "") -> tuple[tuple[str, str | None], ...]:
    """Return the fields of a log entry that describe a cause."""
    return ("why", describe(cause, name)), ("details", _details(cause) or None)


def failure_code(outcome: SlotOutcome) -> CauseCode:
    """Return the cause code of a program that Supvisors shows as FATAL."""
    status = outcome.status
    if status.reason is Reason.HOST_LOST:
        is_fenced = outcome.slot.run is not None and outcome.slot.run.phase is Phase.FENCED
        return CauseCode.SELF_FENCE if is_fenced else CauseCode.HOST_LOST
    if status.reason is Reason.HOST_SHUT_DOWN:
        return CauseCode.SHUTDOWN
    found = _CODES.get(status.cause.kind) if status.reason is Reason.NO_HOST_FITS else None
    return found if found in HOST_CODES else CauseCode.CRASH


def _details(cause: Cause) -> str:
    request = f"{cause.kind.value} request {cause.request}" if cause.request else ""
    rule = _EVENTS[cause.kind][1] if _is_event(cause) else ""
    return ", ".join(filter(None, (request, rule or cause.strategy)))


def _is_event(cause: Cause) -> bool:
    if cause.kind is CauseKind.CLUSTER_END:
        return cause.strategy in CLUSTER_STRATEGIES
    return cause.kind in _EVENTS and not (cause.request and cause.kind in _COMMANDS)


def explain(cluster: Cluster, outcome: SlotOutcome, blocker: str = "") -> str:
    """Return a phrase that explains to operators why a program is in its current state.

    The phrase refers to the program as "it".

    Args:
        blocker: for a blocked slot, the result of `describe_blocker` if the caller has it. For
            an unmet entry of `requires`, a phrase for its state.
    """
    slot = outcome.slot
    status = outcome.status
    reported = slot.reported(slot.run) if slot.run is not None else None
    fenced_run = next((each for each in slot.live_runs if each.self_fence_s), None)

    text = _explanation_template(cluster, outcome).format(
        subject=status.subject,
        host=_host(outcome),
        cause=describe(status.cause, slot.namespec),
        policy=failure_policy(slot, status.reason),
        last_failure=last_failure(outcome),
        next_attempt=_next_attempt(cluster, status),
        restart_limit=slot.rule.restart_limit,
        not_automatic=_why_not_automatic(slot.rule),
        no_host=_why_unplaced(cluster, outcome),
        error=_start_error(slot, _host(outcome)),
        failures=_start_errors(slot, failed_hosts_of(outcome)[:HOSTS_MAX]),
        countdown=_fence_countdown(cluster, fenced_run) if fenced_run is not None else "",
        blocker=blocker or "required and is not running",
        entry=blocker or "is not ready",
        missed=missed_readiness(slot.rule, reported),
        until=_until(slot),
    )

    # These clauses can apply in any state, and are empty otherwise.
    text = text.removesuffix(" ()") + _caveat(cluster, outcome)
    text += _health_restarts(outcome) + _rule_not_in_effect(slot) + _stall(cluster, slot)
    link = _broken_link_of(cluster, outcome)
    return stays.with_outlook(f"{text}; {link}" if link else text, cluster, outcome)


def _explanation_template(cluster: Cluster, outcome: SlotOutcome) -> str:
    """Return the text for a status, or a more precise one if the slot's records allow that."""
    slot = outcome.slot
    reason = outcome.status.reason
    run = slot.run

    if reason in _WITHOUT_HOST and slot.awaits_confirmation:
        has_few_directors = cluster.fencing is Fencing.CONFIRMATION and slot.rule.suspends
        return _MAY_STILL_RUN + (_FEW_DIRECTORS if has_few_directors else _AFTER_PAUSE)
    if reason is Reason.HOST_LOST and run is not None and run.phase is Phase.FENCED:
        return _FENCED
    if reason is Reason.FENCING and _awaits_reconnection(cluster, outcome):
        return _UNTIL_RECONNECTED
    if reason is Reason.FENCING and slot.rule.suspends:
        return _UNTIL_SUSPENDED
    if reason is Reason.NOT_REQUESTED and run is not None:
        return _NOT_STARTED if run.phase is Phase.START_FAILED else _ENDED
    if reason is Reason.RUNNING_JOB and slot.rule.schedule:
        return "it finishes its run on {host} ({cause})"
    if _is_excluded(cluster, outcome):
        return _EXCLUDED
    if reason is Reason.PROGRAM_REMOVED and slot.is_omitted:
        return "its application is on {subject}, which does not define this program"
    return _texts(outcome.status)[0]


def _next_attempt(cluster: Cluster, status: Status) -> str:
    if not status.deadline_s or status.deadline_s <= cluster.now_s:
        return "now"
    return f"in {math.ceil(status.deadline_s - cluster.now_s)} s"


def _awaits_reconnection(cluster: Cluster, outcome: SlotOutcome) -> bool:
    permit = cluster.host(outcome.status.subject).permit
    return permit is not None and permit.wait is PermitWait.RECONNECTION


def _fence_countdown(cluster: Cluster, run: RunRecord) -> str:
    deadline_s = fenced_s(cluster, run)
    return f" in about {max(1.0, deadline_s - cluster.now_s):.0f} s," if deadline_s else ""


def _why_unplaced(cluster: Cluster, outcome: SlotOutcome) -> str:
    status = outcome.status
    if status.reason is not Reason.NO_HOST_FITS:
        return ""
    if status.subject:
        return no_local_host(cluster, outcome.slot, status.subject, status.cause)
    return no_host(cluster, outcome.slot, failed_hosts_of(outcome))


def last_failure(outcome: SlotOutcome) -> str:
    """Return a phrase for the latest failure of a program that has failed repeatedly."""
    slot = outcome.slot
    run = slot.run
    if run is None or outcome.status.state is not State.FAILED:
        return ""
    if run.phase is Phase.START_FAILED:
        hosts = failed_hosts_of(outcome) or (run.address,)
        return f"it does not start on {_start_errors(slot, hosts[-HOSTS_MAX:])}"
    if not run.is_alive:
        return f"it has failed on {run.address}{_start_error(slot, run.address)}"
    host = next((each for each in (run.address, *slot.reports) if _start_error(slot, each)), "")
    return f"it has failed on {host}{_start_error(slot, host)}" if host else "it keeps failing"


def last_error(slot: Slot) -> str:
    """Return a program's error on its last host or else on another, in parentheses, or ''."""
    hosts = (slot.run.address, *sorted(slot.reports)) if slot.run is not None else ()
    return next(filter(None, (_start_error(slot, host) for host in hosts)), "")


def readiness_check(rule: ProcessRule) -> str:
    """Return a phrase that names the readiness check of a program."""
    check = rule.readiness
    named = f" {describe_check(check.kind, check.target)}" if check is not None else ""
    return f"its readiness check{named}"


def missed_readiness(rule: ProcessRule, run: Run | None) -> str:
    """Return a phrase for a readiness check that did not pass in time, with its last failure."""
    if run is not None and run.health_reason:  # which names the check
        return run.health_reason
    limit = f"within {rule.readiness.within_s} s" if rule.readiness is not None else "in time"
    return f"{readiness_check(rule)} did not pass {limit}"


def awaited_check(slot: Slot) -> str:
    """Return the readiness check that a start waits for, with its last failure, or ''."""
    run = slot.run
    if run is None or slot.rule.readiness is None or slot.rule.wait_exit:
        return ""
    failure = _last_failure(slot.reported(run))
    return f"its check{failure}" if failure else readiness_check(slot.rule)


def _last_failure(run: Run | None) -> str:
    return f" ({run.health_reason})" if run is not None and run.health_reason else ""


def _until(slot: Slot) -> str:
    if slot.rule.wait_exit:
        return ", and must exit first because wait_exit is set"
    check = awaited_check(slot)
    return f", and waits for {check}" if check else ""


def broken_link(cluster: Cluster, hosts: Iterable[str]) -> str:
    """Return a clause that names a broken link between the master and one of these hosts, or ''."""
    for host in hosts:
        if master := cluster.host(host).cut_from:
            return f"the network link between {host} and the master, {master}, is broken"
    return ""


def _broken_link_of(cluster: Cluster, outcome: SlotOutcome) -> str:
    hosts = (run.address for run in outcome.slot.live_runs)
    is_awaited = outcome.status.reason is Reason.HOST_UNREACHABLE
    return broken_link(cluster, [outcome.status.subject] if is_awaited else hosts)


def _stall(cluster: Cluster, slot: Slot) -> str:
    hosts = sorted({run.address for run in slot.live_runs if cluster.host(run.address).is_stalled})
    return "".join(f"; the supervisord on {host} does not respond" for host in hosts)


def _caveat(cluster: Cluster, outcome: SlotOutcome) -> str:
    """Return a clause if a program that has started has a problem, or ''."""
    if duplicates := _duplicates(outcome):
        strategy = cluster.conciliation_strategy
        text = f", and also runs on {', '.join(duplicates)}, although its rule allows only one copy"
        if strategy is ConciliationStrategy.USER:
            text += "; no copy is stopped because conciliation_strategy is USER"
        elif strategy is None:
            text += "; no copy is stopped because conciliation_strategy is not set"
        return text
    is_running = outcome.status.state is State.READY and outcome.slot.live_runs
    if is_running and cluster.host(_host(outcome)).state is HostState.UNREACHABLE:
        return ", but that host does not report, so this is the last known state"
    if run := _unready_run(outcome):
        return f", but is now {run.health.name}{_last_failure(run)}"
    return f", but {shared}" if (shared := shared_machine(cluster, outcome.slot)) else ""


def _health_restarts(outcome: SlotOutcome) -> str:
    """Return a clause if health checks have restarted a started program on its host, or ''."""
    run = _started_run(outcome)
    if run is None or not run.health_restarts:
        return ""
    times = "once" if run.health_restarts == 1 else f"{run.health_restarts} times"
    return f", and its health checks have restarted it {times} on {_host(outcome)}"


def shared_machine(cluster: Cluster, slot: Slot) -> str:
    """Return a phrase if a program runs on the same machine as a partner, or ''."""
    for run in slot.live_runs:
        if partner := slot.partner_on(cluster.node(run.address)):
            return (
                f"shares the machine of {run.address} with {partner}, although they must be apart"
            )
    return ""


def _started_run(outcome: SlotOutcome) -> Run | None:
    """Return the report of a program whose start is over."""
    slot = outcome.slot
    is_started = outcome.status.state is State.READY
    return slot.reported(slot.run) if is_started and slot.run is not None else None


def _unready_run(outcome: SlotOutcome) -> Run | None:
    """Return the report of a program whose start is over, if its current process is not READY."""
    run = _started_run(outcome)
    return run if run and run.health not in (HealthState.NONE, HealthState.READY) else None


def _duplicates(outcome: SlotOutcome) -> list[str]:
    """Return the hosts of a ready program's extra copies, except copies that are being stopped."""
    runs = outcome.slot.live_runs if outcome.status.state is State.READY else []
    hosts = [run.address for run in runs if run.is_active]
    return hosts[1:]


def _rule_not_in_effect(slot: Slot) -> str:
    if slot.has_outdated_self_fence:
        return f"; it does not have its new self_fence of {slot.wanted_self_fence_s} s yet"
    if slot.desired.is_paused and slot.active_run is not None:
        return "; its application is paused, so it does not fail over"
    return ""


def hint(
    cluster: Cluster, outcome: SlotOutcome, info_at: _InfoAt = lambda _name, _host: None
) -> str:
    """Return what an operator can do about a program's status, or '' if nothing is needed.

    Args:
        info_at: returns the last reported state for a namespec and a host.
    """
    slot = outcome.slot
    if outcome.status.reason in _WITHOUT_HOST and (release := release_hint(slot)):
        return release
    if outcome.status.reason is Reason.FENCING and _awaits_reconnection(cluster, outcome):
        return confirmation_hint(slot, outcome.status.subject)
    if outcome.status.reason is Reason.FENCING and slot.rule.suspends:
        return ""
    if outcome.status.state is State.UNSCHEDULABLE and (lack := _lack_hint(cluster, slot, info_at)):
        return lack

    text = _feasible_hint(cluster, outcome, _hint_template(cluster, outcome))
    if slot.replica:
        text = text.replace("start {name}'", "start {name} --host {host}'")

    info = info_at(slot.namespec, _host(outcome))
    text = _with_readable_log(text, cluster, outcome, info).format(
        name=slot.namespec,
        application=slot.namespec.partition(":")[0],
        subject=outcome.status.subject,
        host=_host(outcome),
    )
    return stays.with_choices(text, cluster, outcome)


def _lack_hint(cluster: Cluster, slot: Slot, info_at: _InfoAt) -> str:
    """Return how to proceed if an application has no home, because the hosts lack a program."""
    if not slot.rule.has_failover:
        return ""

    for host, names in slot.lacking.items():
        if not names or not cluster.host(host).accepts_starts:
            continue

        # No command accepts the name of a program that no host has listed.
        name = names[0]
        is_known = any(info_at(name, each) for each in cluster.hosts)
        stop = f"run 'supvisors stop {name}'" if is_known else "stop those that require it"
        return (
            f"start a host that has {name}, or add it on {host} and run 'supvisors cluster "
            f"update'. To run the other programs without it, {stop}"
        )
    return ""


def _hint_template(cluster: Cluster, outcome: SlotOutcome) -> str:
    """Return the hint for the most specific cause of a status, or ''."""
    status = outcome.status

    # Only one host is allowed, because of `autorestart` or because a command has asked for LOCAL.
    if status.reason is Reason.NO_HOST_FITS and status.subject:
        if status.cause.kind is CauseKind.AUTORESTART:
            return _RECOVER
        if status.cause.request:
            return _NOT_LOCAL

    if _is_excluded(cluster, outcome):
        return _PLACES
    if status.reason in _SILENT and _broken_link_of(cluster, outcome):
        return "repair that link"
    if _duplicates(outcome):
        return _KEEP
    if text := _texts(status)[1]:
        return text

    # It counts as ready, but its current process fails its liveness check.
    run = _unready_run(outcome)
    return _UNHEALTHY if run is not None and run.health is HealthState.UNHEALTHY else ""


def _feasible_hint(cluster: Cluster, outcome: SlotOutcome, text: str) -> str:
    """Replace the template of a hint if its advice would not work for this program."""
    slot = outcome.slot
    host = outcome.status.subject
    if text == _RECOVER and host not in cluster.hosts:
        text = _START  # the host was removed from the cluster

    if text == _RECOVER and not set(slot.candidates) - {host}:
        return "bring {subject} back, because no other host can run it"
    if text == _START and slot.desired.is_disabled:
        return "run 'supvisors enable {name}', then 'supvisors start {name}'"
    return text


def see_errors(info: ProcessInfo, host: str) -> str:
    """Return a hint on how to see the error output of a process on a host that reports."""
    return (_ERRORS if info.has_log else _NO_LOG).format(name=info.namespec, host=host)


def _with_readable_log(
    text: str, cluster: Cluster, outcome: SlotOutcome, info: ProcessInfo | None
) -> str:
    """Replace the advice to run `tail` in a hint's template if that command would fail."""
    run = outcome.slot.run
    if cluster.host(_host(outcome)).state is not HostState.REPORTING:
        return text.replace(_ERRORS, _LOG_UNREACHABLE)
    if info is None:
        return text
    was_spawned = info.exit is not None and info.exit.run_time_ms is not None
    if run is not None and run.phase is Phase.START_FAILED and not was_spawned:
        return text.replace(_ERRORS, _NOT_SPAWNED)
    return text if info.has_log else text.replace(_ERRORS, _NO_LOG)


def left_running(slot: Slot, *, is_drain: bool) -> str:
    """Return why a restart or a drain leaves a program running, or '' if it stops the program."""
    name = slot.namespec
    hosts = ", ".join(run.address for run in slot.live_runs)
    if hosts and slot.desired.is_disabled:
        return (
            f"{name} was left running on {hosts} because it is disabled and could not be "
            f"started again. Hint: run 'supvisors enable {name}' first"
        )
    if hosts and is_drain and slot.desired.is_paused:
        application = name.partition(":")[0]
        return f"{application} stays on {hosts}, because it is paused. Hint: {release_hint(slot)}"
    if hosts and is_drain and slot.replica:
        return f"{name} stays on {hosts}: each host runs its own copy"
    return ""


def would_stay_down(cluster: Cluster, outcome: SlotOutcome, host: str) -> str:
    """Return why an update is refused for a program that it would stop on a host."""
    name = outcome.slot.namespec
    status = outcome.status

    if status.state is State.DISABLED:
        because = "it is disabled"
        fix = f"run 'supvisors enable {name}'"
    elif status.reason is Reason.REQUIREMENT:
        because = f"it requires {status.subject}, which is down"
        fix = f"start or repair {status.subject}"
    elif cluster.host(host).drain is not None:
        because = f"{host} is drained, and no other host can take it"
        fix = f"run 'supvisors undrain {host}'"
    else:
        because = explain(cluster, outcome)
        fix = f"run 'supvisors why {name}', and remove that obstacle"
        if obstacle(cluster, outcome.slot, host, ()) is Obstacle.OVERLOADED:
            fix = f"lower an expected_loading on {host} in an update of its own"

    return (
        f"{name} would not start again after its stop on {host}, because {because}. Hint: {fix}, "
        f"or stop {name} yourself"
    )


def after_failed_drain(slots: Sequence[Slot], host: str) -> str:
    """Return the result of a drain for those of its programs that have returned, or ''."""
    returned = [slot for slot in slots if slot.returned_to == host]
    if not returned:
        return ""

    names = [
        slot.namespec if slot.home is None else application_of(slot.namespec) for slot in returned
    ]
    failures = [
        f"{slot.namespec} did not start on {_start_errors(slot, hosts[:HOSTS_MAX])}"
        for slot in returned
        if slot.assignment is not None and (hosts := slot.assignment.failed_hosts)
    ]
    because = failures[0] if failures else "no other host could take it"
    return (
        f"do not switch {host} off: {', '.join(dict.fromkeys(names))} went back there, because "
        f"{because}. Hint: repair the other hosts, run 'supvisors undrain {host}', and then drain "
        "it again"
    )


def failed_hosts_of(outcome: SlotOutcome) -> tuple[str, ...]:
    """Return the hosts on which the current attempt to start a program has failed."""
    assignment = outcome.slot.assignment
    if assignment is None or assignment.run.cause != outcome.status.cause:
        return ()
    run = assignment.run
    if run.phase is Phase.START_FAILED:
        return (*assignment.failed_hosts, run.address)
    return assignment.failed_hosts


def no_host(cluster: Cluster, slot: Slot, failed_hosts: Collection[str] = ()) -> str:
    """Return why no host can run a program. In a large cluster, only some hosts are named."""
    names: tuple[str, ...] = slot.candidates
    if slot.replica:
        names = (slot.replica,)
    elif len(cluster.hosts) <= HOSTS_MAX:
        names = tuple(cluster.hosts)
    reasons = [
        f"{name} {reason}"
        for name in names[:HOSTS_MAX]
        if (reason := why_not(cluster, slot, name, failed_hosts))
    ]
    if len(names) > HOSTS_MAX:
        reasons.append(f"and {len(names) - HOSTS_MAX} more")
    listed = "; ".join(reasons) or "no host that its rule allows has the program"
    return f"no host can run it: {listed}"


def local_rule(slot: Slot, cause: Cause) -> str:
    """Return the name of the rule for which `local_host` allows only one host."""
    if slot.desired.is_paused or slot.awaits_confirmation:
        return "the pause of its application"
    if slot.update:
        return "the trial of an update"
    return "autorestart" if cause.kind is CauseKind.AUTORESTART else "the starting strategy LOCAL"


def no_local_host(cluster: Cluster, slot: Slot, host: str, cause: Cause) -> str:
    """Return why a program cannot start on the only host that `local_host` allows."""
    why = why_not(cluster, slot, host) or "cannot run it"
    return f"{local_rule(slot, cause)} allows only {host}, which {why}"


def why_not(cluster: Cluster, slot: Slot, host: str, failed_hosts: Collection[str] = ()) -> str:
    """Return why a program cannot start on a host, or '' if it can.

    The text is a phrase that follows the host's name.
    """
    if host not in cluster.hosts:
        return "is not a host of the cluster"
    if not is_allowed(cluster, slot, host):
        return _why_not_allowed(cluster, slot, host)

    known = cluster.host(host)
    found = obstacle(cluster, slot, host, failed_hosts)
    if known.is_stalled:
        return "has a supervisord that does not respond"
    if (link := broken_link(cluster, [host])) or found in (Obstacle.UNAVAILABLE, Obstacle.LATE):
        return f"gets no commands, because {link}" if link else _UNAVAILABLE[known.state]

    if found is Obstacle.FAILED:
        return f"failed to run it{_start_error(slot, host)}"
    if found is Obstacle.DRAINED:
        return "is drained"
    if host not in slot.candidates:
        is_left_over = host in slot.outdated_hosts
        return "has an outdated definition of it" if is_left_over else "does not have the program"
    if found is Obstacle.PARTNER:
        partner = slot.partner_on(cluster.node(host))
        return f"is the machine of {partner}, from which it must stay apart"
    if found is Obstacle.OVERLOADED:
        needed = slot.rule.expected_loading
        return f"has reserved {known.loading} % of its capacity, and {needed} % more is needed"
    return _why_not_home(slot, host, known.loading) if found is Obstacle.NOT_HOME else ""


def _why_not_home(slot: Slot, host: str, loading: int) -> str:
    if slot.home:
        home = ", ".join(slot.home)
        return f"would split its application, which is on {home} and moves only as a whole"
    if names := slot.lacking.get(host):
        more = f" and {len(names) - HOSTS_MAX} more" if len(names) > HOSTS_MAX else ""
        why = f"it lacks or may not run {', '.join(names[:HOSTS_MAX])}{more}"
    else:
        why = f"it lacks room for all programs ({loading} % of its capacity is reserved)"
    return f"cannot take its whole colocated application: {why}"


def is_allowed(cluster: Cluster, slot: Slot, host: str) -> bool:
    """Return whether a program's rule allows it to run on a host."""
    if slot.rule.is_by_index:
        return host == slot.selected_host or host in slot.candidates
    return slot.rule.lists(host, cluster.host(host).labels)


def _is_excluded(cluster: Cluster, outcome: SlotOutcome) -> bool:
    """Return whether a program is absent because its rule does not allow its last host."""
    status = outcome.status
    is_absent = status.reason is Reason.PROGRAM_REMOVED
    return is_absent and not is_allowed(cluster, outcome.slot, status.subject)


def _why_not_allowed(cluster: Cluster, slot: Slot, host: str) -> str:
    rule = slot.rule
    if not rule.is_by_index or not rule.lists(host, cluster.host(host).labels):
        return "is not among the addresses in its rule"
    if rule.address_index == NO_INDEX:
        return "is not selected, because the name of the application does not end in _N or -N"
    selected = slot.selected_host or "none, because the index is past the end of the list"
    return f"is not selected: {rule.addresses[0]} in its rule selects {selected}"


_UNAVAILABLE: Final[Mapping[HostState, str]] = {
    HostState.REPORTING: "does not follow the master yet, or its supervisord is ending",
    HostState.LATE: "has not reported in time",
    HostState.UNREACHABLE: "has no agent at the moment",
    HostState.LOST: "is not running",
    HostState.SHUT_DOWN: "is shut down",
}


def _texts(status: Status) -> tuple[str, str]:
    # A missing text must not end the agent, which explains failures while it handles them.
    names = f"it is {status.state} {status.reason}".rstrip().replace("_", " ")
    return TEXTS.get((status.state, status.reason), (names, ""))


def _host(outcome: SlotOutcome) -> str:
    run = outcome.slot.run
    return run.address if run is not None else outcome.slot.replica


def status_details(outcome: SlotOutcome, subject: Process | None = None) -> str:
    """Return the option or strategy behind a program's status, or ''.

    Args:
        subject: the process that the status refers to, if any.
    """
    status = outcome.status
    slot = outcome.slot
    if status.reason is Reason.HALTED:
        return _details(status.cause)
    if status.state is State.BLOCKED and status.reason is not Reason.REQUIREMENT and subject:
        return _option("starting_failure_strategy", subject.rule)
    option = _failure_policy(slot, status.reason)[1] if status.reason in _BY_POLICY else ""
    return _option(option, slot.rule) if option else ""


def _option(name: str, rule: ProcessRule) -> str:
    value = getattr(rule, name)
    default = " (the default)" if value is getattr(_DEFAULT_RULE, name) else ""
    return f"{name} is {value.name}{default}"


def failure_policy(slot: Slot, reason: Reason) -> str:
    """Return a "because ..." phrase for what follows a failure."""
    return _failure_policy(slot, reason)[0]


def _failure_policy(slot: Slot, reason: Reason) -> tuple[str, str]:
    """Return the phrase of `failure_policy`, and the name of the option that decides, if any."""
    if slot.desired.is_paused:
        return "because its application is paused", ""

    rule = slot.rule
    if rule.start_mode is StartMode.BY_COMMAND:
        return "because it has autostart = false", ""
    if (rule.is_service or rule.wait_exit) and reason is Reason.HOST_SHUT_DOWN:
        return "because no other host can run it", ""
    if rule.is_service and reason is Reason.CRASHED:
        return "because it never became ready", "starting_failure_strategy"
    if rule.wait_exit:
        return "because wait_exit is set", ""
    strategy = rule.running_failure_strategy
    text = _POLICIES.get(strategy, "its rule acts only on a crash on a host that the rule allows")
    if strategy is RunningFailureStrategy.RESTART:
        text += f", and restarts the cluster at most once in {RESTART_INTERVAL_S // 60} minutes"
    return f"because {text}", "running_failure_strategy"


def _why_not_automatic(rule: ProcessRule) -> str:
    if rule.start_mode is StartMode.BY_COMMAND:
        return "it has autostart = false"
    if rule.start_mode is StartMode.SCHEDULED:
        return "its section has a schedule that is not in use; see 'supvisors cluster update'"
    if rule.start_sequence > 0:
        return "the start_sequence of its application is 0 (the default)"
    default = " (the default)" if rule.start_sequence == 0 else ""
    return f"its start_sequence is {rule.start_sequence}{default}"


def _start_errors(slot: Slot, hosts: Sequence[str]) -> str:
    """Return a text that lists the hosts on which a start has failed, with their errors."""
    groups = groupby(hosts, lambda host: _start_error(slot, host))
    return ", ".join(", ".join(names) + error for error, names in groups)


def _start_error(slot: Slot, host: str) -> str:
    """Return a host's explanation of a program's failure in parentheses, or '' if it has none."""
    report = slot.reports.get(host)
    error = report.run.error if report is not None and report.run is not None else ""
    return f" ({error})" if error else ""
