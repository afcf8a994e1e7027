"""Envelopes: the messages between agents, as JSON bytes and back.

Invariants: any bytes give an envelope or `PeerMessageError`, and nothing else; an envelope that was
encoded is decoded to what it was. `v` is the version of its writer and `since` the oldest
reader that understands it. A reader accepts an envelope if its own version is in that range. This
version writes `since` equal to `v`, so only agents with the same version can communicate.
"""

from __future__ import annotations

from dataclasses import fields, is_dataclass
from functools import cache
from typing import Any, Final

import msgspec

from supvisors.bus.validation import (
    PUBLISHED_MAX,
    InvalidValueError,
    check_call,
    check_heartbeat,
    check_hosts,
    check_list,
    check_name_message,
    check_past,
    check_record,
    check_wanted,
    count,
    word,
)
from supvisors.core.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    PeerSnapshot,
    ProcessChanged,
    ReportsChanged,
    StreamRecord,
    SupervisordLeaving,
)
from supvisors.core.messages import (
    Call,
    Heartbeat,
    HostLost,
    HostRecovered,
    HostSets,
    NameClaim,
    NameVerdict,
    Past,
    PastWanted,
)
from supvisors.core.messages import CallResult as CallAnswer
from supvisors.core.records import DesiredState

#: The bus version. Raise it for a change that agents of the previous release would misinterpret.
VERSION: Final = 3
#: The reason under which messages of another bus version are counted.
VERSION_MISMATCH: Final = "incompatible protocol version"
#: Longest tick or record. A longer record is not sent: peers miss it and fetch the list.
STREAM_BYTES_MAX: Final = 1 << 20
#: Longest request, call or outcome of a call: a few words, or a long command line.
ASK_BYTES_MAX: Final = 1 << 16
#: Longest answer: the lists of some ten thousand processes.
ANSWER_BYTES_MAX: Final = 1 << 24
#: The most parts that a table message may have.
TABLE_PARTS_MAX: Final = 10_000


class PeerMessageError(Exception):
    """Bytes that no agent of a version that we understand sends: the peer's fault.

    Attributes:
        reason: what kind of fault it is: `too long`, `not an envelope`, `version`, `value`.
        detail: what exactly is wrong, for people.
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
    """A heartbeat.

    Attributes:
        boot: identity of the agent.
        seq: number of its last record, 0 before the first.
        sent_ms: date on its own clock, in POSIX ms.
    """

    boot: str
    seq: int
    sent_ms: int
    heartbeat: Heartbeat


class RecordEnvelope(msgspec.Struct, frozen=True):
    """Record `seq` of the stream of the agent `boot`."""

    boot: str
    seq: int
    record: StreamRecord


class StreamRequest(msgspec.Struct, frozen=True, tag_field="kind", tag="ask"):
    """A request for the records of a stream, or for the list.

    Attributes:
        number: comes back in the answer.
        address: the owner of the stream.
        boot: identity of its agent, '' when the asker never heard it.
        after: the last record that the asker has, None when it wants the list.
        had: the hosts that a list may leave out, None for a list with all.
    """

    number: int
    address: str
    boot: str
    after: int | None = None
    had: HostSets | None = None


class RecordsReply(msgspec.Struct, frozen=True):
    """Answer: the records after `after` of the stream of the agent `boot`."""

    number: int
    address: str
    boot: str
    after: int
    records: tuple[StreamRecord, ...]


class SnapshotReply(msgspec.Struct, frozen=True, tag_field="kind", tag="list"):
    """Answer: the list, true at record `seq` of the stream of the agent `boot`."""

    number: int
    address: str
    boot: str
    seq: int
    peer_list: PeerSnapshot


class NothingYet(msgspec.Struct, frozen=True, tag_field="kind", tag="not yet"):
    """Answer: nothing is known of this address yet."""

    number: int
    address: str


class CallEnvelope(msgspec.Struct, frozen=True, tag_field="kind", tag="call"):
    """A call for one agent."""

    call: Call


class CallResultEnvelope(msgspec.Struct, frozen=True, tag_field="kind", tag="outcome"):
    """The result of a call, for the agent that made it."""

    answer: CallAnswer


class ClaimEnvelope(msgspec.Struct, frozen=True, tag_field="kind", tag="claim"):
    """A claim to the name of the sender."""

    claim: NameClaim


class VerdictEnvelope(msgspec.Struct, frozen=True, tag_field="kind", tag="verdict"):
    """A director's verdict on a claim to the name of the receiver."""

    verdict: NameVerdict


class PastRequest(msgspec.Struct, frozen=True, tag_field="kind", tag="past wanted"):
    """A request for process events that the asker has missed."""

    wanted: PastWanted


class PastReply(msgspec.Struct, frozen=True, tag_field="kind", tag="past"):
    """Answer: the past events that the asked agent still has."""

    past: Past


class RelayRequest(msgspec.Struct, frozen=True, tag_field="kind", tag="relay"):
    """A request of a member to a director; `agent/relay/messages.py` reads it.

    Attributes:
        number: comes back in the answer.
    """

    number: int
    data: msgspec.Raw


class RelayReply(msgspec.Struct, frozen=True, tag_field="kind", tag="relayed"):
    """Answer: what the director has for that request."""

    number: int
    data: msgspec.Raw


class TablePart(msgspec.Struct, frozen=True, tag_field="kind", tag="table"):
    """Part `index` of the `count` parts of a table message; see `bus/table_channel.py`."""

    number: int
    index: int
    count: int
    data: bytes


Answer = RecordsReply | SnapshotReply | NothingYet
Directed = CallEnvelope | CallResultEnvelope | ClaimEnvelope | VerdictEnvelope
Envelope = (
    HeartbeatEnvelope
    | RecordEnvelope
    | StreamRequest
    | PastRequest
    | RelayRequest
    | Answer
    | PastReply
    | RelayReply
    | Directed
    | TablePart
)


# --- the forms on the wire that differ from the values: a record goes under its type's name ---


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
    boot: str
    seq: int
    record: _AnyRecord


class _RecordsForm(msgspec.Struct, frozen=True, tag_field="kind", tag="records"):
    number: int
    address: str
    boot: str
    after: int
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
    | VerdictEnvelope
    | PastRequest
    | PastReply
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
    """Encodes and decodes as an agent of one version does.

    Args:
        version: what this agent writes and understands.
    """

    def __init__(self, version: int = VERSION) -> None:
        self.version = version
        self._encode = msgspec.json.Encoder().encode
        self._decode = msgspec.json.Decoder(_Incoming).decode
        self._head = msgspec.json.Decoder(_Head).decode

    def encode(self, envelope: Envelope) -> bytes:
        """Return the bytes of an envelope."""
        form: Any = envelope
        match envelope:
            case HeartbeatEnvelope(boot, seq, sent_ms, heartbeat):
                form = HeartbeatEnvelope(boot, seq, sent_ms, _without_defaults(heartbeat))
            case RecordEnvelope(boot, seq, record):
                form = _RecordForm(boot, seq, _named(record))
            case RecordsReply(number, address, boot, after, records):
                form = _RecordsForm(number, address, boot, after, tuple(map(_named, records)))
        return self._encode(_Outgoing(self.version, self.version, form))

    def decode(self, data: bytes) -> Envelope:
        """Return the envelope that `data` is.

        Raises:
            PeerMessageError: it is none that this version understands.
        """
        if len(data) > ANSWER_BYTES_MAX:
            raise PeerMessageError("message too long", f"{len(data)} bytes")
        try:
            incoming = self._decode(data)
            self._check_version(incoming)
            return _opened(incoming.body)
        except InvalidValueError as error:
            raise PeerMessageError("invalid value", str(error)) from None
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            self._check_head(data)
            raise PeerMessageError("invalid message format", str(error)) from None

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
    """Leave out the fields that a reader fills in: every agent gets every beat."""
    kind: type = type(value)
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


def _opened(form: _Form) -> Envelope:
    match form:
        case HeartbeatEnvelope(boot, seq, sent_ms, heartbeat):
            word("boot", boot)
            count(seq)
            count(sent_ms, most=PUBLISHED_MAX)
            check_heartbeat(heartbeat)
            return form
        case _RecordForm(boot, seq, record):
            word("boot", boot)
            count(seq - 1)  # the first one is 1
            return RecordEnvelope(boot, seq, _record(record))
        case CallEnvelope(call):
            check_call(call)
            return form
        case CallResultEnvelope(answer):
            word("the call ID", answer.call_id)
            return form
        case ClaimEnvelope(message) | VerdictEnvelope(message):
            check_name_message(message)
            return form
        case PastRequest(wanted):
            check_wanted(wanted)
            return form
        case PastReply(past):
            check_past(past)
            return form
        case RelayRequest() | RelayReply() | TablePart():
            count(form.number)
            if isinstance(form, TablePart):
                count(form.index, form.count - form.index - 1, most=TABLE_PARTS_MAX)
            return form
        case _:
            return _opened_fetch(form)


def _opened_fetch(form: StreamRequest | _RecordsForm | SnapshotReply | NothingYet) -> Envelope:
    count(form.number)
    word("address", form.address)
    match form:
        case StreamRequest(after=after, had=had):
            count(after or 0)
            check_hosts(had)
            return form
        case _RecordsForm(number, address, boot, after, records):
            word("boot", boot)
            count(after)
            return RecordsReply(number, address, boot, after, tuple(map(_record, records)))
        case SnapshotReply(boot=boot, seq=seq, peer_list=peer_list):
            word("boot", boot)
            count(seq)
            check_list(peer_list)
            return form
        case NothingYet():
            return form
