"""The rate limit of one peer: a budget of bytes that fills with time.

Invariants: in any time a peer says no more than `BYTES_PER_S` for each second of it, `BURST_BYTES`,
and one message above that.
"""

from __future__ import annotations

from typing import Final

#: Ten times what a host says that tells of 2,000 process events in a second.
BYTES_PER_S: Final = 8_000_000
#: What may be said at once after a pause: several of the longest lists.
BURST_BYTES: Final = 64_000_000


class Allowance:
    """The budget of one peer."""

    def __init__(self) -> None:
        self._left = float(BURST_BYTES)
        self._filled_ms: int | None = None

    def take(self, size: int, now_ms: int) -> bool:
        """Tell whether a message of `size` bytes may be heard, and take its bytes from the budget.

        Args:
            now_ms: in POSIX ms; a clock that is set back costs nothing.
        """
        passed_ms = max(0, now_ms - (self._filled_ms or now_ms))
        self._filled_ms = now_ms
        self._left = min(BURST_BYTES, self._left + passed_ms * BYTES_PER_S / 1000)
        if self._left <= 0:
            return False
        self._left -= size
        return True
