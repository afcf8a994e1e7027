"""The outgoing connections to one peer: SUB for its broadcasts, and DEALER for requests to it.

Each socket connects to that peer only, so it identifies the sender of a message. Either both
sockets exist or neither does, even when file descriptors run out.
"""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

import zmq

from supvisors.bus.codec import RESPONSE_BYTES_MAX, STREAM_BYTES_MAX
from supvisors.bus.endpoint import Endpoint, Resolver, literal, url
from supvisors.bus.zmq.reconnect import Reconnector
from supvisors.bus.zmq.sockets import RECONNECT_MS_MAX, SocketReader, SocketSecurity, create_socket
from supvisors.daemon.log import Log

#: The queue length for heartbeats and records, on each side of a link.
STREAM_QUEUE: Final = 1000
#: The queue length for responses. They can be large, and the core requests them one at a time.
RESPONSE_QUEUE: Final = 4
#: The queue length for requests and calls, which are small but come in bursts.
REQUEST_QUEUE: Final = 200
#: The delay before a failed name lookup is retried. It doubles with each failure.
LOOKUP_RETRY_S: Final = 1.0
LOOKUP_RETRY_MAX_S: Final = 10.0
#: A link that is silent for this long is resolved and connected again. The peer may have a new IP
#: address, and libzmq never reconnects after a protocol error such as an oversized message.
SILENCE_S: Final = 15.0
#: After this much silence, `SocketSecurity.revive` checks whether the connection still exists.
CONNECTION_CHECK_S: Final = 1.5

MessageHandler = Callable[[str, bytes], None]


@dataclass(frozen=True, slots=True)
class LocalLinkConfig:
    """The local settings that all links share.

    Attributes:
        context: the ZeroMQ context, which the caller must terminate.
        endpoint: where this agent listens. Without keys, its name identifies this agent to peers.
        security: None if no keys are used, which is allowed only on the loopback network.
        topic: the prefix of the broadcasts to subscribe to.
        tick_s: the time between two heartbeats, which limits the delay before a reconnection.
    """

    context: zmq.Context[Any]
    endpoint: Endpoint
    security: SocketSecurity | None = None
    topic: bytes = b""
    tick_s: float = 1.0


class PeerLink:
    """Receives one peer's broadcasts, and sends requests to it.

    Args:
        on_broadcast: called with the peer's name and each of its heartbeats and records.
        on_response: called with the peer's name and each of its responses.
        silence_s: after this much silence, the peer is resolved and connected again.

    Attributes:
        lookup_error: why the last lookup of the peer's host name failed, '' if it did not.
    """

    def __init__(
        self,
        local: LocalLinkConfig,
        peer: Endpoint,
        resolver: Resolver,
        on_broadcast: MessageHandler,
        on_response: MessageHandler,
        log: Log,
        silence_s: float = SILENCE_S,
    ) -> None:
        self._context = local.context
        self._topic = local.topic
        self._reconnect_ms_max = min(RECONNECT_MS_MAX, round(1000 * local.tick_s))
        self._own = local.endpoint.name
        self._peer = peer
        self._resolver = resolver
        self._on_broadcast = on_broadcast
        self._on_response = on_response
        self._log = log
        self._security = local.security
        self._silence_s = silence_s
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._stream: SocketReader | None = None
        self._requests: SocketReader | None = None
        self._reconnectors: list[Reconnector] = []
        self._ip = ""
        self._failure = ""
        self.lookup_error = ""
        self._retry_s = LOOKUP_RETRY_S
        self._is_silent = True
        self._received_s = 0.0
        self._is_closed = False

    def open(self) -> None:
        """Resolve the peer's host name, and connect."""
        if not self._is_closed:
            self._look_up()

    def send_request(self, data: bytes) -> None:
        """Send a request, or drop it if the peer is not connected."""
        if self._requests is None:
            return
        try:
            self._requests.socket.send(data, zmq.NOBLOCK)
        except zmq.Again:  # not connected; the core repeats requests that get no response
            self._revive(self._requests)
        self.wake()

    def poll(self) -> None:
        """Check for messages, and for a lost connection if the peer has been silent.

        Call this at each heartbeat.
        """
        if self._stream is not None and self._loop.time() > self._received_s + CONNECTION_CHECK_S:
            self._revive(self._stream)
        self.wake()

    def _revive(self, reader: SocketReader) -> None:
        if self._security is not None:
            self._security.revive(reader.socket)

    def wake(self) -> None:
        """Schedule a check for messages on both sockets."""
        for reader in (self._stream, self._requests):
            if reader is not None:
                reader.wake()

    def reconnect(self) -> None:
        """Replace the sockets, so that they use the current keys."""
        if self._stream is not None:
            self._try(self._connect)

    def close(self) -> None:
        """Disconnect permanently."""
        self._is_closed = True
        if self._timer is not None:
            self._timer.cancel()
        self._disconnect()

    # Name resolution

    def _look_up(self) -> None:
        self._resolver.find(self._peer.host, self._found)

    def _found(self, result: Sequence[str] | OSError) -> None:
        if self._is_closed:
            return
        if isinstance(result, OSError):
            self._not_found(result.strerror or str(result))
        elif not result:
            self._not_found("it has no IP address")
        else:
            self.lookup_error = ""
            self._try(partial(self._choose, list(result)))

    def _try(self, connect: Callable[[], None]) -> None:
        """Connect. If file descriptors run out, close both sockets and retry later."""
        if self._timer is not None:
            self._timer.cancel()
        try:
            connect()
        except zmq.ZMQError as error:
            if error.errno not in (errno.EMFILE, errno.ENFILE):
                raise
            self._disconnect()
            why = f"{error.strerror}. Hint: raise minfds in [supervisord], and restart supervisord"
            self._fail("cannot create a socket to connect to another host", why)
            return
        self._retry_s = LOOKUP_RETRY_S
        self._failure = ""
        self._is_silent = True
        self._timer = self._loop.call_later(self._silence_s, self._check_silence)

    def _not_found(self, why: str) -> None:
        self.lookup_error = why
        self._fail("cannot resolve another host's name", why)

    def _fail(self, reason: str, why: str) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if why != self._failure:
            self._failure = why
            facts = [("address", self._peer.name), ("host", self._peer.host), ("why", why)]
            self._log.write("warn", reason, facts)
        self._timer = self._loop.call_later(self._retry_s, self._look_up)
        self._retry_s = min(self._retry_s * 2, LOOKUP_RETRY_MAX_S)

    def _choose(self, ips: list[str]) -> None:
        """Connect to the peer's next IP address, because the current one has been silent."""
        place = ips.index(self._ip) + 1 if self._ip in ips else 0
        ip = ips[place % len(ips)]
        if ip != self._ip and literal(self._peer.host) is None:
            facts = [("address", self._peer.name), ("host", self._peer.host), ("ip", ip)]
            self._log.write("info", "resolved another host's name", facts)
        self._ip = ip
        self._connect()

    def _check_silence(self) -> None:
        if self._is_silent:
            self._look_up()
            return
        self._is_silent = True
        self._timer = self._loop.call_later(self._silence_s, self._check_silence)

    # Sockets

    def _connect(self) -> None:
        self._disconnect()
        stream = create_socket(self._context, zmq.SUB, STREAM_QUEUE, STREAM_BYTES_MAX)
        self._stream = SocketReader(stream, self._handle_stream)
        requests = create_socket(self._context, zmq.DEALER, RESPONSE_QUEUE, RESPONSE_BYTES_MAX)
        self._requests = SocketReader(requests, self._handle_response)
        stream.subscribe(self._topic)
        requests.setsockopt(zmq.SNDHWM, REQUEST_QUEUE)
        requests.setsockopt(zmq.IMMEDIATE, 1)  # do not queue requests while disconnected
        if self._security is None:
            requests.setsockopt(zmq.ROUTING_ID, self._own.encode())
        else:
            self._security.client(stream, self._peer.name, self.reconnect)
            self._security.client(requests, self._peer.name, self.reconnect)
        for reader, port in (
            (self._stream, self._peer.port),
            (self._requests, self._peer.request_port),
        ):
            reader.socket.setsockopt(zmq.RECONNECT_IVL_MAX, self._reconnect_ms_max)
            if self._security is None:
                self._reconnectors.append(Reconnector(reader, url(self._ip, port)))
            reader.socket.connect(url(self._ip, port))

    def _disconnect(self) -> None:
        while self._reconnectors:
            self._reconnectors.pop().close()
        for reader in (self._stream, self._requests):
            if reader is not None:
                reader.close()
        self._stream = None
        self._requests = None

    def _handle_stream(self, frames: list[zmq.Frame]) -> None:
        self._is_silent = False
        self._received_s = self._loop.time()
        self._on_broadcast(self._peer.name, _only(frames))

    def _handle_response(self, frames: list[zmq.Frame]) -> None:
        self._on_response(self._peer.name, _only(frames))


def _only(frames: list[zmq.Frame]) -> bytes:
    """Return the single frame of a message, or b"" (an invalid envelope) if it has several."""
    return frames[0].bytes if len(frames) == 1 else b""
