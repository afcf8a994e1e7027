"""The messages that wait for one hook: order, rate, retries.

Invariants: a message leaves the queue after its delivery. One that is given up or pushed out is
counted, and the next message says so.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter, deque
from collections.abc import Awaitable, Callable
from typing import Final

import msgspec

from supvisors.config.hooks import HookSettings
from supvisors.system.log import Log
from supvisors.web.hooks.notification import Notification, summary_of
from supvisors.web.hooks.rejection import DeliveryFailure

WAITING_MAX: Final = 1000
#: The pauses between tries are 1, 2, 4 … s, up to this one.
PAUSE_MAX_S: Final = 60


class HookBacklog(msgspec.Struct):
    """The part of a queue that outlives the door.

    Attributes:
        dropped: happenings that were given up since the last delivery.
    """

    waiting: list[Notification] = []
    dropped: int = 0


class HookQueue:
    """Delivers one message at a time.

    Args:
        deliver: tries once, given the number of dropped happenings; returns why it failed.
        changed: is called when the backlog has changed.

    Attributes:
        counts: `sent`, `failed` and `dropped`, in this life of the door.
        problem: why the last try failed, '' when it did not.
    """

    def __init__(
        self,
        hook: HookSettings,
        backlog: HookBacklog,
        deliver: Callable[[Notification, int], Awaitable[DeliveryFailure | None]],
        changed: Callable[[], None],
        log: Log,
    ) -> None:
        self.hook = hook
        self.backlog = backlog
        self._deliver = deliver
        self._changed = changed
        self._log = log
        self._news = asyncio.Event()
        self._sent_s: deque[float] = deque(maxlen=hook.rate[0])
        self._paused_until_s = 0.0
        self.counts: Counter[str] = Counter()
        self.problem = ""

    def add(self, happening: Notification) -> None:
        """Queue a message. In a full queue the oldest one goes that is not under way."""
        waiting = self.backlog.waiting
        waiting.append(happening)
        if len(waiting) > WAITING_MAX:
            self._drop(waiting.pop(1))
        self._news.set()
        self._changed()

    async def run(self) -> None:
        """Deliver, for ever."""
        while True:
            while not self.backlog.waiting:
                self._news.clear()
                await self._news.wait()
            await self._keep_rate()
            await self._send(self.backlog.waiting[0])
            del self.backlog.waiting[0]
            self._changed()

    async def try_once(self, happening: Notification) -> str:
        """Deliver a message now; return why that failed."""
        dropped = self.backlog.dropped
        failure = await self._deliver(happening, dropped)
        self.problem = problem = failure.reason if failure else ""
        if failure and failure.retry_after_s:
            self._paused_until_s = time.monotonic() + failure.retry_after_s
        self.counts["failed" if problem else "sent"] += 1
        if problem:
            self._log.write(
                "warn", "hook delivery failed", [("hook", self.hook.name), ("reason", problem)]
            )
        elif dropped:
            self.backlog.dropped = max(0, self.backlog.dropped - dropped)
            self._changed()
        return problem

    async def _keep_rate(self) -> None:
        count, period_s = self.hook.rate
        wait_s = self._sent_s[0] + period_s - time.monotonic() if len(self._sent_s) == count else 0
        if wait_s > 0:
            await asyncio.sleep(wait_s)
            if len(self.backlog.waiting) > 1:
                self.backlog.waiting[:] = [summary_of(self.backlog.waiting)]
                self._changed()
        self._sent_s.append(time.monotonic())

    async def _send(self, happening: Notification) -> None:
        pause_s = 0
        for _ in range(1 + self.hook.retries):
            await asyncio.sleep(pause_s)
            # Retry-After applies to the receiver, so it also delays the following messages.
            while (wait_s := self._paused_until_s - time.monotonic()) > 0:
                await asyncio.sleep(wait_s)
            if not await self.try_once(happening):
                return
            pause_s = min(2 * pause_s or 1, PAUSE_MAX_S)
        facts = [("hook", self.hook.name), ("id", happening.id), ("text", happening.text)]
        self._log.write("error", "hook message dropped after the last retry", facts)
        self._drop(happening)

    def _drop(self, happening: Notification) -> None:
        self.backlog.dropped += happening.count
        self.counts["dropped"] += happening.count
