"""Commands for a paused, self-fenced application whose host does not respond."""

from __future__ import annotations

from functools import partial

import pytest

from supvisors.core.protocol.outputs import CompleteRequest
from tests.support.checker.history import Action, Result
from tests.support.sim.faults import Fault
from tests.support.sim.self_fence import MESH, cluster

pytestmark = pytest.mark.slow


def result_of_drain(fault: Fault) -> Result:
    """Pause and stop the shop on gamma, and drain gamma when its heartbeats are late."""
    world = cluster(MESH, "gamma", fault)
    operators = world.operators
    responses: list[CompleteRequest] = []
    steps = {
        20.0: partial(operators.request, "alpha", "pause", ("shop", ""), responses.append),
        25.0: partial(operators.issue, "alpha", Action.STOP_APPLICATION, "shop"),
        fault.at_s + 2.5: partial(operators.issue, "alpha", Action.DRAIN, "gamma"),
    }
    for at_s, step in steps.items():
        world.scheduler.schedule(at_s, step)

    world.run()

    stop, drain = world.history.commands
    assert [each.fault for each in responses] == [""]
    assert stop.result is Result.SUCCEEDED
    assert drain.answered_s < fault.at_s + 15
    return drain.result


def test_drain_waits_while_the_agent_of_the_host_restarts() -> None:
    assert result_of_drain(Fault(40.0, "restart agent", ("gamma",), 3.5)) is Result.SUCCEEDED


def test_drain_fails_when_the_host_is_declared_lost() -> None:
    assert result_of_drain(Fault(40.0, "kill agent", ("gamma",), 40.0)) is Result.FAILED
