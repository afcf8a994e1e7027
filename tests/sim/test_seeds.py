"""Random seeds and scripted scenarios fail exactly as `tests/expected_failures.toml` lists."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest

from tests.checker.report import Exemption
from tests.sim import baseline
from tests.sim.__main__ import main
from tests.sim.runs import WORLDS, Outcome, run_seed, run_world, summary
from tests.sim.scenarios import SCENARIOS
from tests.sim.trace import Trace
from tests.sim.world import World


@pytest.mark.slow
@pytest.mark.parametrize("seed", baseline.TEST_SEEDS)
@pytest.mark.parametrize("world", WORLDS)
def test_random_simulation_has_only_the_failures_listed_in_the_baseline(
    world: str, seed: int
) -> None:
    differences = list(baseline.differences(world, {seed: run_seed(world, seed)}))
    assert not differences, "\n".join(differences)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("world", "seed"),
    [
        pytest.param("mesh", 320, id="a lost host's list adds a candidate"),
        pytest.param("mesh", 396, id="a report of a removed program"),
        pytest.param("mesh", 466, id="all replicas are drained"),
        pytest.param("mesh", 526, id="the response to a start overtakes its last record"),
        pytest.param("mesh", 894, id="a rolling restart overrides a restart"),
        pytest.param("mesh", 1394, id="two rolling restarts and a missing agent"),
        pytest.param("mesh", 3198, id="stop --all precedes the first host of a pattern"),
        pytest.param("mesh", 3238, id="a clone of a fenced host has no table"),
        pytest.param("mesh", 3283, id="the only host of a replica is lost"),
        pytest.param("mesh", 3396, id="a restart ends copies on excluded hosts"),
        pytest.param("mesh", 5026, id="a start with LOCAL during a recovery"),
        pytest.param("mesh", 5028, id="a follower sees room that the master uses otherwise"),
        pytest.param("mesh", 5030, id="new rules find a program at its limit of health restarts"),
        pytest.param("mesh", 7137, id="an UNHEALTHY process passes its readiness check"),
        pytest.param("nats", 3523, id="an earlier application starts behind a requirement"),
        pytest.param("nats", 3663, id="an agent exits early in a shutdown"),
        pytest.param("nats", 5067, id="a failing service restarts its application at the end"),
        pytest.param("nats", 6014, id="only retries of replicas are running"),
        pytest.param("nats", 7146, id="a halt coincides with the last health restart"),
        pytest.param("star", 207, id="a stopped program is new on a member"),
        pytest.param("star", 405, id="a shutdown during a rolling restart"),
        pytest.param("star", 3658, id="a command is repeated after the quorum has grown"),
        pytest.param("star", 5022, id="a retry waits for an init job"),
        pytest.param("star", 5117, id="the retry of an optional init job delays no program"),
        pytest.param("star", 6009, id="a failover avoids a host that was left as UNHEALTHY"),
        pytest.param("star", 6016, id="a follower lacks the latest batch for a moment"),
    ],
)
def test_seed_that_once_found_a_fault_passes(world: str, seed: int) -> None:
    outcome = run_seed(world, seed)
    assert not outcome.failures, outcome


@pytest.mark.parametrize("name", SCENARIOS)
def test_scripted_scenario_has_only_the_failures_listed_in_the_baseline(name: str) -> None:
    outcome = run_world(SCENARIOS[name].world())
    assert outcome.failures.keys() == baseline.expected_failures("scenarios").get(name, set()), (
        outcome
    )


@pytest.mark.slow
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
