"""Tracks which counters have increased recently, so that a warning ends after its cause does."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from typing import Final

#: How long a warning is shown after its counter last increased.
RECENT_S: Final = 60.0

#: The source of some messages or connections, and what happened to them.
Key = tuple[str, str]


class RecentCounts:
    """Remembers when each counter last changed."""

    def __init__(self) -> None:
        self._counted: dict[Key, tuple[int, float]] = {}

    def update(self, counts: Mapping[Key, int]) -> None:
        """Record the current totals."""
        now = time.monotonic()
        for what, count in counts.items():
            if count != self._counted.get(what, (0, 0.0))[0]:
                self._counted[what] = (count, now)

    def __iter__(self) -> Iterator[tuple[str, str, int]]:
        """Yield the source, the event and the total of each counter that increased recently."""
        since_s = time.monotonic() - RECENT_S
        for (owner, what), (count, last_s) in sorted(self._counted.items()):
            if last_s >= since_s:
                yield owner, what, count
