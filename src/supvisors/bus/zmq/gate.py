"""Admission to the ports between agents: strangers and surplus connections are cut.

Invariants: without keys nobody speaks on the bus but programs of root and of our own user.
Connections are bounded, and the owner of the most makes room. It works when no descriptor is left
too.

ZeroMQ asks before it lets a connection in (ZAP, RFC 27), and does not say which one it is. But the
one that it asks for is open. So nobody is let in as long as a stranger is there: it is cut, and the
others come in a moment later.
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
from supvisors.system.far_ends import NOBODY_YET, FarEnds, surplus
from supvisors.system.file_limit import open_count, open_files

#: Connections at once: each peer has two, and two more while it begins again.
PLACES: Final = 64
PLACES_PER_PEER: Final = 4
#: How long a stranger may take to be gone. One that ZeroMQ asks about stays until it is refused.
GONE_S: Final = 2.0
LOOK_S: Final = 0.01
#: What ZeroMQ is answered. Who is refused is gone at once, and does not come back by himself. When
#: others wait for an answer too it is not sure whose it is: ZeroMQ then says nothing, and the other
#: side tries again when the handshake has taken too long.
LET_IN: Final = b"200"
LATER: Final = b"300"
REFUSED: Final = b"400"


class _Seen(NamedTuple):
    """A descriptor that was looked at, and need not be again.

    Attributes:
        inode: of what it belongs to; another one means that it is another's by now.
        whose: the owner of a connection to a port of ours, '' for anything else.
    """

    inode: int
    whose: str


class _ConnectionRejectedError(Exception):
    """A connection that may not be there.

    Attributes:
        user: the owner of the connection, None when it is gone already.
    """

    def __init__(self, user: int | None) -> None:
        super().__init__(user)
        self.user = user


class Gate:
    """Looks at the connections of this process. Used by one thread.

    Args:
        own: where we listen.
        peers: where the other addresses do.
        users: the users that may be at the far end; None where keys say it.

    Attributes:
        cut_counts: the number of cut connections, by owner.
    """

    def __init__(
        self, own: Endpoint, peers: Sequence[Endpoint], users: Collection[int] | None = None
    ) -> None:
        self._own = _ports_of(own)
        self._theirs = {port for peer in peers for port in _ports_of(peer)}
        self._users = users
        self._places = PLACES + PLACES_PER_PEER * len(peers)
        self._far = FarEnds()
        self._seen: dict[int, _Seen] = {}
        #: how many descriptors the last look found, if it could judge them all
        self._judged_count: int | None = None
        #: inodes of strangers that were cut and are not gone yet
        self._cut: set[int] = set()
        self.cut_counts: Counter[str] = Counter()
        self._is_closed = False

    def add(self, peer: Endpoint) -> None:
        """Make room for the connections of an address that is new."""
        self._theirs.update(_ports_of(peer))
        self._places += PLACES_PER_PEER

    def look(self) -> bool:
        """Cut strangers and surplus connections; tell whether there is a stranger."""
        if self._is_closed:  # an agent that ends may have a beat left
            return False
        count = open_count() if self._users is None else None  # with keys only a crowd is cut
        if count is not None and count == self._judged_count:
            return False
        infos = {file: info for file in open_files() if (info := _info_of(file)) is not None}
        open_ones = (
            (file, seen) for file, seen in self._seen.items() if file in infos
        )  # oldest first
        self._seen = {file: seen for file, seen in open_ones if infos[file].st_ino == seen.inode}
        self._cut &= {info.st_ino for info in infos.values()}
        for file in infos.keys() - self._seen.keys():
            self._judge(file, infos[file])
        self._make_room()
        self._judged_count = count if len(self._seen) == len(infos) else None
        return bool(self._cut)

    def close(self) -> None:
        """Let go of everything."""
        self._is_closed = True
        self._far.close()

    def _judge(self, file: int, info: os.stat_result) -> None:
        if info.st_ino in self._cut:  # what it has said is still with ZeroMQ
            return
        try:
            whose = self._whose(file) if stat.S_ISSOCK(info.st_mode) else ""
        except _ConnectionRejectedError as stranger:
            self._cut.add(info.st_ino)
            if stranger.user is not None:
                self.cut_counts[f"uid {stranger.user}"] += 1
        else:
            if whose is not None:
                self._seen[file] = _Seen(info.st_ino, whose)

    def _whose(self, file: int) -> str | None:
        """Return the owner of a connection to us, '' for anything else; None while unknown.

        Raises:
            _ConnectionRejectedError: the owner may not connect, and is cut.
        """
        with self._far.borrow(file) as sock:
            if sock is None:
                if self._users is not None and self._far.has_ended(file):
                    raise _ConnectionRejectedError(
                        None
                    )  # whoever it was may have said something before
                return None
            try:
                is_caller = sock.getsockname()[1] in self._own
                is_ours = is_caller or sock.getpeername()[1] in self._theirs
            except OSError:
                return None  # it has just ended
            if self._users is None or not is_ours:
                return self._far.whose(sock) if is_caller else ""
            user = self._far.user(sock)
            if user in self._users:
                return f"uid {user}" if is_caller else ""
            if user == NOBODY_YET and not is_caller:
                return None
            with contextlib.suppress(OSError):
                sock.shutdown(sockets.SHUT_RDWR)
            raise _ConnectionRejectedError(user)

    def _make_room(self) -> None:
        callers = {file: seen.whose for file, seen in self._seen.items() if seen.whose}
        if len(callers) <= self._places:
            return
        # a silent connection goes first: it may be on the same host as a peer
        callers = dict(sorted(callers.items(), key=lambda caller: -self._far.received(caller[0])))
        for file in surplus(callers, self._places):
            self.cut_counts[callers[file]] += 1
            self._far.end(file, self._own)
            del self._seen[file]


class OwnUsers:
    """Answers ZeroMQ's question for the bus without keys.

    Made inside the running loop; closed after the sockets of the bus.

    Args:
        context: of the bus.
    """

    def __init__(self, context: zmq.Context[Any], gate: Gate) -> None:
        self._gate = gate
        self._loop = asyncio.get_running_loop()
        socket = context.socket(zmq.ROUTER)
        socket.setsockopt(zmq.LINGER, 0)
        socket.bind(ZAP_ENDPOINT)
        self._asked = SocketReader(socket, self._ask)
        self._asking = 0
        self._in_doubt_until_s = 0.0

    def close(self) -> None:
        """Answer no more."""
        self._asked.close()

    def _ask(self, frames: list[zmq.Frame]) -> None:
        asker, empty, _, number, *_ = (frame.bytes for frame in frames)
        self._asking += 1
        self._judge([asker, empty, ZAP_VERSION, number], self._loop.time() + GONE_S)

    def _judge(self, begun: list[bytes], until_s: float) -> None:
        if self._asked.socket.closed:
            return
        has_strangers = self._gate.look()
        now_s = self._loop.time()
        if has_strangers and now_s < until_s:
            self._loop.call_later(LOOK_S, self._judge, begun, until_s)
            return
        self._asking -= 1
        status = LET_IN
        if has_strangers:
            is_his = not self._asking and now_s > self._in_doubt_until_s
            status = REFUSED if is_his else LATER
            if not is_his:
                self._in_doubt_until_s = now_s + HANDSHAKE_MS / 1000
        self._asked.socket.send_multipart([*begun, status, b"", b"", b""])
        self._asked.wake()


def _ports_of(end: Endpoint) -> frozenset[int]:
    return frozenset((end.port, end.ask_port, end.port + INVITATION_PORT_OFFSET))


def _info_of(file: int) -> os.stat_result | None:
    try:
        return os.fstat(file)
    except OSError:  # it is closed by now
        return None
