"""The rules of the master election, as pure functions (semantics, section 4).

A peer is *usable* if it is RUNNING and heartbeats arrive in both directions. A candidate becomes
master when all its usable peers vote for it. From then on its heartbeats carry a *claim*, so a
joining host that still votes for another candidate does not depose it.

Agents that receive the same heartbeats vote the same way. An agent without a quorum is not a
candidate and starts no epoch. A single host cannot depose a master that has followers. Such a
master loses its role only to another master with followers, by losing its quorum, by shutting down,
or by becoming unreachable.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from supvisors.core.protocol.messages import Vote

#: The sort key for candidates. The lowest value is preferred.
Rank = Callable[[str], int | str]


@dataclass(frozen=True, slots=True)
class Voter:
    """The vote of one agent, as reported in its heartbeat.

    Attributes:
        leads: it is the master.
        followed_epoch: the highest epoch of any master that it has followed.
        follows: it follows the agent that it votes for.
        counts: the number of addresses that it can reach, including itself.
        has_quorum: it reaches enough voters to be a candidate, according to its own table. False
            while its supervisord shuts down, so that it votes but cannot be master.
    """

    address: str
    incarnation: str
    vote: Vote | None = None
    leads: bool = False
    followed_epoch: int = 0
    follows: bool = False
    counts: int = 1
    has_quorum: bool = True

    @property
    def claim(self) -> Vote | None:
        """The agent's vote for itself, with its epoch, if it is the master; otherwise None."""
        vote = self.vote
        own = vote is not None and (vote.address, vote.boot) == (self.address, self.incarnation)
        return vote if self.leads and own else None


def choose(
    me: Voter, usable: Sequence[Voter], *, rank: Rank, epoch: int, may_elect: bool
) -> Vote | None:
    """Return this agent's vote, or None if there is no candidate.

    The first of these rules that applies decides:

    - An existing master, preferring the highest epoch and then the rank. A master without followers
      is ignored if another has followers. If any voter has followed a higher epoch, the master
      continues in a new one.
    - The master that a peer follows, even though it is unreachable from here.
    - The candidate with the highest epoch that already has a vote.
    - The first candidate by rank, in a new epoch.

    The last three rules never select an epoch below one that a voter has followed. An agent without
    a quorum is not a candidate and starts no epoch.

    Args:
        me: this agent with its last vote.
        usable: its usable peers.
        rank: the order of the address list.
        epoch: the highest epoch seen so far.
        may_elect: whether a new epoch may start, because no expected host is still awaited.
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

    floor = max(voter.followed_epoch for voter in voters)
    if claims:
        master = first(claims)
        if master.epoch < floor and master.address == me.address:
            return replace(master, epoch=max(epoch, floor) + 1)
        if master.epoch >= me.followed_epoch:
            return master
        if followed:
            return None  # The master will see our higher epoch and continue in a new one.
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
    """Return whether this agent is the master, given its own vote and those of its usable peers.

    A master keeps its role while it votes for itself and has a quorum; see `choose`.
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
    """Return whether master `one` stays when it meets master `other` after a partition.

    The master with more followers wins, then the one that reaches more hosts, then the first by
    rank. Reach matters because a master may have followers that its rival cannot see.
    """

    def standing(master: Vote) -> tuple[int, int, int | str]:
        votes = [voter.vote for voter in voters if voter.vote is not None]
        mine = [v for v in votes if (v.address, v.boot) == (master.address, master.boot)]
        reachable_count = sum(voter.counts for voter in voters if voter.address == master.address)
        return -len(mine), -reachable_count, rank(master.address)

    return standing(one) < standing(other)


def _is_followed(claim: Vote, voters: Iterable[Voter]) -> bool:
    """Return whether any other agent votes for the master named in `claim`, in any epoch."""
    votes = [voter.vote for voter in voters if voter.address != claim.address]
    master = (claim.address, claim.boot)
    return any(vote is not None and (vote.address, vote.boot) == master for vote in votes)


def _claims(me: Voter, usable: Sequence[Voter]) -> Iterator[Vote]:
    for voter in (me, *usable):
        if voter.claim is not None and (voter is not me or me.has_quorum):
            yield voter.claim
