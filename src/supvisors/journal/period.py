"""Reads the newest events of a period from the journal, without blocking the event loop."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from supvisors.journal.journal import Journal
from supvisors.journal.pages import PageRead
from supvisors.wire.dialect2 import RecordMessage
from supvisors.wire.dialect2_decode import decode_records

#: Two busy hours can have millions of events.
EVENTS_MAX: Final = 20_000
#: The reader thread holds the interpreter lock while it validates a page, so pages are small.
PAGE_EVENTS: Final = 500


class PeriodEvents(NamedTuple):
    """The events of a period.

    Attributes:
        decode: returns them, the oldest first. It is too slow for the event loop.
        is_truncated: the period may have had earlier events.
    """

    decode: Callable[[], Sequence[RecordMessage]]
    is_truncated: bool


async def read_period(journal: Journal, since_ms: int, until_ms: int | None) -> PeriodEvents:
    """Read the last `EVENTS_MAX` events between two POSIX times. None is the present.

    An unreadable journal never responds, so the caller needs a timeout.
    """
    beginning = await _read(journal, 1, since_ms=since_ms)
    first = _first_number(beginning)
    last = journal.last
    if until_ms is not None:
        last = _first_number(await _read(journal, 1, since_ms=until_ms + 1)) - 1

    after = max(first - 1, last - EVENTS_MAX)
    is_truncated = after >= first or beginning.gone is not None

    records: list[bytes] = []
    while after < last:
        count = min(PAGE_EVENTS, last - after)
        page = await _read(journal, count, after=(beginning.identity, after))
        records += page.records

        # The events were deleted meanwhile, or a full disk has lost the latest ones.
        if page.gone is not None:
            return PeriodEvents(tuple, is_truncated=True)
        after = page.next or last

    return PeriodEvents(lambda: decode_records(b",".join(records)), is_truncated)


def _first_number(page: PageRead) -> int:
    """Return the sequence number at which a page that was requested by time begins."""
    if page.gone is not None:
        return page.gone
    return decode_records(page.records[0])[0].seq if page.records else page.safe + 1


async def _read(
    journal: Journal, count: int, *, after: tuple[str, int] | None = None, since_ms: int = 0
) -> PageRead:
    responses = asyncio.Queue[PageRead]()
    journal.read(responses.put_nowait, count, after=after, since_ms=since_ms)
    return await responses.get()
