"""The steps that follow every input: judgement, votes, losses, acts, and a heartbeat.

Invariants: votes follow from who is usable, losses from who leads, acts from what is lost, and the
beat tells of all that.
"""

from __future__ import annotations

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.system_state import StateTrigger
from supvisors.core.ingest.event_sequencer import EventSequencer
from supvisors.core.ingest.local_tap import LocalTap
from supvisors.core.orchestrator import Orchestrator
from supvisors.core.report import SelfReport
from supvisors.core.shared import Shared


class Turn:
    """The end of a turn."""

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        sequencer: EventSequencer,
        orchestrator: Orchestrator,
        tap: LocalTap,
        report: SelfReport,
    ) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._coordinator = coordinator
        self._orchestrator = orchestrator
        self._system_state = coordinator.system_state
        self._heartbeats = coordinator.heartbeats
        self._sequencer = sequencer
        self._tap = tap
        self._report = report

    def finish(self, *, is_tick: bool) -> None:
        """Draw the conclusions of an input; each step needs those of the steps before it.

        Args:
            is_tick: our own timer beats.
        """
        if is_tick:
            self._coordinator.enrolment.admit(self._coordinator.leadership.leads)
            self._coordinator.enrolment.update_endpoints(self._coordinator.leadership.leads)
        self._coordinator.membership.judge()
        lease = self._coordinator.lease
        self._coordinator.calls.expire(lease.is_over if lease is not None else None)
        self._sequencer.retry(is_tick=is_tick)
        self._coordinator.agree(is_tick=is_tick, is_shutting_down=self._tap.leaving == "shutdown")
        self._orchestrate(is_tick)
        self._orchestrator.respond()
        self._coordinator.flush_table()
        if not self._addresses.is_alone:
            self._beat(is_tick)

    def _beat(self, is_tick: bool) -> None:
        if not is_tick and self._heartbeats.is_waiting(self._clock.now):
            return
        heartbeat = self._report.heartbeat(self._heartbeats.next_number)
        send = self._heartbeats.tick if is_tick else self._heartbeats.send_if_changed
        if send(self._clock.now, heartbeat):
            self._coordinator.calls.heartbeat(heartbeat.number)

    def _orchestrate(self, is_tick: bool) -> None:
        """Let the master act, and its acts move the Supvisors state."""
        parts = self._coordinator
        trigger = self._orchestrator.advance(
            self._system_state.state,
            may_act=not (parts.leadership.has_rival or parts.membership.is_cut_off),
            stays=self._tap.leaving is None,
            is_tick=is_tick,
        )
        if trigger is not None and not self._is_too_soon(trigger):
            self._system_state.move(trigger)

    def _is_too_soon(self, trigger: StateTrigger) -> bool:
        """Tell whether no follower could have heard of the state that this would end."""
        is_over = trigger is StateTrigger.CONFLICTS_OVER
        return (
            is_over
            and not self._addresses.is_alone
            and self._heartbeats.sent_state is not self._system_state.state
        )
