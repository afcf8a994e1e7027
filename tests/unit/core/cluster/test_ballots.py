"""Tests that an election gives the same result for a sample of voters as for all of them."""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from supvisors.core.cluster.election import Voter, choose, wins
from supvisors.core.cluster.leadership import Ballots
from supvisors.core.protocol.messages import Vote
from supvisors.core.state.address_set import AddressSet
from supvisors.core.state.address_table import AddressTable

NAMES = tuple("abcdefgh")
VOTES = st.none() | st.builds(Vote, st.integers(1, 2), st.sampled_from("bdg"), st.just("1"))


def voters(name: str) -> st.SearchStrategy[Voter]:
    few = st.integers(1, 2)
    return st.builds(
        Voter,
        st.just(name),
        st.just("1"),
        VOTES,
        st.booleans(),
        few,
        st.booleans(),
        few,
        st.booleans(),
    )


#: Few kinds of voters, so that groups have several members.
VOTER_LISTS = st.lists(voters("a"), min_size=1, max_size=3).flatmap(
    lambda kinds: st.lists(st.sampled_from(kinds), min_size=14, max_size=14)
)


@pytest.mark.slow
@settings(max_examples=300)
@given(voters("d"), VOTER_LISTS, st.integers(0, 255))
def test_election_over_a_sample_of_voters_gives_the_same_result_as_over_all_voters(
    me: Voter, cast: list[Voter], bits: int
) -> None:
    table = AddressTable(NAMES, me.address)
    ballots = Ballots(table)
    usable = AddressSet(bits) & table.others
    for peer, kind in zip(table.peers * 2, cast, strict=True):
        ballots.cast(peer, replace(kind, address=peer.name))

    def outcome(others: list[Voter]) -> tuple[Vote | None, bool]:
        vote = choose(me, others, rank=NAMES.index, epoch=2, may_elect=True)
        return vote, wins(me, others)

    assert outcome(ballots.sample(usable, me.vote)) == outcome(ballots.all(usable))
