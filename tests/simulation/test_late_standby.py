"""A service that hangs while its standby is down moves as soon as the standby returns."""

from __future__ import annotations

from dataclasses import replace
from itertools import groupby
from typing import Final

import pytest

from supvisors.domain.rules import Check, CheckKind, ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import STABLE_S
from tests.support.checker.history import NEVER
from tests.support.sim.faults import Fault
from tests.support.sim.runs import run_world
from tests.support.sim.scenarios import Scenario

pytestmark = pytest.mark.slow

STORE: Final = ProcessRule(
    start_sequence=1,
    addresses=("beta", "gamma"),
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
)
WEB: Final = replace(STORE, required=True, liveness=Check(CheckKind.TCP, "8000"))
RETURN_S: Final = 150.0


@pytest.mark.parametrize("colocated", [("shop",), ()], ids=["together", "spread"])
@pytest.mark.parametrize(
    ("standby_fault", "homes"),
    [
        ("", ["beta", "gamma"]),
        ("hangs", ["beta", "gamma", "beta"]),
        ("cannot start", ["beta", "gamma", "beta"]),
    ],
)
def test_hung_application_tries_a_returning_standby_once(
    standby_fault: str, homes: list[str], colocated: tuple[str, ...]
) -> None:
    faults = [
        Fault(20.0, "lose power", ("gamma",), RETURN_S - 20.0),
        Fault(40.0, "hangs", ("shop:web", "beta"), NEVER),
    ]
    if standby_fault:
        faults.append(Fault(40.0, standby_fault, ("shop:web", "gamma"), 400.0))
    rules = {"shop:store": STORE, "shop:web": WEB}
    world = Scenario(rules=rules, faults=tuple(faults), colocated=colocated).world()
    outcome = run_world(world)

    runs = [run for run in world.history.runs if run.program == "shop:web" and run.start_s < 440]
    assert [host for host, _ in groupby(run.host for run in runs)] == homes
    assert next(run.start_s for run in runs if run.host == "gamma") < RETURN_S + 10
    assert not outcome.failures, outcome


@pytest.mark.parametrize(
    ("rule", "host"),
    [
        (replace(WEB, restart_limit=0), "beta"),
        (
            replace(WEB, running_failure_strategy=RunningFailureStrategy.RESTART_APPLICATION),
            "gamma",
        ),
    ],
    ids=["no attempt left for a return", "RESTART_APPLICATION"],
)
def test_rule_decides_whether_a_hung_service_moves(rule: ProcessRule, host: str) -> None:
    faults = (
        Fault(20.0, "lose power", ("gamma",), RETURN_S - 20.0),
        Fault(40.0, "hangs", ("shop:web", "beta"), RETURN_S),
    )
    world = Scenario(rules={"shop:store": STORE, "shop:web": rule}, faults=faults).world()
    outcome = run_world(world)

    runs = (run for run in world.history.runs if run.program == "shop:web")
    assert [run.host for run in runs if run.is_alive(RETURN_S + 20)] == [host]
    assert not outcome.failures, outcome


@pytest.mark.parametrize("colocated", [("shop",), ()], ids=["together", "spread"])
def test_service_that_has_worked_since_its_hang_is_restarted_in_place(
    colocated: tuple[str, ...],
) -> None:
    second_hang_s = RETURN_S + STABLE_S + 10
    faults = (
        Fault(20.0, "lose power", ("gamma",), RETURN_S - 20.0),
        Fault(40.0, "hangs", ("shop:web", "beta"), RETURN_S - 50.0),
        Fault(second_hang_s, "hangs", ("shop:web", "beta"), 8.0),
    )
    rules = {"shop:store": STORE, "shop:web": WEB}
    world = Scenario(rules=rules, faults=faults, colocated=colocated).world()
    outcome = run_world(world)

    runs = [run for run in world.history.runs if run.program == "shop:web"]
    assert {run.host for run in runs} == {"beta"}
    assert runs[-1].health_restarts[-1].start_s > second_hang_s
    assert not outcome.failures, outcome
