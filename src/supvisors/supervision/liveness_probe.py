r"""The server side of the liveness probe, which shows peers that a host's programs are supervised.

supervisord runs this server, so it responds even if the agent is down. If supervisord dies alone,
the agent runs it instead. The secret and the address survive a restart of the agent and a reload.

A peer sends requests `<nonce> <proof>\n`. The first request on a connection could be a replay, so
the response is only `<proof> <challenge>\n`, with a random challenge. The proof of each later
request covers that challenge and a sequence number, and the response is `<proof> <JSON>\n`.
Responses are authenticated but not encrypted, because the standard library has no cipher. They
therefore carry no error message, which could quote the configuration.

The server never blocks, and limits the number of connections and their input. A client without the
secret is disconnected without a response. Connections stay open between requests, because a closed
connection is the fastest sign that supervisord has died. Python closes descriptors at `exec`, so no
program keeps the port of a killed supervisord open.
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
from dataclasses import replace
from typing import Any, Protocol

from supvisors.domain.runs import ProgramReport
from supvisors.supervision.dispatcher import ReadDispatcher, SocketMap
from supvisors.supervision.run_json import report_to_json

#: The limit on authenticated connections. Above it, the longest idle one is closed.
PEERS_MAX = 64
#: Connections that have yet to respond to their challenge. They have a limit of their own, so that
#: replayed requests cannot evict peers, and clients without any valid request cannot evict them.
CHALLENGED_MAX = 64
#: The limit on connections without a valid request. A peer is in this group only briefly.
UNAUTHENTICATED_MAX = 16
#: The time that a client has to authenticate. It is checked every 5 s.
AUTHENTICATION_TIMEOUT_S = 3.0
LINE_BYTES_MAX = 256
WHY_CHARACTERS_MAX = 1000
#: A dead peer is detected after this idle time and three TCP keepalive probes.
KEEPALIVE_S = 30
#: The errors of `accept` when supervisord or the host is out of descriptors or memory.
FULL_ERRNOS = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM})

REQUEST_PATTERN = re.compile(rb"([0-9a-f]{32}) ([0-9a-f]{64})")
RETRY_ERRNOS = frozenset({errno.EAGAIN, errno.EWOULDBLOCK, errno.EINTR})
#: The errors of a run that consist of fixed words and an exit status.
_EXIT_STATUS = re.compile(r"(exited too quickly, (with|by) |killed by )?(exit code|signal) \d+")

#: The secret, the IP address to listen at or '*', and the port.
ProbeEndpoint = tuple[str, str, int]


def proof(secret: str, kind: str, nonce: str, payload: str = "") -> str:
    """Return the HMAC-SHA-256 of a message, in hexadecimal.

    Args:
        kind: `peer`, `challenge` or `witness`, so that a proof is valid for one kind of message.
        nonce: the request's nonce, which binds a response to that request.
        payload: the content of the message.
    """
    text = f"{kind} {nonce} {payload}".encode()
    return hmac.new(secret.encode(), text, "sha256").hexdigest()


def request_proof(secret: str, nonce: str, challenge: str, sequence: int) -> str:
    """Return the HMAC that authenticates a liveness probe request.

    Args:
        challenge: the challenge of the connection, or '' for its first request.
        sequence: the number of earlier requests on the connection.
    """
    return proof(secret, "peer", nonce, f"{challenge} {sequence}" if challenge else "")


def _public_json(report: ProgramReport) -> dict[str, Any]:
    """Return the report on an ended run without the texts that can quote a command or a check."""
    run = report.run
    assert run is not None, "only a run can have ended"
    error = run.error
    if error and not _EXIT_STATUS.fullmatch(error):
        error = "see supervisord's log on that host"
    run = replace(run, error=error, health_reason="")
    return report_to_json(ProgramReport(report.namespec, report.highest_run_id, run))


class Reporter(Protocol):
    """The log of the process that runs the probe server."""

    def log(self, level: str, text: str) -> None: ...

    def report(self, where: str) -> None:
        """Report the exception that is being handled."""


class ProbeClient(ReadDispatcher):
    """The server side of one peer's connection to the liveness probe port.

    Attributes:
        received_s: when it was accepted or last sent an authenticated request, on `time.monotonic`.
        nonce: the nonce of its last request; '' until it has responded to the challenge.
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

    def respond(self, payload: str) -> None:
        """Send a response to the last request. Close the connection if the send would block."""
        self._send("witness", self.nonce, payload)

    def _send(self, kind: str, nonce: str, payload: str) -> None:
        line = f"{proof(self._owner.secret, kind, nonce, payload)} {payload}\n".encode()
        try:
            is_sent = self._sock.send(line) == len(line)
        except OSError:
            is_sent = False
        if not is_sent:
            self.close()

    # supervisord's loop calls the following methods.

    def readable(self) -> bool:
        return not self.closed

    def handle_read_event(self) -> None:
        try:
            self._read()
        except Exception:
            self.handle_error()

    def handle_error(self) -> None:
        self._owner.reporter.report("ProbeClient")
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
                self._handle_request(line)

    def _handle_request(self, line: bytes) -> None:
        request = REQUEST_PATTERN.fullmatch(line)
        nonce, given = (word.decode() for word in request.groups()) if request else ("", "")
        expected = request_proof(self._owner.secret, nonce, self.challenge, self._sequence)
        if not hmac.compare_digest(given, expected):
            self.close()
            return

        self._sequence += 1
        if self.challenge:
            self.nonce = nonce
            self.received_s = time.monotonic()
            self.respond(self._owner.status_json())
        else:
            self.challenge = os.urandom(16).hex()
            self._send("challenge", nonce, self.challenge)
        self._owner.enforce_limits()


class ProbePort(ReadDispatcher):
    """The liveness probe server of one supervisord, across its reloads.

    Args:
        boot: the ID of this incarnation of supervisord.
        agent: returns the agent's status, as in `ProbeReport`, and a fixed text that explains it.
        ended: returns the runs that have finally ended since the agent went down.

    Attributes:
        secret: the key for proofs; '' until an agent has provided it.
        problem: why the port cannot be opened, or ''.
    """

    def __init__(
        self,
        reporter: Reporter,
        boot: str,
        agent: Callable[[], tuple[str, str]],
        ended: Callable[[], list[ProgramReport]] = list,
    ) -> None:
        self.reporter = reporter
        self.secret = ""
        self.problem = ""
        self._boot = boot
        self._agent = agent
        self._ended = ended
        self._host = ""
        self._port = 0
        self._socket_map: SocketMap | None = None
        self._sock: socket.socket | None = None
        self._clients: list[ProbeClient] = []
        self._is_full = False
        self._is_inherited = False

    def begin(self, socket_map: SocketMap) -> None:
        """Start listening after a start or reload of supervisord, if the endpoint is known."""
        self._socket_map = socket_map
        self._listen()

    def close(self, *, reloads: bool) -> None:
        """Close the port and all connections.

        Args:
            reloads: whether to notify the peers that the port will be opened again.
        """
        for client in list(self._clients):
            if reloads and client.nonce:
                client.respond(self.status_json(reloads=True))
            client.close()
        self._stop_listening()
        self._socket_map = None

    def configure(self, secret: str, host: str, port: int) -> str:
        """Set the secret and the address, and start listening. A change closes all connections.

        Args:
            secret: '' disables the server, for a host without peers.
            host: the IP address to listen on, or '*' for all.

        Returns:
            Why the port cannot be opened, or '' on success.
        """
        if (secret, host, port) != (self.secret, self._host, self._port):
            for client in list(self._clients):
                client.close()
            self._stop_listening()
            self.secret = secret
            self._host = host
            self._port = port
            self.problem = ""
        self._is_inherited = False
        self._listen()
        return self.problem

    def inherit(self, secret: str, host: str, port: int) -> None:
        """Take over a dead supervisord's secret and address, to listen once the port is free."""
        self.secret = secret
        self._host = host
        self._port = port
        self._is_inherited = True

    def poll(self) -> None:
        """Close expired unauthenticated connections, and retry listening. Call this every 5 s."""
        oldest_s = time.monotonic() - AUTHENTICATION_TIMEOUT_S
        for client in list(self._clients):
            if not client.nonce and client.received_s < oldest_s:
                client.close()
        self._is_full = False
        self._listen()

    def status_json(self, *, reloads: bool = False) -> str:
        """Return the JSON for a probe response: supervisord's boot ID and the agent's status."""
        agent, why = self._agent()
        status: dict[str, Any] = {
            "boot": self._boot,
            "agent": agent,
            "why": why[:WHY_CHARACTERS_MAX],
        }
        if ended := self._ended():
            status["ended"] = list(map(_public_json, ended))
        return json.dumps({**status, "reloads": True} if reloads else status)

    def enforce_limits(self) -> None:
        """Close the longest idle connection in each authentication stage that has too many."""
        peers = [client for client in self._clients if client.nonce]
        challenged = [client for client in self._clients if client.challenge and not client.nonce]
        unknown = [client for client in self._clients if not client.challenge]
        for clients, limit in (
            (peers, PEERS_MAX),
            (challenged, CHALLENGED_MAX),
            (unknown, UNAUTHENTICATED_MAX),
        ):
            if len(clients) > limit:
                min(clients, key=lambda client: client.received_s).close()

    def forget(self, client: ProbeClient) -> None:
        """Unregister a connection that is being closed."""
        if self._socket_map is not None:
            self._socket_map.pop(client.fd, None)
        self._clients.remove(client)

    # supervisord's loop calls the following methods.

    def readable(self) -> bool:
        return self._sock is not None and not self._is_full

    def handle_read_event(self) -> None:
        try:
            self._accept()
        except Exception:
            self.handle_error()

    def handle_error(self) -> None:
        self.reporter.report("ProbePort")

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
                self.reporter.log("warn", f"{problem}; retrying every 5 s")
            self.problem = problem
            return

        self.problem = ""
        self._socket_map[self._sock.fileno()] = self

    def _stop_listening(self) -> None:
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
            # The socket stays readable, so stop polling it until the next call of `poll`.
            self._is_full = error.errno in FULL_ERRNOS
            return

        sock.setblocking(False)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_S)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, KEEPALIVE_S // 3)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3)

        client = ProbeClient(self, sock)
        self._clients.append(client)
        assert self._socket_map is not None, "the port is open only while it has a socket map"
        self._socket_map[client.fd] = client
        client.handle_read_event()  # a peer's first request has usually arrived already
        self.enforce_limits()


def listening(host: str, port: int) -> socket.socket:
    """Return a non-blocking, listening TCP socket.

    Args:
        host: an IP address, or '*' for all IPv4 and IPv6 addresses.

    Raises:
        OSError: the port is in use, or the host does not have this address at the moment.
    """
    both = host == "*" and socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if both or ":" in host else socket.AF_INET
    sock = socket.socket(family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, int(not both))
        sock.bind(("" if host == "*" else host, port))
        sock.listen(UNAUTHENTICATED_MAX)
    except OSError:
        sock.close()
        raise
    return sock
