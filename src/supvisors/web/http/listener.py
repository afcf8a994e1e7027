"""Accepts connections, within bounds, and hands them to uvicorn's protocol.

Invariants: at a limit the oldest connection that serves no known caller makes room, so that
strangers shut nobody out.

`uvicorn.Server` is not used: it wakes ten times a second, and counts no TLS handshakes.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
import ssl
from collections import Counter
from collections.abc import Callable
from typing import Final

from starlette.types import ASGIApp
from uvicorn.config import Config
from uvicorn.server import ServerState

from supvisors.web import limits
from supvisors.web.http.origins import is_loopback
from supvisors.web.http.protocol import BoundedWebSocket, StrictHttp

#: The pause when the system has no descriptor or no memory for a connection.
ACCEPT_RETRY_S: Final = 0.1
#: Bytes that the kernel keeps unsent, so that the door notices a slow reader.
UNSENT_BYTES_MAX: Final = 128 * 1024
# Linux's numbers for options that a Python built against old C headers has no names for.
_TCP_USER_TIMEOUT: Final = getattr(socket, "TCP_USER_TIMEOUT", 18)
_TCP_NOTSENT_LOWAT: Final = getattr(socket, "TCP_NOTSENT_LOWAT", 25)


def _set_tcp_options(sock: socket.socket) -> None:
    for option, value in (
        (socket.TCP_NODELAY, 1),
        (_TCP_USER_TIMEOUT, limits.STANDSTILL_S * 1000),
        (_TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX),
    ):
        # Sandboxed kernels reject some options. The connection works without them.
        with contextlib.suppress(OSError):
            sock.setsockopt(socket.IPPROTO_TCP, option, value)


class HttpListener:
    """The connections of the door.

    Args:
        tls: returns the context for a new connection, None for plain HTTP.
        has_proxy: all callers come from one address.
        cuts: counts the connections that were cut or refused, by reason.
    """

    def __init__(
        self,
        app: ASGIApp,
        tls: Callable[[], ssl.SSLContext | None],
        has_proxy: bool,
        cuts: Counter[str],
    ) -> None:
        self._tls = tls
        self._has_proxy = has_proxy
        self._cuts = cuts
        self._config = Config(
            app,
            http="h11",
            ws=BoundedWebSocket,
            ws_max_size=limits.BODY_BYTES_MAX,
            ws_per_message_deflate=False,
            interface="asgi3",
            lifespan="off",
            log_config=None,
            log_level=logging.ERROR,
            access_log=False,
            proxy_headers=False,
            timeout_keep_alive=limits.IDLE_TIMEOUT_S,
        )
        self._state = ServerState()
        self._open: dict[socket.socket, tuple[str, StrictHttp]] = {}

    async def run(self, port: socket.socket) -> None:
        """Accept connections, for ever."""
        loop = asyncio.get_running_loop()
        port.setblocking(False)
        async with asyncio.TaskGroup() as handshakes:
            while True:
                try:
                    sock, (address, *_) = await loop.sock_accept(port)
                except OSError:
                    self._cuts["accept"] += 1
                    await asyncio.sleep(ACCEPT_RETRY_S)
                    continue
                if self._make_room(address):
                    protocol = StrictHttp(self._config, self._state)
                    self._open[sock] = address, protocol
                    handshakes.create_task(self._begin(sock, protocol))
                else:
                    sock.close()
                await asyncio.sleep(0)  # a flood of connections leaves time for the requests

    def _make_room(self, address: str) -> bool:
        self._open = {sock: each for sock, each in self._open.items() if sock.fileno() >= 0}
        rivals = [sock for sock, (other, _) in self._open.items() if other == address]
        is_shared = self._has_proxy or is_loopback(address)
        if is_shared or len(rivals) < limits.CONNECTIONS_PER_ADDRESS_MAX:
            if len(self._open) < limits.CONNECTIONS_MAX:
                return True
            rivals = list(self._open)
        self._cuts["limit"] += 1
        oldest = next((sock for sock in rivals if not self._open[sock][1].is_busy), None)
        if oldest is None:
            return False
        del self._open[oldest]
        with contextlib.suppress(OSError):  # its caller was faster
            oldest.shutdown(socket.SHUT_RDWR)
        return True

    async def _begin(self, sock: socket.socket, protocol: StrictHttp) -> None:
        tls = self._tls()
        timeout_s = limits.HEADER_TIMEOUT_S if tls is not None else None
        try:
            _set_tcp_options(sock)
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: protocol, sock, ssl=tls, ssl_handshake_timeout=timeout_s
            )
        except OSError:
            self._cuts["handshake"] += 1
