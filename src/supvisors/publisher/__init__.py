"""The event port, which publishes statuses and events to clients in both dialects.

The unencrypted port listens only on 127.0.0.1. Publishing never blocks. A client of dialect 1 never
receives messages of dialect 2, and frames are built only for topics that have subscribers.
"""

from supvisors.publisher.client_auth import ClientAuth
from supvisors.publisher.curve_port import CurvePort
from supvisors.publisher.port import HOST, EventPort, EventPortInUseError, Port
from supvisors.publisher.publisher import Publisher

__all__ = [
    "HOST",
    "ClientAuth",
    "CurvePort",
    "EventPort",
    "EventPortInUseError",
    "Port",
    "Publisher",
]
