"""Connects a socket without keys again, with a new session of ZeroMQ for each connection.

Invariants: all that a connection has brought is read before the next one begins.

ZeroMQ's own reconnection keeps the session, and with it an open question about the last connection
(ZAP, RFC 27). When that question meets the next handshake, libzmq 4.3.5 aborts the process. With
keys a connecting socket asks no such question.
"""

from __future__ import annotations

import asyncio
import struct
from typing import Final

import zmq

from supvisors.bus.zmq.monitor import open_monitor
from supvisors.bus.zmq.sockets import RECONNECT_MS, RECONNECT_MS_MAX, SocketReader

#: ZeroMQ's own next try is put off for a week. Switched off, it would drop unread messages.
_NEVER_MS: Final = 7 * 24 * 3600 * 1000


class Reconnector:
    """Keeps one socket connected. It is closed before the socket.

    Args:
        reader: of the socket, which the caller connects to `endpoint` afterwards.

    Raises:
        zmq.ZMQError: no descriptor is left.
    """

    def __init__(self, reader: SocketReader, endpoint: str) -> None:
        self._reader = reader
        self._endpoint = endpoint
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._delay_ms = RECONNECT_MS
        reader.socket.setsockopt(zmq.RECONNECT_IVL, _NEVER_MS)
        reader.socket.setsockopt(zmq.RECONNECT_IVL_MAX, 0)
        events = zmq.EVENT_CONNECTED | zmq.EVENT_CONNECT_RETRIED
        monitor = open_monitor(reader.socket, events)
        self._monitor = SocketReader(monitor, self._take_event)

    def close(self) -> None:
        """Connect no more."""
        if self._timer is not None:
            self._timer.cancel()
        self._reader.socket.disable_monitor()
        self._monitor.close()

    def _take_event(self, frames: list[zmq.Frame]) -> None:
        event, _ = struct.unpack("=HI", frames[0].bytes)
        if event == zmq.EVENT_CONNECTED:
            self._delay_ms = RECONNECT_MS
        elif self._timer is None:
            self._timer = self._loop.call_later(self._delay_ms / 1000, self._reconnect)
            self._delay_ms = min(2 * self._delay_ms, RECONNECT_MS_MAX)

    def _reconnect(self) -> None:
        socket = self._reader.socket
        self._reader.wake()
        if int(socket.get(zmq.EVENTS)) & zmq.POLLIN:
            self._timer = self._loop.call_later(RECONNECT_MS / 1000, self._reconnect)
            return
        self._timer = None
        socket.disconnect(self._endpoint)
        socket.connect(self._endpoint)
