"""A client that stands still holds up nobody, and is cut in the end.

The system of its host answers for it as ever: only what it does not take tells that it is frozen.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from supvisors.publisher import port
from supvisors.wire import encode
from tests.publisher.harness import Stage, event, received, stage


@pytest.fixture
def it(monkeypatch: pytest.MonkeyPatch) -> Iterator[Stage]:
    monkeypatch.setattr(port, "STANDSTILL_MS", 1_000)  # instead of 40 s
    with stage() as it:
        yield it


def test_who_takes_nothing_of_what_waits_for_him_is_cut(it: Stage) -> None:
    good = it.client(b"event", hwm=0)
    it.until_wanted(b"event")
    frozen = it.raw_client(b"event")
    it.until(lambda: it.port._registrations._counts[b"event"] == 2)
    count = 0

    def publish() -> None:
        nonlocal count
        for _ in range(100):
            count += 1
            it.publish(event(count))

    it.meanwhile = publish
    it.until(lambda: len(it.port._connections) == 1)
    frozen.close()
    it.meanwhile = lambda: None
    assert it.during(lambda: received(good, count)) == [
        encode(event(number)) for number in range(1, count + 1)
    ]
