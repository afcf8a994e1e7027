"""Decodes the messages (frames) from the plugin in supervisord into inputs of the core.

`rewind` computes the state that the processes had before a series of changes (records). This lets
the core start from that earlier state, and handle the records that it has missed one by one.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Literal

import msgspec

from supvisors.api.roles import Role
from supvisors.config.classic import NO_CONTEXT, ClassicContext
from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    Input,
    LocalTick,
    ProcessChanged,
    ProcessListLoaded,
    ReportsChanged,
    SupervisordLeaving,
    TapRecord,
)
from supvisors.domain.immutable import replace
from supvisors.domain.model import TEXT_LENGTH_MAX, ExitFacts, ProcessState
from supvisors.domain.notice import Notice
from supvisors.domain.process_info import DEFAULT_TIMING, ProcessInfo, Timing
from supvisors.domain.runs import (
    LOADED_ENTRIES_MAX,
    LoadedRules,
    ProcessCause,
    ProgramKind,
    ProgramReport,
    StartMode,
)
from supvisors.domain.sections import GroupSections, LoadedChecks, UnreadOption

#: Version of the frames that this agent understands; the plugin has the same constant.
TAP_VERSION = 5


class ExitFrame(msgspec.Struct):
    """The exit status of a process, or the error that prevented its start."""

    code: int | None = None
    signal: int | None = None
    run_time_ms: int | None = None
    spawn_error: str = ""


#: A process before an event: state, expected, pid, timestamp, exit, cause, restarts, again.
Was = tuple[int, bool, int, int, ExitFrame | None, ProcessCause, int, bool]


class ProcessFrame(msgspec.Struct):
    """The state of one process; `timing` is startsecs, startretries and stopwaitsecs."""

    group: str
    name: str
    state: int
    expected: bool
    pid: int
    event_ns: int
    exit: ExitFrame | None
    cause: ProcessCause
    restarts: int
    again: bool
    timing: tuple[int, int, int]
    index: int | None = None
    program: str = ""
    has_log: bool = True
    priority: int = DEFAULT_TIMING.priority
    kind: ProgramKind = ProgramKind.SERVER
    start_mode: StartMode | None = None
    digest: str = ""
    floating_ip: str = ""
    rules: LoadedRules | None = None
    can_suspend: bool = True
    has_autorestart: bool = True


class HelloFrame(msgspec.Struct, tag="hello"):
    """The plugin's first message, which describes its supervisord and the `[supvisors]` options.

    Attributes:
        v: the plugin's version of the tap protocol.
        pid_table_path: the file that lists the running programs (`supervision/pid_table.py`).
        instance: identifies that supervisord, as JSON (`supervision/instance.py`).
        probe_secret: the secret for liveness probes that a previous agent has set, or ''.
        conf: the path of supervisord's main configuration file.
        plugin, supervisor, python: the versions that supervisord is running.
        classic: the facts on which the options of classic Supvisors depend.
        permit_socket: the abstract name of the permit guard's socket, or '' if there is no guard.
        is_guard_started: an earlier agent has connected to that socket, which starts the guard.
        takes_changes: the plugin accepts the instructions of only the programs that have changed.
    """

    v: int
    boot: str
    supervisord_pid: int
    identifier: str
    file: str
    options: dict[str, str]
    problems: dict[str, str]
    pid_table_path: str = ""
    probe_secret: str = ""
    instance: str = ""
    conf: str = ""
    plugin: str = ""
    supervisor: str = ""
    python: str = ""
    classic: ClassicContext = NO_CONTEXT
    permit_socket: str = ""
    is_guard_started: bool = False
    takes_changes: bool = False


class SnapshotFrame(msgspec.Struct, tag="snapshot"):
    """The plugin's message with the state of all processes after the change numbered `seq`.

    `after` is the number of the last change (record) that the agent had read.

    The records from `after + 1` to `seq` follow, except for the range `lost` (first, last).
    `events` is the number of the last process event among all records up to `seq`.
    """

    seq: int
    events: int
    after: int
    lost: tuple[int, int] | None
    processes: list[ProcessFrame]
    reports: tuple[ProgramReport, ...] = ()
    leaving: Literal["shutdown", "reload"] | None = None

    @property
    def base_seq(self) -> int:
        """The sequence number just before the first record that is sent after this snapshot."""
        return self.lost[1] if self.lost else self.after


class EventFrame(msgspec.Struct, tag="event"):
    """The plugin's message that a process changed state.

    `seq` counts all of the plugin's records, and `number` only the process events.
    """

    seq: int
    number: int
    wall_ns: int
    mono_ns: int
    group: str
    name: str
    state: int
    expected: bool
    pid: int
    exit: ExitFrame | None
    cause: ProcessCause
    restarts: int
    again: bool
    was: Was
    report: ProgramReport | None = None


class ReportsFrame(msgspec.Struct, tag="reports"):
    """The plugin's message that some programs' last runs changed, but no process state did."""

    seq: int
    reports: tuple[ProgramReport, ...]


class AddedFrame(msgspec.Struct, tag="added"):
    """The plugin's message that a group was added, or changed from the processes in `was`."""

    seq: int
    group: str
    processes: list[ProcessFrame]
    was: list[ProcessFrame] = []


class RemovedFrame(msgspec.Struct, tag="removed"):
    """The plugin's message that a group was removed; `was` has its processes' last states."""

    seq: int
    group: str
    was: list[ProcessFrame]
    reports: tuple[ProgramReport, ...] = ()


class ResetFrame(msgspec.Struct, tag="reset"):
    """Supervisord has reloaded; `was` and `processes` list all processes before and after."""

    seq: int
    was: list[ProcessFrame]
    processes: list[ProcessFrame]
    reports: tuple[ProgramReport, ...] = ()


class StoppingFrame(msgspec.Struct, tag="stopping"):
    """The plugin's message that supervisord has begun to stop all programs."""

    seq: int
    mode: Literal["shutdown", "reload"]


Record = EventFrame | ReportsFrame | AddedFrame | RemovedFrame | ResetFrame | StoppingFrame
StreamFrame = HelloFrame | SnapshotFrame | Record


class CallFrame(msgspec.Struct, tag="call"):
    """An XML-RPC call of `supvisors.<method>`, which the plugin forwards to the agent.

    Attributes:
        by: the name that the caller gave.
        role: `admin` if the HTTP server allows all commands, otherwise `watch`.
        is_from_supervisorctl: the plugin makes the call for Supervisor's own start command.
    """

    id: int
    method: str
    params: list[msgspec.Raw]
    by: str = ""
    role: Role = Role.WATCH
    is_from_supervisorctl: bool = False


class DoneFrame(msgspec.Struct, tag="done"):
    """The plugin's response to an action, such as a start. On success, `fault` is ''."""

    id: int
    fault: str = ""
    text: str = ""
    result: str = ""


class WarningsFrame(msgspec.Struct, tag="warnings"):
    """The plugin's current warnings and rule options, which replace the previous ones.

    Attributes:
        written: the options of supervisord's groups, as of its last reading of the files.
        loaded: the groups that had `failover` when they were loaded.
        unread: the options of that reading which look like rules, but are not in `written`.
        written_checks: the health checks of that reading, with or without `failover`.
        loaded_checks: the checks that apply, by group and process name.
    """

    warnings: tuple[Notice, ...]
    written: GroupSections = {}
    loaded: tuple[str, ...] = ()
    unread: tuple[UnreadOption, ...] = ()
    written_checks: GroupSections = {}
    loaded_checks: Mapping[str, Mapping[str, LoadedChecks]] = {}

    @property
    def loaded_sections(self) -> GroupSections:
        return {name: self.written[name] for name in self.loaded if self.written.get(name)}


class ReopenLogFrame(msgspec.Struct, tag="reopen_log"):
    """Asks the agent to reopen its log file, because supervisord has received SIGUSR2."""


class TriggerFrame(msgspec.Struct, tag="trigger"):
    """The plugin's message that a process has sent more than a ping with sd_notify."""

    namespec: str


CommandFrame = CallFrame | DoneFrame | WarningsFrame | ReopenLogFrame | TriggerFrame

decode_stream = msgspec.json.Decoder(StreamFrame).decode
decode_command = msgspec.json.Decoder(CommandFrame).decode

_STATES = {int(state): state for state in ProcessState}


def loaded(
    address: str, boot: str, snapshot: SnapshotFrame, records: Sequence[Record]
) -> ProcessListLoaded:
    """Return the input that loads a snapshot's processes as they were before `records` happened."""
    processes = rewind((_info(process) for process in snapshot.processes), records)
    number = snapshot.events - sum(isinstance(record, EventFrame) for record in records)
    return ProcessListLoaded(
        address,
        boot,
        snapshot.base_seq,
        tuple(processes),
        snapshot.lost,
        number,
        snapshot.reports,
        snapshot.leaving,
        snapshot.seq if records else 0,
    )


def record_input(address: str, boot: str, record: Record) -> TapRecord:
    """Convert a change that the plugin has reported to an input for the agent's decision logic."""
    match record:
        case EventFrame():
            return ProcessChanged(
                address=address,
                boot=boot,
                seq=record.seq,
                wall_ns=record.wall_ns,
                group=record.group,
                name=record.name,
                state=_STATES[record.state],
                expected=record.expected,
                pid=record.pid,
                exit=_exit(record.exit),
                cause=_cause(record.cause),
                restarts=record.restarts,
                again=record.again,
                number=record.number,
                report=record.report,
            )
        case ReportsFrame():
            return ReportsChanged(address, boot, record.seq, record.reports)
        case AddedFrame():
            return GroupAdded(address, boot, record.seq, record.group, _infos(record.processes))
        case RemovedFrame():
            return GroupRemoved(address, boot, record.seq, record.group, record.reports)
        case ResetFrame():
            return GroupsReset(address, boot, record.seq, _infos(record.processes), record.reports)
        case StoppingFrame():
            return SupervisordLeaving(address, boot, record.seq, record.mode)


def reports_in(input_: Input) -> tuple[ProgramReport, ...]:
    """Return the reports on runs that an input carries."""
    if isinstance(input_, ProcessChanged):
        return (input_.report,) if input_.report else ()
    if isinstance(input_, ReportsChanged | GroupRemoved | ProcessListLoaded | GroupsReset):
        return input_.reports
    if isinstance(input_, LocalTick):
        return input_.ended
    return ()


def rewind(processes: Iterable[ProcessInfo], records: Sequence[Record]) -> list[ProcessInfo]:
    """Return the processes as they were before `records` happened.

    Args:
        processes: all processes after the records.
        records: the records in order. Each includes the state that it replaced.
    """
    groups: dict[str, dict[str, ProcessInfo]] = {}
    for info in processes:
        groups.setdefault(info.group, {})[info.name] = info

    for record in reversed(records):
        match record:
            case EventFrame():
                group = groups.setdefault(record.group, {})
                group[record.name] = _before(record, group.get(record.name))
            case AddedFrame() | RemovedFrame():
                groups[record.group] = {info.name: info for info in _infos(record.was)}
            case ResetFrame():
                groups = {}
                for info in _infos(record.was):
                    groups.setdefault(info.group, {})[info.name] = info
            case StoppingFrame() | ReportsFrame():
                pass

    return [info for group in groups.values() for info in group.values()]


def _before(event: EventFrame, after: ProcessInfo | None) -> ProcessInfo:
    """Return the state of a process before an event, with the configuration of `after`."""
    state, expected, pid, event_ns, exit_frame, cause, restarts, again = event.was
    return replace(
        after or ProcessInfo(event.group, event.name, _STATES[state]),
        state=_STATES[state],
        expected=expected,
        pid=pid,
        event_ns=event_ns,
        exit=_exit(exit_frame),
        why=_cause(cause),
        restarts=restarts,
        again=again,
    )


def _infos(frames: Iterable[ProcessFrame]) -> tuple[ProcessInfo, ...]:
    return tuple(map(_info, frames))


def _info(frame: ProcessFrame) -> ProcessInfo:
    return ProcessInfo(
        group=frame.group,
        name=frame.name,
        state=_STATES[frame.state],
        expected=frame.expected,
        pid=frame.pid,
        event_ns=frame.event_ns,
        exit=_exit(frame.exit),
        why=_cause(frame.cause),
        restarts=frame.restarts,
        again=frame.again,
        timing=Timing(*frame.timing, frame.priority, frame.has_autorestart),
        index=frame.index,
        program=frame.program[:TEXT_LENGTH_MAX],
        has_log=frame.has_log,
        kind=frame.kind,
        start_mode=frame.start_mode,
        digest=frame.digest,
        floating_ip=frame.floating_ip,
        rules=_rules(frame.rules),
        can_suspend=frame.can_suspend,
    )


def _rules(rules: LoadedRules | None) -> LoadedRules | None:
    """Return None for options that are too long, because other hosts would reject the process."""
    if rules is None or len(rules.requires) > LOADED_ENTRIES_MAX:
        return None
    texts = (*rules.requires, rules.schedule, rules.timezone)
    return rules if max(map(len, texts)) <= TEXT_LENGTH_MAX else None


def _cause(cause: ProcessCause) -> ProcessCause:
    code, text, details, previous = cause
    return ProcessCause(code, text[:TEXT_LENGTH_MAX], details[:TEXT_LENGTH_MAX], previous)


def _exit(frame: ExitFrame | None) -> ExitFacts | None:
    if frame is None:
        return None
    why = frame.spawn_error[:TEXT_LENGTH_MAX]
    return ExitFacts(frame.code, frame.signal, frame.run_time_ms, why)
