"""Measures the cost of each step in the master's core, and how it grows with the cluster.

    make bench ARGS=scale           a minute
    make bench ARGS="changes --against ../old"    three minutes

One real core leads among synthetic peers with 30 managed processes each
(`tests/support/core/large.py`). All times are CPU times, and include the query for the next
deadline.
"""

from __future__ import annotations

import gc
import json
import os
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from bench.goals import Goal, Scorecard
from bench.table import row
from supvisors.agent.serving.forked import TIMEOUT_S
from supvisors.core.protocol.outputs import Output
from tests.support.core.large import PROCESSES, CoreWithManyPeers

SIZES = (10, 100, 300, 1000)
STEPS = (
    "unchanged beat",
    "changed beat",
    "changed beat, decided alone",
    "tick",
    "loss",
    "list",
    "own event",
    "event of a peer",
    "order",
)
HEARTBEAT_BYTES = "bytes of a heartbeat"
#: The goals apply to this number of addresses.
GOAL_SIZE = 1000
#: Upper limits by column: medians in µs, or a size in bytes.
LIMITS = {
    "changed beat": 30,
    "changed beat, decided alone": 30,
    "tick": 1000,
    "loss": 2000,
    "list": 1000,
    "own event": 20,
    HEARTBEAT_BYTES: 500,
}


def report(score: Scorecard, sizes: tuple[int, ...] = SIZES) -> None:
    """Measure clusters of several sizes and print the table."""
    print(f"The master among N addresses with {PROCESSES} processes each: medians in µs\n")
    row("N", "programs", *STEPS, HEARTBEAT_BYTES)
    row(*["---"] * (len(STEPS) + 3))
    for is_same in (False, True):
        for size in sizes:
            programs = "same" if is_same else "own"
            measured = _measure(size, is_same)
            row(size, programs, *measured.values())
            if size == GOAL_SIZE:
                for column, limit in LIMITS.items():
                    name = column if column == HEARTBEAT_BYTES else f"{column}, µs"
                    goal = Goal(f"scale, {programs} programs: {name}", limit)
                    score.check(goal, measured[column])
    print()


def _measure(size: int, is_same: bool) -> dict[str, int]:
    spent_ns: defaultdict[str, list[int]] = defaultdict(list)

    def probe(name: str, step: Callable[[], list[Output]]) -> list[Output]:
        began_ns = time.thread_time_ns()
        outputs = step()
        spent_ns[name].append(time.thread_time_ns() - began_ns)
        return outputs

    cluster = CoreWithManyPeers(size, probe, is_same=is_same)
    gc.collect()
    cluster.ticks(9)
    heartbeat_bytes = cluster.heartbeat_bytes
    cluster.changed_heartbeats()
    cluster.events(200)
    for _ in range(3):
        cluster.loss()

    def probe_orders(name: str, step: Callable[[], list[Output]]) -> list[Output]:
        return probe(name, step) if name == "order" else step()

    # This cluster has lost no host.
    CoreWithManyPeers(size, probe_orders, is_same=is_same).restart()
    medians_us = {step: round(statistics.median(spent_ns[step]) / 1000) for step in STEPS}
    return medians_us | {HEARTBEAT_BYTES: heartbeat_bytes}


def report_changes(score: Scorecard, sources: Mapping[str, Path], size: int) -> None:
    """Measure one change at 10 hosts and at `size` hosts, and then starts, dry runs and losses."""
    row("CPU time of the master's core", "10 hosts", f"{size:,} hosts")
    row("---", "---", "---")
    few_ms, many_ms = _crash_costs_ms((10, size))
    row("a crash and its restart, ms", f"{few_ms:.2f}", f"{many_ms:.2f}")
    score.check(Goal(f"a crash and its restart at {size:,} hosts, ms", 2 * few_ms), many_ms)
    print()
    row(f"CPU time of the master of {size:,} hosts, s (inf: timed out)", *sources)
    row(*["---"] * (1 + len(sources)))
    for programs in ("same", "own", "spread"):
        with ThreadPoolExecutor() as pool:
            results = pool.map(partial(_master_times_s, size, programs), sources.values())
            times_s = dict(zip(sources, results, strict=True))
        for step, now_s in times_s["now"].items():
            name = f"{programs} programs: {step}"
            row(name, *(f"{each[step]:.2f}" for each in times_s.values()))
            if step.startswith("what-if"):
                score.check(Goal(f"{name}, s", TIMEOUT_S), now_s)
            elif step.startswith("start") and "before" in times_s:
                score.check(Goal(f"{name}, s", times_s["before"][step]), now_s)
    print()


def _crash_costs_ms(sizes: tuple[int, ...]) -> list[float]:
    """Return the median for each size. All processes are in one application, the worst case."""
    clusters = [
        CoreWithManyPeers(
            size,
            lambda _name, step: step(),
            is_same=True,
            group=lambda _host, _number: "app",
            director_count=3,
        )
        for size in sizes
    ]
    gc.collect()
    spent_ns: list[list[int]] = [[] for _ in clusters]
    for host_index in range(1, min(sizes)):
        for cluster, samples_ns in zip(clusters, spent_ns, strict=True):
            began_ns = time.thread_time_ns()
            assert cluster.crash(host_index) == 1
            samples_ns.append(time.thread_time_ns() - began_ns)
    return [statistics.median(samples_ns) / 1e6 for samples_ns in spent_ns]


def _master_times_s(size: int, programs: str, source: Path) -> dict[str, float]:
    script = source / "bench" / "mass_start.py"
    command = [sys.executable, "-P", str(script), str(size), programs]
    environment = {**os.environ, "PYTHONPATH": f"{source / 'src'}{os.pathsep}{source}"}
    return dict(json.loads(subprocess.check_output(command, env=environment)))
