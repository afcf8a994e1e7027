"""Let anything come through every door for some time: `python -m tests.fuzz --seconds 600`."""

from __future__ import annotations

import argparse
import random
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path
from typing import Final

from tests.fuzz.calls import XmlRpc
from tests.fuzz.clients import Clients
from tests.fuzz.door import HttpServer
from tests.fuzz.envelopes import Envelopes
from tests.fuzz.hub import Hub
from tests.fuzz.journals import Journals
from tests.fuzz.members import Members
from tests.fuzz.options import Options
from tests.fuzz.requests import Requests
from tests.fuzz.rules import Rules
from tests.fuzz.statefiles import StateFiles
from tests.fuzz.taps import Taps

#: By name, with the number of things that come in `make check`.
DOORS: Final[dict[str, tuple[type[HttpServer], int]]] = {
    "envelopes": (Envelopes, 3000),
    "members": (Members, 200),
    "hub": (Hub, 1000),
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
    """Run what the arguments say; return 1 when something did harm."""
    parser = argparse.ArgumentParser(prog="python -m tests.fuzz", description="Any input.")
    parser.add_argument("--seconds", type=float, default=60, help="for all doors together")
    parser.add_argument("--seed", type=int, default=time.time_ns())
    parser.add_argument("--doors", default=",".join(DOORS), help="through which it comes")
    words = parser.parse_args()
    doors = words.doors.split(",")
    return max(fuzz(name, words.seconds / len(doors), words.seed) for name in doors)


def fuzz(name: str, seconds: float, seed: int) -> int:
    """Let things come through one door; print what became of them, and what did harm."""
    verdicts: Counter[str] = Counter()
    with tempfile.TemporaryDirectory(prefix="sv-") as directory:
        door = DOORS[name][0](random.Random(seed), Path(directory))
        until_s = time.monotonic() + seconds
        try:
            while time.monotonic() < until_s:
                verdicts[door.turn()] += 1
        except BaseException:
            print(f"{name}, seed {seed}: {door.given!r}", file=sys.stderr, flush=True)
            raise
        finally:
            door.close()
    print(f"{name}: {sum(verdicts.values())} in {seconds:g} s (seed {seed})", flush=True)
    for word, count in sorted(verdicts.items()):
        print(f"  {word:32} {count}", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
