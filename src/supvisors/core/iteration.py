"""The steps that run after an input has been applied.

The order matters. Failure detection determines which hosts can vote. The election determines who
records lost hosts. The orchestration reacts to those losses, and the heartbeat reports the result
of all the steps.
"""

from __future__ import annotations

from typing import Final

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.system_state import StateTrigger
from supvisors.core.ingest.event_sequencer import EventSequencer
from supvisors.core.ingest.local_tap import LocalTap
from supvisors.core.orchestration.orchestrator import Orchestrator
from supvisors.core.report import SelfReport
from supvisors.core.shared import Shared
from supvisors.domain.model import AddressState

#: How long a new agent waits for other hosts and a master before it shows the last known states.
#: It is independent of `synchro_timeout`, which can be an hour, and covers the default of that.
CONFIRM_TIMEOUT_S: Final = 20.0


class Iteration:
    """Runs failure detection, the election, the orchestration and the heartbeat, in this order.

    Attributes:
        is_confirmed: see `Core.is_confirmed`. Once true, it stays true.
    """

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
        self.is_confirmed = False

    def finish(self, *, is_tick: bool) -> None:
        """Run failure detection, the election, the orchestration and the heartbeat once.

        Args:
            is_tick: the input was the periodic `LocalTick`.
        """
        if is_tick:
            self._coordinator.enrolment.admit(self._coordinator.leadership.leads)
            self._coordinator.enrolment.update_endpoints(self._coordinator.leadership.leads)

        self._coordinator.membership.check_timeouts()
        lease = self._coordinator.lease
        self._coordinator.calls.expire(lease.is_over if lease is not None else None)
        self._sequencer.retry(is_tick=is_tick)

        self._coordinator.advance(is_tick=is_tick, is_shutting_down=self._tap.leaving == "shutdown")

        views = self._orchestrator.views
        had_table = views.is_current
        self._orchestrate(is_tick)
        if self.is_confirmed and views.is_current and not had_table:
            # Clients no longer wait for these hosts, and the table is newer than what they have.
            self._orchestrator.show_last_known(self._coordinator.losses.unlisted)
        self.is_confirmed = self.is_confirmed or self._confirm()

        self._orchestrator.respond()
        self._coordinator.flush_table()
        if not self._addresses.is_alone:
            self._send_heartbeat(is_tick)

    def _confirm(self) -> bool:
        """Return whether this agent has received all that it can about the cluster's processes."""
        coordinator = self._coordinator
        membership = coordinator.membership
        unknown = self._addresses.in_state(AddressState.UNKNOWN) & coordinator.losses.unlisted
        checking = self._addresses.in_state(AddressState.CHECKING) & coordinator.losses.unlisted
        late_s = self._clock.now - membership.start_s - CONFIRM_TIMEOUT_S

        if self._addresses.local.stream.boot is None:
            return False

        # Hosts that have still not reported are shown with their last known state.
        if late_s >= (membership.list_timeout_s if checking else 0.0):
            self._orchestrator.show_last_known(unknown)
            return True

        if unknown or checking or coordinator.detector.unlisted() is not None:
            return False
        if coordinator.directors.is_member:  # its clients wait for the statuses of a director
            return not membership.presumed_alive

        # Only the master has the lost hosts, the completed jobs and the programs that fit nowhere.
        needs_master = self._orchestrator.control_loop.has_slots or not self._addresses.is_alone
        views = self._orchestrator.views
        if views.is_current:
            return not views.may_hide_failure()
        return coordinator.lacks_quorum or not needs_master

    def _send_heartbeat(self, is_tick: bool) -> None:
        if not is_tick and self._heartbeats.is_waiting(self._clock.now):
            return
        heartbeat = self._report.heartbeat(self._heartbeats.next_number)
        send = self._heartbeats.tick if is_tick else self._heartbeats.send_if_changed
        if send(self._clock.now, heartbeat):
            self._coordinator.calls.heartbeat(heartbeat.number)

    def _orchestrate(self, is_tick: bool) -> None:
        """Start and stop programs as needed, and update the cluster state (such as OPERATION)."""
        coordinator = self._coordinator
        # A master keeps its role during a reload, and a stalled reload may never end.
        is_stuck = self._tap.leaving == "reload" and bool(self._addresses.local.stall)
        trigger = self._orchestrator.advance(
            self._system_state.state,
            may_act=not (coordinator.leadership.has_rival or coordinator.membership.is_nats_down),
            stays=self._tap.leaving is None or is_stuck,
            is_tick=is_tick,
        )
        if trigger is not None and not self._is_too_soon(trigger):
            self._system_state.move(trigger)

    def _is_too_soon(self, trigger: StateTrigger) -> bool:
        """Return whether leaving CONCILIATION must wait until a heartbeat has announced it."""
        is_over = trigger is StateTrigger.CONFLICTS_OVER
        return (
            is_over
            and not self._addresses.is_alone
            and self._heartbeats.sent_state is not self._system_state.state
        )
