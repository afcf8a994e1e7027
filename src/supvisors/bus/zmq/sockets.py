"""Non-blocking ZeroMQ sockets with bounded queues, driven by the event loop.

A socket is read for at most `BATCH` messages or `READ_SLICE_S` at a time, so that a flood on one
socket starves neither the others nor the timers.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import mmap
import os
import socket as sockets
from collections.abc import Callable
from typing import Any, Final, Protocol

import zmq

from supvisors.bus.endpoint import url
from supvisors.daemon.log import Log
from supvisors.daemon.receive_guard import count_delivered
from supvisors.daemon.tasks import READ_SLICE_S

#: The most messages that are read from one socket before other work can run.
BATCH: Final = 100
# Every heartbeat passes through here, and pyzmq's enums and wrappers cost more than the work
# itself.
_EVENTS: Final = int(zmq.EVENTS)
_READABLE: Final = int(zmq.POLLIN)
_SOURCE: Final = int(zmq.SRCFD)
_NOW: Final = int(zmq.NOBLOCK)
_get: Final[Callable[[Any, int], Any]] = zmq.backend.Socket.get
_KERNEL_BUFFER_BYTES_MAX: Final = 64 * 1024 * 1024
#: Frames of one message that are kept. ZAP requests have the most, and no valid one has this many.
FRAMES_MAX: Final = 16
#: How long a closed socket may keep sending its queued messages.
LINGER_MS: Final = 500
#: A connection without a TCP response for this long is reopened; the core notices the loss earlier.
#: This uses TCP keepalives, because a ZMTP heartbeat makes libzmq abort the process if a peer has
#: exited while its messages are still queued here.
TCP_TIMEOUT_MS: Final = 6000
KEEPALIVE_S: Final = 2
#: A connection attempt is repeated after this long. The kernel retransmits at growing intervals,
#: which would keep hosts apart for up to 8 s after a partition has healed. On a network with a
#: longer round trip, the handshake would time out too.
CONNECT_TIMEOUT_MS: Final = 1500
HANDSHAKE_MS: Final = 5000
RECONNECT_MS: Final = 100
RECONNECT_MS_MAX: Final = 1000

#: Two sockets, each with two monitor sockets, and as many again while closed ones are cleaned up.
SOCKETS_PER_PEER: Final = 12

#: With a ZAP domain, ZeroMQ also authenticates unencrypted connections, if there is a ZAP handler.
DOMAIN: Final = b"agents"

#: An upper bound on the bytes that encryption adds to a message.
ENCRYPTION_BYTES_MAX: Final = 256

#: The delay between attempts to bind an address that is not available yet.
BIND_RETRY_S: Final = 1.0
#: The shorter delay while ZeroMQ's I/O thread releases the port of this agent's previous socket.
REBIND_RETRY_S: Final = 0.01

Socket = zmq.Socket[Any]


class SocketSecurity(Protocol):
    """Secures sockets, and identifies the senders of their messages."""

    def server(self, socket: Socket) -> None:
        """Prepare a socket that will be bound."""

    def client(
        self, socket: Socket, peer: str, replace_socket: Callable[[], None] | None = None
    ) -> None:
        """Prepare a socket that will be connected to `peer`.

        Args:
            replace_socket: makes the owner replace the socket with a newly prepared one.
        """

    def revive(self, socket: Socket) -> None:
        """Call `replace_socket` for an idle socket if libzmq may have stopped reconnecting it."""

    def sender(self, frame: zmq.Frame) -> str | None:
        """Return the peer whose key sent a message, or None if the key is not authorised."""


class BusPortInUseError(Exception):
    """Another process listens on a port that this agent needs.

    Attributes:
        host: the IP address that could not be bound, or `*` for all interfaces.
    """

    def __init__(self, host: str, port: int) -> None:
        super().__init__(host, port)
        self.host = host
        self.port = port

    def __str__(self) -> str:
        return f"port {self.port} of {self.host} is in use by another process"


def allow_peers(context: zmq.Context[Any], peer_count: int) -> None:
    """Raise ZeroMQ's socket limit for this many peers. Call it before creating any socket."""
    needed = int(context.get(zmq.MAX_SOCKETS)) + SOCKETS_PER_PEER * peer_count
    context.set(zmq.MAX_SOCKETS, min(needed, int(context.get(zmq.SOCKET_LIMIT))))


def create_socket(context: zmq.Context[Any], kind: int, queue: int, bytes_max: int) -> Socket:
    """Return a new socket with the bus's limits and timeouts.

    Args:
        kind: the ZeroMQ socket type.
        queue: the high-water mark, in messages for each peer and direction.
        bytes_max: the size limit of a message. A peer that exceeds it is disconnected.
    """
    socket: Socket = context.socket(kind)
    socket.setsockopt(zmq.SNDHWM, queue)
    socket.setsockopt(zmq.RCVHWM, queue)
    socket.setsockopt(zmq.MAXMSGSIZE, bytes_max + ENCRYPTION_BYTES_MAX)
    socket.setsockopt(zmq.LINGER, 0)
    socket.setsockopt(zmq.IPV6, int(sockets.has_dualstack_ipv6()))
    socket.setsockopt(zmq.TCP_MAXRT, TCP_TIMEOUT_MS)
    socket.setsockopt(zmq.TCP_KEEPALIVE, 1)
    socket.setsockopt(zmq.TCP_KEEPALIVE_IDLE, KEEPALIVE_S)
    socket.setsockopt(zmq.TCP_KEEPALIVE_INTVL, KEEPALIVE_S)
    socket.setsockopt(zmq.TCP_KEEPALIVE_CNT, TCP_TIMEOUT_MS // (1000 * KEEPALIVE_S) - 1)
    socket.setsockopt(zmq.CONNECT_TIMEOUT, CONNECT_TIMEOUT_MS)
    socket.setsockopt(zmq.HANDSHAKE_IVL, HANDSHAKE_MS)
    socket.setsockopt(zmq.ZAP_DOMAIN, DOMAIN)
    socket.setsockopt(zmq.RECONNECT_IVL, RECONNECT_MS)
    socket.setsockopt(zmq.RECONNECT_IVL_MAX, RECONNECT_MS_MAX)
    return socket


def disconnect_sender(frame: zmq.Frame, port: int) -> None:
    """Close the connection on which a frame arrived at our `port`, which libzmq cannot do."""
    with (
        contextlib.suppress(OSError, zmq.ZMQError),
        sockets.fromfd(int(frame.get(_SOURCE)), sockets.AF_INET6, sockets.SOCK_STREAM) as sock,
    ):
        # The connection may have ended, and its descriptor may have been reused.
        if _ends(sock) == (port, _plain_ip(str(frame.get("Peer-Address")))):
            sock.shutdown(sockets.SHUT_RDWR)
            # Discard the kernel's buffer too, because libzmq would still read all of it.
            with mmap.mmap(-1, _KERNEL_BUFFER_BYTES_MAX) as untouched:
                sock.recv_into(untouched, 0, sockets.MSG_TRUNC | sockets.MSG_DONTWAIT)


def _ends(sock: sockets.socket) -> tuple[int, str] | None:
    """Return our port and the peer's IP address, or None if this is no TCP connection."""
    own = sock.getsockname()
    peer = sock.getpeername()
    return (own[1], _plain_ip(peer[0])) if isinstance(own, tuple) else None


def _plain_ip(ip: str) -> str:
    return ip.removeprefix("::ffff:")


class SocketReader:
    """Reads a socket on the event loop.

    Args:
        socket: the socket to read and close. Others may send on it, but must then call `wake`.
        handler: receives the frames of each message.
    """

    def __init__(self, socket: Socket, handler: Callable[[list[zmq.Frame]], None]) -> None:
        self.socket = socket
        self._handle = handler
        self._loop = asyncio.get_running_loop()
        self._fd = int(socket.getsockopt(zmq.FD))
        self._is_due = False
        self._loop.add_reader(self._fd, self._drain)
        self.wake()

    def wake(self) -> None:
        """Schedule a check for messages.

        Call this after each use of the socket. Its file descriptor is edge-triggered, and any
        operation can consume the notification.
        """
        if not self._is_due and not self.socket.closed:
            self._is_due = True
            self._loop.call_soon(self._due)

    def _due(self) -> None:
        self._is_due = False
        self._drain()

    def _drain(self) -> None:
        end_s = self._loop.time() + READ_SLICE_S
        for _ in range(BATCH):
            if self.socket.closed or not _get(self.socket, _EVENTS) & _READABLE:
                return
            try:
                frames = [self._receive()]
            except zmq.Again:  # a ROUTER socket has discarded the message
                return
            while frames[-1].more:
                frames[FRAMES_MAX - 1 :] = [self._receive()]
            self._handle(frames)
            if self._loop.time() >= end_s:
                break
        self.wake()

    def _receive(self) -> zmq.Frame:
        frame: zmq.Frame = self.socket.recv(_NOW, False)
        try:
            connection = int(frame.get(_SOURCE))
        except zmq.ZMQError:  # it did not come over TCP
            return frame
        count_delivered(connection, len(frame))
        return frame

    def close(self) -> None:
        """Stop reading, and close the socket."""
        if not self.socket.closed:
            self._loop.remove_reader(self._fd)
            self.socket.close()


class SocketListener:
    """A listening socket.

    Binding is retried while the IP address is not available, because the network may come up long
    after the host has booted.

    Args:
        make: creates the socket, ready to be bound.
        host: the IP address to bind, or `*` for all interfaces.

    Raises:
        BusPortInUseError: another process uses the port.
    """

    def __init__(self, make: Callable[[], Socket], host: str, port: int, log: Log) -> None:
        self._make = make
        self._host = host
        self._port = port
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._retry: asyncio.TimerHandle | None = None
        self._logged: int | None = None
        self.socket = make()
        try:
            self._bind()
        except zmq.ZMQError as error:
            self.close()
            if error.errno == zmq.EADDRINUSE:
                raise BusPortInUseError(host, port) from error
            raise

    def _bind(self) -> None:
        try:
            self.socket.bind(url(self._host, self._port))
        except zmq.ZMQError as error:
            if error.errno not in (zmq.EADDRNOTAVAIL, errno.ENODEV):
                raise
            self._log_bind_error(error.errno, error)
            self._later(BIND_RETRY_S)
            return
        if self._logged is not None:
            self._log.write(
                "info",
                "now listening for other hosts",
                [("host", self._host), ("port", self._port)],
            )
        self._logged = None

    def _bind_again(self) -> None:
        self._retry = None
        try:
            self._bind()
        except zmq.ZMQError as error:
            self._log_bind_error(error.errno, error)
            self._later(BIND_RETRY_S)

    def _log_bind_error(self, number: int | None, error: zmq.ZMQError) -> None:
        """Log why binding failed, unless the previous attempt failed for the same reason."""
        if number != self._logged:
            self._logged = number
            facts = [("host", self._host), ("port", self._port), ("why", error.strerror)]
            self._log.write("warn", "cannot listen for other hosts yet, retrying", facts)

    @property
    def problem(self) -> str:
        """Why the socket is not bound at the moment, '' if it is."""
        return os.strerror(self._logged) if self._logged is not None else ""

    def _later(self, delay_s: float) -> None:
        self._retry = self._loop.call_later(delay_s, self._bind_again)

    def rebind(self) -> None:
        """Disconnect all peers, and listen again on a new socket."""
        self.close(linger_ms=0)
        self.socket = self._make()
        self._rebind_until(self._loop.time() + BIND_RETRY_S)

    def _rebind_until(self, end_s: float) -> None:
        self._retry = None
        try:
            self._bind()
        except zmq.ZMQError as error:
            if error.errno != zmq.EADDRINUSE:
                raise
            if self._loop.time() > end_s:
                self._bind_again()
            else:
                self._retry = self._loop.call_later(REBIND_RETRY_S, self._rebind_until, end_s)

    def close(self, linger_ms: int | None = None) -> None:
        """Stop listening. Queued messages are still sent during the linger period."""
        if self._retry is not None:
            self._retry.cancel()
        self.socket.close(linger=linger_ms)
