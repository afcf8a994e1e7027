"""The publishing side of ZMTP without encryption: versions 2.0, 3.0 and 3.1 (RFC 15, 23 and 37).

This module only converts bytes. A subscriber has no reason to send a multi-part message or a long
frame, so both are rejected as soon as the frame header arrives. A `Decoder` therefore never holds
more than one frame of `MESSAGE_BYTES_MAX` between two reads.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator
from enum import StrEnum
from typing import Final

#: Longest frame that a client may send. Subscriptions are shorter, but the CURVE handshake is not.
MESSAGE_BYTES_MAX: Final = 512
#: The signature and the major version. The rest of the greeting depends on the client's version.
GREETING_START: Final = b"\xff" + bytes(7) + b"\x01\x7f\x03"

_MORE: Final = 1
_LONG: Final = 2
_COMMAND: Final = 4
_LONG_HEADER: Final = struct.Struct("!BQ")
_SHORT_BYTES_MAX: Final = 255
_REVISION_2_0: Final = 1
_MECHANISM: Final = b"NULL".ljust(20, b"\0")
#: The socket type XPUB, and an empty identity.
_GREETING_END_2: Final = b"\x09\x00\x00"
_GREETING_END_3: Final = b"\x01" + _MECHANISM + bytes(32)
_READY: Final = b"\x05READY\x0bSocket-Type\0\0\0\x04XPUB"


class Violation(StrEnum):
    """A reason to disconnect a client, as it appears in the log and in warnings."""

    NO_GREETING = "the client does not use ZeroMQ (ZMTP 2 or later)"
    HANDSHAKE = "the client is not an unencrypted ZeroMQ SUB socket"
    MULTIPART = "the client sent a multi-part message"
    TOO_LONG = f"the client sent a message of more than {MESSAGE_BYTES_MAX} bytes"
    NO_SUBSCRIPTION = "the client sent a message that is not a subscription"
    SUBSCRIPTIONS = "too many subscriptions"
    MESSAGE_RATE = "too many messages per second"
    CONNECTIONS = "too many connections"
    UNREAD = "too many unread messages"


class ProtocolError(Exception):
    """The client sent something that a subscriber does not send."""

    def __init__(self, violation: Violation) -> None:
        super().__init__(violation)
        self.violation = violation


def frame_header(size: int, flags: int = 0) -> bytes:
    """Return the bytes that precede a frame of `size` bytes. Flag 1 means that more follow."""
    if size <= _SHORT_BYTES_MAX:
        return bytes((flags, size))
    return _LONG_HEADER.pack(flags | _LONG, size)


class Decoder:
    """Parses the bytes of one client, which has been sent `GREETING_START`.

    Args:
        reply: sends bytes to the client: the rest of the handshake, and responses to PING.

    Attributes:
        is_ready: the handshake is complete.
        frame_count: the frames received so far. The caller may reset it.
    """

    def __init__(self, reply: Callable[[bytes], None]) -> None:
        self.is_ready = False
        self.frame_count = 0
        self._reply = reply
        self._buffer = bytearray()
        self._version = 0
        self._is_greeted = False

    def feed(self, data: bytes) -> Iterator[tuple[bool, bytes]]:
        """Yield (True, topic) for each subscription and (False, topic) for each cancellation.

        Raises:
            ProtocolError: the connection must be closed.
        """
        self._buffer += data
        self._is_greeted = self._is_greeted or self._read_greeting()
        while self._is_greeted and (frame := self._read_frame()) is not None:
            self.frame_count += 1
            is_command, body = frame
            if not self.is_ready:
                self._finish_handshake(is_command, body)
            elif not is_command:
                if body[:1] not in (b"\x00", b"\x01"):
                    raise ProtocolError(Violation.NO_SUBSCRIPTION)
                yield body[0] == 1, body[1:]
            elif body.startswith((b"\x09SUBSCRIBE", b"\x06CANCEL")):
                yield body.startswith(b"\x09"), body[1 + body[0] :]
            elif body.startswith(b"\x04PING"):
                self._send_command(b"\x04PONG" + body[7:23])  # the context follows a 2-byte TTL

    def _read_greeting(self) -> bool:
        buffer = self._buffer
        if buffer[0] != 0xFF or (len(buffer) > 9 and not buffer[9] & 1):
            raise ProtocolError(Violation.NO_GREETING)
        if len(buffer) < len(GREETING_START):
            return False
        if not self._version:
            if buffer[10] < _REVISION_2_0:
                raise ProtocolError(Violation.NO_GREETING)
            self._version = 2 if buffer[10] == _REVISION_2_0 else 3
            self._reply(_GREETING_END_2 if self._version == 2 else _GREETING_END_3)
        size = 12 if self._version == 2 else 64
        if len(buffer) < size:
            return False
        if self._version == 3:
            if buffer[12:32] != _MECHANISM:
                raise ProtocolError(Violation.HANDSHAKE)
            self._send_command(_READY)
        del buffer[:size]
        return True

    def _read_frame(self) -> tuple[bool, bytes] | None:
        buffer = self._buffer
        if not buffer:
            return None
        flags = buffer[0]
        if flags & _MORE:
            raise ProtocolError(Violation.MULTIPART if self.is_ready else Violation.HANDSHAKE)
        start = _LONG_HEADER.size if flags & _LONG else 2
        if len(buffer) < start:
            return None
        size = int.from_bytes(buffer[1:start])
        if size > MESSAGE_BYTES_MAX:
            raise ProtocolError(Violation.TOO_LONG)
        if len(buffer) < start + size:
            return None
        body = bytes(buffer[start : start + size])
        del buffer[: start + size]
        return bool(flags & _COMMAND), body

    def _finish_handshake(self, is_command: bool, body: bytes) -> None:
        """Check the first frame: the client's identity in version 2, and READY in version 3."""
        if self._version == 3 and not (is_command and _socket_type(body) in (b"SUB", b"XSUB")):
            raise ProtocolError(Violation.HANDSHAKE)
        self.is_ready = True

    def _send_command(self, body: bytes) -> None:
        self._reply(frame_header(len(body), _COMMAND) + body)


def _socket_type(command: bytes) -> bytes:
    """Return the Socket-Type property of a READY command, or b"" if there is none."""
    rest = command[6:] if command.startswith(b"\x05READY") else b""
    while rest:
        name = rest[1 : 1 + rest[0]]
        rest = rest[1 + rest[0] :]
        end = 4 + int.from_bytes(rest[:4])
        if name.lower() == b"socket-type":
            return rest[4:end]
        rest = rest[end:]
    return b""
