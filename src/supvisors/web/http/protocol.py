"""Subclasses of uvicorn's protocols that add timeouts and prevent request smuggling.

A connection always has a timeout, except while a response is in progress. The header checks follow
RFC 9112, sections 2.2 (bare LF), 5.2 (line folding) and 6.1 (conflicting lengths).
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from http import HTTPStatus
from typing import Any, Final

import h11
from uvicorn.config import Config
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.protocols.websockets.wsproto_impl import WSProtocol
from uvicorn.server import ServerState
from wsproto.connection import ConnectionState
from wsproto.events import CloseConnection

from supvisors.api.control_socket import as_json
from supvisors.web import limits
from supvisors.web.problems import MEDIA_TYPE, HttpError

#: The delay before closing after an error. An immediate close could discard the response.
LINGER_S: Final = 1.0
#: wsproto parses all its input at once, so it is fed slices and the frame limit is checked after
#: each.
SLICE_BYTES: Final = 256
POLICY_VIOLATION: Final = 1008
_REQUEST_LINE: Final = re.compile(rb"[^ ]+ ([^ ]+) HTTP/1\.[01]")
_SMUGGLING: Final = re.compile(rb"(?<!\r)\n|\n[ \t]")


def check_header(received: bytes) -> None:
    """Raise `HttpError` for complete or partial headers that h11 would accept but should not."""
    header = received.partition(b"\r\n\r\n")[0]
    if len(header) > limits.HEADER_BYTES_MAX:
        text = f"the request headers exceed the limit of {limits.HEADER_BYTES_MAX} bytes"
        raise HttpError("HEADER_TOO_LARGE", text)
    if _SMUGGLING.search(header):
        raise HttpError(
            "BAD_REQUEST",
            "invalid header line. Hint: end each line with CRLF and do not use line folding",
        )
    line, is_whole, _ = received.partition(b"\r\n")
    match = _REQUEST_LINE.fullmatch(line)
    if is_whole and match is None:
        raise HttpError("BAD_REQUEST", "invalid request line. Hint: use HTTP/1.1 or HTTP/1.0")
    if match is not None and len(match[1]) > limits.URL_BYTES_MAX:
        raise HttpError(
            "URI_TOO_LONG", f"the URL exceeds the limit of {limits.URL_BYTES_MAX} bytes"
        )
    if b"\ncontent-length:" in header.lower() and b"\ntransfer-encoding:" in header.lower():
        raise HttpError(
            "BAD_REQUEST",
            "the request has both Content-Length and Transfer-Encoding. "
            "Hint: send only one of them",
        )


class _StrictConnection(h11.Connection):
    def next_event(self) -> Any:
        if self.their_state is h11.IDLE:
            check_header(self.trailing_data[0])
        try:
            return super().next_event()
        except h11.RemoteProtocolError as error:
            # The rest of the message quotes the request, which may contain a token.
            why = str(error).partition(": bytearray")[0]
            raise HttpError("BAD_REQUEST", f"invalid HTTP request ({why})") from error


class StrictHttp(H11Protocol):
    """One HTTP connection.

    Attributes:
        is_busy: whether an authenticated request is in progress. Otherwise the connection may be
            evicted at the connection limit.
    """

    def __init__(self, config: Config, state: ServerState) -> None:
        super().__init__(config, state, {"caller": []})  # routes add their caller to the list
        self.conn = _StrictConnection(h11.SERVER, 2 * limits.HEADER_BYTES_MAX)
        self._timer: asyncio.TimerHandle | None = None
        self._phase: tuple[object, float | None] | None = None
        self._is_rejected = False
        self._is_upgraded = False

    @property
    def is_busy(self) -> bool:
        return bool(self.app_state["caller"])

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._set_timeout(limits.HEADER_TIMEOUT_S)

    def connection_lost(self, exc: Exception | None) -> None:
        self._set_timeout(None)
        self._unset_keepalive_if_required()
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        if not self._is_rejected:
            super().data_received(data)

    def handle_events(self) -> None:
        try:
            super().handle_events()
        except HttpError as problem:
            self._reject(problem)
            return
        if self.conn.their_state is h11.IDLE:
            has_begun = bool(self.conn.trailing_data[0])
            self._set_timeout(limits.HEADER_TIMEOUT_S if has_begun else limits.IDLE_TIMEOUT_S)
        elif self.conn.their_state is h11.SEND_BODY and not self._is_upgraded:
            self._set_timeout(limits.BODY_TIMEOUT_S)
        else:
            self._set_timeout(None)

    def handle_websocket_upgrade(self, event: h11.Request) -> None:
        self._is_upgraded = True
        super().handle_websocket_upgrade(event)

    def _set_timeout(self, timeout_s: float | None) -> None:
        """Start the timeout of a new phase. Further data in the same phase does not extend it."""
        if self._phase == (self.cycle, timeout_s):
            return
        self._phase = self.cycle, timeout_s
        if self._timer is not None:
            self._timer.cancel()
        self._timer = self.loop.call_later(timeout_s, self.transport.close) if timeout_s else None

    def _reject(self, problem: HttpError) -> None:
        self._is_rejected = True
        self._set_timeout(LINGER_S)
        if (
            self.conn.our_state in (h11.SEND_RESPONSE, h11.SEND_BODY)
            and self.conn.their_http_version
        ):
            self.cycle.disconnected = True
            self.cycle.message_event.set()
        if self.conn.our_state in (h11.IDLE, h11.SEND_RESPONSE):
            body = as_json(problem.body())
            head = (
                f"HTTP/1.1 {problem.status} {HTTPStatus(problem.status).phrase}\r\n"
                f"content-type: {MEDIA_TYPE}\r\ncontent-length: {len(body)}\r\n"
                "connection: close\r\n\r\n"
            )
            self.transport.write(head.encode() + body)
        if self.transport.can_write_eof():
            with contextlib.suppress(OSError):  # the client has disconnected
                self.transport.write_eof()


class BoundedWebSocket(WSProtocol):
    """A WebSocket that limits the frame rate, and ignores pings while the client is not reading."""

    _second = 0
    _frame_count = 0

    def data_received(self, data: bytes) -> None:
        if self._second != int(self.loop.time()):
            self._second = int(self.loop.time())
            self._frame_count = 0
        most = limits.FRAMES_PER_S_MAX if self.app_state["caller"] else limits.FIRST_FRAMES_MAX
        for first in range(0, len(data), SLICE_BYTES):
            if self.transport.is_closing():
                return
            try:
                super().data_received(data[first : first + SLICE_BYTES])
            except UnicodeError:  # wsproto decodes the handshake headers as ASCII
                self.transport.close()
            # After a close, uvicorn still parses data but calls no handlers.
            self._frame_count += self.close_sent
            if self._frame_count > most:
                self.handle_close(CloseConnection(POLICY_VIOLATION, "too many frames"))

    def handle_message(self, event: Any) -> None:
        self._frame_count += event.frame_finished
        super().handle_message(event)

    def handle_ping(self, event: Any) -> None:
        self._frame_count += 1
        if self.writable.is_set():
            super().handle_ping(event)

    def handle_pong(self, event: Any) -> None:
        self._frame_count += 1
        super().handle_pong(event)

    def handle_close(self, event: Any) -> None:
        if self.conn.state is ConnectionState.OPEN:  # uvicorn would not report a bad frame
            self.transport.write(self.conn.send(event))
        super().handle_close(event)
