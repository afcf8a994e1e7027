"""The outputs of the core: actions that the adapters execute, in the order they are returned."""

from __future__ import annotations

from typing import Literal

from supvisors.core.protocol.inputs import RequestId, StreamRecord
from supvisors.core.protocol.messages import (
    Absence,
    Batch,
    Call,
    CallResult,
    Fence,
    Heartbeat,
    HistoryQuery,
    HostLost,
    HostSets,
    LeaseValue,
    NameMessage,
    RosterEntry,
    RpcAction,
    SavedTable,
    TableMessage,
    Version,
)
from supvisors.core.protocol.records import DesiredState, DirectorRecord, RulesRecord
from supvisors.domain.immutable import immutable
from supvisors.domain.model import Body, ProcessFacts
from supvisors.domain.permits import PermitConfig
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import BY_NOTHING, Instructions, ProcessCause, RunCommand

LogValue = str | int | float | bool | None


@immutable
class Publish:
    """Publish an event or a status to the clients of the event interface.

    Attributes:
        source: for a process event, its address, the boot ID of its supervisord, and its event
            number, which counts that boot's events. It is the same on every agent and survives
            agent restarts.
        facts: additional details of a process event or process status.
        gone: the process or application no longer exists, and this is its last status.
    """

    body: Body
    source: tuple[str, str, int] | None = None
    facts: ProcessFacts | None = None
    gone: bool = False


@immutable
class PublishLoss:
    """Notify clients of the processes that were lost with their host."""

    lost: HostLost


@immutable
class PublishSurvival:
    """Notify clients that processes of an earlier `PublishLoss` have kept running.

    Attributes:
        survivors: the current states of those processes.
        at_ns: when their host reported again, in POSIX ns.
    """

    lost: HostLost
    survivors: tuple[ProcessInfo, ...]
    at_ns: int


@immutable
class PublishRemoval:
    """Notify clients that a process, application or host was removed without a status change."""

    body: Body


@immutable
class EventsBegin:
    """Announces the event number after which a newly seen host's process events are published."""

    address: str
    boot: str
    number: int


@immutable
class EventGap:
    """A range of process events that no host has, and that clients will never receive.

    Attributes:
        boot: the boot ID of the address's supervisord.
        first, last: the numbers of the first and the last missing event.
    """

    address: str
    boot: str
    first: int
    last: int


@immutable
class LogEntry:
    """A message that explains a decision of the core, for the log and the event history.

    Attributes:
        reason: a short message without variable parts, so that it can be searched for.
        facts: the variable parts as names and values, in display order.
        level: `warn` if it needs attention, `info` if it interests operators, and `debug` if it
            interests only developers.
        code: the kind of history entry (see `journal/system_history.py`), or '' to only log it.
        unlogged: further facts for the history entry, which are not written to the log.
    """

    reason: str
    facts: tuple[tuple[str, LogValue], ...] = ()
    level: Literal["debug", "info", "warn"] = "info"
    code: str = ""
    unlogged: tuple[tuple[str, LogValue], ...] = ()


@immutable
class PersistFences:
    """Save the records of which hosts are fenced to disk, before any later output is executed."""

    fences: tuple[Fence, ...]


@immutable
class PersistDesiredState:
    """Save the operators' commands that are not in the assignment table yet.

    They must be on disk before any later output is executed.
    """

    records: tuple[DesiredState, ...]


@immutable
class PersistRules:
    """Save the cluster-wide rules to the local disk, so that they survive an agent restart."""

    record: RulesRecord


@immutable
class PersistAbsences:
    """Save the records of which hosts are switched off on purpose to disk."""

    absences: tuple[Absence, ...]


@immutable
class PersistReports:
    """Save the last process lists of these hosts, without waiting for the disk."""

    reports: tuple[HostLost, ...]


@immutable
class PersistRoster:
    """Save the list of the cluster's hosts to disk, without changing any connection."""

    entries: tuple[RosterEntry, ...]


@immutable
class RosterChanged:
    """Save the new list of hosts, connect to the added ones, and disconnect from removed ones.

    Attributes:
        entries: the whole roster, sorted by slot.
        changed: the entries that are new or have changed.
    """

    entries: tuple[RosterEntry, ...]
    changed: tuple[RosterEntry, ...]


@immutable
class DirectorsChanged:
    """Save the directors, and restart the agent if this host's role changes.

    Attributes:
        added: the directors to which this agent has no link yet.
    """

    record: DirectorRecord
    added: tuple[RosterEntry, ...]


# --- for the bus ---------------------------------------------------------------------------


@immutable
class SendHeartbeat:
    """Send a heartbeat to every peer."""

    heartbeat: Heartbeat


@immutable
class AppendRecord:
    """Append a record to this agent's event stream, to which every peer subscribes."""

    record: StreamRecord


@immutable
class FetchStream:
    """Request the missed records of a peer's stream, or its process snapshot.

    Attributes:
        address: the owner of the stream.
        incarnation: the incarnation of its agent, from its latest heartbeat.
        whole: request a snapshot even if the missed records would be enough.
        via: another peer to query because the owner is unreachable, or None to query the owner.
        had: the hosts that the snapshot may omit, or None to request all of them at once.
    """

    address: str
    incarnation: str
    whole: bool
    via: str | None = None
    had: HostSets | None = None


@immutable
class FetchHistory:
    """Request missed process events from a peer. The response is `HistoryReceived`.

    Attributes:
        address: the peer. In NATS mode, the local address stands for the JetStream event stream.
    """

    address: str
    wanted: HistoryQuery


@immutable
class CutLink:
    """Stop exchanging messages with a peer. `LinkCut` confirms this."""

    address: str


@immutable
class RestoreLink:
    """Reconnect to a peer from which the core had disconnected on purpose."""

    address: str


@immutable
class SendCall:
    """Send a call to a peer, which responds at most once."""

    address: str
    call: Call


@immutable
class SendCallResult:
    """Send a peer the result of its call."""

    address: str
    answer: CallResult


@immutable
class ReadLease:
    """Read the master lease from NATS. At most one `LeaseResult` follows."""

    number: int


@immutable
class WriteLease:
    """Write the master lease if its key still has `revision`. At most one `LeaseResult` follows."""

    number: int
    revision: int
    value: LeaseValue


# --- for the assignment table --------------------------------------------------------------


@immutable
class SendTableMessage:
    """Send a message that replicates the assignment table to a peer.

    If `address` is None, it goes to all hosts that keep a copy of the table.
    """

    address: str | None
    message: TableMessage


@immutable
class SaveTable:
    """Append changes to the assignment table on disk, or replace the whole file.

    The result arrives as one `TableSaved` input.
    """

    saved: SavedTable


@immutable
class ReadTableStream:
    """Read the assignment table's changes since a version from NATS JetStream.

    The result arrives as one `TableStreamRead` input.
    """

    number: int
    after: Version


@immutable
class WriteTableStream:
    """Append table changes to JetStream, if its last message still has the number `sequence`.

    The result arrives as `TableStreamWritten`.
    """

    number: int
    sequence: int
    batch: Batch


# --- for the supervisords of peers ---------------------------------------------------------


@immutable
class ProbeTarget:
    """A supervisord that is monitored with liveness probes.

    Attributes:
        secret: the secret that authenticates its responses.
        ask: probe it at every tick. Otherwise a connection is only held open, so that the death of
            supervisord is noticed immediately.
        ip, port: the IP address and `internal_port` that the host has reported, if any.
    """

    address: str
    secret: str
    ask: bool = False
    ip: str = ""
    port: int = 0


@immutable
class MonitorProbes:
    """Set the supervisords that receive liveness probes. The results arrive as `ProbeReport`."""

    targets: tuple[ProbeTarget, ...]


@immutable
class ProbeHolders:
    """Check whether the supervisords that own disputed host names are still alive.

    Each response arrives as `HolderResponded`.
    """

    holders: tuple[ProbeTarget, ...]


@immutable
class SendNameMessage:
    """Send a request for permission to use a host name, or the decision on such a request.

    A decision goes to all machines that use the peer's name.
    """

    address: str
    message: NameMessage


# --- for the local supervisord, and for operators -------------------------------------------


@immutable
class ConfigurePermits:
    """Replace the configuration of this host's permit guard.

    Attributes:
        reported: the name, IP address and `internal_port` that each director has reported.
        has_master: the bus works, so the guards should be able to reach each other too.
    """

    config: PermitConfig
    reported: tuple[tuple[str, str, int], ...] = ()
    has_master: bool = False


@immutable
class RunLocal:
    """Execute an action, such as a start or stop, in the local supervisord or in this agent.

    The result arrives as `LocalResult`. The fields have the same meaning as in `Call`.
    """

    call_id: str
    action: RpcAction
    namespec: str
    argument: str
    cause: ProcessCause = BY_NOTHING
    run: RunCommand | None = None


@immutable
class InstructPlugin:
    """Send the plugin in supervisord its per-program settings, such as which must not start.

    They are also saved for the next start of supervisord, and reach the plugin before any later
    `RunLocal`.
    """

    instructions: Instructions


@immutable
class CompleteRequest:
    """Return the result of a request to the operator.

    Attributes:
        fault: the name of one of Supervisor's `Faults`, or '' on success.
        text: the error message, with a hint.
        result: the requested data, or '' if the request returns none.
        not_yet: the request has failed only because the master is changing, and can be repeated.
    """

    request: RequestId
    fault: str = ""
    text: str = ""
    result: str = ""
    not_yet: bool = False


EventOutput = Publish | PublishRemoval | EventsBegin | EventGap
Persist = (
    PersistFences
    | PersistDesiredState
    | PersistAbsences
    | PersistReports
    | PersistRoster
    | PersistRules
)
BusOutput = (
    SendHeartbeat
    | AppendRecord
    | FetchStream
    | FetchHistory
    | CutLink
    | RestoreLink
    | SendCall
    | SendCallResult
    | SendTableMessage
    | SendNameMessage
)
LeaseOutput = ReadLease | WriteLease
TableStreamOutput = ReadTableStream | WriteTableStream
Output = (
    EventOutput
    | PublishLoss
    | PublishSurvival
    | LogEntry
    | Persist
    | RosterChanged
    | DirectorsChanged
    | RunLocal
    | InstructPlugin
    | ConfigurePermits
    | CompleteRequest
    | MonitorProbes
    | ProbeHolders
    | BusOutput
    | LeaseOutput
    | SaveTable
    | TableStreamOutput
)
