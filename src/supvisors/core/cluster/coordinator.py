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
        digests: ours.
        on_loss: is called for each lost host.
    """

    def __init__(
        self,
        shared: Shared,
        incarnation: str,
        limits: PeerLimits,
        quorum: int | None,
        directors: Sequence[str],
        digests: Digests,
        on_loss: LossObserver,
    ) -> None:
        self._local = shared.addresses.local
        self.system_state = SystemState(shared.outbox)
        self.absences = Absences(shared, quorum)
        self.witnesses = Witnesses(shared, limits.tick_period_s, limits.inactivity_s)
        self.directors = Directors(directors, self._local.name, shared.outbox)
        self.membership = Membership(
            shared, limits, self.absences, self.witnesses, self.directors, digests
        )
        self.leadership = Leadership(
            shared, incarnation, limits.tick_period_s, self.directors, digests
        )
        self.losses = HostLosses(shared, self.membership, on_loss)
        self.detector = FailureDetector(
            shared, limits, self.membership, self.leadership, self.losses, self.witnesses
        )
        self.calls = PeerCalls(shared, incarnation)
        self.heartbeats = HeartbeatSender(len(shared.addresses), shared.outbox)

    def agree(self, *, is_tick: bool) -> None:
        """Vote, take the master's state, and declare or heed the loss of hosts.

        Args:
            is_tick: our own timer beats.
        """
        membership = self.membership
        changed, count, quorum = membership.take_changed(), membership.count, self.absences.quorum
        self.leadership.hear(changed & membership.directors)
        is_new = self.leadership.elect(
            membership.usable & membership.directors,
            may_elect=membership.assembled,
            count=count,
            quorum=quorum,
        )
        self._take_masters_state(is_new)
        self.detector.judge(changed, has_quorum=count >= quorum, is_new=is_new, is_tick=is_tick)

    def _take_masters_state(self, is_new: bool) -> None:
        master = self.leadership.master
        if is_new and (master is None or master is self._local):
            self.system_state.move(StateTrigger.MASTER_LOST)
        if master is self._local:
            if self._local.state is AddressState.RUNNING and self.membership.assembled:
                self.system_state.move(StateTrigger.ASSEMBLED)
        elif master is not None and master.beat is not None:
            self.system_state.follow(master.beat.state)
