"""A socket of the event port: registers subscriptions, sends, and cuts clients that misbehave.

Must not touch: what is sent, and what a request is answered.
Invariants: after `drain` whatever has arrived counts. A subscription is registered for its own
client alone. A client is cut if it sends anything but subscriptions, or holds too many.
Tests: tests/publisher/test_port.py, tests/publisher/test_hostile.py,
tests/publisher/test_attribution.py.

With `XPUB_MANUAL` the socket registers a topic for whoever sent the subscription that was
received last. A message that is none shifts this by one until the queue is empty, since ZeroMQ
notes senders of subscriptions only. Until then nothing is registered, for it might be for somebody
else: who subscribes at that instant is cut, connects again and is heard.

Clients of ZMTP 2 (ZeroMQ 3, JeroMQ 0.3) have no descriptor in their messages, and nor has the
notice that a connection ended. Of these nothing is unregistered before they are gone, and they are
bounded together.

No heartbeats of ZMTP are sent. ZeroMQ would send them to clients of ZMTP 3.0 too (4.0, 4.1,
go-zeromq), which hand them to their users and do not answer. The system finds who is frozen or
gone.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Final

import zmq

from supvisors.publisher.client_auth import ClientAuth
from supvisors.publisher.connections import Connections
from supvisors.publisher.registrations import Registrations, SubscriptionChange
from supvisors.system.file_limit import FULL
from supvisors.wire.requests import ReplayRequest, SnapshotRequest

#: Where events are told in the clear.
HOST: Final = "127.0.0.1"
#: Messages that wait for one client that does not read; then ZeroMQ drops. The queue of one
#: takes 5 MB (64 bytes for each frame); the messages are shared by all.
MESSAGES_MAX: Final = 25_000
#: Connections at once.
CONNECTIONS_MAX: Final = 256
#: Connections that the system accepts before we do.
BACKLOG: Final = 100
#: Longest message that a client may send. Its subscriptions are shorter (`TOPIC_BYTES_MAX`), the
#: handshake of CURVE is not.
MESSAGE_BYTES_MAX: Final = 512
#: How long the last messages may take to leave when the agent ends.
LINGER_MS: Final = 500
#: Who does not finish the handshake in this time is cut.
HANDSHAKE_MS: Final = 5_000
#: A client that takes none of its messages for so long is cut: it is frozen, or its host is gone.
STANDSTILL_MS: Final = 40_000
#: When nothing waits for a client, the system asks this often whether its host is there.
KEEPALIVE_S: Final = 10
#: Messages of clients that are taken at once.
BATCH: Final = 1_000

# As plain integers: operations of the enumerations cost more than what they ask for.
_MORE: Final = int(zmq.SNDMORE | zmq.NOBLOCK)
_LAST: Final = int(zmq.NOBLOCK)
#: Without the wrapper of `zmq.Socket`, which costs as much as the sending.
_send: Final[Callable[..., object]] = zmq.backend.Socket.send
_READABLE: Final = int(zmq.POLLIN)

Socket = zmq.Socket[Any]


class EventPortInUseError(Exception):
    """Another process listens on the event port."""


@dataclass(frozen=True, slots=True)
class ClientRequest:
    """A request of a client, or the end of one.

    Attributes:
        connection: descriptor of the connection, -1 when it is not known any more.
        withdrawn: topic of a request that nobody waits for any more, b"" for none.
    """

    connection: int
    request: SnapshotRequest | ReplayRequest | None = None
    withdrawn: bytes = b""


class Port:
    """One bound socket.

    Args:
        context: ZeroMQ context; the caller ends it.
        host, port: where to listen.
        auth: says by their keys who is let in; None in the clear.

    Raises:
        EventPortInUseError: another process listens there.
        zmq.ZMQError: it cannot be bound for another reason.
    """

    def __init__(
        self,
        context: zmq.Context[Any],
        host: str,
        port: int,
        auth: ClientAuth | None = None,
    ) -> None:
        self._place = host, port
        self._auth = auth
        self._registrations = Registrations()
        self._wanted: dict[bytes, bool] = {}
        self._is_shifted = False
        self._socket = _made(context)
        self._socket.setsockopt(zmq.IPV6, int(":" in host))
        self._connections = Connections(context, self._socket, port, CONNECTIONS_MAX)
        if auth is not None:
            auth.arm(self._socket)
        try:
            self._socket.bind(f"tcp://{f'[{host}]' if ':' in host else host}:{port}")
        except zmq.ZMQError as error:
            self.close()
            if error.errno == zmq.EADDRINUSE:
                raise EventPortInUseError(port) from error
            raise

    def filenos(self) -> tuple[int, int]:
        """Return what becomes readable when `look` and `drain` are to be called."""
        return self._connections.fileno(), int(self._socket.getsockopt(zmq.FD))

    @property
    def cut_counts(self) -> Counter[str]:
        """Why how many connections were cut; the caller may clear it."""
        return self._connections.cut_counts

    def crowd(self) -> str:
        """Return what to do about places that are nearly all taken, '' when they are not."""
        count, (host, port) = len(self._connections), self._place
        if count < FULL * CONNECTIONS_MAX:
            return ""
        whose, most = self._connections.most()
        return (
            f"{count} of {CONNECTIONS_MAX} places for clients of {host}:{port} are taken, {most} "
            f"by {whose}, and who has the most is cut when there are more: "
            f"'ss -tnp sport = :{port}' shows the programs"
        )

    # --- out -------------------------------------------------------------------------------

    def has_clients(self) -> bool:
        """Tell whether anybody has subscribed to anything."""
        return not self._registrations.is_empty

    def wants(self, topic: bytes) -> bool:
        """Tell whether anybody wants what is sent under a topic."""
        wanted = self._wanted.get(topic)
        if wanted is None:
            wanted = self._wanted[topic] = self._registrations.wants(topic)
        return wanted

    def send(self, frames: Sequence[bytes], *, copy: bool = True) -> None:
        """Send a message to whoever is registered for its first frame.

        Args:
            copy: False shares the frames with ZeroMQ, which pays for large ones.
        """
        socket = self._socket
        for frame in frames[:-1]:
            _send(socket, frame, _MORE, copy)
        _send(socket, frames[-1], _LAST, copy)

    def close(self) -> None:
        """Stop listening; what is on its way still leaves, for `LINGER_MS` at the most."""
        self._connections.close()
        self._socket.close()

    # --- in --------------------------------------------------------------------------------

    def has_messages(self) -> bool:
        """Tell whether clients sent anything that was not taken yet."""
        return int(self._socket.getsockopt(zmq.EVENTS)) & _READABLE != 0

    def drain(self) -> list[ClientRequest]:
        """Take what clients sent, `BATCH` messages at the most, and register it.

        The descriptor tells once that something came: call this until `has_messages` is false.
        """
        asked: list[ClientRequest] = []
        for _ in range(BATCH):
            try:
                frame = self._socket.recv(zmq.NOBLOCK, copy=False)
            except zmq.Again:
                self._is_shifted = False
                break
            # a connection is opened before it sends: so is what its descriptor meant before
            self.look()
            asked += self._hear(frame)
        return asked

    def cut_keys(self, keys: frozenset[str]) -> None:
        """End the connections with one of these keys, as `ClientAuth.look` returns them."""
        if self._auth is not None:
            self._connections.cut_keys(keys)

    def age(self) -> None:
        """To be called once a second, not more often."""
        if not self._connections.cut_strangers():
            self._registrations.forget_nameless()
        self._registrations.age()
        self._wanted.clear()

    def _hear(self, frame: zmq.Frame) -> list[ClientRequest]:
        data = frame.bytes
        connection = _connection_of(frame)
        if data[:1] not in (b"\x00", b"\x01"):
            self._is_shifted = True
            if connection >= 0:
                self._connections.cut(connection, "a message that is no subscription")
            return []
        is_subscription, topic = data[:1] == b"\x01", data[1:]
        if connection >= 0 and not self._admit(connection, frame):
            return []
        if connection < 0 and is_subscription and not self._connections.cut_strangers():
            return []  # nobody is there who can have sent it: ZeroMQ subscribed for a stranger
        self._wanted.clear()
        change = self._change(connection, is_subscription, topic)
        if change.cut:
            self._cut(connection, "too many subscriptions")
        if is_subscription and self._is_shifted:
            self._cut(connection, "a subscription behind a message that is none")
            return []
        if not self._is_shifted:
            self._apply(change)
        if change.request is None and not change.withdrawn:
            return []
        return [ClientRequest(connection, change.request, change.withdrawn)]

    def _admit(self, connection: int, frame: zmq.Frame) -> bool:
        if connection not in self._connections:
            return False  # it is gone
        key = self._auth.key_of(frame) if self._auth is not None else ""
        if key is None:
            self._connections.cut(connection, "a key that is not in force")
            return False
        self._connections.heard(connection, key)
        return True

    def _change(self, connection: int, is_subscription: bool, topic: bytes) -> SubscriptionChange:
        if connection >= 0 and is_subscription:
            return self._registrations.subscribe(connection, topic)
        if connection >= 0:
            return self._registrations.unsubscribe(connection, topic)
        if is_subscription:
            return self._registrations.subscribe_nameless(topic)
        return self._registrations.end_topic(topic)  # the end of any connection, or an old client

    def _apply(self, change: SubscriptionChange) -> None:
        for topic in change.remove:
            self._socket.setsockopt(zmq.UNSUBSCRIBE, topic)
        for topic in change.add:
            self._socket.setsockopt(zmq.SUBSCRIBE, topic)

    # --- connections -----------------------------------------------------------------------

    def look(self) -> None:
        """Take note of connections that came and went."""
        for connection in self._connections.look():
            self._registrations.forget(connection)

    def _cut(self, connection: int, why: str) -> None:
        if connection >= 0:
            self._connections.cut(connection, why)
        else:
            self._connections.cut_nameless(why)


def _made(context: zmq.Context[Any]) -> Socket:
    socket: Socket = context.socket(zmq.XPUB)
    for option, value in (
        (zmq.XPUB_MANUAL, 1),
        (zmq.SNDHWM, MESSAGES_MAX),
        (zmq.MAXMSGSIZE, MESSAGE_BYTES_MAX),
        (zmq.BACKLOG, BACKLOG),
        (zmq.HANDSHAKE_IVL, HANDSHAKE_MS),
        (zmq.TCP_MAXRT, STANDSTILL_MS),
        (zmq.TCP_KEEPALIVE, 1),
        (zmq.TCP_KEEPALIVE_IDLE, KEEPALIVE_S),
        (zmq.TCP_KEEPALIVE_INTVL, KEEPALIVE_S),
        (zmq.LINGER, LINGER_MS),
    ):
        socket.setsockopt(option, value)
    return socket


def _connection_of(frame: zmq.Frame) -> int:
    """Return the descriptor of the connection that sent a frame, -1 when it is gone."""
    try:
        return int(frame.get(zmq.SRCFD))
    except zmq.ZMQError:
        return -1
