"""This agent's vote, and the master that it obeys.

Invariants: an agent obeys only the master that it votes for; epochs that it has seen never fall;
an agent that counts fewer addresses than the quorum neither leads nor begins an epoch.

Source: semantics, section 4.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from supvisors.core.cluster.ballots import Ballots
from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.election import Rank, Voter, choose, outnumbers, wins
from supvisors.core.cluster.roster import Roster
from supvisors.core.messages import Vote
from supvisors.core.shared import Shared
from supvisors.core.state.address import JUDGED, Address
from supvisors.core.state.mask import Mask, with_member
from supvisors.model import AddressState

#: Ticks in which two masters that meet count who follows them, and in which they settle it.
COUNT_TICKS: Final = 1.2
MEETING_TICKS: Final = 3.0
#: Addresses that one sentence names.
NAMES_MAX: Final = 20


class Leadership:
    """The vote of this agent, and the master by that vote.

    Args:
        tick_s: time between two beats.
        directors: the addresses that may lead; nobody else is voted for, or has a vote that counts.

    Attributes:
        vote: the last one, None before the first.
        leads: this agent is the master.
        master: the address that is obeyed, None without one.
        highest_epoch_obeyed: of any master.
        has_rival: two masters have met and are settling which of them stays.
    """

    def __init__(
        self,
        shared: Shared,
        incarnation: str,
        tick_s: float,
        directors: Directors,
        roster: Roster,
    ) -> None:
        self._addresses = shared.addresses
        self._clock = shared.clock
        self._roster = roster
        self._ballots = Ballots(shared.addresses)
        #: the peers whose address list is not ours
        self._unlike = 0
        self._local = shared.addresses.local
        self._incarnation = incarnation
        self._tick_s = tick_s
        self._directors = directors
        self._met_s: float | None = None
        self._doubted_s: float | None = None
        self._outbox = shared.outbox
        self._epoch = 0
        #: the highest epoch that an address without a vote has obeyed, and those that were believed
        self._floor = 0
        self._believed = 0
        #: the highest one that a director has obeyed, which may have no master now
        self._directors_obeyed = 0
        #: the directors that were usable when those were believed
        self._believed_among = 0
        self.vote: Vote | None = None
        self.leads = False
        self.master: Address | None = None
        self.highest_epoch_obeyed = 0
        self.has_rival = False

    def hear(self, peers: Mask) -> None:
        """Take the votes of these directors from their last beats."""
        for peer in self._addresses.of(peers):
            if peer.heartbeat is None:
                continue
            self._ballots.cast(peer, _voter(peer))
            self._directors_obeyed = max(self._directors_obeyed, peer.heartbeat.obeyed)
            if peer.heartbeat.vote is not None:
                self._epoch = max(self._epoch, peer.heartbeat.vote.epoch)
            is_alike = peer.heartbeat.digests.addresses == self._roster.digests.addresses
            self._unlike = with_member(self._unlike, peer.bit, not is_alike)

    def hear_obeyed(self, changed: Mask, directors: Mask, usable: Mask) -> None:
        """Learn from addresses that are no directors which epoch they would refuse.

        They may have outlived all directors. Each is believed once: else one of them could have the
        master begin an epoch at every beat. It is believed anew when a director comes or goes,
        since only then can an epoch have been missed here.

        Args:
            changed: the peers of which anything may have changed since the last call.
        """
        if usable & directors != self._believed_among:
            changed |= self._believed
            self._believed = 0
            self._believed_among = usable & directors
        for peer in self._addresses.of(changed & ~directors & ~self._believed):
            if peer.heartbeat is not None and peer.heartbeat.obeyed > self.highest_epoch:
                self._floor = peer.heartbeat.obeyed
                self._believed = self._believed | peer.bit

    @property
    def highest_epoch(self) -> int:
        """The highest epoch that was heard of."""
        return max(self._epoch, self._floor, self._directors_obeyed, self.highest_epoch_obeyed)

    def exceed(self, epoch: int) -> None:
        """Use no epoch below this one. A master in a lower epoch continues in a new one."""
        self._floor = max(self._floor, epoch)

    def restore(self, epoch: int) -> None:
        """Take the highest epoch that a previous agent of this host has promised."""
        self.highest_epoch_obeyed = epoch

    def follow(self, usable: Mask, held: Vote | None) -> bool:
        """Obey the highest claim, without an election; return whether there is another master.

        Args:
            usable: the usable directors.
            held: the mastership of this agent by its lease, None without one.
        """
        voters = self._ballots.all(usable)
        claims = [c for c in (held, *(voter.claim for voter in voters)) if c is not None]
        claims = [claim for claim in claims if claim.epoch >= self.highest_epoch_obeyed]
        vote = max(claims, key=lambda claim: claim.epoch, default=None)
        if vote != self.vote:
            self._note_vote(vote)
        self.vote = vote
        self.leads = vote is not None and vote == held
        return self._obey(voters)

    def elect(
        self, usable: Mask, *, may_elect: bool, has_quorum: bool, may_split: bool, heard: int
    ) -> bool:
        """Vote anew; return whether there is another master, or none any more.

        Args:
            usable: the usable directors.
            may_elect: a new epoch may be begun.
            has_quorum: this agent reaches enough voters to lead.
            may_split: both sides of a partition can have a quorum.
            heard: how many our beats say that we hear, ours included.
        """
        self._epoch = max(self._epoch, self.vote.epoch if self.vote is not None else 0)
        # lists that differ in order give no common one: then names do
        alike = not usable & self._unlike
        voters = self._ballots.sample(usable, self.vote) if alike else self._ballots.all(usable)
        # whose supervisord is dead does what the master of the others says, and is none of them
        is_orphaned = self._local.state is AddressState.SILENT
        may_lead = self._directors.may(self._local.name) and not is_orphaned
        may_lead = may_lead and not self._roster.has_left
        me = self._me(has_quorum and may_lead)
        vote = None
        if self._local.state is AddressState.RUNNING or is_orphaned:
            rank: Rank = self._index if alike else str
            epoch = max(self._epoch, self._floor)
            vote = choose(me, voters, rank=rank, epoch=epoch, may_elect=may_elect)
            vote = self._doubt(voters, vote)
            if may_split:
                vote = self._meet(replace(me, counts=heard), voters, vote, rank, usable)
        if vote != self.vote:
            self._note_vote(vote)
            self.leads = self.leads and _is_of_one(self.vote, vote)
            self.vote = vote
        self.leads = wins(self._me(me.has_quorum), voters)
        return self._obey(voters)

    def _obey(self, voters: Sequence[Voter]) -> bool:
        before = self.master
        vote = self.vote
        self.master = self._master(voters)
        if self.master is not None and vote is not None:
            highest = self.highest_epoch_obeyed
            assert vote.epoch >= highest, f"epoch {vote.epoch} after {highest}"
            self.highest_epoch_obeyed = vote.epoch
        if self.master is not before:
            name = self.master.name if self.master is not None else None
            epoch = vote.epoch if vote is not None else None
            self._outbox.note("master changed", ("master", name), ("epoch", epoch))
        return self.master is not before

    def _doubt(self, voters: Sequence[Voter], chosen: Vote | None) -> Vote | None:
        """Return whom to vote for where this master hears of a higher epoch, and may stay.

        It may have missed the election of another one, whose followers are heard in a moment. Until
        then it neither acts nor goes on in a new epoch.
        """
        own = self.vote
        now = self._clock.now
        if not self.leads or own is None or chosen is None or not _is_of_one(own, chosen):
            self._doubted_s = None
            self.has_rival = False
            return chosen
        is_challenged = any(v.claim is not None and v.claim.epoch > own.epoch for v in voters)
        if chosen == own and not is_challenged:
            self._doubted_s = None
            self.has_rival = False
            return chosen
        if self._doubted_s is None:
            self._doubted_s = now
        self.has_rival = now < self._doubted_s + COUNT_TICKS * self._tick_s
        return own if self.has_rival else chosen

    def _meet(
        self, me: Voter, voters: Sequence[Voter], chosen: Vote | None, rank: Rank, usable: Mask
    ) -> Vote | None:
        """Return whom to vote for where two masters may have met, each with its followers.

        Those stay with theirs until the masters have settled it: the one that more follow takes a
        new epoch above both.
        """
        own = self.vote
        now = self._clock.now
        claims = [claim for voter in (me, *voters) if (claim := voter.claim) is not None]
        rivals = [claim for claim in claims if claim != own]
        if own is None or own not in claims or not rivals:
            self._met_s = None
            return chosen
        if self._met_s is None:
            self._met_s = now
        self.has_rival = now < self._met_s + MEETING_TICKS * self._tick_s
        if not self.has_rival:
            return chosen
        is_counted = now >= self._met_s + COUNT_TICKS * self._tick_s
        is_topped = any(own.epoch <= rival.epoch for rival in rivals)
        if me.leads and is_counted and is_topped:
            everybody = (me, *self._ballots.all(usable))
            if all(outnumbers(own, rival, everybody, rank) for rival in rivals):
                return replace(own, epoch=self._epoch + 1)
        return own

    @property
    def obeys(self) -> Vote | None:
        """The mastership that is obeyed, None without one."""
        return self.vote if self.master is not None else None

    def why_no_master(self, count: int, voter_count: int, quorum: int) -> str:
        """Return a sentence that tells operators why there is no master.

        Args:
            count: how many of the voters are usable, including this host if it is one.
        """
        waited = [a.name for a in self._addresses if a.state not in JUDGED]
        if len(waited) > NAMES_MAX:
            waited[NAMES_MAX:] = [f"{len(waited) - NAMES_MAX} more"]
        if self.vote is None and 0 < count < quorum and not waited:
            return (
                f"no quorum: only {count} of {voter_count} hosts can be reached and "
                f"{quorum} are needed, so there is no master, and automatic starts and failover "
                "are suspended. Hint: bring the missing hosts back. If they are lost for good, run "
                "'supvisors cluster recover'"
            )
        if self.vote is None and self._directors.words and not waited:
            return (
                "no master: this host cannot reach any of the directors "
                f"({self._directors.words}), the hosts that can become master. Hint: check those "
                "hosts and the network"
            )
        if self.vote is None:
            return f"no master: waiting for {', '.join(waited) or 'heartbeats'}"
        voted = self.vote.address
        if voted == self._local.name:
            others = [a.name for a in self._addresses if self._votes_otherwise(a)]
            return (
                f"no master: this host is a candidate for master, but {', '.join(others)} voted "
                "for another candidate, and the two candidates have no working connection. Hint: "
                "check the network"
            )
        if any(peer.heartbeat is not None and peer.heartbeat.follows for peer in self._addresses):
            return (
                f"no master: the other hosts follow {voted} as their master, but this host cannot "
                "reach it. Hint: check "
                f"the network to {voted}"
            )
        return f"no master: the election is in progress, and this host has voted for {voted}"

    def _me(self, has_quorum: bool) -> Voter:
        name = self._local.name
        obeyed = max(self.highest_epoch_obeyed, self._floor if self.leads else 0)
        return Voter(name, self._incarnation, self.vote, self.leads, obeyed, has_quorum=has_quorum)

    def _index(self, name: str) -> int:
        address = self._addresses.get(name)  # a peer may vote for anything
        return address.index if address is not None else len(self._addresses)

    def _master(self, voters: Sequence[Voter]) -> Address | None:
        if self.leads:
            return self._local
        vote = self.vote
        is_claimed = vote is not None and any(voter.claim == vote for voter in voters)
        return self._addresses[vote.address] if vote is not None and is_claimed else None

    def _votes_otherwise(self, peer: Address) -> bool:
        return (
            peer.state is AddressState.RUNNING
            and peer.heartbeat is not None
            and peer.heartbeat.vote != self.vote
        )

    def _note_vote(self, vote: Vote | None) -> None:
        self._outbox.note(
            "vote for master changed",
            ("to", vote.address if vote is not None else None),
            ("epoch", vote.epoch if vote is not None else None),
            level="debug",
        )


def _is_of_one(before: Vote | None, vote: Vote | None) -> bool:
    """Tell whether two votes are for the same master, be it in another epoch."""
    if before is None or vote is None:
        return False
    return (before.address, before.boot) == (vote.address, vote.boot)


def _voter(peer: Address) -> Voter:
    heartbeat = peer.heartbeat
    assert heartbeat is not None, f"{peer.name} is usable and was never heard"
    return Voter(
        peer.name,
        peer.incarnation,
        heartbeat.vote,
        heartbeat.leads,
        heartbeat.obeyed,
        heartbeat.follows,
        peer.report.heard_count,
        not heartbeat.lacks_quorum,
    )
