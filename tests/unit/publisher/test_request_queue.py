"""Snapshot and replay requests are served in order, within a byte rate and a per-client limit."""

from __future__ import annotations

from supvisors.publisher.request_queue import (
    BURST_BYTES,
    BYTES_PER_S,
    PERIOD_S,
    PendingRequest,
    RequestQueue,
)
from supvisors.wire.requests import SLOTS, SnapshotRequest


def pending(connection: int, slot: int = 0, client: str = "c") -> PendingRequest:
    request = SnapshotRequest(f"{client}{connection}", slot, ("process",))
    return PendingRequest(0, connection, request)


def test_requests_are_served_in_arrival_order() -> None:
    waiting = RequestQueue(0.0)
    for connection in (3, 1, 2):
        waiting.add(pending(connection))
    served = [waiting.pop_due(0.0) for _ in range(4)]
    assert [one.connection if one else None for one in served] == [3, 1, 2, None]
    assert waiting.due_s() is None


def test_withdrawn_request_is_not_served() -> None:
    waiting = RequestQueue(0.0)
    waiting.add(pending(1))
    waiting.add(pending(2))
    waiting.withdraw(0, pending(1).request.topic)
    waiting.withdraw(0, b"nothing")
    assert waiting.pop_due(0.0) == pending(2)
    assert len(waiting) == 0


def test_number_of_pending_requests_per_connection_is_limited() -> None:
    waiting = RequestQueue(0.0)
    for number in range(100):
        waiting.add(pending(1, number % SLOTS, client=str(number)))
    waiting.add(pending(2))
    assert len(waiting) == SLOTS + 1
    for _ in range(SLOTS):
        waiting.pop_due(0.0)
    assert waiting.pop_due(0.0) == pending(2)
    waiting.add(pending(1))
    assert len(waiting) == 1, "places are free again"


def test_bytes_per_second_are_bounded() -> None:
    waiting = RequestQueue(0.0)
    for connection in range(200):
        waiting.add(pending(connection))
    size = 2_400_000
    now_s = 0.0
    sent = 0
    served = 0
    while len(waiting):
        due_s = waiting.due_s()
        assert due_s is not None
        now_s = max(now_s, due_s) + 1e-6
        while waiting.pop_due(now_s) is not None:
            waiting.charge(size)
            sent = sent + size
            served = served + 1
            assert sent <= BURST_BYTES + now_s * BYTES_PER_S + size
        waiting.start_pause(now_s)
    assert served == 200
    assert now_s <= 200 * size / BYTES_PER_S + 200 * 1e-5


def test_next_request_is_not_served_until_the_rate_limit_pause_is_over() -> None:
    waiting = RequestQueue(0.0)
    waiting.add(pending(1))
    assert waiting.pop_due(0.0) is not None
    waiting.start_pause(0.0)
    waiting.add(pending(2))
    assert waiting.pop_due(PERIOD_S / 2) is None
    assert waiting.due_s() == PERIOD_S
    assert waiting.pop_due(PERIOD_S) == pending(2)
