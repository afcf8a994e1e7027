"""Runs scheduled jobs on one of two hosts that has lost the other, and therefore has no master.

Neither host can commit anything alone, so both keep the table that they last committed together.
Only a master's last batch may be missing on the other host. Each job has at most one *owner*, which
follows from the runs that have begun, because those were committed. The owner runs the job, and the
other host does not.

The owner records each due time before it starts the run, as the job's desired state on that host.
That record is saved and sent to the next master like an operator's command, so the master does not
make the time up again. Its timestamp is 0, so it overrides no stop.
"""

from __future__ import annotations

from typing import Final

from supvisors.core.clock import NS_PER_S
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.cluster.peer_rpc import ignore_result
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.explain.cause_texts import process_cause
from supvisors.core.explain.jobs import CLOCK_ERROR_MAX_S
from supvisors.core.orchestration.scheduler import (
    SHORT_STOP_S,
    Scheduler,
    note_skipped,
    passed_times_s,
)
from supvisors.core.protocol.records import (
    NO_CAUSE,
    Cause,
    CauseKind,
    DesiredState,
    HostRecord,
    JobRecord,
)
from supvisors.core.reconciler.model import Slot
from supvisors.core.shared import Shared
from supvisors.domain.immutable import replace
from supvisors.domain.model import application_of
from supvisors.domain.runs import Phase, RunCommand

#: The phases of a run that its host may never have been told to begin.
_NOT_BEGUN: Final = (Phase.PENDING, Phase.CANCELLED)


class PairJobs:
    """Runs this host's jobs while its pair has no master, and tells the next master about them."""

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        *,
        desired: DesiredStates,
        slots: Slots,
        control_loop: ControlLoop,
        scheduler: Scheduler,
    ) -> None:
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._coordinator = coordinator
        self._table = coordinator.table
        self._desired = desired
        self._slots = slots
        self._loop = control_loop
        self._scheduler = scheduler

    # --- without a master ------------------------------------------------------------------

    def run_due(self) -> None:
        """Start the jobs of this host that are due, if the other host of its pair has vanished."""
        if not self._has_lost_partner() or self._desired.drain(self._local.name) is not None:
            return

        now_s = self._clock.wall_ns // NS_PER_S
        for slot in self._scheduler.jobs():
            if self._scheduler.is_suspended(slot) or slot.unmet or not self._owns(slot):
                continue

            # As after a stop, only a recent due time is made up.
            after_s = max(self._handled_s(slot), now_s - SHORT_STOP_S)
            if passed_s := passed_times_s(slot.rule, after_s, now_s):
                self._record(slot, self._local.name, passed_s[-1])
                self._start(slot, passed_s[-1])

    def write_off_partner(self) -> None:
        """Drop the due times that the other host may have run before it was switched off.

        Call this when an operator confirms that the other host is off.
        """
        quorum = self._coordinator.quorum
        if not self._coordinator.lacks_partner:
            return

        (partner,) = self._addresses.of(quorum.directors - self._local.as_set)
        now_s = self._clock.wall_ns // NS_PER_S
        for slot in self._scheduler.jobs():
            # After this host's shutdown, the other one has run all jobs.
            is_ours = self._local in quorum.voters and self._owns(slot)
            if is_ours or self._scheduler.is_suspended(slot):
                continue

            if passed_s := passed_times_s(slot.rule, self._handled_s(slot), now_s):
                self._record(slot, partner.name, now_s)
                note_skipped(
                    self._outbox, slot.namespec, passed_s, f"{partner.name} may have run them"
                )

    def _has_lost_partner(self) -> bool:
        """Return whether the other host has vanished, and cannot have taken anything over."""
        coordinator = self._coordinator
        if not coordinator.lacks_partner or self._local not in coordinator.quorum.voters:
            return False
        if not coordinator.membership.assembled or self._table.is_incomplete:
            return False

        # While this supervisord was down, an operator may have confirmed that this host is off.
        record = self._table.get(("host", "", self._local.name))
        return isinstance(record, HostRecord) and record.incarnation == self._local.stream.boot

    def _owns(self, slot: Slot) -> bool:
        """Return whether this host runs a job. Of two hosts, at most one concludes that."""
        local = self._local.name
        hosts = [name for name in slot.candidates if slot.home is None or name in slot.home]
        if local not in hosts:
            return False

        if slot.home is not None and len(slot.home) == 1:
            return self._has_application(application_of(slot.namespec))

        run = slot.run
        if run is None:
            return local == min(hosts, key=slot.candidates.index)
        if run.address != local:
            return False

        # The other host may lack a run that has not begun, and then goes by the previous one.
        report = slot.reports.get(local)
        had_previous = report is not None and report.run is not None and not run.previous_address
        return run.phase not in _NOT_BEGUN or had_previous

    def _has_application(self, name: str) -> bool:
        """Return whether the other programs of a colocated application run, or last ran, here.

        Its home is not enough, because the other host may have missed the choice of a new one.
        """
        slots = (each.slot for each in self._loop.of_application(name))
        runs = (each.run for each in slots if not (each.replica or each.rule.schedule))
        begun = [run for run in runs if run is not None and run.phase not in _NOT_BEGUN]
        here = [run for run in begun if run.address == self._local.name]
        return any(run.is_alive for run in here) or 0 < len(here) == len(begun)

    def _handled_s(self, slot: Slot) -> int:
        """Return the time up to which a job's due times have been handled, by any host."""
        job = self._job(slot)

        # A master has yet to record a new schedule, which then counts from that moment.
        if job.schedule != f"{slot.rule.schedule} {slot.rule.timezone}":
            return self._clock.wall_ns // NS_PER_S
        return max(job.due_s, self._desired.scheduled_until_s(slot.namespec))

    def _record(self, slot: Slot, host: str, due_s: int) -> None:
        start = Cause(kind=CauseKind.SCHEDULE, count=due_s)
        self._desired.write([DesiredState(slot.namespec, host, start=start)])

    def _start(self, slot: Slot, due_s: int) -> None:
        report = slot.reports.get(self._local.name)
        if report is not None and report.run is not None and report.run.is_alive:
            note_skipped(self._outbox, slot.namespec, [due_s], "the previous run has not ended")
            return

        # With the generation of the last run, it cannot pass for a start that is requested later.
        command = RunCommand(
            self._local.stream.boot or "",
            run_id=1 + (report.highest_run_id if report is not None else 0),
            generation=slot.run.generation if slot.run is not None else 0,
            round=0,
        )
        cause = process_cause(Cause(kind=CauseKind.SCHEDULE, count=due_s), slot.namespec)
        arguments = self._desired.arguments(slot.namespec, self._local.name)
        self._coordinator.calls.call(
            self._local, "start", slot.namespec, arguments, ignore_result, cause=cause, run=command
        )

    # --- as the master ---------------------------------------------------------------------

    def account(self) -> None:
        """Mark the due times that were handled without a master as handled in the table.

        Call this before a new master reconciles. It may have a start for one of those times, which
        its predecessor could not send.
        """
        latest_s = self._clock.wall_ns // NS_PER_S + CLOCK_ERROR_MAX_S
        for slot in self._scheduler.jobs():
            # A wrong clock must not suspend the job for good.
            recorded_s = self._desired.scheduled_until_s(slot.namespec)
            if not 0 < recorded_s <= latest_s:
                continue

            before = self._job(slot)
            job = replace(before, due_s=max(before.due_s, recorded_s))
            if job.start.count <= recorded_s:
                job = replace(job, start=NO_CAUSE)
            if job != before:
                record = self._slots.record(application_of(slot.namespec))
                others = (each for each in record.jobs if each.namespec != slot.namespec)
                self._table.write(replace(record, jobs=(*others, job)))
                self._loop.mark(slot.key)

    def _job(self, slot: Slot) -> JobRecord:
        return self._slots.record(application_of(slot.namespec)).job(slot.namespec)
