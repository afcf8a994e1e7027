"""Adds hosts to a running cluster and removes them (semantics, section 3).

Only the master changes the roster. A new host never deposes the master.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from supvisors.core.cluster.absences import Absences
from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.host_loss import HostLosses
from supvisors.core.cluster.host_names import normalize_name, why_invalid
from supvisors.core.cluster.liveness_probes import LivenessProbes
from supvisors.core.cluster.membership import Membership
from supvisors.core.cluster.roster import ENTRIES_MAX, Roster
from supvisors.core.protocol.messages import FIRST_STAMP, Heartbeat, RosterEntry
from supvisors.core.protocol.outputs import RosterChanged
from supvisors.core.protocol.records import HostRecord, TableRecord
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import AddressSet
from supvisors.domain.model import AddressState

#: The distance between an agent's first and last port.
PORT_SPAN: Final = 4
#: The most removed hosts that one heartbeat names.
NOTIFIED_MAX: Final = 16


def shares_ports(one: RosterEntry, other: RosterEntry) -> bool:
    """Return whether two hosts would listen on the same ports of one machine."""
    return one.host == other.host and abs(one.port - other.port) <= PORT_SPAN


def _why_not_name(name: str, taken: Mapping[str, str]) -> str:
    """Return why a new host cannot have this name, or '' if it can.

    Args:
        taken: the names in use, keyed by their normalized form, so that lookalikes are found.
    """
    similar = taken.get(normalize_name(name), name)
    if similar == name:
        return why_invalid(name)
    return (
        f"the name {name} could be confused with {similar}. Hint: choose a name that differs in "
        "more than case, punctuation, '0' for 'o' or '1' for 'l'"
    )


class Enrolment:
    """Adds hosts to the roster (the cluster's host list) and removes them.

    Attributes:
        rejected: why each host that asked to join during the last tick cannot join, by name.
        notified: the removed hosts, latest last. The master lists them in its heartbeats, so that
            they learn of their removal.
    """

    def __init__(
        self,
        shared: Shared,
        roster: Roster,
        directors: Directors,
        membership: Membership,
        absences: Absences,
        losses: HostLosses,
        probes: LivenessProbes,
    ) -> None:
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._reports = shared.reports
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._publisher = shared.publisher
        self._roster = roster
        self._directors = directors
        self._membership = membership
        self._absences = absences
        self._losses = losses
        self._probes = probes

        #: The endpoints of members that send heartbeats through NATS but are not in the roster.
        self._applicants: dict[str, tuple[str, int]] = {}
        self._moved: dict[str, tuple[str, int]] = {}
        self.rejected: dict[str, str] = {}
        self.notified: tuple[str, ...] = ()

    def load(self, entries: Iterable[RosterEntry]) -> None:
        """Load the cluster's initial host list. Call this before anything is published."""
        for entry in self._roster.merge(entries):
            if entry.removed and (peer := self._addresses.peer(entry.name)) is not None:
                self._addresses.remove(peer)
        for entry in sorted(self._roster.all(), key=lambda entry: entry.stamp):
            self._update_notice(entry)
        self._roster.seal([address.name for address in self._addresses.slots])

    def merge(self, entries: Sequence[RosterEntry]) -> None:
        """Merge newer entries into the cluster's host list, and add or remove those hosts."""
        changed = self._roster.merge(entry for entry in entries if entry.stamp)
        if not changed:
            return
        for entry in changed:
            self._apply(entry)
            self._update_notice(entry)
        self._roster.seal([address.name for address in self._addresses.slots])
        self._absences.recount()
        self._membership.compare_lists()
        self._outbox.emit(RosterChanged(self._roster.all(), tuple(changed)))
        # The bus has now linked these hosts, so the links of fenced ones must be closed again.
        self._membership.apply_fences({entry.name for entry in changed})

    def notify_if_removed(self, name: str) -> None:
        """List a removed host in the master's heartbeats, so that it learns of its removal."""
        entry = self._roster.get(name)
        if entry is not None and name not in self.notified:
            self._update_notice(entry)

    def _update_notice(self, entry: RosterEntry) -> None:
        others = tuple(name for name in self.notified if name != entry.name)
        self.notified = (*others, entry.name)[-NOTIFIED_MAX:] if entry.removed else others

    # --- members that join with a NATS credential ------------------------------------------

    def note_applicant(self, name: str, heartbeat: Heartbeat) -> bool:
        """Queue a new host that sends heartbeats through NATS for admission to the cluster.

        Return False if the host is or was in the roster, or if its heartbeat has no endpoint.
        """
        if self._roster.get(name) is not None or heartbeat.endpoint is None:
            return False
        if len(self._applicants) < ENTRIES_MAX:
            self._applicants[name] = heartbeat.endpoint
        return True

    def note_endpoints(self, hosts: AddressSet) -> None:
        """As the master, note which of these hosts report a new IP address or port.

        An endpoint that an operator has written, in `address_list` or with a key, is kept.
        """
        for peer in self._addresses.of(hosts & self._addresses.others):
            entry = self._roster.get(peer.name)
            endpoint = peer.heartbeat.endpoint if peer.heartbeat is not None else None
            if entry is None or endpoint is None or entry.stamp <= FIRST_STAMP or entry.key:
                continue
            if endpoint != (entry.host, entry.port):
                self._moved[peer.name] = endpoint

    def update_endpoints(self, leads: bool) -> None:
        """As the master, write the hosts' changed IP addresses and ports to the host list."""
        moved = self._moved
        self._moved = {}
        entries = [
            replace(entry, host=host, port=port)
            for name, (host, port) in sorted(moved.items())
            if (entry := self._roster.get(name)) is not None and not entry.removed
        ]
        if leads and entries:
            self._write(entries)

    def admit(self, leads: bool) -> None:
        """As the master, add the hosts that asked to join since the last call to the cluster."""
        applicants = self._applicants
        self._applicants = {}
        new = [name for name in sorted(applicants) if self._roster.get(name) is None]
        taken = self._names_by_normalized() if new else {}
        self.rejected = {}
        for name in new:
            if why_not := _why_not_name(name, taken):
                self.rejected[name] = why_not
            else:
                taken[normalize_name(name)] = name
        new = [name for name in new if name not in self.rejected]
        if leads and new:
            self._write(RosterEntry(name, 0, *applicants[name]) for name in new)

    def admit_from_table(self, records: Iterable[TableRecord]) -> bool:
        """As a new master, add the hosts that only the table has; return whether there were any.

        The table in JetStream can outlive every copy of the roster. The programs of an unlisted
        host would then count as lost.
        """
        entries = [
            RosterEntry(host.address, 0, host.machine.ip or host.address, host.machine.port)
            for host in records
            if isinstance(host, HostRecord) and host.machine is not None and not host.is_released
            if self._addresses.get(host.address) is None and self._roster.get(host.address) is None
        ]
        if entries:
            self._write(entries)
        return bool(entries)

    # --- changes of directors --------------------------------------------------------------

    def follow_directors(self, added: Sequence[RosterEntry]) -> None:
        """Start tracking unknown hosts that were just made directors.

        An agent that is not a director tracks only directors, so it also stops tracking the hosts
        that were demoted.
        """
        for entry in added:
            self._membership.add(entry.name)
            # It counts like an entry of `address_list`, until a director's roster arrives.
            self._roster.merge([replace(entry, slot=self._addresses[entry.name].index, stamp=0)])
        if self._directors.is_member:
            for peer in self._addresses.peers:
                if not self._directors.includes(peer.name):
                    self._membership.forget(peer)  # it is still a host of the cluster
        elif added:
            self._roster.seal([address.name for address in self._addresses.slots])

    def publish(self) -> None:
        """As the master, turn the option `address_list` into the replicated host list, once.

        A host that is later promoted needs to fetch that list.
        """
        if not self._roster.has_changed:
            self._write(())

    # --- operator requests on the master ---------------------------------------------------

    def add(self, entry: RosterEntry, *, must_be_new: bool) -> str:
        """Add a host to the cluster. Return why that is not possible, or '' on success."""
        name = entry.name
        peer = self._addresses.get(name)
        if peer is not None and must_be_new:
            return f"the name {name} is already in use. Hint: choose another name"
        if why_not := self._why_not_add(peer, entry):
            return why_not
        self._write([entry])
        if peer is None:  # The new host may not be started for days.
            self._absences.write(name, True, self._clock.wall_ns)
        return ""

    def remove(self, names: Iterable[str]) -> None:
        """Remove the named hosts from the cluster's host list, in one change."""
        entries = filter(None, map(self._roster.get, names))
        self._write([replace(entry, removed=True) for entry in entries])

    def restore(self, entries: Iterable[RosterEntry]) -> None:
        """Restore the cluster's host list from a backup's entries, giving them new timestamps.

        Hosts that are unknown here are appended.
        """
        self._write(entries)

    def _why_not_add(self, peer: Address | None, entry: RosterEntry) -> str:
        if peer is None and len(self._roster) >= ENTRIES_MAX:
            return f"a cluster can have at most {ENTRIES_MAX} hosts, including removed ones"
        if peer is None and (why_not := _why_not_name(entry.name, self._names_by_normalized())):
            return why_not

        before = self._roster.get(entry.name)
        if peer is not None and before is not None:
            is_same = (before.host, before.port) == (entry.host, entry.port)
            if not is_same and peer.state in (AddressState.CHECKING, AddressState.RUNNING):
                return (
                    f"the name {entry.name} is already in use by the running host {before.host} "
                    f"(port {before.port}). Hint: give that address and port to replace its key, "
                    f"choose another name, or run 'supvisors cluster remove {entry.name}' first"
                )

        for other in self._roster.all():
            if shares_ports(entry, other) and not other.removed and other.name != entry.name:
                return (
                    f"{other.name} already uses ports {other.port} to {other.port + PORT_SPAN} on "
                    f"{entry.host}. Hint: choose a port that differs by at least 10"
                )
        return ""

    def why_not_remove(self, name: str) -> str:
        """Return why a host cannot be removed from the cluster, or '' if it can.

        The last host and the hosts listed as directors cannot be removed.
        """
        if name in self._directors.core:
            fix = "first delete it from the 'core' option on all hosts"
            return f"{name} is in the core and cannot be removed. Hint: {fix}"
        if name in self._directors.names:
            fix = "first delete it from the 'directors' option on all hosts"
            if self._directors.has_members:
                fix = f"run 'supvisors cluster demote {name}' first"
            return f"{name} is a director and cannot be removed. Hint: {fix}"
        if len(self._addresses) == 1:
            return f"{name} cannot be removed because it is the last host of the cluster"
        return ""

    # --- helpers ---------------------------------------------------------------------------

    def _names_by_normalized(self) -> dict[str, str]:
        names = (*self._addresses.names, *self._directors.names, *sorted(self._directors.consoles))
        return {normalize_name(name): name for name in names}

    def _write(self, entries: Iterable[RosterEntry]) -> None:
        self.merge(self._roster.stamp(entries, self._clock.wall_ns))

    def _apply(self, entry: RosterEntry) -> None:
        address = self._addresses.get(entry.name)
        facts = ("address", entry.name), ("by", entry.by)
        if address is None and not entry.removed:
            self._outbox.note("host added to the cluster", *facts, code="host_added")
            self._membership.add(entry.name)
        elif address is None and entry.name not in (a.name for a in self._addresses.slots):
            self._addresses.remove(self._addresses.add(entry.name))  # its index stays free
        elif address is not None and entry.removed:
            self._outbox.note("host removed from the cluster", *facts, code="host_removed")
            if address is not self._addresses.local:
                self._remove(address)

    def _remove(self, peer: Address) -> None:
        self._publisher.processes(self._processes.replace(peer, ()))
        self._reports.forget(peer.name)
        self._losses.forget(peer)
        self._probes.forget(peer)
        self._membership.remove(peer)
