"""Finds the working service that a colocated application would stop by moving for another's fault.

Under plain Supervisor, bad code in a web server never touches the database beside it. A move would
restart that database without its data, so it needs the operator's `move_after` or `move`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from functools import cached_property

from supvisors.core.protocol.records import CauseKind, RunRecord
from supvisors.core.reconciler.model import Application, Cluster, Slot
from supvisors.core.reconciler.move_after import (
    has_proved_itself,
    has_recent_failure,
    reason_to_wait,
)
from supvisors.core.reconciler.placement import place_of
from supvisors.core.reconciler.requires import entries_of, reachable
from supvisors.core.reconciler.returns import is_arriving
from supvisors.core.reconciler.runs import has_ended_by_itself, is_stopped, stopped_at
from supvisors.domain.runs import STABLE_S, Phase, ProgramKind


class Bystanders:
    """The services of one colocated application that another one's failure must not stop."""

    def __init__(self, cluster: Cluster, application: Application, slots: Sequence[Slot]) -> None:
        self._cluster = cluster
        self._application = application
        self._slots = slots

    def of(self, failed: Slot, *, begins_pass: bool = False) -> str:
        """Return a service that keeps the application in the home of a failed program, or ''.

        Args:
            begins_pass: the application has already tried every other home.
        """
        assignment = failed.assignment
        if assignment is None or not failed.rule.spares_others:
            return ""

        # No client reaches the others without the address, and a hung supervisord retries nothing.
        run = assignment.run
        is_stalled = self._cluster.host(run.address).is_stalled
        if failed.kind is ProgramKind.FLOATING_ADDRESS or is_stalled or is_arriving(failed, run):
            return ""

        home = self._place(run.address)
        is_home_on_trial = not begins_pass and self._place(assignment.worked_on) != home
        dependents = reachable(failed.namespec, lambda name: self._required_by.get(name, ()))

        for slot, other in self._working:
            if slot.namespec in dependents or self._place(other.address) != home:
                continue

            # `supervisorctl restart` stops the database for a moment.
            if is_stopped(slot) and stopped_at(slot) < assignment.failed_at:
                continue
            if not (is_home_on_trial and self._has_just_arrived(slot, other)):
                return slot.namespec
        return ""

    @cached_property
    def _working(self) -> list[tuple[Slot, RunRecord]]:
        return [
            (slot, slot.run)
            for slot in self._slots
            if slot.run is not None and self._works(slot, slot.run)
        ]

    def _works(self, slot: Slot, run: RunRecord) -> bool:
        """Return whether a service runs, or has only been interrupted since it has worked."""
        if slot.kind is ProgramKind.FLOATING_ADDRESS or slot.rule.wait_exit:
            return False

        # One crash does not give up the database. It counts as failed when it could move itself.
        is_failing = has_recent_failure(slot) and not has_proved_itself(self._cluster, slot)
        if is_failing and reason_to_wait(slot) is None:
            return False
        if run.is_alive:
            return True

        desired = slot.desired
        has_ended = run.phase is Phase.COMPLETED or has_ended_by_itself(slot, run)
        is_off = has_ended or desired.is_disabled or desired.is_surplus
        return slot.rule.is_service and slot.worked_on == run.address and not is_off

    def _has_just_arrived(self, slot: Slot, run: RunRecord) -> bool:
        """Return whether the master has brought a service here so recently that it has no data."""
        was_found_running = run.cause.kind in (CauseKind.AUTOSTART, CauseKind.MANUAL_START)
        return not was_found_running and self._cluster.now_s < slot.working_since_s + STABLE_S

    @cached_property
    def _required_by(self) -> dict[str, set[str]]:
        names = defaultdict(set)
        for slot in self._slots:
            for entry in entries_of(slot.namespec, slot.rule):
                names[entry].add(slot.namespec)
        return names

    def _place(self, host: str) -> str:
        return place_of(self._cluster, self._application, host)
