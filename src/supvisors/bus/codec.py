"""Defines the messages between agents (envelopes), and converts them to and from JSON.

Decoding any bytes either returns an envelope or raises `PeerMessageError`. Decoding an encoded
envelope returns an equal value.

In each message, `v` is the sender's bus version, and `since` is the oldest version that can read
it. A receiver accepts the message if its own version is in that range. This version sets `since`
equal to `v`, so only agents with the same version can communicate.
"""

from __future__ import annotations

from dataclasses import fields, is_dataclass
from functools import cache
from typing import Annotated, Any, Final

import msgspec

from supvisors.bus.validation import (
    InvalidValueError,
    check_call,
    check_heartbeat,
    check_name_message,
    check_range,
    check_record,
    check_replay,
    check_snapshot,
)
from supvisors.core.operators.decoding import decode_command
from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    PeerSnapshot,
    ProcessChanged,
    ReportsChanged,
    StreamRecord,
    SupervisordLeaving,
)
from supvisors.core.protocol.limits import PUBLISHED_MAX, Count, Name, PublishedCount
from supvisors.core.protocol.messages import (
    Call,
    CallResult,
    EventHistory,
    Heartbeat,
    HistoryQuery,
    HostLost,
    HostRecovered,
    HostSets,
    NameClaim,
    NameResponse,
)
from supvisors.core.protocol.records import DesiredState
from supvisors.domain.runs import PROGRAMS_MAX, REPORTS_MAX

#: The bus version. Raise it for a change that agents of the previous release would misinterpret.
VERSION: Final = 6
#: The reason under which messages of another bus version are counted.
VERSION_MISMATCH: Final = "incompatible protocol version"
#: The size limit of a heartbeat or record. A longer record is not sent, so peers detect a gap and
#: fetch a snapshot.
STREAM_BYTES_MAX: Final = 1 << 20
#: The size limit of a request, call or call result. It leaves room for a long command line.
REQUEST_BYTES_MAX: Final = 1 << 16
#: The size limit of a response, which is enough for a snapshot of tens of thousands of processes.
RESPONSE_BYTES_MAX: Final = 1 << 24
#: The most JSON objects and values in a message, which determine the cost of decoding it. Real
#: data reaches `RESPONSE_BYTES_MAX` at about the same point.
OBJECTS_MAX: Final = 200_000
VALUES_MAX: Final = 1_500_000
#: The most parts that a table message may have.
TABLE_PARTS_MAX: Final = 10_000


class PeerMessageError(Exception):
    """A peer sent bytes that are not a valid message for this bus version.

    Attributes:
        reason: the category under which the message is counted, such as `invalid value`.
        detail: a description of the exact problem.
    """

    def __init__(self, reason: str, detail: str) -> None:
        super().__init__(reason, detail)
        self.reason = reason
        self.detail = detail

    def __str__(self) -> str:
        return f"{self.reason}: {self.detail}"


class BusVersionError(PeerMessageError):
    """The sender of a message uses a bus version that this agent cannot read.

    Attributes:
        version: the sender's bus version.
    """

    def __init__(self, version: int) -> None:
        super().__init__(VERSION_MISMATCH, f"the sender uses bus version {version}")
        self.version = version


class HeartbeatEnvelope(msgspec.Struct, frozen=True, tag_field="kind", tag="tick"):
    """The periodic message that shows peers that an agent is alive, and how far its stream is.

    Attributes:
        boot: the unique ID of this run of the sending agent.
        seq: the number of its last record, 0 before the first.
        sent_ms: POSIX time on the sender's clock.
    """

    boot: Name
    seq: Count
    sent_ms: PublishedCount
    heartbeat: Heartbeat


class RecordEnvelope(msgspec.Struct, frozen=True):
    """A broadcast state change, such as a process event: number `seq` of the agent run `boot`."""

    boot: str
    seq: int
    record: StreamRecord


class StreamRequest(msgspec.Struct, frozen=True, tag_field="kind", tag="ask"):
    """A request for the records of a stream, or for a process snapshot.

    Attributes:
        number: the request ID, which the response repeats.
        address: the owner of the stream.
        boot: the incarnation of the owner's agent, or '' if the requester does not know it.
        after: the last record that the requester has, or None to request a snapshot.
        had: the hosts that a snapshot may omit, or None for a complete snapshot.
    """

    number: Count
    address: Name
    boot: str
    after: Count | None = None
    had: HostSets | None = None


class RecordsReply(msgspec.Struct, frozen=True):
    """A response that resends missed records: those after number `after` of agent run `boot`."""

    number: int
    address: str
    boot: str
    after: int
    records: tuple[StreamRecord, ...]


class SnapshotReply(msgspec.Struct, frozen=True, tag_field="kind", tag="list"):
    """A response with a host's process states, current up to record `seq` of agent run `boot`."""

    number: Count
    address: Name
    boot: Name
    seq: Count
    peer_list: PeerSnapshot


class NothingYet(msgspec.Struct, frozen=True, tag_field="kind", tag="not yet"):
    """The response to a fetch if the agent does not know the processes of that host yet."""

    number: Count
    address: Name


class CallEnvelope(msgspec.Struct, frozen=True, tag_field="kind", tag="call"):
    """A remote procedure call from one agent to another, such as a command to start a process."""

    call: Call


class CallResultEnvelope(msgspec.Struct, frozen=True, tag_field="kind", tag="outcome"):
    """The result of a call, for the agent that made it."""

    answer: CallResult


class ClaimEnvelope(msgspec.Struct, frozen=True, tag_field="kind", tag="claim"):
    """An agent's request to a director for permission to use its host name on this machine."""

    claim: NameClaim


class DecisionEnvelope(msgspec.Struct, frozen=True, tag_field="kind", tag="verdict"):
    """A director's decision on whether the receiving machine may use its host name."""

    verdict: NameResponse


class HistoryRequest(msgspec.Struct, frozen=True, tag_field="kind", tag="past wanted"):
    """A request for process events that the sender has missed."""

    wanted: HistoryQuery


class HistoryReply(msgspec.Struct, frozen=True, tag_field="kind", tag="past"):
    """A response with the past events that the agent still has."""

    past: EventHistory


class RelayRequest(msgspec.Struct, frozen=True, tag_field="kind", tag="relay"):
    """A request from a member (a host without the cluster state) to a director, which has it.

    Attributes:
        number: the request ID, which the response repeats.
        data: JSON, which `agent/relay/messages.py` decodes.
    """

    number: Count
    data: msgspec.Raw


class RelayReply(msgspec.Struct, frozen=True, tag_field="kind", tag="relayed"):
    """A director's JSON response to the member's `RelayRequest` that has the same `number`."""

    number: Count
    data: msgspec.Raw


class TablePart(msgspec.Struct, frozen=True, tag_field="kind", tag="table"):
    """Part `index` of a message about the assignment table that was split into `count` parts."""

    number: Count
    index: int
    count: int
    data: bytes


FetchReply = RecordsReply | SnapshotReply | NothingYet
Directed = CallEnvelope | CallResultEnvelope | ClaimEnvelope | DecisionEnvelope
Envelope = (
    HeartbeatEnvelope
    | RecordEnvelope
    | StreamRequest
    | HistoryRequest
    | RelayRequest
    | FetchReply
    | HistoryReply
    | RelayReply
    | Directed
    | TablePart
)


# Wire formats that differ from the envelopes: each record is stored under the name of its type.


class _AnyRecord(
    msgspec.Struct,
    frozen=True,
    omit_defaults=True,
    rename={
        "changed": "ProcessChanged",
        "reports": "ReportsChanged",
        "added": "GroupAdded",
        "removed": "GroupRemoved",
        "reset": "GroupsReset",
        "leaving": "SupervisordLeaving",
        "lost": "Lost",
        "found": "Found",
        "desired": "DesiredState",
    },
):
    changed: ProcessChanged | None = None
    reports: ReportsChanged | None = None
    added: GroupAdded | None = None
    removed: GroupRemoved | None = None
    reset: GroupsReset | None = None
    leaving: SupervisordLeaving | None = None
    lost: HostLost | None = None
    found: HostRecovered | None = None
    desired: DesiredState | None = None


class _RecordForm(msgspec.Struct, frozen=True, tag_field="kind", tag="record"):
    boot: Name
    seq: int
    record: _AnyRecord


class _RecordsForm(msgspec.Struct, frozen=True, tag_field="kind", tag="records"):
    number: Count
    address: Name
    boot: Name
    after: Count
    records: tuple[_AnyRecord, ...]


_Form = (
    HeartbeatEnvelope
    | _RecordForm
    | StreamRequest
    | _RecordsForm
    | SnapshotReply
    | NothingYet
    | CallEnvelope
    | CallResultEnvelope
    | ClaimEnvelope
    | DecisionEnvelope
    | HistoryRequest
    | HistoryReply
    | RelayRequest
    | RelayReply
    | TablePart
)


class _Outgoing(msgspec.Struct):
    v: int
    since: int
    body: Any


class _Incoming(msgspec.Struct):
    v: int
    since: int
    body: _Form


class _Head(msgspec.Struct):
    v: int
    since: int


class _Outline(msgspec.Struct, gc=False):
    """Any level of a snapshot message, with the entries of its lists left undecoded."""

    body: _Outline | None = None
    peer_list: _Outline | None = None
    processes: Annotated[tuple[_Outline, ...], msgspec.Meta(max_length=PROGRAMS_MAX)] = ()
    recent: Annotated[tuple[_Outline, ...], msgspec.Meta(max_length=PROGRAMS_MAX)] = ()
    reports: Annotated[tuple[_Outline, ...], msgspec.Meta(max_length=REPORTS_MAX)] = ()


_FIELDS: Final = {
    ProcessChanged: "changed",
    ReportsChanged: "reports",
    GroupAdded: "added",
    GroupRemoved: "removed",
    GroupsReset: "reset",
    SupervisordLeaving: "leaving",
    HostLost: "lost",
    HostRecovered: "found",
    DesiredState: "desired",
}


class Codec:
    """Encodes and decodes envelopes.

    Args:
        version: the bus version to write and to accept.
    """

    def __init__(self, version: int = VERSION) -> None:
        self.version = version
        self._encode = msgspec.json.Encoder().encode
        self._decode = msgspec.json.Decoder(_Incoming, dec_hook=decode_command).decode
        self._head = msgspec.json.Decoder(_Head).decode

    def encode(self, envelope: Envelope) -> bytes:
        """Return an envelope as JSON."""
        form: Any = envelope
        match envelope:
            case HeartbeatEnvelope(boot, seq, sent_ms, heartbeat):
                form = HeartbeatEnvelope(boot, seq, sent_ms, _without_defaults(heartbeat))
            case SnapshotReply(number, address, boot, seq, snapshot):
                form = SnapshotReply(number, address, boot, seq, _without_defaults(snapshot))
            case RecordEnvelope(boot, seq, record):
                form = _RecordForm(boot, seq, _named(record))
            case RecordsReply(number, address, boot, after, records):
                form = _RecordsForm(number, address, boot, after, tuple(map(_named, records)))
        return self._encode(_Outgoing(self.version, self.version, form))

    def decode(self, data: bytes) -> Envelope:
        """Decode and validate an envelope.

        Raises:
            PeerMessageError: the data is too long, is invalid, or has another bus version.
        """
        if len(data) > RESPONSE_BYTES_MAX:
            raise PeerMessageError("message too long", f"{len(data)} bytes")
        try:
            if len(data) > STREAM_BYTES_MAX:
                self._check_lengths(data)
            incoming = self._decode(data)
            self._check_version(incoming)
            return _validated(incoming.body)
        except InvalidValueError as error:
            raise PeerMessageError("invalid value", str(error)) from None
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            self._check_head(data)
            raise PeerMessageError("invalid message format", str(error)) from None

    def _check_lengths(self, data: bytes) -> None:
        """Reject overlong lists at a small part of the cost of decoding them."""
        if data.count(b"{") > OBJECTS_MAX or data.count(b",") > VALUES_MAX:
            raise InvalidValueError("the message has too many entries")
        try:
            msgspec.json.decode(data, type=_Outline)
        except msgspec.ValidationError as error:
            self._check_head(data)
            raise InvalidValueError(str(error)) from None

    def _check_head(self, data: bytes) -> None:
        """Raise `BusVersionError` if a message that failed to decode has another bus version."""
        try:
            head = self._head(data)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
            return
        self._check_version(head)

    def _check_version(self, head: _Head | _Incoming) -> None:
        if not 1 <= head.since <= head.v <= PUBLISHED_MAX:
            raise PeerMessageError("invalid value", "the range of bus versions is invalid")
        if not head.since <= self.version <= head.v:
            raise BusVersionError(head.v)


def _without_defaults(value: Any) -> Any:
    """Omit fields that have their default value, in the messages that every agent receives."""
    kind: type = type(value)
    if kind is tuple and value and is_dataclass(value[0]):
        return [_without_defaults(each) for each in value]
    defaults = _defaults_of(kind)
    if defaults is None:
        return value
    return {
        name: _without_defaults(each)
        for name, default in defaults
        if (each := getattr(value, name)) != default
    }


@cache
def _defaults_of(kind: type) -> tuple[tuple[str, object], ...] | None:
    return tuple((each.name, each.default) for each in fields(kind)) if is_dataclass(kind) else None


def _named(record: StreamRecord) -> _AnyRecord:
    given: dict[str, Any] = {_FIELDS[type(record)]: record}
    return _AnyRecord(**given)


def _record(form: _AnyRecord) -> StreamRecord:
    given = [
        record
        for record in (
            form.changed,
            form.reports,
            form.added,
            form.removed,
            form.reset,
            form.leaving,
            form.lost,
            form.found,
            form.desired,
        )
        if record is not None
    ]
    if len(given) != 1:
        raise InvalidValueError(
            f"a message must contain exactly one entry of a known type, but has {len(given)}"
        )
    check_record(given[0])
    return given[0]


def _validated(form: _Form) -> Envelope:
    match form:
        case _RecordForm(boot, seq, record):
            check_range(seq - 1)  # the first one is 1
            return RecordEnvelope(boot, seq, _record(record))
        case _RecordsForm(number, address, boot, after, records):
            return RecordsReply(number, address, boot, after, tuple(map(_record, records)))
        case HeartbeatEnvelope():
            check_heartbeat(form.heartbeat)
        case SnapshotReply():
            check_snapshot(form.peer_list)
        case CallEnvelope(call):
            check_call(call)
        case ClaimEnvelope(message) | DecisionEnvelope(message):
            check_name_message(message)
        case HistoryReply(history):
            check_replay(history)
        case TablePart():
            check_range(form.index, form.count - form.index - 1, maximum=TABLE_PARTS_MAX)
    return form
