"""The monitor of one socket's handshakes, which can rest while a connection stands.

Invariants: a monitor takes two descriptors while it listens, and none while it rests.
"""

from __future__ import annotations

import asyncio
import itertools
import os
import struct
from collections.abc import Callable
from typing import Final

import zmq

from supvisors.bus.zmq.sockets import Socket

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
    """Tells of the handshakes of a socket, from `listen` to `rest` or to the socket's end.

    Args:
        heard: gets each event of a handshake, and its value.
    """

    def __init__(self, socket: Socket, heard: Callable[[int, int], None]) -> None:
        self._socket = socket
        self._heard = heard
        self._loop = asyncio.get_running_loop()
        self._pair: Socket | None = None
        #: descriptor and inode of the last connection that was made
        self._connection: tuple[int, int | None] = (-1, None)

    def listen(self) -> None:
        """Tell of handshakes from now on.

        Raises:
            zmq.ZMQError: no descriptor is left.
        """
        if self._pair is not None:
            return
        pair = self._pair = open_monitor(self._socket, _EVENTS)
        read_always(pair, lambda: self._read(pair))

    def rest(self) -> None:
        """Let go of the descriptors; those of a closed socket go when ZeroMQ has told its end.

        Else ZeroMQ would wait for ever to tell it, and free no other socket or port.
        """
        if not self._socket.closed:
            self.close()

    def close(self) -> None:
        """Let go of the descriptors now; a closed socket is freed only with its context then."""
        pair = self._pair
        self._pair = None
        if pair is None:
            return
        if not self._socket.closed:
            self._socket.disable_monitor()
        self._loop.remove_reader(pair.FD)
        pair.close()

    @property
    def listens(self) -> bool:
        """Whether it holds descriptors."""
        return self._pair is not None

    @property
    def has_missed_an_end(self) -> bool:
        """Whether it rests, and the connection has ended since: a refusal may have followed."""
        file, inode = self._connection
        return self._pair is None and (inode is None or _inode(file) != inode)

    def _read(self, pair: Socket) -> None:
        event, value = struct.unpack("=HI", pair.recv_multipart(zmq.NOBLOCK)[0])
        if event == zmq.EVENT_CONNECTED:
            self._connection = value, _inode(value)
        elif event == zmq.EVENT_MONITOR_STOPPED:
            self.close()
        else:
            self._heard(event, value)


def open_monitor(socket: Socket, events: int) -> Socket:
    """Return a socket that receives these events of another one.

    Raises:
        zmq.ZMQError: no descriptor is left; then nothing was made.
    """
    endpoint = f"inproc://supvisors.monitor.{next(_numbers)}"
    pair: Socket = socket.context.socket(zmq.PAIR)
    pair.setsockopt(zmq.LINGER, 0)
    try:
        socket.monitor(endpoint, events)
    except zmq.ZMQError:
        pair.close()
        raise
    pair.connect(endpoint)
    return pair


def read_always(socket: Socket, read: Callable[[], None]) -> None:
    """Call `read` on the loop for every message of a socket, now and from now on.

    ZeroMQ's descriptor tells once that something changed, and then no more until all that came
    was read.
    """

    def drain() -> None:
        while not socket.closed and int(socket.get(zmq.EVENTS)) & zmq.POLLIN:
            read()

    loop = asyncio.get_running_loop()
    loop.add_reader(socket.FD, drain)
    loop.call_soon(drain)


def _inode(file: int) -> int | None:
    try:
        return os.fstat(file).st_ino
    except OSError:  # it is closed
        return None
