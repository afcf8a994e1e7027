"""Kinds of fault that the cluster must always survive, and the coverage of the generator."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from itertools import combinations
from random import Random
from typing import Final

import pytest

from supvisors.domain.rules import (
    MOVE_AFTER_S,
    ApplicationRule,
    Failover,
    ProcessRule,
    RunningFailureStrategy,
)
from supvisors.domain.runs import ProgramKind
from tests.support.checker.history import Ending
from tests.support.sim import faults
from tests.support.sim.generator import (
    TEST_SEEDS,
    TOPOLOGIES,
    find_world,
    random_world,
    workload_for,
)
from tests.support.sim.groups import GROUP
from tests.support.sim.pauses import has_pauses
from tests.support.sim.runs import run_world
from tests.support.sim.workload import Program, Workload, random_workload
from tests.support.sim.world import World

pytestmark = pytest.mark.slow

SEEDS: Final = range(1, 4)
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


def storm(style: Callable[[Random], faults.Plan], seed: int) -> World:
    rng = Random(seed)
    plan = replace(style(rng), is_storm=True)
    return World(plan, workload_for(plan, rng), seed=seed)


@pytest.mark.parametrize("seed", SEEDS)
def test_no_duplicate_when_only_supervisords_die(seed: int) -> None:
    outcome = run_world(storm(faults.orphans, seed))
    assert not outcome.failures, outcome


@pytest.mark.parametrize("seed", SEEDS)
def test_nothing_moves_when_only_agents_are_down(seed: int) -> None:
    world = storm(faults.maintenance, seed)
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert world.history.losses == []


@pytest.mark.parametrize("seed", SEEDS)
def test_programs_wait_for_init_jobs_when_masters_and_hosts_are_lost(seed: int) -> None:
    outcome = run_world(World(faults.successive_losses(Random(seed)), INIT_JOBS, seed=seed))
    assert not outcome.failures, outcome


@pytest.mark.parametrize("seed", SEEDS)
def test_disconnected_host_takes_over_nothing(seed: int) -> None:
    plan = faults.unplugged(Random(seed))
    workload = random_workload(Random(seed), tuple(plan.lists), is_busy=False)
    workload = replace(workload, quorum=None, command_interval_s=0.0)
    world = World(plan, workload, seed=seed)
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert {loss.host for loss in world.history.losses} <= set(plan.faults[0].who)
    assert len(world.watch.masters) == 1


def test_seeds_of_the_test_suite_contain_every_required_workload() -> None:
    worlds = [random_world(name, seed) for name in TOPOLOGIES for seed in TEST_SEEDS]
    planned = [fault for world in worlds for fault in world.plan.all_faults]
    steps_s = {fault.value for fault in planned if fault.kind == "clock"}
    rules = [rule for world in worlds for rule in world.workload.process_rules.values()]
    assert all(world.workload.has_rules for world in worlds)
    assert any(has_pauses(world) for world in worlds)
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


@pytest.mark.parametrize("is_storm", [True, False])
def test_both_kinds_of_seed_in_the_test_suite_wait_and_deploy(is_storm: bool) -> None:
    worlds = [random_world(name, seed) for name in TOPOLOGIES for seed in TEST_SEEDS]
    worlds = [world for world in worlds if world.plan.is_storm == is_storm]
    waits = {r.move_after for world in worlds for r in world.workload.application_rules.values()}
    assert waits >= {0, MOVE_AFTER_S, None}
    assert any(world.workload.released for world in worlds)


@pytest.mark.parametrize("name", TOPOLOGIES)
def test_incident_has_at_most_one_fault_and_nothing_happens_by_chance(name: str) -> None:
    for seed in range(1, 100, 2):
        world = random_world(name, seed)
        plan = world.plan
        workload = world.workload
        first = [fault for fault in plan.faults if fault.at_s > 0]  # clocks may be wrong from 0 on
        for incident in (first, *plan.later_incidents):
            assert sum(fault.kind != "command" for fault in incident) <= 1
        if world.history.breakdowns:
            assert {fault.kind for fault in plan.all_faults} <= {"command", "sick host"}
        assert not any([plan.is_storm, plan.absent, world.history.storms])
        assert not any([workload.crashes, workload.manual_actions, workload.updates])
        assert not any([workload.hangs, workload.command_interval_s])


def test_seeds_of_the_test_suite_contain_the_difficulties_of_the_realistic_group() -> None:
    workloads = [random_world(name, seed).workload for name in TOPOLOGIES for seed in TEST_SEEDS]
    workloads = [each for each in workloads if GROUP in each.groups]
    programs = [
        program for each in workloads for key, program in each.programs.items() if key[0] == GROUP
    ]
    failovers = {each.application_rules[GROUP].failover for each in workloads}
    assert failovers == {Failover.TOGETHER, Failover.SPREAD}
    assert any(each.start_failures == 1.0 for each in programs), "a side program always fails"
    assert any(each.stop_time_s[0] >= 60 for each in programs), "a stop is slow"
    assert any(each.kind is ProgramKind.ONE_SHOT for each in programs)
    assert any(each.missing_on for each in programs), "hosts define the group differently"


def test_members_relay_commands_and_jobs_complete() -> None:
    world = find_world("star", lambda world: 0 < world.workload.command_interval_s < 1)
    run_world(world)
    history = world.history
    assert any(command.host not in world.plan.directors for command in history.commands)
    assert any(run.ending is Ending.COMPLETED for run in history.runs)
