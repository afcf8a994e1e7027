"""What programs import to hear a Supvisors system.

Holds: `subscriber.py`, the thread that the specification of the event interface names (section
"Python Client"); `stream.py`, the asyncio client; `eventsocket.py`, the socket behind them;
`sync_session.py`, which repairs what they missed.
Must not touch: the agent's insides; only `wire`, `model`, `utils` and pyzmq.
Invariants: nothing that a publisher sends ends a client.
Tests: tests/client/. For users: docs/python-client.md.
"""

from supvisors.client.eventsocket import Curve
from supvisors.client.stream import EventStream, connect
from supvisors.wire.sync.cluster import Cluster
from supvisors.wire.sync.outputs import Event, Gap, Missed, Status, Vanished

__all__ = [
    "Cluster",
    "Curve",
    "Event",
    "EventStream",
    "Gap",
    "Missed",
    "Status",
    "Vanished",
    "connect",
]
