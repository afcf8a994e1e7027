"""Measures the cost and latency of Supvisors, and of a stock supervisord in the same run.

    make bench                      all but `scale`, about half an hour
    make bench ARGS=scale           how the cost of the core grows, a minute
    make bench ARGS=mesh            one agent among 300 with keys, three minutes
    make bench ARGS="way start"     an event stage by stage, and the start of three hosts;
                                    with --against DIR in turn with another checkout
    make bench ARGS=reaction        failover, one start, events and idle cost, three minutes
    make bench ARGS=changes         one change and 30,000 starts in the core, two minutes;
                                    both also take --against DIR
    make bench ARGS=clients         the clients of other languages, a minute; builds them first
    make bench ARGS=publishing      the publisher alone, with journal and keys, five minutes
    make bench ARGS=moving          a program whose supervisord is killed, some minutes
    make bench ARGS=page            the web UI in Chromium, four minutes; its heap: page-hour
    make bench ARGS=page-logs       the log viewer at 5,000 lines per second, 90 seconds
    make bench ARGS=joining         clients that join a cluster of 10,000 processes, a minute
    make bench ARGS=door            the HTTP server: cost, latency and attacks, seven minutes
    make bench ARGS=top             `supvisors top` with 10,000 processes, five minutes; needs tmux
    make bench ARGS=checks          health checks and memory limits, seven minutes
    make bench ARGS="--quick"       a tenth of the samples, to see that it works

Every figure that is quoted is measured side by side with its reference in the same run, on
the same machine, at the same time or in turn; medians are of five rounds. Percentiles are
over the samples of all rounds.

The exit status is 1 if a measurement misses a goal. `bench/README.md` lists the known misses.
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

from bench import (
    burst,
    checks,
    clients,
    commands,
    event_stages,
    http_server,
    idle,
    joining,
    latency,
    mesh,
    moving,
    page,
    pipeline,
    publishing,
    reaction,
    scale,
    top,
)
from bench.goals import Scorecard

ROUNDS = 5


def main(argv: list[str] | None = None) -> int:
    """Run the selected measurements, print their tables and return the exit status."""
    parser = argparse.ArgumentParser(description="Measure Supvisors beside a stock supervisord.")
    parser.add_argument("--quick", action="store_true", help="a tenth of the samples")
    parser.add_argument("--samples", type=int, default=500, help="of each latency")
    parser.add_argument("--against", type=Path, help="another checkout to compare with")
    parser.add_argument("only", nargs="*", help="latency, burst, pipeline, publishing, …")
    arguments = parser.parse_args(argv)
    only = set(arguments.only) or {"latency", "burst", "pipeline", "idle", "commands"}
    divisor = 10 if arguments.quick else 1
    score = Scorecard()
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        machine = f"{os.uname().machine}, Linux {os.uname().release}"
        print(f"{os.cpu_count()} cores, {machine}, Python {sys.version.split()[0]}\n", flush=True)
        samples = arguments.samples // divisor
        sizes = scale.SIZES
        sources = {"now": Path(__file__).parents[1]}
        sources |= {"before": arguments.against.resolve()} if arguments.against else {}
        measures: dict[str, Callable[[], None]] = {
            "latency": lambda: latency.report(directory, samples=samples),
            "burst": lambda: burst.report(directory, rounds=ROUNDS),
            "pipeline": lambda: pipeline.report(directory, ROUNDS, events=50_000 // divisor),
            "idle": lambda: idle.report(directory, seconds=60 // divisor),
            "publishing": lambda: publishing.report(score, ROUNDS, messages=100_000 // divisor),
            "page": lambda: page.report(score, seconds=30 // divisor),
            "page-logs": lambda: page.report_logs(score, seconds=20 // divisor),
            "page-hour": lambda: page.report_heap(score, minutes=60 // divisor),
            "joining": lambda: joining.report(joins=100 // divisor),
            "moving": lambda: moving.report(directory, rounds=1 if arguments.quick else ROUNDS),
            "commands": lambda: commands.report(directory, samples=samples),
            "clients": lambda: clients.report(score, rounds=ROUNDS, messages=300_000 // divisor),
            "door": lambda: http_server.report(score, directory, samples, seconds=30 // divisor),
            "checks": lambda: checks.report(score, directory, 2 * samples, starts=20 // divisor),
            "top": lambda: top.report(seconds=30 // divisor),
            "way": lambda: event_stages.report(score, directory, sources, samples),
            "start": lambda: event_stages.report_start(
                score, directory, sources, ROUNDS, idle_s=30 / divisor
            ),
            "reaction": lambda: reaction.report(
                score, directory, sources, rounds=1 if arguments.quick else ROUNDS
            ),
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
