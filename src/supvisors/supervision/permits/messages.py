"""The datagrams between the permit guards of two hosts.

Each is an HMAC-SHA-256 followed by a JSON array. The key in both directions is the secret of the
asking host's liveness probe, which only the directors know.
"""

from __future__ import annotations

import hmac
import json
from collections.abc import Callable
from typing import Final, NamedTuple

DATAGRAM_BYTES_MAX: Final = 4096
_MAC_BYTES: Final = 32


class Request(NamedTuple):
    """A host asks a director for an acknowledgement.

    Attributes:
        sent_s: on the host's clock. The permit counts from this time, so a replay renews nothing.
        permit_s: the host's `PermitConfig.permit_s`, which differs while an option is changed.
        standing_s: for how long the host needs a standing permit, which may be infinite, or 0.0.
        has_seen_leaving: the host has decided about that with the director's shutdown in mind.
        relay: another director that passes it on, because the direct link fails, or ''.
    """

    host: str
    director: str
    sent_s: float
    permit_s: float
    standing_s: float
    has_seen_leaving: bool
    relay: str = ""


class Answer(NamedTuple):
    """A director acknowledges or refuses the request that was sent at `sent_s`.

    Attributes:
        needed: the director's result of `PermitConfig.needed_by` for the host.
        is_leaving: its supervisord is shutting down.
        is_standing: it has stored the standing permit that the host has asked for.
        is_relayed: another director has passed it on.
    """

    host: str
    director: str
    sent_s: float
    is_acknowledged: bool
    needed: int
    is_leaving: bool
    is_standing: bool
    is_relayed: bool = False


class Farewell(NamedTuple):
    """A director has begun to shut down, so a host should ask at once."""

    host: str
    director: str


Message = Request | Answer | Farewell
_KINDS: Final = {kind.__name__: kind for kind in (Request, Answer, Farewell)}
_FIELD_TYPES: Final = {
    Request: [str, str, float, float, float, bool, str],
    Answer: [str, str, float, bool, int, bool, bool, bool],
    Farewell: [str, str],
}


def encode(message: Message, secret: str) -> bytes:
    """Return the datagram for a message."""
    body = json.dumps([type(message).__name__, *message]).encode()
    return _mac(secret, body) + body


def decode(datagram: bytes, secret_of: Callable[[str], str | None]) -> Message | None:
    """Return a message, or None if it is malformed or lacks the secret of the host in it."""
    body = datagram[_MAC_BYTES:]
    try:
        name, *values = json.loads(body)
        kind = _KINDS[name]
    except (ValueError, TypeError, LookupError, RecursionError):
        return None
    if list(map(type, values)) != _FIELD_TYPES[kind]:
        return None

    secret = secret_of(values[0])
    if not secret or not hmac.compare_digest(_mac(secret, body), datagram[:_MAC_BYTES]):
        return None
    message: Message = kind(*values)
    return message


def _mac(secret: str, body: bytes) -> bytes:
    # The prefix keeps a proof of the liveness probe from being valid here.
    return hmac.digest(secret.encode(), b"permit " + body, "sha256")
