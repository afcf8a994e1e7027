"""Tests the voting rules, and that agents with the same view elect the same master."""

from __future__ import annotations

from dataclasses import replace
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.core.cluster.election import Voter, choose, outnumbers, wins
from supvisors.core.protocol.messages import Vote

RANK = ["alpha", "beta", "gamma", "delta"].index


def voter(text: str) -> Voter:
    """Parse a voter: `name`, `name->candidate@epoch`, or `name*@epoch` for a master.

    Optional suffixes: `obeyed=N` is the highest epoch that it has followed, `follows` means that it
    follows its candidate, and `alone` means that it has no quorum. All incarnations are "1".
    """
    text, *facts = text.split()
    name, arrow, vote = text.partition("->")
    name, star, own = name.partition("*@")
    candidate, _, epoch = (vote or f"{name}@{own}").partition("@")
    cast = Vote(int(epoch), candidate, "1") if arrow or star else None
    obeyed = [int(fact.removeprefix("obeyed=")) for fact in facts if fact.startswith("obeyed=")]
    obeyed = obeyed or [int(own or 0)]
    return Voter(
        name, "1", cast, bool(star), obeyed[0], "follows" in facts, 4, "alone" not in facts
    )


#: Test ID, local voter, usable peers, highest epoch, may start an election, expected vote.
CHOICES = [
    ("no vote while peers are expected", "beta", [], 0, False, None),
    ("single host votes for itself", "beta", [], 0, True, "beta@1"),
    ("the first in list order", "gamma", ["alpha", "beta"], 0, True, "alpha@1"),
    ("in a new epoch", "gamma", ["beta"], 4, True, "beta@5"),
    ("a master is followed at once", "beta", ["gamma*@3"], 3, False, "gamma@3"),
    ("master stays despite list order", "gamma*@3", ["alpha", "beta"], 3, True, "gamma@3"),
    ("joining host keeps the master", "alpha*@1", ["beta->beta@2"], 2, True, "alpha@1"),
    ("of two masters the higher epoch", "alpha*@1", ["beta*@2"], 2, True, "beta@2"),
    ("of two masters of one epoch the first", "beta*@2", ["alpha*@2"], 2, True, "alpha@2"),
    ("joins a peer's vote", "alpha", ["beta->beta@2"], 2, False, "beta@2"),
    ("unusable candidate is ignored", "alpha", ["beta->gamma@2"], 2, True, "alpha@3"),
    ("own vote competes equally", "alpha->alpha@2", ["beta->beta@2"], 2, True, "alpha@2"),
    ("rejects master of an older epoch", "alpha obeyed=4", ["beta*@3"], 4, True, "alpha@5"),
    ("outdated master starts an epoch", "beta*@3", ["alpha->alpha@5 obeyed=4"], 5, True, "beta@6"),
    ("master ignores a lone claim", "alpha*@1", ["beta->alpha@1", "gamma*@9"], 9, True, "alpha@1"),
    (
        "follower ignores a lone claim",
        "beta->alpha@1",
        ["alpha*@1", "gamma*@9"],
        9,
        True,
        "alpha@1",
    ),
    (
        "follower ignores a lone peer's epoch",
        "beta->alpha@1",
        ["alpha*@1", "gamma->gamma@9 obeyed=9"],
        9,
        True,
        "alpha@1",
    ),
    ("lone master steps down", "alpha*@3", ["beta*@2", "gamma->beta@2"], 3, True, None),
    ("follows an unreachable master", "alpha", ["beta->gamma@2 follows"], 2, True, "gamma@2"),
]

#: The same columns, with a required quorum of 2.
QUORUM_CHOICES = [
    ("no vote without a quorum", "alpha alone", [], 0, True, None),
    ("master steps down", "alpha*@3 alone", [], 3, True, None),
    ("no new epoch", "alpha->beta@3 alone", [], 3, True, None),
    ("follows a reachable master", "alpha alone", ["beta*@3"], 3, True, "beta@3"),
    ("candidate needs a quorum", "beta", ["alpha alone", "gamma"], 0, True, "beta@1"),
    ("even if it has votes", "beta->alpha@1", ["alpha alone"], 1, True, "beta@2"),
]


@pytest.mark.parametrize(
    ("me", "peers", "epoch", "may_elect", "vote"),
    [row[1:] for row in CHOICES],
    ids=[row[0] for row in CHOICES],
)
def test_vote_follows_the_election_rules(
    me: str, peers: list[str], epoch: int, may_elect: bool, vote: str | None
) -> None:
    chosen = choose(
        voter(me), [voter(p) for p in peers], rank=RANK, epoch=epoch, may_elect=may_elect
    )
    assert chosen == (voter(f"me->{vote}").vote if vote is not None else None)


@pytest.mark.parametrize(
    ("me", "peers", "epoch", "may_elect", "vote"),
    [row[1:] for row in QUORUM_CHOICES],
    ids=[row[0] for row in QUORUM_CHOICES],
)
def test_vote_follows_the_election_rules_with_a_required_quorum(
    me: str, peers: list[str], epoch: int, may_elect: bool, vote: str | None
) -> None:
    others = [voter(p) for p in peers]
    chosen = choose(voter(me), others, rank=RANK, epoch=epoch, may_elect=may_elect)
    assert chosen == (voter(f"me->{vote}").vote if vote is not None else None)


def test_candidate_cannot_win_without_a_quorum() -> None:
    assert wins(voter("alpha*@1"), [])
    assert not wins(voter("alpha*@1 alone"), [])


def test_vote_is_discarded_when_the_candidates_agent_restarts() -> None:
    me = voter("alpha->beta@1")
    beta = replace(voter("beta"), incarnation="2")
    chosen = choose(me, [beta], rank=RANK, epoch=1, may_elect=True)
    assert chosen == Vote(2, "alpha", "1")


WINS = [
    ("alone", "alpha->alpha@1", [], True),
    ("all of them", "alpha->alpha@1", ["beta->alpha@1", "gamma->alpha@1"], True),
    ("not all of them", "alpha->alpha@1", ["beta->alpha@1", "gamma"], False),
    ("an older vote", "alpha->alpha@2", ["beta->alpha@1"], False),
    ("master stays", "alpha*@1", ["beta"], True),
    ("own vote is for a peer", "alpha->beta@1", ["beta->beta@1"], False),
    ("no win without a vote", "alpha", [], False),
]


@pytest.mark.parametrize(
    ("me", "peers", "won"), [row[1:] for row in WINS], ids=[row[0] for row in WINS]
)
def test_candidate_wins_only_with_the_votes_of_all_peers(
    me: str, peers: list[str], won: bool
) -> None:
    assert wins(voter(me), [voter(p) for p in peers]) == won


@pytest.mark.slow
@given(
    st.lists(
        st.tuples(st.none() | st.tuples(st.integers(1, 4), st.integers(0, 3)), st.booleans()),
        min_size=1,
        max_size=4,
    ),
    st.randoms(use_true_random=False),
)
def test_agents_with_the_same_view_converge_on_one_master(
    begins: list[tuple[tuple[int, int] | None, bool]], rng: Random
) -> None:
    """They converge within a few heartbeat rounds, from any votes and in any order."""
    names = ["alpha", "beta", "gamma", "delta"][: len(begins)]
    voters = {}
    for name, (begin, leads) in zip(names, begins, strict=True):
        cast = Vote(begin[0], names[begin[1] % len(names)], "1") if begin is not None else None
        own = leads and cast is not None and cast.address == name
        voters[name] = Voter(name, "1", cast, own, cast.epoch if own and cast is not None else 0)
    for _ in range(8):
        for name in rng.sample(names, len(names)):
            me = voters[name]
            others = [v for n, v in voters.items() if n != name]
            seen = max((v.vote.epoch for v in voters.values() if v.vote is not None), default=0)
            vote = choose(me, others, rank=RANK, epoch=seen, may_elect=True)
            me = replace(me, vote=vote, leads=me.leads and vote == me.vote)
            voters[name] = replace(me, leads=wins(me, others))
    assert len({v.vote for v in voters.values()}) == 1
    assert [v.address for v in voters.values() if v.leads] == [
        v.vote.address for v in voters.values() if v.vote
    ][:1]


def test_two_masters_agree_on_the_winner_even_if_one_cannot_reach_a_follower() -> None:
    """Otherwise each would keep starting a higher epoch than the other."""
    first = Vote(1, "alpha", "1")
    second = Vote(2, "beta", "1")
    alpha = Voter("alpha", "1", first, leads=True, counts=2)
    beta = Voter("beta", "1", second, leads=True, counts=3)
    gamma = Voter("gamma", "1", second, follows=True, counts=2)
    assert outnumbers(second, first, (beta, alpha, gamma), str)
    assert not outnumbers(first, second, (alpha, beta), str)
