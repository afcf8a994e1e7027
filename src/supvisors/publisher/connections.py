"""The connections to the encrypted event port, and the way to cut one.

Invariants: nobody can take the places of others: when all are taken, who has the most makes room.
"""

from __future__ import annotations

import secrets
import socket as sockets
import struct
from collections import Counter
from typing import Any, Final

import zmq

from supvisors.publisher.zmtp import Violation
from supvisors.system.far_ends import FarEnds, surplus

#: Bytes sent, and those of them that were sent again: two numbers in `tcp_info` of Linux 4.19.
_SENT: Final = struct.Struct("=200xQQ")
_EVENTS: Final = zmq.EVENT_ACCEPTED | zmq.EVENT_DISCONNECTED

Socket = zmq.Socket[Any]


class Connections:
    """The connections of one socket that is going to be bound.

    Args:
        context: of the socket.
        port: where it will be bound.
        places: how many may be there at once; then who has the most loses the latest.

    Attributes:
        cut_counts: why how many were cut.
    """

    def __init__(self, context: zmq.Context[Any], socket: Socket, port: int, places: int) -> None:
        self.cut_counts: Counter[str] = Counter()
        self._port = port
        self._places = places
        self._far = FarEnds()
        #: whose each one is, the latest last; those of them that were cut and are not gone yet
        self._open: dict[int, str] = {}
        self._ending: set[int] = set()
        self._named: dict[int, str] = {}
        self._socket = socket
        self._monitor = _monitor(context, socket)

    def __len__(self) -> int:
        return len(self._open)

    def fileno(self) -> int:
        """Return what becomes readable when `look` is to be called."""
        return int(self._monitor.getsockopt(zmq.FD))

    def look(self) -> list[int]:
        """Take note of new and ended connections; return the descriptors of the ended ones."""
        went: list[int] = []
        while True:
            try:
                head = self._monitor.recv_multipart(zmq.NOBLOCK)[0]
            except zmq.Again:
                if len(self._open) - len(self._ending) > self._places:
                    self._make_room()
                return went
            event, connection = struct.unpack("=HI", head)
            self._named.pop(connection, None)
            self._open.pop(connection, None)
            self._ending.discard(connection)
            if event == zmq.EVENT_DISCONNECTED:
                went.append(connection)
            elif event == zmq.EVENT_ACCEPTED:
                self._open[connection] = self._whose(connection)

    def __contains__(self, connection: int) -> bool:
        return connection in self._open

    def heard(self, connection: int, key: str) -> None:
        """Record the key that a connection was opened with."""
        self._named[connection] = key

    def close(self) -> None:
        """End the monitor; to be called before the socket is closed."""
        self._socket.disable_monitor()
        self._monitor.close(linger=0)
        self._far.close()

    # --- ends ------------------------------------------------------------------------------

    def cut(self, connection: int, why: str) -> None:
        """End a connection, unless it is already ending."""
        if connection not in self._open or connection in self._ending:
            return
        self.cut_counts[why] += 1
        self._ending.add(connection)
        self._far.end(connection, (self._port,))

    def cut_keys(self, keys: frozenset[str]) -> None:
        """End those that were opened with one of these keys; '' is who was not heard yet."""
        for connection in self._open:
            if self._named.get(connection, "") in keys:
                self.cut(connection, "the client's key was removed or replaced")

    def sent_bytes(self, connection: int) -> int | None:
        """Return how much was sent to a connection, None when it is gone or cannot be known."""
        with self._far.borrow(connection) as sock:
            if sock is None or sock.getsockname()[1] != self._port:
                return None
            info = sock.getsockopt(sockets.IPPROTO_TCP, sockets.TCP_INFO, _SENT.size)
        if len(info) < _SENT.size:
            return None
        sent, again = _SENT.unpack(info)
        return int(sent - again)

    # --- places ----------------------------------------------------------------------------

    def _whose(self, connection: int) -> str:
        with self._far.borrow(connection) as sock:
            return self._far.whose(sock) if sock is not None else ""

    def _make_room(self) -> None:
        """End who is too many: of whoever has the most, the latest."""
        staying = self._staying()
        for connection in surplus(staying, self._places):
            self.cut(connection, Violation.CONNECTIONS)

    def _staying(self) -> dict[int, str]:
        """Return the uncut connections, each with its owner: a key, else a user or a host."""
        return {
            connection: self._named.get(connection) or whose
            for connection, whose in self._open.items()
            if connection not in self._ending
        }

    def owners(self) -> list[str]:
        """Return the owner of each connection."""
        return list(self._staying().values())


def _monitor(context: zmq.Context[Any], socket: Socket) -> Socket:
    # never the name of a closed one: ZeroMQ gives that free a moment later
    endpoint = f"inproc://supvisors.publisher.{secrets.token_hex(8)}"
    socket.monitor(endpoint, _EVENTS)
    monitor: Socket = context.socket(zmq.PAIR)
    # without a bound, since ZeroMQ's thread would wait for us while we wait for it
    monitor.setsockopt(zmq.RCVHWM, 0)
    monitor.setsockopt(zmq.LINGER, 0)
    monitor.connect(endpoint)
    return monitor
