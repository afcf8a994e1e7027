"""Tests that the cost of a step does not grow with the cluster.

The tests count executed lines and function calls, because timings are unreliable.
"""

from __future__ import annotations

import cProfile
import statistics
import sys
from collections import defaultdict
from collections.abc import Callable
from types import FrameType
from typing import Any

import pytest

from supvisors.core.orchestration.sender import CALLS_MAX
from supvisors.core.protocol.outputs import Output
from supvisors.core.reconciler.observe import observe
from tests.support.core.large import PROCESSES, CoreWithManyPeers
from tests.support.runner.scale import LIVE_SCALE

pytestmark = pytest.mark.slow

#: How many steps of each kind are traced. Tracing is slow.
SAMPLES = 9


class Visits:
    """Counts the lines that each kind of step executes in a cluster of a given size."""

    def __init__(self, size: int, *, is_same: bool, restarts: bool = False) -> None:
        self._lines = 0
        self.counts: defaultdict[str, list[int]] = defaultdict(list)
        cluster = CoreWithManyPeers(size, self._count, is_same=is_same)
        if restarts:
            assert cluster.restart() == 2 * size * PROCESSES // 5
            self.most_orders = cluster.most_orders
            return
        cluster.ticks(3)
        self.heartbeat_bytes = cluster.heartbeat_bytes
        cluster.changed_heartbeats()
        cluster.events(4)
        cluster.loss()

    def _count(self, name: str, step: Callable[[], list[Output]]) -> list[Output]:
        if len(self.counts[name]) == SAMPLES:
            return step()
        self._lines = 0
        before = sys.gettrace()
        sys.settrace(self._trace)
        try:
            return step()
        finally:
            sys.settrace(before)
            self.counts[name].append(self._lines)

    def _trace(self, _frame: FrameType, _event: str, _argument: Any) -> Any:
        self._lines += 1
        return self._trace


@pytest.fixture(scope="module", params=[False, True], ids=["own programs", "the same programs"])
def is_same(request: pytest.FixtureRequest) -> bool:
    return bool(request.param)


@pytest.fixture(scope="module")
def small(is_same: bool) -> Visits:
    return Visits(10, is_same=is_same)


@pytest.fixture(scope="module")
def large(is_same: bool) -> Visits:
    return Visits(1000, is_same=is_same)


@pytest.mark.parametrize(
    "step",
    [
        "list",
        "tick",
        "unchanged beat",
        "changed beat",
        "changed beat, decided alone",
        "own event",
        "event of a peer",
        "loss",
    ],
)
def test_step_costs_about_the_same_with_1000_hosts_as_with_10(
    small: Visits, large: Visits, step: str
) -> None:
    few, many = (statistics.median(visits.counts[step]) for visits in (small, large))
    assert many <= 1.2 * few
    assert many - few < 500, "no line is run for each address"


@pytest.mark.also_in("live-long")
def test_heartbeat_has_at_most_500_bytes_at_any_cluster_size(small: Visits, large: Visits) -> None:
    assert small.heartbeat_bytes == large.heartbeat_bytes <= 500


def test_command_costs_about_the_same_with_300_hosts_as_with_50(is_same: bool) -> None:
    def lines_and_commands(size: int) -> tuple[float, int]:
        visits = Visits(size, is_same=is_same, restarts=True)
        return statistics.median(visits.counts["order"]), visits.most_orders

    (few, _), (many, most_orders) = lines_and_commands(50), lines_and_commands(300)
    assert many <= 1.2 * few
    # the replicas of one program are sent together
    assert most_orders < CALLS_MAX + (300 if is_same else 1)


def _cluster(size: int, **options: Any) -> CoreWithManyPeers:
    return CoreWithManyPeers(size, lambda _name, step: step(), director_count=3, **options)


def _calls(work: Callable[[], object], result: object) -> int:
    """Return how many functions some work calls, after checking its result."""
    with cProfile.Profile() as profile:
        assert work() == result
    return sum(entry.callcount for entry in profile.getstats())


LONG = pytest.mark.long("live-long")


@pytest.mark.parametrize("size", [50, pytest.param(1000, marks=LONG)])
def test_one_change_costs_the_same_in_an_application_of_any_size(size: int) -> None:
    def costs(host_count: int) -> tuple[int, int]:
        cluster = _cluster(host_count, is_same=True, group=lambda _host, _number: "app")
        return _calls(cluster.crash, 1), _calls(cluster.autorestart, None)

    for few, many in zip(costs(10), costs(size), strict=True):
        assert many <= 2 * few


@pytest.mark.parametrize("size", [20, pytest.param(200 * LIVE_SCALE, id="many", marks=LONG)])
@pytest.mark.parametrize("is_one_application", [True, False])
def test_automatic_start_cost_is_linear_in_the_number_of_processes(
    size: int, is_one_application: bool
) -> None:
    def group(host: str, number: int) -> str:
        return "app" if is_one_application else f"{host}-{number % 5}"

    def cost_per_process(host_count: int) -> float:
        cluster = _cluster(host_count, is_same=is_one_application, group=group, is_running=False)
        return _calls(cluster.deploy, host_count * PROCESSES) / (host_count * PROCESSES)

    assert cost_per_process(size) <= 1.5 * cost_per_process(5)


@pytest.mark.parametrize("is_one_application", [True, False])
def test_automatic_start_evaluates_each_process_only_a_few_times(is_one_application: bool) -> None:
    def group(host: str, number: int) -> str:
        return "app" if is_one_application else f"{host}-{number % 5}"

    cluster = _cluster(10, is_same=is_one_application, group=group, is_running=False)
    with cProfile.Profile() as profile:
        started = cluster.deploy()
    (evaluations,) = (e.callcount for e in profile.getstats() if e.code is observe.__code__)
    assert evaluations <= 5 * started
