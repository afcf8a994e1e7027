"""A replica that `autostart` runs on a host outside its rule cannot interrupt the application."""

from __future__ import annotations

import pytest

from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from tests.support.checker.history import Ending
from tests.support.sim.faults import Fault
from tests.support.sim.runs import run_world
from tests.support.sim.scenarios import Scenario
from tests.support.sim.workload import Program


@pytest.mark.slow
@pytest.mark.parametrize(
    "strategy",
    [RunningFailureStrategy.RESTART_APPLICATION, RunningFailureStrategy.STOP_APPLICATION],
)
def test_crash_on_an_excluded_host_stops_no_other_replica(strategy: RunningFailureStrategy) -> None:
    rule = ProcessRule(
        start_sequence=1,
        addresses=("alpha", "beta"),
        single=False,
        running_failure_strategy=strategy,
    )
    world = Scenario(
        rules={"shop:web": rule},
        programs={"shop:web": Program(autostart=True)},
        faults=(Fault(30.0, "crash", ("gamma", "shop:web")),),
    ).world()
    outcome = run_world(world)

    endings = {(run.host, run.ending) for run in world.history.runs}
    assert endings == {("alpha", None), ("beta", None), ("gamma", Ending.CRASHED)}
    assert not outcome.failures, outcome
