"""The samples of a run, their tables and the goals."""

from __future__ import annotations

import json
import math
import statistics
import sys
from collections import defaultdict
from collections.abc import Iterator
from enum import StrEnum
from pathlib import Path

from bench.goals import Goal, Scorecard
from bench.table import row


class Measure(StrEnum):
    """A column of a table."""

    POWER_FOLLOWER = "Power cut of a follower, s"
    POWER_MASTER = "Power cut of the master, s"
    SHUTDOWN = "Shutdown, s"
    PARTITION = "Partition, s"
    OVERLAP = "Two copies in a partition, s"
    ADDRESS = "Added by the floating address, s"
    CRASH = "Crash, s"
    HANG = "Hang, s"
    COLD = "Cold start, s"
    PAUSE = "Shortest pause that replaces the service, s"
    CPU = "Idle CPU, %"
    MEMORY = "Memory of a host alone, MiB"
    SHARED_MEMORY = "Memory if three hosts share files, MiB"
    DURATION = "Duration, s"
    FAILOVERS = "False failovers"
    RESTARTS = "False restarts"
    NEW_MASTER = "Master replaced"
    SILENCE = "Longest silence, s"
    BATCHES = "Starts of 200 processes"


POWER_CUTS = (Measure.POWER_FOLLOWER, Measure.POWER_MASTER)
MEMORY = (Measure.MEMORY, Measure.SHARED_MEMORY)
FALSE_ALARMS = (Measure.FAILOVERS, Measure.RESTARTS, Measure.NEW_MASTER)
TABLES = (
    (*POWER_CUTS, Measure.SHUTDOWN, Measure.PARTITION, Measure.OVERLAP, Measure.ADDRESS),
    (Measure.CRASH, Measure.HANG, Measure.COLD, Measure.PAUSE, Measure.CPU, *MEMORY),
    (Measure.DURATION, *FALSE_ALARMS, Measure.SILENCE, Measure.BATCHES),
)
#: Each goal has a Supvisors cluster, a peer, the measures, and the highest ratio of the medians.
RATIOS = (
    ("supvisors", "pacemaker", POWER_CUTS, 0.55),
    ("supvisors-ip", "pacemaker", POWER_CUTS, 0.55),
    ("supvisors-fast", "pacemaker-fast", POWER_CUTS, 0.5),
    ("supvisors-fast", "nomad-fast", POWER_CUTS, 1),
    ("supvisors-fenced", "pacemaker-default", POWER_CUTS, 1.1),
    ("supvisors-fenced-fast", "pacemaker-fast", POWER_CUTS, 1),
    ("supvisors-auto", "pacemaker-default", POWER_CUTS, 1.5),
    ("supvisors", "nomad", MEMORY, 1),
)
ADDRESS_DELAY_S = 0.3

Samples = dict[tuple[str, Measure], list[float]]


def record(directory: Path, cluster: str, measure: Measure, value: float) -> None:
    """Append a sample to the file that all clusters share, and show it as progress."""
    with (directory / "samples").open("a") as file:
        file.write(json.dumps([cluster, measure, value]) + "\n")
    sys.stderr.write(f"{cluster}: {measure}: {_number(value)}\n")


def load(directory: Path) -> Samples:
    """Return the samples by cluster and measure."""
    samples: Samples = defaultdict(list)
    with (directory / "samples").open() as file:
        for cluster, measure, value in map(json.loads, file):
            samples[cluster, Measure(measure)].append(value)
    return dict(samples)


def report(score: Scorecard, samples: Samples) -> None:
    """Print the tables, and check the goals of the clusters and steps that ran."""
    for measures in TABLES:
        if clusters := sorted({cluster for cluster, measure in samples if measure in measures}):
            _header("Cluster", *measures)
        for cluster in clusters:
            row(f"`{cluster}`", *(_cell(samples.get((cluster, each), [])) for each in measures))
    _header("Goal", "Measured", "At most", "Result")
    for goal, value in _goals(samples):
        row(goal.name, _number(value), goal.limit, "met" if score.check(goal, value) else "missed")


def _goals(samples: Samples) -> Iterator[tuple[Goal, float]]:
    medians = {key: statistics.median(values) for key, values in samples.items()}
    for ours, peer, measures, limit in RATIOS:
        for measure in measures:
            if (ours, measure) in medians and (peer, measure) in medians:
                ratio = medians[ours, measure] / medians[peer, measure]
                yield Goal(f"`{ours}` / `{peer}`: {measure.rpartition(',')[0]}", limit), ratio
    for (cluster, measure), values in sorted(samples.items()):
        name = f"`{cluster}`: {measure}"
        if not cluster.startswith("supvisors"):
            continue
        if measure in FALSE_ALARMS or measure is Measure.OVERLAP:
            yield Goal(name, 0), max(values)
        elif measure is Measure.ADDRESS:
            yield Goal(name, ADDRESS_DELAY_S), max(values)
        if math.inf in values and measure not in (Measure.OVERLAP, Measure.PAUSE):
            yield Goal(f"{name}: timeouts", 0), values.count(math.inf)


def _header(*titles: str) -> None:
    print()
    row(*titles)
    row(*["---"] * len(titles))


def _cell(values: list[float]) -> str:
    if len(values) < 2:
        return "".join(map(_number, values))
    spread = f"{_number(min(values))} to {_number(max(values))}"
    return f"{_number(statistics.median(values))} ({spread}, n={len(values)})"


def _number(value: float) -> str:
    return "∞" if value == math.inf else f"{round(value, 2 if value < 10 else 1):zg}"
