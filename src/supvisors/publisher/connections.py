"""Tracks and closes the TCP connections of the encrypted event port.

Each connection has an owner: the client's key, or else its user or host. At the connection limit,
the owner with the most connections loses its latest one, so that one client cannot lock out the
others.
"""

from __future__ import annotations

import secrets
import socket as sockets
import struct
import time
from collections import Counter
from typing import Any, Final

import zmq

from supvisors.daemon.connection_inspector import ConnectionInspector, surplus
from supvisors.daemon.tasks import READ_SLICE_S
from supvisors.publisher.zmtp import Violation

#: The counts of sent and retransmitted bytes in `struct tcp_info` (Linux 4.19 and later).
_SENT: Final = struct.Struct("=200xQQ")
_EVENTS: Final = zmq.EVENT_ACCEPTED | zmq.EVENT_DISCONNECTED
_READABLE: Final = int(zmq.POLLIN)

Socket = zmq.Socket[Any]


class Connections:
    """The connections of one ZeroMQ socket, identified by their file descriptors.

    Create this object before binding the socket.

    Args:
        context: the socket's context.
        port: the TCP port to which the socket will be bound.
        connections_max: the maximum number of simultaneous connections.

    Attributes:
        disconnect_counts: the number of disconnected clients, by reason.
    """

    def __init__(
        self, context: zmq.Context[Any], socket: Socket, port: int, connections_max: int
    ) -> None:
        self.disconnect_counts: Counter[str] = Counter()
        self._port = port
        self._connections_max = connections_max
        self._far = ConnectionInspector()
        #: the user or host of each connection, oldest first, and the connections being closed
        self._open: dict[int, str] = {}
        self._closing: set[int] = set()
        self._keys: dict[int, str] = {}
        self._socket = socket
        self._monitor = _monitor(context, socket)

    def __len__(self) -> int:
        return len(self._open)

    def fileno(self) -> int:
        """Return the descriptor that becomes readable when `poll` must be called."""
        return int(self._monitor.getsockopt(zmq.FD))

    def has_events(self) -> bool:
        """Return whether a connection has opened or closed that `poll` has not processed yet."""
        return int(self._monitor.getsockopt(zmq.EVENTS)) & _READABLE != 0

    def poll(self) -> list[int]:
        """Process connection events, and return the descriptors of the closed connections.

        A flood of connections can produce events as fast as they are processed, so a call returns
        after `READ_SLICE_S`. Repeat it while `has_events` is true.
        """
        closed: list[int] = []
        end_s = time.monotonic() + READ_SLICE_S
        while True:
            try:
                head = self._monitor.recv_multipart(zmq.NOBLOCK)[0]
            except zmq.Again:
                break

            event, connection = struct.unpack("=HI", head)
            self._keys.pop(connection, None)
            self._open.pop(connection, None)
            self._closing.discard(connection)
            if event == zmq.EVENT_DISCONNECTED:
                closed.append(connection)
            elif event == zmq.EVENT_ACCEPTED:
                self._open[connection] = self._owner_of(connection)

            # Evict no client during a backlog, because a descriptor may have a new owner by now.
            # The receive guard limits the connections meanwhile.
            if time.monotonic() >= end_s and self.has_events():
                return closed

        if len(self._open) - len(self._closing) > self._connections_max:
            self._evict_surplus()
        return closed

    def __contains__(self, connection: int) -> bool:
        return connection in self._open

    def set_key(self, connection: int, key: str) -> None:
        """Record the key that a connection was opened with."""
        self._keys[connection] = key

    def close(self) -> None:
        """Stop monitoring. Call this before closing the socket."""
        self._socket.disable_monitor()
        self._monitor.close(linger=0)
        self._far.close()

    # --- disconnecting ---------------------------------------------------------------------

    def disconnect(self, connection: int, why: str) -> None:
        """Close a connection, unless it is already closing."""
        if connection not in self._open or connection in self._closing:
            return
        self.disconnect_counts[why] += 1
        self._closing.add(connection)
        self._far.disconnect(connection, (self._port,))

    def disconnect_keys(self, keys: frozenset[str]) -> None:
        """Close the connections that use one of these keys; '' selects those with no known key."""
        for connection in self._open:
            if self._keys.get(connection, "") in keys:
                self.disconnect(connection, "the client's key was removed or replaced")

    def sent_bytes(self, connection: int) -> int | None:
        """Return the number of bytes sent on a connection, or None if it is closed or unknown."""
        with self._far.borrow(connection) as sock:
            if sock is None or sock.getsockname()[1] != self._port:
                return None
            info = sock.getsockopt(sockets.IPPROTO_TCP, sockets.TCP_INFO, _SENT.size)
        if len(info) < _SENT.size:
            return None
        sent, retransmitted = _SENT.unpack(info)
        return int(sent - retransmitted)

    # --- connection limit ------------------------------------------------------------------

    def _owner_of(self, connection: int) -> str:
        with self._far.borrow(connection) as sock:
            return self._far.describe_peer(sock) if sock is not None else ""

    def _evict_surplus(self) -> None:
        """Enforce the connection limit by closing the newest connections of the heaviest users."""
        active_owners = self._active_owners()
        for connection in surplus(active_owners, self._connections_max):
            self.disconnect(connection, Violation.CONNECTIONS)

    def _active_owners(self) -> dict[int, str]:
        """Return the owner of each connection that is not closing: its key, user or host."""
        return {
            connection: self._keys.get(connection) or owner
            for connection, owner in self._open.items()
            if connection not in self._closing
        }

    def owners(self) -> list[str]:
        """Return the client's key, user or host for each connection that is not closing."""
        return list(self._active_owners().values())


def _monitor(context: zmq.Context[Any], socket: Socket) -> Socket:
    # Use a unique name, because ZeroMQ releases the name of a closed endpoint with a delay.
    endpoint = f"inproc://supvisors.publisher.{secrets.token_hex(8)}"
    socket.monitor(endpoint, _EVENTS)
    monitor: Socket = context.socket(zmq.PAIR)
    # The queue is unbounded, because otherwise ZeroMQ's thread and ours could deadlock.
    monitor.setsockopt(zmq.RCVHWM, 0)
    monitor.setsockopt(zmq.LINGER, 0)
    monitor.connect(endpoint)
    return monitor
