"""The failover benchmark derives its results from the samples of all systems."""

from __future__ import annotations

import math
from pathlib import Path

import pytest

from bench.failover import results
from bench.failover.results import Measure
from bench.goals import Scorecard


@pytest.mark.parametrize(
    ("measure", "samples", "status"),
    [
        (Measure.POWER_MASTER, {"supvisors-fast": [1, 2, 9], "pacemaker-fast": [4]}, 0),
        (Measure.POWER_MASTER, {"supvisors-fast": [2.1], "pacemaker-fast": [4]}, 1),
        (Measure.POWER_FOLLOWER, {"supvisors-fast": [2.1], "nomad-fast": [2]}, 1),
        (Measure.POWER_FOLLOWER, {"supvisors-fast": [1, 1, math.inf], "nomad-fast": [2]}, 1),
        (Measure.POWER_MASTER, {"supvisors-fenced": [10.9], "pacemaker-default": [10]}, 0),
        (Measure.POWER_MASTER, {"supvisors-fenced": [11.1], "pacemaker-default": [10]}, 1),
        (Measure.POWER_MASTER, {"supvisors-auto": [15.1], "pacemaker-default": [10]}, 1),
        (Measure.POWER_MASTER, {"supvisors-fenced-fast": [4.1], "pacemaker-fast": [4]}, 1),
        (Measure.POWER_MASTER, {"supvisors": [5.6], "pacemaker": [10]}, 1),
        (Measure.OVERLAP, {"supvisors": [0], "nomad": [math.inf]}, 0),
        (Measure.OVERLAP, {"supvisors": [0.02]}, 1),
        (Measure.OVERLAP, {"supvisors-fenced-fast": [0, 0, 0.02]}, 1),
        (Measure.ADDRESS, {"supvisors-ip": [0.1, 0.1, 0.31]}, 1),
        (Measure.FAILOVERS, {"supvisors-fast-busy": [0], "nomad-fast-busy": [1]}, 0),
        (Measure.RESTARTS, {"supvisors-fenced-fast-loss": [1]}, 1),
        (Measure.NEW_MASTER, {"supvisors-fast-starts": [1]}, 1),
        (Measure.MEMORY, {"supvisors": [65], "nomad": [64]}, 1),
    ],
)
def test_failover_benchmark_fails_only_if_supvisors_misses_a_goal(
    tmp_path: Path, measure: Measure, samples: dict[str, list[float]], status: int
) -> None:
    for cluster, values in samples.items():
        for value in values:
            results.record(tmp_path, cluster, measure, value)
    score = Scorecard()
    results.report(score, results.load(tmp_path))
    assert score.finish() == status
