"""Random seeds and scripted scenarios violate no property."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from itertools import count, islice

import pytest

from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from tests.simulation.__main__ import main
from tests.support.checker.history import NEVER, Action, Result
from tests.support.checker.report import Exemption
from tests.support.sim.expected_state import unexplained
from tests.support.sim.faults import Fault
from tests.support.sim.generator import (
    TEST_SEEDS,
    TOPOLOGIES,
    UNMANAGED,
    find_world,
    is_short,
    random_world,
)
from tests.support.sim.pauses import has_pauses
from tests.support.sim.runs import Outcome, failure_reports, run_seed, run_world, summary
from tests.support.sim.scenarios import SCENARIOS, Scenario
from tests.support.sim.trace import Trace
from tests.support.sim.workload import Program
from tests.support.sim.world import World

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("seed", TEST_SEEDS)
@pytest.mark.parametrize("world", TOPOLOGIES)
def test_random_simulation_has_no_failure(world: str, seed: int) -> None:
    outcome = run_seed(world, seed)
    assert not outcome.failures, outcome


@pytest.mark.parametrize("seed", TEST_SEEDS[:6])
def test_random_simulation_without_rules_has_no_failure(seed: int) -> None:
    outcome = run_seed(UNMANAGED, seed)
    assert not outcome.failures, outcome


@pytest.mark.parametrize("name", TOPOLOGIES)
def test_random_simulation_with_pauses_has_no_failure(name: str) -> None:
    world = find_world(name, lambda world: world.plan.is_storm and has_pauses(world))
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert world.history.pauses


def test_pending_application_restart_is_evaluated_again_when_its_only_host_fills_up() -> None:
    """Alpha has no master, so the restart stays pending."""
    rule = ProcessRule(start_sequence=1, addresses=("alpha",), expected_loading=60)
    strategy = RunningFailureStrategy.RESTART_APPLICATION
    world = Scenario(
        rules={
            "shop:db": replace(rule, apart="db", running_failure_strategy=strategy),
            "lab:tool": rule,
        },
        manual=("lab",),
        faults=(
            Fault(20.0, "kill agent", ("beta",), 30.0),
            Fault(20.0, "kill agent", ("gamma",), 30.0),
            Fault(40.0, "crash", ("alpha", "shop:db")),
            Fault(42.0, "start manually", ("alpha", "lab:tool")),
        ),
    ).world()
    world.watch.equivalence_every = 1
    outcome = run_world(world)
    assert not outcome.failures, outcome


def test_rolling_restart_fails_when_a_second_one_takes_over_and_an_agent_is_missing() -> None:
    rule = ProcessRule(start_sequence=1, single=False, addresses=("beta", "gamma"))
    world = Scenario(
        rules={"shop:web": rule},
        programs={"shop:web": Program(stop_time_s=(8.0, 8.0))},
        commands=tuple(
            (at_s, "alpha", Action.ROLLING_RESTART, "shop:web") for at_s in (30.0, 31.0)
        ),
        faults=(Fault(32.0, "kill agent", ("gamma",), 40.0),),
    ).world()
    assert run_world(world).failures == {}
    assert world.history.commands[0].result is Result.FAILED


def test_program_needs_no_warning_while_a_restart_of_its_application_holds_it_back() -> None:
    strategy = RunningFailureStrategy.RESTART_APPLICATION
    rule = ProcessRule(start_sequence=1, addresses=("gamma",), running_failure_strategy=strategy)
    world = Scenario(
        rules=dict.fromkeys(("shop:db", "shop:web", "shop:slow"), rule),
        programs={
            "shop:db": Program(stop_time_s=(1.0, 1.0)),
            "shop:slow": Program(stop_time_s=(8.0, 8.0)),
        },
        faults=(Fault(30.0, "crash", ("gamma", "shop:web")),),
    ).world()

    def check() -> None:
        assert [run.program for run in world.history.runs if run.end_s == NEVER] == ["shop:slow"]
        assert unexplained(world.hosts, world.workload, world.history) == []

    world.scheduler.schedule(35.0, check)
    assert run_world(world).failures == {}


@pytest.mark.parametrize("name", SCENARIOS)
def test_scripted_scenario_has_no_failure(name: str) -> None:
    outcome = run_world(SCENARIOS[name].world())
    assert not outcome.failures, outcome


def is_short_and_busy(world: World) -> bool:
    """Return whether a few programs crash at random on several hosts, in a short simulation."""
    is_small = len(world.workload.programs) <= 6 and len(world.hosts) in (3, 4)
    return is_short(world) and is_small and world.workload.crashes > 0


@pytest.mark.parametrize(
    "name",
    [
        "mesh",
        pytest.param("star", marks=pytest.mark.long("soak")),
        pytest.param("nats", marks=pytest.mark.long("soak")),
    ],
)
def test_incremental_result_equals_a_full_recomputation_after_every_step(name: str) -> None:
    world = find_world(name, is_short_and_busy)
    world.watch.equivalence_every = 1
    outcome = run_world(world)
    assert not outcome.failures, outcome


def test_same_seed_gives_the_same_trace_and_another_seed_does_not() -> None:
    traces = Trace(), Trace(), Trace()
    seeds = (seed for seed in count() if is_short_and_busy(random_world("mesh", seed)))
    first, second = islice(seeds, 2)
    for seed, trace in zip((first, first, second), traces, strict=True):
        run_world(random_world("mesh", seed, trace=trace))
    assert len(traces[0].lines) > 100
    assert traces[0].lines == traces[1].lines != traces[2].lines


def test_report_of_a_failed_seed_has_its_violations_and_the_command_that_replays_it() -> None:
    failing = Outcome({"order/start": "web did not wait"})
    (report,) = failure_reports({"star": {1: Outcome(), 2: failing}})
    assert 'make sim SEED=2 ARGS="--world star"' in report
    assert "web did not wait" in report


def test_summary_counts_failed_seeds_by_property_and_exemptions_by_cluster_type() -> None:
    failing = Outcome({"order/start": "", "order/stop": ""}, Counter({Exemption.PARTITION: 3}))
    lines = summary({"mesh": {1: failing, 2: Outcome()}, "star": {1: Outcome()}})
    rows = {line.split()[0]: line.split()[1:] for line in lines}
    assert rows["order"] == ["1", "(50%)", "0", "(0%)"]
    assert rows["partition"] == ["3", "0"]


def test_command_line_prints_the_summary(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--world", "unmanaged", "--seeds", "1", "--jobs", "1"]) == 0
    assert Exemption.PARTITION in capsys.readouterr().out
