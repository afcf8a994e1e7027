"""The quorum: which hosts vote, how many of them are needed, and how the voters change.

Elections and commits both use this rule. See docs/internals/storage.md.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from supvisors.core.protocol.records import VoterRecord
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.core.state.address_table import AddressTable
from supvisors.domain.model import Topology

#: Absent voters are not removed below this number. Otherwise one host would become indispensable.
#: In a pair, both are indispensable anyway.
VOTERS_MIN: Final = 3
#: In the place of a disk ID: the voter has not reported a disk, so any disk counts.
ANY_DISK: Final = ""


class Quorum:
    """Determines which hosts vote, and how many votes a master election or a commit needs.

    The voters come from the latest assignment table. If it lists none, all directors vote.

    Args:
        directors: the option `directors`; empty if all hosts are directors.
        option: the option `quorum`, or None for its default.

    Attributes:
        directors: the hosts that may become voters.
        voters: the directors whose votes currently count.
        size: the number of voters that form a quorum.
        is_pair: a mesh has two directors and the default quorum. Both are needed, until one of them
            has shut down or an operator has confirmed that it is off.
        is_low: the quorum is not a majority, so a committed record can be lost in a partition.
        is_forced: an operator has requested a recovery, and the voters have not been replaced yet.
        may_found: this host may begin a new cluster of two as its only voter. The store sets it.
    """

    def __init__(
        self,
        addresses: AddressTable,
        directors: Sequence[str],
        option: int | None,
        topology: Topology,
    ) -> None:
        self._addresses = addresses
        self._names = directors
        self._option = option
        self._topology = topology
        self.record: VoterRecord | None = None
        self._author = ""
        self.is_forced = False
        self.may_found = False
        self._recount()

    def update(self, record: VoterRecord | None, author: str = "") -> None:
        """Recompute the voters and the quorum size if the stored voters or the hosts changed.

        Args:
            author: the master that has written the table's last batch, or '' for an empty table.
        """
        is_same_table = record is self.record and author == self._author
        if not is_same_table or self._roster != self._addresses.all:
            self.record = record
            self._author = author
            self._recount()

    def set_directors(self, names: Sequence[str]) -> None:
        """Set the directors, and recompute the quorum."""
        if names is not self._names:
            self._names = names
            self._recount()

    def _recount(self) -> None:
        addresses = self._addresses
        self._roster = addresses.all
        self.directors = addresses.set_of(self._names) if self._names else addresses.all
        is_default = self._option is None and self._topology is Topology.MESH
        self.is_pair = is_default and len(self.directors) == 2
        self._is_single = is_default and len(self.directors) < 2

        if self.record is not None:
            self._disks = dict(self.record.voters)
        elif self.is_pair and addresses.set_of([self._author]).intersects(self.directors):
            # A single host records no voters. It keeps its quorum while a second host joins it.
            self._disks = {self._author: ANY_DISK}
        else:
            self._disks = {each.name: ANY_DISK for each in addresses.of(self.directors)}

        self._listed = addresses.set_of(self._disks) & self.directors
        self._former = [
            name for name in self._disks if not addresses.set_of([name]).intersects(self._listed)
        ]
        self.size = self._size_for(len(self._disks))
        self.is_low = 2 * self.size <= len(self._disks) or self._is_single
        self.voters = self.directors if self.is_low else self._listed

    def _size_for(self, voter_count: int) -> int:
        majority = voter_count // 2 + 1
        if self._option is None:
            # The NATS servers provide the majority.
            return 1 if self._topology is Topology.NATS or self._is_single else majority
        size = min(self._option, voter_count)
        # The members of a star would receive commands from both sides of a partition.
        return max(size, majority) if self._topology is Topology.STAR else size

    def is_reached(self, hosts: AddressSet) -> bool:
        """Return whether these hosts include a quorum."""
        return hosts.count_in(self.voters) >= self.size

    def may_elect(self, hosts: AddressSet) -> bool:
        """Return whether these hosts may elect a master.

        They may if they include a quorum or all eligible hosts, if an operator has forced a
        recovery, or if this host may begin a new cluster.
        """
        is_exempt = self.is_forced or self.may_found
        return self.is_reached(hosts) or is_exempt or self.directors <= hosts

    def survives_without(self, host: Address, reachable: AddressSet) -> bool:
        """Return whether the reachable hosts would still form a quorum if `host` lost its vote."""
        voter_count = len(self._disks) - (host.name in self._disks)
        remaining = (reachable & self.voters) - host.as_set
        return len(remaining) >= max(1, self._size_for(voter_count))

    def without_demoted(self, directors: Sequence[str]) -> VoterRecord | None:
        """Return the voters minus one that is no longer in `directors` (the eligible hosts).

        Return None if there is no such voter, or if only one voter is left.
        """
        demoted = next((name for name in self._disks if name not in directors), None)
        if demoted is None or len(self._disks) == 1:
            return None
        return VoterRecord.of({name: disk for name, disk in self._disks.items() if name != demoted})

    def counts(self, host: Address, disk: str) -> bool:
        """Return whether a host is a voter and still has the disk that it was registered with.

        A voter with a new disk does not count, because it has lost the data that it had accepted.
        """
        is_known = self.is_low or self._disks.get(host.name) in (ANY_DISK, disk)
        return is_known and host in self.voters

    def lacks(self, host: Address, disk: str) -> bool:
        """Return whether a host must still be registered as a voter with this disk ID.

        The result is False while no list of voters is stored.
        """
        return self.record is not None and self._disks.get(host.name) != disk

    def replaced(self, applicants: Mapping[Address, str]) -> AddressSet:
        """Return the voters that have lost their saved data, as shown by a changed disk ID.

        `applicants` maps hosts to their current disk IDs.
        """
        hosts = (host for host, disk in applicants.items() if not self.counts(host, disk))
        return AddressSet.of(hosts) & self.voters

    def with_disks(self, disks: Mapping[Address, str]) -> VoterRecord:
        """Return the list of voters, adding from `disks` the storage IDs that are not known yet.

        The ID of a voter's disk reveals later whether the voter has lost its saved data.
        """
        known = {host.name: disk for host, disk in disks.items()}
        return VoterRecord.of(
            {name: disk or known.get(name, ANY_DISK) for name, disk in self._disks.items()}
        )

    def should_shrink(self, away: AddressSet) -> bool:
        """Return whether removing the absent voters would lower the number of votes needed.

        If the number of voters is odd and only one is absent, it stays a voter. The quorum would be
        the same without it, and its vote counts as soon as it returns.

        The last `VOTERS_MIN` voters stay too, unless there are fewer directors than that. One of a
        pair must be able to continue while the other reboots.
        """
        if len(self._disks) <= VOTERS_MIN and not (self.is_pair or self._is_single):
            return False
        absent_count = away.count_in(self._listed)
        if self._option is not None or self.record is None or self._listed <= away:
            return False
        return absent_count > len(self._disks) % 2

    def next_change(
        self, applicants: Mapping[Address, str], present: AddressSet, away: AddressSet
    ) -> VoterRecord | None:
        """Return the voters with one host added or removed, or None if no change is due.

        Args:
            applicants: the directors that have saved a batch of this epoch on a disk that the
                record lacks, with that disk.
            present: the reachable hosts, including this one.
            away: the hosts that are absent or are shutting down.
        """
        disks = self._disks
        if any(disks.get(host.name) == ANY_DISK for host in applicants):
            return self.with_disks(applicants)

        if (name := self._next_removal(applicants, present, away)) is not None:
            return VoterRecord.of({each: disk for each, disk in disks.items() if each != name})

        # A director that has saved the table joins the voters.
        for host, disk in applicants.items():
            if host.name not in disks and host not in away:
                return VoterRecord.of({**disks, host.name: disk})

        spare = (self.directors & away) - self._listed
        if (
            spare
            and self._option is None
            and len(disks) % 2 == 0
            and not away.intersects(self._listed)
        ):
            (host,) = self._addresses.of(spare.first())  # an odd number has the same quorum
            return VoterRecord.of({**disks, host.name: ANY_DISK})
        return None

    def _next_removal(
        self, applicants: Mapping[Address, str], present: AddressSet, away: AddressSet
    ) -> str | None:
        replaced = self._addresses.set_of(host.name for host in applicants) & self._listed
        leaving = away & self._listed if self.should_shrink(away) else NO_ADDRESSES
        first = (replaced or leaving - present or leaving).first()
        if self._former:
            name = self._former[0]
            first = NO_ADDRESSES
        elif first:
            name = self._addresses.of(first)[0].name
        else:
            return None
        remaining = (self._listed & present) - replaced - first
        can_commit = len(remaining) >= max(1, self._size_for(len(self._disks) - 1))
        return name if can_commit else None
