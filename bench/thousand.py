"""Measures how a thousand hosts in NATS mode assemble and fail over.

    make thousand ARGS="--reference ../older"    everything, in about ten minutes
    make thousand ARGS="--hosts 200 failover"    one part; `--help` has the other options

The three directors and the three NATS servers are real. The members have a real core and
connection, but a simulated supervisord with 30 processes. All share this machine, so the members'
CPU time is the benchmark's own cost. The exit status is 1 if a goal is missed.
"""

from __future__ import annotations

import argparse
import math
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import fmean, median
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).parents[1]))

from bench.goals import Goal, Scorecard
from bench.hosts import cpu_s
from bench.table import row
from supvisors.domain.model import ProcessState
from tests.support.live.harness import wait_for
from tests.support.live.large_cluster import PAIR_PROGRAMS, LargeCluster, Shape, launched

PARTS = ("launches", "failover")
TIMEOUT_S = 120
RULES_TIMEOUT_S = 300
#: The number of processes that run the members.
RUNNERS = 4
#: How many measurements a median is taken of.
REPEATS = 3
SMALL_SIZE = 10
#: The pause before a loss, in which the members fetch the result of the previous change.
SETTLE_S = 3

PLAIN_GOAL = Goal("launch without TLS, relative to the reference", 1)
SECURED_GOAL = Goal("launch with TLS, relative to the reference without", 1.5)
LINEAR_GOAL = Goal("a director's CPU time per host, relative to a quarter of the hosts", 1.25)
FAILOVER_GOAL = Goal(f"failover of one host, s more than with {SMALL_SIZE} hosts", 1)

#: One launch with the harness of commit 9454cdd, which has other names.
REFERENCE_LAUNCH = """
import pathlib, sys, tempfile, time
from bench.sites import cpu_s
from tests.live.large_site import Shape, launched
size, runners, timeout_s = map(int, sys.argv[1:])
with tempfile.TemporaryDirectory(prefix="bench-") as directory:
    with launched(pathlib.Path(directory, "cluster"), Shape(size, processes=runners)) as cluster:
        cluster.wait_all(cluster.is_up, timeout_s)
        print(time.monotonic() - cluster.launched_s)
        print(sum(cpu_s(each.agent_pid()) for each in cluster.directors.values()) / 3)
        print(sum(cpu_s(each.pid) for each in cluster.crowds))
"""


class Launch(NamedTuple):
    """The time until every director shows all hosts as RUNNING, and the CPU time used until then.

    The defaults stand for a launch that failed.
    """

    seconds: float = math.inf
    director_cpu_s: float = math.inf
    members_cpu_s: float = math.inf


@contextmanager
def _running(shape: Shape, score: Scorecard) -> Iterator[LargeCluster]:
    """Launch a cluster. A timeout, a logged error or a lost lease counts as a missed goal."""
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as directory,
        launched(Path(directory, "cluster"), shape) as cluster,
    ):
        try:
            yield cluster
            assert not cluster.errors(), cluster.summary()
            assert not cluster.logged("master lease released"), "the master lost its lease"
        except AssertionError as error:
            score.fail(f"{shape.size} hosts", " ".join(str(error).split())[:1000])


def _launch(size: int, score: Scorecard, *, is_secured: bool = False) -> Launch:
    launch = Launch()
    with _running(Shape(size, processes=RUNNERS, is_secured=is_secured), score) as cluster:
        cluster.wait_all(cluster.is_up, TIMEOUT_S)
        launch = Launch(
            time.monotonic() - cluster.launched_s,
            fmean(cpu_s(each.agent_pid()) for each in cluster.directors.values()),
            sum(cpu_s(each.pid) for each in cluster.member_runners),
        )
        assert not cluster.silent_count(), "live hosts became SILENT"
    row(f"{size} hosts{', credentials and TLS' * is_secured}", *(f"{x:.1f}" for x in launch))
    return launch


def _launch_reference(size: int, checkout: Path) -> Launch:
    command = [".venv/bin/python", "-c", REFERENCE_LAUNCH, *map(str, (size, RUNNERS, TIMEOUT_S))]
    launch = Launch(*map(float, subprocess.check_output(command, cwd=checkout).split()))
    row(f"{size} hosts, reference", *(f"{x:.1f}" for x in launch))
    return launch


def _check(score: Scorecard, goal: Goal, *values: float) -> None:
    score.check(goal, *values)
    print(f"\n{goal.name}: {', '.join(f'{x:.2f}' for x in values)} (at most {goal.limit})")


def _launches(size: int, count: int, checkout: Path | None, score: Scorecard) -> None:
    row("Launch", "all RUNNING, s", "a director, CPU s", "simulated members, CPU s")
    row(*["---"] * 4)
    quarter, half = (_launch(size // part, score).director_cpu_s * part for part in (4, 2))
    plain = []
    reference = []
    for _ in range(min(count, REPEATS)):
        plain.append(_launch(size, score))
        if checkout is not None:
            reference.append(_launch_reference(size, checkout))
    secured = [_launch(size, score, is_secured=True) for _ in range(count)]
    whole = median(each.director_cpu_s for each in plain)
    _check(score, LINEAR_GOAL, half / quarter, whole / quarter)
    if reference:
        reference_s = median(each.seconds for each in reference)
        _check(score, PLAIN_GOAL, median(each.seconds for each in plain) / reference_s)
        _check(score, SECURED_GOAL, *(each.seconds / reference_s for each in secured))


def _lose(cluster: LargeCluster, pairs: list[tuple[str, str]]) -> float:
    """Kill the busier host of each pair; return the seconds until the other runs all programs."""
    events = cluster.views[cluster.master()].events

    def starts(host: str) -> int:
        return sum(state == ProcessState.RUNNING for _, _, state in events[host])

    time.sleep(SETTLE_S)
    survivors, victims = zip(*(sorted(pair, key=starts) for pair in pairs), strict=True)
    began_s = time.monotonic()
    cluster.command_members("die", *victims)
    wait_for(lambda: all(starts(s) == PAIR_PROGRAMS for s in survivors), cluster.summary, TIMEOUT_S)
    return time.monotonic() - began_s


def _failovers(size: int, at_once: int, score: Scorecard) -> float:
    """Lose single hosts and then `at_once` hosts; return the median time for a single one."""
    times_s = [math.inf]
    shape = Shape(size, processes=RUNNERS, is_managed=True, is_secured=True, is_paired=True)
    with _running(shape, score) as cluster:
        programs = cluster.wait_starts(RULES_TIMEOUT_S)
        cluster.wait_all(cluster.is_up, TIMEOUT_S)
        launch_s = time.monotonic() - cluster.launched_s
        row(f"{size} hosts launch and start {programs} processes", f"{launch_s:.1f}")
        pairs = list(zip(cluster.members[::2], cluster.members[1::2], strict=False))
        times_s = [_lose(cluster, [pairs.pop()]) for _ in range(REPEATS)]
        row(f"1 of {size} hosts fails over", ", ".join(f"{x:.1f}" for x in times_s))
        if at_once:
            row(f"{at_once} of {size} hosts fail over", f"{_lose(cluster, pairs[:at_once]):.1f}")
        silent = {name for view in cluster.views.values() for name, _ in view.silent}
        assert len(silent) == REPEATS + at_once, "live hosts became SILENT"
    return median(times_s)


def main(argv: list[str] | None = None) -> int:
    """Run the selected parts, print their tables and return the exit status."""
    parser = argparse.ArgumentParser(description="Check a large cluster against its goals.")
    parser.add_argument("part", nargs="?", choices=PARTS, help="by default, both")
    parser.add_argument("--hosts", type=int, default=1000, help="including the directors")
    parser.add_argument("--launches", type=int, default=5, help="with credentials and TLS")
    parser.add_argument("--reference", type=Path, help="a checkout of 9454cdd with its own .venv")
    options = parser.parse_args(argv)
    score = Scorecard()
    if options.part in (None, "launches"):
        _launches(options.hosts, options.launches, options.reference, score)
    if options.part in (None, "failover"):
        print()
        row("With rules, credentials and TLS", "s")
        row("---", "---")
        large_s = _failovers(options.hosts, options.hosts // 10, score)
        _check(score, FAILOVER_GOAL, large_s - _failovers(SMALL_SIZE, 0, score))
    return score.finish()


if __name__ == "__main__":
    sys.exit(main())
