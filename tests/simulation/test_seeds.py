"""Random seeds and scripted scenarios fail exactly as `expected_failures.toml` lists."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from supvisors.domain.model import ProcessRule, RunningFailureStrategy
from tests.simulation.__main__ import main
from tests.support.checker.history import NEVER, Action, Result
from tests.support.checker.report import Exemption
from tests.support.sim import baseline
from tests.support.sim.expected_state import unexplained
from tests.support.sim.faults import Fault
from tests.support.sim.runs import PAUSED_WORLDS, WORLDS, Outcome, run_seed, run_world, summary
from tests.support.sim.scenarios import SCENARIOS, Scenario
from tests.support.sim.trace import Trace
from tests.support.sim.workload import Program
from tests.support.sim.world import World

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("seed", baseline.TEST_SEEDS)
@pytest.mark.parametrize("world", WORLDS)
def test_random_simulation_has_only_the_failures_listed_in_the_baseline(
    world: str, seed: int
) -> None:
    differences = list(baseline.differences(world, {seed: run_seed(world, seed)}))
    assert not differences, "\n".join(differences)


@pytest.mark.parametrize(
    ("world", "seed"),
    [
        *(("mesh", seed) for seed in (14062, 32076, 84050, 990072)),
        *(("nats", seed) for seed in (31000, 31030, 31174, 31177)),
        *(
            ("star", seed)
            for seed in (14002, 23126, 25018, 25043, 25098, 31043, 31062, 31123, 31176, 32011)
        ),
        *(("nats", seed) for seed in (14060, 14069, 15020, 15037, 16002, 16039, 23143, 25054)),
    ],
)
def test_seed_that_once_found_a_bug_has_no_failure(world: str, seed: int) -> None:
    outcome = run_seed(world, seed)
    assert not outcome.failures, outcome


@pytest.mark.parametrize(("world", "seed"), [("star", 920039), ("mesh", 920055), ("nats", 920077)])
def test_random_simulation_with_waits_before_a_move_has_no_failure(world: str, seed: int) -> None:
    outcome = run_seed(world, seed)
    assert not outcome.failures, outcome


@pytest.mark.parametrize("seed", [3001, 3002])
@pytest.mark.parametrize("world", PAUSED_WORLDS)
def test_random_simulation_with_pauses_has_no_failure(world: str, seed: int) -> None:
    outcome = run_seed(world, seed)
    assert not outcome.failures, outcome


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
def test_scripted_scenario_has_only_the_failures_listed_in_the_baseline(name: str) -> None:
    outcome = run_world(SCENARIOS[name].world())
    assert outcome.failures.keys() == baseline.expected_failures("scenarios").get(name, set()), (
        outcome
    )


@pytest.mark.parametrize(
    ("name", "seed"),
    [
        ("star", 2),
        pytest.param("mesh", 25, marks=pytest.mark.long("soak")),
        pytest.param("nats", 3, marks=pytest.mark.long("soak")),
    ],
)
def test_incremental_result_equals_a_full_recomputation_after_every_step(
    name: str, seed: int
) -> None:
    world = WORLDS[name](seed)
    world.watch.equivalence_every = 1
    outcome = run_world(world)
    assert not outcome.failures, outcome


def test_every_listed_scenario_exists() -> None:
    assert baseline.expected_failures("scenarios").keys() <= SCENARIOS.keys()


def test_same_seed_gives_the_same_trace_and_another_seed_does_not() -> None:
    traces = Trace(), Trace(), Trace()
    for seed, trace in zip((2, 2, 3), traces, strict=True):
        run_world(World(seed, trace))
    assert len(traces[0].lines) > 100
    assert traces[0].lines == traces[1].lines != traces[2].lines


def test_baseline_comparison_reports_both_new_and_fixed_failures(tmp_path: Path) -> None:
    file = tmp_path / "expected.toml"
    file.write_text('[live]\ntest_one = "anchor"\n')
    failing = Outcome({"order/start": "web did not wait"})
    baseline.record({"mesh": {1: failing, 2: Outcome()}}, file)
    assert file.read_text().startswith("[live]\ntest_one")
    assert list(baseline.differences("mesh", {1: failing, 2: Outcome()}, file)) == []
    fixed, new = baseline.differences("mesh", {1: Outcome(), 2: failing}, file)
    assert "seed 1" in fixed
    assert "order/start" in fixed
    assert "make sim SEED=2" in new
    assert "web did not wait" in new


def test_summary_counts_failed_seeds_by_property_and_exemptions_by_cluster_type() -> None:
    failing = Outcome({"order/start": "", "order/stop": ""}, Counter({Exemption.PARTITION: 3}))
    lines = summary({"mesh": {1: failing, 2: Outcome()}, "star": {1: Outcome()}})
    rows = {line.split()[0]: line.split()[1:] for line in lines}
    assert rows["order"] == ["1", "(50%)", "0", "(0%)"]
    assert rows["partition"] == ["3", "0"]


def test_command_line_prints_the_summary(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--world", "mesh", "--seeds", "1", "--jobs", "1"]) == 0
    assert Exemption.PARTITION in capsys.readouterr().out


@pytest.mark.slow
def test_new_director_declares_a_host_lost_that_was_silent_before_its_first_table() -> None:
    assert run_seed("paused-nats", 4078).failures == {}
