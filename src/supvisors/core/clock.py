"""The core's notion of the current time.

Only `Core` sets the clock, and it does so before it makes any decision about an input.
"""

from __future__ import annotations

from typing import Final

NS_PER_S: Final = 1_000_000_000
NS_PER_MS: Final = 1_000_000


class Clock:
    """The time of the input that is being handled, as monotonic time and as wall-clock time.

    Attributes:
        now: the monotonic time in seconds.
    """

    def __init__(self) -> None:
        self.now = 0.0
        self._wall_ns_at_zero = 0

    @property
    def wall_ns(self) -> int:
        """The wall-clock time that corresponds to `now`, in POSIX ns."""
        return self._wall_ns_at_zero + round(self.now * NS_PER_S)

    def advance(self, now: float) -> None:
        """Set the monotonic time, in seconds."""
        self.now = now

    def set_wall_time(self, wall_ms: int) -> None:
        """Set the wall-clock time of `now`, in POSIX ms. Called at every tick."""
        self._wall_ns_at_zero = wall_ms * NS_PER_MS - round(self.now * NS_PER_S)
