"""Keeps the programs of two groups from holding the same floating address.

Two groups have the same address while a rename has not reached every host, or after a section was
copied. The address stays with the program that has it, and the other waits until it is released.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from supvisors.core.protocol.records import Assignment, slot_key
from supvisors.core.reconciler.model import Slot
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared


class FloatingAddresses:
    """An index of the programs that any host has defined with a floating address."""

    def __init__(self, shared: Shared, table: Table) -> None:
        self._processes = shared.processes
        self._table = table
        self._programs_by_ip: defaultdict[str, set[str]] = defaultdict(set)
        self._ips_by_program: dict[str, set[str]] = {}

    def note_listed(self, namespec: str, host: str) -> None:
        """Add the address of a program that a host has added or changed, if it has one."""
        if ip := self._ip_at(namespec, host):
            self._programs_by_ip[ip].add(namespec)
            self._ips_by_program.setdefault(namespec, set()).add(ip)

    def current(self) -> dict[str, str]:
        """Return the address of each program, as configured on the host where it runs."""
        found = {}
        for namespec in self._ips_by_program:
            process = self._processes.find(namespec)
            if process is None:
                continue

            for host in process.alive or process.infos:
                if ip := self._ip_at(namespec, host.name):
                    found[namespec] = ip
                    break
        return found

    def rivals(self, namespec: str) -> Iterator[tuple[str, str]]:
        """Yield each address of a program, with each program of another group that has had it."""
        group = namespec.partition(":")[0]
        for ip in sorted(self._ips_by_program.get(namespec, ())):
            for other in sorted(self._programs_by_ip[ip]):
                if other.partition(":")[0] != group:
                    yield ip, other

    def contested(self) -> list[str]:
        """Return the programs that have a rival."""
        return sorted(name for name in self._ips_by_program if any(self.rivals(name)))

    def holder(self, slot: Slot) -> str:
        """Return the program of another group that has the address of an idle program, or ''."""
        if slot.namespec not in self._ips_by_program or slot.live_runs:
            return ""

        for ip, other in self.rivals(slot.namespec):
            is_needed = any(self._ip_at(slot.namespec, host) == ip for host in slot.candidates)
            if is_needed and self._holds(other, ip):
                return other
        return ""

    def _holds(self, namespec: str, ip: str) -> bool:
        # A rename has removed the rules of the old group, so its assignment is no longer updated.
        if not self._processes.rules.is_managed(namespec.partition(":")[0]):
            process = self._processes.find(namespec)
            hosts = process.alive if process is not None else []
            return any(self._ip_at(namespec, host.name) == ip for host in hosts)

        assignment = self._table.get(slot_key(namespec))
        if not isinstance(assignment, Assignment):
            return False

        # A paused program keeps its address even if its host is declared lost.
        known = (assignment.run, *assignment.others)
        runs = (
            run for run in known if run.is_alive or (run.is_fence_suspended and run.is_presumed)
        )

        # A host that is known only from the table has no details of the section.
        return any(self._ip_at(namespec, run.address) in (ip, "") for run in runs)

    def _ip_at(self, namespec: str, host: str) -> str:
        info = self._processes.info_at(namespec, host)
        return info.floating_ip if info is not None else ""
