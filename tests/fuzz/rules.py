"""Fuzzes the parser of rules files.

The result must be rules, or single-line errors that each name the file.
"""

from __future__ import annotations

import random
from pathlib import Path
from typing import Final

from tests.fuzz.target import FuzzTarget, mutate
from tests.rules.harness import check

EXAMPLE: Final = Path(__file__).parents[2] / "examples" / "rules.xml"
WORDS: Final = (
    b"<root>|</root>|<application name='shop'>|</application>|<program name='web'>|</program>|"
    b"<model name='m'>|</model>|<reference>m</reference>|<alias name='a'>alpha</alias>|<|>|/>|&|"
    b"&#0;|&#55296;|&amp;|<!--|-->|<![CDATA[|]]>|<?x|?>|<!DOCTYPE root>|xmlns:x='y'|\0|\xff|*|#|-1|"
    b"99999999999999999999|" + b"<program>" * 500
).split(b"|")


class Rules(FuzzTarget):
    """Parses one mutated rules file per step."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        whole = EXAMPLE.read_bytes()
        parts = [b"<application" + part for part in whole.split(b"<application")[1:]]
        self._seeds = [whole, *(b"<root>" + part.partition(b"</root>")[0] for part in parts)]

    def try_input(self) -> str:
        data = self.rng.choice(self._seeds)
        data += b"" if data.rstrip().endswith(b"</root>") else b"</root>"
        self.last_input = data = mutate(data, self._seeds, self.rng, WORDS)
        return "rules" if check(data) is not None else "mistakes"
