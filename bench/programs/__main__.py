"""Times starts, stops, moves and other commands with many programs, beside plain Supervisor.

    make bench-programs                           50 and 500 programs, in groups of five
    make bench-programs ARGS="500 --shape singles --brief"

The exit status is 1 if a measurement with 500 programs or more misses a goal.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from bench.goals import Goal, Scorecard
from bench.programs import replay, systems
from bench.programs.meter import Measurement
from bench.programs.shapes import GROUP_SIZES, Shape
from bench.programs.systems import BOOT, DRAIN, POWER_CUT, START, STOP
from bench.table import row
from tests.support.live.cluster import LIMIT_S
from tests.support.ports import free_port

LARGE: Final = 500
EVENTS_PER_PROGRAM: Final = 200

PAUSE: Final = Goal("the longest pause of an agent, s", 0.25)
REPLAY: Final = Goal("CPU time of `events --since`, in times the Python client's", 1.5)


def main() -> int:
    """Print a table for each size, and return the exit status."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("sizes", nargs="*", type=int, default=[50, LARGE], help="of programs")
    parser.add_argument("--shape", choices=GROUP_SIZES, default="fives")
    parser.add_argument("--brief", action="store_true", help="only starts, stops and moves")
    arguments = parser.parse_args()

    print(f"{os.cpu_count()} cores, Python {sys.version.split()[0]}")
    score = Scorecard()
    for size in arguments.sizes:
        group_size = GROUP_SIZES[arguments.shape]
        count = size // group_size
        shape = Shape(group_size, count, [free_port() for _ in range(count * (group_size > 1))])
        print(f"\n{size} programs in groups of {group_size}\n")
        with tempfile.TemporaryDirectory(prefix="bench-") as directory:
            scored = score if size >= LARGE else Scorecard()
            _compare(Path(directory), shape, scored, is_brief=arguments.brief)
            if not arguments.brief:
                _compare_replays(Path(directory), size * EVENTS_PER_PROGRAM, scored)
    return score.finish()


def _compare(directory: Path, shape: Shape, score: Scorecard, *, is_brief: bool) -> None:
    plain = dict(systems.plain(directory / "plain", shape))
    columns = "Action", "Supvisors, s", "Plain, s", "Ratio", "CPU, s", "Plain CPU, s", "Pause, s"
    row(*columns)
    row(*["---"] * len(columns))

    own = {}
    for name, each in systems.supvisors(directory / "own", shape, has_all_commands=not is_brief):
        own[name] = each
        other = plain.get(name)
        times = (f"{other.wall_s:.2f}", f"{each.wall_s / other.wall_s:.1f}") if other else ("", "")
        cpu = f"{each.cpu_s:.2f}", f"{other.cpu_s:.2f}" if other else ""
        row(name, f"{each.wall_s:.2f}", *times, *cpu, f"{each.pause_s:.2f}")
    _check_goals(own, plain, score)


def _check_goals(
    own: Mapping[str, Measurement], plain: Mapping[str, Measurement], score: Scorecard
) -> None:
    for name, limit in ((BOOT, 2), (START, 1.2), (STOP, 2)):
        ratio = own[name].wall_s / plain[name].wall_s
        score.check(Goal(f"{name}, in times plain Supervisor's", limit), round(ratio, 2))

    start_s = own[START].wall_s
    for name, limit_s in (
        (POWER_CUT, LIMIT_S + start_s),
        (DRAIN, 1.5 * (own[STOP].wall_s + start_s)),
    ):
        score.check(Goal(f"{name}, s", round(limit_s, 1)), round(own[name].wall_s, 1))
    score.check(PAUSE, round(max(each.pause_s for each in own.values()), 2))


def _compare_replays(directory: Path, count: int, score: Scorecard) -> None:
    command_s, client_s = replay.cpu_times_s(directory / "replay", count)
    print(
        f"\nFor {count:,} events, `events --since` needs {command_s:.2f} CPU s, and the Python "
        f"client {client_s:.2f}."
    )
    score.check(REPLAY, round(command_s / client_s, 2))


if __name__ == "__main__":
    sys.exit(main())
