"""Simulates clusters: `python -m tests.simulation --seeds 300`, or one seed with `--seed 7`."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence

from tests.support.sim.generator import WORLDS, random_world
from tests.support.sim.runs import describe, failure_reports, run_seeds, run_world, summary
from tests.support.sim.trace import Trace


def main(arguments: Sequence[str] | None = None) -> int:
    """Return 1 if a seed fails."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.simulation", description="Simulate clusters."
    )
    parser.add_argument("--world", choices=WORLDS, help="default: all; mesh with --seed")
    parser.add_argument("--seeds", type=int, default=100, help="number of seeds for each world")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--jobs", type=int, help="parallel processes; default: one per processor")
    parser.add_argument("--seed", type=int, help="run only this seed, and print its history")
    parser.add_argument("--trace", action="store_true", help="with --seed: print every step too")
    parser.add_argument("--only", help="with --seed: the indexes of the faults to inject, as 0,3")
    options = parser.parse_args(arguments)
    if options.seed is not None:
        only = None if options.only is None else [int(n) for n in options.only.split(",") if n]
        return _replay(options.world or "mesh", options.seed, only, with_trace=options.trace)
    seeds = range(options.first, options.first + options.seeds)
    outcomes = {}
    for world in [options.world] if options.world else WORLDS:
        print(f"{world}: running seeds {seeds[0]} to {seeds[-1]}", flush=True)
        outcomes[world] = run_seeds(world, seeds, options.jobs)
    failures = list(failure_reports(outcomes))
    print(*failures, "", *summary(outcomes), sep="\n")
    return int(bool(failures))


def _replay(name: str, seed: int, only: list[int] | None, *, with_trace: bool) -> int:
    trace = Trace()
    world = random_world(name, seed, trace=trace if with_trace else None, only=only)
    outcome = run_world(world)
    print(*trace.lines, *describe(world.history), "", outcome, sep="\n")
    used = ", ".join(f"{name} {count}" for name, count in outcome.exemptions.items())
    print(f"Exemptions used: {used or 'none'}")
    return int(bool(outcome.failures))


if __name__ == "__main__":
    sys.exit(main())
