"""`drain` and `undrain`: move the managed programs off a host, and allow them there again."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from supvisors.core.explain import command_texts
from supvisors.core.explain.pauses import release_hint
from supvisors.core.operators.command import DesiredCommand, MasterlessCommand, Records
from supvisors.core.operators.components import Components
from supvisors.core.operators.program_wait import ProgramWait, runs_on
from supvisors.core.operators.waiting import Wait
from supvisors.core.protocol.limits import Names
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState
from supvisors.core.reconciler.model import Reason, Slot, SlotOutcome, State
from supvisors.core.reconciler.pauses import unreachable_unfenced_host
from supvisors.core.reconciler.runs import has_ended_by_itself
from supvisors.domain.model import application_of
from supvisors.domain.name_lists import names_are


class Drain(DesiredCommand, frozen=True, tag="drain"):
    """Moves the programs of some hosts elsewhere, and starts no more on them.

    The hosts are drained in one step, so that no program moves from one of them to another.
    """

    names: Names

    kind = CauseKind.DRAIN

    def cause(self, timestamp: int) -> Cause:
        return replace(super().cause(timestamp), address=self.names[0])

    def records(self, core: Components, cause: Cause) -> Records:
        for host in self.names:
            self.check_host(core, host)
            yield DesiredState("", host, stop=replace(cause, address=host, subject=host))

    def wait(self, core: Components) -> Wait:
        return _DrainWait(core, self)

    def why_skipped(self, slot: Slot) -> str:
        is_there = any(run.address in self.names for run in slot.live_runs)
        return (
            command_texts.left_running(slot, is_drain=True) if is_there and not slot.replica else ""
        )


class Undrain(MasterlessCommand, frozen=True, tag="undrain"):
    """Ends the drain of some hosts, so that nothing leaves one of them for another.

    Nothing moves back.
    """

    names: Names

    kind = CauseKind.UNDRAIN

    def cause(self, timestamp: int) -> Cause:
        return replace(super().cause(timestamp), address=self.names[0])

    def records(self, core: Components, cause: Cause) -> Records:
        for host in self.names:
            self.check_host(core, host)
            yield DesiredState("", host, start=replace(cause, address=host, subject=host))


class _DrainWait(ProgramWait):
    replaces_in_turn = ends_runs = True

    def __init__(self, core: Components, command: Drain) -> None:
        super().__init__(core, command)
        self._drained = command.names

        # By the time of the master's reply, an application may have left the host already.
        names = {
            application_of(each.slot.namespec)
            for host in self._drained
            for each in core.control_loop.of_host(host)
            if self._may_run_there(each) or each.status.reason is Reason.HOST_SHUT_DOWN
        }
        self._applications = sorted(filter(core.slots.is_managed, names))

    def outcomes(self) -> Iterator[SlotOutcome]:
        for name in self._applications:
            for each in self.core.control_loop.of_application(name):
                # Each host has its own copy of such a program, which is not meant to move.
                if each.slot.replica:
                    continue
                is_leaving = self._awaits_first_attempt_elsewhere(each)
                if is_leaving or self.is_cause_of(each) or self._may_run_there(each):
                    yield each

    def has_arrived(self, outcomes: Sequence[SlotOutcome]) -> bool:
        records = (self.core.desired.get("", host) for host in self._drained)
        return all(record.timestamp >= self.timestamp for record in records)

    def is_final(self, outcome: SlotOutcome) -> bool:
        # A duplicate may still be stopping.
        if outcome.status.state is State.READY:
            ending = (each for each in outcome.slot.live_runs if not each.is_active)
            return not any(map(self.core.is_reachable, ending))

        # A program that has failed, on the drained host or on another, may well work on the next.
        if self._awaits_first_attempt_elsewhere(outcome) or self.is_trying_next_host(outcome):
            return False
        return super().is_final(outcome)

    def wanted_replacement(self, outcome: SlotOutcome) -> bool:
        # A pending rolling restart hides the drain as the cause of a program's status.
        return self._runs_there(outcome) or self.is_cause_of(outcome)

    def excuses_failure(self, outcome: SlotOutcome) -> bool:
        # A script that the move has repeated may fail because it has already done its work.
        run = outcome.slot.run
        if run is None or run.departure is not None:
            return False
        return has_ended_by_itself(outcome.slot, run)

    def obstacle(self, outcome: SlotOutcome) -> str:
        slot = outcome.slot

        # It should have moved, but is disabled or paused.
        if left := command_texts.left_running(slot, is_drain=True):
            return left

        # Its host was lost during a pause, so the drain cannot start it elsewhere.
        if host := unreachable_unfenced_host(self.core.cluster, slot):
            return (
                f"{application_of(slot.namespec)} may still be running on {host}, which cannot be "
                f"reached. Hint: {release_hint(slot)}"
            )
        return ""

    def problems(self, outcomes: Sequence[SlotOutcome]) -> list[str]:
        slots = [each.slot for each in outcomes]
        returned = (command_texts.after_failed_drain(slots, host) for host in self._drained)
        return [*filter(None, returned), *super().problems(outcomes)]

    def failure(self, problems: Sequence[str]) -> str:
        headline = f"{names_are(self._drained)} drained, but not everything has moved"
        return super().failure([headline, *problems])

    def _may_run_there(self, outcome: SlotOutcome) -> bool:
        is_held = unreachable_unfenced_host(self.core.cluster, outcome.slot) in self._drained
        return is_held or self._runs_there(outcome)

    def _runs_there(self, outcome: SlotOutcome) -> bool:
        return any(runs_on(outcome, host) for host in self._drained)

    def _awaits_first_attempt_elsewhere(self, outcome: SlotOutcome) -> bool:
        """Return whether a program that was retried in place is being tried on its next host."""
        run = outcome.slot.run
        if run is None:
            return False
        if outcome.status.reason is Reason.BACK_OFF:
            return run.address in self._drained
        return outcome.status.reason is Reason.RETRYING and run.previous_address in self._drained
