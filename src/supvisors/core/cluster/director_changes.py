"""Changes the directors of a running star or NATS cluster, one host at a time.

The master commits a `DirectorRecord` to the assignment table, and only then adopts it. Every record
that an agent has adopted is therefore committed, and the one with the higher stamp is the newer.
Agents pass it on in their heartbeats while a reachable peer has an older one. An agent keeps
its role as long as it runs, and restarts when the record gives it the other role.

See docs/internals/storage.md.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.enrolment import Enrolment
from supvisors.core.cluster.lease import Lease
from supvisors.core.cluster.membership import Membership
from supvisors.core.cluster.roster import Roster
from supvisors.core.protocol.inputs import SnapshotReceived
from supvisors.core.protocol.messages import HostSets, RosterEntry
from supvisors.core.protocol.outputs import DirectorsChanged, FetchStream, RosterChanged
from supvisors.core.protocol.records import DIRECTORS_KEY, Director, DirectorRecord
from supvisors.core.replication.quorum import Quorum
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.domain.model import DIRECTORS_MAX

#: The maximum number of hosts that one message names.
NAMES_MAX: Final = 10


class DirectorChanges:
    """Changes the directors, and distributes the new list."""

    def __init__(
        self,
        shared: Shared,
        *,
        directors: Directors,
        roster: Roster,
        membership: Membership,
        enrolment: Enrolment,
        quorum: Quorum,
        table: Table,
        lease: Lease | None,
    ) -> None:
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._directors = directors
        self._roster = roster
        self._membership = membership
        self._enrolment = enrolment
        self._quorum = quorum
        self._table = table
        self._lease = lease

        #: The peers whose last heartbeat had an older record, a newer one, or came from a member.
        self._behind = NO_ADDRESSES
        self._ahead = NO_ADDRESSES
        self._members = NO_ADDRESSES
        self._is_forced = False

    def load(self, saved: DirectorRecord | None) -> None:
        """Load the saved list of directors, if there is one."""
        if saved is not None:
            self._directors.adopt(saved)
            self._roster.stop_comparing_directors()

    @property
    def announced(self) -> DirectorRecord | None:
        """The list of directors to include in heartbeats.

        It is None unless a reachable peer has an older list.
        """
        is_needed = self._behind.intersects(self._membership.presumed_alive)
        return self._directors.record if is_needed else None

    # --- learning of a change --------------------------------------------------------------

    def advance(self, changed: AddressSet, *, is_tick: bool) -> None:
        """Adopt a newer list of directors, if there is one.

        The list comes from the replicated table or from a peer. Call this before the election.

        Args:
            changed: the peers that may have changed since the last call.
        """
        directors = self._directors
        if self._table.is_writable:
            self._lead()
        if not directors.has_members:
            return
        ahead = self._ahead
        self._compare(changed)
        for peer in self._addresses.of(self._ahead if is_tick else self._ahead - ahead):
            self._learn_from(peer)
        named = self._addresses.set_of(directors.names)
        self._membership.set_directors(named - self._members)
        self._quorum.set_directors(directors.names)

    def adopt_from_unknown_host(self, record: DirectorRecord | None) -> None:
        """Adopt a list of directors from an unknown sender.

        A host that is not a director has no other source if it has missed the replacement of all
        directors. This is safe because the NATS servers deliver only the heartbeats of directors to
        such a host.
        """
        if record is not None and self._local.name not in record.names:
            self._adopt(record)

    def handle_roster(self, response: SnapshotReceived) -> None:
        """Complete this host's promotion to director.

        Save the list of all hosts from a director's response, then adopt the new list of directors.
        """
        roster = response.peer_list.roster
        heartbeat = self._addresses[response.address].heartbeat
        record = heartbeat.directors if heartbeat is not None else None
        is_complete = any(entry.stamp and entry.name == self._local.name for entry in roster)
        if is_complete and record is not None and record.stamp > self._directors.stamp:
            self._outbox.emit(RosterChanged(roster, roster))
            self._adopt(record)

    def _lead(self) -> None:
        stored = self._table.stored.get(DIRECTORS_KEY)
        if not self._table.is_committed(DIRECTORS_KEY):
            return
        if self._is_forced:
            self._is_forced = False
            self._write([self._describe(name) for name in self._directors.names])
        elif isinstance(stored, DirectorRecord) and stored.directors:
            if self._directors.has_members:
                self._adopt(stored)
                self._enrolment.publish()
            else:  # a mesh follows the option, and so does a star that is made from it later
                self._write([])

    def _compare(self, peers: AddressSet) -> None:
        stamp = self._directors.stamp
        for peer in self._addresses.of(peers):
            if (heartbeat := peer.heartbeat) is not None:
                is_ahead = heartbeat.directors is not None and heartbeat.directors.stamp > stamp
                self._behind = self._behind.with_member(peer, heartbeat.directors_stamp < stamp)
                self._ahead = self._ahead.with_member(peer, is_ahead)
                self._members = self._members.with_member(peer, heartbeat.is_member)

    def _learn_from(self, peer: Address) -> None:
        record = peer.heartbeat.directors if peer.heartbeat is not None else None
        if record is None or not self._is_trusted(peer):
            return
        if not self._directors.is_member or self._local.name not in record.names:
            self._adopt(record)
        elif self._membership.is_usable(peer):
            query = HostSets(roster=True, member=self._local.name)
            self._outbox.emit(FetchStream(peer.name, peer.incarnation, True, None, query))

    def _is_trusted(self, peer: Address) -> bool:
        """Return whether a peer may announce changes to the directors.

        The peer must be such a host itself, according to this agent or to the master lease.
        """
        lease = self._lease.seen if self._lease is not None else None
        return self._directors.includes(peer.name) or (
            lease is not None and peer.name in lease.directors
        )

    def _adopt(self, record: DirectorRecord) -> None:
        if record.stamp <= self._directors.stamp:
            return
        self._outbox.note("directors changed", ("directors", ", ".join(record.names)))
        added = tuple(
            RosterEntry(each.name, 0, each.host, each.port, each.key, record.stamp)
            for each in record.directors
            if self._addresses.get(each.name) is None
        )
        self.load(record)
        self._outbox.emit(DirectorsChanged(record, added))
        self._enrolment.follow_directors(added)
        self._compare(self._addresses.others)

    # --- operator requests on the master ---------------------------------------------------

    @property
    def demoted(self) -> tuple[str, ...]:
        """The former directors that have yet to hand over the stops that they accepted."""
        record = self._table.get(DIRECTORS_KEY)
        return record.demoted if isinstance(record, DirectorRecord) else ()

    def accept_handover(self, name: str) -> bool:
        """As the master, return True once for each demotion of a host."""
        if not self._table.is_writable or name not in self.demoted:
            return False
        record = self._table.get(DIRECTORS_KEY)
        assert isinstance(record, DirectorRecord)
        self._table.write(replace(record, demoted=tuple(n for n in record.demoted if n != name)))
        return True

    def force(self) -> None:
        """Schedule the local list of eligible masters to overwrite the cluster's stored list.

        The write happens once this agent is the master. It is part of a forced recovery.
        """
        self._is_forced = True

    def why_unfinished(self, ignored: str = "") -> str:
        """Return why the last change to the directors is incomplete, or ''.

        Args:
            ignored: a host not to wait for, so that a stuck host can still be demoted or removed.
        """
        latest = self._table.get(DIRECTORS_KEY)
        stamp = latest.stamp if isinstance(latest, DirectorRecord) and latest.directors else 0
        if stamp > self._directors.stamp:
            return "the new list of directors is not stored yet"
        if self._directors.record is None:
            return ""
        hosts = self._membership.presumed_alive - self._addresses.set_of([ignored])
        named = self._addresses.set_of(self._directors.names)
        if switching := hosts - (named ^ self._members):
            return f"these hosts have not taken up their new role: {self._names(switching)}"
        if behind := hosts & self._behind & self._membership.usable:
            return f"these hosts do not have the new list of directors: {self._names(behind)}"
        return ""

    def why_busy(self, name: str) -> str:
        """Return why a host cannot be promoted, demoted or removed yet, or '' if it can.

        Only one membership change can run at a time.
        """
        why = self.why_unfinished(name)
        return why and (
            f"another membership change is in progress, and only one can run at a time ({why}). "
            "Hint: try again in a few seconds, or check the warnings of 'supvisors status'"
        )

    def why_not_promote(self, name: str) -> str:
        """Return why a host cannot be promoted now, or '' if it can."""
        return self._why_not(name, self._why_not_promote)

    def _why_not(self, name: str, check: Callable[[Address], str]) -> str:
        address = self._addresses.get(name)
        if not self._directors.has_members:
            return (
                "a mesh has no members to promote and no directors to demote. Hint: to restrict "
                "which hosts can become master, set the 'directors' option on all hosts"
            )
        if address is None:
            return f"{name} is not a host of this cluster. Hint: 'supvisors status' lists the hosts"
        return self.why_busy(name) or check(address)

    def promote(self, name: str, public_key: str) -> str:
        """Make a member a director. Return an error text, or '' if done."""
        if not (why_not := self.why_not_promote(name)):
            self._write([*self._others(name), replace(self._describe(name), key=public_key)])
        return why_not

    def demote(self, name: str) -> str:
        """Make a director a member. Return an error text, or '' if done."""
        if not (why_not := self._why_not(name, self._why_not_demote)):
            self._write(self._others(name))
        return why_not

    def _others(self, name: str) -> list[Director]:
        return [self._describe(each) for each in self._directors.names if each != name]

    def _why_not_promote(self, host: Address) -> str:
        names = self._directors.names
        if host.name in names:
            return f"{host.name} is already a director"
        if len(names) >= DIRECTORS_MAX:
            return (
                f"a cluster can have at most {DIRECTORS_MAX} directors. Hint: run 'supvisors "
                "cluster demote' for one of them first"
            )
        if not self._membership.is_usable(host):
            return (
                f"{host.name} cannot become a director, because {self._local.name} cannot reach "
                f"it (it is {host.state.name}). Hint: bring it back, or promote another host"
            )
        return ""

    def _why_not_demote(self, host: Address) -> str:
        if host.name not in self._directors.names:
            return f"{host.name} is not a director; the directors are {self._directors.names_text}"
        if len(self._directors.names) == 1:
            return (
                f"{host.name} is the last director, and a cluster needs one. Hint: run 'supvisors "
                "cluster promote' for another host first"
            )

        membership = self._membership
        reachable = (membership.present & membership.directors) - membership.leaving
        if self._quorum.survives_without(host, reachable - membership.late):
            return ""

        missing = self._quorum.directors - (reachable - membership.late) - host.as_set
        unready = missing or self._quorum.directors - self._quorum.voters
        return (
            f"the cluster would lose its quorum without {host.name}, because these directors are "
            f"unreachable or not ready: {self._names(unready)}. Hint: bring them back or demote "
            "them first, or promote another host"
        )

    def _describe(self, name: str) -> Director:
        """Return a host's name, endpoint and public key, for the list of eligible masters."""
        record = self._directors.record
        known = record.directors if record else ()
        director = next((each for each in known if each.name == name), Director(name))

        entry = self._roster.get(name)
        return director if entry is None else replace(director, host=entry.host, port=entry.port)

    def _write(self, directors: list[Director]) -> None:
        stored = self._table.get(DIRECTORS_KEY)
        latest = stored.stamp if isinstance(stored, DirectorRecord) else 0
        stamp = max(self._clock.wall_ns, latest + 1, self._directors.stamp + 1)
        former = {*self.demoted, *self._directors.names} - {each.name for each in directors}
        demoted = sorted(filter(self._addresses.get, former)) if directors else ()
        self._table.write(DirectorRecord(stamp, tuple(directors), tuple(demoted)))

    def _names(self, hosts: AddressSet) -> str:
        return ", ".join(host.name for host in self._addresses.of(hosts)[:NAMES_MAX])
