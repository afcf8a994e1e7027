"""Reconnects a socket that has no keys, with a new ZeroMQ session for each connection.

ZeroMQ's own reconnection reuses the session, including a pending authentication request (ZAP, RFC
27) for the previous connection. libzmq 4.3.5 aborts the process if that request is still pending at
the next handshake. With keys, a connecting socket makes no such request.

All messages of a connection are read before the next connection is opened.
"""

from __future__ import annotations

import asyncio
import struct
from typing import Final

import zmq

from supvisors.bus.zmq.monitor import open_monitor
from supvisors.bus.zmq.sockets import RECONNECT_MS, SocketReader

#: ZeroMQ's own reconnection is postponed by a week, because disabling it would drop unread
#: messages.
_NEVER_MS: Final = 7 * 24 * 3600 * 1000


class Reconnector:
    """Keeps one socket connected. Close it before the socket.

    Args:
        reader: the reader of the socket. The caller connects it to `endpoint` afterwards.

    Raises:
        zmq.ZMQError: no file descriptor is available.
    """

    def __init__(self, reader: SocketReader, endpoint: str) -> None:
        self._reader = reader
        self._endpoint = endpoint
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._delay_ms = RECONNECT_MS
        self._delay_ms_max = int(reader.socket.get(zmq.RECONNECT_IVL_MAX))
        reader.socket.setsockopt(zmq.RECONNECT_IVL, _NEVER_MS)
        reader.socket.setsockopt(zmq.RECONNECT_IVL_MAX, 0)
        events = zmq.EVENT_CONNECTED | zmq.EVENT_CONNECT_RETRIED
        monitor = open_monitor(reader.socket, events)
        self._monitor = SocketReader(monitor, self._handle_event)

    def close(self) -> None:
        """Stop reconnecting."""
        if self._timer is not None:
            self._timer.cancel()
        self._reader.socket.disable_monitor()
        self._monitor.close()

    def _handle_event(self, frames: list[zmq.Frame]) -> None:
        event, _ = struct.unpack("=HI", frames[0].bytes)
        if event == zmq.EVENT_CONNECTED:
            self._delay_ms = RECONNECT_MS
        elif self._timer is None:
            self._timer = self._loop.call_later(self._delay_ms / 1000, self._reconnect)
            self._delay_ms = min(2 * self._delay_ms, self._delay_ms_max)

    def _reconnect(self) -> None:
        socket = self._reader.socket
        self._reader.wake()
        if int(socket.get(zmq.EVENTS)) & zmq.POLLIN:
            self._timer = self._loop.call_later(RECONNECT_MS / 1000, self._reconnect)
            return
        self._timer = None
        socket.disconnect(self._endpoint)
        socket.connect(self._endpoint)
