"""The process of one cluster: `worker DIRECTORY NAME SECONDS STEP...`.

It prints a line when the cluster is ready, and begins when its standard input closes.
"""

from __future__ import annotations

import os
import sys
import time
from pathlib import Path

from bench.failover.lab import LabError
from bench.failover.steps import STEPS, SystemUnderTest

STRESSES = ("busy", "loss", "starts")
POWER_CUTS = ("power_follower", "power_master")
REPETITIONS = 4


def main(directory: Path, name: str, seconds: int, steps: list[str]) -> int:
    """Run one stress, or the steps and then more of a single power cut while there is time."""
    cluster = SystemUnderTest(directory, name)
    if "stubborn" not in name:  # such a service cannot be moved, because it never stops
        cluster.place_service()
    if steps[0] in STRESSES:
        with cluster.counting_false_starts():
            _wait_for_other_clusters()
            cluster.stress(steps[0], seconds)
        return 0
    _wait_for_other_clusters()
    end_s = time.monotonic() + seconds
    took_s: dict[str, float] = {}
    status = 0
    extras = [each for each in POWER_CUTS if steps.count(each) == 1] * REPETITIONS
    for index, step in enumerate(steps + extras):
        began_s = time.monotonic()
        if index >= len(steps) and began_s + took_s[step] > end_s:
            continue
        try:
            STEPS[step](cluster)
        except LabError as error:
            print(f"{name}: {step} failed: {error}", file=sys.stderr)
            status = 1
        took_s[step] = time.monotonic() - began_s
    return status


def _wait_for_other_clusters() -> None:
    print("ready", flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    os.umask(0o022)  # Nomad and Pacemaker read their files as other users
    sys.exit(main(Path(sys.argv[1]), sys.argv[2], int(sys.argv[3]), sys.argv[4:]))
