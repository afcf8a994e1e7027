"""A token bucket that limits how many bytes are accepted from one peer.

In any period, the accepted data is at most `BYTES_PER_S` for each second, plus `BURST_BYTES`, plus
one message.
"""

from __future__ import annotations

from typing import Final

#: Ten times the traffic of a host that reports 2,000 process events per second.
BYTES_PER_S: Final = 8_000_000
#: The capacity of the bucket, which is enough for several of the largest snapshots.
BURST_BYTES: Final = 64_000_000


class TokenBucket:
    """The remaining byte budget of one peer."""

    def __init__(self) -> None:
        self._left = float(BURST_BYTES)
        self._filled_ms: int | None = None

    def consume(self, size: int, now_ms: int) -> bool:
        """Return whether a message of `size` bytes is accepted, and deduct it if so.

        Args:
            now_ms: POSIX time. Setting the clock back does not reduce the budget.
        """
        passed_ms = max(0, now_ms - (self._filled_ms or now_ms))
        self._filled_ms = now_ms
        self._left = min(BURST_BYTES, self._left + passed_ms * BYTES_PER_S / 1000)
        if self._left <= 0:
            return False
        self._left -= size
        return True
