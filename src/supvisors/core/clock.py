"""The time of the turn under way.

Invariants: only `Core` sets it, before any decision of a turn.
"""

from __future__ import annotations

from typing import Final

NS_PER_S: Final = 1_000_000_000
NS_PER_MS: Final = 1_000_000


class Clock:
    """One instant, as monotonic time and as a date.

    Attributes:
        now: monotonic time in s.
    """

    def __init__(self) -> None:
        self.now = 0.0
        self._wall_ns_at_zero = 0

    @property
    def wall_ns(self) -> int:
        """The date of `now`, in POSIX ns."""
        return self._wall_ns_at_zero + round(self.now * NS_PER_S)

    def advance(self, now: float) -> None:
        """Begin a turn at this monotonic time, in s."""
        self.now = now

    def set_date(self, wall_ms: int) -> None:
        """Take the date of `now`, in POSIX ms; every tick brings it."""
        self._wall_ns_at_zero = wall_ms * NS_PER_MS - round(self.now * NS_PER_S)
