"""A `supervisorctl stop` holds when two masters meet, whichever of their tables is kept."""

from __future__ import annotations

import pytest

from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from tests.support.checker.history import NEVER, Action
from tests.support.sim.faults import Fault
from tests.support.sim.runs import run_world
from tests.support.sim.scenarios import Scenario
from tests.support.sim.world import World

pytestmark = pytest.mark.slow


def stop_manually(world: World, host: str, *, at_s: float) -> None:
    def stop() -> None:
        world.hosts[host].when_awake(lambda supervisord: supervisord.stop_manually(("shop", "db")))

    world.scheduler.schedule(at_s, stop)


@pytest.mark.parametrize("is_started_again", [False, True])
@pytest.mark.parametrize(("first", "second"), [("alpha", "beta"), ("beta", "alpha")])
def test_stop_of_the_replacement_holds_until_the_next_start(
    first: str, second: str, is_started_again: bool
) -> None:
    rule = ProcessRule(
        start_sequence=1,
        addresses=(first, second),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    )
    world = Scenario(
        rules={"shop:db": rule},
        hosts=2,
        quorum=1,
        faults=(Fault(10.0, "cut off", (first,), 60.0),),
        commands=((60.0, first, Action.RESTART, "shop:db"),) if is_started_again else (),
    ).world()
    stop_manually(world, second, at_s=50.0)
    outcome = run_world(world)

    runs = world.history.runs
    assert [run.host for run in runs[:2]] == [first, second]
    assert sum(run.end_s == NEVER for run in runs) == int(is_started_again)
    assert not outcome.failures, outcome


def test_stop_of_one_run_of_a_job_does_not_suspend_its_schedule() -> None:
    rule = ProcessRule(schedule="* * * * *", has_failover=True)
    faults = (Fault(10.0, "cut off", ("alpha",), 120.0),)
    world = Scenario(
        rules={"shop:db": rule}, faults=faults, hosts=2, quorum=1, lasts_s=240.0
    ).world()
    stop_manually(world, "beta", at_s=125.0)
    stop_manually(world, "alpha", at_s=170.0)
    run_world(world)
    assert any(run.start_s > 170.0 for run in world.history.runs)
