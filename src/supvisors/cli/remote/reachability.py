"""Diagnoses why a command receives nothing from an event port.

Each diagnosis names one cause and how to fix it. A command waits at most `DIAGNOSIS_TIMEOUT_S` for
the diagnosis.
"""

from __future__ import annotations

import re
import select
import socket
import threading
import time
from contextlib import closing, suppress
from typing import Final

import zmq

from supvisors.cli.errors import FAILURE, SUCCESS, print_notice
from supvisors.client import Curve
from supvisors.config import EVENT_HOST

#: The diagnosis starts after this long without a message.
HINT_DELAY_S: Final = 3.0
#: The timeouts for the TCP connection and for the ZeroMQ handshake.
CONNECT_TIMEOUT_S: Final = 2.0
HANDSHAKE_TIMEOUT_S: Final = 2.0
#: How long an exiting command waits for the diagnosis, including DNS lookups.
DIAGNOSIS_TIMEOUT_S: Final = 6.0

# A publisher first sends a greeting: a ten-byte signature, its version and its security mechanism
# (ZMTP 3.0, RFC 23, section "Greeting"). Command names are never encrypted. A publisher that sees a
# different mechanism from the client may disconnect before it has sent its own; `_greeting_of` then
# reads the greeting on a new connection.
_GREETING: Final = re.compile(rb"\xff.{8}\x7f(..(?P<mechanism>[A-Z]+))?", re.DOTALL)
_WELCOME: Final = b"\x07WELCOME"
_READY: Final = b"\x05READY"
#: The start of a client's greeting, without the mechanism: the signature and the major version.
_PARTIAL_GREETING: Final = b"\xff" + b"\0" * 7 + b"\x01\x7f\x03"
_GREETING_BYTES: Final = 64
_TOO_MANY_CONNECTIONS: Final = (
    "keeps closing the connection, because it already has too many connections from your user, "
    "host or key. Hint: close some of them. 'supvisors status' on that host shows which client has "
    "the most"
)


class EventPortProbe:
    """Tracks whether a command has reached the event port, and prints the reason if it has not.

    Attributes:
        is_reachable: set by the command once it has reached the publisher.
    """

    def __init__(self, host: str, port: int, curve: Curve | None) -> None:
        self.is_reachable = False
        self._target = (host, port, curve)
        self._thread: threading.Thread | None = None
        self._diagnosis = ""

    def diagnose(self, *, is_overdue: bool = True) -> None:
        """Start the diagnosis in a thread, which prints the result as soon as it has one.

        Args:
            is_overdue: the command has waited for so long that even a working port is a problem.
        """
        # A daemon thread, so that a slow DNS lookup cannot delay the exit.
        self._thread = threading.Thread(
            target=self._diagnose, args=(is_overdue,), name="diagnose", daemon=True
        )
        self._thread.start()

    def _diagnose(self, is_overdue: bool) -> None:
        self._diagnosis = why_unreachable(*self._target)
        if is_overdue and not self._diagnosis:
            self._diagnosis = (
                f"{_format_endpoint(*self._target[:2])} has not sent the state of the cluster yet. "
                f"Either its agent is waiting for other hosts, or it {_TOO_MANY_CONNECTIONS}"
            )
        if self._diagnosis and not self.is_reachable:
            print_notice(self._diagnosis)

    def status(self, *, was_interrupted: bool) -> int:
        """Return the command's exit status: a failure if the event port was unreachable.

        Args:
            was_interrupted: the user interrupted the command, so do not wait for a diagnosis.
        """
        if self.is_reachable:
            return SUCCESS
        if not (was_interrupted or self._diagnosis):
            if self._thread is None:
                self.diagnose(is_overdue=False)
            assert self._thread is not None
            self._thread.join(DIAGNOSIS_TIMEOUT_S)
            if self._thread.is_alive():
                return FAILURE
        return FAILURE if self._diagnosis else SUCCESS


def why_unreachable(host: str, port: int, curve: Curve | None) -> str:
    """Return why a client cannot use an event port, with a hint, or '' if it can."""
    endpoint = _format_endpoint(host, port)
    try:
        publisher = socket.create_connection((host, port), CONNECT_TIMEOUT_S)
    except (socket.gaierror, UnicodeError) as error:
        return (
            f"cannot resolve the host name {host!r} ({_error_text(error)}). Hint: correct --connect"
        )
    except ConnectionRefusedError:
        return f"nothing is listening on {endpoint}. Hint: {_not_listening_hint(host)}"
    except OSError as error:
        hint = "check that the host is up, and check the network and the firewall"
        return f"{endpoint} cannot be reached ({_error_text(error)}). Hint: {hint}"
    with publisher:
        received = _capture_handshake(publisher, curve)
    if _READY in received:
        return ""
    greeting = _GREETING.match(received)
    if greeting is not None and greeting["mechanism"] is None:
        received = _greeting_of(host, port)
    return f"{endpoint} {_explain_failed_handshake(received, curve)}"


def _format_endpoint(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _explain_failed_handshake(received: bytes, curve: Curve | None) -> str:
    """Return the cause and a hint, given the bytes that a publisher sent before disconnecting."""
    greeting = _GREETING.match(received)
    if greeting is None:
        return "is not a Supvisors event port, or its agent hangs. Hint: check --port"
    if greeting["mechanism"] is None:
        return _TOO_MANY_CONNECTIONS
    if curve is None:
        if greeting["mechanism"] == b"NULL":
            return "closed the connection. Hint: check the log of the agent on that host"
        return "requires authentication. Hint: pass --server-key and --key"
    if greeting["mechanism"] != b"CURVE":
        return "does not use encryption. Hint: omit --server-key and --key"
    if _WELCOME not in received:
        return (
            "does not match --server-key. "
            "Hint: pass the key from 'supvisors keys show' on that host"
        )
    public_key = zmq.curve_public(curve.secret_key.encode()).decode()
    return (
        "has not authorized the key of this client. "
        f"On that host, run: supvisors keys client add NAME '{public_key}'"
    )


def _greeting_of(host: str, port: int) -> bytes:
    """Return the greeting that a publisher sends before it knows the client's mechanism."""
    received = b""
    with suppress(OSError), socket.create_connection((host, port), CONNECT_TIMEOUT_S) as publisher:
        publisher.sendall(_PARTIAL_GREETING)
        while len(received) < _GREETING_BYTES and (chunk := publisher.recv(_GREETING_BYTES)):
            received += chunk
    return received


def _error_text(error: Exception) -> str:
    return getattr(error, "strerror", None) or str(error)


def _not_listening_hint(host: str) -> str:
    if host == EVENT_HOST:
        return (
            "check that the agent is running with 'supervisorctl status supvisors', "
            "and check the configuration with 'supvisors check'"
        )
    return "check --port, and that the agent on that host is running and has event_host set"


def _capture_handshake(publisher: socket.socket, curve: Curve | None) -> bytes:
    """Proxy the handshake of a ZeroMQ client, and return the bytes that the publisher sent.

    A ZeroMQ client sees only a disconnection, whether the server key or its own key is wrong. The
    two cases differ in the bytes that the publisher sends before it disconnects.
    """
    received = b""
    with (
        zmq.Context() as context,
        closing(context.socket(zmq.SUB)) as client,
        socket.create_server((EVENT_HOST, 0)) as listener,
    ):
        client.setsockopt(zmq.LINGER, 0)
        if curve is not None:
            curve.apply(client)
        client.connect(f"tcp://{EVENT_HOST}:{listener.getsockname()[1]}")
        client_side, _ = listener.accept()
        opposite = {client_side: publisher, publisher: client_side}
        deadline_s = time.monotonic() + HANDSHAKE_TIMEOUT_S
        with client_side, suppress(OSError):  # either side may disconnect
            while _READY not in received:
                left_s = max(0.0, deadline_s - time.monotonic())
                ready, _, _ = select.select(list(opposite), (), (), left_s)
                chunks = {side: side.recv(4096) for side in ready}
                received += chunks.get(publisher, b"")
                if not chunks or not all(chunks.values()):
                    break
                for side, data in chunks.items():
                    opposite[side].sendall(data)
    return received
