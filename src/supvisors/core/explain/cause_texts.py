"""Describes the cause of a start or a stop: the command or the event behind it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from supvisors.core.protocol.records import Cause, CauseKind
from supvisors.core.reconciler.halts import CLUSTER_STRATEGIES
from supvisors.core.reconciler.model import Reason, SlotOutcome
from supvisors.domain.runs import BY_AUTOSTART, BY_COMMAND, CauseCode, Phase, ProcessCause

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

#: For each cause that moves programs to other hosts, what happened to the host that they left.
_MOVES: Final[Mapping[CauseKind, str]] = {
    CauseKind.HOST_LOST: "stopped responding",
    CauseKind.HOST_SHUT_DOWN: "was shut down",
    CauseKind.SELF_FENCE: "lost contact with the master",
    CauseKind.DRAIN: "{operator} drained",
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
    return ProcessCause(code, describe(cause, name, started_on), details(cause))


def log_facts(cause: Cause) -> tuple[tuple[str, str | None], ...]:
    """Return the fields of a log entry that describe a cause."""
    return ("why", describe(cause)), ("details", details(cause) or None)


def command_facts(cause: Cause, targets: Iterable[str]) -> tuple[tuple[str, str], ...]:
    """Return the fields by which the history finds the entries and the events of one command."""
    command_id = f"{cause.kind.value} {cause.request or cause.subject}"

    # `supervisorctl restart` arrives as a stop and a start.
    if cause.kind in (CauseKind.MANUAL_START, CauseKind.MANUAL_STOP):
        command_id = "supervisorctl"
    return ("command_id", command_id), ("targets", " ".join(sorted(targets)))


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


def details(cause: Cause) -> str:
    """Return the ID of the command and the rule or strategy, for operators who ask for them."""
    request = f"{cause.kind.value} request {cause.request}" if cause.request else ""
    rule = _EVENTS[cause.kind][1] if _is_event(cause) else ""
    return ", ".join(filter(None, (request, rule or cause.strategy)))


def _is_event(cause: Cause) -> bool:
    if cause.kind is CauseKind.CLUSTER_END:
        return cause.strategy in CLUSTER_STRATEGIES
    return cause.kind in _EVENTS and not (cause.request and cause.kind in _COMMANDS)
