"""A client's copy of the cluster state: the latest status of each host, application and process."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import TypeVar

from supvisors.domain.model import (
    AddressStatus,
    AlarmState,
    AlarmStatus,
    ApplicationStatus,
    Body,
    HealthState,
    HealthStatus,
    ProcessEvent,
    ProcessFacts,
    ProcessStatus,
    SupvisorsStatus,
    namespec,
)
from supvisors.wire.dialect2 import Gone

#: Identifies the subject of a status: its type, its application or address, and its process. For a
#: health status, these are its type, the namespec and the address.
Key = tuple[type, str, str]


def key_of(body: Body) -> Key:
    """Return a key that identifies the host, application or process that a status describes."""
    match body:
        case AddressStatus():
            return AddressStatus, body.address_name, ""
        case ApplicationStatus() | AlarmStatus():
            return type(body), body.application_name, ""
        case ProcessStatus():
            return ProcessStatus, body.application_name, body.process_name
        case HealthStatus():
            return HealthStatus, body.namespec, body.address
    return type(body), "", ""


class Cluster:
    """The latest statuses that the publisher has sent.

    Attributes:
        supvisors: the state of the cluster. It is None before the first snapshot, and if that
            header was not requested.
        addresses: statuses by host name.
        applications: statuses by name.
        processes: statuses by namespec (`group:name`).
        facts: details such as the exit code, by namespec. A process without details has no entry.
        health: the results of health checks, by namespec and then by host. There is no entry for
            the state NONE.
        alarms: the health status of each application that is DEGRADED or DOWN, by name.
    """

    def __init__(self) -> None:
        self.supvisors: SupvisorsStatus | None = None
        self._addresses: dict[str, AddressStatus] = {}
        self._applications: dict[str, ApplicationStatus] = {}
        self._processes: dict[str, ProcessStatus] = {}
        self._facts: dict[str, ProcessFacts] = {}
        self._health: dict[str, dict[str, HealthStatus]] = {}
        self._alarms: dict[str, AlarmStatus] = {}

    @property
    def addresses(self) -> Mapping[str, AddressStatus]:
        return MappingProxyType(self._addresses)

    @property
    def applications(self) -> Mapping[str, ApplicationStatus]:
        return MappingProxyType(self._applications)

    @property
    def processes(self) -> Mapping[str, ProcessStatus]:
        return MappingProxyType(self._processes)

    @property
    def facts(self) -> Mapping[str, ProcessFacts]:
        return MappingProxyType(self._facts)

    @property
    def health(self) -> Mapping[str, Mapping[str, HealthStatus]]:
        return MappingProxyType(self._health)

    @property
    def alarms(self) -> Mapping[str, AlarmStatus]:
        return MappingProxyType(self._alarms)

    def statuses(self) -> Iterator[tuple[Body, ProcessFacts | None]]:
        """Yield (status, details) pairs. Only processes have details, such as their exit code."""
        if self.supvisors is not None:
            yield self.supvisors, None
        for table in (self._addresses, self._applications):
            yield from ((status, None) for status in table.values())
        for name, status in self._processes.items():
            yield status, self._facts.get(name)
        for by_host in self._health.values():
            yield from ((status, None) for status in by_host.values())
        yield from ((status, None) for status in self._alarms.values())

    def apply(self, body: Body, facts: ProcessFacts | None = None) -> bool:
        """Store a status and return whether it changed anything."""
        match body:
            case SupvisorsStatus():
                is_new = body != self.supvisors
                self.supvisors = body
                return is_new
            case AddressStatus():
                return _put(self._addresses, body.address_name, body)
            case ApplicationStatus():
                return _put(self._applications, body.application_name, body)
            case ProcessStatus():
                name = namespec(body.application_name, body.process_name)
                is_new = self._facts.get(name) != facts
                self._facts.pop(name, None)
                if facts is not None:
                    self._facts[name] = facts
                return _put(self._processes, name, body) or is_new
            case HealthStatus():
                return self._apply_health(body)
            case AlarmStatus(name, AlarmState.HEALTHY):
                return self._alarms.pop(name, None) is not None
            case AlarmStatus():
                return _put(self._alarms, body.application_name, body)
            case ProcessEvent():
                return False

    def _apply_health(self, status: HealthStatus) -> bool:
        by_host = self._health.setdefault(status.namespec, {})
        if status.state is not HealthState.NONE:
            return _put(by_host, status.address, status)
        before = by_host.pop(status.address, None)
        if not by_host:
            del self._health[status.namespec]
        return before is not None

    def remove(self, gone: Gone) -> bool:
        """Remove an application or a process, and return whether it was present."""
        if not gone.process:
            return self._applications.pop(gone.application, None) is not None
        name = namespec(gone.application, gone.process)
        self._facts.pop(name, None)
        return self._processes.pop(name, None) is not None

    def forget_addresses_but(self, keys: Iterable[Key]) -> None:
        """Remove the addresses that are not in `keys`."""
        names = {name for kind, name, _ in keys if kind is AddressStatus}
        for name in self._addresses.keys() - names:
            del self._addresses[name]

    def health_missing_in(self, keys: Iterable[Key]) -> list[HealthStatus | AlarmStatus]:
        """Return the stored health statuses and then the alarms that a snapshot lacks, sorted."""
        known = set(keys)
        tables: list[Mapping[str, HealthStatus | AlarmStatus]]
        tables = [*(self._health[name] for name in sorted(self._health)), self._alarms]
        stored = (table[name] for table in tables for name in sorted(table))
        return [status for status in stored if key_of(status) not in known]

    def missing_in(self, keys: Iterable[Key]) -> list[Gone]:
        """Return the stored processes and applications that a new snapshot (`keys`) lacks.

        Processes come first, and each kind is sorted by name.
        """
        known = set(keys)
        processes = [
            Gone(status.application_name, status.process_name)
            for _, status in sorted(self._processes.items())
            if key_of(status) not in known
        ]
        applications = [
            Gone(status.application_name)
            for _, status in sorted(self._applications.items())
            if key_of(status) not in known
        ]
        return processes + applications


_Value = TypeVar("_Value")


def _put(table: dict[str, _Value], name: str, value: _Value) -> bool:
    is_new = table.get(name) != value
    table[name] = value
    return is_new
