"""A `supervisorctl stop` holds when two masters meet, whichever of their tables is kept."""

from __future__ import annotations

import pytest

from supvisors.domain.model import ProcessRule, RunningFailureStrategy
from tests.support.checker.history import NEVER, Action
from tests.support.sim.faults import Fault
from tests.support.sim.runs import run_world
from tests.support.sim.scenarios import Scenario

pytestmark = pytest.mark.slow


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
        faults=(Fault(10.0, "cut off", (first,), 60.0),),
        commands=((60.0, first, Action.RESTART, "shop:db"),) if is_started_again else (),
    ).world()

    def stop() -> None:
        world.hosts[second].when_awake(lambda host: host.stop_manually(("shop", "db")))

    world.scheduler.schedule(50.0, stop)
    outcome = run_world(world)

    runs = world.history.runs
    assert [run.host for run in runs[:2]] == [first, second]
    assert sum(run.end_s == NEVER for run in runs) == int(is_started_again)
    assert not outcome.failures, outcome
