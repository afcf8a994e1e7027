"""Creates the components for membership, the roster, the election and failure detection.

`Coordinator.advance` runs them in order: the usable peers determine the votes, and the master
decides which hosts are lost. In NATS mode a lease replaces the votes. A member only follows the
master, and never declares a host lost.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from supvisors.core.cluster.absences import Absences
from supvisors.core.cluster.director_changes import DirectorChanges
from supvisors.core.cluster.directors import Directors, Standing
from supvisors.core.cluster.enrolment import Enrolment
from supvisors.core.cluster.failure_detector import FailureDetector
from supvisors.core.cluster.heartbeat import HeartbeatSender
from supvisors.core.cluster.host_loss import HostLosses, LossObserver
from supvisors.core.cluster.identity import NameHolders, OwnName
from supvisors.core.cluster.last_reports import LastReports
from supvisors.core.cluster.leadership import Leadership
from supvisors.core.cluster.lease import Lease
from supvisors.core.cluster.liveness_probes import LivenessProbes
from supvisors.core.cluster.membership import Membership, PeerLimits
from supvisors.core.cluster.peer_rpc import PeerCalls
from supvisors.core.cluster.roster import Roster
from supvisors.core.cluster.system_state import ENDING, StateTrigger, SystemState
from supvisors.core.protocol.inputs import BusInput, HeartbeatReceived, RemovalReported
from supvisors.core.protocol.messages import SavedTable
from supvisors.core.protocol.records import Machine
from supvisors.core.replication.quorum import Quorum
from supvisors.core.replication.replicated import ReplicatedStore
from supvisors.core.replication.streamed import StreamStore
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.domain.model import AddressState, Topology


@dataclass(frozen=True, slots=True)
class Mastership:
    """The options that determine which hosts can become master, and how many must agree."""

    quorum: int | None = 1
    directors: Sequence[str] = ()
    topology: Topology = Topology.MESH
    consoles: Sequence[str] = ()
    core: Sequence[str] = ()


class Coordinator:
    """Creates and runs the components for membership, master election and failure detection.

    Args:
        incarnation: the ID of this run of the agent.
        on_loss: called for each lost host.

    Attributes:
        lease: the master lease on a director in NATS mode, otherwise None.
        changed: the peers that may have changed since the orchestrator last cleared this set.
        is_starting: see `Heartbeat`. Once false, it stays false.
        table: this agent's copy of the assignment table, maintained by `store`. It is empty on a
            member.
    """

    def __init__(
        self,
        shared: Shared,
        incarnation: str,
        limits: PeerLimits,
        mastership: Mastership,
        roster: Roster,
        on_loss: LossObserver,
    ) -> None:
        self._local = shared.addresses.local
        self._clock = shared.clock
        self.roster = roster
        self.topology = mastership.topology
        self.system_state = SystemState(shared.outbox)
        self.absences = Absences(shared)

        self.probes = LivenessProbes(
            shared, limits.tick_period_s, limits.inactivity_s, self.machine_of
        )
        self.directors = Directors(
            mastership.directors,
            self._local.name,
            shared.outbox,
            self.topology,
            mastership.consoles,
            mastership.core,
        )
        directors = self.directors
        membership = Membership(shared, limits, self.absences, self.probes, directors, roster)
        self.membership = membership
        self.leadership = Leadership(shared, incarnation, limits.tick_period_s, directors, roster)

        self.lease = (
            Lease(shared, incarnation, directors.names.index(self._local.name), directors)
            if mastership.topology is Topology.NATS and not directors.is_member
            else None
        )
        self._incarnation = incarnation
        self.quorum = Quorum(shared.addresses, directors.voters, mastership.quorum, self.topology)
        store = StreamStore if self.topology is Topology.NATS else ReplicatedStore
        self.store: StreamStore | ReplicatedStore = store(shared, self.quorum, self.leadership)
        self.table = self.store.table

        self.holders = NameHolders(
            shared,
            limits,
            topology=self.topology,
            directors=directors,
            membership=membership,
            absences=self.absences,
            table=self.table,
        )
        self.own_name = OwnName(
            shared,
            limits,
            topology=self.topology,
            directors=directors,
            membership=membership,
            leadership=self.leadership,
            holders=self.holders,
        )

        self.losses = HostLosses(shared, membership, self.absences, on_loss)
        self.last_reports = LastReports(shared, membership, self.losses)
        self.detector = FailureDetector(
            shared, limits, membership, self.leadership, self.losses, self.probes, self.lease
        )

        self.enrolment = Enrolment(
            shared, roster, directors, membership, self.absences, self.losses, self.probes
        )
        self.director_changes = DirectorChanges(
            shared,
            directors=directors,
            roster=roster,
            membership=membership,
            enrolment=self.enrolment,
            quorum=self.quorum,
            table=self.table,
            lease=self.lease,
        )

        self.changed = NO_ADDRESSES
        self._addresses = shared.addresses
        self.is_starting = directors.has_members and not directors.is_member
        self.calls = PeerCalls(shared, incarnation)
        self.heartbeats = HeartbeatSender(shared.addresses, shared.outbox)

    def machine_of(self, peer: Address) -> Machine | None:
        """Return where the supervisord of a peer runs, if that is known."""
        latest = peer.heartbeat.machine if peer.heartbeat is not None else None
        return latest or self.holders.holder(peer)

    def ips(self) -> dict[str, str]:
        """Return the IP address that each host has last reported."""
        machines = {peer.name: self.machine_of(peer) for peer in self._addresses.peers}
        machines[self._local.name] = self.own_name.machine
        return {name: machine.ip for name, machine in machines.items() if machine and machine.ip}

    def load_table(self, saved: SavedTable | None) -> None:
        """Load the master's replicated records and the highest accepted master epoch from disk."""
        self.store.load(saved, self._incarnation)
        if saved is not None and saved.promise is not None:
            self.leadership.restore(saved.promise.epoch)

    @property
    def may_have_two_masters(self) -> bool:
        """Whether both sides of a partition can commit, so that one table is later discarded."""
        return self.quorum.is_low and not self.directors.has_members

    @property
    def is_two_hosts(self) -> bool:
        """Whether the cluster is only a pair, so that no host ever replaces one that vanishes."""
        return self.quorum.is_pair and len(self._addresses) == 2

    @property
    def lacks_partner(self) -> bool:
        """Whether this host is one of a pair, and has no master for lack of the other."""
        if not self.quorum.is_pair or self._local not in self.quorum.directors:
            return False
        if self.roster.has_left or self.own_name.is_suspended or self.awaits_roster:
            return False
        return self.leadership.master is None and not self.has_quorum

    @property
    def may_exit(self) -> bool:
        """Whether this agent can exit now without needlessly weakening the cluster's quorum."""
        membership = self.membership
        if self.quorum.is_pair and self.store.is_departing and self._local in self.quorum.voters:
            # In a rolling reboot, the other host may be back but still connecting.
            connecting = membership.presumed_alive - membership.present - membership.departing
            if connecting.intersects(self.quorum.directors - membership.leaving):
                return False
        return self.store.may_exit

    def has_missed_commit(self, *, own_timestamp: int, table_timestamp: int) -> bool:
        """Return whether the table lacks a record that this director has from another master."""
        if own_timestamp <= table_timestamp or not self.may_have_two_masters:
            return False

        # A record from before this host was added belongs to another cluster.
        local = self._addresses.local.name
        entry = self.roster.get(local)
        if entry is not None and own_timestamp <= entry.stamp:
            return False
        return self.directors.includes(local)

    def flush_table(self) -> None:
        """Start to commit the master's queued writes to the replicated assignment table."""
        self.store.flush(may_change_voters=self.system_state.state not in ENDING)

    def advance(self, *, is_tick: bool, is_shutting_down: bool) -> None:
        """Determine the master, follow its state, and declare or apply the loss of hosts.

        Args:
            is_tick: whether this iteration handles the local tick.
            is_shutting_down: whether the local supervisord is stopping its programs to exit.
        """
        membership = self.membership
        changed = membership.take_changed()
        self.director_changes.advance(changed, is_tick=is_tick)
        changed |= membership.take_changed()

        self.store.count_voters()
        self.store.review_founding(membership.present, is_configured=not self.roster.has_changed)
        self.own_name.review()
        self.store.is_departing = is_shutting_down and self.system_state.state not in ENDING
        has_quorum = self.has_quorum
        self.changed |= changed
        self._review_removal()

        # Count the votes, and follow the master that results.
        self.leadership.update_votes(changed & membership.voters)
        self.leadership.update_followed_epochs(changed, membership.voters, membership.usable)
        is_candidate = has_quorum and not self.store.is_departing
        is_new = self._find_master(membership.usable & membership.voters, is_candidate)
        self._follow_master_state(is_new)

        if self.directors.is_member:
            return

        if self.is_starting:
            awaited = self._addresses.in_state(AddressState.UNKNOWN, AddressState.CHECKING)
            self.is_starting = awaited.intersects(self.losses.unlisted | self._local.as_set)

        if is_tick and self.leadership.leads:
            self.absences.expect(membership.usable - membership.observers, self._clock.wall_ns)
        if self.lease is not None and self.leadership.leads:
            self.enrolment.note_endpoints(self._addresses.others if is_new else changed)

        self.detector.advance(changed, has_quorum=has_quorum, is_new=is_new, is_tick=is_tick)
        if is_tick:
            self.last_reports.tick()
        self._advance_store(is_tick=is_tick)

    def _advance_store(self, *, is_tick: bool) -> None:
        membership = self.membership
        away = self.absences.absent | membership.departing
        if self.store.is_departing:
            away |= self._local.as_set
        self.store.advance(membership.present, away, is_tick=is_tick)

    def _review_removal(self) -> None:
        """As a director, decide whether the reports of this host's removal are true."""
        self.roster.rejected_by &= self._addresses.all - self.membership.usable
        if self.directors.is_member:
            return
        if self._is_accepted:
            self.roster.is_reported_removed = False  # their roster has arrived
        elif self.roster.rejected_by:
            self.roster.is_reported_removed = True

    def handle_removal_notice(self, peer: Address, fact: BusInput) -> bool:
        """Record and return whether a message reports that this host was removed."""
        name = self._local.name
        if isinstance(fact, RemovalReported):
            # If other directors accept this host, the sender has missed that it was added again.
            is_director = self.directors.includes(peer.name)
            self.roster.rejected_by = self.roster.rejected_by.with_member(peer, is_director)
            is_notice = is_director and not self._is_accepted
        elif isinstance(fact, HeartbeatReceived) and fact.heartbeat.leads:
            is_notice = name in fact.heartbeat.removed
            self.roster.rejected_by = self.roster.rejected_by.with_member(peer, is_notice)
            if any(fence.fenced and fence.address == name for fence in fact.heartbeat.fences):
                # The fence shows that this host was added again.
                self.roster.is_reported_removed = False
        else:
            return False

        self.roster.is_reported_removed |= is_notice
        return is_notice

    @property
    def _is_accepted(self) -> bool:
        """Whether the cluster still treats this host as one of its hosts.

        That requires contact with a director. A director also needs a quorum.

        Other directors may have been removed together with this host, and they can even be a quorum
        after a forced recovery. Those that are rejected too therefore prove nothing.
        """
        usable = self.membership.usable & self.membership.directors
        if self.directors.is_member:
            return bool(usable)
        if self.roster.rejected_by:
            heartbeats = (peer.heartbeat for peer in self._addresses.of(usable))
            return self.has_quorum and any(each and not each.is_rejected for each in heartbeats)
        return bool(usable) and self.has_quorum

    def standing(self, name: str) -> Standing:
        """Return a host's status in the cluster: admitted, unconfirmed, fenced or removed.

        The status determines whether this agent serves the host's requests. Fenced means that the
        host was excluded. Unconfirmed means that the host is unknown here, or that this agent's
        host list may be outdated.
        """
        entry = self.roster.get(name)
        host = self._addresses.get(name)
        if host is self._local:
            return Standing.ADMITTED
        if entry is not None and entry.removed:
            return Standing.REMOVED
        if self.membership.fences.is_fenced(name):
            return Standing.FENCED
        # A director that follows a master has merged its roster and its fences.
        is_current = self.leadership.master is not None or self.membership.assembled
        return Standing.ADMITTED if host is not None and is_current else Standing.UNCONFIRMED

    @property
    def has_quorum(self) -> bool:
        """Whether this agent reaches enough voters to be the master."""
        may_lead = not self.own_name.is_suspended and not self.awaits_roster
        return may_lead and self.quorum.may_elect(self.membership.present)

    @property
    def awaits_roster(self) -> bool:
        """Whether this host has lost the host list, and would form a second cluster by itself."""
        return bool(self.roster.missing) and self.membership.present == self._local.as_set

    @property
    def lacks_quorum(self) -> bool:
        """Whether this host is eligible to be master, but reaches too few hosts for an election.

        Unlike `has_quorum`, this also counts hosts that are still connecting.
        """
        hosts = self.membership.presumed_alive | self._local.as_set
        return self.directors.may_lead(self._local.name) and not self.quorum.may_elect(hosts)

    @property
    def cannot_commit(self) -> bool:
        """Whether this host is the master, but cannot store its decisions or must make none."""
        return self.leadership.leads and self.table.obstacle is not None

    @property
    def has_working_master(self) -> bool:
        """Whether there is a master that can store its decisions, and so can start a program."""
        master = self.leadership.master
        if master is None:
            return False
        if master is self._local:
            return not self.cannot_commit
        return master.heartbeat is None or not master.heartbeat.cannot_commit

    @property
    def needs_recovery(self) -> bool:
        """Whether the cluster is stuck until an operator forces this host to become master.

        The command for that is `supvisors cluster recover`. It is needed if there is no master for
        lack of a quorum, or if this host is the master but cannot commit its decisions. In NATS
        mode, it is needed if there is no master and the master lease does not list this host as
        eligible.
        """
        if self.own_name.is_suspended:
            return False
        if self.lease is not None:
            return self.leadership.master is None and self.lease.excludes_us
        if self.directors.is_member or not self.directors.may_lead(self._local.name):
            return False
        if self.leadership.master is None:
            return self.membership.assembled and not self.has_quorum
        return self.leadership.leads and self.table.problem is not None

    def recover(self) -> None:
        """Force this host to become the master, on an operator's request.

        This overrides a missing quorum or, in NATS mode, a master lease that does not list this
        host as a director.
        """
        if isinstance(self.store, ReplicatedStore):
            if self.awaits_roster:
                self.enrolment.publish()
            self.store.recover(self.leadership.highest_epoch)
        elif self.lease is not None:
            self.lease.force()
            self.director_changes.force()

    @property
    def _awaits_partner(self) -> bool:
        """Whether this agent has just started, and the other host of its pair may yet connect.

        That host may count as absent here, although an operator has since let it take over.
        """
        if not self.quorum.is_pair or self.quorum.directors <= self.membership.present:
            return False
        return self.membership.has_just_started

    def _find_master(self, usable: AddressSet, is_candidate: bool) -> bool:
        leadership = self.leadership
        assembled = self.membership.assembled
        if self.own_name.is_suspended:
            usable = NO_ADDRESSES

        if self.directors.is_member:
            return leadership.follow(usable, None)

        # Without NATS, the directors elect the master.
        if self.lease is None:
            reachable_count = 1 + len(self.membership.presumed_alive)
            return leadership.elect(
                usable,
                may_elect=assembled and not (self.own_name.is_unverifiable or self._awaits_partner),
                has_quorum=is_candidate,
                may_split=self.quorum.is_low,
                reachable_count=reachable_count,
            )

        # In NATS mode, the master is the director that holds the lease.
        is_fit = assembled and is_candidate and self._local.state is AddressState.RUNNING
        is_admitted = self.directors.includes(self._local.name) and not self.roster.has_left
        # No host follows a fenced director, so its lease would leave the cluster without a master.
        is_admitted = is_admitted and not self.membership.is_fenced_out

        departing = self.membership.departing & self._addresses.others
        leaving = self._addresses.of(self.membership.leaving & self.membership.directors)
        votes = {peer.name: peer.heartbeat.vote for peer in leaving if peer.heartbeat is not None}
        self.lease.advance(
            may_hold=is_fit and is_admitted,
            epoch=leadership.highest_epoch,
            departing=[peer.name for peer in self._addresses.of(departing)],
            resigned=[vote for name, vote in votes.items() if vote and vote.address == name],
        )
        return leadership.follow(usable, self.lease.held)

    def _follow_master_state(self, is_new: bool) -> None:
        master = self.leadership.master
        if is_new and (master is None or master is self._local):
            self.system_state.move(StateTrigger.MASTER_LOST)
        if master is self._local:
            if self._local.state is AddressState.RUNNING and self.membership.assembled:
                self.system_state.move(StateTrigger.ASSEMBLED)
        elif master is not None and master.heartbeat is not None:
            self.system_state.follow(master.heartbeat.state)
