"""The errors of servers and of the library, in words for operators, each with its cure.

Must not touch: connections.
Invariants: a trouble is one line, is logged when it begins, and is shown until a minute after it
was seen last.
Tests: tests/contract/test_hub.py.
"""

from __future__ import annotations

import re
import socket
import ssl
import time
from typing import Final

from nats import errors

from supvisors.bus.recent import RECENT_S
from supvisors.system.log import Log

_DENIED: Final = re.compile(r'permissions violation for (publish|subscription) to "(.*?)"', re.I)
#: The name of that key is a secret of the directors.
_LEASE_KEY: Final = re.compile(r"^(\$KV\.[^.]*\.).*")
_USERS_CURE: Final = "give the servers the output of 'supvisors keys nats', and reload them"
TROUBLES_MAX: Final = 8
#: The errors that only their words tell apart.
_BY_WORDS: Final = {
    "authorization|authentication": (
        f"the credential of this host is wrong or revoked: {_USERS_CURE}"
    ),
    "info message": "what listens there is no NATS server: look at the port in cluster",
    "route port": "that port is for other servers: look at the port in cluster",
    "^nkeys: ": "cluster_credentials has no seed: remove it, and run 'supvisors keys nats --init'",
}


def why_no_connection(error: Exception) -> str:
    """Return why a connection was not made, or has ended."""
    words = " ".join(str(error).removeprefix("nats: ").split()).strip("' ")[:200]
    match error:
        case errors.SecureConnWantedError():
            return "the server has no TLS: write nats:// in cluster, or give it a certificate"
        case ssl.SSLCertVerificationError():
            why = error.verify_message
            return (
                f"the server wants TLS, and its certificate is not trusted ({why}): set cluster_ca"
            )
        case ssl.SSLError():
            why = error.reason or words
            return f"TLS fails ({why}): look at cluster_cert, cluster_key and cluster_ca"
        case errors.UnexpectedEOF() | errors.ConnectionClosedError() | ConnectionResetError():
            return "the server has ended the connection"
        case TimeoutError():
            return "no greeting of a NATS server came in time: look at host, port and firewall"
        case ConnectionRefusedError():
            return "refused: start the server, or look at the port in cluster"
        case socket.gaierror():
            return (
                f"the host name does not resolve ({error.strerror}): add it to DNS or /etc/hosts, "
                "or correct cluster"
            )
        case OSError(filename=str(path)):
            return f"{path} cannot be read ({error.strerror})"
    known = (why for sign, why in _BY_WORDS.items() if re.search(sign, words, re.I))
    return next(known, words or type(error).__name__)


def _denial(error: Exception, verb: str) -> str:
    """Return the line for a permission of this kind that the server has refused, else ''."""
    denied = _DENIED.search(str(error))
    if denied is None or denied[1].lower() != verb:
        return ""
    words = "publish on" if verb == "publish" else "subscribe to"
    subject = _LEASE_KEY.sub(r"\1>", denied[2])[:200]
    return f"the server does not let this host {words} {subject}: {_USERS_CURE}"


def why_deaf(error: Exception) -> str:
    """Return which subscription the server has refused, and the cure; '' for another error."""
    return _denial(error, "subscription")


class HubTroubles:
    """The troubles of one agent with its hub."""

    def __init__(self, log: Log) -> None:
        self._log = log
        #: by kind: the line, and until when it is shown
        self._said: dict[str, tuple[str, float]] = {}

    @property
    def denied(self) -> str:
        """The first permission that was missed lately, '' without one."""
        return next((line for line in self.lines() if line.endswith(_USERS_CURE)), "")

    def take(self, error: errors.Error) -> None:
        """Take an error that the library tells on the side."""
        if line := _denial(error, "publish"):
            self.say(line, line)
        elif isinstance(error, errors.SlowConsumerError):
            self.say("slow", "messages come faster than this agent takes them, and are dropped")

    def say(self, kind: str, line: str) -> None:
        """Show a line in the place of the last one of its kind."""
        shown = len(self.lines()) - ("more" in self._said)
        if kind not in self._said and shown >= TROUBLES_MAX:
            kind, line = "more", "there are more troubles with the hub: mend these first"
        if kind not in self._said:
            self._log.write("warn", "trouble with the hub", [("what", line)])
        self._said[kind] = line, time.monotonic() + RECENT_S

    def end(self, kind: str) -> None:
        """Show a kind of trouble no more: its cause is gone."""
        self._said.pop(kind, None)

    def lines(self) -> list[str]:
        """Return what is shown now."""
        now = time.monotonic()
        self._said = {kind: said for kind, said in self._said.items() if now < said[1]}
        return [line for line, _ in self._said.values()]
