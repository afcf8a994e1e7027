"""Simulates clusters: `python -m tests.simulation --seeds 300`, or one seed with `--seed 7`."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence

from tests.support.sim import baseline
from tests.support.sim.runs import (
    ALL_WORLDS,
    PAUSED_WORLDS,
    WORLDS,
    describe,
    run_seeds,
    run_world,
    summary,
)
from tests.support.sim.trace import Trace
from tests.support.sim.workload import FIRST_MOVE_AFTER_SEED


def main(arguments: Sequence[str] | None = None) -> int:
    """Return 1 if the failures differ from the expected ones, or if a single seed fails."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.simulation", description="Simulate clusters."
    )
    parser.add_argument("--world", choices=ALL_WORLDS, help="default: all; mesh with --seed")
    parser.add_argument("--pauses", action="store_true", help="run the paused worlds instead")
    parser.add_argument("--seeds", type=int, default=100, help="number of seeds for each world")
    parser.add_argument("--first", type=int, default=FIRST_MOVE_AFTER_SEED, help="the first seed")
    parser.add_argument("--jobs", type=int, help="parallel processes; default: one per processor")
    parser.add_argument("--record", action="store_true", help="rewrite the expected failures")
    parser.add_argument("--seed", type=int, help="run only this seed, and print its history")
    parser.add_argument("--trace", action="store_true", help="with --seed: print every step too")
    parser.add_argument("--only", help="with --seed: the indexes of the faults to inject, as 0,3")
    options = parser.parse_args(arguments)
    if options.seed is not None:
        only = None if options.only is None else [int(n) for n in options.only.split(",") if n]
        return _replay(options.world or "mesh", options.seed, only, with_trace=options.trace)
    seeds = range(options.first, options.first + options.seeds)
    worlds = [options.world] if options.world else list(PAUSED_WORLDS if options.pauses else WORLDS)
    if options.record:
        seeds = baseline.SEEDS
        worlds = list(WORLDS)
    outcomes = {}
    for world in worlds:
        print(f"{world}: running seeds {seeds[0]} to {seeds[-1]}", flush=True)
        outcomes[world] = run_seeds(world, seeds, options.jobs)
    if options.record:
        baseline.record(outcomes)
    differences = [
        line for world in worlds for line in baseline.differences(world, outcomes[world])
    ]
    print(*differences, "", *summary(outcomes), "", sep="\n")
    print(f"{len(differences)} differences from {baseline.FILE.name}")
    return int(bool(differences))


def _replay(name: str, seed: int, only: list[int] | None, *, with_trace: bool) -> int:
    trace = Trace()
    world = ALL_WORLDS[name](seed, trace if with_trace else None, only)
    outcome = run_world(world)
    print(*trace.lines, *describe(world.history), "", outcome, sep="\n")
    used = ", ".join(f"{name} {count}" for name, count in outcome.exemptions.items())
    print(f"Exemptions used: {used or 'none'}")
    return int(bool(outcome.failures))


if __name__ == "__main__":
    sys.exit(main())
