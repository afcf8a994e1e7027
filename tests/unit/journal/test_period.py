"""Reading the newest events of a period from the journal."""

from __future__ import annotations

import asyncio
from contextlib import closing
from pathlib import Path

import pytest

from supvisors.journal import period
from tests.support.journal.harness import JournalHarness, now_ms


@pytest.mark.parametrize(
    ("since", "until", "numbers", "is_truncated"),
    [
        pytest.param(18, None, [18, 19, 20], False, id="up to the present"),
        pytest.param(3, 7, [3, 4, 5, 6, 7], False, id="in the past"),
        pytest.param(0, None, [16, 17, 18, 19, 20], True, id="too many"),
        pytest.param(0, 10, [6, 7, 8, 9, 10], True, id="too many in the past"),
        pytest.param(30, None, [], False, id="none"),
    ],
)
def test_only_the_newest_events_of_a_period_are_read(
    since: int,
    until: int | None,
    numbers: list[int],
    is_truncated: bool,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(period, "EVENTS_MAX", 5)
    monkeypatch.setattr(period, "PAGE_EVENTS", 2)
    base_ms = now_ms()
    until_ms = None if until is None else base_ms + until

    async def read() -> period.PeriodEvents:
        task = asyncio.create_task(period.read_period(harness.journal, base_ms + since, until_ms))
        while not task.done():
            harness.do()
            await asyncio.sleep(0.001)
        return task.result()

    with closing(JournalHarness(tmp_path)) as harness:
        for number in range(1, 21):
            harness.add(number, t_ms=base_ms + number)
        harness.settle()
        events = asyncio.run(read())

    assert [record.seq for record in events.decode()] == numbers
    assert events.is_truncated == is_truncated
