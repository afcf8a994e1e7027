"""A rate-limited queue of requests for snapshots and replay pages.

Responses are limited to `BYTES_PER_S`, which one response may overshoot, so that many clients
connecting at once do not delay live events. Each connection may have at most `SLOTS` queued
requests, so that it cannot starve the others.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import Final

from supvisors.wire.requests import SLOTS, ReplayRequest, SnapshotRequest

#: Response budget, enough for 26 snapshots of 10,000 processes per second.
BYTES_PER_S: Final = 64_000_000
#: The budget that can accumulate while the queue is idle.
BURST_BYTES: Final = 8_000_000
#: Pause between rounds of responses. The requests that arrive during it share one snapshot.
PERIOD_S: Final = 0.02


@dataclass(frozen=True, slots=True)
class PendingRequest:
    """A queued request.

    Attributes:
        port: the index of the port that received it.
        connection: the descriptor of the client's connection.
    """

    port: int
    connection: int
    request: SnapshotRequest | ReplayRequest


class RequestQueue:
    """A FIFO queue of requests. All `now_s` arguments are times on one monotonic clock."""

    def __init__(self, now_s: float) -> None:
        self._queue: dict[tuple[int, bytes], PendingRequest] = {}
        self._per_connection: Counter[tuple[int, int]] = Counter()
        self._budget = float(BURST_BYTES)
        self._refilled_s = now_s
        self._next_s = now_s

    def __len__(self) -> int:
        return len(self._queue)

    def add(self, pending: PendingRequest) -> None:
        """Queue a request. If its connection has too many, drop it; the client will retry."""
        key = pending.port, pending.request.topic
        sender = pending.port, pending.connection
        if key not in self._queue and self._per_connection[sender] < SLOTS:
            self._queue[key] = pending
            self._per_connection[sender] += 1

    def withdraw(self, port: int, topic: bytes) -> None:
        """Remove a request that its client has cancelled."""
        if (port, topic) in self._queue:
            self._drop((port, topic))

    def pop_due(self, now_s: float) -> PendingRequest | None:
        """Remove and return the oldest request, or return None if none may be served yet."""
        self._budget += (now_s - self._refilled_s) * BYTES_PER_S
        self._budget = min(self._budget, BURST_BYTES)
        self._refilled_s = now_s
        if not self._queue or self._budget <= 0 or now_s < self._next_s:
            return None
        return self._drop(next(iter(self._queue)))

    def charge(self, size: int) -> None:
        """Deduct the size of a response, in bytes, from the budget."""
        self._budget -= size

    def start_pause(self, now_s: float) -> None:
        """Serve no request for `PERIOD_S`, so that requests can accumulate."""
        self._next_s = now_s + PERIOD_S

    def due_s(self) -> float | None:
        """Return when the next request can be served, or None if the queue is empty."""
        if not self._queue:
            return None
        return max(self._next_s, self._refilled_s + max(0.0, -self._budget) / BYTES_PER_S)

    def _drop(self, key: tuple[int, bytes]) -> PendingRequest:
        pending = self._queue.pop(key)
        sender = pending.port, pending.connection
        self._per_connection[sender] -= 1
        if not self._per_connection[sender]:
            del self._per_connection[sender]
        return pending
