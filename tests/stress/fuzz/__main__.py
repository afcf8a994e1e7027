"""Runs the fuzz targets for a given time: `python -m tests.stress.fuzz --seconds 600`."""

from __future__ import annotations

import argparse
import random
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path
from typing import Final

from tests.stress.fuzz.calls import XmlRpc
from tests.stress.fuzz.clients import Clients
from tests.stress.fuzz.director import Director, NatsDirector
from tests.stress.fuzz.envelopes import Envelopes
from tests.stress.fuzz.journals import Journals
from tests.stress.fuzz.members import Members
from tests.stress.fuzz.nats_engine import NatsTarget
from tests.stress.fuzz.options import Options
from tests.stress.fuzz.requests import Requests
from tests.stress.fuzz.rules import Rules
from tests.stress.fuzz.statefiles import StateFiles
from tests.stress.fuzz.taps import Taps
from tests.stress.fuzz.target import FuzzTarget

#: The targets by name, each with its number of inputs in `make test-all`.
TARGETS: Final[dict[str, tuple[type[FuzzTarget], int]]] = {
    "envelopes": (Envelopes, 3000),
    "members": (Members, 200),
    "director": (Director, 300),
    "director-nats": (NatsDirector, 300),
    "nats": (NatsTarget, 1000),
    "tap": (Taps, 100),
    "clients": (Clients, 30),
    "calls": (XmlRpc, 400),
    "http": (Requests, 300),
    "rules": (Rules, 300),
    "options": (Options, 1000),
    "state-files": (StateFiles, 30),
    "journal": (Journals, 5),
}


def main() -> int:
    """Run the selected targets. A failure propagates as an exception."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.stress.fuzz", description="Fuzz the inputs."
    )
    parser.add_argument("--seconds", type=float, default=60, help="for all targets together")
    parser.add_argument("--seed", type=int, default=time.time_ns())
    parser.add_argument("--targets", default=",".join(TARGETS), help="comma-separated names")
    words = parser.parse_args()
    targets = words.targets.split(",")
    return max(fuzz(name, words.seconds / len(targets), words.seed) for name in targets)


def fuzz(name: str, seconds: float, seed: int) -> int:
    """Run one target and print its outcome counts, or the input that caused a failure."""
    outcomes: Counter[str] = Counter()
    with tempfile.TemporaryDirectory(prefix="sv-") as directory:
        target = TARGETS[name][0](random.Random(seed), Path(directory))
        until_s = time.monotonic() + seconds
        try:
            while time.monotonic() < until_s:
                outcomes[target.try_input()] += 1
            target.finish()
        except BaseException:
            print(f"{name}, seed {seed}: {target.last_input!r}", file=sys.stderr, flush=True)
            raise
        finally:
            target.close()
    print(f"{name}: {sum(outcomes.values())} in {seconds:g} s (seed {seed})", flush=True)
    for word, count in sorted(outcomes.items()):
        print(f"  {word:32} {count}", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
