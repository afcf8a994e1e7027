"""Deletes the records of programs that have been removed from every host.

The master deletes them from the table, and the other directors follow the table. A member has no
table, so it drops its own copies. See docs/internals/reconciler.md.
"""

from __future__ import annotations

from collections.abc import Container, Iterable
from dataclasses import replace
from typing import Final

from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.protocol.records import (
    ApplicationRecord,
    Assignment,
    ClusterRecord,
    Deletion,
    DesiredState,
    Key,
    ReleaseMark,
    TableRecord,
    is_pattern_scope,
)
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared
from supvisors.domain.model import application_of

#: How long a program must be missing before its records are deleted. An update takes seconds.
MISSING_S: Final = 120.0
#: The time between two searches, each of which reads the whole table.
PERIOD_S: Final = 15.0

#: The records whose key names a program or an application. That of a deployment has its number.
_OF_PROGRAMS: Final = (DesiredState, Assignment, ApplicationRecord, ReleaseMark)


class Cleanup:
    """Finds the records whose program or application is missing, and deletes them after a time."""

    def __init__(self, shared: Shared, table: Table, desired: DesiredStates) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._table = table
        self._desired = desired
        self._due_s = 0.0
        #: For how long each name has been missing, together with the host of a replica or ''.
        self._missing_s: dict[tuple[str, str], float] = {}

    def note_listed(self, namespec: str, host: str) -> None:
        """Restart the timeouts of a program that a host has added or removed."""
        for scope in (namespec, host), (namespec, ""), (namespec.partition(":")[0], ""):
            self._missing_s.pop(scope, None)

    def postpone(self) -> None:
        """Do not count the current period, because it is not known which programs hosts have."""
        self._due_s = self._clock.now + PERIOD_S

    def is_due(self) -> bool:
        """Return whether it is time for a search, and if so schedule the next one."""
        if self._clock.now < self._due_s:
            return False
        self.postpone()
        return True

    def clean_table(self) -> None:
        """As the master to which every host reports, delete the expired records."""
        table = self._table
        cluster = table.get(ClusterRecord().key)
        assert isinstance(cluster, ClusterRecord), "a master writes it when it takes over"
        deleted_at = cluster.deleted_at

        present = set(self._processes.applications)
        # The rules expect an application that they name to return, so its stops must hold.
        awaited = set(self._processes.rules.applications) - present

        named = (record for record in table if isinstance(record, _OF_PROGRAMS))
        keys = (record.key for record in named if not _is_needed(record, present))
        for key in self._expired(keys, awaited, MISSING_S):
            record = table.get(key)
            if isinstance(record, DesiredState):
                deleted_at = max(deleted_at, record.timestamp)
            table.write(Deletion(key))

        if deleted_at != cluster.deleted_at:
            table.write(replace(cluster, deleted_at=deleted_at))

    def clean_member(self) -> None:
        """As a member, drop the expired records.

        This must precede the master's deletion, or a stop would outlast it here. It loses nothing,
        because a member fetches the records of each program that it adds.
        """
        for key in self._expired((record.key for record in self._desired), (), MISSING_S / 2):
            self._desired.delete(key)

    def _expired(self, keys: Iterable[Key], awaited: Container[str], timeout_s: float) -> list[Key]:
        present = set(self._processes.applications)
        missing = [
            (kind, name, host)
            for kind, name, host in keys
            if name and name not in present and not is_pattern_scope(name)
            if application_of(name) not in awaited and not self._is_listed(name, host)
        ]
        before = self._missing_s
        self._missing_s = {key[1:]: before.get(key[1:], -PERIOD_S) + PERIOD_S for key in missing}
        return [key for key in missing if self._missing_s[key[1:]] >= timeout_s]

    def _is_listed(self, name: str, host: str) -> bool:
        """Return whether a host has a program; for the host '', whether any has it."""
        process = self._processes.find(name) if ":" in name else None
        return process is not None and (not host or self._addresses.get(host) in process.infos)


def _is_needed(record: TableRecord, applications: Container[str]) -> bool:
    """Return whether a record has a live run, or a failure that keeps an application stopped."""
    if not isinstance(record, Assignment):
        return False
    is_halting = record.halted_at and application_of(record.namespec) in applications
    return bool(is_halting) or any(run.is_alive for run in (record.run, *record.others))
