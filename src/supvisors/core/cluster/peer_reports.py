"""The reports of peers on other addresses, readable by the address that they are about.

Invariants: a set of indexes is read only from a peer with the same address list. Agents name
addresses too while they know a peer of another list.
"""

from __future__ import annotations

from collections import defaultdict

from supvisors.core.messages import Digests, Heartbeat
from supvisors.core.state.address import Address, PeerReport
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.mask import Mask, indexes, parse_mask


def shares_indexes(heartbeat: Heartbeat, ours: Digests) -> bool:
    """Tell whether the sender of a beat has sent sets of indexes, and has our address list."""
    return heartbeat.peers is not None and heartbeat.digests.addresses == ours.addresses


def report_of(
    sender: Address, heartbeat: Heartbeat, addresses: AddressTable, ours: Digests
) -> PeerReport:
    """Return what a beat says of other addresses, by the indexes of our list."""
    others = addresses.all & ~sender.bit
    said = heartbeat.peers
    if said is not None and shares_indexes(heartbeat, ours):
        unheard = parse_mask(said.unheard) & others
        return PeerReport(
            unheard,
            parse_mask(said.late) & others,
            parse_mask(said.unlisted) & others,
            parse_mask(said.silent) & others,
            parse_mask(said.unknown) & others,
            1 + (others & ~unheard).bit_count(),
        )
    heard = addresses.mask(heartbeat.heard)
    return PeerReport(
        others & ~heard,
        addresses.mask(heartbeat.late),
        heard & ~addresses.mask(heartbeat.running),
        addresses.mask(away.address for away in heartbeat.away),
        addresses.mask(heartbeat.unknown),
        1 + len(heartbeat.heard),
    )


def member_report(
    sender: Address, heartbeat: Heartbeat, addresses: AddressTable, directors: Mask
) -> PeerReport:
    """Return what a beat between a member and a director says: only who hears a director."""
    if sender.bit & directors:  # it has left the sets out
        return PeerReport(directors & ~sender.bit)
    return PeerReport(directors & ~addresses.mask(heartbeat.heard))


class ReportIndex:
    """For each address the peers that say one thing of it."""

    def __init__(self) -> None:
        self._sayers: defaultdict[int, Mask] = defaultdict(int)

    def update(self, sayer: Address, before: Mask, after: Mask) -> None:
        """Take note of which addresses a peer says it now."""
        for index in indexes(before ^ after):
            self._sayers[index] ^= sayer.bit

    def of(self, address: Address) -> Mask:
        """Return the peers that say it of an address."""
        return self._sayers[address.index]
