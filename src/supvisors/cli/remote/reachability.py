"""Why nobody is heard at an event port.

Invariants: the words name the one thing that is wrong, and what to do; no command waits longer
for them than `LOOK_S`.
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

from supvisors.cli.conf.event_port import tell
from supvisors.cli.errors import FAILURE, SUCCESS
from supvisors.client import Curve
from supvisors.config import EVENT_HOST

#: After this long without any message the user is told what may be the matter.
HINT_DELAY_S: Final = 3.0
#: How long a host may take to accept a connection, and then for the handshake.
CONNECT_S: Final = 2.0
HANDSHAKE_S: Final = 2.0
#: How long a command waits for all that at its end, names that are looked up included.
LOOK_S: Final = 6.0

# What a publisher says first (ZMTP 3.0, RFC 23, section "Greeting"): a signature of ten bytes, its
# version and its mechanism. The names of commands are in the clear whatever that is. One that sees
# first that our mechanism is another one does not come to naming its own, and is asked again.
_GREETING: Final = re.compile(rb"\xff.{8}\x7f(..(?P<mechanism>[A-Z]+))?", re.DOTALL)
_WELCOME: Final = b"\x07WELCOME"
_READY: Final = b"\x05READY"
#: What a client says until a publisher names its mechanism: the signature and a version.
_FIRST_WORDS: Final = b"\xff" + b"\0" * 7 + b"\x01\x7f\x03"
_GREETING_BYTES: Final = 64
_CUT: Final = (
    "keeps closing the connection, because it already has too many connections from your user, "
    "host or key. Hint: close some of them. 'supvisors status' on that host shows which client has "
    "the most"
)


class EventPortProbe:
    """Whether a command hears somebody, and what it says when it does not.

    Attributes:
        is_there: somebody was heard.
    """

    def __init__(self, host: str, port: int, curve: Curve | None) -> None:
        self.is_there = False
        self._where = (host, port, curve)
        self._looking: threading.Thread | None = None
        self._why = ""

    def was_cut(self) -> None:
        """Tell that connections end again and again, though they were let in."""
        host, port, _ = self._where
        self._why = f"{_place(host, port)} {_CUT}"
        tell(self._why)

    def look(self) -> None:
        """Find out why nobody is heard, and tell it as soon as that is known."""
        # a daemon, so that nobody waits for a name server longer than they want
        self._looking = threading.Thread(target=self._look, name="look", daemon=True)
        self._looking.start()

    def _look(self) -> None:
        self._why = why_unreachable(*self._where)
        if self._why and not self.is_there:
            tell(self._why)

    def status(self, *, was_asked_to_end: bool) -> int:
        """Return how the command ends: badly when it heard nobody, which is told by then.

        Args:
            was_asked_to_end: the user wants no more of it, so nothing is waited for.
        """
        if self.is_there:
            return SUCCESS
        if not (was_asked_to_end or self._why):
            if self._looking is None:
                self.look()
            assert self._looking is not None
            self._looking.join(LOOK_S)
            if self._looking.is_alive():
                return FAILURE
        return FAILURE if self._why else SUCCESS


def why_unreachable(host: str, port: int, curve: Curve | None) -> str:
    """Return why a client hears nobody, and what to do; '' when it would be let in."""
    where = _place(host, port)
    try:
        there = socket.create_connection((host, port), CONNECT_S)
    except (socket.gaierror, UnicodeError) as error:
        return f"cannot resolve the host name {host!r} ({_words(error)}). Hint: correct --host"
    except ConnectionRefusedError:
        return f"nothing is listening on {where}. Hint: {_cure_of_silence(host)}"
    except OSError as error:
        hint = "check that the host is up, and check the network and the firewall"
        return f"{where} cannot be reached ({_words(error)}). Hint: {hint}"
    with there:
        heard = _overhear(there, curve)
    if _READY in heard:
        return ""
    greeting = _GREETING.match(heard)
    if greeting is not None and greeting["mechanism"] is None:
        heard = _greeting_of(host, port)
    return f"{where} {_what_it_says(heard, curve)}"


def _place(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _what_it_says(heard: bytes, curve: Curve | None) -> str:
    """Return what is wrong, and what to do, by what a publisher said before it broke off."""
    greeting = _GREETING.match(heard)
    if greeting is None:
        return "is not a Supvisors event port, or its agent hangs. Hint: check --port"
    if greeting["mechanism"] is None:
        return _CUT
    if curve is None:
        if greeting["mechanism"] == b"NULL":
            return "closed the connection. Hint: check the log of the agent on that host"
        return "requires authentication. Hint: pass --server-key and --key"
    if greeting["mechanism"] != b"CURVE":
        return "does not use encryption. Hint: omit --server-key and --key"
    if _WELCOME not in heard:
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
    """Return what a publisher says to a client that has not named its own mechanism yet."""
    heard = b""
    with suppress(OSError), socket.create_connection((host, port), CONNECT_S) as there:
        there.sendall(_FIRST_WORDS)
        while len(heard) < _GREETING_BYTES and (more := there.recv(_GREETING_BYTES)):
            heard += more
    return heard


def _words(error: Exception) -> str:
    return getattr(error, "strerror", None) or str(error)


def _cure_of_silence(host: str) -> str:
    if host == EVENT_HOST:
        return (
            "check that the agent is running with 'supervisorctl status supvisors', "
            "and check the configuration with 'supvisors check'"
        )
    return "check --port, and that the agent on that host is running and has event_host set"


def _overhear(there: socket.socket, curve: Curve | None) -> bytes:
    """Return what a publisher says to a client of ZeroMQ whose connection leads through here.

    The client alone could not tell a wrong key of the host from a wrong one of its own. All it
    sees is that the connection ends. What comes before that end is different.
    """
    heard = b""
    with (
        zmq.Context() as context,
        closing(context.socket(zmq.SUB)) as client,
        socket.create_server((EVENT_HOST, 0)) as door,
    ):
        client.setsockopt(zmq.LINGER, 0)
        if curve is not None:
            curve.apply(client)
        client.connect(f"tcp://{EVENT_HOST}:{door.getsockname()[1]}")
        here, _ = door.accept()
        other = {here: there, there: here}
        ends_s = time.monotonic() + HANDSHAKE_S
        with here, suppress(OSError):  # either may break off
            while _READY not in heard:
                left_s = max(0.0, ends_s - time.monotonic())
                ready, _, _ = select.select(list(other), (), (), left_s)
                said = {end: end.recv(4096) for end in ready}
                heard += said.get(there, b"")
                if not said or not all(said.values()):
                    break
                for end, data in said.items():
                    other[end].sendall(data)
    return heard
