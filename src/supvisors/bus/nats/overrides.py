"""Workarounds for problems in nats-py. No other module may use a private name of that library.

- `_ps`, the parser. Any user of a server can stop the library from reading, with a subject that is
  not UTF-8 or with a truncated header. A form feed in a subject sends the message to another
  subscription. The library also reports the subject of a denied permission in lower case.
- `_close`. If the connection is reset while data is pending, the library raises an exception in a
  background task, which would terminate the agent.
- `_transport._bare_io_writer`, the socket. The library cannot close a connection to a server that
  has stopped reading.
- A filter on asyncio's logger. The way in which the library starts TLS makes asyncio log a
  meaningless warning whenever a server closes such a connection.

tests/unit/bus/test_nats_library.py shows each problem in the unmodified library. When one of those
tests fails with a new release, remove the workaround.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

from nats import errors
from nats.aio.client import DEFAULT_BUFFER_SIZE, Client
from nats.protocol.parser import Parser

#: After delivering messages for this long, the parser lets other connections and timers run.
TIME_SLICE_S: Final = 0.05
#: They get this many iterations of the event loop, because renewing the master lease takes several.
YIELD_ITERATIONS: Final = 4
_END: Final = b"\r\n"
_DENIED: Final = b"-ERR 'Permissions Violation"


def is_worth_logging(record: logging.LogRecord) -> bool:
    """Return False for the warning that asyncio logs when a TLS connection of nats-py ends."""
    return record.funcName != "_call_eof_received"


logging.getLogger("asyncio").addFilter(is_worth_logging)


class NatsMessage(NamedTuple):
    """A received message. Its reply subject is left out, because the servers do not check it.

    Attributes:
        headers: the unparsed header block, which is empty for most messages.
    """

    subject: str
    data: bytes
    headers: bytes


MessageHandler = Callable[[NatsMessage], None]


class PatchedClient(Client):
    """The library's client with the workarounds.

    Args:
        handler: receives the messages of all subscriptions in the server's order. The library's own
            callbacks and `request` receive nothing.
        denied: receives each permission error.

    Attributes:
        read_pause_s: how long the socket is not read after all its messages have been delivered.
    """

    def __init__(
        self, handler: MessageHandler, denied: Callable[[errors.Error], Awaitable[None]]
    ) -> None:
        super().__init__()
        self._ps = _MessageParser(self, handler, denied)
        self.read_pause_s = 0.0

    @property
    def socket(self) -> asyncio.Transport | None:
        """The TCP connection, below TLS. It is None until the server accepts the connection."""
        writer = getattr(self._transport, "_bare_io_writer", None)
        return None if writer is None else writer.transport

    async def pause_reading(self) -> None:
        """Let messages accumulate in the socket for `read_pause_s`."""
        socket = self.socket
        if self.read_pause_s and socket is not None and socket.is_reading():
            socket.pause_reading()
            try:
                await asyncio.sleep(self.read_pause_s)
            finally:
                socket.resume_reading()

    async def _close(self, status: int, do_cbs: bool = True) -> None:
        with contextlib.suppress(OSError):
            await super()._close(status, do_cbs)


class _MessageParser(Parser):
    """Parses messages and permission errors, and passes all other lines to the library."""

    def __init__(
        self,
        client: PatchedClient,
        handler: MessageHandler,
        denied: Callable[[errors.Error], Awaitable[None]],
    ) -> None:
        super().__init__(client)
        self._client = client
        self._handle = handler
        self._denied = denied
        self._unparsed = bytearray()

    async def parse(self, data: bytes = b"") -> None:
        unparsed = self._unparsed
        unparsed += data
        yield_s = time.monotonic() + TIME_SLICE_S
        while (end := unparsed.find(_END)) >= 0:
            line = bytes(unparsed[:end])
            begin = end + len(_END)
            if line.startswith((b"MSG ", b"HMSG ")):
                subject, header_bytes, length = _fields(line)
                if len(unparsed) < begin + length + len(_END):
                    break
                headers = bytes(unparsed[begin : begin + header_bytes]) if header_bytes else b""
                body = bytes(unparsed[begin + header_bytes : begin + length])
                del unparsed[: begin + length + len(_END)]
                self._handle(NatsMessage(subject, body, headers))
            elif line.startswith(_DENIED):
                del unparsed[:begin]
                await self._denied(errors.Error(line.decode(errors="replace")))
            else:
                del unparsed[:begin]
                await super().parse(line + _END)
            if time.monotonic() > yield_s:
                await _let_others_run()
                yield_s = time.monotonic() + TIME_SLICE_S
        if len(data) >= DEFAULT_BUFFER_SIZE:  # the library reads a backlog without yielding
            await _let_others_run()
        elif not unparsed:
            await self._client.pause_reading()


async def _let_others_run() -> None:
    for _ in range(YIELD_ITERATIONS):
        await asyncio.sleep(0)


def _fields(line: bytes) -> tuple[str, int, int]:
    """Return the subject, the length of the headers and the total length of a message."""
    words = line.split(b" ")
    try:
        header_bytes = int(words[-2]) if words[0] == b"HMSG" else 0
        return words[1].decode(errors="replace"), header_bytes, int(words[-1])
    except ValueError:
        raise errors.ProtocolError from None
