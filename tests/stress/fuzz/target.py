"""The base class of fuzz targets, and a mutator for byte strings."""

from __future__ import annotations

import random
from collections.abc import Sequence
from pathlib import Path
from typing import Final

#: Tokens that are significant to a JSON parser.
WORDS: Final = (
    b"null|true|false|0|-1|1.5|1e999|9223372036854775808|18446744073709551616|-0|1e2|[]|{}|"
    b'""|"\\ud800"|"\xff"|"tick"|"record"|"records"|"ask"|"list"|"not yet"|"ProcessChanged"|'
    b'"kind"|"v"|"since"|:|,|[|]|{|}|"|\\|NaN|Infinity|\n|' + b"[" * 5000
).split(b"|")


class FuzzTarget:
    """Feeds random input to one external interface and checks the result.

    Args:
        rng: the source of all randomness.
        directory: an empty directory for files.

    Attributes:
        last_input: the most recent input, which is printed after a failure.
    """

    def __init__(self, rng: random.Random, directory: Path) -> None:
        self.rng = rng
        self.directory = directory
        self.last_input: object = None

    def try_input(self) -> str:
        """Feed one input, and return a short label for the outcome.

        Any exception is a bug.
        """
        raise NotImplementedError

    def finish(self) -> None:
        """Make the checks that follow the last input. Any exception is a bug."""

    def close(self) -> None:
        """Release all resources."""


def mutate(
    data: bytes, others: Sequence[bytes], rng: random.Random, words: Sequence[bytes] = WORDS
) -> bytes:
    """Return `data` with a few random changes.

    Args:
        others: byte strings from which slices may be inserted.
        words: tokens that may be inserted.
    """
    out = bytearray(data)
    for _ in range(rng.choice((1, 1, 1, 2, 3, 8))):
        place = rng.randrange(len(out) + 1)
        end = min(len(out), place + rng.choice((0, 1, 2, 5, 20)))
        match rng.randrange(5):
            case 0:
                out[place:end] = rng.choice(words)
            case 1:
                out[place:end] = rng.randbytes(end - place)
            case 2:
                del out[place:end]
            case 3:
                other = rng.choice(others)
                start = rng.randrange(len(other))
                out[place:end] = other[start : start + rng.randrange(1, 60)]
            case 4:
                _replace_value(out, rng, words)
    return bytes(out)


def _replace_value(out: bytearray, rng: random.Random, words: Sequence[bytes]) -> None:
    """Put another word where a value stands, which mostly leaves JSON behind."""
    colons = [place for place, byte in enumerate(out) if byte == ord(":")]
    if colons:
        start = rng.choice(colons) + 1
        ends = [e for e in (out.find(b",", start), out.find(b"}", start)) if e > 0]
        out[start : min(ends, default=len(out))] = rng.choice(words)
