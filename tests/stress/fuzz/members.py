"""Fuzzes a running core with well-typed envelopes from a member.

The core must not crash, and its outputs must remain valid for peers and clients.
"""

from __future__ import annotations

import random
from pathlib import Path
from typing import Final

from tests.stress.fuzz.target import FuzzTarget
from tests.support.bus.member import Member

#: The number of envelopes after which the cluster is recreated.
STEPS_PER_RESTART: Final = 100


class Members(FuzzTarget):
    """Sends one random envelope per step."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        self._sent = 0

    def try_input(self) -> str:
        if self._sent % STEPS_PER_RESTART == 0:
            self._seed = self.rng.getrandbits(32)
            self._member = Member(self._seed)
        self._sent += 1
        before = sum(self._member.dropped.values())
        try:
            self._member.send()
            if self._sent % 7 == 0:
                self._member.rest(1)
        finally:
            self.last_input = (f"Member({self._seed})", self._member.sent)
        return "dropped" if sum(self._member.dropped.values()) > before else "taken"
