"""The bus: whole valid envelopes of a member, into a living core.

The promise: none of them ends an agent, and what the agent says after it can be encoded and taken.
"""

from __future__ import annotations

import random
from pathlib import Path
from typing import Final

from tests.contract.member import Member
from tests.fuzz.door import HttpServer

#: Envelopes of one life of the site.
LIFE: Final = 100


class Members(HttpServer):
    """See the card."""

    def __init__(self, chance: random.Random, directory: Path) -> None:
        super().__init__(chance, directory)
        self._sent = 0

    def turn(self) -> str:
        if self._sent % LIFE == 0:
            self._seed = self.chance.getrandbits(32)
            self._member = Member(self._seed)
        self._sent += 1
        before = sum(self._member.dropped.values())
        try:
            self._member.send()
            if self._sent % 7 == 0:
                self._member.rest(1)
        finally:
            self.given = (f"Member({self._seed})", self._member.sent)
        return "dropped" if sum(self._member.dropped.values()) > before else "taken"
