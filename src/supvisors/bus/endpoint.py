"""The network endpoints of agents, and the resolution of their host names.

A name lookup never blocks the event loop and never delays the exit of the process.
"""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import threading
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

#: The request port is `internal_port` + 2, because the default `event_port` lies between them.
REQUEST_PORT_OFFSET: Final = 2
#: The offset of the port on which a director listens while it has open invitations.
INVITATION_PORT_OFFSET: Final = 3
#: The limit of concurrent lookups. Each can take many seconds if a name server does not respond.
LOOKUPS_MAX: Final = 8

Lookup = Callable[[str], Sequence[str]]


@dataclass(frozen=True, slots=True)
class Endpoint:
    """The host and port on which an agent listens.

    Attributes:
        name: the agent's address, which is its name in the cluster.
        host: a host name or IP address, without brackets.
        port: its `internal_port`, on which it publishes heartbeats and records.
    """

    name: str
    host: str
    port: int

    @property
    def request_port(self) -> int:
        """The port on which the agent receives requests."""
        return self.port + REQUEST_PORT_OFFSET

    @property
    def is_loopback(self) -> bool:
        """Whether `host` is a loopback address or `localhost`. Names are not resolved."""
        ip = literal(self.host)
        return ip is not None and ipaddress.ip_address(ip).is_loopback

    @property
    def bind_host(self) -> str:
        """The IP address to bind, or `*` for all interfaces if `host` is a name."""
        return literal(self.host) or "*"


def literal(host: str) -> str | None:
    """Return `host` as an IP address, or None if it is a name that must be resolved."""
    if host == "localhost":
        return "127.0.0.1"
    try:
        return str(ipaddress.ip_address(host))
    except ValueError:
        return None


def url(host: str, port: int) -> str:
    """Return the ZeroMQ URL of a TCP endpoint."""
    return f"tcp://[{host}]:{port}" if ":" in host else f"tcp://{host}:{port}"


def system_lookup(host: str) -> Sequence[str]:
    """Return the IP addresses of a host, the preferred one first.

    Raises:
        OSError: the name does not resolve, or no name server responds.
    """
    found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    return list(dict.fromkeys(str(entry[4][0]) for entry in found))


class Resolver:
    """Resolves host names in threads, a few at a time.

    It uses daemon threads, because an executor would delay the exit of the process until a slow
    name server responds.
    """

    def __init__(self, lookup: Lookup = system_lookup) -> None:
        self._lookup = lookup
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[tuple[str, Callable[[Sequence[str] | OSError], None]]] = deque()
        self._running = 0

    def find(self, host: str, found: Callable[[Sequence[str] | OSError], None]) -> None:
        """Call `found` on the event loop with the IP addresses of `host`, or with the error."""
        ip = literal(host)
        if ip is not None:
            self._loop.call_soon(found, [ip])
        else:
            self._waiting.append((host, found))
            self._next()

    def _next(self) -> None:
        if self._waiting and self._running < LOOKUPS_MAX:
            self._running += 1
            host, found = self._waiting.popleft()
            try:
                threading.Thread(target=self._run, args=(host, found), daemon=True).start()
            except RuntimeError as error:  # this host is at its task limit
                self._loop.call_soon(self._done, found, OSError(str(error)))

    def _run(self, host: str, found: Callable[[Sequence[str] | OSError], None]) -> None:
        try:
            result: Sequence[str] | OSError = self._lookup(host)
        except OSError as error:
            result = error
        except UnicodeError as error:  # a label that is empty or too long
            result = OSError(str(error))
        try:
            self._loop.call_soon_threadsafe(self._done, found, result)
        except RuntimeError:  # the event loop has been closed, so the result is not needed
            pass

    def _done(
        self,
        found: Callable[[Sequence[str] | OSError], None],
        result: Sequence[str] | OSError,
    ) -> None:
        self._running -= 1
        found(result)
        self._next()
