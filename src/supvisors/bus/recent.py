"""Counts that have risen lately, so that a warning goes when its cause goes."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from typing import Final

#: How long an operator is told of a count that has risen.
RECENT_S: Final = 60.0

#: Whose messages or connections, and what became of them.
Key = tuple[str, str]


class RecentCounts:
    """Remembers when each count rose last."""

    def __init__(self) -> None:
        self._counted: dict[Key, tuple[int, float]] = {}

    def take(self, counts: Mapping[Key, int]) -> None:
        """Take note of the totals as they are now."""
        now = time.monotonic()
        for what, count in counts.items():
            if count != self._counted.get(what, (0, 0.0))[0]:
                self._counted[what] = (count, now)

    def __iter__(self) -> Iterator[tuple[str, str, int]]:
        """Yield whose, what and the total, of those that rose lately."""
        since_s = time.monotonic() - RECENT_S
        for (whose, what), (count, last_s) in sorted(self._counted.items()):
            if last_s >= since_s:
                yield whose, what, count
