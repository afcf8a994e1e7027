"""The CPU time and memory of a director in NATS mode under events, compared with another version.

    .venv/bin/python bench/director.py                          this checkout alone
    .venv/bin/python bench/director.py --reference ../older     and a checkout with its own .venv

Each checkout runs its own cluster from `tests/live/large_cluster.py`, one after the other. The exit
status is 1 if a goal is missed.
"""

from __future__ import annotations

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

ROOT = Path(__file__).parents[1]
CPU_SHARE_GOAL = 2 / 3
MEMORY_GOAL_MB = 120
TIMEOUT_S = 90
WARM_UP_S = 2


class Usage(NamedTuple):
    """What each director used. CPU is the time of all its threads, in percent of a core."""

    cpu_percent: list[float]
    memory_mb: list[float]


def _measure(options: argparse.Namespace) -> Usage:
    """Run the cluster of the checkout in the working directory."""
    sys.path.insert(0, str(Path.cwd()))
    from bench.hosts import cpu_s
    from tests.live.harness import wait_for
    from tests.live.large_cluster import Shape, launched

    with (
        tempfile.TemporaryDirectory(prefix="bench-") as directory,
        launched(Path(directory) / "cluster", Shape(options.hosts, processes=2)) as cluster,
    ):
        produce_events = _method(cluster, "produce_events", earlier_name="tell")
        silent_count = _method(cluster, "silent_count", earlier_name="verdicts")
        # Until a director has called `setsid`, its niceness is that of this process's session.
        wait_for(
            lambda: all(os.getsid(host.pid) == host.pid for host in cluster.directors.values()),
            "each director has its own session",
        )
        _set_niceness_of_child_sessions(options.nice)
        cluster.wait_all(cluster.is_up, TIMEOUT_S)
        produce_events(options.rate, WARM_UP_S)
        pids = [director.agent_pid() for director in cluster.directors.values()]
        silent_before = silent_count()
        before_s = [cpu_s(pid) for pid in pids]
        began_s = time.monotonic()
        sent = produce_events(options.rate, options.seconds)
        seconds = time.monotonic() - began_s
        used_s = [cpu_s(pid) - each_s for pid, each_s in zip(pids, before_s, strict=True)]
        usage = Usage([100 * each_s / seconds for each_s in used_s], list(map(_resident_mb, pids)))
        cluster.wait_all(lambda seen: all(seen.events[m] == sent[m] for m in sent), TIMEOUT_S)
        assert seconds < 1.2 * options.seconds, "the members could not keep up the rate of events"
        assert silent_count() == silent_before, "hosts became SILENT during the measurement"
        assert not cluster.errors(), cluster.summary()
        return usage


def _method(cluster: object, name: str, *, earlier_name: str) -> Any:
    """Return a method of the cluster, which may have its earlier name in the reference checkout."""
    return getattr(cluster, name if hasattr(cluster, name) else earlier_name)


def _set_niceness_of_child_sessions(niceness: int) -> None:
    """Set the niceness per session, because Linux divides CPU time between sessions first."""
    if niceness:
        for pid in Path("/proc/thread-self/children").read_text().split():
            with suppress(FileNotFoundError):
                Path(f"/proc/{pid}/autogroup").write_text(str(niceness))


def _resident_mb(pid: int) -> float:
    text = Path(f"/proc/{pid}/status").read_text()
    return int(text.partition("VmRSS:")[2].split()[0]) * 1024 / 1e6


def _run_in(checkout: Path, python: Path, arguments: list[str]) -> Usage:
    command = [str(python), str(Path(__file__).resolve()), "--measure", *arguments]
    usage = Usage(*json.loads(subprocess.check_output(command, cwd=checkout)))
    cpu = ", ".join(f"{each:.1f}" for each in usage.cpu_percent)
    memory = ", ".join(f"{each:.0f}" for each in usage.memory_mb)
    print(f"{checkout}: {cpu} % of a core; {memory} MB", flush=True)
    return usage


def main(arguments: list[str]) -> int:
    """Print the results, and return the exit status."""
    parser = argparse.ArgumentParser(description="Measure the directors of a large cluster.")
    parser.add_argument("--reference", type=Path, help="another checkout, with its own .venv")
    parser.add_argument("--hosts", type=int, default=1000)
    parser.add_argument("--rate", type=float, default=200, help="events per second")
    parser.add_argument("--seconds", type=float, default=20)
    parser.add_argument("--nice", type=int, default=0, help="for a busy machine; needs root")
    parser.add_argument("--measure", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args(arguments)
    if options.measure:
        print(json.dumps(_measure(options)))
        return 0
    usage = _run_in(ROOT, Path(sys.executable), arguments)
    print(f"memory: {max(usage.memory_mb):.0f} MB (goal: at most {MEMORY_GOAL_MB})")
    is_met = max(usage.memory_mb) <= MEMORY_GOAL_MB
    if options.reference is not None:
        checkout = options.reference.resolve()
        reference = _run_in(checkout, checkout / ".venv/bin/python", arguments)
        share = statistics.mean(usage.cpu_percent) / statistics.mean(reference.cpu_percent)
        print(f"CPU: {share:.0%} of the reference (goal: at most {CPU_SHARE_GOAL:.0%})")
        is_met = is_met and share <= CPU_SHARE_GOAL
    return 0 if is_met else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
