"""Measures a program's downtime when only its supervisord dies, and when its host goes silent."""

from __future__ import annotations

import os
import signal
import statistics
import time
from collections.abc import Callable
from pathlib import Path

from bench.table import row
from tests.live.cluster import Cluster
from tests.live.harness import alive, wait_for
from tests.live.managed import copies, managed, pid_of, programs, received_bodies

PROGRAM = "shop:database"
RULES = """
<root><application name="shop"><start_sequence>1</start_sequence><program name="database">
<start_sequence>1</start_sequence>
<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
</program></application></root>
"""


def report(directory: Path, rounds: int) -> None:
    """Kill supervisords alone, and freeze whole hosts, in turn."""
    print(f"A program is moved, in s (medians of {rounds} rounds, three hosts, default options)\n")
    row("what happens to its host", "ended there", "RUNNING elsewhere", "away", "ratio of these")
    row("---", "---", "---", "---", "---")
    place = directory / "moving"
    place.mkdir()
    killed = []
    silent = []
    with managed(place, RULES, "", programs({"shop": ("database",)})) as hosts:
        hosts.start()
        for _ in range(rounds):
            killed.append(_measure(hosts, _kill_supervisord))
            silent.append(_measure(hosts, _fall_silent))
    old_s = statistics.median(elsewhere_s - ended_s for ended_s, elsewhere_s in silent)
    for name, samples in (("it falls silent", silent), ("`kill -9` of its supervisord", killed)):
        ended_s, elsewhere_s = (statistics.median(each) for each in zip(*samples, strict=True))
        away_s = elsewhere_s - ended_s
        row(name, *(f"{s:.2f}" for s in (ended_s, elsewhere_s, away_s, away_s / old_s)))
    print()


def _kill_supervisord(hosts: Cluster, name: str) -> None:
    hosts.signal_supervisord(name, signal.SIGKILL)


def _fall_silent(hosts: Cluster, name: str) -> None:
    """Freeze a host without closing its ports, which looks like a power cut from outside."""
    os.kill(pid_of(hosts, PROGRAM, name), signal.SIGKILL)
    hosts.signal_host(name, signal.SIGSTOP)


def _measure(hosts: Cluster, strike: Callable[[Cluster, str], None]) -> tuple[float, float]:
    """Return the times from a host's failure until a program had exited, and ran elsewhere."""
    hosts.wait_agreement()
    (name,) = wait_for(lambda: copies(hosts, PROGRAM))
    pid = pid_of(hosts, PROGRAM, name)
    observer = hosts.others(name)[0]
    begin = time.monotonic()
    strike(hosts, name)
    wait_for(lambda: not alive(pid), "it ends")
    ended_s = time.monotonic() - begin

    def elsewhere() -> list[float]:
        events = received_bodies(hosts, observer, "event", begin)
        return [at for at, e in events if (e["name"], e["state"]) == ("database", 20)]

    elsewhere_s = wait_for(elsewhere, hosts.logs)[0] - begin
    hosts.kill_host(name)
    hosts.start(name)
    return ended_s, elsewhere_s
