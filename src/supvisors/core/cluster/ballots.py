"""The votes of the peers, in groups of those that vote alike.

Invariants: `choose` and `wins` make of a sample what they make of all voters.
"""

from __future__ import annotations

from supvisors.core.cluster.election import Voter
from supvisors.core.messages import Vote
from supvisors.core.state.address import Address
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.mask import Mask, lowest

#: All that the election asks of a voter, beside its identity.
_Ballot = tuple[Vote | None, Vote | None, int, bool, bool]


class Ballots:
    """The last vote of each peer that may vote."""

    def __init__(self, addresses: AddressTable) -> None:
        self._addresses = addresses
        self._voters: dict[Address, Voter] = {}
        self._groups: dict[_Ballot, Mask] = {}

    def cast(self, peer: Address, voter: Voter) -> None:
        """Take the vote of a peer in the place of its last one."""
        before = self._voters.get(peer)
        if before is not None:
            ballot = self._ballot(before)
            if others := self._groups.pop(ballot) & ~peer.bit:
                self._groups[ballot] = others
        self._voters[peer] = voter
        self._join(peer, voter)

    def all(self, peers: Mask) -> list[Voter]:
        """Return the voters of these peers, in list order."""
        return [self._voters[peer] for peer in self._addresses.of(peers)]

    def sample(self, peers: Mask, own: Vote | None) -> list[Voter]:
        """Return of these peers the first one of each group, and those that anybody votes for.

        Args:
            own: the last vote of this agent.
        """
        firsts = 0
        named = [own.address] if own is not None else []
        for (vote, *_), group in self._groups.items():
            if voting := group & peers:
                firsts |= lowest(voting)
                named += [vote.address] if vote is not None else []
        return self.all(firsts | (self._addresses.mask(named) & peers))

    def _join(self, peer: Address, voter: Voter) -> None:
        ballot = self._ballot(voter)
        self._groups[ballot] = self._groups.get(ballot, 0) | peer.bit

    def _ballot(self, voter: Voter) -> _Ballot:
        return voter.vote, voter.claim, voter.obeyed, voter.follows, voter.has_quorum
