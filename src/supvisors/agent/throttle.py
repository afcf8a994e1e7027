"""Calls of one kind, performed in order and within a share of the agent's time.

Invariants: whatever callers do, the calls of one lane take at most its share, and bounded memory.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable
from typing import Final

#: The share of the agent's time for calls, and the work that may come at once after a pause.
TIME_SHARE: Final = 0.1
BURST_S: Final = 0.02
#: The least that a call counts for: some of its work comes later, or is supervisord's.
CALL_COST_S: Final = 0.0005
#: Calls that may wait, of each kind.
WAITING_MAX: Final = 512


class Throttle:
    """The calls that wait. Made inside the running loop."""

    def __init__(self, share: float = TIME_SHARE) -> None:
        self._loop = asyncio.get_running_loop()
        self._share = share
        self._waiting: deque[Callable[[], None]] = deque()
        self._serving: asyncio.TimerHandle | None = None
        self._free_s = 0.0

    def add(self, perform: Callable[[], None]) -> bool:
        """Queue a call; return False when too many wait."""
        if len(self._waiting) >= WAITING_MAX:
            return False
        self._waiting.append(perform)
        self._serving = self._serving or self._loop.call_at(self._free_s, self._serve)
        return True

    def clear(self) -> None:
        """Forget the calls that wait."""
        self._waiting.clear()

    def _serve(self) -> None:
        began_s = time.thread_time()
        if self._waiting:
            self._waiting.popleft()()
        cost_s = max(CALL_COST_S, time.thread_time() - began_s)
        self._free_s = max(self._free_s, self._loop.time() - BURST_S / self._share)
        self._free_s += cost_s / self._share
        self._serving = self._loop.call_at(self._free_s, self._serve) if self._waiting else None
