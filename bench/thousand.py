"""Measures how a thousand hosts in NATS mode assemble and fail over.

    make thousand                                everything; seven minutes on a fast machine
    make thousand ARGS="--hosts 200 failover"    one part; `--help` has the other options

The three directors and the three NATS servers are real. The members have a real core and
connection, but a simulated supervisord with 30 processes. All share this machine, so the members'
CPU time is the benchmark's own cost. If the machine is too slow for a size, the benchmark reports
that and continues with half as many hosts. The exit status is 1 if a goal is missed.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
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

PARTS = ("launches", "starved", "failover")
TIMEOUT_S = 120
RULES_TIMEOUT_S = 300
#: The number of processes that run the members.
RUNNERS = 4
#: How many measurements a median is taken of.
REPEATS = 3
SMALL_SIZE = 10
#: A quarter of this size is three directors and one member.
MIN_SIZE = 16
#: The pause before a loss, in which the members fetch the result of the previous change.
SETTLE_S = 3
#: A process is overloaded if it runs, or waits for a processor, for this share of the time.
OVERLOAD_SHARE = 0.8
#: A starved launch may run for this share of that time.
STARVED_SHARE = 0.1
STARVED_S = 60
#: The duration over which the idle cost is measured.
IDLE_S = 10

LINEAR_GOAL = Goal("a director's CPU time per host, relative to a quarter of the hosts", 1.25)
FAILOVER_GOAL = Goal(f"failover of one host, s more than with {SMALL_SIZE} hosts", 1)


class OverloadError(Exception):
    """This machine has too little CPU time to simulate a cluster."""


class Launch(NamedTuple):
    """The time until every director shows all hosts as RUNNING, and the CPU time until then."""

    seconds: float
    director_cpu_s: float
    members_cpu_s: float


def _busy_share(cluster: LargeCluster) -> float:
    """Return the share of the next seconds in which the simulation needs a processor.

    The directors do not count, because their cost is what the benchmark measures.
    """

    def busy_s(pid: int) -> float:
        running_ns, waiting_ns, _ = Path(f"/proc/{pid}/schedstat").read_text().split()
        return (int(running_ns) + int(waiting_ns)) / 1e9

    before_s = {each.pid: busy_s(each.pid) for each in cluster.member_runners}
    time.sleep(SETTLE_S)
    return max(busy_s(pid) - before_s[pid] for pid in before_s) / SETTLE_S


@contextmanager
def _running(shape: Shape) -> Iterator[LargeCluster]:
    """Launch a cluster.

    Raises:
        OverloadError: a check in the `with` block failed, and the machine is overloaded.
        AssertionError: such a check failed although CPU time was available, or an error was logged.
    """
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as directory,
        launched(Path(directory, "cluster"), shape) as cluster,
    ):
        try:
            yield cluster
        except AssertionError as error:
            symptom = f"{shape.size} hosts: {' '.join(str(error).split())[:1000]}"
            if not cluster.errors() and _busy_share(cluster) >= OVERLOAD_SHARE:
                raise OverloadError(symptom) from error
            raise AssertionError(symptom) from error
        assert not cluster.errors(), cluster.summary()


def _assert_undisturbed(cluster: LargeCluster, killed_count: int) -> None:
    silent = {name for view in cluster.views.values() for name, _ in view.silent}
    assert len(silent) == killed_count, "live hosts became SILENT"
    assert not cluster.logged("master lease released"), "the master lost its lease"


def _launch(size: int, *, is_secured: bool = False) -> Launch:
    with _running(Shape(size, processes=RUNNERS, is_secured=is_secured)) as cluster:
        cluster.wait_all(cluster.is_up, TIMEOUT_S)
        launch = Launch(
            time.monotonic() - cluster.launched_s,
            fmean(cpu_s(each.agent_pid()) for each in cluster.directors.values()),
            sum(cpu_s(each.pid) for each in cluster.member_runners),
        )
        assert not cluster.silent_count(), "live hosts became SILENT"
        _assert_undisturbed(cluster, 0)
    row(f"{size} hosts{', credentials and TLS' * is_secured}", *(f"{x:.1f}" for x in launch))
    return launch


def _check(score: Scorecard, goal: Goal, *values: float) -> None:
    score.check(goal, *values)
    print(f"\n{goal.name}: {', '.join(f'{x:.2f}' for x in values)} (at most {goal.limit})")


def _launches(count: int, score: Scorecard, size: int) -> None:
    row("Launch", "all RUNNING, s", "a director, CPU s", "simulated members, CPU s")
    row(*["---"] * 4)
    quarter, half = (_launch(size // part).director_cpu_s * part for part in (4, 2))
    whole = median(_launch(size).director_cpu_s for _ in range(min(count, REPEATS)))
    for _ in range(count):
        _launch(size, is_secured=True)
    _check(score, LINEAR_GOAL, half / quarter, whole / quarter)


def _starved_launch(size: int) -> None:
    """Withhold CPU time once the first hosts have joined, and measure the recovery."""
    with _running(Shape(size, processes=RUNNERS)) as cluster:
        cluster.wait_all(lambda view: len(view.running) > size // 10, TIMEOUT_S)
        cluster.starve(STARVED_S, STARVED_SHARE)
        joined = min(len(view.running) for view in cluster.views.values())
        ended_s = time.monotonic()
        cluster.wait_all(cluster.is_up, TIMEOUT_S)
        print(
            f"After {STARVED_S} s with {STARVED_SHARE:.0%} of the CPU time, {joined} of {size} "
            f"hosts were RUNNING. All were RUNNING {time.monotonic() - ended_s:.1f} s later."
        )
        directors = [each.agent_pid() for each in cluster.directors.values()]
        time.sleep(SETTLE_S)
        before_s = {pid: cpu_s(pid) for pid in directors}
        time.sleep(IDLE_S)
        shares = (f"{(cpu_s(pid) - before_s[pid]) / IDLE_S:.0%}" for pid in directors)
        print(f"The idle directors then used {', '.join(shares)} of a core.")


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


def _failovers(size: int, at_once: int) -> float:
    """Lose single hosts and then `at_once` hosts; return the median time for a single one."""
    shape = Shape(size, processes=RUNNERS, is_managed=True, is_secured=True, is_paired=True)
    with _running(shape) as cluster:
        programs = cluster.wait_starts(RULES_TIMEOUT_S)
        cluster.wait_all(cluster.is_up, TIMEOUT_S)
        launch_s = time.monotonic() - cluster.launched_s
        row(f"{size} hosts launch and start {programs} processes", f"{launch_s:.1f}")
        pairs = list(zip(cluster.members[::2], cluster.members[1::2], strict=False))
        times_s = [_lose(cluster, [pairs.pop()]) for _ in range(REPEATS)]
        row(f"1 of {size} hosts fails over", ", ".join(f"{x:.1f}" for x in times_s))
        if at_once:
            row(f"{at_once} of {size} hosts fail over", f"{_lose(cluster, pairs[:at_once]):.1f}")
        _assert_undisturbed(cluster, REPEATS + at_once)
    return median(times_s)


def _compare_failovers(score: Scorecard, size: int) -> None:
    row("With rules, credentials and TLS", "s")
    row("---", "---")
    _check(score, FAILOVER_GOAL, _failovers(size, size // 10) - _failovers(SMALL_SIZE, 0))


def _at_largest_size(measure: Callable[[int], None], size: int) -> int:
    """Measure with `size` hosts, or with fewer if the machine is too slow; return their number.

    Raises:
        AssertionError: a check failed for another reason, or even with `MIN_SIZE` hosts.
    """
    while size >= MIN_SIZE:
        print()
        try:
            measure(size)
        except OverloadError as error:
            print(f"\nThis machine has too little CPU time to simulate {error}", flush=True)
            size //= 2
        else:
            return size
    raise AssertionError(f"this machine cannot simulate {MIN_SIZE} hosts; stop its other work")


def main(argv: list[str] | None = None) -> int:
    """Run the selected parts, print their tables and return the exit status."""
    parser = argparse.ArgumentParser(description="Check a large cluster against its goals.")
    parser.add_argument("part", nargs="?", choices=PARTS, help="by default, all")
    parser.add_argument("--hosts", type=int, default=1000, help="including the directors")
    parser.add_argument("--launches", type=int, default=5, help="with credentials and TLS")
    options = parser.parse_args(argv)
    if options.hosts < MIN_SIZE:
        parser.error(f"--hosts is {options.hosts}, but must be at least {MIN_SIZE}")
    score = Scorecard()
    parts: dict[str, Callable[[int], None]] = {
        "launches": partial(_launches, options.launches, score),
        "starved": _starved_launch,
        "failover": partial(_compare_failovers, score),
    }
    size = options.hosts
    sizes = {}
    for name in [options.part] if options.part else PARTS:
        try:
            size = sizes[name] = _at_largest_size(parts[name], size)
        except AssertionError as error:
            score.fail(name, str(error))
    if size < options.hosts:
        reached = ", ".join(f"{count} in '{name}'" for name, count in sizes.items())
        print(f"\nThis machine cannot simulate {options.hosts} hosts. It reached {reached}.")
    return score.finish()


if __name__ == "__main__":
    sys.exit(main())
