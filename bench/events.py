"""Compares the path from a program's exit to a synchronised client between two checkouts.

Each sample runs this file with the Python of one checkout, which must have its own `.venv`.
"""

from __future__ import annotations

import asyncio
import bisect
import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping
from pathlib import Path

from bench.goals import Goal, Scorecard
from bench.hosts import cpu_ns, supvisors_host
from bench.latency import CHILD
from bench.table import row
from supvisors.client import Event, connect

LATENCY = "from an exit to the client, median in ms"
RATE = "events per second of 20 programs that exit at once"
COST = "CPU time of the agent per event, µs"
#: The largest acceptable change for the worse.
TOLERANCE = 0.1
PROGRAM = (
    "[program:child]\nautorestart = true\nstartsecs = 0\n"
    "stdout_logfile = NONE\nstderr_logfile = NONE\n"
)


def report(score: Scorecard, sources: Mapping[str, Path], rounds: int) -> None:
    """Measure the checkouts in turn, and print the median of all rounds."""
    samples: dict[str, list[dict[str, float]]] = {name: [] for name in sources}
    checkouts = list(sources.items())
    for _ in range(rounds):
        checkouts.reverse()  # so that a drift of the machine's speed favours neither
        for name, root in checkouts:
            command = [f"{root}/.venv/bin/python", "-c", Path(__file__).read_text()]
            samples[name].append(json.loads(subprocess.check_output(command, cwd=root)))
    row("Measure", *sources)
    row(*["---"] * (1 + len(sources)))
    for measure in (LATENCY, RATE, COST):
        medians = {n: statistics.median(s[measure] for s in each) for n, each in samples.items()}
        row(measure, *(f"{value:.2f}" for value in medians.values()))
        if "before" in medians and measure != COST:
            factor = 1 - TOLERANCE if measure == RATE else 1 + TOLERANCE
            goal = Goal(measure, factor * medians["before"], is_minimum=measure == RATE)
            score.check(goal, medians["now"])
    print()


async def _receive(port: int, seconds: float) -> list[tuple[int, str]]:
    """Return the monotonic time in ns and the state of each event within a period."""
    received = []
    end_s = time.monotonic() + seconds
    async with connect(port=port) as stream:
        async for item in stream:
            if isinstance(item, Event):
                received.append((time.monotonic_ns(), item.body.state.name))
            if time.monotonic() > end_s:
                break
    return received


def _run(directory: Path, options: str, seconds: float) -> tuple[list[tuple[int, str]], int]:
    """Return the events of a host with one program section, and its agent's CPU time in ns."""
    host = supvisors_host(directory, PROGRAM + options)
    try:
        host.start()
        agent = host.agent_pid()
        before_ns = cpu_ns(agent)
        return asyncio.run(_receive(host.event_port, seconds)), cpu_ns(agent) - before_ns
    finally:
        host.clean()


def _sample(directory: Path) -> dict[str, float]:
    script = directory / "child.py"
    script.write_text(CHILD)
    command = f"command = {sys.executable} -I -S {script} {directory}/exits 0.05\n"
    events, _ = _run(directory / "one", command, seconds=6)
    exits_ns = [int(line) for line in (directory / "exits").read_text().split()]
    ends_ns = [at_ns for at_ns, state in events if state == "EXITED"]
    delays_ns = [at_ns - exits_ns[bisect.bisect(exits_ns, at_ns) - 1] for at_ns in ends_ns]
    many = "command = true\nnumprocs = 20\nprocess_name = %(process_num)d\n"
    events, used_ns = _run(directory / "many", many, seconds=4)
    return {
        LATENCY: statistics.median(delays_ns) / 1e6,
        RATE: len(events) * 1e9 / (events[-1][0] - events[0][0]),
        COST: used_ns / len(events) / 1000,
    }


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="bench-") as temporary:
        print(json.dumps(_sample(Path(temporary))))
