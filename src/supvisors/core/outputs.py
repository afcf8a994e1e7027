"""Everything that the core asks of the world. Adapters perform outputs in list order."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

from supvisors.core.inputs import RequestId, StreamRecord
from supvisors.core.messages import (
    Absence,
    Batch,
    Call,
    CallResult,
    Fence,
    Heartbeat,
    HostLost,
    HostSets,
    LeaseValue,
    NameMessage,
    PastWanted,
    RosterEntry,
    RpcAction,
    SavedTable,
    TableMessage,
    Version,
)
from supvisors.core.records import DesiredState, DirectorRecord, RulesRecord
from supvisors.model import Body, ProcessFacts
from supvisors.runs import Instructions, RunCommand

Fact = str | int | float | bool | None


@dataclass(frozen=True, slots=True)
class Publish:
    """Tell the clients of the event interface.

    Attributes:
        source: of a process event: address, boot identity of its supervisord, and its number
            there: 1, 2, 3 … without holes. It is the same at every agent, and over restarts of
            agents.
        facts: of an event or the status of a process.
        gone: the process or the application exists no longer; this is its last status.
    """

    body: Body
    source: tuple[str, str, int] | None = None
    facts: ProcessFacts | None = None
    gone: bool = False


@dataclass(frozen=True, slots=True)
class PublishRemoval:
    """A process, an application or an address exists no longer; its last status was published."""

    body: Body


@dataclass(frozen=True, slots=True)
class EventsBegin:
    """Process events of an address that was never met are told from after this number on."""

    address: str
    boot: str
    number: int


@dataclass(frozen=True, slots=True)
class EventGap:
    """Process events of an address that nobody has: clients will never be told of them.

    Attributes:
        boot: identity of its supervisord.
        first, last: their numbers there.
    """

    address: str
    boot: str
    first: int
    last: int


@dataclass(frozen=True, slots=True)
class LogEntry:
    """Why something was decided: a line for the log, the transcript and the history.

    Attributes:
        reason: a short sentence without its variable parts, so that it can be searched for.
        facts: names and values, in the order in which they read best.
        level: `info` for what an operator wants to know, `warn` for what needs attention,
            `debug` for what only a developer needs.
    """

    reason: str
    facts: tuple[tuple[str, Fact], ...] = ()
    level: Literal["debug", "info", "warn"] = "info"


@dataclass(frozen=True, slots=True)
class PersistFences:
    """Keep these fence registers over restarts, before anything that follows is performed."""

    fences: tuple[Fence, ...]


@dataclass(frozen=True, slots=True)
class PersistDesiredState:
    """Save the desired state that the table lacks, before anything that follows is performed."""

    records: tuple[DesiredState, ...]


@dataclass(frozen=True, slots=True)
class PersistRules:
    """Save the stored rules, so that the next agent begins with them."""

    record: RulesRecord


@dataclass(frozen=True, slots=True)
class PersistAbsences:
    """Keep these registers of absence over restarts."""

    absences: tuple[Absence, ...]


@dataclass(frozen=True, slots=True)
class PersistReports:
    """Save the last process lists of these hosts, without waiting for the disk."""

    reports: tuple[HostLost, ...]


@dataclass(frozen=True, slots=True)
class PersistRoster:
    """Replace the saved roster, although the active one has not changed."""

    entries: tuple[RosterEntry, ...]


@dataclass(frozen=True, slots=True)
class RosterChanged:
    """Keep the roster over restarts; link to the addresses that are new, and let go of the removed.

    Attributes:
        entries: all of them, by slot.
        changed: those that are other than before.
    """

    entries: tuple[RosterEntry, ...]
    changed: tuple[RosterEntry, ...]


@dataclass(frozen=True, slots=True)
class DirectorsChanged:
    """Save the record of the directors, and restart the agent if it changes this host's role.

    Attributes:
        added: the directors to which this agent has no link yet.
    """

    record: DirectorRecord
    added: tuple[RosterEntry, ...]


# --- for the bus ---------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class SendHeartbeat:
    """Beat: tell every peer."""

    heartbeat: Heartbeat


@dataclass(frozen=True, slots=True)
class AppendRecord:
    """Append a record to our stream, which every peer follows."""

    record: StreamRecord


@dataclass(frozen=True, slots=True)
class FetchStream:
    """Ask for what was missed of a peer's stream, or for its whole list.

    Attributes:
        address: the owner of the stream.
        incarnation: identity of its agent, as its last beat said it.
        whole: the list is wanted even where the records alone would do.
        via: another peer who hears it, when we do not; None to ask it itself.
        had: the hosts that a list may leave out, None where the asked agent cannot do that.
    """

    address: str
    incarnation: str
    whole: bool
    via: str | None = None
    had: HostSets | None = None


@dataclass(frozen=True, slots=True)
class FetchPast:
    """Ask a peer for process events that were not heard here; answered by `PastReceived`.

    Attributes:
        address: the peer; our own address stands for the durable stream of a hub.
    """

    address: str
    wanted: PastWanted


@dataclass(frozen=True, slots=True)
class CutLink:
    """Take nothing from this peer any more and give it nothing; answered by `LinkCut`."""

    address: str


@dataclass(frozen=True, slots=True)
class RestoreLink:
    """Make the link to a peer that was cut anew."""

    address: str


@dataclass(frozen=True, slots=True)
class SendCall:
    """Ask a peer to do something; it answers once, or never."""

    address: str
    call: Call


@dataclass(frozen=True, slots=True)
class SendCallResult:
    """Tell a peer what became of its call."""

    address: str
    answer: CallResult


@dataclass(frozen=True, slots=True)
class ReadLease:
    """Read the key of the lease; answered by `LeaseResult` once, or never."""

    number: int


@dataclass(frozen=True, slots=True)
class WriteLease:
    """Write the key of the lease if it still has this revision; answered like `ReadLease`."""

    number: int
    revision: int
    value: LeaseValue


# --- for the assignment table --------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class SendTableMessage:
    """Send a message to a peer, or to all that hold a table if `address` is None."""

    address: str | None
    message: TableMessage


@dataclass(frozen=True, slots=True)
class SaveTable:
    """Append a batch to the table on disk, or replace that table; answered by one `TableSaved`."""

    saved: SavedTable


@dataclass(frozen=True, slots=True)
class ReadTableStream:
    """Read the changes since a version from JetStream; answered by one `TableStreamRead`."""

    number: int
    after: Version


@dataclass(frozen=True, slots=True)
class WriteTableStream:
    """Append a batch if `sequence` is still the last message; answered by `TableStreamWritten`."""

    number: int
    sequence: int
    batch: Batch


# --- for the supervisords of peers ---------------------------------------------------------


@dataclass(frozen=True, slots=True)
class ProbeTarget:
    """A supervisord whose witness is attended.

    Attributes:
        secret: what its answers are proved by.
        ask: it is asked at every tick; else a connection is held, so that its end shows at once.
        ip, port: the IP address and `internal_port` that the host has reported, if any.
    """

    address: str
    secret: str
    ask: bool = False
    ip: str = ""
    port: int = 0


@dataclass(frozen=True, slots=True)
class MonitorProbes:
    """Attend these witnesses, and no others; answered by `ProbeReport`, again and again."""

    held: tuple[ProbeTarget, ...]


@dataclass(frozen=True, slots=True)
class ProbeHolders:
    """Probe these supervisords, whose names other machines claim; answered by `HolderResponded`."""

    holders: tuple[ProbeTarget, ...]


@dataclass(frozen=True, slots=True)
class SendNameMessage:
    """Send a claim to a director, or a verdict to the machines that use the name of a peer."""

    address: str
    message: NameMessage


# --- for the local supervisord, and for operators -------------------------------------------


@dataclass(frozen=True, slots=True)
class RunLocal:
    """Have the local supervisord, or this agent, do something; answered by `LocalResult`.

    Attributes:
        run: as in `Call`.
    """

    call_id: str
    verb: RpcAction
    namespec: str
    argument: str
    cause: str = ""
    run: RunCommand | None = None


@dataclass(frozen=True, slots=True)
class InstructPlugin:
    """Send these instructions to the plugin, and save them for the next start of supervisord.

    They reach the plugin before any later `RunLocal`.
    """

    instructions: Instructions


@dataclass(frozen=True, slots=True)
class CompleteRequest:
    """Tell an operator what became of an order.

    Attributes:
        fault: name of the fault among Supervisor's `Faults`, '' when it was done.
        text: why not, and what to do.
        result: what was asked for, '' when that is only that it be done.
    """

    request: RequestId
    fault: str = ""
    text: str = ""
    result: str = ""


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
    | FetchPast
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
    | LogEntry
    | Persist
    | RosterChanged
    | DirectorsChanged
    | RunLocal
    | InstructPlugin
    | CompleteRequest
    | MonitorProbes
    | ProbeHolders
    | BusOutput
    | LeaseOutput
    | SaveTable
    | TableStreamOutput
)
