"""The invitation format, and the messages between a joining host and the inviting director.

An invitation is one line of text without shell metacharacters. Its checksum detects a line that was
truncated or changed.
"""

from __future__ import annotations

import base64
import zlib
from dataclasses import dataclass, field
from typing import Final

import msgspec

from supvisors.core.protocol.messages import RosterEntry

PREFIX: Final = "supvisors1_"
JOIN_REQUEST_BYTES_MAX: Final = 4096
#: A `Welcome` contains the roster, the keys and the rules of the cluster.
WELCOME_BYTES_MAX: Final = 32 * 1024 * 1024
_CHECK_BYTES: Final = 4


class Invitation(msgspec.Struct, frozen=True, array_like=True):
    """The data that a new host needs to contact a director and join its cluster.

    Attributes:
        director: the address of the inviting director, which identifies the cluster.
        host, port: where the director listens for invited hosts.
        key: the public CURVE key of that port, which is used only for invitations.
        secret: a token that can be used once.
        expires_s: POSIX time.
        has_keys: whether the agents of the cluster authenticate each other with keys.
        name: the only name under which a host can join with it, or '' if the host chooses one.
    """

    director: str
    host: str
    port: int
    key: str
    secret: bytes
    expires_s: int
    has_keys: bool
    name: str = ""

    @property
    def line(self) -> str:
        data = msgspec.msgpack.encode(self)
        return PREFIX + base64.urlsafe_b64encode(data + _check(data)).decode().rstrip("=")


def read_invitation(line: str) -> Invitation:
    """Decode an invitation.

    Raises:
        ValueError: the line is not an invitation, or is damaged.
    """
    text = line.strip()
    if not text.startswith(PREFIX):
        raise ValueError(f"this is not an invitation: an invitation begins with {PREFIX}")
    try:
        whole = base64.urlsafe_b64decode(text.removeprefix(PREFIX) + "==")
        data = whole[:-_CHECK_BYTES]
        check = whole[-_CHECK_BYTES:]
        if check == _check(data):
            return msgspec.msgpack.decode(data, type=Invitation)
    except (ValueError, msgspec.MsgspecError):
        pass
    raise ValueError("the invitation is damaged or incomplete. Hint: copy it again")


def _check(data: bytes) -> bytes:
    return zlib.crc32(data).to_bytes(_CHECK_BYTES)


@dataclass(frozen=True, slots=True)
class JoinRequest:
    """An invited host's request to join the cluster.

    Attributes:
        key: its public key, or '' in a cluster without keys.
        identifier: its supervisord's identifier, by which it finds its own roster entry.
    """

    secret: bytes = field(repr=False)
    name: str
    host: str
    port: int
    key: str = ""
    identifier: str = ""


@dataclass(frozen=True, slots=True)
class Welcome:
    """The director's response to a `JoinRequest`.

    Attributes:
        refusal: why the host was rejected, with a hint. If it is set, the other fields are empty.
        roster: for a member, the directors and the member itself; otherwise all entries.
        keys: by address, the active key, followed by the next key during a rotation.
        options: the values of the options that all hosts share, by option name.
        rules: the content of the rules file, or None if there is none.
    """

    refusal: str = ""
    roster: tuple[RosterEntry, ...] = ()
    keys: dict[str, tuple[str, ...]] = field(default_factory=dict)
    options: dict[str, str] = field(default_factory=dict)
    rules: bytes | None = None


def encode_join(message: JoinRequest | Welcome) -> bytes:
    """Return a request or response as JSON."""
    return msgspec.json.encode(message)


def decode_request(data: bytes) -> JoinRequest | None:
    """Decode a join request, or return None if the data is invalid."""
    try:
        return msgspec.json.decode(data, type=JoinRequest)
    except (ValueError, msgspec.MsgspecError, RecursionError):
        return None


def decode_welcome(data: bytes) -> Welcome:
    """Decode a director's response. Invalid data is returned as a rejection."""
    try:
        return msgspec.json.decode(data, type=Welcome)
    except (ValueError, msgspec.MsgspecError, RecursionError):
        return Welcome(
            "the response cannot be decoded. Hint: install the same Supvisors version on both hosts"
        )
