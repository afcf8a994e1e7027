"""Avoids decoding and validating a heartbeat that only repeats the sender's previous one.

A director of a large cluster receives a thousand heartbeats per second, and nearly all of them
differ from their predecessor only in three numbers at the beginning of the message.
"""

from __future__ import annotations

import re
from dataclasses import fields
from operator import attrgetter
from typing import Any, Final, NamedTuple

from supvisors.bus.codec import Codec, Envelope, HeartbeatEnvelope
from supvisors.core.protocol.messages import Heartbeat

#: Every number of at most 15 digits passes the validation.
_NUMBER: Final = rb"(0|[1-9][0-9]{0,14})"
#: The beginning of a heartbeat as `Codec.encode` writes it. Any other form is decoded in full.
_BEGINNING: Final = re.compile(
    rb'(\{"v":\d+,"since":\d+,"body":\{"kind":"tick","boot":"\w+"),'
    rb'"seq":%b,"sent_ms":%b,"heartbeat":\{"number":%b,' % (_NUMBER, _NUMBER, _NUMBER)
)
_FIELDS_AFTER_NUMBER: Final = attrgetter(*(each.name for each in fields(Heartbeat)[1:]))


class _Decoded(NamedTuple):
    """A peer's last valid heartbeat, cached so that a repeat of it need not be decoded.

    `before` and `after` are the bytes around the three numbers that change in every heartbeat.
    `boot` and `content` are the decoded values of these bytes.
    """

    before: bytes
    after: bytes
    boot: str
    content: tuple[Any, ...]


class HeartbeatCache:
    """Decodes messages like a `Codec`, and remembers the last heartbeat of each peer."""

    def __init__(self, codec: Codec) -> None:
        self._codec = codec
        self._last: dict[str, _Decoded] = {}

    def decode(self, peer: str, data: bytes) -> Envelope:
        """Return the envelope in `data`.

        Raises:
            PeerMessageError: the message is invalid.
        """
        beginning = _BEGINNING.match(data)
        if beginning is None:
            return self._codec.decode(data)
        before, seq, sent_ms, number = beginning.groups()
        after = data[beginning.end() :]
        last = self._last.get(peer)
        if last is not None and last.after == after and last.before == before:
            heartbeat = Heartbeat(int(number), *last.content)
            return HeartbeatEnvelope(last.boot, int(seq), int(sent_ms), heartbeat)
        envelope = self._codec.decode(data)
        if isinstance(envelope, HeartbeatEnvelope):
            content = _FIELDS_AFTER_NUMBER(envelope.heartbeat)
            self._last[peer] = _Decoded(before, after, envelope.boot, content)
        return envelope
