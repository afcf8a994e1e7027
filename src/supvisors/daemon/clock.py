"""The wall clock, in the unit that messages use for timestamps."""

from __future__ import annotations

import time


def wall_clock_ms() -> int:
    """Return the time since 1970, in ms."""
    return time.time_ns() // 1_000_000
