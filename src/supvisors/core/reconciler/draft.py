"""The outcomes of one call of `reconcile()`, while its steps refine them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from supvisors.core.protocol.records import Cause, Key, RunRecord
from supvisors.core.reconciler.model import Application, Cluster, Slot, SlotOutcome, State, Status
from supvisors.core.reconciler.observe import with_assignment
from supvisors.core.reconciler.status import own_status
from supvisors.domain.immutable import replace


class Draft:
    """The outcome of each slot so far, in the order of the application's slots.

    Attributes:
        application: with the record of the current round. Its slots are those of the input, as they
            were before this call observed them.
    """

    def __init__(self, cluster: Cluster, application: Application) -> None:
        self.cluster = cluster
        self.application = application
        self._outcomes: dict[Key, SlotOutcome] = {}

    @property
    def outcomes(self) -> list[SlotOutcome]:
        return list(self._outcomes.values())

    @property
    def slots(self) -> list[Slot]:
        return [outcome.slot for outcome in self._outcomes.values()]

    def outcome_of(self, slot: Slot) -> SlotOutcome:
        """Return the latest outcome of a slot, which an earlier stop may have changed."""
        return self._outcomes[slot.key]

    def in_state(self, state: State) -> list[SlotOutcome]:
        return [outcome for outcome in self._outcomes.values() if outcome.status.state is state]

    def put(self, *outcomes: SlotOutcome) -> None:
        """Replace the outcomes of some slots."""
        for outcome in outcomes:
            self._outcomes[outcome.slot.key] = outcome

    def assess(self, slots: Iterable[Slot]) -> None:
        """Give each of these slots its own status, which undoes any effect of the other slots."""
        for slot in slots:
            status = own_status(self.cluster, self.application, slot)
            self._outcomes[slot.key] = SlotOutcome(slot, status, status)

    def request_stop(self, slot: Slot, runs: Sequence[RunRecord], cause: Cause) -> None:
        """Request the stop of each of a slot's `runs` that is still active."""
        outcome = self.outcome_of(slot)
        assignment = outcome.slot.assignment
        if assignment is None or not any(run.is_active for run in runs):
            return

        assigned, *others = (
            replace(run, stop_requested=cause) if run.is_active and run in runs else run
            for run in (assignment.run, *assignment.others)
        )
        assignment = replace(assignment, run=assigned, others=tuple(others))
        self.put(replace(outcome, slot=with_assignment(self.cluster, outcome.slot, assignment)))

    def relocate(self, slot: Slot, runs: Sequence[RunRecord], cause: Cause) -> None:
        """Request the stop of runs whose program then starts again, outside any stop sequence."""
        self.request_stop(slot, runs, cause)
        self.put(replace(self.outcome_of(slot), status=Status(State.RELOCATING, cause=cause)))
