"""Schedules snapshot and replay requests, and retries them with exponential back-off.

Each request has at most one subscribed topic at a time. A new request is sent at least
`RETRY_FIRST_S` after the previous one, unless it is for the next page of a replay.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from supvisors.wire.requests import SLOTS

#: The initial and the maximum response timeout. The timeout doubles after each attempt.
RETRY_FIRST_S: Final = 1.0
RETRY_LAST_S: Final = 16.0


class Slots:
    """Hands out small rotating request IDs, with which a client matches responses to requests."""

    def __init__(self) -> None:
        self._last = -1

    def next_slot(self) -> int:
        self._last = (self._last + 1) % SLOTS
        return self._last


class RetryingRequest:
    """The retry state of one kind of request. Times are monotonic, in seconds.

    Attributes:
        topic: the subscribed topic, or b"" if there is none.
        due: when to send or resend the request; None if no response is needed.
    """

    def __init__(self, slots: Slots) -> None:
        self._slots = slots
        self._wait_s = RETRY_FIRST_S
        self._sent_s: float | None = None
        self.topic = b""
        self.due: float | None = None

    def schedule(self, now: float) -> None:
        """Schedule the request as early as allowed, unless it is already pending."""
        if self.due is None:
            self._wait_s = RETRY_FIRST_S
            self.due = now if self._sent_s is None else max(now, self._sent_s + RETRY_FIRST_S)

    def expect(self, now: float) -> None:
        """Wait for a response to an earlier subscription, and send a request if none arrives."""
        if self.due is None:
            self._wait_s = RETRY_FIRST_S
            self.due = now + RETRY_FIRST_S

    def send(self, now: float, topic_of: Callable[[int], bytes]) -> tuple[bytes, bytes]:
        """Start an attempt, and return the topics to unsubscribe (b"" for none) and subscribe.

        A client sends a request by subscribing to a topic that encodes it.

        Args:
            topic_of: returns the request's topic, given the request ID (slot) of this attempt.
        """
        previous = self.topic
        self.topic = topic_of(self._slots.next_slot())
        self._sent_s = now
        self.due = now + self._wait_s
        self._wait_s = min(2 * self._wait_s, RETRY_LAST_S)
        return previous, self.topic

    def release(self) -> bytes:
        """Forget the topic that carried this request, and return it for unsubscribing."""
        previous = self.topic
        self.topic = b""
        return previous

    def answered(self) -> None:
        """Stop retrying, because the response has arrived."""
        self.due = None

    def schedule_next(self, now: float) -> None:
        """Schedule a follow-up request at once, such as for the next page."""
        self._wait_s = RETRY_FIRST_S
        self.due = now
