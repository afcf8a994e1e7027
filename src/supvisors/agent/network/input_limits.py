"""Limits the memory that incoming data may use on each kind of ZeroMQ connection of the agent."""

from __future__ import annotations

import functools
from typing import Final

from supvisors.bus.endpoint import INVITATION_PORT_OFFSET, Endpoint
from supvisors.bus.zmq.connection_guard import CONNECTIONS_BASE, CONNECTIONS_PER_PEER
from supvisors.config import Settings
from supvisors.daemon.receive_guard import InputLimit
from supvisors.domain.model import Topology
from supvisors.publisher import HOST

PEER: Final = InputLimit("the links to other hosts", is_outgoing=True)
INVITATION: Final = InputLimit("the invitation port", 64 * 1024, connections_max=128)
EVENT_CLIENT: Final = InputLimit("the event port of event_host", 64 * 1024, 1024, 512)
#: A peer sends one short subscription, which libzmq stores and never delivers.
SUBSCRIPTION_BYTES_MAX: Final = 2048


@functools.cache
def _bus_limits(peer_count: int) -> tuple[InputLimit, InputLimit]:
    """Return the limits of the broadcast port and of the request port."""
    count = 2 * (CONNECTIONS_BASE + CONNECTIONS_PER_PEER * peer_count)
    return (
        InputLimit("internal_port", SUBSCRIPTION_BYTES_MAX, connections_max=count),
        InputLimit("internal_port + 2", connections_max=count),
    )


def input_limit(settings: Settings, host: str, port: int, remote_port: int) -> InputLimit | None:
    """Return the limit on incoming data for a connection, or None if no limit applies.

    `host` and `port` are the local end of the connection.
    """
    own = Endpoint(settings.local.name, settings.local.host, settings.internal_port)
    if port == settings.event_port:
        return EVENT_CLIENT if host != HOST else None
    if port == own.port + INVITATION_PORT_OFFSET:
        return INVITATION
    if settings.topology is Topology.NATS:
        return None
    if port in (own.port, own.request_port):
        broadcasts, requests = _bus_limits(len(settings.known))
        return broadcasts if port == own.port else requests
    ports = (remote_port, remote_port - (own.request_port - own.port))
    return PEER if any(entry.port in ports for entry in settings.known) else None
