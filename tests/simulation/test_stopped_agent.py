"""A host whose agent is stopped is no faulty host, so a failing service waits there as usual."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Final

import pytest

from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from tests.support.sim.faults import Fault
from tests.support.sim.runs import run_world
from tests.support.sim.scenarios import Scenario

pytestmark = pytest.mark.slow

SERVICE: Final = ProcessRule(
    required=True,
    start_sequence=1,
    addresses=("beta", "gamma"),
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    has_failover=True,
    is_wait_explicit=True,
)


@pytest.mark.parametrize(
    ("is_colocated", "move_after", "hosts"),
    [
        (True, None, ["beta", "beta"]),
        (True, 15, ["beta", "beta"]),
        (False, None, ["beta", "beta"]),
        (False, 300, ["beta", "beta"]),
        (False, 15, ["beta", "gamma"]),
    ],
)
def test_crashed_service_leaves_only_after_its_wait_and_only_alone(
    is_colocated: bool, move_after: int | None, hosts: list[str]
) -> None:
    rule = replace(SERVICE, move_after=move_after)
    scenario = Scenario(
        rules={"shop:db": rule, "shop:web": rule},
        colocated=("shop",) * is_colocated,
        faults=(
            Fault(30.0, "restart agent", ("beta",), 40.0),
            Fault(35.0, "crash", ("beta", "shop:web")),
        ),
    )
    world = scenario.world()
    outcome = run_world(world)

    runs = world.history.runs
    assert [run.host for run in runs if run.program == "shop:db"] == ["beta"]
    assert [run.host for run in runs if run.program == "shop:web"] == hosts
    assert not outcome.failures, outcome


@pytest.mark.parametrize("fault", ["restart agent", "kill agent"])
def test_move_is_rejected_and_does_not_happen_when_the_agent_is_back(fault: str) -> None:
    scenario = Scenario(
        rules={"shop:db": SERVICE},
        faults=(Fault(30.0, fault, ("beta",), 40.0),),
    )
    world = scenario.world()
    world.scheduler.schedule(40.0, partial(world.operators.move, "alpha", "shop", "gamma"))
    outcome = run_world(world)

    assert [run.host for run in world.history.runs] == ["beta"]
    assert not outcome.failures, outcome
