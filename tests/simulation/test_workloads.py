"""Kinds of fault that the cluster must always survive, and the coverage of the generator."""

from __future__ import annotations

from dataclasses import replace
from itertools import combinations, count
from random import Random
from typing import Final

import pytest

from supvisors.domain.model import ApplicationRule, Failover, ProcessRule, RunningFailureStrategy
from tests.support.checker.history import NEVER, Ending, application_of
from tests.support.sim import faults
from tests.support.sim.baseline import GROUP_SEEDS, TEST_SEEDS
from tests.support.sim.groups import GROUP
from tests.support.sim.runs import WORLDS, run_world
from tests.support.sim.workload import Program, Workload, random_workload
from tests.support.sim.world import World

pytestmark = pytest.mark.slow

SEEDS: Final = range(1, 5)
_INIT_JOB: Final = ProcessRule(required=True, start_sequence=1, wait_exit=True)
_SERVER: Final = ProcessRule(
    required=True, start_sequence=2, running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS
)
_SLOW_JOB: Final = Program(exits=True, runtime_s=(1.0, 25.0))
INIT_JOBS: Final = Workload(
    programs={
        ("shop", "load"): _SLOW_JOB,
        ("shop", "db"): Program(),
        ("depot", "fill"): _SLOW_JOB,
        ("depot", "serve"): Program(),
    },
    process_rules={
        "shop:load": _INIT_JOB,
        "shop:db": _SERVER,
        "depot:fill": _INIT_JOB,
        "depot:serve": _SERVER,
    },
    application_rules={"shop": ApplicationRule(1), "depot": ApplicationRule(2)},
)


@pytest.mark.parametrize("seed", SEEDS)
def test_no_duplicate_when_only_supervisords_die(seed: int) -> None:
    outcome = run_world(World(seed, plans=faults.orphans))
    assert not outcome.failures, outcome


@pytest.mark.parametrize("seed", SEEDS)
def test_nothing_moves_when_only_agents_are_down(seed: int) -> None:
    world = World(seed, plans=faults.maintenance)
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert world.history.losses == []


@pytest.mark.parametrize("seed", SEEDS)
def test_programs_wait_for_init_jobs_when_masters_and_hosts_are_lost(seed: int) -> None:
    outcome = run_world(World(seed, plans=faults.successive_losses, workload=INIT_JOBS))
    assert not outcome.failures, outcome


@pytest.mark.parametrize("seed", SEEDS)
def test_disconnected_host_takes_over_nothing(seed: int) -> None:
    plan = faults.unplugged(Random(seed))
    workload = random_workload(Random(seed), tuple(plan.lists), is_busy=False)
    workload = replace(workload, quorum=None, command_interval_s=0.0)
    world = World(seed, plans=lambda _rng: plan, workload=workload)
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert {loss.host for loss in world.history.losses} <= set(plan.faults[0].who)
    assert len(world.watch.masters) == 1


def test_seeds_of_the_test_suite_contain_every_required_workload() -> None:
    worlds = [WORLDS[name](seed) for name in ("mesh", "star", "nats") for seed in TEST_SEEDS]
    planned = [fault for world in worlds for fault in world.plan.faults]
    steps_s = {fault.value for fault in planned if fault.kind == "clock"}
    rules = [rule for world in worlds for rule in world.workload.process_rules.values()]
    assert all(world.workload.has_rules for world in worlds)
    assert any(len(world.hosts) == 1 for world in worlds)
    assert {"restart all agents", "reboot"} <= {fault.kind for fault in planned}
    assert {abs(step_s) for step_s in steps_s} == set(faults.CLOCK_STEPS_S)
    assert min(steps_s) < 0 < max(steps_s)
    assert {rule.running_failure_strategy for rule in rules} == set(RunningFailureStrategy)
    assert any(rule.start_sequence == 0 for rule in rules)
    assert all(
        any(getattr(r, name) for r in rules) for name in ("readiness", "liveness", "requires")
    )
    assert any(
        first.who == second.who != () and second.at_s < first.at_s + first.for_s
        for world in worlds
        for first, second in combinations(world.plan.faults, 2)
    )


@pytest.mark.parametrize("failover", [Failover.TOGETHER, Failover.SPREAD])
def test_seeds_of_the_test_suite_run_a_group_with_all_four_difficulties(failover: Failover) -> None:
    worlds = map(World, GROUP_SEEDS)
    world = next(w for w in worlds if w.workload.application_rules[GROUP].failover is failover)
    run_world(world)
    runs = [run for run in world.history.runs if application_of(run.program) == GROUP]
    failed = {run.host for run in runs if run.program == "blog:dashboard" and run.has_failed}
    definitions = {
        frozenset(name for group, name in world.hosts[run.host].known_keys if group == GROUP)
        for run in runs
    }
    assert len(failed) > 1, "a side program fails wherever it starts"
    assert any(run.stopping_s + 60 < run.end_s < NEVER for run in runs), "a stop is slow"
    assert any(run.ending is Ending.COMPLETED for run in runs), "a one-shot program completes"
    assert len(definitions) > 1, "it runs on hosts that define it differently"


def test_members_relay_commands_and_jobs_complete() -> None:
    world = next(
        world
        for world in map(WORLDS["star"], count(1))
        if 0 < world.workload.command_interval_s < 1  # many commands
    )
    run_world(world)
    history = world.history
    assert any(command.host not in world.plan.directors for command in history.commands)
    assert any(run.ending is Ending.COMPLETED for run in history.runs)
