"""The rules of the election: the vote of an agent, and when votes make a master.

Invariants: every agent of one view that hears the same beats votes alike; nobody stands for
election, or begins an epoch, without the quorum; the word of one address never unseats a master
that others follow. Only another followed master, the loss of its quorum, or its own absence does.

Source: semantics, section 4. A peer is *usable* when it is RUNNING and each of us hears the
other. A master *leads* from the moment at which all who are usable to it vote for it; from
then on its claim goes with its beats, so that a joiner who still votes for somebody else does
not unseat it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from supvisors.core.messages import Vote

#: Order among candidates: the lowest comes first.
Rank = Callable[[str], int | str]


@dataclass(frozen=True, slots=True)
class Voter:
    """The vote of one agent, as its heartbeat says it.

    Attributes:
        leads: it is the master.
        obeyed: the highest epoch of a master that it has obeyed.
        follows: it obeys another agent, for which it votes.
        counts: how many addresses it hears, itself included.
        has_quorum: it reaches enough voters to be a candidate, according to its own table.
    """

    address: str
    incarnation: str
    vote: Vote | None = None
    leads: bool = False
    obeyed: int = 0
    follows: bool = False
    counts: int = 1
    has_quorum: bool = True

    @property
    def claim(self) -> Vote | None:
        """Its own mastership, None when it does not lead."""
        vote = self.vote
        own = vote is not None and (vote.address, vote.boot) == (self.address, self.incarnation)
        return vote if self.leads and own else None


def choose(
    me: Voter, usable: Sequence[Voter], *, rank: Rank, epoch: int, may_elect: bool
) -> Vote | None:
    """Return whom to vote for, None while there is nobody.

    A master that leads comes first: of several the one of the highest epoch, then the first in
    rank. A claim without followers does not count beside one that has followers. Where one of us
    has obeyed a higher epoch, a master goes on in a new one. Without a master, the one that a peer
    follows, though it is not heard here. Without one, the candidate of the highest epoch that any
    of us votes for; without one, the first in rank of us all, in a new epoch. None of these is
    below an epoch that one of us has obeyed.

    An agent without the quorum is no candidate, and begins no epoch.

    Args:
        me: this agent with its last vote.
        usable: the peers that are usable to it.
        rank: order of the address list.
        epoch: the highest that was ever seen.
        may_elect: whether a new epoch may be begun: who is expected has come or was judged.
    """
    claims = list(_claims(me, usable))
    followed = [claim for claim in claims if _is_followed(claim, (me, *usable))]
    if followed:
        alone = {claim.address for claim in claims if claim not in followed}
        usable = [voter for voter in usable if voter.address not in alone]
        claims = followed
    voters = [me, *usable]
    candidates = {voter.address: voter.incarnation for voter in voters if voter.has_quorum}

    def first(votes: list[Vote]) -> Vote:
        return min(votes, key=lambda vote: (-vote.epoch, rank(vote.address)))

    floor = max(voter.obeyed for voter in voters)
    if claims:
        master = first(claims)
        if master.epoch < floor and master.address == me.address:
            return replace(master, epoch=max(epoch, floor) + 1)
        if master.epoch >= me.obeyed:
            return master
        if followed:
            return None  # it hears what we have obeyed, and goes on in a new epoch
    votes = [(v, vote) for v in voters if (vote := v.vote) is not None and vote.epoch >= floor]
    here = {voter.address for voter in voters}
    followed = [vote for v, vote in votes if v.follows and v is not me and vote.address not in here]
    if followed:
        return first(followed)
    valid = [vote for _, vote in votes if candidates.get(vote.address) == vote.boot]
    if valid:
        return first(valid)
    if not may_elect or not me.has_quorum:
        return None
    address = min(candidates, key=rank)
    return Vote(max(epoch, floor) + 1, address, candidates[address])


def wins(me: Voter, usable: Sequence[Voter]) -> bool:
    """Tell whether this agent, by its vote and those of all who are usable to it, leads.

    Once it leads, it goes on while it votes for itself, and has the quorum: see `choose`.
    """
    vote = me.vote
    if (
        vote is None
        or (vote.address, vote.boot) != (me.address, me.incarnation)
        or not me.has_quorum
    ):
        return False
    return me.leads or all(voter.vote == vote for voter in usable)


def outnumbers(one: Vote, other: Vote, voters: Sequence[Voter], rank: Rank) -> bool:
    """Tell which of two masters that meet stays.

    It is the one that more follow, then the one that hears more, then the first in rank. The one
    that hears more may have followers that its rival does not hear.
    """

    def standing(master: Vote) -> tuple[int, int, int | str]:
        votes = [voter.vote for voter in voters if voter.vote is not None]
        mine = [v for v in votes if (v.address, v.boot) == (master.address, master.boot)]
        heard = sum(voter.counts for voter in voters if voter.address == master.address)
        return -len(mine), -heard, rank(master.address)

    return standing(one) < standing(other)


def _is_followed(claim: Vote, voters: Iterable[Voter]) -> bool:
    """Tell whether anybody but a master itself votes for it, in whichever epoch."""
    votes = [voter.vote for voter in voters if voter.address != claim.address]
    master = (claim.address, claim.boot)
    return any(vote is not None and (vote.address, vote.boot) == master for vote in votes)


def _claims(me: Voter, usable: Sequence[Voter]) -> Iterator[Vote]:
    for voter in (me, *usable):
        if voter.claim is not None and (voter is not me or me.has_quorum):
            yield voter.claim
