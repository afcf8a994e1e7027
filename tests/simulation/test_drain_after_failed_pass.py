"""A drain moves a colocated application, even if all other hosts have failed it before."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import pytest

from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from tests.support.checker.history import NEVER, Action
from tests.support.sim.faults import Fault
from tests.support.sim.runs import run_world
from tests.support.sim.scenarios import Scenario

DRAIN_S: Final = 60.0


@pytest.mark.slow
@pytest.mark.parametrize("sick_s", [25.0, NEVER])
def test_drain_moves_an_application_to_a_host_that_has_failed_earlier(sick_s: float) -> None:
    """`web` fails on both hosts, so the shop is back on alpha when that is drained."""
    rule = ProcessRule(
        start_sequence=1,
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
        has_failover=True,
        is_wait_explicit=True,
    )
    world = Scenario(
        hosts=2,
        rules={"shop:web": replace(rule, required=True), "shop:store": rule},
        colocated=("shop",),
        faults=(
            Fault(30.0, "cannot start", ("shop:web", "alpha"), NEVER),
            Fault(30.0, "cannot start", ("shop:web", "beta"), sick_s),
        ),
        commands=((DRAIN_S, "alpha", Action.DRAIN, "alpha"),),
    ).world()
    outcome = run_world(world)

    stores = [run for run in world.history.runs if run.program == "shop:store"]
    assert [run.host for run in stores if run.start_s < DRAIN_S] == ["alpha", "beta", "alpha"]
    assert [run.host for run in stores if run.start_s > DRAIN_S] == ["beta"]
    assert not outcome.failures, outcome
