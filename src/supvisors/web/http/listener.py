"""Accepts connections, enforces the connection limits, and passes connections to uvicorn.

At a limit, the oldest connection without an authenticated request is evicted, so unauthenticated
clients cannot lock others out.

`uvicorn.Server` is not used, because it wakes ten times a second and does not count connections
during their TLS handshake.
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

#: The delay after `accept` fails for lack of file descriptors or memory.
ACCEPT_RETRY_S: Final = 0.1
#: Limits the unsent data in the kernel, so that a slow client is detected early.
UNSENT_BYTES_MAX: Final = 128 * 1024
# Linux's numbers for options that a Python built against old C headers has no names for.
_TCP_USER_TIMEOUT: Final = getattr(socket, "TCP_USER_TIMEOUT", 18)
_TCP_NOTSENT_LOWAT: Final = getattr(socket, "TCP_NOTSENT_LOWAT", 25)


def _set_tcp_options(sock: socket.socket) -> None:
    for option, value in (
        (socket.TCP_NODELAY, 1),
        (_TCP_USER_TIMEOUT, limits.SEND_TIMEOUT_S * 1000),
        (_TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX),
    ):
        # Sandboxed kernels reject some options. The connection works without them.
        with contextlib.suppress(OSError):
            sock.setsockopt(socket.IPPROTO_TCP, option, value)


class HttpListener:
    """Accepts and tracks the connections of the HTTP server.

    Args:
        tls: returns the SSL context for a new connection, or None for plain HTTP.
        has_proxy: whether all clients connect through a proxy, which disables the per-address
            limit.
        dropped_connections: counts the connections that were evicted or rejected, by reason.
    """

    def __init__(
        self,
        app: ASGIApp,
        tls: Callable[[], ssl.SSLContext | None],
        has_proxy: bool,
        dropped_connections: Counter[str],
    ) -> None:
        self._tls = tls
        self._has_proxy = has_proxy
        self._dropped_connections = dropped_connections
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
        """Accept connections until the task is cancelled."""
        loop = asyncio.get_running_loop()
        port.setblocking(False)
        async with asyncio.TaskGroup() as handshakes:
            while True:
                try:
                    sock, (address, *_) = await loop.sock_accept(port)
                except OSError:
                    self._dropped_connections["accept"] += 1
                    await asyncio.sleep(ACCEPT_RETRY_S)
                    continue
                if self._admit(address):
                    protocol = StrictHttp(self._config, self._state)
                    self._open[sock] = address, protocol
                    handshakes.create_task(self._begin(sock, protocol))
                else:
                    sock.close()
                await asyncio.sleep(0)  # let requests run during a flood of connections

    def _admit(self, address: str) -> bool:
        self._open = {sock: each for sock, each in self._open.items() if sock.fileno() >= 0}
        candidates = [sock for sock, (other, _) in self._open.items() if other == address]
        is_shared = self._has_proxy or is_loopback(address)
        if is_shared or len(candidates) < limits.CONNECTIONS_PER_ADDRESS_MAX:
            if len(self._open) < limits.CONNECTIONS_MAX:
                return True
            candidates = list(self._open)
        self._dropped_connections["limit"] += 1
        oldest = next((sock for sock in candidates if not self._open[sock][1].is_busy), None)
        if oldest is None:
            return False
        del self._open[oldest]
        with contextlib.suppress(OSError):  # the client has already disconnected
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
            self._dropped_connections["handshake"] += 1
