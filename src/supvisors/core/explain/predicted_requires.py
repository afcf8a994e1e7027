"""Evaluates `requires` for a dry run, which has a snapshot instead of the control loop's index."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from supvisors.core.reconciler.model import Application, Cluster, Result, Slot
from supvisors.core.reconciler.requires import (
    ITERATIONS_MAX,
    Requirements,
    Standing,
    process_standing,
    slot_standing,
)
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


def resolve(
    cluster: Cluster,
    applications: Sequence[Application],
    reconcile: Callable[[Cluster, Application], Result],
) -> Sequence[Application]:
    """Return a snapshot of all applications with the unmet entries that follow from its reports.

    A snapshot does not show the processes of other applications than its managed ones, so entries
    that name them keep their state.
    """
    requirements = requirements_of(applications)
    managed = {each.record.name for each in applications if each.is_managed}

    def complete(slot: Slot) -> Slot:
        if not slot.rule.requires:
            return slot
        completed = requirements.complete(slot)
        unmet = [each for each in completed.unmet if application_of(each.entry) in managed]
        unmet += (each for each in slot.unmet if application_of(each.entry) not in managed)
        return replace(completed, unmet=tuple(unmet))

    for _ in range(ITERATIONS_MAX if requirements.dependents else 0):
        for application in applications:
            if application.record.name in requirements.applications:
                for outcome in reconcile(cluster, application).outcomes:
                    slot = outcome.slot
                    standing = slot_standing(cluster, outcome, _reported(cluster, slot))
                    requirements.put(slot.namespec, slot.replica, standing, slot.program)
        before = list(applications)
        applications = [replace(each, slots=tuple(map(complete, each.slots))) for each in before]
        if applications == before:
            break
    return applications


def _reported(cluster: Cluster, slot: Slot) -> dict[str, Standing]:
    return {
        host: process_standing(
            cluster.host(host).state, run.health, is_running=run.phase is Phase.RUNNING
        )
        for host, report in slot.reports.items()
        if (run := report.run) is not None and run.phase in ACTIVE_PHASES
    }
