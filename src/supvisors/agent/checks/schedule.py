"""Decides when attempts are due and which results change a process's health. It performs no I/O.

Times are in seconds, on a monotonic clock that also runs while the machine is suspended.
"""

from __future__ import annotations

import zlib
from collections import Counter
from collections.abc import Mapping
from typing import Final

from supvisors.domain.runs import CheckOutcome

#: How often `PauseDetector.observe` must be called.
OBSERVE_PERIOD_S: Final = 0.25
#: A longer time between two observations means that the agent was frozen.
PAUSE_S: Final = 1.0
#: Liveness attempts begin at multiples of this time, because waking up costs more than an attempt.
GRID_S: Final = 0.1


def first_delay_s(namespec: str, period_s: float) -> float:
    """Return the delay of a process's first attempt, which spreads all attempts over the period."""
    return period_s * zlib.crc32(namespec.encode()) / 2**32


def aligned_delay_s(now_s: float, delay_s: float) -> float:
    """Return the delay nearest to `delay_s` that ends at a multiple of `GRID_S`."""
    return round((now_s + delay_s) / GRID_S) * GRID_S - now_s


class PauseDetector:
    """Tracks since when the agent has been running without a pause."""

    def __init__(self, now_s: float) -> None:
        self._observed_s = now_s
        self._resumed_s = now_s

    def observe(self, now_s: float) -> float:
        """Record that the agent is running, and return when it started or its last pause ended."""
        if now_s - self._observed_s > PAUSE_S:
            self._resumed_s = now_s
        self._observed_s = now_s
        return self._resumed_s


class FailureCounts:
    """Counts the consecutive failures of one process's liveness check and memory limit.

    Args:
        limits: by element of the rules, the number of failures that make the process UNHEALTHY.
    """

    def __init__(self, limits: Mapping[str, int]) -> None:
        self._limits = limits
        self._counts = Counter[str]()
        self._satisfied: set[str] = set()
        self._resumed_s = 0.0

    @property
    def is_satisfied(self) -> bool:
        """Whether the last attempt of every element has succeeded."""
        return len(self._satisfied) == len(self._limits)

    def succeed(self, element: str) -> CheckOutcome | None:
        """Record a successful attempt; return RECOVERED if all elements are now satisfied."""
        self._counts[element] = 0
        self._satisfied.add(element)
        return CheckOutcome.RECOVERED if self.is_satisfied else None

    def skip(self, element: str) -> None:
        """Record that an element cannot be checked, so that it does not prevent a recovery.

        Failures that it already has still count.
        """
        if not self._counts[element]:
            self._satisfied.add(element)

    def has_failed(self, *, resumed_s: float, has_unmet_requires: bool) -> bool:
        """Return whether an element has reached its limit. The arguments are those of `fail`."""
        self._drop_excused(resumed_s, has_unmet_requires=has_unmet_requires)
        return any(self._counts[element] >= limit for element, limit in self._limits.items())

    def fail(
        self, element: str, *, began_s: float, resumed_s: float, has_unmet_requires: bool
    ) -> CheckOutcome | None:
        """Record a failed attempt; return FAILED if the element has reached its limit.

        Args:
            began_s: when the attempt began.
            resumed_s: the result of `PauseDetector.observe`. Nothing before this time counts.
        """
        self._satisfied.discard(element)
        self._drop_excused(resumed_s, has_unmet_requires=has_unmet_requires)
        if began_s < resumed_s or has_unmet_requires:
            return None
        self._counts[element] += 1
        return CheckOutcome.FAILED if self._counts[element] >= self._limits[element] else None

    def _drop_excused(self, resumed_s: float, *, has_unmet_requires: bool) -> None:
        if resumed_s != self._resumed_s or has_unmet_requires:
            self._resumed_s = resumed_s
            self._counts.clear()
