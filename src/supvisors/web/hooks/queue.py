"""The delivery queue of one hook, with rate limiting and retries.

A message stays in the queue until it is delivered or dropped. Dropped messages are counted, and the
next delivered message includes the count.

Without the option `retries`, a message is retried for as long as its receiver is away. A failure
that does not show its cause must not hold back the queue for ever, though. After a few of those, an
alert gives way to the other messages and is tried again later, and any other message is dropped.
"""

from __future__ import annotations

import asyncio
import itertools
import time
from collections import Counter, deque
from collections.abc import Awaitable, Callable
from typing import Final

import msgspec

from supvisors.config.hooks import HookSettings
from supvisors.daemon.log import Log
from supvisors.web.hooks.damping import Repeats
from supvisors.web.hooks.notification import Notification, summary_of
from supvisors.web.hooks.rejection import Blame, DeliveryFailure

WAITING_MAX: Final = 1000
#: The delay between attempts starts at 1 s and doubles up to this limit.
PAUSE_MAX_S: Final = 60
#: These take 31 s.
UNEXPLAINED_RETRIES: Final = 5
#: A host normally follows the master again within this time after a partition.
REJOIN_S: Final = 5
#: How often a message that must wait is examined again.
RECHECK_S: Final = 0.25


class HookBacklog(msgspec.Struct):
    """The part of a queue that is saved across restarts.

    Attributes:
        dropped: the number of notifications dropped since the last successful delivery.
        repeats: the subjects whose repeated notifications are suppressed.
    """

    waiting: list[Notification] = []
    dropped: int = 0
    repeats: dict[str, Repeats] = {}


class HookQueue:
    """Delivers the messages of one hook in order, one at a time.

    Args:
        deliver: makes one attempt, given a notification and the number of dropped ones. It returns
            None on success.
        changed: called when the backlog has changed.
        must_wait: returns whether a message must not be sent yet; see `AlertWatch.may_be_outdated`.

    Attributes:
        counts: the `sent`, `failed` and `dropped` counters since the server started.
        problem: the reason why the last attempt failed, or '' if it succeeded.
    """

    def __init__(
        self,
        hook: HookSettings,
        backlog: HookBacklog,
        deliver: Callable[[Notification, int], Awaitable[DeliveryFailure | None]],
        changed: Callable[[], None],
        log: Log,
        must_wait: Callable[[Notification], bool] = lambda _: False,
    ) -> None:
        self.hook = hook
        self.backlog = backlog
        self._deliver = deliver
        self._changed = changed
        self._log = log
        self._must_wait = must_wait
        self._wakeup = asyncio.Event()
        self._sent_s: deque[float] = deque(maxlen=hook.rate[0])
        self._paused_until_s = 0.0
        self._is_following = False
        #: The alerts that the receiver has never got from this host, so that they need no end.
        self._withdrawn: set[str] = set()
        self.counts: Counter[str] = Counter()
        self.problem = ""

    def add(self, notification: Notification) -> None:
        """Queue a message. If the queue is full, drop one that is not being sent."""
        if notification.alert in self._withdrawn:
            self._withdrawn.remove(notification.alert)
            if notification.is_last:
                return

        waiting = self.backlog.waiting
        waiting.append(notification)
        if len(waiting) > WAITING_MAX:
            self._drop(waiting.pop(self._least_needed()))
        self._wakeup.set()
        self._changed()

    def set_role(self, *, is_following: bool) -> None:
        """Withdraw the provisional alerts once this host follows another master.

        A host that was cut off from the receiver too would otherwise report an outage after its
        end. The first message may have arrived without a response, so its alert still gets an end.
        """
        self._is_following = is_following
        if not is_following:
            self._withdrawn.clear()
            return

        waiting = self.backlog.waiting
        if outdated := [each for each in waiting[1:] if each.is_provisional]:
            self._withdrawn.update(each.alert for each in outdated if each.is_first)
            waiting[1:] = [each for each in waiting[1:] if not each.is_provisional]
            self._changed()

    async def run(self) -> None:
        """Deliver messages until the task is cancelled."""
        while True:
            while not self.backlog.waiting:
                self._wakeup.clear()
                await self._wakeup.wait()
            await self._wait_for_rate_limit()
            notification = self.backlog.waiting[0]
            began_s = time.monotonic()
            if not await self._send(notification):
                self._changed()
                continue

            # A partition that has delayed this message has just ended. The host needs a moment
            # longer to find the master, and to withdraw the following messages.
            if notification.is_provisional and not self._is_following:
                await asyncio.sleep(min(time.monotonic() - began_s, REJOIN_S))
            del self.backlog.waiting[0]
            self._changed()

    async def try_once(self, notification: Notification) -> str:
        """Make one delivery attempt now, and return the reason for a failure or ''."""
        failure = await self._attempt(notification)
        return failure.reason if failure else ""

    async def _attempt(self, notification: Notification) -> DeliveryFailure | None:
        dropped = self.backlog.dropped
        failure = await self._deliver(notification, dropped)
        problem = failure.reason if failure else ""
        self.problem = problem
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
        return failure

    async def _wait_for_rate_limit(self) -> None:
        count, period_s = self.hook.rate
        wait_s = self._sent_s[0] + period_s - time.monotonic() if len(self._sent_s) == count else 0
        if wait_s > 0:
            await asyncio.sleep(wait_s)
            self._combine_waiting()
        self._sent_s.append(time.monotonic())

    def _combine_waiting(self) -> None:
        """Keep only the latest message of each alert, and replace all others with a summary.

        A receiver can neither open nor close an incident from a summary, and a pager would open a
        new one for it. The latest message of an alert therefore counts its predecessors itself.
        """
        waiting = self.backlog.waiting
        latest: dict[str, Notification] = {}
        for each in (each for each in waiting if each.alert):
            earlier = latest.pop(each.alert, None)
            count = each.count + (earlier.count if earlier else 0)
            latest[each.alert] = msgspec.structs.replace(each, count=count)

        others = [each for each in waiting if not each.alert]
        if len(others) > 1:
            others = [summary_of(others)]

        # Alerts come first if one has waited longest, so that a flood of events cannot starve them.
        alerts = list(latest.values())
        waiting[:] = alerts + others if waiting[0].alert else others + alerts
        self._changed()

    async def _send(self, notification: Notification) -> bool:
        """Deliver or drop the first message; return False if it has given way to others instead."""
        pause_s = 0
        unexplained = 0
        for retries in itertools.count():
            await self._wait_for_turn(notification, pause_s)
            if self._is_withdrawn(notification):
                break
            failure = await self._attempt(notification)
            if failure is None:
                break

            unexplained += failure.blame is Blame.UNKNOWN
            is_suspect = self.hook.retries is None and unexplained > UNEXPLAINED_RETRIES
            is_over = retries == self.hook.retries or (is_suspect and not notification.alert)
            if is_over or failure.blame is Blame.MESSAGE:
                self._give_up(notification, is_rejected=not is_over)
                break
            if is_suspect and self._give_way(notification.alert):
                return False
            pause_s = min(2 * pause_s or 1, PAUSE_MAX_S)
        return True

    async def _wait_for_turn(self, notification: Notification, pause_s: float) -> None:
        await asyncio.sleep(pause_s)
        # Retry-After applies to the receiver, so it also delays the following messages.
        while (wait_s := self._paused_until_s - time.monotonic()) > 0:
            await asyncio.sleep(wait_s)
        while self._must_wait(notification) and not self._is_withdrawn(notification):
            await asyncio.sleep(RECHECK_S)

    def _give_way(self, alert: str) -> bool:
        """Move the messages of an alert behind all others; return whether there are others."""
        waiting = self.backlog.waiting
        waiting.sort(key=lambda each: each.alert == alert)
        return waiting[0].alert != alert

    def _give_up(self, notification: Notification, *, is_rejected: bool) -> None:
        why = "because the receiver has rejected it" if is_rejected else "after the last retry"
        facts = [("hook", self.hook.name), ("id", notification.id), ("text", notification.text)]
        self._log.write("error", f"hook message dropped {why}", facts)
        self._drop(notification)

    def _least_needed(self) -> int:
        """Return the index of the oldest waiting message that is not the latest of an alert."""
        waiting = self.backlog.waiting
        latest = {each.alert: index for index, each in enumerate(waiting) if each.alert}
        spare = (i for i in range(1, len(waiting)) if latest.get(waiting[i].alert) != i)
        return next(spare, 1)

    def _is_withdrawn(self, notification: Notification) -> bool:
        """Return whether the first waiting message would contradict what the master has sent."""
        if not (self._is_following and notification.alert):
            return False
        later = self.backlog.waiting[1:]
        return notification.is_provisional or any(e.alert == notification.alert for e in later)

    def _drop(self, notification: Notification) -> None:
        self.backlog.dropped += notification.count
        self.counts["dropped"] += notification.count
