"""Python clients for the events that Supvisors publishes.

`connect` returns an asyncio stream of events. `supvisors.client.subscriber` has the thread-based
client that the event interface specification defines, and `supvisors.client.commands` sends
commands to the cluster. A malformed message never stops a client.

See docs/python-client.md for examples.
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
