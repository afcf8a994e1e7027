"""Fuzzes the journal with corrupt files and random history queries.

The journal may lose the damaged data, but must open, store the next event and serve any query.
"""

from __future__ import annotations

import random
import shutil
from pathlib import Path
from typing import Final

from supvisors.core.protocol.messages import EventHistory, HistoryQuery
from supvisors.journal.recall import recall
from tests.stress.fuzz.target import FuzzTarget, mutate
from tests.support.bus.anything import EXTREMES, Anything
from tests.support.journal.harness import JournalHarness, sources

PAGE: Final = 4096


class Journals(FuzzTarget):
    """Corrupts one page of one file per step."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        self._whole = directory / "whole"
        self._damaged = directory / "damaged"
        self._whole.mkdir()
        harness = JournalHarness(self._whole)
        for number in range(1, 40):
            harness.add(number)
        harness.settle()
        harness.add(40)
        shutil.copytree(self._whole, directory / "killed")  # as a kill leaves it
        harness.close()

    def try_input(self) -> str:
        rng = self.rng
        shutil.rmtree(self._damaged, ignore_errors=True)
        source = rng.choice((self._whole, self.directory / "killed"))
        shutil.copytree(source, self._damaged)
        files = sorted(path for path in (self._damaged / "journal").iterdir() if path.is_file())
        path = rng.choice(files)
        data = path.read_bytes()
        start = rng.randrange(max(1, len(data) // PAGE + 1)) * PAGE
        page = data[start : start + PAGE]
        mutated = mutate(page, [data or b"x"], rng)
        if rng.random() < 0.8:  # SQLite's pages stay where they are
            mutated = mutated[: len(page)].ljust(len(page), b"\0")
        self.last_input = (source.name, path.name, start, mutated)
        path.write_bytes(data[:start] + mutated + data[start + PAGE :])
        harness = JournalHarness(self._damaged)
        try:
            assert harness.add(99), "a new event is taken"
            harness.settle()
            page_read = harness.read(harness.journal.last - 1)
            assert [source[1:] for source in sources(page_read)] == [("alpha", "b1", 99)]
            self._ask(harness)
        finally:
            harness.close()
        return "set aside" if any("damaged" in line for line in harness.log.lines) else "taken"

    def _ask(self, harness: JournalHarness) -> None:
        wanted = Anything(self.rng, ("alpha", "b1"), EXTREMES, lambda part: part).of(HistoryQuery)
        self.last_input = (self.last_input, wanted)
        answers: list[EventHistory] = []
        identity = harness.journal.safe[0]
        recall(harness.journal, wanted, answers.append)
        harness.until(lambda: answers or harness.journal.safe[0] != identity)
        if not answers:  # the question has shown the damage, and a peer asks again
            self._ask(harness)
