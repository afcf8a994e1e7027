"""An evacuation that becomes needless or impossible during a slow stop is cancelled."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import pytest

from supvisors.domain.process_info import Timing
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from tests.support.checker.history import Action, Result
from tests.support.sim.faults import Fault
from tests.support.sim.runs import run_world
from tests.support.sim.scenarios import Scenario
from tests.support.sim.workload import Program

pytestmark = pytest.mark.slow

SERVICE: Final = ProcessRule(
    start_sequence=1,
    addresses=("beta", "gamma"),
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    has_failover=True,
)
SHOP: Final = Scenario(
    rules={"shop:web": SERVICE, "shop:worker": SERVICE},
    programs={"shop:worker": Program(stop_time_s=(100.0, 100.0), timing=Timing(stopwaitsecs=120))},
    colocated=("shop",),
)
DRAIN: Final = (30.0, "alpha", Action.DRAIN, "beta")
UNDRAIN: Final = (60.0, "alpha", Action.UNDRAIN, "beta")


def hosts_of_runs(scenario: Scenario) -> dict[str, list[str]]:
    world = scenario.world()
    outcome = run_world(world)
    assert not outcome.failures, outcome
    runs = world.history.runs
    return {name: [run.host for run in runs if run.program == name] for name in scenario.rules}


@pytest.mark.parametrize(
    "scenario",
    [
        replace(SHOP, faults=(Fault(30.0, "lose supervisord", ("beta",), 10.0),)),
        replace(SHOP, commands=(DRAIN, UNDRAIN)),
    ],
    ids=["supervisord returns", "undrain"],
)
def test_only_the_worker_restarts_if_the_reason_for_the_move_ends(scenario: Scenario) -> None:
    assert hosts_of_runs(scenario) == {"shop:web": ["beta"], "shop:worker": ["beta", "beta"]}


def test_application_moves_after_the_slow_stop_if_supervisord_stays_dead() -> None:
    scenario = replace(SHOP, faults=(Fault(30.0, "lose supervisord", ("beta",), 200.0),))

    assert hosts_of_runs(scenario) == {name: ["beta", "gamma"] for name in SHOP.rules}


def test_server_stays_on_the_drained_host_while_the_standby_is_down() -> None:
    outage = Fault(60.0, "lose power", ("gamma",), 140.0)
    world = replace(SHOP, commands=(DRAIN,), faults=(outage,)).world()
    outcome = run_world(world)

    old, new = (run for run in world.history.runs if run.program == "shop:web")
    assert old.stopping_s > outage.at_s + outage.for_s
    assert new.host == "gamma"
    assert not outcome.failures, outcome


def test_drain_succeeds_if_the_agent_of_the_standby_restarts_at_the_end_of_the_stop() -> None:
    restart = Fault(128.0, "restart agent", ("gamma",), 5.0)
    world = replace(SHOP, commands=(DRAIN,), faults=(restart,)).world()
    outcome = run_world(world)

    assert world.history.commands[0].result is Result.SUCCEEDED
    assert not outcome.failures, outcome


def test_undrain_restarts_a_crashed_server_before_the_worker_has_stopped() -> None:
    crash = Fault(50.0, "crash", ("beta", "shop:web"))
    world = replace(SHOP, commands=(DRAIN, UNDRAIN), faults=(crash,)).world()
    outcome = run_world(world)

    _, restarted = (run for run in world.history.runs if run.program == "shop:web")
    assert restarted.start_s < UNDRAIN[0] + 10
    assert not outcome.failures, outcome
