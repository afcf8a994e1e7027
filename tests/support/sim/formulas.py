"""Gives simulated applications an `operational_status`, and computes their flags independently."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from itertools import product
from random import Random
from typing import Final

from supvisors.domain.model import (
    FAILED_HEALTH,
    ApplicationState,
    ApplicationStatus,
    HealthState,
    ProcessState,
    ProcessStatus,
)
from tests.support.core.taps import Tap
from tests.support.sim.workload import Workload

#: For each application, formulas and their values as a function of the names of the true processes.
_FORMULAS: Final[Mapping[str, Mapping[str, Callable[[set[str]], bool]]]] = {
    "shop": {
        "'load' and any('db|web')": lambda true: "load" in true and bool(true & {"db", "web"}),
        "'d.' or all('w.*')": lambda true: bool(true & {"db", "web"}),
    },
    "office": {
        "'clock' and not ('desk' and 'none.*')": lambda true: "clock" in true,
        "'desk' or 'mail' and 'clock'": lambda true: "desk" in true or {"mail", "clock"} <= true,
    },
    "lab": {"'bench|probe'": lambda true: {"bench", "probe"} <= true},
}


def with_formulas(workload: Workload, rng: Random) -> Workload:
    """Return a workload in which some applications have a formula."""
    rules = dict(workload.application_rules)
    for name, formulas in _FORMULAS.items():
        rules[name] = replace(rules[name], operational_status=rng.choice(["", *formulas]))
    return replace(workload, application_rules=rules)


def formula_values(group: str, formula: str, true: set[str], false: set[str]) -> set[bool]:
    """Return the values that a formula can have if some processes may be true and some false."""
    choices = [[name] * (name in true) + [""] * (name in false) for name in sorted(true | false)]
    return {_FORMULAS[group][formula](set(names)) for names in product(*choices)}


def by_formula(
    status: ApplicationStatus,
    processes: Sequence[ProcessStatus],
    lacking: Collection[str],
    taps: Sequence[Tap],
    workload: Workload,
) -> ApplicationStatus:
    """Return the status of a settled application with the flags that its formula gives, if any.

    Args:
        lacking: the namespecs of the programs that lack a replica.
    """
    group = status.application_name
    formula = workload.rules.application(group).operational_status
    if not formula or status.state not in (ApplicationState.STARTING, ApplicationState.RUNNING):
        return status
    true = set()
    has_failure = False
    for process in (each for each in processes if each.application_name == group):
        name = process.process_name
        health = _health_of_running_replicas(group, name, taps)
        has_exited = process.state is ProcessState.EXITED
        if health & {HealthState.NONE, HealthState.READY} or (has_exited and process.expected_exit):
            true.add(name)
        if workload.rules.process(group, name).start_sequence > 0:
            is_down = process.state in (ProcessState.STOPPED, ProcessState.FATAL)
            has_failure |= is_down or (has_exited and not process.expected_exit)
            has_failure |= f"{group}:{name}" in lacking or bool(health & FAILED_HEALTH)
    is_true = _FORMULAS[group][formula](true)
    return replace(status, major_failure=not is_true, minor_failure=is_true and has_failure)


def _health_of_running_replicas(group: str, name: str, taps: Sequence[Tap]) -> set[HealthState]:
    found = set()
    for tap in taps:
        info = tap.known.get((group, name))
        if info is not None and info.state is ProcessState.RUNNING:
            run = tap.runs.run(info.namespec)
            found.add(HealthState.NONE if run is None else run.health)
    return found
