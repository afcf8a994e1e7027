"""Decodes what a peer's heartbeat reports about other hosts, and indexes it by host.

Index sets are read only from peers with the same address list. While an agent has a peer with a
different list, its heartbeats also contain names.
"""

from __future__ import annotations

from collections import defaultdict

from supvisors.core.protocol.messages import Digests, Heartbeat
from supvisors.core.state.address import Address, PeerReport
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.core.state.address_table import AddressTable


def shares_indexes(heartbeat: Heartbeat, ours: Digests) -> bool:
    """Return whether a heartbeat identifies hosts by their indexes in the same list as ours."""
    return heartbeat.peers is not None and heartbeat.digests.addresses == ours.addresses


def report_of(
    sender: Address, heartbeat: Heartbeat, addresses: AddressTable, ours: Digests
) -> PeerReport:
    """Decode which hosts a heartbeat's sender reports as unreachable, late, silent and so on."""
    others = addresses.all - sender.as_set
    sets = heartbeat.peers
    if sets is not None and shares_indexes(heartbeat, ours):
        unreachable = AddressSet.parse(sets.unreachable) & others
        return PeerReport(
            unreachable,
            AddressSet.parse(sets.late) & others,
            AddressSet.parse(sets.not_running) & others,
            AddressSet.parse(sets.silent) & others,
            AddressSet.parse(sets.unknown) & others,
            1 + len(others - unreachable),
        )

    # The long form names the hosts, because the two address lists may differ.
    reachable = addresses.set_of(heartbeat.reachable)
    return PeerReport(
        others - reachable,
        addresses.set_of(heartbeat.late),
        reachable - addresses.set_of(heartbeat.running),
        addresses.set_of(away.address for away in heartbeat.away),
        addresses.set_of(heartbeat.unknown),
        1 + len(heartbeat.reachable),
    )


def member_report(
    sender: Address, heartbeat: Heartbeat, addresses: AddressTable, directors: AddressSet
) -> PeerReport:
    """Return which directors a heartbeat's sender cannot reach.

    This is used for heartbeats between a director and a host that is not one. A sending director is
    assumed to reach no other director.
    """
    if sender in directors:  # A director's heartbeat has no list of names.
        return PeerReport(directors - sender.as_set)
    return PeerReport(directors - addresses.set_of(heartbeat.reachable))


class ReportIndex:
    """Maps each host to the peers that report it in one category, such as unreachable."""

    def __init__(self) -> None:
        self._reporters: defaultdict[int, AddressSet] = defaultdict(lambda: NO_ADDRESSES)

    def update(self, reporter: Address, before: AddressSet, after: AddressSet) -> None:
        """Update the index after the set of hosts that a peer reports has changed."""
        for index in (before ^ after).indexes():
            self._reporters[index] ^= reporter.as_set

    def of(self, address: Address) -> AddressSet:
        """Return the peers that report this host in the index's category, such as unreachable."""
        return self._reporters[address.index]
