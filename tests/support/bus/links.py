"""A ZeroMQ link to one peer, with fake authentication."""

from __future__ import annotations

from typing import Any

import zmq

from supvisors.bus.codec import HeartbeatEnvelope
from supvisors.bus.endpoint import Endpoint, Resolver
from supvisors.bus.zmq.peer_link import LocalLinkConfig, PeerLink
from supvisors.core.protocol.messages import Heartbeat
from supvisors.domain.model import SupvisorsState
from tests.support.bus.drivers import CODEC, MeshDriver

TICK = CODEC.encode(HeartbeatEnvelope("b1", 0, 0, Heartbeat(1, SupvisorsState.OPERATION)))


class Open:
    """A fake `SocketSecurity` that attributes every message to one name and records its calls."""

    def __init__(self, name: str | None = None) -> None:
        self.name = name
        self.clients: list[str] = []
        self.servers = 0

    def server(self, _socket: Any) -> None:
        self.servers += 1

    def client(self, _socket: Any, peer: str, _anew: Any = None) -> None:
        self.clients.append(peer)

    def revive(self, _socket: Any) -> None:
        pass

    def sender(self, _frame: zmq.Frame) -> str | None:
        return self.name


class Linked:
    """A link to beta with a short silence timeout."""

    def __init__(self, driver: MeshDriver, *ips: str) -> None:
        self.received: list[bytes] = []
        self._driver = driver
        self._ips = ips
        driver.run(self._make)

    def _make(self) -> None:
        peer = Endpoint("beta", "beta.example.org", self._driver.ends["beta"].port)
        names = Resolver(lambda _host: self._ips)
        local = LocalLinkConfig(self._driver.context, self._driver.ends["alpha"], Open())
        self.link = PeerLink(local, peer, names, self._hear, self._hear, self._driver.log, 0.3)
        self.link.open()

    def _hear(self, _name: str, data: bytes) -> None:
        self.received.append(data)
