"""Closes unauthorised and excess connections on the ports between agents.

Without keys, only processes of root and of the agent's user may use the bus. The number of
connections is limited, and the owner with the most connections is evicted first. This also works
when the process has no free file descriptors.

ZeroMQ sends an authentication request (ZAP, RFC 27) before it admits a connection. The request does
not identify the connection, but that connection is already open. So no connection is admitted while
any unauthorised one exists. That one is closed, and the others are admitted a moment later.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket as sockets
import stat
from collections import Counter
from collections.abc import Collection, Sequence
from typing import Any, Final, NamedTuple

import zmq

from supvisors.bus.endpoint import INVITATION_PORT_OFFSET, Endpoint
from supvisors.bus.zmq.curve import ZAP_ENDPOINT, ZAP_VERSION
from supvisors.bus.zmq.sockets import HANDSHAKE_MS, SocketReader
from supvisors.daemon.connection_inspector import NOT_ACCEPTED_UID, ConnectionInspector, surplus
from supvisors.daemon.file_limit import open_count, open_files

#: The connection limit is the base plus four for each peer: two, and two more while it restarts.
CONNECTIONS_BASE: Final = 64
CONNECTIONS_PER_PEER: Final = 4
#: How long to wait for an unauthorised connection to disappear. A connection with a pending ZAP
#: request stays open until that request is rejected.
DISCONNECT_WAIT_S: Final = 2.0
SCAN_PERIOD_S: Final = 0.01
#: ZAP status codes. A refused client is disconnected at once, and does not retry. When several
#: requests are pending, the unauthorised one cannot be identified, so `RETRY_LATER` is used. The
#: client is then not notified, and retries when its handshake times out.
ACCEPTED: Final = b"200"
RETRY_LATER: Final = b"300"
REFUSED: Final = b"400"


class _Seen(NamedTuple):
    """A file descriptor that has been checked.

    Attributes:
        inode: its inode, which changes if the descriptor number is reused.
        owner: the owner of an incoming connection, or '' for any other descriptor.
    """

    inode: int
    owner: str


class _ConnectionRejectedError(Exception):
    """A connection belongs to an unauthorised user.

    Attributes:
        user: the owner's user ID, or None if the connection has already been closed.
    """

    def __init__(self, user: int | None) -> None:
        super().__init__(user)
        self.user = user


class ConnectionGuard:
    """Inspects the TCP connections of this process. Not thread-safe.

    Args:
        own: this agent's endpoint.
        peers: the endpoints of the other agents.
        users: the user IDs that may connect, or None if peers are authenticated by keys.

    Attributes:
        disconnect_counts: the number of connections that were closed, by owner.
    """

    def __init__(
        self, own: Endpoint, peers: Sequence[Endpoint], users: Collection[int] | None = None
    ) -> None:
        self._own = _ports_of(own)
        self._theirs = {port for peer in peers for port in _ports_of(peer)}
        self._users = users
        self._connections_max = CONNECTIONS_BASE + CONNECTIONS_PER_PEER * len(peers)
        self._inspector = ConnectionInspector()
        self._seen: dict[int, _Seen] = {}
        #: how many descriptors the last scan found, if it could classify all of them
        self._classified_count: int | None = None
        #: the inodes of unauthorised connections that were shut down but are still open
        self._disconnected: set[int] = set()
        self.disconnect_counts: Counter[str] = Counter()
        self._is_closed = False

    def add(self, peer: Endpoint) -> None:
        """Watch the ports of a new peer, and raise the connection limit for it."""
        self._theirs.update(_ports_of(peer))
        self._connections_max += CONNECTIONS_PER_PEER

    def scan(self) -> bool:
        """Close unauthorised and excess connections. Return whether unauthorised ones remain."""
        if self._is_closed:  # an exiting agent may still send a heartbeat
            return False
        # With keys, only excess connections are closed, so an unchanged count needs no scan.
        count = open_count() if self._users is None else None
        if count is not None and count == self._classified_count:
            return False
        infos = {file: info for file in open_files() if (info := _info_of(file)) is not None}
        open_ones = (
            (file, seen) for file, seen in self._seen.items() if file in infos
        )  # oldest first
        self._seen = {file: seen for file, seen in open_ones if infos[file].st_ino == seen.inode}
        self._disconnected &= {info.st_ino for info in infos.values()}
        for file in infos.keys() - self._seen.keys():
            self._check(file, infos[file])
        self._evict_surplus()
        self._classified_count = count if len(self._seen) == len(infos) else None
        return bool(self._disconnected)

    def close(self) -> None:
        """Release all resources."""
        self._is_closed = True
        self._inspector.close()

    def _check(self, file: int, info: os.stat_result) -> None:
        if info.st_ino in self._disconnected:  # ZeroMQ may still hold its messages
            return
        try:
            owner = self._owner_of(file) if stat.S_ISSOCK(info.st_mode) else ""
        except _ConnectionRejectedError as rejection:
            self._disconnected.add(info.st_ino)
            if rejection.user is not None:
                self.disconnect_counts[f"uid {rejection.user}"] += 1
        else:
            if owner is not None:
                self._seen[file] = _Seen(info.st_ino, owner)

    def _owner_of(self, file: int) -> str | None:
        """Return an incoming connection's owner, '' for other sockets, or None if not known yet.

        Raises:
            _ConnectionRejectedError: the owner is not authorised, and has been disconnected.
        """
        with self._inspector.borrow(file) as sock:
            if sock is None:
                if self._users is not None and self._inspector.is_closed(file):
                    # Its unknown owner may have sent messages before it was closed.
                    raise _ConnectionRejectedError(None)
                return None
            try:
                is_caller = sock.getsockname()[1] in self._own
                is_ours = is_caller or sock.getpeername()[1] in self._theirs
            except OSError:
                return None  # it has just ended
            if self._users is None or not is_ours:
                return self._inspector.describe_peer(sock) if is_caller else ""
            user = self._inspector.peer_uid(sock)
            if user in self._users:
                return f"uid {user}" if is_caller else ""
            if user == NOT_ACCEPTED_UID and not is_caller:
                return None
            with contextlib.suppress(OSError):
                sock.shutdown(sockets.SHUT_RDWR)
            raise _ConnectionRejectedError(user)

    def _evict_surplus(self) -> None:
        callers = {file: seen.owner for file, seen in self._seen.items() if seen.owner}
        if len(callers) <= self._connections_max:
            return
        # Evict silent connections first, because they may come from the same host as a peer.
        callers = dict(
            sorted(callers.items(), key=lambda caller: -self._inspector.received_bytes(caller[0]))
        )
        for file in surplus(callers, self._connections_max):
            self.disconnect_counts[callers[file]] += 1
            self._inspector.disconnect(file, self._own)
            del self._seen[file]


class LocalUserAuthenticator:
    """The ZAP handler of a bus without keys, which admits only authorised local users.

    Requires a running event loop. Close it after the sockets of the bus.

    Args:
        context: the ZeroMQ context of the bus.
    """

    def __init__(self, context: zmq.Context[Any], guard: ConnectionGuard) -> None:
        self._guard = guard
        self._loop = asyncio.get_running_loop()
        socket = context.socket(zmq.ROUTER)
        socket.setsockopt(zmq.LINGER, 0)
        socket.bind(ZAP_ENDPOINT)
        self._reader = SocketReader(socket, self._handle_request)
        self._pending_count = 0
        self._in_doubt_until_s = 0.0

    def close(self) -> None:
        """Stop handling authentication requests."""
        self._reader.close()

    def _handle_request(self, frames: list[zmq.Frame]) -> None:
        routing_id, empty, _, number, *_ = (frame.bytes for frame in frames)
        self._pending_count += 1
        self._check([routing_id, empty, ZAP_VERSION, number], self._loop.time() + DISCONNECT_WAIT_S)

    def _check(self, reply_head: list[bytes], until_s: float) -> None:
        if self._reader.socket.closed:
            return
        has_unauthorised = self._guard.scan()
        now_s = self._loop.time()
        if has_unauthorised and now_s < until_s:
            self._loop.call_later(SCAN_PERIOD_S, self._check, reply_head, until_s)
            return
        self._pending_count -= 1
        status = ACCEPTED
        if has_unauthorised:
            is_unambiguous = not self._pending_count and now_s > self._in_doubt_until_s
            status = REFUSED if is_unambiguous else RETRY_LATER
            if not is_unambiguous:
                self._in_doubt_until_s = now_s + HANDSHAKE_MS / 1000
        self._reader.socket.send_multipart([*reply_head, status, b"", b"", b""])
        self._reader.wake()


def _ports_of(end: Endpoint) -> frozenset[int]:
    return frozenset((end.port, end.request_port, end.port + INVITATION_PORT_OFFSET))


def _info_of(file: int) -> os.stat_result | None:
    try:
        return os.fstat(file)
    except OSError:  # it is closed by now
        return None
