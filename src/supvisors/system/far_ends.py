"""The far end of a TCP connection of this process, and the way to cut the connection.

Invariants: a descriptor that belongs to something else by now is left alone. Nothing here takes a
new descriptor, so that it also works when none is left. A user is told only of a connection that
is open at both ends: of another one the system may name root.

ZeroMQ cannot end one connection of a socket that is bound. But its descriptor can be copied, and
the copy be shut down; ZeroMQ then finds the connection ended.
"""

from __future__ import annotations

import contextlib
import ipaddress
import os
import socket as sockets
import struct
from collections.abc import Collection, Iterator, Mapping
from typing import Final

# The question of `ss` for one socket (sock_diag(7)), and its answer.
_SOCK_DIAG: Final = 4
_BY_FAMILY: Final = 20
_REQUEST: Final = 1
_HEAD: Final = struct.Struct("=IHHII")
_WANTED: Final = struct.Struct("=BBBBI")
_PORTS: Final = struct.Struct("!HH16s16s")
_ANY: Final = struct.pack("=III", 0, 0xFFFFFFFF, 0xFFFFFFFF)
_FOUND: Final = struct.Struct("=xB")
_USER: Final = struct.Struct("=II")
_USER_AT: Final = _HEAD.size + 4 + _PORTS.size + len(_ANY) + 12
_ESTABLISHED: Final = 1
_CLOSED: Final = 7
_FAMILIES: Final = (sockets.AF_INET, sockets.AF_INET6)
#: A number in `tcp_info`, of Linux 4.1.
_RECEIVED: Final = struct.Struct("=128xQ")

#: No user has this number.
NOBODY_YET: Final = -1


class FarEnds:
    """Looks at connections of this process. Used by one thread."""

    def __init__(self) -> None:
        self._null = os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
        self._spare = os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
        self._asked: sockets.socket | None = None
        with contextlib.suppress(OSError):  # a system without it
            self._asked = sockets.socket(sockets.AF_NETLINK, sockets.SOCK_RAW, _SOCK_DIAG)

    @contextlib.contextmanager
    def borrow(self, connection: int) -> Iterator[sockets.socket | None]:
        """Give a socket of our own for a connection, None when its descriptor is another's."""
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

    def end(self, connection: int, ports: Collection[int]) -> None:
        """End a connection, if it has one of these ports at our end."""
        with self.borrow(connection) as sock, contextlib.suppress(OSError):
            if sock is not None and sock.getsockname()[1] in ports:
                sock.shutdown(sockets.SHUT_RDWR)

    def user(self, sock: sockets.socket) -> int | None:
        """Return the user at the far end of a connection within this host, None of another one.

        `NOBODY_YET` is the user of a connection that was not accepted there.
        """
        if self._asked is None:
            return None
        try:
            near = sock.getsockname()
            far = sock.getpeername()
            ends = [sockets.inet_pton(sock.family, end[0]).ljust(16, b"\0") for end in (far, near)]
            wanted = _WANTED.pack(sock.family, sockets.IPPROTO_TCP, 0, 0, 0xFFFFFFFF)
            wanted += _PORTS.pack(far[1], near[1], *ends) + _ANY
            head = _HEAD.pack(_HEAD.size + len(wanted), _BY_FAMILY, _REQUEST, 0, 0)
            self._asked.send(head + wanted)
            answer = self._asked.recv(4096, sockets.MSG_DONTWAIT)
        except OSError:
            return None
        if _HEAD.unpack_from(answer)[1] != _BY_FAMILY:
            return None  # there is none such
        (state,) = _FOUND.unpack_from(answer, _HEAD.size)
        user, inode = _USER.unpack_from(answer, _USER_AT)
        if state != _ESTABLISHED:
            return None
        return user if inode else NOBODY_YET

    def whose(self, sock: sockets.socket) -> str:
        """Return whose a connection is, for people: a user of this host, or another host."""
        user = self.user(sock)
        if user not in (None, NOBODY_YET):
            return f"uid {user}"
        try:
            ip = ipaddress.ip_address(sock.getpeername()[0].partition("%")[0])
        except OSError:
            return "an unknown client"
        return str(getattr(ip, "ipv4_mapped", None) or ip)

    def has_ended(self, connection: int) -> bool:
        """Tell whether a descriptor is that of a TCP connection that is over, or not begun."""
        with contextlib.suppress(OSError):
            os.dup2(connection, self._spare, inheritable=False)
            sock = sockets.socket(fileno=self._spare)
            try:
                return sock.getsockopt(sockets.IPPROTO_TCP, sockets.TCP_INFO, 1)[0] == _CLOSED
            finally:
                sock.detach()
                os.dup2(self._null, self._spare, inheritable=False)
        return False

    def received(self, connection: int) -> int:
        """Return how many bytes a connection has brought, 0 where that is not known."""
        with self.borrow(connection) as sock, contextlib.suppress(OSError, struct.error):
            if sock is not None:
                info = sock.getsockopt(sockets.IPPROTO_TCP, sockets.TCP_INFO, _RECEIVED.size)
                return int(_RECEIVED.unpack(info)[0])
        return 0

    def close(self) -> None:
        """Let go of everything."""
        os.close(self._null)
        os.close(self._spare)
        if self._asked is not None:
            self._asked.close()


def knows_users() -> bool:
    """Tell whether this system says whose a connection within the host is."""
    far = FarEnds()
    try:
        with (
            sockets.create_server(("127.0.0.1", 0)) as server,
            sockets.create_connection(server.getsockname()) as client,
        ):
            there, _ = server.accept()
            with there:
                return far.user(there) == far.user(client) == os.geteuid()
    finally:
        far.close()


def surplus(whose: Mapping[int, str], places: int) -> list[int]:
    """Return which connections go so that the others find a place.

    The owner of the most loses the latest, again and again: so nobody can take the places of
    others.

    Args:
        whose: by connection; the latest is the last.
    """
    by_owner: dict[str, list[tuple[int, int]]] = {}
    for age, (connection, owner) in enumerate(whose.items()):
        by_owner.setdefault(owner, []).append((age, connection))
    gone = []
    for _ in range(len(whose) - places):
        most = max(by_owner.values(), key=lambda of_one: (len(of_one), of_one[-1:]))
        gone.append(most.pop()[1])
    return gone
