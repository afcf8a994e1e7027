"""The message types and encoders of dialect 2, which adds sequence numbers, snapshots and replay.

The decoder is in `dialect2_decode.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Annotated, Any, Final, NamedTuple

import msgspec

from supvisors.domain.model import Body, ProcessEvent, ProcessFacts
from supvisors.wire import dialect1
from supvisors.wire.requests import HEARTBEAT_TOPIC, NUMBER_MAX, PAGE_RECORDS_MAX, REMOVED, TOPICS

#: The version of the metadata around the bodies. Clients reject any other version.
VERSION: Final = 2
#: Exit codes and signals are signed integers of 32 bits.
CODE_MAX: Final = 2**31 - 1

Number = Annotated[int, msgspec.Meta(ge=0, le=NUMBER_MAX)]
Identity = Annotated[str, msgspec.Meta(pattern=r"^[A-Za-z0-9_-]{1,32}$")]
Version = Annotated[int, msgspec.Meta(ge=VERSION, le=VERSION)]

#: The unique ID of a process event, which is the same on every publisher: the address, the boot ID
#: of its supervisord, and a number that counts the events of that boot from 1. A gap means a loss.
SourceId = tuple[str, str, Number]
#: The same for values that need no validation.
Source = tuple[str, str, int]
#: For each address, the boot ID of its supervisord and the number of its last event that was either
#: published or lost for good.
Sources = dict[str, tuple[str, Number]]
#: The value of a field that is omitted from the JSON.
LEFT_OUT: Final = msgspec.UNSET
#: Follows the address in the ID of a record about a process that was lost, or has survived.
LOST_SUFFIX: Final = "/lost"


class Boot(NamedTuple):
    """One run of a supervisord in a journal's index.

    Attributes:
        last: the number of its last event, whether or not the journal has that event.
        t, record: the publication time (Unix time in ms) and the number of its last record.
    """

    id: str
    last: Number
    t: Number
    record: Number


#: The index of a journal: for each address, the latest runs of its supervisord, oldest first.
Boots = dict[str, list[Boot]]


def check_facts(facts: ProcessFacts | None) -> None:
    """Check that a process's exit code, signal, run time and restart count can be encoded.

    Raises:
        ValueError: a number is out of range.
    """
    if facts is not None and not (
        -CODE_MAX - 1 <= (facts.exit_code or 0) <= CODE_MAX
        and -CODE_MAX - 1 <= (facts.signal or 0) <= CODE_MAX
        and 0 <= (facts.run_time_ms or 0) <= NUMBER_MAX
        and 0 <= facts.restarts <= NUMBER_MAX
    ):
        raise ValueError(f"a number is out of range in {facts}")


class Meta(msgspec.Struct, frozen=True, omit_defaults=True):
    """The second frame of a live message. Fields that are None are omitted.

    Attributes:
        stream: the publisher's ID, which changes whenever the agent starts.
        seq: the sequence number for this header and stream, starting at 1.
        t: the time of publication, as Unix time in ms.
        id: the event ID. Only `event` messages have one.
        facts: details of the process. Only `event` and `process` messages have them.
        record: the number of an event's record in the publisher's journal. It is None if there is
            no journal or the number is no longer known.
    """

    v: Version
    stream: Identity
    seq: Number
    t: Number
    id: SourceId | None = None
    facts: ProcessFacts | None = None
    record: Number | None = None


class Position(msgspec.Struct, frozen=True):
    """How far the publisher's journal (its on-disk log of process events) has been written.

    Attributes:
        id: the journal's ID. Each journal has its own record numbers.
        seq: the number of the last record that is durable on disk. That record was published before
            the message that contains this position.
    """

    id: Identity
    seq: Number


class Positions(msgspec.Struct, frozen=True):
    """A publisher's current sequence numbers, sent as the second frame of heartbeats and snapshots.

    Attributes:
        seqs: the last sequence number of each header and of `removed`; 0 before the first message.
            `health` and `alarm` are left out instead of being 0.
        journal: None if the publisher has no journal.
        sources: the last event of each address. A heartbeat lists only recently active addresses.
        cluster: the ID of the cluster, once the publisher knows it.
        stale: set by a member that receives no updates from a director.
    """

    v: Version
    stream: Identity
    t: Number
    seqs: dict[str, Number]
    journal: Position | None = None
    sources: Sources | msgspec.UnsetType = LEFT_OUT
    cluster: Identity | msgspec.UnsetType = LEFT_OUT
    stale: bool | msgspec.UnsetType = LEFT_OUT


class PageMeta(msgspec.Struct, frozen=True):
    """The second frame of a replay page. Exactly one of `next`, `live_from` and `gone` is set.

    Attributes:
        journal: the ID and the end of the journal, or None if the publisher has none.
        next: the value of `after` to request the next page with.
        live_from: on the last page, the sequence number of the first live event that the pages do
            not contain.
        gone: set on an empty page if the requested records are no longer available. It is the
            number of the oldest available record.
        sources: on the last page, as in `Positions`, covering the events before `live_from`.
        boots: the journal's index, if `gone` is set because the request named another journal.
    """

    v: Version
    stream: Identity
    t: Number
    journal: Position | None = None
    next: Number | None = None
    live_from: Number | None = None
    gone: Number | None = None
    sources: Sources | msgspec.UnsetType = LEFT_OUT
    boots: Boots | msgspec.UnsetType = LEFT_OUT


class Gone(msgspec.Struct, frozen=True):
    """Names the process or application that was removed. `process` is '' for an application."""

    application: str
    process: str = ""


class Live(msgspec.Struct, frozen=True):
    """A decoded status or event that was published as it happened, with its sequence number."""

    header: str
    meta: Meta
    body: Body


class RemovedMessage(msgspec.Struct, frozen=True):
    """An application or a process was removed."""

    meta: Meta
    gone: Gone


class HeartbeatMessage(msgspec.Struct, frozen=True):
    """A periodic message that shows that the publisher is alive and lets clients detect losses."""

    positions: Positions


class SnapshotMessage(msgspec.Struct, frozen=True):
    """All statuses of the requested headers, with the publisher's positions at that moment.

    Attributes:
        statuses: pairs of a body and its facts. Only process statuses have facts.
    """

    topic: bytes
    positions: Positions
    statuses: tuple[tuple[Body, ProcessFacts | None], ...]


class RecordMessage(msgspec.Struct, frozen=True):
    """A process event replayed from the journal.

    Attributes:
        seq: the record number in the journal.
        t: the time of the original publication, as Unix time in ms.
    """

    seq: int
    t: int
    id: tuple[str, str, int]
    facts: ProcessFacts | None
    body: ProcessEvent


class Page(msgspec.Struct, frozen=True):
    """One batch of past process events that a client requested from the journal, oldest first."""

    topic: bytes
    meta: PageMeta
    records: tuple[RecordMessage, ...]


Message = Live | RemovedMessage | HeartbeatMessage | SnapshotMessage | Page

_ENCODER: Final = msgspec.json.Encoder()


def _to_json(value: Any) -> bytes:
    try:
        return _ENCODER.encode(value)
    except UnicodeEncodeError:
        return _ENCODER.encode(dialect1.escape_surrogates(msgspec.to_builtins(value)))


def encode_live(header: str, meta: Meta, data: bytes) -> list[bytes]:
    """Return the ZeroMQ frames that publish a status or event: topic, metadata and JSON `data`."""
    return [TOPICS[header], _to_json(meta), data]


def encode_removed(meta: Meta, gone: Gone) -> list[bytes]:
    """Return the ZeroMQ frames that announce the removal of a process or an application."""
    return [REMOVED, _to_json(meta), _to_json(gone)]


def encode_heartbeat(positions: Positions) -> list[bytes]:
    """Return the frames of a heartbeat."""
    return [HEARTBEAT_TOPIC, _to_json(positions)]


def process_item(data: bytes, facts: ProcessFacts | None) -> bytes:
    """Combine a JSON process status and its details (exit code, etc.) into one snapshot entry."""
    return b'{"body":%b,"facts":%b}' % (data, _to_json(facts))


def encode_statuses(items: Mapping[str, Iterable[bytes]]) -> bytes:
    """Join encoded statuses into the JSON frame of a snapshot, with one list per message type.

    The frame is the same for all clients, so it can be cached until a status changes.

    Args:
        items: the JSON bodies for each requested header except `event`. For `process`, pass the
            results of `process_item`.
    """
    lists = (b'"%b":[%b]' % (name.encode(), b",".join(bodies)) for name, bodies in items.items())
    return b"{%b}" % b",".join(lists)


def encode_snapshot(topic: bytes, positions: Positions, statuses: bytes) -> list[bytes]:
    """Return the frames of a snapshot response: topic, sequence numbers and encoded statuses."""
    return [topic, _to_json(positions), statuses]


def encode_record(
    seq: int, t_ms: int, source: tuple[str, str, int], facts: ProcessFacts | None, data: bytes
) -> bytes:
    """Encode a process event for the journal and for replays. `data` is the event's JSON body."""
    return b'{"seq":%d,"t":%d,"id":%b,"facts":%b,"body":%b}' % (
        seq,
        t_ms,
        _to_json(source),
        _to_json(facts),
        data,
    )


def encode_page(topic: bytes, meta: PageMeta, records: Sequence[bytes]) -> list[bytes]:
    """Return the frames of a replay response: topic, paging metadata and encoded past events."""
    assert len(records) <= PAGE_RECORDS_MAX
    return [topic, _to_json(meta), b"[%b]" % b",".join(records)]
