"""The server and the client for the first contact between an invited host and a director.

The port has its own CURVE key, whose public half appears only in invitations. Only a host with an
invitation can therefore complete the handshake, which also authenticates the director.
"""

from __future__ import annotations

import socket as sockets
from collections.abc import Callable
from functools import partial
from typing import Final

import zmq
from zmq.utils.monitor import recv_monitor_message

from supvisors.bus import ResponseCallback
from supvisors.bus.endpoint import url
from supvisors.bus.invitation import JOIN_REQUEST_BYTES_MAX, WELCOME_BYTES_MAX, Invitation
from supvisors.bus.zmq.sockets import (
    HANDSHAKE_MS,
    Socket,
    SocketListener,
    SocketReader,
    create_socket,
)
from supvisors.daemon.log import Log
from supvisors.keys.pairs import new_pair

#: The queue length for one client, in each direction.
QUEUE: Final = 2
#: How long an invited host waits for the response, while the director consults the master.
RESPONSE_TIMEOUT_S: Final = 45


class InvitationPort:
    """The port on which a director receives join requests. Requires a running event loop.

    Args:
        host: the IP address to bind, or `*` for all interfaces.
        handler: called with each request and a callback for the response.

    Attributes:
        key: the port's public key.

    Raises:
        BusPortInUseError: another process uses the port.
    """

    def __init__(
        self, host: str, port: int, handler: Callable[[bytes, ResponseCallback], None], log: Log
    ) -> None:
        self.key, self._secret = new_pair()
        self._handle = handler
        self._context = zmq.Context()  # the bus's context admits only known keys
        try:
            self._listener = SocketListener(self._make, host, port, log)
        except Exception:
            self._context.term()
            raise
        self._reader = SocketReader(self._listener.socket, self._on_request)

    def close(self) -> None:
        """Stop listening."""
        self._reader.close()
        self._listener.close()
        self._context.term()

    def _make(self) -> Socket:
        socket = create_socket(self._context, zmq.ROUTER, QUEUE, JOIN_REQUEST_BYTES_MAX)
        socket.setsockopt(zmq.CURVE_SERVER, 1)
        socket.setsockopt(zmq.CURVE_SECRETKEY, self._secret.encode())
        return socket

    def _on_request(self, frames: list[zmq.Frame]) -> None:
        if len(frames) == 2:
            self._handle(frames[1].bytes, partial(self._respond, frames[0].bytes))

    def _respond(self, caller: bytes, data: bytes) -> None:
        if not self._reader.socket.closed:
            self._reader.socket.send_multipart([caller, data], zmq.NOBLOCK)
            self._reader.wake()


class DirectorUnreachableError(Exception):
    """The inviting director did not respond. The message is one line with a hint."""


class NoResponseError(DirectorUnreachableError):
    """The director has received the request, so it may have added the host."""


def find_route(invitation: Invitation) -> tuple[str, str]:
    """Return the director's IP address, and the local IP address from which it is reached.

    Raises:
        DirectorUnreachableError: the connection to the invitation port failed.
    """
    place = invitation.host, invitation.port
    try:
        with sockets.create_connection(place, HANDSHAKE_MS / 1000) as probe:
            return probe.getpeername()[0], probe.getsockname()[0]
    except (OSError, UnicodeError, OverflowError) as error:
        why = getattr(error, "strerror", None) or error
        raise DirectorUnreachableError(
            f"cannot connect to the invitation port {invitation.port} of {invitation.host} "
            f"({why}). Hint: open that port in the firewall; if the agent on {invitation.director} "
            "has restarted, run 'supvisors cluster invite' again"
        ) from error


def send_join_request(invitation: Invitation, ip: str, request: bytes) -> bytes:
    """Send a request to the inviting director, and wait for its response.

    Raises:
        DirectorUnreachableError: the handshake failed, or there was no response in time.
    """
    public, secret = new_pair()
    with (
        zmq.Context() as context,
        create_socket(context, zmq.DEALER, QUEUE, WELCOME_BYTES_MAX) as socket,
    ):
        socket.setsockopt(zmq.CURVE_PUBLICKEY, public.encode())
        socket.setsockopt(zmq.CURVE_SECRETKEY, secret.encode())
        socket.setsockopt(zmq.CURVE_SERVERKEY, invitation.key.encode())
        events = zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_DISCONNECTED
        with socket.get_monitor_socket(events) as monitor:
            socket.connect(url(ip, invitation.port))
            socket.send(request, zmq.NOBLOCK)
            is_accepted = bool(monitor.poll(2 * HANDSHAKE_MS)) and (
                recv_monitor_message(monitor)["event"] == zmq.EVENT_HANDSHAKE_SUCCEEDED
            )
            socket.disable_monitor()
        if not is_accepted:
            raise DirectorUnreachableError(
                f"{invitation.host} did not accept the invitation, which belongs to another "
                f"cluster or was created before the agent on {invitation.director} restarted. "
                "Hint: run 'supvisors cluster invite' again"
            )
        if not socket.poll(RESPONSE_TIMEOUT_S * 1000):
            raise NoResponseError(
                f"{invitation.director} did not respond within {RESPONSE_TIMEOUT_S} s. Hint: check "
                "'supvisors status' on that host, then run this command again"
            )
        return bytes(socket.recv())
