"""Monitors the handshakes of a ZeroMQ socket.

A monitor uses two file descriptors, so it can be paused while the connection is established.
"""

from __future__ import annotations

import itertools
import os
import struct
from collections.abc import Callable
from typing import Final

import zmq

from supvisors.bus.zmq.sockets import Socket, SocketReader

_EVENTS: Final = (
    zmq.EVENT_CONNECTED
    | zmq.EVENT_HANDSHAKE_SUCCEEDED
    | zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL
    | zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL
    | zmq.EVENT_HANDSHAKE_FAILED_AUTH
    | zmq.EVENT_MONITOR_STOPPED
)

_numbers: Final = itertools.count()


class HandshakeMonitor:
    """Reports a socket's handshakes, from `listen` until `pause` or until the socket is closed.

    Args:
        on_event: called with each ZeroMQ handshake event and its value.
    """

    def __init__(self, socket: Socket, on_event: Callable[[int, int], None]) -> None:
        self._socket = socket
        self._on_event = on_event
        self._reader: SocketReader | None = None
        #: the file descriptor and inode of the latest connection
        self._connection: tuple[int, int | None] = (-1, None)

    def listen(self) -> None:
        """Start or resume monitoring.

        Raises:
            zmq.ZMQError: no file descriptor is available.
        """
        if self._reader is None:
            self._reader = SocketReader(open_monitor(self._socket, _EVENTS), self._handle_event)

    def pause(self) -> None:
        """Stop monitoring, and release the file descriptors.

        The monitor of a closed socket stays open until ZeroMQ reports that it has stopped.
        Otherwise ZeroMQ would block on that event forever, and free no other socket or port.
        """
        if not self._socket.closed:
            self.close()

    def close(self) -> None:
        """Release the file descriptors now. A closed socket is then freed only with its context."""
        reader = self._reader
        self._reader = None
        if reader is None:
            return
        if not self._socket.closed:
            self._socket.disable_monitor()
        reader.close()

    @property
    def listens(self) -> bool:
        """Whether the monitor is active, and so holds file descriptors."""
        return self._reader is not None

    @property
    def has_missed_disconnect(self) -> bool:
        """Whether the socket disconnected while monitoring was paused, so the cause is unknown."""
        file, inode = self._connection
        return self._reader is None and (inode is None or _inode(file) != inode)

    def _handle_event(self, frames: list[zmq.Frame]) -> None:
        event, value = struct.unpack("=HI", frames[0].bytes)
        if event == zmq.EVENT_CONNECTED:
            self._connection = value, _inode(value)
        elif event == zmq.EVENT_MONITOR_STOPPED:
            self.close()
        else:
            self._on_event(event, value)


def open_monitor(socket: Socket, events: int) -> Socket:
    """Return a PAIR socket that receives the given events of `socket`.

    Raises:
        zmq.ZMQError: no file descriptor is available. Nothing is left open.
    """
    endpoint = f"inproc://supvisors.monitor.{next(_numbers)}"
    pair: Socket = socket.context.socket(zmq.PAIR)
    pair.setsockopt(zmq.LINGER, 0)
    # ZeroMQ's thread would wait at a full queue, holding a lock that `disable_monitor` needs.
    pair.setsockopt(zmq.RCVHWM, 0)
    try:
        socket.monitor(endpoint, events)
    except zmq.ZMQError:
        pair.close()
        raise
    pair.connect(endpoint)
    return pair


def _inode(file: int) -> int | None:
    try:
        return os.fstat(file).st_ino
    except OSError:  # it is closed
        return None
