"""Adds addresses to the site and removes them, while all agents run.

Must not touch: the rule by which registers merge (`roster.py`); links, keys and files.
Invariants: only a master changes the roster. No address is removed on which a managed process may
run, since the master would start it a second time. A new address never unseats the master.
Tests: tests/core/cluster/test_roster.py, tests/live/test_site_roster.py.

Source: semantics, section 3.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from supvisors.core.cluster.absences import Absences
from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.host_loss import HostLosses
from supvisors.core.cluster.membership import Membership
from supvisors.core.cluster.roster import ENTRIES_MAX, Roster
from supvisors.core.cluster.witnesses import Witnesses
from supvisors.core.messages import FIRST_STAMP, Heartbeat, Request, RosterEntry
from supvisors.core.outputs import RosterChanged
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.model import AddressState

#: The argument of a request that may add an address, and may change none.
ONLY_NEW: Final = "new"
#: An agent uses ports up to so many above its first one.
PORT_SPAN: Final = 4


class Enrolment:
    """The changes of the roster, and what follows from them in the other parts."""

    def __init__(
        self,
        shared: Shared,
        roster: Roster,
        directors: Directors,
        membership: Membership,
        absences: Absences,
        losses: HostLosses,
        witnesses: Witnesses,
    ) -> None:
        self._addresses, self._processes = shared.addresses, shared.processes
        self._reports = shared.reports
        self._clock, self._outbox, self._publisher = shared.clock, shared.outbox, shared.publisher
        self._roster, self._directors, self._membership = roster, directors, membership
        self._absences, self._losses, self._witnesses = absences, losses, witnesses
        #: the members that beat on the hub and are not in the roster, with their endpoints
        self._applicants: dict[str, tuple[str, int]] = {}
        self._moved: dict[str, tuple[str, int]] = {}

    def load(self, entries: Iterable[RosterEntry]) -> None:
        """Take the roster with which the agent begins, before anything is published."""
        for entry in self._roster.merge(entries):
            if entry.removed and (peer := self._addresses.peer(entry.name)) is not None:
                self._addresses.remove(peer)
        self._roster.seal([address.name for address in self._addresses.slots])

    def merge(self, entries: Sequence[RosterEntry]) -> None:
        """Take the roster of a director."""
        changed = self._roster.merge(entry for entry in entries if entry.stamp)
        if not changed:
            return
        for entry in changed:
            self._apply(entry)
        self._roster.seal([address.name for address in self._addresses.slots])
        self._absences.recount()
        self._membership.compare_lists()
        self._outbox.emit(RosterChanged(self._roster.all(), tuple(changed)))

    # --- members that come by their credentials --------------------------------------------

    def note_applicant(self, name: str, beat: Heartbeat) -> bool:
        """Remember a member that the hub has let in; return whether it is one that may join."""
        if self._roster.get(name) is not None or beat.endpoint is None:
            return False
        if len(self._applicants) < ENTRIES_MAX:
            self._applicants[name] = beat.endpoint
        return True

    def note_endpoint(self, peer: Address) -> None:
        """As the master, remember a member whose heartbeats report a new endpoint.

        An endpoint that an operator has written, in `address_list` or with a key, is kept.
        """
        entry = self._roster.get(peer.name)
        endpoint = peer.beat.endpoint if peer.beat is not None else None
        if entry is None or endpoint is None or entry.stamp <= FIRST_STAMP or entry.key:
            return
        if endpoint != (entry.host, entry.port):
            self._moved[peer.name] = endpoint

    def update_endpoints(self, leads: bool) -> None:
        """As the master, write the endpoints that have changed since the last tick."""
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
        """As the master: add the members that have beaten since the last tick, all at once."""
        applicants, self._applicants = self._applicants, {}
        new = [name for name in sorted(applicants) if self._roster.get(name) is None]
        if leads and new:
            self._write(RosterEntry(name, 0, *applicants[name]) for name in new)

    # --- directors that come and go --------------------------------------------------------

    def follow_directors(self, added: Sequence[RosterEntry]) -> None:
        """Wait for the directors that were unknown. A member also forgets the former ones."""
        for entry in added:
            self._membership.add(entry.name)
            # It counts like an entry of `address_list`, until a director's roster arrives.
            self._roster.merge([replace(entry, slot=self._addresses[entry.name].index, stamp=0)])
        if self._directors.is_member:
            for peer in self._addresses.peers:
                if not self._directors.may(peer.name):
                    self._remove(peer)
        elif added:
            self._roster.seal([address.name for address in self._addresses.slots])

    def publish(self) -> None:
        """As the master, turn `address_list` into a roster that a promoted member can fetch."""
        if not self._roster.has_changed:
            self._write(())

    # --- what operators ask of the master --------------------------------------------------

    def take(self, request: Request) -> str:
        """Add or remove an address; return why not, '' when it was done."""
        (name,) = request.names
        entry, peer = request.entry, self._addresses.get(name)
        if peer is not None and request.argument == ONLY_NEW:
            return f"the name {name} is already in use. Hint: choose another name with --name"
        why_not = (
            self._why_not_add(peer, entry) if entry is not None else self._why_not_remove(name)
        )
        if why_not:
            return why_not
        if entry is None:
            before = self._roster.get(name)
            assert before is not None, "every address has an entry"
            entry = replace(before, removed=True)
        self._write([entry])
        if peer is None:  # it may be days until it is started
            self._absences.write(name, True, self._clock.wall_ns)
        return ""

    def _why_not_add(self, peer: Address | None, entry: RosterEntry) -> str:
        if peer is None and len(self._roster) >= ENTRIES_MAX:
            return f"a cluster can have at most {ENTRIES_MAX} hosts, including removed ones"
        before = self._roster.get(entry.name)
        if peer is not None and before is not None:
            is_same = (before.host, before.port) == (entry.host, entry.port)
            if not is_same and peer.state in (AddressState.CHECKING, AddressState.RUNNING):
                return (
                    f"the name {entry.name} is already in use by the running host {before.host}. "
                    f"Hint: choose another name, or run 'supvisors cluster remove {entry.name}' "
                    "first"
                )
        for other in self._roster.all():
            is_there = other.host == entry.host and abs(other.port - entry.port) <= PORT_SPAN
            if is_there and not other.removed and other.name != entry.name:
                return (
                    f"{other.name} already uses ports {other.port} to {other.port + PORT_SPAN} on "
                    f"{entry.host}. Hint: choose a port that differs by at least 10"
                )
        return ""

    def _why_not_remove(self, name: str) -> str:
        address = self._addresses.get(name)
        if address is None:
            return f"{name} is not a host of this cluster: 'supvisors status' lists the hosts"
        if name in self._directors.names:
            fix = "first delete it from the 'directors' option on all hosts"
            if self._directors.has_members:
                fix = f"run 'supvisors cluster demote {name}' first"
            return f"{name} is a director and cannot be removed. Hint: {fix}"
        if len(self._addresses) == 1:
            return f"{name} cannot be removed because it is the last host of the cluster"
        known = self._processes.known_to(address)
        alive = [p.namespec for p in known if p.managed and p.is_alive_at(address)]
        if alive:
            return (
                f"{', '.join(alive)} may still be running on {name}, and removing the host could "
                f"cause a second copy to start elsewhere. Hint: run 'supvisors drain {name}' "
                "first, then stop any "
                "processes that remain there"
            )
        return ""

    # --- parts -----------------------------------------------------------------------------

    def _write(self, entries: Iterable[RosterEntry]) -> None:
        self.merge(self._roster.stamp(entries, self._clock.wall_ns))

    def _apply(self, entry: RosterEntry) -> None:
        address = self._addresses.get(entry.name)
        facts = ("address", entry.name), ("by", entry.by)
        if address is None and not entry.removed:
            self._outbox.note("host added to the cluster", *facts)
            self._membership.add(entry.name)
        elif address is None and entry.name not in (a.name for a in self._addresses.slots):
            self._addresses.remove(self._addresses.add(entry.name))  # its index stays free
        elif address is not None and entry.removed:
            self._outbox.note("host removed from the cluster", *facts)
            if address is not self._addresses.local:
                self._remove(address)

    def _remove(self, peer: Address) -> None:
        self._publisher.processes(self._processes.replace(peer, ()))
        self._reports.forget(peer.name)
        self._losses.forget(peer)
        self._witnesses.forget(peer)
        self._membership.remove(peer)
