"""The event port for clients on other hosts: a libzmq XPUB socket with CURVE encryption.

A subscription is registered for its own client alone. A client is disconnected if it sends anything
but subscriptions, exceeds a limit, or requests responses that it does not read. This class cannot
see the input that libzmq still buffers; `daemon/receive_guard.py` limits that.

With `XPUB_MANUAL`, the socket registers a topic for the sender of the last received subscription.
ZeroMQ records the senders of subscriptions only, so any other message shifts the senders by one
until the queue is empty. During that time nothing is registered, because it might apply to the
wrong client. A client that subscribes then is disconnected, and succeeds when it reconnects.

No ZMTP heartbeats are sent, because clients of ZMTP 3.0 (libzmq 4.0 and 4.1, go-zeromq) pass them
to the application and do not respond. TCP timeouts detect clients that are frozen or gone.
"""

from __future__ import annotations

import time
from collections import Counter, deque
from collections.abc import Callable, Sequence
from typing import Any, Final

import zmq

from supvisors.daemon.receive_guard import count_delivered
from supvisors.daemon.tasks import READ_SLICE_S
from supvisors.domain.notice import Notice
from supvisors.publisher.client_auth import ClientAuth
from supvisors.publisher.connections import Connections
from supvisors.publisher.port import (
    BACKLOG,
    CONNECTIONS_MAX,
    HANDSHAKE_MS,
    KEEPALIVE_S,
    LINGER_MS,
    MESSAGES_MAX,
    MESSAGES_PER_S_MAX,
    STANDSTILL_MS,
    ClientRequest,
    EventPortInUseError,
    connection_limit_warning,
)
from supvisors.publisher.registrations import Registrations, SubscriptionChange
from supvisors.publisher.zmtp import MESSAGE_BYTES_MAX, Violation
from supvisors.wire.requests import SLOTS

#: Messages of one client that libzmq queues for us. The rest waits in the kernel.
RECEIVE_QUEUE: Final = 16
#: Responses that may wait for one client. A client has at most `SLOTS` open requests.
UNREAD_RESPONSES_MAX: Final = 2 * SLOTS

# Plain integers, because operations on the enum flags cost more than the calls that use them.
_MORE: Final = int(zmq.SNDMORE | zmq.NOBLOCK)
_LAST: Final = int(zmq.NOBLOCK)
#: Bypasses the `zmq.Socket` wrapper, which costs as much as the send itself.
_send: Final[Callable[..., object]] = zmq.backend.Socket.send
_READABLE: Final = int(zmq.POLLIN)

Socket = zmq.Socket[Any]


class CurvePort:
    """The port on which events are published to remote clients, with CURVE encryption.

    Args:
        host, port: the address to listen on.
        auth: decides by their keys which clients may connect. The caller closes it.

    Raises:
        EventPortInUseError: another process listens on the port.
        zmq.ZMQError: the port cannot be bound for another reason.
    """

    def __init__(self, host: str, port: int, auth: ClientAuth) -> None:
        self._endpoint = host, port
        self._auth = auth
        self._registrations = Registrations()
        self._subscribed_cache: dict[bytes, bool] = {}
        self._is_shifted = False
        #: by connection: the messages received since the last `tick`
        self._message_counts: Counter[int] = Counter()
        #: by topic of a request: the connection that sent it
        self._requesters: dict[bytes, int] = {}
        #: by connection: for each unsent response, the count of sent bytes at which it has left
        self._response_ends: dict[int, deque[int]] = {}
        self._socket = _create_socket(auth.context)
        self._socket.setsockopt(zmq.IPV6, int(":" in host))
        self._connections = Connections(auth.context, self._socket, port, CONNECTIONS_MAX)
        auth.secure_socket(self._socket)
        try:
            self._socket.bind(f"tcp://{f'[{host}]' if ':' in host else host}:{port}")
        except zmq.ZMQError as error:
            self.close()
            if error.errno == zmq.EADDRINUSE:
                raise EventPortInUseError(port) from error
            raise

    def filenos(self) -> tuple[int, int]:
        """Return the descriptors that become readable when `poll` and `drain` are due."""
        return self._connections.fileno(), int(self._socket.getsockopt(zmq.FD))

    @property
    def disconnect_counts(self) -> Counter[str]:
        """The number of disconnected clients, by reason. The caller may clear it."""
        return self._connections.disconnect_counts

    def capacity_warning(self) -> Notice | None:
        """Return a warning if the connection limit is nearly reached."""
        return connection_limit_warning(self._connections.owners(), *self._endpoint)

    # --- output ----------------------------------------------------------------------------

    def has_clients(self) -> bool:
        """Return whether any client has a subscription."""
        return not self._registrations.is_empty

    def wants(self, topic: bytes) -> bool:
        """Return whether any client subscribes to a topic."""
        is_subscribed = self._subscribed_cache.get(topic)
        if is_subscribed is None:
            is_subscribed = self._registrations.wants(topic)
            self._subscribed_cache[topic] = is_subscribed
        return is_subscribed

    def send(self, frames: Sequence[bytes], *, copy: bool = True) -> None:
        """Send a message to the subscribers of its first frame.

        Args:
            copy: False shares the frames with ZeroMQ, which is faster for large frames.
        """
        socket = self._socket
        for frame in frames[:-1]:
            _send(socket, frame, _MORE, copy)
        _send(socket, frames[-1], _LAST, copy)
        if not copy and frames[0] in self._requesters:
            self._count_response(self._requesters.pop(frames[0]), len(frames[-1]))

    def _count_response(self, connection: int, size: int) -> None:
        """Record a response of `size` bytes, and disconnect the client if too many are unread.

        libzmq's own queue limit counts messages, not bytes, so it is too high for large responses.
        """
        sent = self._connections.sent_bytes(connection)
        if sent is None:
            return
        ends = self._response_ends.setdefault(connection, deque())
        while ends and ends[0] <= sent:
            ends.popleft()
        ends.append((ends[-1] if ends else sent) + size)
        if len(ends) > UNREAD_RESPONSES_MAX:
            self._connections.disconnect(connection, Violation.UNREAD)

    def batch(self) -> None:
        """Do nothing, because libzmq batches messages in its own thread."""

    def close(self) -> None:
        """Stop listening. Queued messages are still sent, for at most `LINGER_MS`."""
        self._connections.close()
        self._socket.close()

    # --- input -----------------------------------------------------------------------------

    def has_messages(self) -> bool:
        """Return whether there is unread client input, or a new or closed connection."""
        return self._has_frames() or self._connections.has_events()

    def _has_frames(self) -> bool:
        # libzmq stores subscriptions in this call for as long as a client sends them. Unlike
        # `getsockopt`, it releases the GIL, so the receive guard can disconnect that client.
        return bool(zmq.zmq_poll([(self._socket, _READABLE)], 0))

    def drain(self) -> list[ClientRequest]:
        """Process client messages for about `READ_SLICE_S`, and return the requests among them.

        ZeroMQ's descriptor is edge-triggered, so repeat the call while `has_messages` is true.
        """
        received: list[ClientRequest] = []
        end_s = time.monotonic() + READ_SLICE_S
        while self._has_frames():
            # Process all connection events first, because the sender may be a new connection that
            # reuses the descriptor of a closed one.
            self.poll()
            if self._connections.has_events():
                return received

            received += self._handle_frame(self._socket.recv(zmq.NOBLOCK, copy=False))
            if time.monotonic() >= end_s and self._has_frames():
                return received

        self._is_shifted = False
        return received

    def disconnect_keys(self, keys: frozenset[str]) -> None:
        """Disconnect the clients that use one of these public keys, after a key store change."""
        self._connections.disconnect_keys(keys)

    def tick(self) -> None:
        """Reset the rate limits and expire temporary subscriptions. Call at most once a second."""
        self._message_counts.clear()
        self._registrations.tick()
        self._subscribed_cache.clear()

    def _handle_frame(self, frame: zmq.Frame) -> list[ClientRequest]:
        data = frame.bytes
        connection = _connection_of(frame)
        count_delivered(connection, len(data))
        if data[:1] not in (b"\x00", b"\x01"):
            self._is_shifted = True
            self._connections.disconnect(connection, Violation.NO_SUBSCRIPTION)
            return []
        is_subscription = data[:1] == b"\x01"
        topic = data[1:]
        if connection >= 0 and not self._admit(connection, frame):
            return []
        self._subscribed_cache.clear()
        change = self._change(connection, is_subscription, topic)
        if change.disconnect:
            self._connections.disconnect(connection, Violation.SUBSCRIPTIONS)
        if is_subscription and self._is_shifted:
            self._connections.disconnect(
                connection,
                "the client's subscription arrived after an invalid message, possibly from "
                "another client, so it was not applied. Hint: the client must reconnect; if "
                "this recurs, find the client that sends messages other than subscriptions",
            )
            return []
        if not self._is_shifted:
            self._apply(change)
        self._requesters.pop(change.withdrawn, None)
        if change.request is not None:
            self._requesters[topic] = connection
        if change.request is None and not change.withdrawn:
            return []
        return [ClientRequest(connection, change.request, change.withdrawn)]

    def _admit(self, connection: int, frame: zmq.Frame) -> bool:
        if connection not in self._connections:
            return False  # already closed
        key = self._auth.key_of(frame)
        if key is None:
            self._connections.disconnect(connection, "the client's key is not authorised")
            return False
        self._connections.set_key(connection, key)
        self._message_counts[connection] += 1
        if self._message_counts[connection] > MESSAGES_PER_S_MAX:
            self._connections.disconnect(connection, Violation.MESSAGE_RATE)
            return False
        return True

    def _change(self, connection: int, is_subscription: bool, topic: bytes) -> SubscriptionChange:
        if connection >= 0 and is_subscription:
            return self._registrations.subscribe(connection, topic)
        if connection >= 0:
            return self._registrations.unsubscribe(connection, topic)
        return self._registrations.end_topic(topic)  # the sender has disconnected

    def _apply(self, change: SubscriptionChange) -> None:
        for topic in change.remove:
            self._socket.setsockopt(zmq.UNSUBSCRIBE, topic)
        for topic in change.add:
            self._socket.setsockopt(zmq.SUBSCRIBE, topic)

    # --- connections -----------------------------------------------------------------------

    def poll(self) -> None:
        """Process new connections, and discard the state of closed ones."""
        for connection in self._connections.poll():
            for topic in self._registrations.forget(connection):
                self._requesters.pop(topic, None)
            self._response_ends.pop(connection, None)
            self._message_counts.pop(connection, None)


def _create_socket(context: zmq.Context[Any]) -> Socket:
    socket: Socket = context.socket(zmq.XPUB)
    for option, value in (
        (zmq.XPUB_MANUAL, 1),
        (zmq.SNDHWM, MESSAGES_MAX),
        (zmq.RCVHWM, RECEIVE_QUEUE),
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
    """Return the descriptor of the connection that sent a frame, or -1 if it is closed."""
    try:
        return int(frame.get(zmq.SRCFD))
    except zmq.ZMQError:
        return -1
