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
    # A master that no other agent follows, such as one that returns from a pause, must not depose
    # one that has followers. It does not count as a voter either.
    claims = list(_claims(me, usable))
    followed_claims = [claim for claim in claims if _is_followed(claim, (me, *usable))]
    if followed_claims:
        unfollowed = {claim.address for claim in claims if claim not in followed_claims}
        usable = [voter for voter in usable if voter.address not in unfollowed]
        claims = followed_claims

    # No agent follows a master whose epoch is lower than one that it has followed before.
    voters = [me, *usable]
    lowest_epoch = max(voter.followed_epoch for voter in voters)
    new_epoch = max(epoch, lowest_epoch) + 1

    # A master exists.
    if claims:
        master = _preferred(claims, rank)
        if master.address == me.address and master.epoch < lowest_epoch:
            return replace(master, epoch=new_epoch)
        if master.epoch >= me.followed_epoch:
            return master
        if followed_claims:
            return None  # The master will see our higher epoch and continue in a new one.

    # A peer follows a master that is unreachable from here, as over a single broken link.
    if distant := _unreachable_masters(me, usable, lowest_epoch):
        return _preferred(distant, rank)

    # An election is in progress.
    candidates = {voter.address: voter.incarnation for voter in voters if voter.has_quorum}
    votes = [voter.vote for voter in voters if voter.vote is not None]
    valid = [
        vote
        for vote in votes
        if vote.epoch >= lowest_epoch and candidates.get(vote.address) == vote.boot
    ]
    if valid:
        return _preferred(valid, rank)

    # This agent begins an election.
    if not may_elect or not me.has_quorum:
        return None
    address = min(candidates, key=rank)
    return Vote(new_epoch, address, candidates[address])


def _preferred(votes: Sequence[Vote], rank: Rank) -> Vote:
    """Return the vote with the highest epoch, and among those the first by rank."""
    return min(votes, key=lambda vote: (-vote.epoch, rank(vote.address)))


def _unreachable_masters(me: Voter, usable: Sequence[Voter], lowest_epoch: int) -> list[Vote]:
    """Return the masters that usable peers follow, and that are not usable peers themselves."""
    reachable = {voter.address for voter in (me, *usable)}

    masters = []
    for peer in usable:
        vote = peer.vote
        if peer.follows and vote and vote.epoch >= lowest_epoch and vote.address not in reachable:
            masters.append(vote)
    return masters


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
