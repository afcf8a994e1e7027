"""Sorts, shortens and divides the test files by the time that they took in one run."""

from __future__ import annotations

import functools
import math
from collections.abc import Iterable, Mapping
from pathlib import Path

from tests.support.tree import ROOT

#: Each line has the seconds and the path of a file. `make record-durations` writes it.
DURATIONS = Path(__file__).with_name("durations.txt")
#: The time that is assumed for a file that is not listed, because it is new or takes less.
DEFAULT_S = 1.0
#: No other test executes the pages of the manual.
NEVER_SHORTENED = ROOT / "tests/integration/docs"


@functools.cache
def recorded_durations_s() -> Mapping[Path, float]:
    """Return the recorded time of the slow files of the extra suite, by their absolute paths."""
    rows = map(str.split, DURATIONS.read_text().splitlines())
    return {ROOT / path: float(seconds) for seconds, path in rows}


def divide(files: Iterable[Path], durations_s: Mapping[Path, float], count: int) -> list[set[Path]]:
    """Divide files into `count` shards that take about the same time.

    The result does not depend on the order of the files, so separate jobs compute the same one.
    """
    shards: list[set[Path]] = [set() for _ in range(count)]
    totals_s = [0.0] * count

    for file in sorted(set(files), key=lambda each: (-durations_s.get(each, DEFAULT_S), each)):
        shortest = totals_s.index(min(totals_s))
        shards[shortest].add(file)
        totals_s[shortest] += durations_s.get(file, DEFAULT_S)
    return shards


def count_within(file: Path, test_count: int, limit_s: float) -> int:
    """Return how many of a file's tests take about `limit_s`. That is at least two, or all."""
    duration_s = recorded_durations_s().get(file, DEFAULT_S)
    if duration_s <= limit_s or file.is_relative_to(NEVER_SHORTENED):
        return test_count
    return min(test_count, max(2, math.ceil(test_count * limit_s / duration_s)))
