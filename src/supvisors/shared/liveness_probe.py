"""The witness: the process that looks after the programs of a host tells peers that it lives.

That is supervisord, whatever became of its agent; or the agent, when supervisord has died alone.

Invariants: never blocks; connections, their age and their bytes are bounded; a client without the
secret gets no answer and is cut. Secret and place survive the agent and a reload.

A peer sends requests `<nonce> <proof>\\n`. The first request on a connection could be a recording,
so the response is only `<proof> <challenge>\\n`, with a random challenge. The proof of each later
request covers that challenge and a sequence number, and the response is `<proof> <JSON>\\n`.
Responses are authenticated but not encrypted, because the standard library has no cipher.

Between two questions the connection is held: its end is the fastest news of the end of supervisord.

Descriptors are closed at `exec`, as Python makes them: no program keeps the port of a supervisord
that was killed.
"""

from __future__ import annotations

import errno
import hmac
import json
import os
import re
import socket
import time
from collections.abc import Callable
from typing import Any, Protocol

#: Connections of peers, who have proved that they know the secret; then the most idle is cut.
PEERS_MAX = 64
#: Connections that have yet to respond to their challenge. They have a limit of their own, so that
#: replayed requests cannot evict peers, and clients without any valid request cannot evict them.
CHALLENGED_MAX = 64
#: Connections of strangers: peers are among them for a moment only.
STRANGERS_MAX = 16
#: How long a stranger may take to become a peer; looked at every 5 s.
STRANGER_AGE_MAX_S = 3.0
LINE_BYTES_MAX = 256
WHY_CHARACTERS_MAX = 1000
#: A peer whose host is gone is noticed after this idle time and three probes.
KEEPALIVE_S = 30
#: What accepting fails with where supervisord or the host has no descriptor left.
FULL_ERRNOS = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM})

QUESTION = re.compile(rb"([0-9a-f]{32}) ([0-9a-f]{64})")
RETRY_ERRNOS = frozenset({errno.EAGAIN, errno.EWOULDBLOCK, errno.EINTR})

#: The secret, the IP address to listen at or '*', and the port.
ProbeEndpoint = tuple[str, str, int]


def proof(secret: str, speaker: str, nonce: str, words: str = "") -> str:
    """Return the HMAC-SHA-256 of what is said, in hexadecimal digits.

    Args:
        speaker: `peer`, `challenge` or `witness`, so that a proof is valid for one kind of message.
        nonce: of the question, so that an answer is one to this question alone.
    """
    text = f"{speaker} {nonce} {words}".encode()
    return hmac.new(secret.encode(), text, "sha256").hexdigest()


def request_proof(secret: str, nonce: str, challenge: str, sequence: int) -> str:
    """Return the proof of a request.

    Args:
        challenge: the challenge of the connection, or '' for its first request.
        sequence: the number of earlier requests on the connection.
    """
    return proof(secret, "peer", nonce, f"{challenge} {sequence}" if challenge else "")


class Reporter(Protocol):
    """The log of the process that has the port."""

    def say(self, level: str, text: str) -> None: ...

    def report(self, where: str) -> None:
        """Deal with the exception that is being handled."""


class ProbeClient:
    """One accepted connection.

    Attributes:
        received_s: when it was accepted or asked last, on `time.monotonic`.
        nonce: of its last request, '' until it has responded to the challenge.
        challenge: '' until it has sent a first request with a valid proof.
    """

    def __init__(self, owner: ProbePort, sock: socket.socket) -> None:
        self._owner = owner
        self._sock = sock
        self._in = b""
        self.fd = sock.fileno()
        self.received_s = time.monotonic()
        self.nonce = ""
        self.challenge = ""
        self._sequence = 0
        self.closed = False

    def close(self) -> None:
        if not self.closed:
            self.closed = True
            self._owner.forget(self)
            self._sock.close()

    def say(self, words: str) -> None:
        """Send a line that answers the last question; a client that does not read is cut."""
        self._send("witness", self.nonce, words)

    def _send(self, speaker: str, nonce: str, words: str) -> None:
        line = f"{proof(self._owner.secret, speaker, nonce, words)} {words}\n".encode()
        try:
            is_sent = self._sock.send(line) == len(line)
        except OSError:
            is_sent = False
        if not is_sent:
            self.close()

    # what supervisord's loop calls

    def readable(self) -> bool:
        return not self.closed

    def writable(self) -> bool:
        return False

    def handle_read_event(self) -> None:
        try:
            self._read()
        except Exception:
            self.handle_error()

    def handle_write_event(self) -> None:
        pass

    def handle_error(self) -> None:
        self._owner.reporter.report("Asker")
        self.close()

    def _read(self) -> None:
        if self.closed:
            return
        try:
            data = self._sock.recv(LINE_BYTES_MAX)
        except OSError as error:
            if error.errno not in RETRY_ERRNOS:
                self.close()
            return
        self._in += data
        *lines, self._in = self._in.split(b"\n")
        if not data or len(self._in) > LINE_BYTES_MAX:
            self.close()
        for line in lines:
            if not self.closed:
                self._asked(line)

    def _asked(self, line: bytes) -> None:
        question = QUESTION.fullmatch(line)
        nonce, given = (word.decode() for word in question.groups()) if question else ("", "")
        expected = request_proof(self._owner.secret, nonce, self.challenge, self._sequence)
        if not hmac.compare_digest(given, expected):
            self.close()
            return
        self._sequence += 1
        if self.challenge:
            self.nonce = nonce
            self.received_s = time.monotonic()
            self.say(self._owner.words())
        else:
            self.challenge = os.urandom(16).hex()
            self._send("challenge", nonce, self.challenge)
        self._owner.enforce_limits()


class ProbePort:
    """The port, over all reloads of one supervisord.

    Args:
        boot: identity of this life of supervisord.
        agent: tells what became of the agent (as in `ProbeReport`), and why.

    Attributes:
        secret: what proofs are made with, '' until an agent handed it over.
        problem: why nobody is answered, '' when that is not so.
    """

    def __init__(self, reporter: Reporter, boot: str, agent: Callable[[], tuple[str, str]]) -> None:
        self.reporter = reporter
        self.secret = ""
        self.problem = ""
        self._boot = boot
        self._agent = agent
        self._host = ""
        self._port = 0
        self._socket_map: dict[int, Any] | None = None
        self._sock: socket.socket | None = None
        self._clients: list[ProbeClient] = []
        self._is_full = False
        self._is_inherited = False

    def begin(self, socket_map: dict[int, Any]) -> None:
        """Supervisord runs, or runs again after a reload: listen, if it is known where."""
        self._socket_map = socket_map
        self._listen()

    def end(self, *, reloads: bool) -> None:
        """Close everything.

        Args:
            reloads: peers hear that it is no end, since the port will be opened again.
        """
        for client in list(self._clients):
            if reloads and client.nonce:
                client.say(self.words(reloads=True))
            client.close()
        self._close()
        self._socket_map = None

    def take(self, secret: str, host: str, port: int) -> str:
        """Take from the agent what proofs are made with, and where peers ask.

        Args:
            secret: '' where there are no peers: nobody is answered then.
            host: IP address to listen at, '*' for all.

        Returns:
            Why nobody can ask there, '' when everybody can.
        """
        if (secret, host, port) != (self.secret, self._host, self._port):
            for client in list(self._clients):
                client.close()
            self._close()
            self.secret = secret
            self._host = host
            self._port = port
            self.problem = ""
        self._is_inherited = False
        self._listen()
        return self.problem

    def inherit(self, secret: str, host: str, port: int) -> None:
        """Answer in the place of a supervisord that died, as soon as its agent leaves the port."""
        self.secret = secret
        self._host = host
        self._port = port
        self._is_inherited = True

    def look(self) -> None:
        """Cut strangers, and try again what could not be done. Called every 5 s."""
        oldest_s = time.monotonic() - STRANGER_AGE_MAX_S
        for client in list(self._clients):
            if not client.nonce and client.received_s < oldest_s:
                client.close()
        self._is_full = False
        self._listen()

    def words(self, *, reloads: bool = False) -> str:
        """Return what a peer is answered."""
        agent, why = self._agent()
        what = {"boot": self._boot, "agent": agent, "why": why[:WHY_CHARACTERS_MAX]}
        return json.dumps({**what, "reloads": True} if reloads else what)

    def enforce_limits(self) -> None:
        """Close the longest idle connection of each kind that exceeds its limit."""
        peers = [client for client in self._clients if client.nonce]
        challenged = [client for client in self._clients if client.challenge and not client.nonce]
        unknown = [client for client in self._clients if not client.challenge]
        for clients, limit in (
            (peers, PEERS_MAX),
            (challenged, CHALLENGED_MAX),
            (unknown, STRANGERS_MAX),
        ):
            if len(clients) > limit:
                min(clients, key=lambda client: client.received_s).close()

    def forget(self, client: ProbeClient) -> None:
        """Let go of a connection that is being closed."""
        if self._socket_map is not None:
            self._socket_map.pop(client.fd, None)
        self._clients.remove(client)

    # what supervisord's loop calls

    def readable(self) -> bool:
        return self._sock is not None and not self._is_full

    def writable(self) -> bool:
        return False

    def handle_read_event(self) -> None:
        try:
            self._accept()
        except Exception:
            self.handle_error()

    def handle_write_event(self) -> None:
        pass

    def handle_error(self) -> None:
        self.reporter.report("Witness")

    def _listen(self) -> None:
        if self._sock is not None or self._socket_map is None or not self.secret:
            return
        try:
            self._sock = listening(self._host, self._port)
        except OSError as error:
            if self._is_inherited:
                return
            problem = f"cannot listen for liveness probes on port {self._port}: "
            problem += str(error.strerror or error)
            if problem != self.problem:
                self.reporter.say("warn", f"{problem}; retrying every 5 s")
            self.problem = problem
            return
        self.problem = ""
        self._socket_map[self._sock.fileno()] = self

    def _close(self) -> None:
        if self._sock is not None:
            if self._socket_map is not None:
                self._socket_map.pop(self._sock.fileno(), None)
            self._sock.close()
            self._sock = None

    def _accept(self) -> None:
        if self._sock is None:
            return
        try:
            sock, _ = self._sock.accept()
        except OSError as error:
            # it would be asked again and again: the loop turns on without us until `look`
            self._is_full = error.errno in FULL_ERRNOS
            return
        sock.setblocking(False)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_S)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, KEEPALIVE_S // 3)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3)
        client = ProbeClient(self, sock)
        self._clients.append(client)
        assert self._socket_map is not None, "it listens in a loop only"
        self._socket_map[client.fd] = client
        client.handle_read_event()  # a peer has asked already: it is no stranger for long
        self.enforce_limits()


def listening(host: str, port: int) -> socket.socket:
    """Return a socket that listens.

    Args:
        host: IP address, '*' for all, of both versions where there are both.

    Raises:
        OSError: the port is taken, or the host has no such address at this moment.
    """
    both = host == "*" and socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if both or ":" in host else socket.AF_INET
    sock = socket.socket(family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, int(not both))
        sock.bind(("" if host == "*" else host, port))
        sock.listen(STRANGERS_MAX)
    except OSError:
        sock.close()
        raise
    return sock
