"""Python clients for the events that Supvisors publishes.

`connect` returns an asyncio stream of events. `supvisors.client.subscriber` has the thread-based
client that the event interface specification defines, and `supvisors.client.commands` sends
commands to the cluster. A malformed message never stops a client.

See docs/client-libraries.md for examples.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from supvisors.client.eventsocket import Curve
    from supvisors.client.stream import EventStream, StreamEvent, connect
    from supvisors.domain.model import (
        AddressState,
        AddressStatus,
        AlarmState,
        AlarmStatus,
        ApplicationState,
        ApplicationStatus,
        Body,
        CauseCode,
        HealthState,
        HealthStatus,
        ProcessEvent,
        ProcessFacts,
        ProcessState,
        ProcessStatus,
        SupvisorsState,
        SupvisorsStatus,
    )
    from supvisors.wire.sync.cluster import Cluster
    from supvisors.wire.sync.outputs import (
        Current,
        Event,
        Gap,
        Lost,
        Missed,
        Stale,
        Status,
        Survived,
        Vanished,
    )
    from supvisors.wire.sync.watermarks import CursorError

__all__ = [
    "AddressState",
    "AddressStatus",
    "AlarmState",
    "AlarmStatus",
    "ApplicationState",
    "ApplicationStatus",
    "Body",
    "CauseCode",
    "Cluster",
    "Current",
    "CursorError",
    "Curve",
    "Event",
    "EventStream",
    "Gap",
    "HealthState",
    "HealthStatus",
    "Lost",
    "Missed",
    "ProcessEvent",
    "ProcessFacts",
    "ProcessState",
    "ProcessStatus",
    "Stale",
    "Status",
    "StreamEvent",
    "SupvisorsState",
    "SupvisorsStatus",
    "Survived",
    "Vanished",
    "connect",
]

#: The modules that define the public names. They are imported on first use, because every
#: subcommand of the command line imports this package, and most need neither asyncio nor ZeroMQ.
_MODULES: Final = (
    "supvisors.domain.model",
    "supvisors.wire.sync.outputs",
    "supvisors.wire.sync.watermarks",
    "supvisors.wire.sync.cluster",
    "supvisors.client.eventsocket",
    "supvisors.client.stream",
)

if not TYPE_CHECKING:  # a type checker would otherwise accept any attribute of this package

    def __getattr__(name: str) -> object:
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        modules = map(import_module, _MODULES)
        return next(getattr(module, name) for module in modules if hasattr(module, name))

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})
