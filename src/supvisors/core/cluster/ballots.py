"""Groups the peers by their votes, so that an election need not examine every peer.

`choose` and `wins` give the same result for `Ballots.sample` as for all voters.
"""

from __future__ import annotations

from supvisors.core.cluster.election import Voter
from supvisors.core.messages import Vote
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.core.state.address_table import AddressTable

#: The fields of a `Voter` that the election uses, apart from its identity.
_Ballot = tuple[Vote | None, Vote | None, int, bool, bool]


class Ballots:
    """The last vote of each peer that may vote."""

    def __init__(self, addresses: AddressTable) -> None:
        self._addresses = addresses
        self._voters: dict[Address, Voter] = {}
        self._groups: dict[_Ballot, AddressSet] = {}

    def cast(self, peer: Address, voter: Voter) -> None:
        """Replace the vote of a peer."""
        before = self._voters.get(peer)
        if before is not None:
            ballot = self._ballot(before)
            if others := self._groups.pop(ballot) - peer.as_set:
                self._groups[ballot] = others
        self._voters[peer] = voter
        self._join(peer, voter)

    def all(self, peers: AddressSet) -> list[Voter]:
        """Return the latest vote of each of these peers as a `Voter`, in address list order."""
        return [self._voters[peer] for peer in self._addresses.of(peers)]

    def sample(self, peers: AddressSet, own: Vote | None) -> list[Voter]:
        """Return a subset of these peers' votes that gives the same election result as all votes.

        The subset has one peer from each group of peers that voted alike, plus every peer that has
        received a vote.

        Args:
            own: this agent's last vote.
        """
        firsts = NO_ADDRESSES
        named = [own.address] if own is not None else []
        for (vote, *_), group in self._groups.items():
            if voting := group & peers:
                firsts |= voting.first()
                named += [vote.address] if vote is not None else []
        return self.all(firsts | (self._addresses.set_of(named) & peers))

    def _join(self, peer: Address, voter: Voter) -> None:
        ballot = self._ballot(voter)
        self._groups[ballot] = self._groups.get(ballot, NO_ADDRESSES) | peer.as_set

    def _ballot(self, voter: Voter) -> _Ballot:
        return voter.vote, voter.claim, voter.followed_epoch, voter.follows, voter.has_quorum
