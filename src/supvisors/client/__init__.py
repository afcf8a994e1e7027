"""Python clients for the events that Supvisors publishes.

`connect` returns an asyncio stream of events. `supvisors.client.subscriber` has the thread-based
client that the event interface specification defines, and `supvisors.client.commands` sends
commands to the cluster. A malformed message never stops a client.

See docs/python-client.md for examples.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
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

#: The module that defines each public name. It is imported on first use, because every subcommand
#: of the command line imports this package, and most of them need neither asyncio nor ZeroMQ.
_MODULES: Final = {
    "Cluster": "supvisors.wire.sync.cluster",
    "Curve": "supvisors.client.eventsocket",
    "Event": "supvisors.wire.sync.outputs",
    "EventStream": "supvisors.client.stream",
    "Gap": "supvisors.wire.sync.outputs",
    "Missed": "supvisors.wire.sync.outputs",
    "Status": "supvisors.wire.sync.outputs",
    "Vanished": "supvisors.wire.sync.outputs",
    "connect": "supvisors.client.stream",
}

if not TYPE_CHECKING:  # a type checker would otherwise accept any attribute of this package

    def __getattr__(name: str) -> object:
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(_MODULES[name]), name)

    def __dir__() -> list[str]:
        return sorted({*globals(), *_MODULES})
