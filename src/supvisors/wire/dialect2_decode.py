"""Decodes the messages of dialect 2.

Any frames either decode or raise `WireError`. Unknown keys outside the dialect 1 bodies are
ignored, so that later versions can add keys.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Any, Final

import msgspec

from supvisors.domain.model import Body, ProcessFacts
from supvisors.utils import PROCESS_EVENT_HEADER, PROCESS_STATUS_HEADER
from supvisors.wire import dialect1
from supvisors.wire.dialect2 import (
    Gone,
    HeartbeatMessage,
    Live,
    Message,
    Meta,
    Number,
    Page,
    PageMeta,
    Positions,
    RecordMessage,
    RemovedMessage,
    SnapshotMessage,
    SourceId,
    check_facts,
)
from supvisors.wire.errors import Reason, WireError
from supvisors.wire.requests import (
    ALWAYS_SEQUENCED,
    HEARTBEAT_TOPIC,
    PAGE_RECORDS_MAX,
    REMOVED,
    TOPICS,
    ReplayRequest,
    SnapshotRequest,
    parse,
)
from supvisors.wire.schema import TABLE, EventForm, Form, ProcessForm


class _ProcessItem(msgspec.Struct, frozen=True):
    body: ProcessForm
    facts: ProcessFacts | None

    def __post_init__(self) -> None:
        check_facts(self.facts)


class _RecordItem(msgspec.Struct, frozen=True):
    seq: Number
    t: Number
    id: SourceId
    facts: ProcessFacts | None
    body: EventForm

    def __post_init__(self) -> None:
        check_facts(self.facts)


def _item_of(header: str, form: type[Form]) -> Any:
    return _ProcessItem if header == PROCESS_STATUS_HEADER else form


_Statuses: Final = msgspec.defstruct(
    "_Statuses",
    [
        (row.header, list[_item_of(row.header, row.form)], ())  # type: ignore[misc]
        for row in TABLE
        if row.header != PROCESS_EVENT_HEADER
    ],
    frozen=True,
)
_HEADER_OF: Final = {topic: header for header, topic in TOPICS.items()}
_META: Final = msgspec.json.Decoder(Meta)
#: Unlike `_RECORDS`, this does not limit the number of records.
_STORED_RECORDS: Final = msgspec.json.Decoder(list[_RecordItem])
_POSITIONS: Final = msgspec.json.Decoder(Positions)
_PAGE_META: Final = msgspec.json.Decoder(PageMeta)
_GONE: Final = msgspec.json.Decoder(Gone)
_STATUSES: Final = msgspec.json.Decoder(_Statuses)
_RECORDS: Final = msgspec.json.Decoder(
    Annotated[list[_RecordItem], msgspec.Meta(max_length=PAGE_RECORDS_MAX)]
)


def decode(frames: Sequence[bytes]) -> Message:
    """Return the message that `frames` encode.

    Raises:
        WireError: the frames are not exactly one valid message of dialect 2.
    """
    topic = frames[0] if frames else b""
    if topic in _HEADER_OF:
        return _decode_live(_HEADER_OF[topic], frames)
    if topic == REMOVED:
        _check_count(frames, 3)
        return RemovedMessage(_meta(frames), _read(_GONE, frames, 2, Reason.BAD_CONTENT))
    if topic == HEARTBEAT_TOPIC:
        _check_count(frames, 2)
        return HeartbeatMessage(_positions(frames))
    match parse(topic):
        case SnapshotRequest():
            _check_count(frames, 3)
            return SnapshotMessage(topic, _positions(frames), _statuses(frames))
        case ReplayRequest():
            _check_count(frames, 3)
            return Page(topic, _page_meta(frames), _records(frames))
    raise WireError(Reason.UNKNOWN_HEADER, _name(frames), "not a topic of dialect 2")


def _decode_live(header: str, frames: Sequence[bytes]) -> Live:
    _check_count(frames, 3)
    meta = _meta(frames)
    if (header == PROCESS_EVENT_HEADER) is not (meta.id is not None):
        raise WireError(
            Reason.BAD_META, header, "'event' messages must have an id, and other messages must not"
        )
    return Live(header, meta, dialect1.decode((header.encode(), frames[2])))


def _name(frames: Sequence[bytes]) -> str:
    return frames[0].decode("utf-8", "replace") if frames else ""


def _check_count(frames: Sequence[bytes], count: int) -> None:
    if len(frames) != count:
        detail = f"{len(frames)} frames instead of {count}"
        raise WireError(Reason.FRAME_COUNT, _name(frames), detail)


def _read(decoder: Any, frames: Sequence[bytes], index: int, reason: Reason) -> Any:
    try:
        return decoder.decode(frames[index])
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise WireError(reason, _name(frames), str(error)) from None


def _meta(frames: Sequence[bytes]) -> Meta:
    meta: Meta = _read(_META, frames, 1, Reason.BAD_META)
    if meta.seq == 0:
        raise WireError(Reason.BAD_META, _name(frames), "seq is 0, but sequence numbers start at 1")
    try:
        check_facts(meta.facts)
    except ValueError as error:
        raise WireError(Reason.BAD_META, _name(frames), str(error)) from None
    return meta


def _positions(frames: Sequence[bytes]) -> Positions:
    positions: Positions = _read(_POSITIONS, frames, 1, Reason.BAD_META)
    missing = [name for name in ALWAYS_SEQUENCED if name not in positions.seqs]
    if missing:
        raise WireError(Reason.BAD_META, _name(frames), f"seqs lacks {missing}")
    return positions


def _page_meta(frames: Sequence[bytes]) -> PageMeta:
    meta: PageMeta = _read(_PAGE_META, frames, 1, Reason.BAD_META)
    ends = (meta.next is not None) + (meta.live_from is not None) + (meta.gone is not None)
    if ends != 1:
        detail = (
            "a page of replayed events must have exactly one of the fields next, live_from and gone"
        )
        raise WireError(Reason.BAD_META, _name(frames), detail)
    if meta.journal is None and meta.gone is None:
        raise WireError(
            Reason.BAD_META,
            _name(frames),
            "a page of replayed events has no ID of the event journal that it came from",
        )
    return meta


def _statuses(frames: Sequence[bytes]) -> tuple[tuple[Body, ProcessFacts | None], ...]:
    lists = _read(_STATUSES, frames, 2, Reason.BAD_CONTENT)
    found: list[tuple[Body, ProcessFacts | None]] = []
    for header in lists.__struct_fields__:
        for item in getattr(lists, header):
            facts = item.facts if isinstance(item, _ProcessItem) else None
            form = item.body if isinstance(item, _ProcessItem) else item
            found.append((_body(form, frames), facts))
    return tuple(found)


def decode_records(data: bytes) -> tuple[RecordMessage, ...]:
    """Decode and validate journal records (past process events) given as comma-separated JSON.

    Raises:
        WireError: a record is invalid.
    """
    return _records((b"journal", b"", b"[%b]" % data), _STORED_RECORDS)


def count_records(data: bytes) -> int:
    """Validate and count records. This is faster than `decode_records` and raises the same."""
    items = _read(_STORED_RECORDS, (b"journal", b"[%b]" % data), 1, Reason.BAD_CONTENT)
    for item in items:
        if contradiction := item.body.contradiction():
            raise WireError(Reason.BAD_CONTENT, "journal", contradiction)
    return len(items)


def _records(
    frames: Sequence[bytes], decoder: msgspec.json.Decoder[Any] = _RECORDS
) -> tuple[RecordMessage, ...]:
    items = _read(decoder, frames, 2, Reason.BAD_CONTENT)
    return tuple(
        RecordMessage(item.seq, item.t, item.id, item.facts, _body(item.body, frames))
        for item in items
    )


def _body(form: Form, frames: Sequence[bytes]) -> Any:
    contradiction = form.contradiction()
    if contradiction:
        raise WireError(Reason.BAD_CONTENT, _name(frames), contradiction)
    return form.body()
