"""The frames of the tap as the agent reads them, and what they mean to the core.

Invariants: applying the records to `rewind(list, records)` gives `list`. So the core can catch up
on missed records one by one.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Literal

import msgspec

from supvisors.api.roles import Role
from supvisors.core.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    ProcessChanged,
    ProcessListLoaded,
    ReportsChanged,
    SupervisordLeaving,
    TapRecord,
)
from supvisors.model import (
    TEXT_LENGTH_MAX,
    USUAL_TIMING,
    ExitFacts,
    ProcessInfo,
    ProcessState,
    Timing,
)
from supvisors.runs import ProgramReport

#: Version of the frames that this agent understands; the plugin has the same constant.
TAP_VERSION = 4


class ExitFrame(msgspec.Struct):
    """How a run ended."""

    code: int | None = None
    signal: int | None = None
    run_time_ms: int | None = None
    spawn_error: str = ""


#: What was before an event: state, expected, pid, date, exit, cause, restarts, again.
Was = tuple[int, bool, int, int, ExitFrame | None, str, int, bool]


class ProcessFrame(msgspec.Struct):
    """A process in a list; `timing` is startsecs, startretries and stopwaitsecs."""

    group: str
    name: str
    state: int
    expected: bool
    pid: int
    event_ns: int
    exit: ExitFrame | None
    cause: str
    restarts: int
    again: bool
    timing: tuple[int, int, int]


class HelloFrame(msgspec.Struct, tag="hello"):
    """First frame of a stream: whose it is, and the options of `[supvisors]`.

    `roll` is the file in which supervisord keeps what it runs (`shared/pid_table.py`).
    `instance` identifies that supervisord, as JSON (`shared/instance.py`).
    `witness` is the secret that a predecessor of this agent handed over, '' when none did.
    `conf` is supervisord's main file.
    """

    v: int
    boot: str
    supervisord_pid: int
    identifier: str
    file: str
    options: dict[str, str]
    problems: dict[str, str]
    roll: str = ""
    instance: str = ""
    witness: str = ""
    conf: str = ""
    plugin: str = ""
    supervisor: str = ""
    python: str = ""


class SnapshotFrame(msgspec.Struct, tag="snapshot"):
    """All processes as of record `seq`, for a reader that stood at record `after`.

    The records from `after + 1` to `seq` follow, but for those in `lost` (first, last).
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
        """Number of the last record before those that follow."""
        return self.lost[1] if self.lost else self.after


class EventFrame(msgspec.Struct, tag="event"):
    """A process changed state; `number` counts these alone."""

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
    cause: str
    restarts: int
    again: bool
    was: Was
    report: ProgramReport | None = None


class ReportsFrame(msgspec.Struct, tag="reports"):
    """Reports changed although no process changed state."""

    seq: int
    reports: tuple[ProgramReport, ...]


class AddedFrame(msgspec.Struct, tag="added"):
    """A group came."""

    seq: int
    group: str
    processes: list[ProcessFrame]


class RemovedFrame(msgspec.Struct, tag="removed"):
    """A group was removed; `was` holds the last reported state of its processes."""

    seq: int
    group: str
    was: list[ProcessFrame]
    reports: tuple[ProgramReport, ...] = ()


class ResetFrame(msgspec.Struct, tag="reset"):
    """Supervisord reloaded: all processes before and after."""

    seq: int
    was: list[ProcessFrame]
    processes: list[ProcessFrame]
    reports: tuple[ProgramReport, ...] = ()


class StoppingFrame(msgspec.Struct, tag="stopping"):
    """Supervisord began to stop everything."""

    seq: int
    mode: Literal["shutdown", "reload"]


Record = EventFrame | ReportsFrame | AddedFrame | RemovedFrame | ResetFrame | StoppingFrame
StreamFrame = HelloFrame | SnapshotFrame | Record


class CallFrame(msgspec.Struct, tag="call"):
    """A call of `supvisors.<method>` at supervisord.

    Attributes:
        by: the name that the caller gave.
        role: `admin` if the HTTP server allows all commands, otherwise `watch`.
    """

    id: int
    method: str
    params: list[msgspec.Raw]
    by: str = ""
    role: Role = Role.WATCH


class DoneFrame(msgspec.Struct, tag="done"):
    """Result of a verb; `fault` is '' when it was done, `result` what was asked for."""

    id: int
    fault: str = ""
    text: str = ""
    result: str = ""


class WarningsFrame(msgspec.Struct, tag="warnings"):
    """The plugin's current warnings, which replace the previous ones."""

    warnings: tuple[str, ...]


class ReopenLogFrame(msgspec.Struct, tag="reopen_log"):
    """Asks the agent to reopen its log file, because supervisord has received SIGUSR2."""


CommandFrame = CallFrame | DoneFrame | WarningsFrame | ReopenLogFrame

decode_stream = msgspec.json.Decoder(StreamFrame).decode
decode_command = msgspec.json.Decoder(CommandFrame).decode

_STATES = {int(state): state for state in ProcessState}


def loaded(
    address: str, boot: str, snapshot: SnapshotFrame, records: Sequence[Record]
) -> ProcessListLoaded:
    """Return the list that a snapshot describes, as it was before `records` followed."""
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
    """Return what a record says, in the words of the core."""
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
                cause=record.cause[:TEXT_LENGTH_MAX],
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


def rewind(processes: Iterable[ProcessInfo], records: Sequence[Record]) -> list[ProcessInfo]:
    """Return the processes as they were before `records` happened.

    Args:
        processes: all processes after the records.
        records: the records in order, each with what was before it.
    """
    groups: dict[str, dict[str, ProcessInfo]] = {}
    for info in processes:
        groups.setdefault(info.group, {})[info.name] = info
    for record in reversed(records):
        match record:
            case EventFrame():
                group = groups.setdefault(record.group, {})
                group[record.name] = _before(record, group.get(record.name))
            case AddedFrame():
                groups.pop(record.group, None)
            case RemovedFrame():
                groups[record.group] = {info.name: info for info in _infos(record.was)}
            case ResetFrame():
                groups = {}
                for info in _infos(record.was):
                    groups.setdefault(info.group, {})[info.name] = info
            case StoppingFrame() | ReportsFrame():
                pass
    return [info for group in groups.values() for info in group.values()]


def _before(event: EventFrame, after: ProcessInfo | None) -> ProcessInfo:
    """Return the process as it was before an event; its configuration is the same after it."""
    state, expected, pid, event_ns, exit_frame, cause, restarts, again = event.was
    return ProcessInfo(
        group=event.group,
        name=event.name,
        state=_STATES[state],
        expected=expected,
        pid=pid,
        event_ns=event_ns,
        exit=_exit(exit_frame),
        cause=cause[:TEXT_LENGTH_MAX],
        restarts=restarts,
        again=again,
        timing=after.timing if after is not None else USUAL_TIMING,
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
        cause=frame.cause[:TEXT_LENGTH_MAX],
        restarts=frame.restarts,
        again=frame.again,
        timing=Timing(*frame.timing),
    )


def _exit(frame: ExitFrame | None) -> ExitFacts | None:
    if frame is None:
        return None
    why = frame.spawn_error[:TEXT_LENGTH_MAX]
    return ExitFacts(frame.code, frame.signal, frame.run_time_ms, why)
