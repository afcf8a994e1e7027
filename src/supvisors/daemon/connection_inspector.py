"""Identifies the peer of a TCP connection by its descriptor, and closes such connections.

ZeroMQ cannot close a single connection of a bound socket. This module duplicates the descriptor and
shuts down the duplicate, and ZeroMQ then sees the connection close. A descriptor that has been
reused for something else is left alone. Inspection uses a reserved descriptor, so it also works
when the process has none left.

A peer's user is reported only for an established connection, because the kernel may report root in
other states.
"""

from __future__ import annotations

import contextlib
import ipaddress
import os
import socket as sockets
import struct
from collections.abc import Collection, Iterator, Mapping
from typing import Final

# The sock_diag(7) request for one socket, as `ss` sends it, and its response.
_SOCK_DIAG: Final = 4
_BY_FAMILY: Final = 20
_REQUEST: Final = 1
_HEAD: Final = struct.Struct("=IHHII")
_DIAG_REQUEST: Final = struct.Struct("=BBBBI")
_PORTS: Final = struct.Struct("!HH16s16s")
_ANY: Final = struct.pack("=III", 0, 0xFFFFFFFF, 0xFFFFFFFF)
_FOUND: Final = struct.Struct("=xB")
_USER: Final = struct.Struct("=II")
_USER_AT: Final = _HEAD.size + 4 + _PORTS.size + len(_ANY) + 12
_ESTABLISHED: Final = 1
_CLOSED: Final = 7
_FAMILIES: Final = (sockets.AF_INET, sockets.AF_INET6)
#: `tcpi_bytes_received` in `tcp_info`, available since Linux 4.1.
_RECEIVED: Final = struct.Struct("=128xQ")

#: Returned instead of a user ID while the other side has not accepted the connection.
NOT_ACCEPTED_UID: Final = -1


class ConnectionInspector:
    """Inspects and closes TCP connections of this process. It is not thread-safe."""

    def __init__(self) -> None:
        self._null = os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
        self._spare = os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
        self._netlink: sockets.socket | None = None
        with contextlib.suppress(OSError):  # the kernel may lack sock_diag
            self._netlink = sockets.socket(sockets.AF_NETLINK, sockets.SOCK_RAW, _SOCK_DIAG)

    @contextlib.contextmanager
    def borrow(self, connection: int) -> Iterator[sockets.socket | None]:
        """Yield a temporary socket for a descriptor, or None if it is not an open IP connection."""
        sock: sockets.socket | None = None
        is_open = False
        try:
            with contextlib.suppress(OSError):
                os.dup2(connection, self._spare, inheritable=False)
                sock = sockets.socket(fileno=self._spare)
                is_open = sock.family in _FAMILIES and bool(sock.getpeername())
            yield sock if is_open else None
        finally:
            if sock is not None:
                sock.detach()
            os.dup2(self._null, self._spare, inheritable=False)

    def disconnect(self, connection: int, ports: Collection[int]) -> None:
        """Shut down a connection, if its local port is one of `ports`."""
        with self.borrow(connection) as sock, contextlib.suppress(OSError):
            if sock is not None and sock.getsockname()[1] in ports:
                sock.shutdown(sockets.SHUT_RDWR)

    def peer_uid(self, sock: sockets.socket) -> int | None:
        """Return the user ID of the peer, or None if the peer is remote or unknown.

        The result is `NOT_ACCEPTED_UID` if a local peer has not accepted the connection yet.
        """
        if self._netlink is None:
            return None
        try:
            local = sock.getsockname()
            peer = sock.getpeername()
            ends = [
                sockets.inet_pton(sock.family, end[0]).ljust(16, b"\0") for end in (peer, local)
            ]
            query = _DIAG_REQUEST.pack(sock.family, sockets.IPPROTO_TCP, 0, 0, 0xFFFFFFFF)
            query += _PORTS.pack(peer[1], local[1], *ends) + _ANY
            head = _HEAD.pack(_HEAD.size + len(query), _BY_FAMILY, _REQUEST, 0, 0)
            self._netlink.send(head + query)
            response = self._netlink.recv(4096, sockets.MSG_DONTWAIT)
        except OSError:
            return None
        if _HEAD.unpack_from(response)[1] != _BY_FAMILY:
            return None  # this host has no such socket
        (state,) = _FOUND.unpack_from(response, _HEAD.size)
        user, inode = _USER.unpack_from(response, _USER_AT)
        if state != _ESTABLISHED:
            return None
        return user if inode else NOT_ACCEPTED_UID

    def describe_peer(self, sock: sockets.socket) -> str:
        """Describe the peer for a message: `uid N` for a local user, otherwise its IP address."""
        user = self.peer_uid(sock)
        if user not in (None, NOT_ACCEPTED_UID):
            return f"uid {user}"
        try:
            ip = ipaddress.ip_address(sock.getpeername()[0].partition("%")[0])
        except OSError:
            return "an unknown client"
        return str(getattr(ip, "ipv4_mapped", None) or ip)

    def is_closed(self, connection: int) -> bool:
        """Return whether a descriptor is a TCP socket that is closed or not yet connected."""
        with contextlib.suppress(OSError):
            os.dup2(connection, self._spare, inheritable=False)
            sock = sockets.socket(fileno=self._spare)
            try:
                return sock.getsockopt(sockets.IPPROTO_TCP, sockets.TCP_INFO, 1)[0] == _CLOSED
            finally:
                sock.detach()
                os.dup2(self._null, self._spare, inheritable=False)
        return False

    def received_bytes(self, connection: int) -> int:
        """Return the number of bytes received on a connection, or 0 if that is unknown."""
        with self.borrow(connection) as sock, contextlib.suppress(OSError, struct.error):
            if sock is not None:
                info = sock.getsockopt(sockets.IPPROTO_TCP, sockets.TCP_INFO, _RECEIVED.size)
                return int(_RECEIVED.unpack(info)[0])
        return 0

    def close(self) -> None:
        """Close the inspector's own descriptors."""
        os.close(self._null)
        os.close(self._spare)
        if self._netlink is not None:
            self._netlink.close()


def can_identify_peers() -> bool:
    """Return whether the kernel reports the user of a local TCP connection."""
    inspector = ConnectionInspector()
    try:
        with (
            sockets.create_server(("127.0.0.1", 0)) as server,
            sockets.create_connection(server.getsockname()) as client,
        ):
            accepted, _ = server.accept()
            with accepted:
                return inspector.peer_uid(accepted) == inspector.peer_uid(client) == os.geteuid()
    finally:
        inspector.close()


def surplus(owners: Mapping[int, str], limit: int) -> list[int]:
    """Return the connections to close so that at most `limit` remain.

    The newest connection of the owner with the most connections is chosen each time, so one owner
    cannot crowd out the others.

    Args:
        owners: descriptor -> owner, from the oldest connection to the newest.
    """
    by_owner: dict[str, list[tuple[int, int]]] = {}
    for age, (connection, owner) in enumerate(owners.items()):
        by_owner.setdefault(owner, []).append((age, connection))
    to_close = []
    for _ in range(len(owners) - limit):
        most = max(by_owner.values(), key=lambda connections: (len(connections), connections[-1:]))
        to_close.append(most.pop()[1])
    return to_close
