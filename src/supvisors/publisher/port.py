"""The unencrypted event port: a ZeroMQ publisher on plain sockets, with bounded memory.

Every local user can connect to this port. It does not use libzmq, because libzmq cannot limit what
a connection costs: it buffers an unfinished multi-part message without a bound and without
reporting it, and it limits outgoing queues in messages instead of bytes. Here a connection holds
at most one incoming frame (`zmtp.py`), and all outgoing queues share `QUEUED_BYTES_MAX`.

No ZMTP heartbeats are sent, because clients of ZMTP 3.0 pass them to the application and do not
respond. TCP timeouts detect clients that are frozen or gone.
"""

from __future__ import annotations

import contextlib
import errno
import select
import socket
import time
from collections import Counter, deque
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Final, Protocol

from supvisors.daemon.connection_inspector import ConnectionInspector, surplus
from supvisors.daemon.file_limit import FULL
from supvisors.domain.notice import Notice
from supvisors.publisher.registrations import LIVE_TOPICS, Registrations
from supvisors.publisher.zmtp import GREETING_START, Decoder, ProtocolError, Violation, frame_header
from supvisors.wire.requests import ReplayRequest, SnapshotRequest

#: The only address on which events are published without encryption.
HOST: Final = "127.0.0.1"
#: Messages queued for one client that does not read. Further ones are dropped, as ZeroMQ does.
MESSAGES_MAX: Final = 25_000
#: Memory for the queues of all clients, in addition to the latest snapshot.
QUEUED_BYTES_MAX: Final = 20 * 1024 * 1024
#: Messages that one client may send in a second. A replay at full speed needs 800.
MESSAGES_PER_S_MAX: Final = 2_000
#: Maximum number of simultaneous connections.
CONNECTIONS_MAX: Final = 256
#: Length of the kernel's queue of connections that are not accepted yet.
BACKLOG: Final = 100
#: How long the last messages may take to leave when the agent exits.
LINGER_MS: Final = 500
#: A client that does not finish the handshake in this time is disconnected.
HANDSHAKE_MS: Final = 5_000
#: A client that reads none of its messages for this long is disconnected.
STANDSTILL_MS: Final = 40_000
#: Interval of TCP keepalive probes on an idle connection.
KEEPALIVE_S: Final = 10

# One `drain` is limited to this much work, so that a flood cannot delay the event loop.
_SOCKETS_PER_DRAIN: Final = 16
_READ_BYTES: Final = 1024
_CHUNKS_PER_WRITE: Final = 512
_BATCH_MESSAGES_PER_CLIENT: Final = 16
# The memory of a `_Chunk` apart from its data, and of one entry in a queue.
_CHUNK_BYTES: Final = 128
_ENTRY_BYTES: Final = 9
# Some Python builds lack this name.
_TCP_USER_TIMEOUT: Final = getattr(socket, "TCP_USER_TIMEOUT", 18)


class EventPortInUseError(Exception):
    """Another process listens on the event port."""


@dataclass(frozen=True, slots=True)
class ClientRequest:
    """A request of a client, or its cancellation.

    Attributes:
        connection: descriptor of the connection, -1 if it is closed.
        withdrawn: topic of a request that was cancelled, b"" for none.
    """

    connection: int
    request: SnapshotRequest | ReplayRequest | None = None
    withdrawn: bytes = b""


class EventPort(Protocol):
    """A port that publishes events to clients: `Port` (unencrypted) or `CurvePort` (encrypted)."""

    @property
    def disconnect_counts(self) -> Counter[str]:
        """The number of disconnected clients, by reason. The caller may clear it."""

    def filenos(self) -> tuple[int, ...]:
        """Return the descriptors that become readable when `poll` and `drain` are due."""

    def capacity_warning(self) -> Notice | None:
        """Return a warning if the connection limit is nearly reached."""

    def has_clients(self) -> bool:
        """Return whether any client has a subscription."""

    def wants(self, topic: bytes) -> bool:
        """Return whether any client subscribes to a topic."""

    def send(self, frames: Sequence[bytes], *, copy: bool = True) -> None:
        """Send a message to the subscribers of its first frame, without blocking.

        Args:
            copy: False for a response, whose large last frame is shared instead of copied.
        """

    def batch(self) -> None:
        """Allow messages to be held back until the next `poll`, to save system calls."""

    def poll(self) -> None:
        """Do the port's housekeeping, such as sending the messages that `batch` held back."""

    def has_messages(self) -> bool:
        """Return whether there is unread client input, which `drain` must process."""

    def drain(self) -> list[ClientRequest]:
        """Process a limited amount of client input. Repeat it while `has_messages` is true."""

    def disconnect_keys(self, keys: frozenset[str]) -> None:
        """Disconnect the clients that authenticated with one of these keys."""

    def tick(self) -> None:
        """Apply the timeouts and renew the rate limits. Call it once a second."""

    def close(self) -> None:
        """Stop listening. Queued messages are still sent, for at most `LINGER_MS`."""


def connection_limit_warning(owners: Sequence[str], host: str, port: int) -> Notice | None:
    """Return a warning if a port is near its connection limit, naming the top user.

    Args:
        owners: the user or host of each connection.
    """
    if len(owners) < FULL * CONNECTIONS_MAX:
        return None
    owner, most = Counter(owners).most_common(1)[0]
    return Notice(
        "event_port_full",
        f"{len(owners)} of {CONNECTIONS_MAX} client connections to {host}:{port} are in use, "
        f"{most} of them by {owner}. When the limit is reached, the agent closes one connection of "
        "the user or host that has the most",
        f"'ss -tnp sport = :{port}' shows the programs",
        host,
    )


@dataclass(slots=True)
class _Chunk:
    """Bytes to send, shared by the queues of `holders` clients."""

    data: bytes
    holders: int = 0


@dataclass(slots=True, eq=False)
class _Client:
    """One connection.

    Attributes:
        owner: the user or host at the other end.
        offset: the bytes of the first chunk in `queue` that are already sent.
        blocked_s: since when the socket has been full, on `time.monotonic`; None if it is not.
    """

    sock: socket.socket
    fd: int
    owner: str
    decoder: Decoder
    queue: deque[_Chunk]
    accepted_s: float
    offset: int = 0
    blocked_s: float | None = None


class Port:
    """The unencrypted port on which events are published to local clients. See `EventPort`.

    Raises:
        EventPortInUseError: another process listens on the port.
        OSError: the port cannot be bound for another reason.
    """

    def __init__(self, host: str, port: int) -> None:
        self.disconnect_counts: Counter[str] = Counter()
        self._endpoint = host, port
        self._listener = _listen(host, port)
        self._epoll = select.epoll()
        self._epoll.register(self._listener, select.EPOLLIN)
        self._far = ConnectionInspector()
        self._registrations = Registrations()
        #: by descriptor, the oldest first
        self._connections: dict[int, _Client] = {}
        self._subscribers: dict[bytes, set[_Client]] = {}
        self._requests: list[ClientRequest] = []
        self._unflushed: set[_Client] = set()
        self._is_batching = False
        self._batched_count = 0
        self._queued_bytes = 0
        self._response = _Chunk(b"")

    def filenos(self) -> tuple[int, ...]:
        return (self._epoll.fileno(),)

    def capacity_warning(self) -> Notice | None:
        return connection_limit_warning(
            [each.owner for each in self._connections.values()], *self._endpoint
        )

    def has_clients(self) -> bool:
        return not self._registrations.is_empty

    def wants(self, topic: bytes) -> bool:
        return topic in self._subscribers

    def disconnect_keys(self, keys: frozenset[str]) -> None:
        """Do nothing, because clients of this port have no keys."""

    def tick(self) -> None:
        self._registrations.tick()
        self._epoll.modify(self._listener, select.EPOLLIN)
        expired_s = time.monotonic() - HANDSHAKE_MS / 1000
        for client in list(self._connections.values()):
            client.decoder.frame_count = 0
            if not client.decoder.is_ready and client.accepted_s < expired_s:
                self._disconnect(client, Violation.HANDSHAKE)

    def close(self) -> None:
        self._epoll.unregister(self._listener)
        self._listener.close()
        self.poll()
        deadline_s = time.monotonic() + LINGER_MS / 1000
        while self._queued_bytes and (left_s := deadline_s - time.monotonic()) > 0:
            self._serve(left_s)
        for client in list(self._connections.values()):
            with contextlib.suppress(OSError):  # unread input would turn the close into a reset
                client.sock.recv(64 * _READ_BYTES)
            self._disconnect(client)
        self._epoll.close()
        self._far.close()

    # --- output ----------------------------------------------------------------------------

    def send(self, frames: Sequence[bytes], *, copy: bool = True) -> None:
        subscribers = self._subscribers.get(frames[0], ())
        clients = [client for client in subscribers if len(client.queue) < MESSAGES_MAX]
        if not clients:
            return
        last = frames[-1]
        start = b"".join([frame_header(len(frame), 1) + frame for frame in frames[:-1]])
        start += frame_header(len(last))
        if copy or not last:
            self._enqueue(_Chunk(start + last), clients)
        else:
            if self._response.data is not last:
                self._response = _Chunk(last)
            self._enqueue(_Chunk(start), clients)
            self._enqueue(self._response, clients)
        self._batched_count += 1
        # A flush costs one system call for each client, so more clients get larger batches.
        is_full = self._batched_count >= _BATCH_MESSAGES_PER_CLIENT * len(self._unflushed)
        if is_full or not (self._is_batching and copy):
            self._flush()

    def batch(self) -> None:
        self._is_batching = True

    def poll(self) -> None:
        self._is_batching = False
        self._flush()

    def _enqueue(self, chunk: _Chunk, clients: Sequence[_Client]) -> None:
        if not chunk.holders:
            self._queued_bytes += _CHUNK_BYTES + len(chunk.data)
        chunk.holders += len(clients)
        self._queued_bytes += _ENTRY_BYTES * len(clients)
        for client in clients:
            client.queue.append(chunk)
        self._unflushed.update(clients)

    def _release(self, chunk: _Chunk) -> None:
        chunk.holders -= 1
        self._queued_bytes -= _ENTRY_BYTES
        if not chunk.holders:
            self._queued_bytes -= _CHUNK_BYTES + len(chunk.data)

    def _flush(self) -> None:
        self._batched_count = 0
        while self._unflushed:
            client = self._unflushed.pop()
            if client.blocked_s is None:
                self._write(client)
        self._evict()

    def _evict(self) -> None:
        while self._queued_bytes > QUEUED_BYTES_MAX + len(self._response.data):
            self._disconnect(self._slowest(), Violation.UNREAD)

    def _slowest(self) -> _Client:
        """Return the client to evict when the send queues are full.

        This is the longest blocked client of the user or host with the most queued data. The user
        is chosen first, so that one user cannot have another user's clients evicted.
        """
        blocked = [client for client in self._connections.values() if client.queue]
        shares: Counter[str] = Counter()
        for client in blocked:  # an estimate from the ends, because queues can be long
            size = len(client.queue[0].data) + len(client.queue[-1].data)
            shares[client.owner] += size * len(client.queue)
        owner = shares.most_common(1)[0][0]
        owned = (client for client in blocked if client.owner == owner)
        return min(owned, key=lambda client: client.blocked_s or 0.0)

    def _write(self, client: _Client) -> None:
        queue = client.queue
        while queue:
            buffers = [memoryview(chunk.data) for chunk in islice(queue, _CHUNKS_PER_WRITE)]
            buffers[0] = buffers[0][client.offset :]
            try:
                client.offset += client.sock.sendmsg(buffers, (), socket.MSG_NOSIGNAL)
            except BlockingIOError:
                if client.blocked_s is None:
                    client.blocked_s = time.monotonic()
                    self._epoll.modify(client.fd, select.EPOLLIN | select.EPOLLOUT)
                return
            except OSError:
                self._disconnect(client)
                return
            while queue and client.offset >= len(queue[0].data):
                client.offset -= len(queue[0].data)
                self._release(queue.popleft())
        if client.blocked_s is not None:
            client.blocked_s = None
            self._epoll.modify(client.fd, select.EPOLLIN)

    # --- input -----------------------------------------------------------------------------

    def has_messages(self) -> bool:
        return bool(self._requests or self._epoll.poll(0, 1))

    def drain(self) -> list[ClientRequest]:
        self._serve(0)
        requests = self._requests
        self._requests = []
        return requests

    def _serve(self, timeout_s: float) -> None:
        for fd, events in self._epoll.poll(timeout_s, _SOCKETS_PER_DRAIN):
            if fd == self._listener.fileno():
                self._accept()
            if events & select.EPOLLOUT and fd in self._connections:
                self._write(self._connections[fd])
            if events & ~select.EPOLLOUT and fd in self._connections:
                self._read(self._connections[fd])
        self._evict()

    def _accept(self) -> None:
        for _ in range(_SOCKETS_PER_DRAIN):
            try:
                sock, _address = self._listener.accept()
            except (BlockingIOError, ConnectionError):
                break
            except OSError:  # no descriptor or no memory: `tick` resumes accepting
                self._epoll.modify(self._listener, 0)
                break
            self._add(sock)
        if len(self._connections) > CONNECTIONS_MAX:
            owners = {fd: client.owner for fd, client in self._connections.items()}
            for fd in surplus(owners, CONNECTIONS_MAX):
                self._disconnect(self._connections[fd], Violation.CONNECTIONS)

    def _add(self, sock: socket.socket) -> None:
        sock.setblocking(False)
        fd = sock.fileno()

        def reply(data: bytes) -> None:
            if len(self._connections[fd].queue) < MESSAGES_MAX:
                self._enqueue(_Chunk(data), [self._connections[fd]])

        owner = self._far.describe_peer(sock)
        self._connections[fd] = _Client(sock, fd, owner, Decoder(reply), deque(), time.monotonic())
        self._epoll.register(fd, select.EPOLLIN)
        reply(GREETING_START)
        self._write(self._connections[fd])

    def _read(self, client: _Client) -> None:
        try:
            data = client.sock.recv(_READ_BYTES)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._disconnect(client)
            return
        try:
            for is_subscription, topic in client.decoder.feed(data):
                self._change(client, is_subscription, topic)
        except ProtocolError as error:
            self._write(client)  # our greeting shows a client why its handshake failed
            self._disconnect(client, error.violation)
            return
        if client.decoder.frame_count > MESSAGES_PER_S_MAX:
            self._disconnect(client, Violation.MESSAGE_RATE)
        elif client.blocked_s is None:
            self._write(client)

    def _change(self, client: _Client, is_subscription: bool, topic: bytes) -> None:
        apply = (
            self._registrations.subscribe if is_subscription else self._registrations.unsubscribe
        )
        change = apply(client.fd, topic)
        if change.disconnect:
            raise ProtocolError(Violation.SUBSCRIPTIONS)
        for added in change.add:
            self._subscribers.setdefault(added, set()).add(client)
        for removed in change.remove:
            self._unsubscribe(client, removed)
        if change.request is not None:
            self._requests.append(ClientRequest(client.fd, change.request))

    def _unsubscribe(self, client: _Client, topic: bytes) -> None:
        subscribers = self._subscribers.get(topic, set())
        subscribers.discard(client)
        if not subscribers and self._subscribers.pop(topic, None) is not None:
            self._requests.append(ClientRequest(client.fd, withdrawn=topic))

    def _disconnect(self, client: _Client, violation: Violation | None = None) -> None:
        if self._connections.pop(client.fd, None) is None:
            return
        if violation is not None:
            self.disconnect_counts[violation] += 1
        # A forked child may hold the socket too, so closing it would not unregister it.
        self._epoll.unregister(client.fd)
        client.sock.close()
        self._unflushed.discard(client)
        while client.queue:
            self._release(client.queue.pop())
        for topic in (*self._registrations.forget(client.fd), *LIVE_TOPICS):
            self._unsubscribe(client, topic)


def _listen(host: str, port: int) -> socket.socket:
    """Return a listening socket whose options the accepted connections inherit."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        listener = socket.create_server((host, port), family=family, backlog=BACKLOG)
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            raise EventPortInUseError(port) from error
        raise
    listener.setblocking(False)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (
        (socket.TCP_NODELAY, 1),
        (socket.TCP_KEEPIDLE, KEEPALIVE_S),
        (socket.TCP_KEEPINTVL, KEEPALIVE_S),
        (_TCP_USER_TIMEOUT, STANDSTILL_MS),
    ):
        listener.setsockopt(socket.IPPROTO_TCP, option, value)
    return listener
