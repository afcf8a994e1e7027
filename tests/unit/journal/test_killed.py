"""A SIGKILL at any moment neither loses nor duplicates an event that the journal accepted."""

from __future__ import annotations

import random
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.journal.harness import JournalHarness, sources
from tests.support.runner.scale import SOAK_SCALE

pytestmark = pytest.mark.also_in("soak")

#: The long form is of `make soak`.
KILLS = 20 * SOAK_SCALE or 5
#: Takes events as fast as it can and prints the number of each that was taken.
TAKER = """
import sys
from pathlib import Path
from tests.support.journal.harness import JournalHarness
harness = JournalHarness(Path(sys.argv[1]))
for number in range(int(sys.argv[2]), 10**9):
    assert harness.add(number)
    sys.stdout.write(f"{number}\\n")
    sys.stdout.flush()
"""


#: Skips events of beta and alpha, and is killed before it has committed anything.
PASSER = """
import os, signal, sys
from pathlib import Path
from tests.support.journal.harness import JournalHarness
harness = JournalHarness(Path(sys.argv[1]))
harness.add(1)
harness.journal.skip_to(("beta", "b1", 7))
harness.journal.skip_to(("alpha", "b2", 2))
harness.add(3, boot="b2")
os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.mark.slow
def test_positions_recorded_by_skip_to_survive_a_kill_of_the_journal_process(
    tmp_path: Path,
) -> None:
    subprocess.run([sys.executable, "-c", PASSER, str(tmp_path)], check=False)
    expected = {"alpha": [("b2", 3), ("b1", 1)], "beta": [("b1", 7)]}
    for _ in range(2):  # the second time it is in the file
        harness = JournalHarness(tmp_path)
        assert harness.journal.incarnations() == expected
        harness.close()


@pytest.mark.slow
def test_accepted_events_survive_kills_without_gaps_or_duplicates(tmp_path: Path) -> None:
    chance = random.Random(5)
    number = 1
    checked = 0
    for _ in range(KILLS):
        taker = subprocess.Popen(
            [sys.executable, "-c", TAKER, str(tmp_path), str(number)],
            stdout=subprocess.PIPE,
            text=True,
        )
        assert taker.stdout is not None
        for _ in range(chance.randrange(1, 3000)):
            number = int(taker.stdout.readline())
        taker.send_signal(signal.SIGKILL)
        rest = taker.stdout.read().splitlines()  # what was said before the kill
        taker.wait()
        taker.stdout.close()
        whole = [int(line) for line in rest if line]
        number = max([number, *whole])
        harness = JournalHarness(tmp_path)
        number += 1
        harness.add(number)  # the kill may have come between this event and the word of it
        harness.settle()
        found: list[tuple[int, str, str, int]] = []
        after: int | None = checked
        while after is not None:
            page = harness.read(after)
            found += sources(page)
            after = page.next
        harness.close()
        assert [source[0] for source in found] == list(range(checked + 1, number + 1)), "no hole"
        assert [source[3] for source in found] == list(range(checked + 1, number + 1)), "each once"
        checked = number
        number += 1
