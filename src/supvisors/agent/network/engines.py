"""Creates the bus engine, which carries the messages between hosts over ZeroMQ or NATS.

The NATS library is an optional dependency, so it is imported only in NATS mode.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import zmq

from supvisors.bus import Interest, LocalAgent
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.engine import Engine, EventStore
from supvisors.bus.zmq.engine import ZmqEngine
from supvisors.config import AddressEntry, Settings
from supvisors.daemon.log import Log
from supvisors.domain.model import Topology
from supvisors.keys import Keys, KeyStore

if TYPE_CHECKING:
    from supvisors.bus.nats.client import NatsOptions


def interest_of(settings: Settings) -> Interest:
    """Return which messages this agent subscribes to, according to its role."""
    if settings.topology is Topology.MESH:
        return Interest.ALL
    return Interest.MEMBER if settings.is_member else Interest.DIRECTOR


def make_engine(
    settings: Settings, context: zmq.Context[Any], keys: Keys | None, agent: LocalAgent, log: Log
) -> tuple[Engine, EventStore | None]:
    """Return the ZeroMQ or NATS transport to the other hosts, and the NATS event stream or None.

    Args:
        keys: the keys for ZeroMQ, or None for unencrypted traffic, which is limited to loopback.

    Raises:
        BusPortInUseError: another process listens on `internal_port`.
    """
    peers = [entry for entry in settings.known if entry != settings.local]
    if settings.topology is not Topology.NATS:
        store = (keys, KeyStore(settings.state_dir)) if keys and settings.state_dir else None
        own = _endpoint(settings.local)
        others = [_endpoint(entry) for entry in peers]
        return ZmqEngine(context, own, others, store, agent, log, settings.tick_period_s), None
    from supvisors.bus.nats.engine import NatsEngine

    options = nats_options(settings)
    names = [entry.name for entry in peers]
    engine = NatsEngine(options, settings.local.name, names, settings.directors, agent, log)
    return engine, engine.events


def nats_options(settings: Settings) -> NatsOptions:
    """Return the options of a connection to the NATS servers."""
    from supvisors.bus.nats.client import NatsOptions

    return NatsOptions(
        settings.servers,
        settings.cluster_name,
        settings.cluster_credentials,
        settings.cluster_cert,
        settings.cluster_key,
        settings.cluster_ca,
        settings.tick_period_s * settings.inactivity_ticks,
    )


def _endpoint(entry: AddressEntry) -> Endpoint:
    assert entry.port is not None, f"settings leave {entry} without a port"
    return Endpoint(entry.name, entry.host, entry.port)
