"""Adds the options and the lasting faults that test whether services recover by themselves."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from random import Random
from typing import Final

from supvisors.domain.rules import ProcessRule
from tests.support.checker.failures import RESTARTING
from tests.support.checker.history import NEVER, Breakdown
from tests.support.sim.faults import Fault, Plan
from tests.support.sim.health import READINESS
from tests.support.sim.workload import BASIC_FAILURE_STRATEGIES, Workload

#: How long a program works nowhere. The longest outage outlasts the first 20 attempts.
_OUTAGES_S: Final = (70.0, 70.0, 120.0, 120.0, 120.0, 200.0, 200.0, 600.0)


def with_recovery(workload: Workload, rng: Random) -> Workload:
    """Return a workload with restart limits, a second rules file, and exits during shutdowns."""
    rules = {
        name: replace(rule, restart_limit=rng.choice([0, 1, 3]))
        if rule.is_service and rng.random() < 0.1
        else rule
        for name, rule in workload.process_rules.items()
    }
    strategies = (*BASIC_FAILURE_STRATEGIES, *RESTARTING)
    edited = {
        name: replace(rule, running_failure_strategy=rng.choice(strategies))
        for name, rule in rules.items()
        if _is_basic(rule) and rule.restart_limit is None and rng.random() < 0.5
    }
    conciliation = None if rng.random() < 0.6 else workload.policy.conciliation
    return replace(
        workload,
        process_rules=rules,
        edited_rules=edited if rng.random() < 0.3 else {},
        policy=replace(workload.policy, conciliation=conciliation),
        exits_on_shutdown=rng.choice([0.0, 0.7]),
    )


def with_breakdowns(plan: Plan, workload: Workload, rng: Random) -> Plan:
    """Return a storm in which hosts may be sick, and a program may work nowhere for a while."""
    hosts = tuple(plan.lists)
    faults = list(plan.faults)
    for _ in range(rng.choice([0, 0, 1, 2])):
        # Under the default starting strategy, the first host runs most programs.
        sick = sorted({rng.choice([hosts[0], *hosts]) for _ in range(2)})
        at_s = rng.choice([0.0, rng.uniform(0.0, plan.heal_s)])
        faults.append(breakdown(rng, workload, (), sick, at_s, NEVER))
    if rng.random() < 0.1:
        faults.append(outage(rng, workload, (), hosts, rng.uniform(0.0, plan.heal_s)))
    return replace(plan, faults=tuple(sorted(faults, key=lambda fault: fault.at_s)))


def breakdown(
    rng: Random,
    workload: Workload,
    preferred: Sequence[str],
    hosts: Sequence[str],
    at_s: float,
    for_s: float,
) -> Fault:
    """Return a fault in which a program cannot work on some hosts.

    Args:
        preferred: the programs to choose from, if any of them is suitable.
    """
    rules = workload.process_rules
    names = [name for name, rule in rules.items() if _is_basic(rule)]
    name = rng.choice([name for name in preferred if name in names] or names)
    kinds = ["cannot start", "crashes soon", *["hangs"] * 2 * (rules[name].liveness is not None)]
    return Fault(at_s, rng.choice(kinds), (name, *hosts), for_s)


def outage(
    rng: Random, workload: Workload, preferred: Sequence[str], hosts: Sequence[str], at_s: float
) -> Fault:
    """Return a fault in which a program cannot work on any host, for a few minutes."""
    return breakdown(rng, workload, preferred, hosts, at_s, rng.choice(_OUTAGES_S))


def permanent_breakdowns(workload: Workload, hosts: tuple[str, ...]) -> Iterator[Breakdown]:
    """Yield a breakdown for each managed program that is generated so that it never works."""
    for key, program in workload.programs.items():
        rule = workload.process_rules.get(":".join(key))
        if rule is not None and (
            program.start_failures == 1.0
            or (program.exits and not program.success)
            or (rule.readiness and program.ready_after_s is None)
            or (rule.liveness and program.hangs_after_s is not None)
        ):
            yield Breakdown(":".join(key), hosts, 0.0)


def with_working_programs(workload: Workload) -> Workload:
    """Return a workload whose managed programs fail only if a fault is injected."""
    programs = dict(workload.programs)
    for key, program in workload.programs.items():
        if ":".join(key) not in workload.process_rules:
            continue
        ready_after_s = program.ready_after_s
        is_late = ready_after_s is None or ready_after_s[1] > READINESS.within_s
        programs[key] = replace(
            program,
            start_failures=0.0,
            exits=program.exits and program.success > 0.0,
            success=1.0,
            ready_after_s=(2.0, 9.0) if is_late else ready_after_s,
            hangs_after_s=None,
        )
    return replace(workload, programs=programs)


def _is_basic(rule: ProcessRule) -> bool:
    """Return whether a crash of a program leaves the cluster running."""
    return rule.running_failure_strategy in BASIC_FAILURE_STRATEGIES
