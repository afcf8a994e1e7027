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
    Body,
    HealthStatus,
    ProcessEvent,
    ProcessStatus,
    filter_names,
    namespec,
)
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire import HEADERS
from supvisors.wire.sync.cluster import Cluster
from supvisors.wire.sync.outputs import (
    Current,
    Gap,
    Joined,
    Missed,
    Notification,
    ProcessRecord,
    Stale,
    Status,
    Vanished,
)


class LastHosts:
    """Remembers where each process ran last, so that a filter for a host can report its departure.

    The status of a stopped process has no address. Without this, a reader that has selected one
    host would show the process as RUNNING there for ever.
    """

    def __init__(self) -> None:
        self._hosts: dict[tuple[str, str], tuple[str, ...]] = {}

    def record(self, body: Body) -> tuple[str, ...]:
        """Record a status. For a process, return the hosts on which it ran last before that."""
        if not isinstance(body, ProcessStatus):
            return ()
        key = body.application_name, body.process_name
        before = self._hosts.get(key, ())
        if body.addresses:
            self._hosts[key] = body.addresses
        return before

    def record_all(self, cluster: Cluster) -> None:
        """Record the statuses of a first snapshot, which produces no notifications."""
        for status in cluster.processes.values():
            self.record(status)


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
    applies to processes and hosts. A process status refers to the hosts on which the process runs
    or ran last, and a process event or health status to the host on which it occurred.

    Attributes:
        headers: the message types. A removal has the header of the removed object.
        applications: application names.
        processes: `group:name`, `group:*`, or only the name of a group or a process.
        addresses: host names.
    """

    headers: frozenset[str] = frozenset(HEADERS)
    applications: frozenset[str] | None = None
    processes: frozenset[str] | None = None
    addresses: frozenset[str] | None = None

    def matches(self, notification: Notification, last_hosts: Collection[str] = ()) -> bool:
        """Return whether a notification meets the criteria. See `LastHosts` for `last_hosts`."""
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
            and self._matches_hosts(notification, (*about.addresses, *last_hosts))
        )

    def _matches_hosts(self, notification: Notification, hosts: Collection[str]) -> bool:
        # The removal of a process names no host, and it may have run on a selected one.
        if self.addresses is None or (isinstance(notification, Vanished) and notification.process):
            return True
        return not self.addresses.isdisjoint(hosts)


def as_set(names: str | Collection[str] | None) -> frozenset[str] | None:
    """Convert one name or several names to a set, and return None unchanged."""
    if names is None:
        return None
    return frozenset([names] if isinstance(names, str) else names)


def _header_of(notification: Status | ProcessRecord | Vanished) -> str:
    if isinstance(notification, Vanished):
        return "process" if notification.process else "application"
    return notification.header


def _is_one_of(about: _About, processes: Collection[str]) -> bool:
    if not about.process:
        return False
    return not filter_names(namespec(about.application, about.process)).isdisjoint(processes)


def _about(notification: Status | ProcessRecord | Vanished) -> _About:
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
