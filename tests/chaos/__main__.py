"""Let storms pass over real hosts: `python -m tests.chaos --seconds 600 --seed 7`.

Holds: the words of the command line.
Must not touch: a storm.
"""

from __future__ import annotations

import argparse
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

from tests.chaos.faults import Kind
from tests.chaos.hosts import Engine
from tests.chaos.orders import Verb
from tests.chaos.promises import Promise
from tests.chaos.storm import Chosen, run


def main() -> int:
    """Run what the arguments say; return 1 when a promise was broken."""
    parser = argparse.ArgumentParser(prog="python -m tests.chaos", description="Storms over hosts.")
    parser.add_argument("--seconds", type=float, default=600, help="no storm begins after them")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--storm", type=int, help="only this one of the seed")
    parser.add_argument("--promises", default=",".join(Promise), help="that are judged")
    parser.add_argument("--faults", default=",".join(Kind), help="that may happen")
    parser.add_argument("--orders", default=",".join(Verb), help="that operators may give, or ''")
    parser.add_argument("--hostile", action="store_true", help="one member does what it likes")
    parser.add_argument("--engine", type=Engine, choices=list(Engine), default=Engine.MESH)
    words = parser.parse_args()
    if words.hostile and words.engine is not Engine.MESH:
        parser.error("the hostile member speaks to a mesh alone: leave out --hostile or --engine")
    chosen = Chosen(
        [Promise(word) for word in words.promises.split(",")],
        [Kind(word) for word in words.faults.split(",")],
        [Verb(word) for word in words.orders.split(",") if word],
        words.storm,
        words.hostile,
        words.engine,
    )
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # hosts and namespaces are removed
    directory = Path(tempfile.mkdtemp(prefix="supvisors-chaos-"))
    until_s = time.monotonic() + words.seconds
    found = 0

    def is_over(count: int) -> bool:
        return count > 0 and time.monotonic() > until_s

    for report in run(directory, words.seed, is_over, chosen):
        print(report, flush=True)
        found += len(report.findings)
    if not found:
        shutil.rmtree(directory)
    return min(found, 1)


if __name__ == "__main__":
    sys.exit(main())
