"""Dialect 1 of the event interface, in which a message is a header frame and a JSON frame.

For every body, `decode(encode(body)) == body`.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from enum import IntEnum
from typing import Annotated, Any, Final, get_origin

import msgspec

from supvisors.domain.model import Body
from supvisors.wire.errors import Reason, WireError
from supvisors.wire.schema import HEADERS, TABLE, SchemaRow

_BY_BODY: Final[Mapping[type, SchemaRow]] = {row.body: row for row in TABLE}
_BY_HEADER: Final = {row.header.encode(): row for row in TABLE}
_ENCODER: Final = msgspec.json.Encoder()
_PARSER: Final = msgspec.json.Decoder()


def header_of(body: Body) -> str:
    """Return the topic, such as `process` or `event`, under which a status or event is sent."""
    return _BY_BODY[type(body)].header


def body_as_dict(body: Body) -> dict[str, object]:
    """Return a body as a dictionary, with the keys in the order of the specification.

    The result equals `json.loads` of the second frame: codes are `int`, and `addresses` is a list.
    """
    fields: dict[str, object] = msgspec.to_builtins(_BY_BODY[type(body)].form.of(body))
    return fields


def encode(body: Body) -> tuple[bytes, bytes]:
    """Encode a status or an event as two ZeroMQ frames: its topic (header) and its JSON body.

    The JSON is compact UTF-8. The ranges of times, pid and loading are not checked, because the
    model guarantees them.

    Raises:
        AssertionError: the fields of the body are inconsistent, which is an internal error.
    """
    row = _BY_BODY[type(body)]
    form = row.form.of(body)
    contradiction = form.contradiction()
    assert not contradiction, contradiction
    try:
        return row.header.encode(), _ENCODER.encode(form)
    except UnicodeEncodeError:
        return row.header.encode(), _ENCODER.encode(escape_surrogates(msgspec.to_builtins(form)))


def decode(frames: Sequence[bytes]) -> Body:
    """Decode a message of the original event protocol (dialect 1) to a status or an event.

    Args:
        frames: all frames of one message, as received.

    Raises:
        WireError: the frames are not exactly one valid message of dialect 1.
    """
    row, raw = _split_frames(frames)
    fields = _parse_object(row, raw)
    try:
        form = msgspec.convert(fields, row.form)
    except msgspec.ValidationError:
        raise _schema_error(row, fields) from None
    contradiction = form.contradiction()
    if contradiction:
        raise WireError(Reason.CONTRADICTION, row.header, contradiction)
    return form.body()


def escape_surrogates(value: Any) -> Any:
    """Return `value` with lone surrogates, which UTF-8 cannot encode, as backslash escapes.

    Surrogates come from environment variables that are not valid UTF-8. Escaping keeps such names
    readable and distinct.
    """
    match value:
        case str():
            return value.encode("utf-8", "backslashreplace").decode()
        case list() | tuple():
            return [escape_surrogates(item) for item in value]
        case dict():
            return {key: escape_surrogates(item) for key, item in value.items()}
    return value


def _split_frames(frames: Sequence[bytes]) -> tuple[SchemaRow, bytes]:
    header = frames[0].decode("utf-8", "replace") if frames else ""
    if len(frames) != 2:
        raise WireError(Reason.FRAME_COUNT, header, f"{len(frames)} frames instead of 2")
    row = _BY_HEADER.get(frames[0])
    if row is None:
        raise WireError(Reason.UNKNOWN_HEADER, header, f"not one of {', '.join(HEADERS)}")
    return row, frames[1]


def _parse_object(row: SchemaRow, raw: bytes) -> dict[str, object]:
    try:
        fields = _PARSER.decode(raw)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        reason = Reason.BAD_JSON if _is_utf8(raw) else Reason.NOT_UTF8
        raise WireError(reason, row.header, str(error)) from None
    if not isinstance(fields, dict):
        raise WireError(Reason.NOT_AN_OBJECT, row.header, f"a JSON {type(fields).__name__}")
    # A flat object has one colon per key. A duplicate key is only possible if there are more colons
    # than keys, so the slow check is skipped otherwise.
    if raw.count(b":") > len(fields):
        _check_for_duplicates(row, raw)
    return fields


def _is_utf8(raw: bytes) -> bool:
    try:
        raw.decode()
    except UnicodeDecodeError:
        return False
    return True


def _check_for_duplicates(row: SchemaRow, raw: bytes) -> None:
    def check_pairs(pairs: list[tuple[str, object]]) -> None:
        if len(dict(pairs)) < len(pairs):
            raise WireError(Reason.DUPLICATE_KEY, row.header, "a key appears twice")

    try:
        json.loads(raw.decode(), object_pairs_hook=check_pairs)
    except (ValueError, RecursionError) as error:  # stricter about depth and long numbers
        raise WireError(Reason.BAD_JSON, row.header, str(error)) from None


def _schema_error(row: SchemaRow, fields: Mapping[str, object]) -> WireError:
    """Return the error for the first field that does not match the schema of the header."""
    missing = [key for key in row.keys if key not in fields]
    if missing:
        return WireError(Reason.MISSING_KEY, row.header, repr(missing))
    extra = sorted(fields.keys() - row.keys)
    if extra:
        return WireError(Reason.EXTRA_KEY, row.header, repr(extra))
    for field in msgspec.structs.fields(row.form):
        value = fields[field.name]
        try:
            msgspec.convert(value, field.type)
        except msgspec.ValidationError as error:
            reason = _schema_error_reason(value, field.type)
            return WireError(reason, row.header, f"{field.name}: {error}")
    raise AssertionError("a message was rejected although each of its values is valid")


def _schema_error_reason(value: object, kind: Any) -> Reason:
    is_integer = isinstance(value, int) and not isinstance(value, bool)
    if is_integer and isinstance(kind, type) and issubclass(kind, IntEnum):
        return Reason.UNKNOWN_CODE
    if is_integer and get_origin(kind) is Annotated:
        return Reason.OUT_OF_RANGE
    return Reason.WRONG_TYPE
