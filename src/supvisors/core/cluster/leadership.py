"""Tracks this agent's vote and the master that it follows (semantics, section 4).

An agent follows only the master that it votes for, and its highest known epoch never decreases. An
agent without a quorum cannot be master or start an epoch.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.election import Rank, Voter, choose, outnumbers, wins
from supvisors.core.cluster.roster import Roster
from supvisors.core.protocol.messages import Vote
from supvisors.core.shared import Shared
from supvisors.core.state.address import SETTLED_STATES, Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.core.state.address_table import AddressTable
from supvisors.domain.model import AddressState
from supvisors.domain.name_lists import abridged
from supvisors.domain.notice import Notice

#: When two masters meet: the ticks for counting their followers, and for deciding which one stays.
COUNT_TICKS: Final = 1.2
MEETING_TICKS: Final = 3.0
#: The maximum number of hosts that one message names.
NAMES_MAX: Final = 20

#: The fields of a `Voter` that the election uses, apart from its identity.
_Ballot = tuple[Vote | None, Vote | None, int, bool, bool]


class Ballots:
    """Groups the peers by their last vote, so that an election need not examine every peer.

    `choose` and `wins` give the same result for `sample` as for all voters.
    """

    def __init__(self, addresses: AddressTable) -> None:
        self._addresses = addresses
        self._voters: dict[Address, Voter] = {}
        self._groups: dict[_Ballot, AddressSet] = {}

    def cast(self, peer: Address, voter: Voter) -> None:
        """Store a peer's latest vote in the master election, replacing its previous vote."""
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
                if vote is not None:
                    named.append(vote.address)
        return self.all(firsts | (self._addresses.set_of(named) & peers))

    def _join(self, peer: Address, voter: Voter) -> None:
        ballot = self._ballot(voter)
        self._groups[ballot] = self._groups.get(ballot, NO_ADDRESSES) | peer.as_set

    def _ballot(self, voter: Voter) -> _Ballot:
        return voter.vote, voter.claim, voter.followed_epoch, voter.follows, voter.has_quorum


class Leadership:
    """Runs this agent's part of the master election, and tracks the resulting master.

    Args:
        tick_s: the time between two heartbeats.
        directors: the hosts that can vote and be elected.

    Attributes:
        vote: the current vote, or None.
        leads: this agent is the master.
        master: the current master, or None.
        highest_epoch_followed: the highest epoch of any master that this agent has followed.
        has_rival: two masters have met and are deciding which of them stays.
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
        #: The peers whose address list differs from the local one.
        self._different_list = NO_ADDRESSES
        self._local = shared.addresses.local
        self._incarnation = incarnation
        self._tick_s = tick_s
        self._directors = directors

        self._met_s: float | None = None
        self._challenged_s: float | None = None
        self._outbox = shared.outbox

        self._epoch = 0
        #: The highest epoch that a non-director has followed, and the hosts whose epoch was
        #: accepted.
        self._floor = 0
        self._accepted = NO_ADDRESSES
        #: The highest epoch that a director has followed. That epoch may have no master now.
        self._directors_epoch = 0
        #: The directors that were usable when those epochs were accepted.
        self._accepted_among = NO_ADDRESSES

        self.vote: Vote | None = None
        self.leads = False
        self.master: Address | None = None
        self.highest_epoch_followed = 0
        self.has_rival = False

    def update_votes(self, peers: AddressSet) -> None:
        """Read the master election votes of these peers from their last heartbeats."""
        for peer in self._addresses.of(peers):
            if peer.heartbeat is None:
                continue
            self._ballots.cast(peer, _voter(peer))
            self._directors_epoch = max(self._directors_epoch, peer.heartbeat.followed_epoch)
            if peer.heartbeat.vote is not None:
                self._epoch = max(self._epoch, peer.heartbeat.vote.epoch)
            is_alike = peer.heartbeat.digests.addresses == self._roster.digests.addresses
            self._different_list = self._different_list.with_member(peer, not is_alike)

    def update_followed_epochs(
        self, changed: AddressSet, directors: AddressSet, usable: AddressSet
    ) -> None:
        """Make future elections use an epoch above any that a non-voting host has followed.

        Those hosts reject a master with a lower epoch, and they may have outlived all directors.

        Each host's epoch is accepted only once, or the host could force a new epoch with every
        heartbeat. It is accepted again after the usable directors change, because only then can
        this agent have missed an epoch.

        Args:
            changed: the peers that may have changed since the last call.
        """
        usable_directors = usable & directors
        if usable_directors != self._accepted_among:
            changed |= self._accepted
            self._accepted = NO_ADDRESSES
            self._accepted_among = usable_directors
        for peer in self._addresses.of(changed - directors - self._accepted):
            if peer.heartbeat is not None and peer.heartbeat.followed_epoch > self.highest_epoch:
                self._floor = peer.heartbeat.followed_epoch
                self._accepted = self._accepted | peer.as_set

    @property
    def highest_epoch(self) -> int:
        """The highest epoch (the number of a master's term) that this agent knows of."""
        return max(self._epoch, self._floor, self._directors_epoch, self.highest_epoch_followed)

    def exceed(self, epoch: int) -> None:
        """Set the minimum election epoch. A master in a lower epoch continues in a new one."""
        self._floor = max(self._floor, epoch)

    def restore(self, epoch: int) -> None:
        """Restore the highest master epoch that this host had accepted before its restart."""
        self.highest_epoch_followed = epoch

    def follow(self, usable: AddressSet, held: Vote | None) -> bool:
        """Follow the announced master with the highest epoch, without holding an election.

        Return whether the master changed.

        Args:
            usable: the directors with which heartbeats arrive in both directions.
            held: this agent's vote for itself if it holds the master lease, otherwise None.
        """
        voters = self._ballots.all(usable)
        claims = [c for c in (held, *(voter.claim for voter in voters)) if c is not None]
        claims = [claim for claim in claims if claim.epoch >= self.highest_epoch_followed]
        vote = max(claims, key=lambda claim: claim.epoch, default=None)
        if vote != self.vote:
            self._note_vote(vote)
        self.vote = vote
        self.leads = vote is not None and vote == held
        return self._update_master(voters)

    def elect(
        self,
        usable: AddressSet,
        *,
        may_elect: bool,
        has_quorum: bool,
        may_split: bool,
        reachable_count: int,
    ) -> bool:
        """Recompute this agent's vote in the master election. Return whether the master changed.

        Args:
            usable: the usable directors.
            may_elect: a new epoch may be started.
            has_quorum: this agent reaches enough voters to be master, and is not shutting down.
            may_split: both sides of a partition can have a quorum.
            reachable_count: the number of hosts that this agent's heartbeats report as reachable,
                including itself.
        """
        self._epoch = max(self._epoch, self.vote.epoch if self.vote is not None else 0)
        # If the address lists differ, they give no common order, so candidates are ranked by name.
        alike = not usable.intersects(self._different_list)
        voters = self._ballots.sample(usable, self.vote) if alike else self._ballots.all(usable)

        # An agent whose supervisord is dead follows the master but cannot become master.
        is_orphaned = self._local.state is AddressState.SILENT
        may_lead = self._directors.may_lead(self._local.name) and not is_orphaned
        may_lead = may_lead and not self._roster.has_left
        me = self._me(has_quorum and may_lead)

        vote = None
        if self._local.state is AddressState.RUNNING or is_orphaned:
            rank: Rank = self._index if alike else str
            epoch = max(self._epoch, self._floor)
            vote = choose(me, voters, rank=rank, epoch=epoch, may_elect=may_elect)
            vote = self._delay_if_challenged(voters, vote)
            if may_split:
                vote = self._resolve_rivalry(
                    replace(me, counts=reachable_count), voters, vote, rank, usable
                )

        if vote != self.vote:
            self._note_vote(vote)
            self.leads = self.leads and _is_same_master(self.vote, vote)
            self.vote = vote
        self.leads = wins(self._me(me.has_quorum), voters)
        return self._update_master(voters)

    def _update_master(self, voters: Sequence[Voter]) -> bool:
        before = self.master
        vote = self.vote
        self.master = self._master(voters)
        if self.master is not None and vote is not None:
            highest = self.highest_epoch_followed
            assert vote.epoch >= highest, f"epoch {vote.epoch} after {highest}"
            self.highest_epoch_followed = vote.epoch
        if self.master is not before:
            name = self.master.name if self.master is not None else None
            epoch = vote.epoch if vote is not None else None
            self._outbox.note(
                "master changed", ("master", name), ("epoch", epoch), code="master_changed"
            )
        return self.master is not before

    def _delay_if_challenged(self, voters: Sequence[Voter], chosen: Vote | None) -> Vote | None:
        """Return the vote to cast, delaying a change if this master has seen a higher epoch.

        This master may have missed the election of another master, whose followers' heartbeats are
        about to arrive. For about one heartbeat period it keeps its old vote, and neither acts nor
        starts a new epoch.
        """
        own = self.vote
        now = self._clock.now
        if not self.leads or own is None or chosen is None or not _is_same_master(own, chosen):
            self._challenged_s = None
            self.has_rival = False
            return chosen

        is_challenged = any(v.claim is not None and v.claim.epoch > own.epoch for v in voters)
        if chosen == own and not is_challenged:
            self._challenged_s = None
            self.has_rival = False
            return chosen

        if self._challenged_s is None:
            self._challenged_s = now
        self.has_rival = now < self._challenged_s + COUNT_TICKS * self._tick_s
        return own if self.has_rival else chosen

    def _resolve_rivalry(
        self,
        me: Voter,
        voters: Sequence[Voter],
        chosen: Vote | None,
        rank: Rank,
        usable: AddressSet,
    ) -> Vote | None:
        """Return the vote to cast when two masters with followers meet after a network partition.

        Followers stay with their master until the one with more followers starts an epoch above
        both.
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
            all_voters = (me, *self._ballots.all(usable))
            if all(outnumbers(own, rival, all_voters, rank) for rival in rivals):
                return replace(own, epoch=self._epoch + 1)
        return own

    @property
    def followed_vote(self) -> Vote | None:
        """The current master's name, run ID and epoch, or None if there is no master."""
        return self.vote if self.master is not None else None

    def why_no_master(self, count: int, voter_count: int, quorum: int) -> Notice:
        """Return a message for operators that explains why there is no master.

        Args:
            count: the number of usable voters, including this host if it is one.
        """
        if self.vote is None:
            return self._why_no_vote(count, voter_count, quorum)

        voted = self.vote.address
        if voted == self._local.name:
            others = [a.name for a in self._addresses if self._votes_otherwise(a)]
            return Notice(
                "election_split",
                f"no master: this host is a candidate for master, but {', '.join(others)} voted "
                "for another candidate, and the two candidates have no working connection",
                "check the network",
            )

        # The others have a master, which this host cannot reach.
        if any(peer.heartbeat is not None and peer.heartbeat.follows for peer in self._addresses):
            return self.why_cut_off(voted)

        return Notice(
            "election_in_progress",
            f"no master: the election is in progress, and this host has voted for {voted}",
        )

    def _why_no_vote(self, count: int, voter_count: int, quorum: int) -> Notice:
        """Return why this agent has no candidate. The arguments are those of `why_no_master`."""
        if awaited := self._awaited_hosts():
            return Notice("awaiting_hosts", f"no master: waiting for {', '.join(awaited)}")

        # `cluster recover` needs a host that can become master.
        can_recover = count > 0 or self._directors.may_lead(self._local.name)
        if count < quorum and can_recover:
            return Notice(
                "no_quorum",
                f"no quorum: only {count} of {voter_count} hosts can be reached and {quorum} are "
                "needed, so there is no master, and there are no automatic starts or failovers",
                "bring the missing hosts back. If they are switched off, run 'supvisors cluster "
                "recover' to continue without them",
            )

        if self._directors.voters:
            role = "core" if self._directors.core else "directors"
            return Notice(
                "directors_unreachable",
                f"no master: this host cannot reach any of the {role} "
                f"({', '.join(self._directors.voters)}), the hosts that can become master",
                "check those hosts and the network",
            )

        return Notice("awaiting_hosts", "no master: waiting for heartbeats")

    def _awaited_hosts(self) -> list[str]:
        """Return the hosts that the election waits for. A long list ends with "N more"."""
        core = self._directors.core
        awaited = [
            each.name
            for each in self._addresses
            if each.state not in SETTLED_STATES
            if not core or each.name in core or each.is_followed
        ]
        return abridged(awaited, NAMES_MAX)

    def why_cut_off(self, master: str) -> Notice:
        """Return a message for operators about a master that only the other hosts can reach."""
        return Notice(
            "master_unreachable",
            f"no master: the other hosts follow {master} as their master, but this host cannot "
            "reach it",
            f"check the network link between {self._local.name} and {master}",
        )

    def _me(self, has_quorum: bool) -> Voter:
        name = self._local.name
        epoch = max(self.highest_epoch_followed, self._floor if self.leads else 0)
        return Voter(name, self._incarnation, self.vote, self.leads, epoch, has_quorum=has_quorum)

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


def _is_same_master(before: Vote | None, vote: Vote | None) -> bool:
    """Return whether two votes are for the same master, regardless of the epoch."""
    if before is None or vote is None:
        return False
    return (before.address, before.boot) == (vote.address, vote.boot)


def _voter(peer: Address) -> Voter:
    heartbeat = peer.heartbeat
    assert heartbeat is not None, f"{peer.name} is usable but has sent no heartbeat"
    return Voter(
        peer.name,
        peer.incarnation,
        heartbeat.vote,
        heartbeat.leads,
        heartbeat.followed_epoch,
        heartbeat.follows,
        peer.report.reachable_count,
        not (heartbeat.lacks_quorum or heartbeat.is_departing),
    )
