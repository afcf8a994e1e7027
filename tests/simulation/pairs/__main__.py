"""Runs cells of the table of pairs: `python -m tests.simulation.pairs 'together/*/drain'`.

It lists the cells that fail. For a single cell, it also prints the timeline. Without a pattern, it
runs the cells of the test, and `*` adds the variants that the test omits.
"""

from __future__ import annotations

import argparse
import os
import sys
from fnmatch import fnmatchcase

from tests.simulation.pairs.cells import ALL_CELLS, CELLS, run_cells
from tests.simulation.pairs.exceptions import unexcused


def main() -> int:
    """Return 1 if a cell fails."""
    parser = argparse.ArgumentParser(prog="python -m tests.simulation.pairs", description=__doc__)
    parser.add_argument("cells", nargs="?", help="FAILOVER/CONDITION/COMMAND, with *")
    parser.add_argument("--all", action="store_true", help="also list the cells that pass")
    options = parser.parse_args()
    cells = list(CELLS)
    if options.cells:
        cells = [each for each in ALL_CELLS if fnmatchcase(str(each), options.cells)]
    if not cells:
        parser.error(f"no cell matches. Hint: the first one is {CELLS[0]}")

    failed = 0
    for cell, outcome in run_cells(cells):
        faults = unexcused(str(cell), outcome.violations)
        failed += bool(faults)
        if len(cells) == 1:
            print(*outcome.timeline, "", sep="\n")
        if faults or options.all or len(cells) == 1:
            result = outcome.error or "the command has succeeded"
            print(f"{'FAILED' if faults else 'passed'} {cell}: {result}", flush=True)
            for each in outcome.violations:
                print(f"    {each.text}{'' if each in faults else ' (excused)'}")

    used_s = sum(os.times()[:4])
    print(f"{failed} of {len(cells)} cells failed, in {used_s:.0f} s of CPU time")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
