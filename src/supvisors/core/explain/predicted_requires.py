"""Evaluates `requires` for a dry run, which has a snapshot instead of the control loop's index."""

from __future__ import annotations

from collections.abc import Callable, Iterable, MutableMapping, Sequence

from supvisors.core.reconciler.model import Application, Cluster, Result, Slot
from supvisors.core.reconciler.requires import (
    ITERATIONS_MAX,
    Requirements,
    Standing,
    process_standing,
    slot_standing,
    without_planned_stops,
)
from supvisors.domain.immutable import replace
from supvisors.domain.model import application_of
from supvisors.domain.rules import ApplicationRule, ProcessRule
from supvisors.domain.runs import ACTIVE_PHASES, Phase


def requirements_of(applications: Sequence[Application]) -> Requirements:
    """Return the entries of a snapshot of all applications, without their standings."""
    rules = {slot.namespec: slot.rule for each in applications for slot in each.slots}
    managed = {each.record.name: each.rule for each in applications if each.is_managed}
    requirements = Requirements(
        lambda name: rules.get(name) or ProcessRule(),
        lambda name: managed.get(name) or ApplicationRule(),
    )
    for namespec in rules:
        requirements.add_dependent(namespec)
    return requirements


class PredictedRequirements:
    """Keeps the unmet entries of a snapshot in step with its reports.

    A snapshot does not show the processes of other applications than its managed ones, so entries
    that name them keep their state.
    """

    def __init__(
        self,
        applications: Sequence[Application],
        reconcile: Callable[[Cluster, Application], Result],
    ) -> None:
        self.index = requirements_of(applications)
        self._reconcile = reconcile
        self._managed = {each.record.name for each in applications if each.is_managed}

    def update(
        self, cluster: Cluster, applications: MutableMapping[str, Application], names: Iterable[str]
    ) -> set[str]:
        """Follow a change of some applications; replace and return those whose entries change."""
        replaced: set[str] = set()
        changed = set(filter(self.index.involves, names))
        for _ in range(ITERATIONS_MAX):
            affected = set(changed)
            for name in sorted(changed & self.index.applications):
                for entry in self._update_standings(cluster, applications[name]):
                    affected.update(map(application_of, self.index.dependents[entry]))

            changed = set()
            for name in affected:
                slots = tuple(map(self._complete, applications[name].slots))
                if slots != applications[name].slots:
                    applications[name] = replace(applications[name], slots=slots)
                    changed.add(name)
            if not changed:
                break
            replaced |= changed
        return replaced

    def _update_standings(self, cluster: Cluster, application: Application) -> set[str]:
        """Return the entries whose standing has changed."""
        entries: set[str] = set()
        for outcome in self._reconcile(cluster, without_planned_stops(application)).outcomes:
            slot = outcome.slot
            standing = slot_standing(cluster, outcome, _reported(cluster, slot))
            entries.update(self.index.put(slot.namespec, slot.replica, standing, slot.program))
        return entries

    def _complete(self, slot: Slot) -> Slot:
        if not slot.rule.requires:
            return slot
        completed = self.index.complete(slot)
        unmet = [each for each in completed.unmet if application_of(each.entry) in self._managed]
        unmet += (each for each in slot.unmet if application_of(each.entry) not in self._managed)
        return replace(completed, unmet=tuple(unmet))


def _reported(cluster: Cluster, slot: Slot) -> dict[str, Standing]:
    return {
        host: process_standing(cluster.host(host).state, run, is_running=run.phase is Phase.RUNNING)
        for host, report in slot.reports.items()
        if (run := report.run) is not None and run.phase in ACTIVE_PHASES
    }
