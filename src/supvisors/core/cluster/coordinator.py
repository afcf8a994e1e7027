"""The composition of membership, election and failure detection.

Must not touch: the rules of its parts; anything that is done to processes.
Invariants: votes follow from the usable peers, and losses from the master's verdict.
Tests: tests/core/cluster/, tests/sim/.
"""

from __future__ import annotations

from collections.abc import Sequence

from supvisors.core.cluster.absences import Absences
from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.failure_detector import FailureDetector
from supvisors.core.cluster.heartbeat import HeartbeatSender
from supvisors.core.cluster.host_loss import HostLosses, LossObserver
from supvisors.core.cluster.leadership import Leadership
from supvisors.core.cluster.membership import Membership, PeerLimits
from supvisors.core.cluster.peer_rpc import PeerCalls
from supvisors.core.cluster.system_state import StateTrigger, SystemState
from supvisors.core.cluster.witnesses import Witnesses
from supvisors.core.messages import Digests
from supvisors.core.shared import Shared
from supvisors.model import AddressState


class Coordinator:
    """The parts by which this agent agrees with its peers.

    Args:
        incarnation: identity of this life of the agent.
        limits, quorum, directors: see `CoreOptions`.
        on_loss: is called for each lost host.
    """

    def __init__(
        self,
        shared: Shared,
        incarnation: str,
        limits: PeerLimits,
        quorum: int | None,
        directors: Sequence[str],
        on_loss: LossObserver,
    ) -> None:
        self._local, self._clock = shared.addresses.local, shared.clock
        self.system_state = SystemState(shared.outbox)
        self.absences = Absences(shared, quorum)
        self.witnesses = Witnesses(limits.tick_period_s, limits.inactivity_s, shared.outbox)
        self.directors = Directors(directors, self._local.name, shared.outbox)
        self.membership = Membership(shared, limits, self.absences, self.witnesses, self.directors)
        self.leadership = Leadership(shared, incarnation, limits.tick_period_s, self.directors)
        self.losses = HostLosses(shared, on_loss)
        self.detector = FailureDetector(
            shared, limits, self.membership, self.leadership, self.losses, self.witnesses
        )
        self.calls = PeerCalls(shared, incarnation)
        self.heartbeats = HeartbeatSender(len(shared.addresses), shared.outbox)

    def agree(self, digests: Digests, *, is_tick: bool) -> None:
        """Vote, take the master's state, and declare or heed the loss of hosts.

        Args:
            digests: ours.
            is_tick: our own timer beats.
        """
        now, membership = self._clock.now, self.membership
        usable, count, quorum = membership.usable(now), membership.count(now), self.absences.quorum
        is_new = self.leadership.elect(
            usable, digests, now, may_elect=membership.assembled, count=count, quorum=quorum
        )
        self._take_masters_state(is_new)
        self.detector.judge(usable, has_quorum=count >= quorum, is_new=is_new, is_tick=is_tick)

    def _take_masters_state(self, is_new: bool) -> None:
        master = self.leadership.master
        if is_new and (master is None or master is self._local):
            self.system_state.move(StateTrigger.MASTER_LOST)
        if master is self._local:
            if self._local.state is AddressState.RUNNING and self.membership.assembled:
                self.system_state.move(StateTrigger.ASSEMBLED)
        elif master is not None and master.beat is not None:
            self.system_state.follow(master.beat.state)
