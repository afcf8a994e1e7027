"""The client of the NATS library, made safe against what other users of a server can send.

Must not touch: when a connection is made; what a message means.
Invariants: no subject, reply subject or header ends the connection, or reaches another
subscription than the server has said. This module alone knows private names of the library.
Tests: tests/contract/test_hub_access.py, tests/fuzz/hub.py.

Source: the client protocol of NATS. The library splits a line at a form feed too, which a server
passes on. It also stops reading at a header that is cut, or at bytes that are no UTF-8.
"""

from __future__ import annotations

import asyncio
import contextlib
import ssl
from collections.abc import Callable
from typing import Any, Final, NamedTuple

from nats import errors
from nats.aio.client import Client
from nats.aio.msg import Msg
from nats.protocol.parser import Parser

#: Headers are short here, and the library does not count those that wait.
HEADERS_BYTES_MAX: Final = 1024
CLOSE_TIMEOUT_S: Final = 0.5
_END: Final = b"\r\n"
_DENIED: Final = b"-ERR 'Permissions Violation"


class HubMessage(NamedTuple):
    """What a subscription is given."""

    subject: str
    data: bytes
    headers: dict[str, str] | None


Take = Callable[[HubMessage], None]


class HubClient(Client):
    """One connection to one server.

    Args:
        unreadable: is told of each message that is dropped for its subject or its headers.
    """

    def __init__(self, unreadable: Callable[[], None]) -> None:
        super().__init__()
        self._unreadable = unreadable
        self._ps = _Splitter(self)
        self._takers: dict[int, Take] = {}

    async def listen(self, subject: str, take: Take) -> None:
        """Have messages given to `take` as they are read, and so in the order of the server.

        A queue and a task for each subscription, as the library has them, cost a tenth more.
        """
        self._takers[self._sid + 1] = take  # a message may come before `subscribe` returns
        await self.subscribe(subject, cb=_never)

    @property
    def is_encrypted(self) -> bool:
        """Whether the connection has TLS."""
        return self._writer is not None and self._writer.get_extra_info("ssl_object") is not None

    async def abort(self) -> None:
        """End at once: the library would wait until a frozen server has read all."""
        if self._writer is not None:
            self._writer.transport.abort()
        with contextlib.suppress(OSError, errors.Error):
            await asyncio.wait_for(self.close(), CLOSE_TIMEOUT_S)

    async def deliver(self, subject: bytes, sid: int, headers: bytes, data: bytes) -> None:
        """Give a message to its subscription, without the reply subject, which nobody checks."""
        if len(headers) > HEADERS_BYTES_MAX:
            self._unreadable()
            return
        take = self._takers.get(sid)
        try:
            if take is None:  # an answer of JetStream
                await self._process_msg(sid, subject, b"", data, headers)
                return
            named = await self._process_headers(headers) if headers else None
            message = HubMessage(subject.decode(), data, named)
        except (UnicodeError, IndexError):
            self._unreadable()
            return
        try:
            take(message)
        except Exception as error:  # noqa: BLE001 - the library would log it, and read no more
            await self._error_cb(error)

    async def tell(self, error: errors.Error) -> None:
        """Tell of an error that does not end the connection."""
        await self._error_cb(error)

    @property
    def _writer(self) -> asyncio.StreamWriter | None:
        return getattr(self._transport, "_io_writer", None)

    async def _close(self, status: int, do_cbs: bool = True) -> None:
        # Else the library fails to write the rest, and leaves the tasks of its subscriptions.
        subscriptions = list(self._subs.values())
        try:
            with contextlib.suppress(OSError):
                await super()._close(status, do_cbs)
        finally:
            for subscription in subscriptions:
                subscription._stop_processing()


async def _never(message: Msg) -> None:
    raise AssertionError(f"a message on {message.subject} bypassed its handler")


class _Splitter(Parser):
    """Reads messages as the server has written them, and leaves all other lines to the library."""

    def __init__(self, client: HubClient) -> None:
        super().__init__(client)
        self._client = client
        self._held = bytearray()

    async def parse(self, data: bytes = b"") -> None:
        held = self._held
        held += data
        while (end := held.find(_END)) >= 0:
            line, begin = bytes(held[:end]), end + len(_END)
            if line.startswith((b"MSG ", b"HMSG ")):
                subject, sid, header_bytes, length = _fields(line)
                if len(held) < begin + length + len(_END):
                    return
                headers = bytes(held[begin : begin + header_bytes])
                body = bytes(held[begin + header_bytes : begin + length])
                del held[: begin + length + len(_END)]
                await self._client.deliver(subject, sid, headers, body)
                continue
            del held[:begin]
            if line.startswith(_DENIED):  # the library would put the subject in lower case
                await self._client.tell(errors.Error(line.decode(errors="replace")))
            else:
                await super().parse(line + _END)


def _fields(line: bytes) -> tuple[bytes, int, int, int]:
    """Return subject, subscription, length of the headers and whole length of a message."""
    words = line.split(b" ")
    try:
        return words[1], int(words[2]), int(words[-2]) if words[0] == b"HMSG" else 0, int(words[-1])
    except (ValueError, IndexError):
        raise errors.ProtocolError from None


def proof(
    credentials: str | None, cert: str | None, key: str | None, ca: str | None
) -> dict[str, Any]:
    """Return the arguments by which the library proves who we are, and checks the server."""
    arguments: dict[str, Any] = {}
    if credentials is not None:
        with open(credentials, encoding="ascii") as file:
            is_jwt = "BEGIN NATS USER JWT" in file.read(1 << 16)
        arguments["user_credentials" if is_jwt else "nkeys_seed"] = credentials
    if cert is not None or ca is not None:
        context = arguments["tls"] = ssl.create_default_context(cafile=ca)
        if cert is not None:
            context.load_cert_chain(cert, key)
    return arguments
