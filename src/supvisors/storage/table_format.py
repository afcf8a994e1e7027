"""Converts the assignment table to bytes and back, for the disk, the bus and JetStream.

The bytes are JSON, compressed because the records of a large table repeat each other.
"""

from __future__ import annotations

import ipaddress
import zlib
from collections import defaultdict
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final, TypeVar, get_args

import msgspec

from supvisors.core.protocol.messages import (
    Batch,
    LargeCall,
    SavedTable,
    TableFetch,
    TableMessage,
    TableProbe,
    TableState,
    TableUpdate,
    Version,
    Vote,
)
from supvisors.core.protocol.records import HostRecord, Machine, TableRecord
from supvisors.formats.migrations import MALFORMED_ERRORS, UNMARKED, migrate_batch
from supvisors.formats.versions import FORMAT

#: The longest JSON that is accepted, which is enough for about 400,000 records.
JSON_BYTES_MAX: Final = 256 * 1024 * 1024

_KINDS: Final = {kind.__name__: kind for kind in get_args(TableRecord)}
_DECODERS: Final[dict[str, msgspec.json.Decoder[Any]]] = {
    name: msgspec.json.Decoder(list[kind])  # type: ignore[valid-type]
    for name, kind in _KINDS.items()
}

Form = TypeVar("Form")


class TableFormatError(Exception):
    """The bytes are damaged, or were not written by this module. The text quotes no record."""


class _Batch(msgspec.Struct):
    base: Version | None
    version: Version
    #: lists of records, by the name of their class
    records: dict[str, msgspec.Raw]


class _StreamBatch(_Batch):
    format: int = FORMAT


class _Marker(msgspec.Struct):
    format: int = UNMARKED


class _Saved(msgspec.Struct):
    disk: str
    promise: Vote | None
    table: _Batch
    is_lost: bool


_Hook = Callable[[type, object], object]


class _Message(msgspec.Struct, omit_defaults=True):
    probe: TableProbe | None = None
    state: TableState | None = None
    fetch: TableFetch | None = None
    update: tuple[Vote, _Batch] | None = None
    call: LargeCall | None = None


def encode_batch(batch: Batch) -> bytes:
    """Encode a batch of changes to the assignment table for JetStream."""
    form = _form_of(batch)
    return _pack(_StreamBatch(form.base, form.version, form.records))


def decode_batch(data: bytes) -> Batch:
    """Decode a batch from JetStream, or raise `TableFormatError` or `NewerFormatError`."""
    text = _decompressed(data)
    found = _parsed(text, _Marker).format
    return _batch_of(_parsed(_migrated(text, found), _Batch))


def encode_saved(saved: SavedTable) -> bytes:
    """Encode a snapshot or a batch of changes for the assignment table's file."""
    return _pack(_Saved(saved.disk, saved.promise, _form_of(saved.table), saved.is_lost))


def decode_saved(data: bytes, found: int = FORMAT) -> SavedTable:
    """Decode a snapshot or a batch from a file of format `found`, or raise `TableFormatError`."""
    form = _parsed(_migrated(_decompressed(data), found, "table"), _Saved)
    return SavedTable(form.disk, form.promise, _batch_of(form.table), form.is_lost)


def encode_message(message: TableMessage) -> bytes:
    """Encode a message between hosts about the assignment table as compressed JSON."""
    match message:
        case TableProbe():
            return _pack(_Message(probe=message))
        case TableState():
            return _pack(_Message(state=message))
        case TableFetch():
            return _pack(_Message(fetch=message))
        case LargeCall():
            return _pack(_Message(call=message))
        case TableUpdate(epoch, batch):
            return _pack(_Message(update=(epoch, _form_of(batch))))


def decode_message(
    data: bytes, decode_request: _Hook, json_bytes_max: int = JSON_BYTES_MAX
) -> TableMessage:
    """Decode a message between hosts about the assignment table, or raise `TableFormatError`."""
    form = _parsed(_decompressed(data, json_bytes_max), _Message, decode_request)
    if form.update is not None:
        return TableUpdate(form.update[0], _batch_of(form.update[1]))
    message = form.probe or form.state or form.fetch or form.call
    if message is None:
        raise TableFormatError("the message is of no known type")
    return message


def _form_of(batch: Batch) -> _Batch:
    groups: defaultdict[str, list[TableRecord]] = defaultdict(list)
    for record in batch.records:
        groups[type(record).__name__].append(record)
    records = {name: msgspec.Raw(msgspec.json.encode(group)) for name, group in groups.items()}
    return _Batch(batch.base, batch.version, records)


def _batch_of(form: _Batch) -> Batch:
    try:
        groups = [_DECODERS[name].decode(group) for name, group in form.records.items()]
    except (KeyError, msgspec.MsgspecError, UnicodeError, RecursionError):
        raise TableFormatError("a record is invalid or of an unknown type") from None
    records = (_repaired(record) for group in groups for record in group)
    return Batch(form.base, form.version, tuple(records))


def has_valid_ip(machine: Machine) -> bool:
    """Return whether a machine's `ip` is '' or an IP address without a zone."""
    try:
        ipaddress.ip_address(machine.ip or "::")
    except ValueError:
        return False
    return "%" not in machine.ip


def _repaired(record: TableRecord) -> TableRecord:
    """Return a record without a machine whose IP address is invalid, which a peer could send.

    Rejecting the record instead would discard the whole table, on every director.
    """
    if isinstance(record, HostRecord) and record.machine and not has_valid_ip(record.machine):
        return replace(record, machine=None)
    return record


def _pack(form: msgspec.Struct) -> bytes:
    return zlib.compress(msgspec.json.encode(form), 1)


def _decompressed(data: bytes, json_bytes_max: int = JSON_BYTES_MAX) -> bytes:
    stream = zlib.decompressobj()
    try:
        text = stream.decompress(data, json_bytes_max)
    except zlib.error:
        raise TableFormatError("the data is corrupt") from None
    if not stream.eof:
        raise TableFormatError("the data is incomplete or too long")
    return text


def _parsed(text: bytes, kind: type[Form], hook: _Hook | None = None) -> Form:
    try:
        return msgspec.json.decode(text, type=kind, dec_hook=hook)
    except (msgspec.MsgspecError, UnicodeError, RecursionError):
        raise TableFormatError("the data has an unknown format") from None


def _migrated(text: bytes, found: int, batch_key: str = "") -> bytes:
    """Return JSON with its batch (the whole object, or that at `batch_key`) in today's format."""
    if found == FORMAT:
        return text
    content = _parsed(text, dict[str, Any])
    try:
        migrate_batch(content[batch_key] if batch_key else content, found)
    except MALFORMED_ERRORS:
        raise TableFormatError("the data has an unknown format") from None
    return msgspec.json.encode(content)
