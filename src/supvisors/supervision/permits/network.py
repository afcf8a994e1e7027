"""The UDP sockets of the permit guard."""

from __future__ import annotations

import socket
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

from supvisors.supervision.permits.messages import (
    DATAGRAM_BYTES_MAX,
    Answer,
    Farewell,
    Message,
    Request,
    decode,
    encode,
)

#: A flood must not keep the guard from its deadline.
_DATAGRAMS_AT_ONCE: Final = 64


@dataclass(frozen=True)
class Endpoints:
    """Where the guards listen, as the agent has found out.

    Attributes:
        secret: of this host's liveness probe.
        host, port: this guard's own address. The host is '*' for all interfaces.
        directors: the IP addresses and ports at which each may be.
    """

    secret: str = field(default="", repr=False)
    host: str = "*"
    port: int = 0
    directors: Mapping[str, Sequence[tuple[str, int]]] = field(default_factory=dict)


class Network:
    """Sends and receives the messages of one guard. No method blocks or raises `OSError`.

    Requests leave from other sockets than the one that serves the other hosts. Their answers
    therefore arrive even if that port is flooded, or is taken by another program.

    It also relays between another host and a director whose link is broken.

    Attributes:
        problem: why the guard cannot listen on its port, or ''.
    """

    def __init__(self) -> None:
        self.problem = ""
        self._endpoints = Endpoints()
        self._secrets: Mapping[str, str] = {}
        self._server: socket.socket | None = None
        self._clients: dict[int, socket.socket] = {}
        #: By host, the source of its latest request that was answered.
        self._sources: dict[str, Any] = {}

    @property
    def sockets(self) -> list[socket.socket]:
        return [*self._clients.values(), *filter(None, [self._server])]

    def configure(self, endpoints: Endpoints, secrets: Mapping[str, str]) -> None:
        before = self._endpoints
        if self._server and (endpoints.host, endpoints.port) != (before.host, before.port):
            self._server.close()
            self._server = None
        self._endpoints = endpoints
        self._secrets = secrets
        self.listen()

    def listen(self) -> None:
        """Open the port if other hosts need it. An earlier guard may hold it for a moment."""
        self.problem = ""
        if self._server is None and self._secrets:
            try:
                self._server = _bound(self._endpoints.host, self._endpoints.port)
            except OSError as error:
                self.problem = f"UDP port {self._endpoints.port}: {error.strerror or error}"

    def ask(self, request: Request) -> None:
        self._send(encode(request, self._endpoints.secret), request.relay or request.director)

    def _send(self, datagram: bytes, director: str) -> None:
        for ip, port in self._endpoints.directors.get(director, ()):
            family = socket.AF_INET6 if ":" in ip else socket.AF_INET
            with suppress(OSError):
                if family not in self._clients:
                    self._clients[family] = _datagram_socket(family)
                self._clients[family].sendto(datagram, (ip, port))

    def reply(self, message: Answer | Farewell, source: Any = None) -> None:
        """Send a message to the source of a request, or to that of the host's latest one."""
        if source is not None:
            self._sources[message.host] = source
        if self._server and message.host in self._sources and message.host in self._secrets:
            datagram = encode(message, self._secrets[message.host])
            with suppress(OSError):
                self._server.sendto(datagram, self._sources[message.host])

    def receive(self, sock: socket.socket) -> Iterator[tuple[Message, Any]]:
        """Yield the authentic messages for this guard in one of `sockets`, with their sources."""
        is_server = sock is self._server
        own_secret = None if is_server else self._endpoints.secret
        for _ in range(_DATAGRAMS_AT_ONCE):
            try:
                datagram, source = sock.recvfrom(DATAGRAM_BYTES_MAX)
            except OSError:
                return
            message = decode(datagram, lambda host: self._secrets.get(host, own_secret))
            if message is None or isinstance(message, Request) != is_server:
                continue

            # A host asks another director through this one. The copy is never relayed again.
            if isinstance(message, Request) and message.relay:
                relayed = encode(message._replace(relay=""), self._secrets[message.host])
                self._send(relayed, message.director)

            # A request for this director, or a response or farewell for this host.
            elif is_server or message.host not in self._secrets:
                yield message, source

            # That other director responds. A marked response has come here by a wrong address.
            elif isinstance(message, Answer) and not message.is_relayed:
                self.reply(message._replace(is_relayed=True))


def _datagram_socket(family: int) -> socket.socket:
    return socket.socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)


def _bound(host: str, port: int) -> socket.socket:
    if host == "*":
        host = "::" if socket.has_dualstack_ipv6() else "0.0.0.0"
    sock = _datagram_socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
    try:
        if host == "::":
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        sock.bind((host, port))
    except OSError:
        sock.close()
        raise
    return sock
