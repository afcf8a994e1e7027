"""The inputs of the core. Together with outputs.py, this is its complete interface.

The current monotonic time is a separate argument of `Core.handle`. An input that needs a wall-clock
time carries it in a field whose name includes the unit.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import field
from typing import Literal

from supvisors.core.protocol.messages import (
    Absence,
    Batch,
    Call,
    CallResult,
    EventHistory,
    Fence,
    Heartbeat,
    HostLost,
    HostRecovered,
    HostSets,
    LeaseValue,
    Location,
    NameMessage,
    QueryAction,
    Request,
    RosterEntry,
    SavedTable,
    TableMessage,
)
from supvisors.core.protocol.records import (
    NO_STORED_RULES,
    DesiredState,
    DirectorRecord,
    Machine,
    RulesRecord,
)
from supvisors.domain.immutable import immutable
from supvisors.domain.model import ExitFacts, ProcessState
from supvisors.domain.notice import Notice
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ExtraArgs
from supvisors.domain.runs import BY_NOTHING, ProcessCause, ProgramReport


@immutable
class Started:
    """The agent is ready to publish. This is always the first input, and carries the saved state.

    Attributes:
        fences: the saved fence records.
        desired: the desired state that was saved outside the table.
        journal_incarnations: which process events the journal contains. It maps each address to its
            supervisord's incarnations, newest first, as pairs of boot ID and last event number. It
            is empty without a journal.
        absences: the saved absence records.
        roster: an entry for each name that the core was created with; empty if the roster cannot
            change.
        table: the assignment table on the local disk, or None if nothing can be saved.
        reports: the last saved process lists of other hosts.
        directors: the saved record whose names the core was created with, or None.
        rules: the saved copy of the stored rules.
        missing_hosts: if the saved roster is lost, the hosts that only other saved state names.
    """

    fences: tuple[Fence, ...] = ()
    desired: tuple[DesiredState, ...] = ()
    journal_incarnations: Mapping[str, Sequence[tuple[str, int]]] = field(default_factory=dict)
    absences: tuple[Absence, ...] = ()
    roster: tuple[RosterEntry, ...] = ()
    table: SavedTable | None = None
    reports: tuple[HostLost, ...] = ()
    directors: DirectorRecord | None = None
    rules: RulesRecord = NO_STORED_RULES
    missing_hosts: tuple[str, ...] = ()


@immutable
class Wake:
    """A timer input: the time at which the core asked to be called again has been reached."""


@immutable
class LocalTick:
    """The agent's own timer has fired, which happens once per tick period.

    Attributes:
        address: the local address.
        remote_ms, local_ms: the two timestamps of the address status, in POSIX ms. Both come from
            the local clock.
        warnings: messages about problems with this host's disk, journal and keys.
        machine: the local supervisord, and where it runs now.
        stall: why supervisord does not respond, or '' if it does.
        ended: runs that have ended during that stall.
        crashed_pids: other processes that have crashed during it, and wait for `autorestart`.
        silent_guards: the directors whose permit guards do not answer that of this host.
    """

    address: str
    remote_ms: int
    local_ms: int
    warnings: tuple[Notice, ...] = ()
    machine: Machine | None = None
    stall: str = ""
    ended: tuple[ProgramReport, ...] = ()
    crashed_pids: tuple[int, ...] = ()
    silent_guards: tuple[str, ...] = ()


@immutable
class ProcessListLoaded:
    """A snapshot of all processes of a host has been loaded from its supervisord.

    Later changes arrive as numbered records from the tap, the event listener inside supervisord.

    Attributes:
        boot: the boot ID of the supervisord that numbers the records.
        seq: the number of the last record that the snapshot includes.
        lost: the first and last number of the records that are no longer available, or None.
        number: the number of the last process event that the snapshot includes.
        reports: all current program reports. Unlike the processes, they are not rewound to `seq`.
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


@immutable
class ProcessChanged:
    """A process changed state on an address.

    Attributes:
        wall_ns: the time of the event by the clock of the address, in POSIX ns.
        exit: how the process exited, if this event is an exit.
        cause, restarts, again: `why` and the others of `ProcessInfo`, after the change.
        number: the number by which clients identify the event. It counts only the process events of
            this boot, from 1 and without gaps other than `SKIPPED_EVENT`.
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
    cause: ProcessCause = BY_NOTHING
    restarts: int = 0
    again: bool = False
    number: int = 0
    report: ProgramReport | None = None


@immutable
class ReportsChanged:
    """A host's reports on its programs have changed, although no process changed state.

    Clients receive no `event` for this, but the health of a process may have changed.
    """

    address: str
    boot: str
    seq: int
    reports: tuple[ProgramReport, ...]


@immutable
class GroupAdded:
    """A process group was added to an address's Supervisor configuration, or changed there."""

    address: str
    boot: str
    seq: int
    group: str
    processes: tuple[ProcessInfo, ...]


@immutable
class GroupRemoved:
    """A process group was removed from an address's Supervisor configuration.

    Attributes:
        reports: the program reports that the removal has changed.
    """

    address: str
    boot: str
    seq: int
    group: str
    reports: tuple[ProgramReport, ...] = ()


@immutable
class GroupsReset:
    """A supervisord has reloaded, and this process list replaces its previous one.

    An agent also sends this when it has loaded a new snapshot from its supervisord.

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


@immutable
class SupervisordLeaving:
    """A supervisord has begun to stop all its programs in order to shut down or reload."""

    address: str
    boot: str
    seq: int
    mode: Literal["shutdown", "reload"]


@immutable
class SupervisordDied:
    """The local supervisord has died. Its processes that were alive keep running as orphans."""


@immutable
class AgentLeaving:
    """The agent is exiting, normally after SIGTERM. This is always the last input.

    Attributes:
        with_supervisord: its supervisord is dead, and none of its processes is still running.
    """

    with_supervisord: bool = False


# --- from the bus: messages of other agents, and the state of the links ---------------


@immutable
class HeartbeatReceived:
    """A heartbeat has arrived from a peer.

    Attributes:
        remote_ms: when it was sent, by the peer's clock, in POSIX ms.
        local_ms: when it arrived, by the local clock, in POSIX ms.
        incarnation: the incarnation of the peer's agent.
    """

    address: str
    remote_ms: int
    local_ms: int
    incarnation: str
    heartbeat: Heartbeat


@immutable
class PeerSnapshot:
    """A snapshot of one host's processes and related cluster state, sent to another agent.

    Attributes:
        tap_boot, tap_seq: the last record of that address's tap that the snapshot includes.
        processes: every process of that address.
        lost: the responding agent's records of lost hosts. Only the master's are authoritative.
        recent: the last process events up to `tap_seq`, for a requester that has missed them.
        desired: the records that the responding agent knows and its table lacks. For a member, all
            records that concern its programs.
        tap_number: the number of the last process event that the snapshot includes.
        silent: like `lost`, for hosts whose supervisord may still be alive without its agent.
        left_out: the hosts omitted from `lost` and `silent`, or None if all were requested at once.
        roster: the whole roster, if it was requested.
        locations: for a member, those of its programs that are assigned to other hosts.
        timestamp: for a member, the highest timestamp that the responding agent knows.
        reports, leaving, reports_seq: as in `ProcessListLoaded`.
        rules: for a member, the master's stored rules if the member has others.
        unmet_requires: for a member, those of its programs with a liveness check or a memory limit
            whose `requires` is unmet.
        stops: from a member, the stops that it accepted while it was a director; otherwise None.
        removed_groups: for a member, see `DesiredStates`.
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
    unmet_requires: tuple[str, ...] = ()
    stops: tuple[DesiredState, ...] | None = None
    removed_groups: tuple[tuple[str, int], ...] = ()


@immutable
class StreamRecordReceived:
    """The next record of a peer's event stream. Each record arrives once, and in order.

    Attributes:
        address: the owner of the stream. If the record is a `TapRecord`, it has the same address.
        incarnation: the incarnation of the peer's agent.
    """

    address: str
    incarnation: str
    record: StreamRecord


@immutable
class StreamGap:
    """Records of a peer's event stream were missed. Delivery pauses until the core fetches them."""

    address: str
    incarnation: str


@immutable
class SnapshotReceived:
    """A peer's process snapshot, which replaces all earlier records of its stream.

    Attributes:
        incarnation: the incarnation of the peer's agent, whose later records follow.
    """

    address: str
    incarnation: str
    peer_list: PeerSnapshot


@immutable
class HistoryReceived:
    """A peer has returned the past process events that this agent had missed and requested."""

    address: str
    past: EventHistory


@immutable
class LinkCut:
    """The connection to a peer has been closed, as the core requested with `CutLink`."""

    address: str


@immutable
class OtherVersionReceived:
    """A peer has sent a message of another bus version, which shows only that it is alive."""

    address: str


@immutable
class RemovalReported:
    """A peer has rejected a connection because this host was removed from the cluster."""

    address: str


@immutable
class CallReceived:
    """A peer requests an action on this host."""

    address: str
    call: Call


@immutable
class CallResultReceived:
    """A peer has returned the result of a call from this agent."""

    address: str
    answer: CallResult


@immutable
class ProbeReport:
    """The result of a liveness probe of a peer's supervisord.

    Attributes:
        answer: `lives` if supervisord has just sent an authenticated response. `gone` if its port
            refuses connections, which means that it is dead. Otherwise `silent`, which is reported
            at most once per tick.
        boot: the boot ID of the supervisord that responded.
        agent: the state of its agent: it `runs`, was `stopped` by an operator, has `refused` its
            options, or `dies` repeatedly. `orphaned` means that supervisord is dead, and that the
            agent responds on behalf of the programs that still run. `incompatible` means that the
            agent uses another bus version.
        why: for `refused` and `dies`, the kind of failure. It is only displayed.
        ended: runs that have finally ended since the agent went down.
    """

    address: str
    answer: Literal["lives", "gone", "silent"]
    boot: str = ""
    agent: Literal["", "runs", "stopped", "refused", "dies", "orphaned", "incompatible"] = ""
    why: str = ""
    ended: tuple[ProgramReport, ...] = ()


@immutable
class HolderResponded:
    """Two machines use one host name, and the current owner has just proved that it is alive."""

    address: str


@immutable
class NameMessageReceived:
    """A peer asks for permission to use a host name, or answers such a request from this agent.

    This detects cloned machines. A heartbeat from a machine that does not own its name is also
    delivered as such a request.
    """

    address: str
    message: NameMessage


@immutable
class NatsLink:
    """The connection to a NATS server has been established or lost.

    The NATS engine reports a lost connection before the peers' heartbeats can time out. It repeats
    that the connection is up after it has discarded messages, and while it receives them late.

    Attributes:
        why: the connected server, or the reason why there is no connection.
    """

    is_up: bool
    why: str = ""


@immutable
class LeaseResult:
    """The result of reading or writing the master lease in NATS.

    Attributes:
        number: the number of that operation.
        outcome: `done` on success, `refused` if the key has another revision, or `failed`. A failed
            write may or may not have been applied.
        revision: the key's revision after a successful operation, or 0 if the key does not exist.
        value: the value that was read, or None if the key does not exist.
    """

    number: int
    outcome: Literal["done", "refused", "failed"]
    revision: int = 0
    value: LeaseValue | None = None


# --- the assignment table ------------------------------------------------------------------


@immutable
class TableMessageReceived:
    """A peer has sent a message that replicates the master's table of process assignments."""

    address: str
    message: TableMessage


@immutable
class TableSaved:
    """A write of the assignment table to the local disk has been synced, or has failed."""

    is_saved: bool = True


@immutable
class TableStreamRead:
    """The result of reading the changes of the assignment table from JetStream.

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


@immutable
class TableStreamWritten:
    """The result of appending changes of the assignment table to JetStream.

    The fields are as in `TableStreamRead`. A write that failed may have been applied. If another
    write came first, `error` is ''.
    """

    number: int
    sequence: int | None = None
    length: int = 0
    error: str = ""


@immutable
class TableStreamLost:
    """The JetStream stream that stores the assignment table was deleted or purged."""


TableStreamResult = TableStreamRead | TableStreamWritten | TableStreamLost


# --- from operators ------------------------------------------------------------------------


@immutable
class SetFence:
    """An operator fences an address, which isolates it from the cluster, or lifts the fence.

    The caller has checked that the address is in the address list.
    """

    address: str
    fenced: bool


@immutable
class ExtraArgsChanged:
    """A change of the roster has changed which hosts may add arguments to programs."""

    extra_args: ExtraArgs


@immutable
class SetAbsence:
    """An operator marks a host as switched off on purpose, or removes that mark.

    The caller has validated the request.
    """

    address: str


@immutable
class RecoverQuorum:
    """An operator declares the unreachable voters permanently lost, to restore the quorum."""


TapRecord = (
    ProcessChanged | ReportsChanged | GroupAdded | GroupRemoved | GroupsReset | SupervisordLeaving
)
#: A request through supervisord has a number, and one through the control socket has a string.
RequestId = int | str


@immutable
class DirectCommand:
    """An operator starts processes on this host, without the master.

    The core responds with a `CompleteRequest` output.

    Attributes:
        request: the ID of the request.
        namespecs: the processes. The caller has checked that they exist.
        argument: extra command-line arguments for the processes.
        wait: respond when the start has finished, not when supervisord has accepted it.
        by: the operator's name, or '' if it is unknown.
    """

    request: RequestId
    namespecs: tuple[str, ...]
    argument: str = ""
    wait: bool = True
    by: str = ""


@immutable
class MasterRequest:
    """An operator's request, such as a start or stop, that is forwarded to the master.

    The core responds with a `CompleteRequest` output.

    Attributes:
        request: the ID of the request.
        wanted: the request itself. The caller has validated its names and its strategy.
        wait: respond when it has been carried out, not when the master has accepted it.
        by: as in `DirectCommand`.
    """

    request: RequestId
    wanted: Request
    wait: bool = True
    by: str = ""


@immutable
class RemoteQuery:
    """An operator's query or maintenance action for one host, such as reading a log.

    The core responds with a `CompleteRequest` output.

    Attributes:
        request: the ID of the request.
        address: the target host. The caller has checked that it is in the address list.
        namespec: the process, if the action concerns one.
        argument: for `tail`, a channel and a number of bytes, optionally followed by an offset and
            a file ID. For `statistics`, `host` or `processes`. For `log_level` and `signal`, the
            name of the level or signal. For `reread`, `preview` or `begin`, and a key.
    """

    request: RequestId
    action: QueryAction
    address: str
    namespec: str
    argument: str


@immutable
class LocalResult:
    """The local supervisord has accepted or rejected an action that the core requested.

    Attributes:
        fault: the name of one of Supervisor's `Faults`, or '' if the action was accepted.
        result: the requested data, if any.
        is_outcome_unknown: supervisord did not respond, so the action may or may not have run.
    """

    call_id: str
    fault: str = ""
    text: str = ""
    result: str = ""
    is_outcome_unknown: bool = False


#: The records that an agent's stream can contain.
StreamRecord = TapRecord | HostLost | HostRecovered | DesiredState
BusInput = (
    HeartbeatReceived
    | StreamRecordReceived
    | StreamGap
    | SnapshotReceived
    | HistoryReceived
    | LinkCut
    | OtherVersionReceived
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
ExitInput = SupervisordDied | AgentLeaving
Input = (
    Started
    | Wake
    | LocalTick
    | ProcessListLoaded
    | TapRecord
    | BusInput
    | ProbeReport
    | HolderResponded
    | NatsLink
    | LeaseResult
    | TableSaved
    | TableStreamResult
    | OperatorInput
    | LocalResult
    | ExitInput
)
