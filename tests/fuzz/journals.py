"""The journal: any bytes in its files, and any question of a peer about the past.

The promise: an agent begins, at the cost of what was damaged, keeps the next event, gives it back,
and answers whatever is asked.
"""

from __future__ import annotations

import random
import shutil
from pathlib import Path
from typing import Final

from supvisors.core.messages import Past, PastWanted
from supvisors.journal.recall import recall
from tests.contract.anything import EXTREMES, Anything
from tests.fuzz.door import HttpServer, bend
from tests.journal.harness import ControlSocket, sources

PAGE: Final = 4096


class Journals(HttpServer):
    """See the card."""

    def __init__(self, chance: random.Random, directory: Path) -> None:
        super().__init__(chance, directory)
        self._whole = directory / "whole"
        self._damaged = directory / "damaged"
        self._whole.mkdir()
        desk = ControlSocket(self._whole)
        for number in range(1, 40):
            desk.take(number)
        desk.settle()
        desk.take(40)
        shutil.copytree(self._whole, directory / "killed")  # as a kill leaves it
        desk.close()

    def turn(self) -> str:
        chance = self.chance
        shutil.rmtree(self._damaged, ignore_errors=True)
        source = chance.choice((self._whole, self.directory / "killed"))
        shutil.copytree(source, self._damaged)
        files = sorted(path for path in (self._damaged / "journal").iterdir() if path.is_file())
        path = chance.choice(files)
        data = path.read_bytes()
        start = chance.randrange(max(1, len(data) // PAGE + 1)) * PAGE
        page = data[start : start + PAGE]
        bent = bend(page, [data or b"x"], chance)
        if chance.random() < 0.8:  # SQLite's pages stay where they are
            bent = bent[: len(page)].ljust(len(page), b"\0")
        self.given = (source.name, path.name, start, bent)
        path.write_bytes(data[:start] + bent + data[start + PAGE :])
        desk = ControlSocket(self._damaged)
        try:
            assert desk.take(99), "a new event is taken"
            desk.settle()
            page_read = desk.read(desk.journal.last - 1)
            assert [source[1:] for source in sources(page_read)] == [("alpha", "b1", 99)]
            self._ask(desk)
        finally:
            desk.close()
        return "set aside" if any("damaged" in line for line in desk.log.lines) else "taken"

    def _ask(self, desk: ControlSocket) -> None:
        wanted = Anything(self.chance, ("alpha", "b1"), EXTREMES, lambda part: part).of(PastWanted)
        self.given = (self.given, wanted)
        answers: list[Past] = []
        identity = desk.journal.safe[0]
        recall(desk.journal, wanted, answers.append)
        desk.until(lambda: answers or desk.journal.safe[0] != identity)
        if not answers:  # the question has shown the damage, and a peer asks again
            self._ask(desk)
