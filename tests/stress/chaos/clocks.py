"""Gives each host its own wall clock. The monotonic clock stays shared."""

from __future__ import annotations

import math
import struct
import time
from pathlib import Path
from typing import Final

#: A process uses the clock if this directory is on its PYTHONPATH and `VARIABLE` names the file.
HOOK_DIRECTORY: Final = Path(__file__).with_name("clock_hook")
VARIABLE: Final = "CHAOS_CLOCK_FILE"


class WallClock:
    """The wall clock of one host.

    Attributes:
        settings: each change, as (monotonic time, seconds ahead of the true time).
    """

    def __init__(self, directory: Path) -> None:
        self.file = directory / "clock-offset"
        self.file.write_bytes(struct.pack("q", 0))
        self.settings = [(0.0, 0.0)]

    def set(self, ahead_s: int) -> None:
        """Step the clock to an offset from the true time."""
        if ahead_s != self.settings[-1][1]:
            with self.file.open("r+b") as file:  # in place, because processes have mapped it
                file.write(struct.pack("q", ahead_s * 10**9))
            self.settings.append((time.monotonic(), ahead_s))

    @property
    def range_s(self) -> float:
        """The difference between the highest and the lowest setting so far."""
        offsets_s = [ahead_s for _, ahead_s in self.settings]
        return max(offsets_s) - min(offsets_s)

    def to_monotonic_s(self, wall_s: float, not_before_s: float) -> float:
        """Return the first time from `not_before_s` on at which this clock showed `wall_s`.

        A clock that was stepped backwards shows some times twice. The result is `not_before_s` if
        there is no such time.
        """
        unshifted_s = wall_s - (time.time() - time.monotonic())
        ends_s = [*(at_s for at_s, _ in self.settings[1:]), math.inf]
        for (start_s, ahead_s), end_s in zip(self.settings, ends_s, strict=True):
            if max(start_s, not_before_s) - 0.1 <= unshifted_s - ahead_s <= end_s + 0.1:
                return unshifted_s - ahead_s
        return not_before_s
