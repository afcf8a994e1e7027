"""The ZeroMQ socket of an event client, its subscriptions and its CURVE keys.

ZeroMQ sockets are not thread-safe. Only the thread that iterates over `EventSubscriber.messages`
opens, uses and closes the socket. Other threads queue their requests and wake that thread.
"""

from __future__ import annotations

import errno
import os
import re
import secrets
import socket
import struct
import threading
import time
from collections import deque
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, Final

import zmq

from supvisors.utils import (
    ADDRESS_STATUS_HEADER,
    ALARM_STATUS_HEADER,
    APPLICATION_STATUS_HEADER,
    HEALTH_STATUS_HEADER,
    PROCESS_EVENT_HEADER,
    PROCESS_STATUS_HEADER,
    SUPVISORS_STATUS_HEADER,
)

LOCALHOST: Final = "127.0.0.1"
#: The length of a key in Z85 encoding.
KEY_CHARACTERS: Final = 40

#: The options of every client socket.
SOCKET_OPTIONS: Final = {
    # A client only sends subscriptions, so closing the socket need not wait for unsent data.
    zmq.LINGER: 0,
    # An agent starts to publish 0.3 s after it opens its port, so reconnect sooner than that.
    # Attempts on loopback are cheap, so there is no back-off.
    zmq.RECONNECT_IVL: 50,
    # A host that is down does not even refuse the connection.
    zmq.CONNECT_TIMEOUT: 3_000,
    # TCP keepalive detects a dead host after 30 s. ZMTP heartbeats are not used: if the publisher
    # exits while a callback is slow, libzmq aborts this process at the next heartbeat ("Assertion
    # failed: !_io_error").
    zmq.TCP_KEEPALIVE: 1,
    zmq.TCP_KEEPALIVE_IDLE: 10,
    zmq.TCP_KEEPALIVE_INTVL: 10,
    zmq.TCP_KEEPALIVE_CNT: 2,
    # Enough for a burst from a whole cluster while a callback is slow (about 30 MiB).
    zmq.RCVHWM: 100_000,
}


@dataclass(frozen=True, slots=True)
class Curve:
    """The keys for an encrypted connection to another host. Each has 40 characters.

    Attributes:
        server_key: the public key of the publishing host, which `supvisors keys show` prints there.
        secret_key: the client's secret key. Add the matching public key on the publishing host with
            `supvisors keys client add`.
    """

    server_key: str
    secret_key: str = field(repr=False)

    def __post_init__(self) -> None:
        for name in ("server_key", "secret_key"):
            if len(getattr(self, name)) != KEY_CHARACTERS:
                raise ValueError(f"{name} must have {KEY_CHARACTERS} characters")
        if self.secret_key == self.server_key:
            raise ValueError(
                "server_key must be the host's public key, not the client's own key. Hint: "
                "run 'supvisors keys show' on that host to get it"
            )

    @classmethod
    def load(cls, server_key: str, file: str) -> Curve:
        """Read the secret key from a file that `supvisors keys client make` created.

        Raises:
            OSError: the file cannot be read, or other users can read it too.
            ValueError: the file's content or `server_key` is not a valid key.
        """
        with open(file, encoding="ascii") as stream:
            curve = cls(server_key, stream.read().strip())
            info = os.fstat(stream.fileno())
        # If another user owns the file, group access is how that user shares it with us.
        if info.st_mode & (0o077 if info.st_uid == os.geteuid() else 0o007):
            raise PermissionError(errno.EPERM, "other users can read this secret key file", file)
        return curve

    def apply(self, socket: zmq.Socket[bytes]) -> None:
        """Set these keys on a socket. Call this before the socket connects.

        Raises:
            ValueError: a key is invalid.
        """
        try:
            secret = self.secret_key.encode("ascii")
            socket.setsockopt(zmq.CURVE_SERVERKEY, self.server_key.encode("ascii"))
            socket.setsockopt(zmq.CURVE_PUBLICKEY, zmq.curve_public(secret))
            socket.setsockopt(zmq.CURVE_SECRETKEY, secret)
        except (zmq.ZMQError, UnicodeEncodeError) as error:
            raise ValueError(f"invalid CURVE key, expected Z85 text: {error}") from None


def endpoint_of(host: str, event_port: int) -> str:
    """Return the ZeroMQ endpoint for a host and a port.

    Raises:
        ValueError: `event_port` or `host` is invalid.
    """
    if event_port not in range(1, 65536):
        raise ValueError(
            f"event_port must be an integer in the range 1 to 65535, not {event_port!r}"
        )
    if not re.fullmatch(r"[\w.:%-]+", host, re.ASCII):
        raise ValueError(f"host must be a name or an address, not {host!r}")
    return f"tcp://[{host}]:{event_port}" if ":" in host else f"tcp://{host}:{event_port}"


def connected(
    context: zmq.Context[Any],
    endpoint: str,
    curve: Curve | None = None,
    kind: int = zmq.SUB,
    queue_length: int | None = None,
    monitor: str | None = None,
) -> zmq.Socket[bytes]:
    """Return a new socket that has started to connect. The caller must close it.

    Args:
        kind: SUB, or XSUB for the protocol with sequence numbers (see `set_topic`).
        queue_length: the maximum number of unread messages that ZeroMQ queues; None for the default
            in `SOCKET_OPTIONS`.
        monitor: an inproc endpoint on which ZeroMQ reports each connection and disconnection.

    Raises:
        ValueError: a key is invalid.
    """
    sub: zmq.Socket[bytes] = context.socket(kind)
    try:
        for option, value in SOCKET_OPTIONS.items():
            sub.setsockopt(option, value)
        if queue_length is not None:
            sub.setsockopt(zmq.RCVHWM, queue_length)
        sub.setsockopt(zmq.IPV6, "[" in endpoint)
        if curve is not None:
            curve.apply(sub)
        if monitor is not None:
            sub.monitor(monitor, zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_DISCONNECTED)
        sub.connect(endpoint)
    except BaseException:
        sub.close()
        raise
    return sub


def set_topic(socket: zmq.Socket[bytes], option: int, topic: bytes) -> None:
    """Subscribe to a topic or unsubscribe from it, on a SUB or an XSUB socket.

    The protocol with sequence numbers and replay (dialect 2) requires an XSUB socket. Its topics
    start with 0x01, and a SUB socket of libzmq 4.3 never removes such a topic. It would repeat all
    earlier requests after each reconnection.
    """
    if socket.type == zmq.XSUB:
        socket.send((b"\x01" if option == zmq.SUBSCRIBE else b"\x00") + topic)
    else:
        socket.setsockopt(option, topic)


class Subscriptions:
    """Methods that select the messages to receive. Any thread can call them at any time.

    ZeroMQ counts subscriptions: if you subscribe to a header twice, you must unsubscribe twice.
    `unsubscribe_all` only cancels one call of `subscribe_all`, and `unsubscribe_process_event` has
    no effect on `subscribe_all`. Cancelling a subscription that does not exist is not an error.
    """

    def subscribe(self, prefix: str) -> None:
        """Subscribe to all messages whose header (type, such as `process`) starts with `prefix`."""
        raise NotImplementedError

    def unsubscribe(self, prefix: str) -> None:
        """Cancel one call of `subscribe` with the same prefix."""
        raise NotImplementedError

    def subscribe_all(self) -> None:
        self.subscribe("")

    def subscribe_supvisors_status(self) -> None:
        self.subscribe(SUPVISORS_STATUS_HEADER)

    def subscribe_address_status(self) -> None:
        self.subscribe(ADDRESS_STATUS_HEADER)

    def subscribe_application_status(self) -> None:
        self.subscribe(APPLICATION_STATUS_HEADER)

    def subscribe_process_status(self) -> None:
        self.subscribe(PROCESS_STATUS_HEADER)

    def subscribe_process_event(self) -> None:
        self.subscribe(PROCESS_EVENT_HEADER)

    def subscribe_health_status(self) -> None:
        self.subscribe(HEALTH_STATUS_HEADER)

    def subscribe_alarm_status(self) -> None:
        self.subscribe(ALARM_STATUS_HEADER)

    def unsubscribe_all(self) -> None:
        self.unsubscribe("")

    def unsubscribe_supvisors_status(self) -> None:
        self.unsubscribe(SUPVISORS_STATUS_HEADER)

    def unsubscribe_address_status(self) -> None:
        self.unsubscribe(ADDRESS_STATUS_HEADER)

    def unsubscribe_application_status(self) -> None:
        self.unsubscribe(APPLICATION_STATUS_HEADER)

    def unsubscribe_process_status(self) -> None:
        self.unsubscribe(PROCESS_STATUS_HEADER)

    def unsubscribe_process_event(self) -> None:
        self.unsubscribe(PROCESS_EVENT_HEADER)

    def unsubscribe_health_status(self) -> None:
        self.unsubscribe(HEALTH_STATUS_HEADER)

    def unsubscribe_alarm_status(self) -> None:
        self.unsubscribe(ALARM_STATUS_HEADER)


class EventSubscriber(Subscriptions):
    """The wrapper of the ZeroMQ socket connected to Supvisors.

    Args:
        zmq_context: a context that the caller owns. This class never terminates it.
        event_port: the agent's `event_port` option, from 1 to 65535.
        host: the name, IPv4 address or IPv6 address of the agent's host.
        curve: the keys for a connection to another host.

    Raises:
        ValueError: `event_port` or `host` is invalid.
    """

    _KIND: int = zmq.SUB

    def __init__(
        self,
        zmq_context: zmq.Context[Any],
        event_port: int,
        host: str = LOCALHOST,
        curve: Curve | None = None,
    ) -> None:
        self.endpoint = endpoint_of(host, event_port)
        self._disconnected_s: float | None = None
        self._context = zmq_context
        self._curve = curve
        self._requests: deque[tuple[int, bytes]] = deque()
        self._wake_lock = threading.Lock()
        self._wake_writer: socket.socket | None = None

    @property
    def outage_s(self) -> float | None:
        """How long there has been no connection, or None. Read it after `messages` yields None."""
        return None if self._disconnected_s is None else time.monotonic() - self._disconnected_s

    def subscribe(self, prefix: str) -> None:
        self.request(zmq.SUBSCRIBE, prefix.encode())

    def unsubscribe(self, prefix: str) -> None:
        self.request(zmq.UNSUBSCRIBE, prefix.encode())

    def request(self, option: int, prefix: bytes) -> None:
        """Queue a subscription change for the thread that owns the socket. Thread-safe."""
        self._requests.append((option, prefix))
        self.wake()

    def wake(self) -> None:
        """Wake the thread that waits in `messages`. Thread-safe."""
        with self._wake_lock:
            if self._wake_writer is not None:
                try:
                    self._wake_writer.send(b"!")
                except BlockingIOError:
                    pass  # a wake-up is already pending

    def messages(
        self, is_over: Callable[[], bool], timeout_ms: Callable[[], int]
    ) -> Generator[list[bytes] | None, None, None]:
        """Yield the frames of each message until `is_over` returns True.

        Only one thread may iterate. None is yielded when a wait ends without a message.

        Args:
            is_over: called after each message, wake-up and timeout.
            timeout_ms: called before each wait, and returns its maximum length.

        Raises:
            zmq.ContextTerminated: the caller terminated the context.
            ValueError: a key is invalid.
        """
        self._disconnected_s = time.monotonic()
        with self._open_wake_socket() as wake_reader, self._open_sockets() as (sub, monitor):
            poller = zmq.Poller()
            poller.register(sub, zmq.POLLIN)
            poller.register(monitor, zmq.POLLIN)
            poller.register(wake_reader, zmq.POLLIN)
            while not is_over():
                self._apply_requests(sub)
                try:
                    frames = sub.recv_multipart(zmq.NOBLOCK)
                except zmq.Again:
                    ready = dict(poller.poll(timeout_ms()))
                    if wake_reader.fileno() in ready:
                        wake_reader.recv(4096)
                    if monitor in ready:
                        self._read_connection_changes(monitor)
                    if sub not in ready:
                        yield None
                else:
                    yield frames

    def _apply_requests(self, sub: zmq.Socket[bytes]) -> None:
        while self._requests:
            option, prefix = self._requests.popleft()
            set_topic(sub, option, prefix)

    def _read_connection_changes(self, monitor: zmq.Socket[bytes]) -> None:
        while monitor.poll(0):
            (event,) = struct.unpack_from("=H", monitor.recv_multipart()[0])
            if event == zmq.EVENT_HANDSHAKE_SUCCEEDED:
                self._disconnected_s = None
            elif self._disconnected_s is None:  # each failed handshake is a disconnection too
                self._disconnected_s = time.monotonic()

    @contextmanager
    def _open_sockets(self) -> Iterator[tuple[zmq.Socket[bytes], zmq.Socket[bytes]]]:
        """Provide the socket for the messages, and one that reports its connections.

        ZeroMQ's I/O thread blocks if it cannot deliver a report. The second socket therefore has an
        unlimited queue, and is open for as long as reports are enabled.
        """
        reports = f"inproc://supvisors.client.{secrets.token_hex(8)}"
        with self._context.socket(zmq.PAIR) as monitor:
            monitor.setsockopt(zmq.LINGER, 0)
            monitor.setsockopt(zmq.RCVHWM, 0)
            monitor.connect(reports)
            with connected(
                self._context, self.endpoint, self._curve, self._KIND, monitor=reports
            ) as sub:
                try:
                    yield sub, monitor
                finally:
                    with suppress(zmq.ContextTerminated):  # that has disabled the reports already
                        sub.disable_monitor()

    @contextmanager
    def _open_wake_socket(self) -> Iterator[socket.socket]:
        """Provide a socket that becomes readable when `wake` is called."""
        with ExitStack() as stack:
            wake_reader, wake_writer = (stack.enter_context(end) for end in socket.socketpair())
            wake_reader.setblocking(False)
            wake_writer.setblocking(False)
            with self._wake_lock:
                self._wake_writer = wake_writer
            try:
                yield wake_reader
            finally:
                with self._wake_lock:
                    self._wake_writer = None
