"""Sets of addresses as bit masks, and their short form in messages.

Invariants: bit `i` stands for entry `i` of the address list; no text is longer than a quarter of
that list, or than `INDEXES_MAX` numbers.

Python joins, cuts and counts such sets of thousands of addresses in a fraction of a microsecond. So
a question about all peers needs no visit to any of them.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

Mask = int

#: The set of every address, also of those that come later; only to be cut with another one.
EVERY: Final = -1

#: So many members are written as their indexes; more of them as one hexadecimal number.
INDEXES_MAX: Final = 8


def indexes(mask: Mask) -> Iterator[int]:
    """Yield the members of a set, ascending."""
    while mask:
        first = lowest(mask)
        yield first.bit_length() - 1
        mask ^= first


def lowest(mask: Mask) -> Mask:
    """Return the set of the first member alone; the empty set has none."""
    return mask & -mask


def with_member(mask: Mask, bit: Mask, is_member: bool) -> Mask:
    """Return a set with one address in it, or without it."""
    if not is_member:
        return mask & ~bit
    return mask | bit if mask else bit  # all sets of one address share its number


def format_mask(mask: Mask) -> str:
    """Return a set as messages have it: '', `3,17` or `x1ff0`."""
    if mask.bit_count() > INDEXES_MAX:
        return f"x{mask:x}"
    return ",".join(map(str, indexes(mask))) if mask else ""


def parse_mask(text: str) -> Mask:
    """Return the set of a text that `bus/validation.py` has let through."""
    if not text:
        return 0
    if text[0] == "x":
        return int(text[1:], 16)
    return sum({1 << int(index) for index in text.split(",")})
