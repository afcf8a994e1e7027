"""This agent's term as the master: its takeover, and the states of the cluster."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.system_state import ENDING, StateTrigger
from supvisors.core.control_loop.hosts import Hosts
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.orchestration.system_stop import SystemStop
from supvisors.core.protocol.messages import ClusterStop, Vote
from supvisors.core.protocol.records import ClusterRecord
from supvisors.core.shared import Shared
from supvisors.domain.model import SupvisorsState

_STOP_TRIGGERS: Final = {
    "restart": StateTrigger.RESTART_ORDERED,
    "shutdown": StateTrigger.SHUTDOWN_ORDERED,
}


class Mastership:
    """Follows the elections, and decides when a new master may act.

    Attributes:
        led_epoch: the epoch in which this agent is the master, or None.
        has_taken_over: as that master, it knows enough about the hosts to act.
        ending: the request to restart or shut down the cluster, or None. A follower copies it from
            the master's heartbeat.
    """

    def __init__(
        self, shared: Shared, coordinator: Coordinator, hosts: Hosts, control_loop: ControlLoop
    ) -> None:
        self._shared = shared
        self._coordinator = coordinator
        self._table = coordinator.table
        self._leadership = coordinator.leadership
        self._hosts = hosts
        self._control_loop = control_loop
        self._system_stop = SystemStop(shared, coordinator.calls, self._own_epoch)

        self.led_epoch: Vote | None = None
        self.has_taken_over = False
        self.ending: ClusterStop | None = None

    def end_cluster(self, ending: ClusterStop) -> None:
        self.ending = ending

    def _own_epoch(self) -> Vote | None:
        return self._leadership.vote if self._leadership.leads else None

    def follow_leadership(self, state: SupvisorsState) -> None:
        master = self._leadership.master
        if master is not None and not self._leadership.leads and master.heartbeat is not None:
            self.ending = master.heartbeat.ending
        led_epoch = self._own_epoch()
        if led_epoch == self.led_epoch:
            return
        if self.led_epoch is None and state not in ENDING:
            self.ending = None  # A newly started agent must not repeat the restart or shutdown.
        self.led_epoch = led_epoch
        self.has_taken_over = False
        if self.ending is not None:
            self._system_stop.step_down(self.ending)
        self._system_stop.reset()

    def take_over(self) -> bool:
        """Return whether a new master has received enough reports from the hosts to act."""
        if self.has_taken_over or self._hosts.awaits_followers:
            return self.has_taken_over
        coordinator = self._coordinator
        if coordinator.lease is not None and coordinator.enrolment.admit_from_table(self._table):
            return False
        is_cold_start = self._hosts.is_cold_start()
        if is_cold_start is not None:
            self._write_cluster_record(is_cold_start=is_cold_start)
            self._hosts.write_records(self._shared.addresses)
            self.has_taken_over = True
        return self.has_taken_over

    def _write_cluster_record(self, *, is_cold_start: bool) -> None:
        stored = self._table.get(ClusterRecord().key)
        first = ClusterRecord(created_ns=self._shared.clock.wall_ns)
        record = stored if isinstance(stored, ClusterRecord) else first
        record = replace(record, cold_starts=record.cold_starts + is_cold_start)
        if record != stored:
            self._table.write(record)

    def next_state(self, state: SupvisorsState) -> StateTrigger | None:
        control_loop = self._control_loop
        is_known = control_loop.may_act and control_loop.is_up_to_date
        if state in ENDING:
            if self.ending is None:  # the previous master was ending, but no request has survived
                return StateTrigger.CALLED_OFF
            has_stopped = is_known and not control_loop.is_stopping and not self._table.has_writes
            self._system_stop.advance(self.ending, has_stopped=has_stopped)
            return None
        if self.ending is not None:
            return _STOP_TRIGGERS[self.ending.action]
        if state is SupvisorsState.DEPLOYMENT:
            return StateTrigger.STARTS_DONE if is_known and not control_loop.is_starting else None
        has_conflicts = bool(self._shared.processes.conflicts)
        return StateTrigger.CONFLICTS if has_conflicts else StateTrigger.CONFLICTS_OVER
