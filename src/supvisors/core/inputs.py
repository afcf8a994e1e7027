"""Everything that can happen to the core. Reading this file and outputs.py is reading the system.

Times: `now` is given to `Core.handle` apart from the input and is monotonic. A wall time that
a message needs comes inside the input, with its unit in its name.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal

from supvisors.core.messages import (
    Absence,
    Batch,
    Call,
    CallResult,
    Fence,
    Heartbeat,
    HostLost,
    HostRecovered,
    HostSets,
    LeaseValue,
    Location,
    MaintenanceAction,
    NameMessage,
    Past,
    Request,
    RosterEntry,
    SavedTable,
    TableMessage,
)
from supvisors.core.records import (
    NO_STORED_RULES,
    DesiredState,
    DirectorRecord,
    Machine,
    RulesRecord,
)
from supvisors.model import ExitFacts, ExtraArgs, ProcessInfo, ProcessState
from supvisors.runs import ProgramReport


@dataclass(frozen=True, slots=True)
class Started:
    """The agent is ready to publish. The first input, once.

    Attributes:
        fences: the fence registers that were saved.
        desired: the desired state that was saved outside the table.
        told: the process events that the journal has: of each address its lives, the latest
            first, with the number of the last event; empty without a journal.
        absences: the registers of absence that were saved.
        roster: an entry for each name that the core was made with; none where the roster cannot
            change.
        table: the assignment table on the local disk, or None if nothing can be saved.
        reports: the last process lists of other hosts that were saved.
        directors: the record that was saved, whose names the core was made with; otherwise None.
        rules: the stored rules that were saved.
    """

    fences: tuple[Fence, ...] = ()
    desired: tuple[DesiredState, ...] = ()
    told: Mapping[str, Sequence[tuple[str, int]]] = field(default_factory=dict)
    absences: tuple[Absence, ...] = ()
    roster: tuple[RosterEntry, ...] = ()
    table: SavedTable | None = None
    reports: tuple[HostLost, ...] = ()
    directors: DirectorRecord | None = None
    rules: RulesRecord = NO_STORED_RULES


@dataclass(frozen=True, slots=True)
class Wake:
    """The time that `Core.deadline` named has come."""


@dataclass(frozen=True, slots=True)
class LocalTick:
    """Our own timer beats, once in every tick period.

    Attributes:
        address: the local one.
        remote_ms, local_ms: the two dates of its status, in POSIX ms; one clock gives both.
        troubles: of the disk, the journal and the keys of this host, in sentences.
        machine: the local supervisord, and where it runs now.
    """

    address: str
    remote_ms: int
    local_ms: int
    troubles: tuple[str, ...] = ()
    machine: Machine | None = None


@dataclass(frozen=True, slots=True)
class ProcessListLoaded:
    """The whole process list of an address, true at record `seq` of its tap.

    Attributes:
        boot: identity of the supervisord that numbers the records.
        seq: number of the last record that the list includes.
        lost: first and last number of the records that nobody holds any more, or None.
        number: number of the last process event that the list includes.
        reports: all current ones. Unlike the processes, they are not rewound to `seq`.
        leaving: why supervisord is currently stopping all programs, or None if it is not.
        reports_seq: the last record that `reports` and `leaving` include, if that is after `seq`.
    """

    address: str
    boot: str
    seq: int
    processes: tuple[ProcessInfo, ...]
    lost: tuple[int, int] | None = None
    number: int = 0
    reports: tuple[ProgramReport, ...] = ()
    leaving: Literal["shutdown", "reload"] | None = None
    reports_seq: int = 0


@dataclass(frozen=True, slots=True)
class ProcessChanged:
    """A process changed state on an address.

    Attributes:
        wall_ns: date of the event on the clock of the address, in POSIX ns.
        exit: how the run ended, when this change is an end.
        cause, restarts, again: as in `ProcessInfo`, after the change.
        number: counts the process events of this boot alone, from 1 and without holes: what
            clients know the event by.
        report: the program's report, if it has changed.
    """

    address: str
    boot: str
    seq: int
    wall_ns: int
    group: str
    name: str
    state: ProcessState
    expected: bool = True
    pid: int = 0
    exit: ExitFacts | None = None
    cause: str = ""
    restarts: int = 0
    again: bool = False
    number: int = 0
    report: ProgramReport | None = None


@dataclass(frozen=True, slots=True)
class ReportsChanged:
    """Reports changed although no process changed state. Clients receive no event for this."""

    address: str
    boot: str
    seq: int
    reports: tuple[ProgramReport, ...]


@dataclass(frozen=True, slots=True)
class GroupAdded:
    """A group with its processes came into an address's Supervisor configuration."""

    address: str
    boot: str
    seq: int
    group: str
    processes: tuple[ProcessInfo, ...]


@dataclass(frozen=True, slots=True)
class GroupRemoved:
    """A group left an address's Supervisor configuration.

    Attributes:
        reports: those that the removal has changed.
    """

    address: str
    boot: str
    seq: int
    group: str
    reports: tuple[ProgramReport, ...] = ()


@dataclass(frozen=True, slots=True)
class GroupsReset:
    """A supervisord reloaded: these are its processes now, whatever they were before.

    An agent also sends this when it has loaded a new list from its supervisord.

    Attributes:
        reports, leaving, reports_seq: as in `ProcessListLoaded`.
    """

    address: str
    boot: str
    seq: int
    processes: tuple[ProcessInfo, ...]
    reports: tuple[ProgramReport, ...] = ()
    leaving: Literal["shutdown", "reload"] | None = None
    reports_seq: int = 0


@dataclass(frozen=True, slots=True)
class SupervisordLeaving:
    """A supervisord began to stop all its programs, to end or to reload."""

    address: str
    boot: str
    seq: int
    mode: Literal["shutdown", "reload"]


@dataclass(frozen=True, slots=True)
class SupervisordDied:
    """The local supervisord died alone. What the list shows as present runs on without it."""


@dataclass(frozen=True, slots=True)
class AgentLeaving:
    """This agent ends: it was told to (SIGTERM). The last input, once.

    Attributes:
        with_supervisord: its supervisord is dead, and nothing of it runs any more.
    """

    with_supervisord: bool = False


# --- from the bus: what other agents tell and how they are reached ------------------------


@dataclass(frozen=True, slots=True)
class HeartbeatReceived:
    """A heartbeat of a peer arrived.

    Attributes:
        remote_ms: date of the beat on the peer's clock, in POSIX ms.
        local_ms: date of its arrival here, in POSIX ms.
        incarnation: identity of the peer's agent.
    """

    address: str
    remote_ms: int
    local_ms: int
    incarnation: str
    heartbeat: Heartbeat


@dataclass(frozen=True, slots=True)
class PeerSnapshot:
    """The state of one address, for an agent that fetches it.

    Attributes:
        tap_boot, tap_seq: record of that address's tap up to which the list is true.
        processes: every process of that address.
        lost: what the answering agent knows of hosts that are lost; only the master's counts.
        recent: the last changes up to `tap_seq`, for who knew the list before them.
        desired: the records that the responding agent knows and its table lacks. For a member, all
            records that concern its programs.
        tap_number: number of the last process event that the list includes.
        silent: the same as `lost` of hosts whose supervisord may live without its agent.
        left_out: the hosts that `lost` and `silent` lack, None when the asker wanted all at once.
        roster: every entry, if the asker wanted them.
        locations: for a member, those of its programs that are assigned to other hosts.
        timestamp: for a member, the highest one that the responding agent knows.
        reports, leaving, reports_seq: as in `ProcessListLoaded`.
        rules: for a member, the master's stored rules if the member has others.
    """

    tap_boot: str
    tap_seq: int
    processes: tuple[ProcessInfo, ...]
    lost: tuple[HostLost, ...] = ()
    recent: tuple[ProcessChanged, ...] = ()
    desired: tuple[DesiredState, ...] = ()
    tap_number: int = 0
    silent: tuple[HostLost, ...] = ()
    left_out: HostSets | None = None
    roster: tuple[RosterEntry, ...] = ()
    locations: tuple[Location, ...] = ()
    timestamp: int = 0
    reports: tuple[ProgramReport, ...] = ()
    leaving: Literal["shutdown", "reload"] | None = None
    reports_seq: int = 0
    rules: RulesRecord | None = None


@dataclass(frozen=True, slots=True)
class StreamRecordReceived:
    """The next record of a peer's stream. The bus promises order, and each record once.

    Attributes:
        address: the owner of the stream; a `TapRecord` in it carries the same address.
        incarnation: identity of the peer's agent.
    """

    address: str
    incarnation: str
    record: StreamRecord


@dataclass(frozen=True, slots=True)
class StreamGap:
    """Records of a peer's stream did not arrive. None of it comes before `FetchStream` is asked."""

    address: str
    incarnation: str


@dataclass(frozen=True, slots=True)
class SnapshotReceived:
    """The whole list of a peer, in the place of the records before it.

    Attributes:
        incarnation: identity of the peer's agent; the records of that agent follow.
    """

    address: str
    incarnation: str
    peer_list: PeerSnapshot


@dataclass(frozen=True, slots=True)
class PastReceived:
    """A peer answers what we asked of the past."""

    address: str
    past: Past


@dataclass(frozen=True, slots=True)
class LinkCut:
    """The link to a peer was cut, as `CutLink` asked."""

    address: str


@dataclass(frozen=True, slots=True)
class RemovalReported:
    """A peer has rejected a connection because this host was removed from the cluster."""

    address: str


@dataclass(frozen=True, slots=True)
class CallReceived:
    """A peer asks for something to be done here."""

    address: str
    call: Call


@dataclass(frozen=True, slots=True)
class CallResultReceived:
    """A peer says what became of a call of ours."""

    address: str
    answer: CallResult


@dataclass(frozen=True, slots=True)
class ProbeReport:
    """The answer of the witness of a peer's supervisord, or the news that it is gone.

    Attributes:
        answer: `lives`: it has just proved that it does. `gone`: its port refuses connections, so
            that it is dead. `silent`: neither; told once a tick at most.
        boot: identity of the supervisord that answered.
        agent: what became of its agent: `runs`, `stopped` by an operator, `refused` its options,
            or `dies` again and again. `orphaned`: supervisord is dead, and its agent answers for
            the programs that it left.
        why: the refusal, in one line.
    """

    address: str
    answer: Literal["lives", "gone", "silent"]
    boot: str = ""
    agent: Literal["", "runs", "stopped", "refused", "dies", "orphaned"] = ""
    why: str = ""


@dataclass(frozen=True, slots=True)
class HolderResponded:
    """The supervisord that holds a name has responded to a probe of `ProbeHolders`."""

    address: str


@dataclass(frozen=True, slots=True)
class NameMessageReceived:
    """A claim or a verdict of a peer. A heartbeat that is not admitted arrives as a claim."""

    address: str
    message: NameMessage


@dataclass(frozen=True, slots=True)
class NatsLink:
    """The connection to a server of the hub was made, or has ended.

    An engine with a hub tells its end before the silence of all peers could be judged. It repeats
    that the connection is up after it has discarded messages, and while it receives them late.

    Attributes:
        why: the server that answers; or why none does.
    """

    is_up: bool
    why: str = ""


@dataclass(frozen=True, slots=True)
class LeaseResult:
    """The outcome of `ReadLease` or `WriteLease`.

    Attributes:
        number: of that operation.
        outcome: `done`; `refused`, since the key has another revision; `failed`, so that a write
            may have been applied or not.
        revision: of the key after an operation that was done, 0 while it does not exist.
        value: what was read, None while the key does not exist.
    """

    number: int
    outcome: Literal["done", "refused", "failed"]
    revision: int = 0
    value: LeaseValue | None = None


# --- the assignment table ------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class TableMessageReceived:
    """A peer has sent a message about the table."""

    address: str
    message: TableMessage


@dataclass(frozen=True, slots=True)
class TableSaved:
    """The write that `SaveTable` asked for has been synced, or has failed."""

    is_saved: bool = True


@dataclass(frozen=True, slots=True)
class TableStreamRead:
    """The outcome of `ReadTableStream`.

    Attributes:
        sequence: of the last message of the stream, 0 if it is empty, or None if the read failed.
        length: the number of messages in the stream.
        error: why the read failed, for operators.
        batch: the changes that were asked for, or the whole table; None if the stream has no table.
    """

    number: int
    sequence: int | None = None
    length: int = 0
    error: str = ""
    batch: Batch | None = None


@dataclass(frozen=True, slots=True)
class TableStreamWritten:
    """The outcome of `WriteTableStream`; see `TableStreamRead`.

    A write that failed may have been applied. If another write came first, `error` is ''.
    """

    number: int
    sequence: int | None = None
    length: int = 0
    error: str = ""


@dataclass(frozen=True, slots=True)
class TableStreamLost:
    """The stream of the table was deleted or purged."""


TableStreamResult = TableStreamRead | TableStreamWritten | TableStreamLost


# --- from operators ------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class SetFence:
    """An operator fences or unfences an address. The caller has checked that it is listed."""

    address: str
    fenced: bool


@dataclass(frozen=True, slots=True)
class ExtraArgsChanged:
    """Another roster has changed which hosts may add arguments to programs."""

    extra_args: ExtraArgs


@dataclass(frozen=True, slots=True)
class SetAbsence:
    """An operator says that an address is switched off. The caller has checked that it is."""

    address: str


@dataclass(frozen=True, slots=True)
class RecoverQuorum:
    """An operator declares that the voters which cannot be reached are lost for good."""


TapRecord = (
    ProcessChanged | ReportsChanged | GroupAdded | GroupRemoved | GroupsReset | SupervisordLeaving
)
#: Supervisord numbers its calls; a call through the door gets a word.
RequestId = int | str


@dataclass(frozen=True, slots=True)
class DirectCommand:
    """An operator starts processes on this host, without the master; `CompleteRequest` answers.

    Attributes:
        request: identity of the request.
        namespecs: of the processes; the caller has checked that they are known.
        argument: extra arguments of a start.
        wait: answer when it has come to its end, not when supervisord has taken it.
        by: the operator, '' where the caller has no name.
    """

    request: RequestId
    namespecs: tuple[str, ...]
    argument: str = ""
    wait: bool = True
    by: str = ""


@dataclass(frozen=True, slots=True)
class MasterRequest:
    """An operator wants something of the master; `CompleteRequest` answers.

    Attributes:
        request: identity of the request.
        wanted: what; the caller has checked its names and its strategy.
        wait: answer when it is done, not when the master has taken it.
        by: as in `DirectCommand`.
    """

    request: RequestId
    wanted: Request
    wait: bool = True
    by: str = ""


@dataclass(frozen=True, slots=True)
class RemoteQuery:
    """An operator wants something of a supervisord somewhere; `CompleteRequest` answers.

    Attributes:
        request: identity of the request.
        address: where; the caller has checked that it is listed.
        namespec: of the process.
        argument: of `tail`, a channel and a number of bytes, then perhaps an offset and a file id.
            Of `statistics`, `host` or `processes`. Of `update`, the digest of a reading.
    """

    request: RequestId
    verb: Literal["tail", "statistics"] | MaintenanceAction
    address: str
    namespec: str
    argument: str


@dataclass(frozen=True, slots=True)
class LocalResult:
    """The local supervisord has taken, or refused, what `RunLocal` asked for.

    Attributes:
        fault: name of the fault among Supervisor's `Faults`, '' when it was taken.
        result: what was asked for.
        unheard: it did not say, so that whether it was done is unknown.
    """

    call_id: str
    fault: str = ""
    text: str = ""
    result: str = ""
    unheard: bool = False


#: What an agent's stream consists of.
StreamRecord = TapRecord | HostLost | HostRecovered | DesiredState
BusFact = (
    HeartbeatReceived
    | StreamRecordReceived
    | StreamGap
    | SnapshotReceived
    | PastReceived
    | LinkCut
    | RemovalReported
    | CallReceived
    | CallResultReceived
    | TableMessageReceived
    | NameMessageReceived
)
OperatorInput = (
    SetFence
    | SetAbsence
    | RecoverQuorum
    | ExtraArgsChanged
    | DirectCommand
    | MasterRequest
    | RemoteQuery
)
Endings = SupervisordDied | AgentLeaving
Input = (
    Started
    | Wake
    | LocalTick
    | ProcessListLoaded
    | TapRecord
    | BusFact
    | ProbeReport
    | HolderResponded
    | NatsLink
    | LeaseResult
    | TableSaved
    | TableStreamResult
    | OperatorInput
    | LocalResult
    | Endings
)
