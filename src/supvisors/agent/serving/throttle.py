"""A FIFO queue that limits how much of the agent's CPU time and memory API calls can use."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable
from typing import Final

#: The default fraction of CPU time for one queue, and the CPU time that it may use in one burst
#: after being idle.
TIME_SHARE: Final = 0.1
BURST_S: Final = 0.02
#: The minimum cost of a call, because some of its work is done later or by supervisord.
CALL_COST_S: Final = 0.0005
#: The maximum length of one queue.
WAITING_MAX: Final = 512


class Throttle:
    """Runs queued calls in order, pausing so that they use at most `share` of the CPU time.

    It requires a running event loop.
    """

    def __init__(self, share: float = TIME_SHARE) -> None:
        self._loop = asyncio.get_running_loop()
        self._share = share
        self._waiting: deque[Callable[[], None]] = deque()
        self._timer: asyncio.TimerHandle | None = None
        self._next_run_s = 0.0

    def add(self, perform: Callable[[], None]) -> bool:
        """Queue a call; return False if the queue is full."""
        if len(self._waiting) >= WAITING_MAX:
            return False
        self._waiting.append(perform)
        self._timer = self._timer or self._loop.call_at(self._next_run_s, self._run_next)
        return True

    def clear(self) -> None:
        """Discard the queued calls."""
        self._waiting.clear()

    def _run_next(self) -> None:
        began_s = time.thread_time()
        if self._waiting:
            self._waiting.popleft()()
        cost_s = max(CALL_COST_S, time.thread_time() - began_s)
        self._next_run_s = max(self._next_run_s, self._loop.time() - BURST_S / self._share)
        self._next_run_s += cost_s / self._share
        self._timer = (
            self._loop.call_at(self._next_run_s, self._run_next) if self._waiting else None
        )
