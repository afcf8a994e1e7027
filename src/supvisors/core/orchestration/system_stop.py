"""Restarts or shuts down every supervisord, after the applications of the cluster have stopped.

Each supervisord gets one command, and the master's own is the last.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from enum import Enum, auto
from functools import partial
from typing import Final

from supvisors.core.clock import NS_PER_S
from supvisors.core.cluster.peer_rpc import PeerCalls
from supvisors.core.cluster.system_state import ENDING
from supvisors.core.explain.cause_texts import log_facts, process_cause
from supvisors.core.protocol.messages import CallResult, ClusterStop, Vote
from supvisors.core.protocol.records import RESTART_INTERVAL_S, Cause, ClusterRecord
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.domain.rules import RunningFailureStrategy

#: How long the others may take to announce the shutdown in their heartbeats.
FOLLOW_S: Final = 3.0


def ending_after(crashes: Sequence[Cause], shared: Shared, table: Table) -> ClusterStop | None:
    """Return the shutdown or restart of the cluster that crashes call for, and record a restart.

    The result is None if they ask only for a restart, and the last one is too recent.
    """
    for cause in crashes:
        if cause.strategy == RunningFailureStrategy.SHUTDOWN:
            shared.outbox.note("shutting down the cluster", *log_facts(cause), level="warn")
            return ClusterStop("shutdown", cause)

    why = log_facts(crashes[0])
    stored = table.get(ClusterRecord().key)
    record = stored if isinstance(stored, ClusterRecord) else ClusterRecord()
    now_ns = shared.clock.wall_ns

    # The previous master's clock may have been ahead, which must not prevent restarts for long.
    if record.restarted_ns and abs(now_ns - record.restarted_ns) < RESTART_INTERVAL_S * NS_PER_S:
        text = f"not restarting the cluster again within {RESTART_INTERVAL_S // 60} minutes"
        shared.outbox.note(text, *why, level="warn")
        return None

    table.write(replace(record, restarted_ns=now_ns))
    shared.outbox.note("restarting the cluster", *why, level="warn")
    return ClusterStop("restart", crashes[0])


class Phase(Enum):
    """The progress of a cluster restart or shutdown."""

    NOT_BEGUN = auto()
    APPLICATIONS_STOP = auto()
    PEERS_FOLLOW = auto()
    PEERS_END = auto()
    LOCAL_ENDS = auto()


class SystemStop:
    """Restarts or shuts down all supervisords, as the master's last step of a cluster stop.

    Args:
        leader: returns the epoch in which the commands are sent.
    """

    def __init__(
        self,
        shared: Shared,
        calls: PeerCalls,
        leader: Callable[[], Vote | None],
    ) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._calls = calls
        self._leader = leader
        self.reset()

    def reset(self) -> None:
        """Discard the progress of a cluster restart or shutdown, because the master has changed."""
        self._phase = Phase.NOT_BEGUN
        self._boots: dict[str, str] = {}
        self._awaited: set[str] = set()
        self._follow_by_s = 0.0

    def advance(self, ending: ClusterStop, *, has_stopped: bool) -> None:
        """Run the next steps of the cluster restart or shutdown, until one of them has to wait.

        Args:
            ending: the operator's request, or the crash that ends the cluster.
            has_stopped: the reconciler has stopped all applications, and that is committed.
        """
        if self._phase is Phase.NOT_BEGUN:
            self._begin()
        if self._phase is Phase.APPLICATIONS_STOP and has_stopped:
            self._phase = Phase.PEERS_FOLLOW
            self._follow_by_s = self._clock.now + FOLLOW_S
        if self._phase is Phase.PEERS_FOLLOW:
            self._end_peers(ending)
        if self._phase is Phase.PEERS_END and not self._awaited:
            self._phase = Phase.LOCAL_ENDS
            self._send_command(self._addresses.local, ending)

    def step_down(self, ending: ClusterStop) -> None:
        """Restart or shut down the local supervisord if the master loses its role midway.

        This applies only if the peers are already exiting. Their exit can cost this master its
        quorum before their responses arrive.
        """
        heartbeats = (peer.heartbeat for peer in self._addresses.peers if peer.name in self._boots)
        if self._phase is Phase.PEERS_END and any(
            heartbeat and heartbeat.leaving for heartbeat in heartbeats
        ):
            self._send_command(self._addresses.local, ending)

    def _begin(self) -> None:
        peers = self._addresses.running_peers()
        self._boots = {
            peer.name: peer.stream.boot for peer in peers if peer.stream.boot is not None
        }
        self._phase = Phase.APPLICATIONS_STOP

    def _end_peers(self, ending: ClusterStop) -> None:
        """Send the restart or shutdown to the peers, once they have announced it to clients."""
        peers = self._addresses.running_peers()
        # A supervisord that was started meanwhile is left alone.
        targets = [peer for peer in peers if self._boots.get(peer.name, "") == peer.stream.boot]
        heartbeats = [peer.heartbeat for peer in targets]
        is_acknowledged = all(
            heartbeat is not None and heartbeat.state in ENDING for heartbeat in heartbeats
        )
        if not is_acknowledged and self._clock.now < self._follow_by_s:
            return
        self._phase = Phase.PEERS_END
        self._awaited = {peer.name for peer in targets}
        for peer in targets:
            self._send_command(peer, ending)

    def _send_command(self, address: Address, ending: ClusterStop) -> None:
        on_response = partial(self._handle_response, address.name)
        leader = self._leader()
        cause = process_cause(ending.cause)
        self._calls.call(address, ending.action, "", "", on_response, leader, cause=cause)

    def _handle_response(self, name: str, _response: CallResult) -> None:
        self._awaited.discard(name)
