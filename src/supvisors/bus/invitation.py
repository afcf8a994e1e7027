"""An invitation as one line, and what a new host and the inviting director say to each other.

Invariants: a line has no character that a shell reads. A line that was cut or changed is refused.
"""

from __future__ import annotations

import base64
import zlib
from dataclasses import dataclass, field
from typing import Final

import msgspec

from supvisors.core.messages import RosterEntry

PREFIX: Final = "supvisors1_"
APPLICATION_BYTES_MAX: Final = 4096
#: A welcome has the roster, the keys and the rules of the site.
WELCOME_BYTES_MAX: Final = 32 * 1024 * 1024
_CHECK_BYTES: Final = 4


class Invitation(msgspec.Struct, frozen=True, array_like=True):
    """The content of the line.

    Attributes:
        director: the address that has invited; it stands for its site.
        host, port: where that listens for invited hosts.
        key: the public CURVE key of that port, which is made for these invitations alone.
        secret: it counts once.
        expires_s: POSIX time.
        has_keys: the agents of the site know each other by keys.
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
    """Return what a line says.

    Raises:
        ValueError: it is no invitation, or a damaged one.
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
    """What an invited host says.

    Attributes:
        key: its public key, '' in a site without keys.
        identifier: of its supervisord, by which it will look for itself in the roster.
    """

    secret: bytes = field(repr=False)
    name: str
    host: str
    port: int
    key: str = ""
    identifier: str = ""


@dataclass(frozen=True, slots=True)
class Welcome:
    """What it is answered.

    Attributes:
        refusal: why it was not added, with the cure; then nothing else is set.
        roster: for a member the directors and itself, else every entry.
        keys: address -> the key in force, then the one to which it changes.
        options: those that all hosts share, each as option and value.
        rules: the content of the rules file, None without one.
    """

    refusal: str = ""
    roster: tuple[RosterEntry, ...] = ()
    keys: dict[str, tuple[str, ...]] = field(default_factory=dict)
    options: dict[str, str] = field(default_factory=dict)
    rules: bytes | None = None


def encode_join(message: JoinRequest | Welcome) -> bytes:
    """Return the bytes of a message."""
    return msgspec.json.encode(message)


def decode_request(data: bytes) -> JoinRequest | None:
    """Return what an invited host says, None for anything else."""
    try:
        return msgspec.json.decode(data, type=JoinRequest)
    except (ValueError, msgspec.MsgspecError, RecursionError):
        return None


def decode_welcome(data: bytes) -> Welcome:
    """Return what a director answers; anything else is a refusal."""
    try:
        return msgspec.json.decode(data, type=Welcome)
    except (ValueError, msgspec.MsgspecError, RecursionError):
        return Welcome(
            "the response cannot be decoded. Hint: install the same Supvisors version on both hosts"
        )
