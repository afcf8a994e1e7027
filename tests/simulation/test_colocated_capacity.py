"""Colocated applications fail over to hosts whose capacity they compete for."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import pytest

from supvisors.domain.rules import ProcessRule, RunningFailureStrategy, StartingStrategy
from tests.support.sim.faults import Fault
from tests.support.sim.runs import run_world
from tests.support.sim.scenarios import Scenario
from tests.support.sim.workload import Program

pytestmark = pytest.mark.slow

SERVICE: Final = ProcessRule(
    start_sequence=1,
    expected_loading=20,
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
)
POWER_CUT: Final = Fault(30.0, "lose power", ("alpha",), 30.0)


def running_after_failover(scenario: Scenario) -> set[str]:
    world = replace(scenario, faults=(POWER_CUT,)).world()
    outcome = run_world(world)
    assert not outcome.failures, outcome
    return {run.program for run in world.history.runs if run.is_alive(POWER_CUT.at_s + 25)}


def test_applications_with_opposite_strategies_do_not_follow_each_other_forever() -> None:
    scenario = Scenario(
        rules={"blog:web": SERVICE, "shop:web": SERVICE},
        colocated=("blog", "shop"),
        strategies={"blog": StartingStrategy.LESS_LOADED, "shop": StartingStrategy.MOST_LOADED},
    )
    assert running_after_failover(scenario) == {"blog:web", "shop:web"}


@pytest.mark.parametrize("sequence", [1, 2, 3])
def test_optional_program_leaves_room_for_a_required_one(sequence: int) -> None:
    optional = replace(SERVICE, start_sequence=sequence, addresses=("alpha", "beta"))
    rules = {
        "base:one": replace(SERVICE, expected_loading=40, addresses=("beta",)),
        "base:two": replace(SERVICE, expected_loading=90, addresses=("gamma",)),
        "shop:db": replace(SERVICE, required=True),
        "shop:web": replace(SERVICE, required=True, start_sequence=3),
        "shop:export": optional,
        "shop:report": optional,
    }
    running = running_after_failover(Scenario(rules=rules, colocated=("shop",)))
    assert rules.keys() - running == {"shop:report"}


@pytest.mark.parametrize("is_required", [False, True])
def test_init_job_does_not_compete_with_the_programs_that_follow_it(is_required: bool) -> None:
    pinned = replace(SERVICE, addresses=("alpha", "beta"), expected_loading=40)
    rules = {
        "shop:cache": pinned,
        "shop:migrate": replace(pinned, start_sequence=2, wait_exit=True, required=is_required),
        "shop:web": replace(SERVICE, start_sequence=3, required=True, expected_loading=40),
    }
    programs = {"shop:migrate": Program(exits=True, runtime_s=(1.0, 1.0))}
    faults = (Fault(30.0, "lose power", ("gamma",), 1.0),)
    world = Scenario(rules=rules, faults=faults, programs=programs, colocated=("shop",)).world()
    outcome = run_world(world)
    assert [run.program for run in world.history.runs] == list(rules)
    assert not outcome.failures, outcome
