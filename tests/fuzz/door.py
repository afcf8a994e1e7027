"""What every door has: something comes in, and nothing but what is promised may come of it."""

from __future__ import annotations

import random
from collections.abc import Sequence
from pathlib import Path
from typing import Final

#: Values near what readers of JSON look at.
WORDS: Final = (
    b"null|true|false|0|-1|1.5|1e999|9223372036854775808|18446744073709551616|-0|1e2|[]|{}|"
    b'""|"\\ud800"|"\xff"|"tick"|"record"|"records"|"ask"|"list"|"not yet"|"ProcessChanged"|'
    b'"kind"|"v"|"since"|:|,|[|]|{|}|"|\\|NaN|Infinity|\n|' + b"[" * 5000
).split(b"|")


class HttpServer:
    """One of them.

    Args:
        chance: says what comes.
        directory: for files, empty at first.

    Attributes:
        given: what came last: when it did harm, it becomes a test.
    """

    def __init__(self, chance: random.Random, directory: Path) -> None:
        self.chance = chance
        self.directory = directory
        self.given: object = None

    def turn(self) -> str:
        """Let the next thing come; return in a word what became of it.

        Any exception is a finding.
        """
        raise NotImplementedError

    def close(self) -> None:
        """Let go of everything."""


def bend(
    data: bytes, others: Sequence[bytes], chance: random.Random, words: Sequence[bytes] = WORDS
) -> bytes:
    """Return bytes that look a little like `data`.

    Args:
        others: whose parts may come into it.
        words: that may.
    """
    out = bytearray(data)
    for _ in range(chance.choice((1, 1, 1, 2, 3, 8))):
        place = chance.randrange(len(out) + 1)
        end = min(len(out), place + chance.choice((0, 1, 2, 5, 20)))
        match chance.randrange(5):
            case 0:
                out[place:end] = chance.choice(words)
            case 1:
                out[place:end] = chance.randbytes(end - place)
            case 2:
                del out[place:end]
            case 3:
                other = chance.choice(others)
                start = chance.randrange(len(other))
                out[place:end] = other[start : start + chance.randrange(1, 60)]
            case 4:
                _replace_value(out, chance, words)
    return bytes(out)


def _replace_value(out: bytearray, chance: random.Random, words: Sequence[bytes]) -> None:
    """Put another word where a value stands, which mostly leaves JSON behind."""
    colons = [place for place, byte in enumerate(out) if byte == ord(":")]
    if colons:
        start = chance.choice(colons) + 1
        ends = [e for e in (out.find(b",", start), out.find(b"}", start)) if e > 0]
        out[start : min(ends, default=len(out))] = chance.choice(words)
