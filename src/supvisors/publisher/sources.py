"""The position of each address in its process events, as `Positions` carries it.

Invariants: what is told of an address was published, or can be had nowhere. It never goes back.
"""

from __future__ import annotations

from typing import Final

from supvisors.wire import dialect2
from supvisors.wire.sync.watermarks import HighWatermarks, Incarnations

#: Beats in which an address is told after it went on, so that a client that loses one, or is busy
#: with a replay, hears of it in another.
BEATS: Final = 10


class SourcePositions:
    """The latest life of each supervisord, and the number up to which its events are over.

    Args:
        lives: what an agent before this one knew.
    """

    def __init__(self, lives: Incarnations | None = None) -> None:
        self._high = HighWatermarks(lives)
        #: addresses that went on lately, with the beats in which they are still told
        self._recent: dict[str, int] = {}

    def reach(self, source: tuple[str, str, int]) -> None:
        """Take note that an event was published, or can be had nowhere, and all before it."""
        if self._high.take(source):
            self._recent[source[0]] = BEATS

    def all(self) -> dialect2.Sources:
        """Return all addresses: for a snapshot, and for the end of a replay."""
        return {address: lives[0] for address, lives in self._high.lives().items()}

    def recent(self) -> dialect2.Sources:
        """Return those that went on lately: for the next beat."""
        told = {address: self._high.latest(address) for address in self._recent}
        self._recent = {name: left - 1 for name, left in self._recent.items() if left > 1}
        return told
