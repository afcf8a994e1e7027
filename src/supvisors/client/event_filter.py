"""Selects the notifications that a client passes to its user.

The filter does not affect the client's copy of the cluster state. A report of lost messages passes
the filter whenever a selected message could have been among them.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from supvisors.domain.model import (
    AddressStatus,
    AlarmStatus,
    ApplicationStatus,
    HealthStatus,
    ProcessEvent,
    ProcessStatus,
    namespec,
)
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire import HEADERS
from supvisors.wire.sync.outputs import (
    Current,
    Event,
    Gap,
    Joined,
    Lost,
    Missed,
    Notification,
    Stale,
    Status,
    Vanished,
)


@dataclass(frozen=True, slots=True)
class _About:
    """The application, process and hosts that a notification refers to, where it has any."""

    application: str = ""
    process: str = ""
    addresses: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class EventFilter:
    """The criteria that a notification must meet. None accepts any value.

    If applications are selected, a notification that refers to no application is rejected. The same
    applies to processes and hosts. A process status refers to the hosts on which the process runs,
    and a process event or health status to the host on which it occurred.

    Attributes:
        headers: the message types. A removal has the header of the removed object.
        applications: application names.
        processes: namespecs (`group:name`), or `group:*` for all processes of an application.
        addresses: host names.
    """

    headers: frozenset[str] = frozenset(HEADERS)
    applications: frozenset[str] | None = None
    processes: frozenset[str] | None = None
    addresses: frozenset[str] | None = None

    def matches(self, notification: Notification) -> bool:
        """Return whether a notification meets the criteria."""
        match notification:
            case Joined() | Stale() | Current():
                return True
            case Gap(header):
                return header in self.headers or header not in HEADERS
            case Missed(address):
                is_ours = self.addresses is None or address in self.addresses
                return is_ours and PROCESS_EVENT_HEADER in self.headers
        if _header_of(notification) not in self.headers:
            return False
        about = _about(notification)
        return (
            (self.applications is None or about.application in self.applications)
            and (self.processes is None or _is_one_of(about, self.processes))
            and (self.addresses is None or not self.addresses.isdisjoint(about.addresses))
        )


def as_set(names: str | Collection[str] | None) -> frozenset[str] | None:
    """Convert one name or several names to a set, and return None unchanged."""
    if names is None:
        return None
    return frozenset([names] if isinstance(names, str) else names)


def _header_of(notification: Status | Event | Lost | Vanished) -> str:
    if isinstance(notification, Vanished):
        return "process" if notification.process else "application"
    return notification.header


def _is_one_of(about: _About, processes: Collection[str]) -> bool:
    if not about.process:
        return False
    names = (namespec(about.application, name) for name in (about.process, "*"))
    return any(name in processes for name in names)


def _about(notification: Status | Event | Lost | Vanished) -> _About:
    if isinstance(notification, Vanished):
        return _About(notification.application, notification.process)
    match notification.body:
        case AddressStatus(name):
            return _About(addresses=(name,))
        case ApplicationStatus(application) | AlarmStatus(application):
            return _About(application)
        case ProcessStatus(application, process, addresses=addresses):
            return _About(application, process, addresses)
        case ProcessEvent(application, process, address=address) | HealthStatus(
            application, process, address
        ):
            return _About(application, process, (address,))
    return _About()
