"""Both ends of the first contact between an invited host and a director.

Invariants: the port has a CURVE key of its own, which only the lines of invitations tell. So only
the holder of a line gets through the handshake, and knows by it who answers.
"""

from __future__ import annotations

import socket as sockets
from collections.abc import Callable
from functools import partial
from typing import Final

import zmq
from zmq.utils.monitor import recv_monitor_message

from supvisors.bus import Answered
from supvisors.bus.endpoint import url
from supvisors.bus.invitation import APPLICATION_BYTES_MAX, WELCOME_BYTES_MAX, Invitation
from supvisors.bus.zmq.sockets import HANDSHAKE_MS, Socket, SocketListener, SocketReader, made
from supvisors.keys.pairs import new_pair
from supvisors.system.log import Log

#: Messages that wait for one caller, in each direction.
QUEUE: Final = 2
#: How long an invited host waits for its answer; the master is asked meanwhile.
ANSWER_TIMEOUT_S: Final = 45


class ReceptionPort:
    """The director's end. Made inside the running loop.

    Args:
        host: IP address, `*` for all.
        take: gets a request, and the way to answer it.

    Attributes:
        key: its public key.

    Raises:
        BusPortInUseError: another process listens there.
    """

    def __init__(
        self, host: str, port: int, take: Callable[[bytes, Answered], None], log: Log
    ) -> None:
        self.key, self._secret = new_pair()
        self._take = take
        self._context = zmq.Context()  # that of the bus lets only known keys in
        try:
            self._listener = SocketListener(self._make, host, port, log)
        except Exception:
            self._context.term()
            raise
        self._reader = SocketReader(self._listener.socket, self._asked)

    def close(self) -> None:
        """Listen no more."""
        self._reader.close()
        self._listener.close()
        self._context.term()

    def _make(self) -> Socket:
        socket = made(self._context, zmq.ROUTER, QUEUE, APPLICATION_BYTES_MAX)
        socket.setsockopt(zmq.CURVE_SERVER, 1)
        socket.setsockopt(zmq.CURVE_SECRETKEY, self._secret.encode())
        return socket

    def _asked(self, frames: list[zmq.Frame]) -> None:
        if len(frames) == 2:
            self._take(frames[1].bytes, partial(self._answer, frames[0].bytes))

    def _answer(self, caller: bytes, data: bytes) -> None:
        if not self._reader.socket.closed:
            self._reader.socket.send_multipart([caller, data], zmq.NOBLOCK)
            self._reader.wake()


class DirectorUnreachableError(Exception):
    """The director of an invitation has not answered; the text is one line with the cure."""


def find_way(invitation: Invitation) -> tuple[str, str]:
    """Return the IP address of the director, and the one of this host from which it is reached.

    Raises:
        DirectorUnreachableError: nobody listens there.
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


def knock(invitation: Invitation, ip: str, request: bytes) -> bytes:
    """Send a request to the director of an invitation; return the answer.

    Raises:
        DirectorUnreachableError: there is none.
    """
    public, secret = new_pair()
    with zmq.Context() as context, made(context, zmq.DEALER, QUEUE, WELCOME_BYTES_MAX) as socket:
        socket.setsockopt(zmq.CURVE_PUBLICKEY, public.encode())
        socket.setsockopt(zmq.CURVE_SECRETKEY, secret.encode())
        socket.setsockopt(zmq.CURVE_SERVERKEY, invitation.key.encode())
        events = zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_DISCONNECTED
        with socket.get_monitor_socket(events) as monitor:
            socket.connect(url(ip, invitation.port))
            socket.send(request, zmq.NOBLOCK)
            is_greeted = bool(monitor.poll(2 * HANDSHAKE_MS)) and (
                recv_monitor_message(monitor)["event"] == zmq.EVENT_HANDSHAKE_SUCCEEDED
            )
            socket.disable_monitor()
        if not is_greeted:
            raise DirectorUnreachableError(
                f"{invitation.host} did not accept the invitation, which belongs to another "
                f"cluster or was created before the agent on {invitation.director} restarted. "
                "Hint: run 'supvisors cluster invite' again"
            )
        if not socket.poll(ANSWER_TIMEOUT_S * 1000):
            raise DirectorUnreachableError(
                f"{invitation.director} did not respond within {ANSWER_TIMEOUT_S} s. Hint: check "
                "'supvisors status' on that host, then run this command again"
            )
        return bytes(socket.recv())
