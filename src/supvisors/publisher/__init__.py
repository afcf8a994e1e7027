"""The event port: bodies to clients, in both dialects.

Invariants: in the clear it listens on 127.0.0.1 alone; it never blocks; a client of dialect 1
sees nothing of dialect 2; nothing is encoded that nobody wants.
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
