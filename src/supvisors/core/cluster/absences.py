"""Tracks the hosts that are absent on purpose, so that the cluster does not wait for them.

There is one replicated `Absence` record per address (semantics, section 4). The higher stamp wins,
and the writer's name breaks a tie. A running host never stays absent, because its agent overwrites
its own record. The records are saved, so a host that restarts alone knows which hosts were expected
when it left.

An absence changes the quorum only when the master commits new voters
(`core/replication/quorum.py`).
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from supvisors.core.protocol.messages import Absence
from supvisors.core.protocol.outputs import PersistAbsences
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.domain.model import AddressState

#: Hosts that shut down within this time of each other count as one shutdown of the cluster.
CLUSTER_SHUTDOWN_NS: Final = 600 * 1_000_000_000
_CHECKSUM_PRIME: Final = 2**31 - 1
_PRESENT: Final = frozenset({AddressState.CHECKING, AddressState.RUNNING})


class Absences:
    """Stores and replicates the records that mark hosts as switched off on purpose (absent).

    Attributes:
        checksum: covers all records. Agents with equal checksums need not exchange records.
    """

    def __init__(self, shared: Shared) -> None:
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._outbox = shared.outbox
        self._records: dict[str, Absence] = {}
        self._all: tuple[Absence, ...] = ()
        self._own: tuple[Absence, ...] = ()
        self.checksum = 0
        self._peers_by_checksum: dict[int, AddressSet] = {}
        #: The hosts whose records mark them as absent, and those that shut down with this host.
        self._registered = NO_ADDRESSES
        self._left_with_us = NO_ADDRESSES

    def load(self, saved: Iterable[Absence]) -> None:
        """Load the saved records that mark hosts as absent (switched off on purpose)."""
        self._store(saved)
        ours = self._records.get(self._local.name)
        if ours is not None and ours.absent:
            self._left_with_us = self._addresses.set_of(
                name
                for name, record in self._records.items()
                if record.by == name and abs(ours.stamp - record.stamp) <= CLUSTER_SHUTDOWN_NS
            )

    def recount(self) -> None:
        """Recompute the set of hosts marked as switched off, after the host list has changed.

        This also updates the checksum with which peers compare their absence records.
        """
        self._store(())

    def expect(self, peers: AddressSet, wall_ns: int) -> None:
        """Remove the absent mark from these members.

        Members do not receive the absence records, so they cannot remove their own mark.
        """
        for peer in self._addresses.of(self._registered & peers):
            self.write(peer.name, False, wall_ns)

    def all(self) -> tuple[Absence, ...]:
        """Return every record that marks a host as switched off or as expected, sorted by host."""
        return self._all

    def for_heartbeat(self, leads: bool) -> tuple[Absence, ...]:
        """Return the absence records to include in this agent's heartbeat.

        The master (`leads`) sends all records. Other agents send only the records that they wrote.
        """
        return self._all if leads else self._own

    @property
    def absent(self) -> AddressSet:
        """The hosts that are marked as absent (switched off on purpose) and have not returned."""
        if not self._registered:
            return NO_ADDRESSES
        return self._registered - self._addresses.in_state(*_PRESENT) - self._local.as_set

    def is_absent(self, name: str) -> bool:
        """Return whether a host is marked as absent and has not returned."""
        return self.absent.intersects(self._addresses.set_of([name]))

    @property
    def unawaited(self) -> AddressSet:
        """The absent hosts that the cluster does not wait for at startup.

        Hosts that shut down together with this one are still awaited. Otherwise, after a shutdown
        of the whole cluster, the last host to leave would become master alone as soon as it starts.
        """
        return self.absent - self._left_with_us

    def has_left(self, name: str) -> bool:
        """Return whether a host is absent by its own shutdown rather than by an operator's mark."""
        record = self._records.get(name)
        return self.is_absent(name) and record is not None and record.by == name

    def write(self, name: str, absent: bool, wall_ns: int) -> None:
        """Mark a host as absent (switched off on purpose) or as expected, and save the mark.

        Args:
            wall_ns: the current time in POSIX ns.
        """
        before = self._records.get(name)
        stamp = max(wall_ns, before.stamp + 1 if before is not None else 0)
        self._store([Absence(name, absent, stamp, self._local.name)])
        reason = "host marked as absent" if absent else "host is no longer marked as absent"
        self._outbox.note(reason, ("address", name), ("by", self._local.name))
        self._outbox.emit(PersistAbsences(self.all()))

    def mark_self_present(self, wall_ns: int) -> None:
        """Remove this host's absent mark (switched off on purpose), because it is running again."""
        record = self._records.get(self._local.name)
        if record is not None and record.absent:
            self.write(self._local.name, False, wall_ns)

    @property
    def agreeing(self) -> AddressSet:
        """The peers whose checksum shows that they mark the same hosts as absent as this agent."""
        return self._peers_by_checksum.get(self.checksum, NO_ADDRESSES)

    def compare(self, peer: Address, checksum: int) -> None:
        """Store the checksum of a peer's list of absent hosts, to detect when the lists differ.

        Call this for each new heartbeat, before updating `peer.heartbeat`.
        """
        groups = self._peers_by_checksum
        if peer.heartbeat is not None and (
            others := groups.pop(peer.heartbeat.absences_sum) - peer.as_set
        ):
            groups[peer.heartbeat.absences_sum] = others
        groups[checksum] = groups.get(checksum, NO_ADDRESSES) | peer.as_set

    def merge(self, records: Iterable[Absence]) -> None:
        """Adopt and save those of a peer's absence records that are newer than the local ones."""
        higher = [record for record in records if self._is_higher(record)]
        if higher:
            self._store(higher)
            self._outbox.emit(PersistAbsences(self.all()))

    def _store(self, records: Iterable[Absence]) -> None:
        self._records.update((record.address, record) for record in records)
        self._all = tuple(record for _, record in sorted(self._records.items()))
        self._own = tuple(record for record in self._all if record.by == self._local.name)
        self._registered = self._addresses.set_of(r.address for r in self._all if r.absent)
        listed = ((self._addresses.get(r.address), r.stamp) for r in self._all)
        self.checksum = (
            sum((a.index + 1) * stamp for a, stamp in listed if a is not None) % _CHECKSUM_PRIME
        )

    def _is_higher(self, record: Absence) -> bool:
        if self._addresses.get(record.address) is None:
            return False
        ours = self._records.get(record.address)
        return ours is None or (record.stamp, record.by) > (ours.stamp, ours.by)
