"""A frozen client does not block other clients and is eventually disconnected.

Its kernel still acknowledges packets, so the only sign is that it stops reading.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from supvisors.publisher import port
from supvisors.wire import encode
from tests.support.publisher.harness import PublisherHarness, event, publisher_harness, received


@pytest.fixture
def harness(monkeypatch: pytest.MonkeyPatch) -> Iterator[PublisherHarness]:
    monkeypatch.setattr(port, "STANDSTILL_MS", 1_000)  # instead of 40 s
    with publisher_harness() as harness:
        yield harness


@pytest.mark.slow
def test_client_that_stops_reading_is_disconnected(harness: PublisherHarness) -> None:
    good = harness.client(b"event", hwm=0)
    harness.until_wanted(b"event")
    frozen = harness.raw_client(b"event")
    harness.until(lambda: harness.port._registrations._counts[b"event"] == 2)
    count = 0

    def publish() -> None:
        nonlocal count
        for _ in range(100):
            count += 1
            harness.publish(event(count))

    harness.meanwhile = publish
    harness.until(lambda: len(harness.port._connections) == 1)
    frozen.close()
    harness.meanwhile = lambda: None
    assert harness.during(lambda: received(good, count)) == [
        encode(event(number)) for number in range(1, count + 1)
    ]
