"""The composition of membership, roster, mastership and failure detection.

Must not touch: the rules of its parts; anything that is done to processes.
Invariants: votes follow from the usable peers, and losses from the master's verdict. On a hub a
lease stands in the place of votes. A member only follows, and judges no host lost.
Tests: tests/core/cluster/, tests/sim/.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from supvisors.core.cluster.absences import Absences
from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.enrolment import Enrolment
from supvisors.core.cluster.failure_detector import FailureDetector
from supvisors.core.cluster.heartbeat import HeartbeatSender
from supvisors.core.cluster.host_loss import HostLosses, LossObserver
from supvisors.core.cluster.leadership import Leadership
from supvisors.core.cluster.lease import Lease
from supvisors.core.cluster.membership import Membership, PeerLimits
from supvisors.core.cluster.peer_rpc import PeerCalls
from supvisors.core.cluster.roster import Roster
from supvisors.core.cluster.system_state import StateTrigger, SystemState
from supvisors.core.cluster.witnesses import Witnesses
from supvisors.core.shared import Shared
from supvisors.core.state.mask import Mask
from supvisors.model import AddressState, Topology


@dataclass(frozen=True, slots=True)
class Mastership:
    """The options that say who may lead; see `CoreOptions`."""

    quorum: int | None = 1
    directors: Sequence[str] = ()
    topology: Topology = Topology.MESH
    consoles: Sequence[str] = ()


class Coordinator:
    """The parts by which this agent agrees with its peers.

    Args:
        incarnation: identity of this life of the agent.
        on_loss: is called for each lost host.

    Attributes:
        lease: None but at a director on a hub.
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
        self._local, self._clock = shared.addresses.local, shared.clock
        self.roster, self.topology = roster, mastership.topology
        self.system_state = SystemState(shared.outbox)
        self.absences = Absences(shared, mastership.quorum)
        self.witnesses = Witnesses(shared, limits.tick_period_s, limits.inactivity_s)
        self.directors = directors = Directors(
            mastership.directors,
            self._local.name,
            shared.outbox,
            self.topology,
            mastership.consoles,
        )
        self.membership = membership = Membership(
            shared, limits, self.absences, self.witnesses, directors, roster
        )
        self.leadership = Leadership(shared, incarnation, limits.tick_period_s, directors, roster)
        self.lease: Lease | None = None
        if mastership.topology is Topology.HUB and not directors.is_member:
            self.lease = Lease(shared, incarnation, directors.names.index(self._local.name))
        self.losses = HostLosses(shared, membership, on_loss)
        self.detector = FailureDetector(
            shared, limits, membership, self.leadership, self.losses, self.witnesses, self.lease
        )
        self.enrolment = Enrolment(
            shared, roster, directors, membership, self.absences, self.losses, self.witnesses
        )
        self.calls = PeerCalls(shared, incarnation)
        self.heartbeats = HeartbeatSender(shared.addresses, shared.outbox)

    def agree(self, *, is_tick: bool) -> None:
        """Find the master, take its state, and declare or heed the loss of hosts.

        Args:
            is_tick: our own timer beats.
        """
        membership = self.membership
        changed, count, quorum = membership.take_changed(), membership.count, self.absences.quorum
        self.leadership.hear(changed & membership.directors)
        self.leadership.hear_obeyed(changed, membership.directors, membership.usable)
        is_new = self._find_master(membership.usable & membership.directors, count, quorum)
        self._take_masters_state(is_new)
        if self.directors.is_member:
            return
        if is_tick and self.leadership.leads:
            self.absences.expect(membership.usable & ~membership.judges, self._clock.wall_ns)
        self.detector.judge(changed, has_quorum=count >= quorum, is_new=is_new, is_tick=is_tick)

    @property
    def has_directors(self) -> bool:
        """Whether enough directors hear each other. In a star the members hear both sides."""
        if self.topology is not Topology.STAR:
            return True
        return 2 * self.membership.director_count > len(self.directors.names)

    def _find_master(self, usable: Mask, count: int, quorum: int) -> bool:
        leadership, assembled = self.leadership, self.membership.assembled
        if self.directors.is_member:
            return leadership.follow(usable, None)
        if self.lease is None:
            count = count if self.has_directors else 0
            heard = 1 + self.membership.vouched.bit_count()
            return leadership.elect(
                usable, may_elect=assembled, count=count, quorum=quorum, heard=heard
            )
        is_fit = assembled and count >= quorum and self._local.state is AddressState.RUNNING
        self.lease.advance(may_hold=is_fit, epoch=leadership.highest_epoch)
        return leadership.follow(usable, self.lease.held)

    def _take_masters_state(self, is_new: bool) -> None:
        master = self.leadership.master
        if is_new and (master is None or master is self._local):
            self.system_state.move(StateTrigger.MASTER_LOST)
        if master is self._local:
            if self._local.state is AddressState.RUNNING and self.membership.assembled:
                self.system_state.move(StateTrigger.ASSEMBLED)
        elif master is not None and master.beat is not None:
            self.system_state.follow(master.beat.state)
