"""Measures the cost and latency of Supvisors, and of a stock supervisord in the same run.

    make bench                  latency, idle, checks and logs, in eight minutes
    make bench ARGS=--quick     a tenth of the samples, to see that it works
    make bench ARGS=mesh        one benchmark; `bench/README.md` describes them all

The exit status is 1 if a measurement misses a goal.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1]))

from bench import checks, events, idle, latency, log_viewer, mesh, scale
from bench.goals import Scorecard

DEFAULT = ("latency", "idle", "checks", "logs")


def main(argv: list[str] | None = None) -> int:
    """Run the selected measurements, print their tables and return the exit status."""
    parser = argparse.ArgumentParser(description="Measure Supvisors beside a stock supervisord.")
    parser.add_argument("--quick", action="store_true", help="a tenth of the samples")
    parser.add_argument("--against", type=Path, help="another checkout to compare with")
    parser.add_argument("only", nargs="*", default=DEFAULT, help="the benchmarks to run")
    arguments = parser.parse_args(argv)
    only = set(arguments.only)
    divisor = 10 if arguments.quick else 1
    score = Scorecard()
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        machine = f"{os.uname().machine}, Linux {os.uname().release}"
        print(f"{os.cpu_count()} cores, {machine}, Python {sys.version.split()[0]}\n", flush=True)
        sizes = scale.SIZES
        sources = {"now": Path(__file__).parents[1]}
        sources |= {"before": arguments.against.resolve()} if arguments.against else {}
        measures: dict[str, Callable[[], None]] = {
            "latency": lambda: latency.report(directory, samples=100 // divisor),
            "events": lambda: events.report(score, sources, rounds=1 if arguments.quick else 12),
            "idle": lambda: idle.report(directory, seconds=30 // divisor),
            "checks": lambda: checks.report(score, directory, 1000 // divisor, 20 // divisor),
            "logs": lambda: log_viewer.report(score, seconds=20 // divisor),
            "changes": lambda: scale.report_changes(score, sources, scale.GOAL_SIZE // divisor),
            "mesh": lambda: mesh.report(score, directory, seconds=20),
            "scale": lambda: scale.report(score, sizes[:-1] if arguments.quick else sizes),
        }
        if unknown := only - set(measures):
            parser.error(f"unknown measurement {min(unknown)}; choose from {', '.join(measures)}")
        for name, measure in measures.items():
            if name in only:
                measure()
    return score.finish()


if __name__ == "__main__":
    sys.exit(main())
