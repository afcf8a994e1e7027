"""The link to one peer of the transport.

Invariants: the two sockets hear this peer alone, so that the socket says who sent it. Both are
there or neither, also when descriptors run out.
"""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

import zmq

from supvisors.bus.codec import ANSWER_BYTES_MAX, STREAM_BYTES_MAX
from supvisors.bus.endpoint import Endpoint, Resolver, literal, url
from supvisors.bus.zmq.reconnect import Reconnector
from supvisors.bus.zmq.sockets import SocketReader, SocketSecurity, made
from supvisors.system.log import Log

#: Ticks and records that wait on each side of a link.
STREAM_QUEUE: Final = 1000
#: Answers that wait: each may be long, and the core asks one after the other.
ANSWER_QUEUE: Final = 4
#: Requests and calls that wait on each side of a link: short ones, and many may come at once.
ASK_QUEUE: Final = 200
#: Time to the next look-up of a name that is not known, doubled each time.
LOOKUP_RETRY_S: Final = 1.0
LOOKUP_RETRY_MAX_S: Final = 10.0
#: A peer that is not heard for so long may have moved; and libzmq gives a connection up for ever
#: when something comes over it that it does not take, such as a message that is too long.
SILENCE_S: Final = 15.0
#: After this much silence the security is asked whether the connection is still there.
DOUBT_S: Final = 1.5

Take = Callable[[str, bytes], None]


@dataclass(frozen=True, slots=True)
class LocalEnd:
    """Our end of every link: its sockets, its address and its keys.

    Attributes:
        context: ZeroMQ context; the caller ends it.
        endpoint: where we listen. A peer learns our name from it where no key says it.
        security: None on the loopback network.
        topic: the first bytes of the broadcasts that we want.
    """

    context: zmq.Context[Any]
    endpoint: Endpoint
    security: SocketSecurity | None = None
    topic: bytes = b""


class PeerLink:
    """Hears one peer, and asks it.

    Args:
        heard: gets the peer's name and each of its ticks and records.
        answered: gets the peer's name and each of its answers.
        silence_s: how long it may be silent before it is looked up and connected anew.

    Attributes:
        lookup_error: why the last lookup of the peer's host name failed, '' if it did not.
    """

    def __init__(
        self,
        local: LocalEnd,
        peer: Endpoint,
        resolver: Resolver,
        heard: Take,
        answered: Take,
        log: Log,
        silence_s: float = SILENCE_S,
    ) -> None:
        self._context = local.context
        self._topic = local.topic
        self._own = local.endpoint.name
        self._peer = peer
        self._resolver = resolver
        self._heard = heard
        self._answered = answered
        self._log = log
        self._security = local.security
        self._silence_s = silence_s
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._stream: SocketReader | None = None
        self._asks: SocketReader | None = None
        self._reconnectors: list[Reconnector] = []
        self._ip = ""
        self._failure = ""
        self.lookup_error = ""
        self._retry_s = LOOKUP_RETRY_S
        self._is_silent = True
        self._heard_s = 0.0
        self._is_closed = False

    def open(self) -> None:
        """Look the peer up, and connect to it."""
        if not self._is_closed:
            self._look_up()

    def ask(self, data: bytes) -> None:
        """Send a request, if there is somebody to send it to."""
        if self._asks is None:
            return
        try:
            self._asks.socket.send(data, zmq.NOBLOCK)
        except zmq.Again:  # not connected: no answer, and the core repeats it
            self._revive(self._asks)
        self.wake()

    def look(self) -> None:
        """Do what is due at each of our beats."""
        if self._stream is not None and self._loop.time() > self._heard_s + DOUBT_S:
            self._revive(self._stream)
        self.wake()

    def _revive(self, reader: SocketReader) -> None:
        if self._security is not None:
            self._security.revive(reader.socket)

    def wake(self) -> None:
        """Look for messages soon."""
        for reader in (self._stream, self._asks):
            if reader is not None:
                reader.wake()

    def reconnect(self) -> None:
        """Take other sockets, with the keys that are in force now."""
        if self._stream is not None:
            self._try(self._connect)

    def close(self) -> None:
        """Hear nothing more."""
        self._is_closed = True
        if self._timer is not None:
            self._timer.cancel()
        self._disconnect()

    # --- where it is -----------------------------------------------------------------------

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
        """Connect; without descriptors let go of what was made, and try again later."""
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
        """Connect to the IP address after the one that stays silent, as far as there are."""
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

    # --- its sockets -----------------------------------------------------------------------

    def _connect(self) -> None:
        self._disconnect()
        stream = made(self._context, zmq.SUB, STREAM_QUEUE, STREAM_BYTES_MAX)
        self._stream = SocketReader(stream, self._take_stream)
        asks = made(self._context, zmq.DEALER, ANSWER_QUEUE, ANSWER_BYTES_MAX)
        self._asks = SocketReader(asks, self._take_answer)
        stream.subscribe(self._topic)
        asks.setsockopt(zmq.SNDHWM, ASK_QUEUE)
        asks.setsockopt(zmq.IMMEDIATE, 1)  # no request waits for an agent that is not there
        if self._security is None:
            asks.setsockopt(zmq.ROUTING_ID, self._own.encode())
        else:
            self._security.client(stream, self._peer.name, self.reconnect)
            self._security.client(asks, self._peer.name, self.reconnect)
        for reader, port in ((self._stream, self._peer.port), (self._asks, self._peer.ask_port)):
            if self._security is None:
                self._reconnectors.append(Reconnector(reader, url(self._ip, port)))
            reader.socket.connect(url(self._ip, port))

    def _disconnect(self) -> None:
        while self._reconnectors:
            self._reconnectors.pop().close()
        for reader in (self._stream, self._asks):
            if reader is not None:
                reader.close()
        self._stream = None
        self._asks = None

    def _take_stream(self, frames: list[zmq.Frame]) -> None:
        self._is_silent = False
        self._heard_s = self._loop.time()
        self._heard(self._peer.name, _only(frames))

    def _take_answer(self, frames: list[zmq.Frame]) -> None:
        self._answered(self._peer.name, _only(frames))


def _only(frames: list[zmq.Frame]) -> bytes:
    """Return the one frame of an envelope; more of them are none, as no bytes are."""
    return frames[0].bytes if len(frames) == 1 else b""
