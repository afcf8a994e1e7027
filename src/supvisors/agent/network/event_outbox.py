"""Writes this host's process events to the NATS event stream, and reads events back from it.

The stream receives the events of each supervisord incarnation in order and exactly once. Events are
still published while the stream is unavailable, and warnings report the backlog and any losses.

The backlog is read from the journal, so no event waits only in memory. Events are written one at a
time, because a second write could overtake a first one that fails.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from supvisors import wire
from supvisors.bus import ReplaySource, StoreError
from supvisors.bus.engine import EventStore
from supvisors.bus.recent import RECENT_S
from supvisors.core.protocol.messages import EventHistory, HistoryQuery, PublishedEvent
from supvisors.daemon.log import Log
from supvisors.daemon.mapped_position import BOOT_BYTES
from supvisors.daemon.position_file import PositionFile
from supvisors.daemon.tasks import start_task
from supvisors.domain.model import SKIPPED_EVENT
from supvisors.domain.notice import Notice
from supvisors.journal.recall import PAGE_EVENTS, event_of
from supvisors.wire.dialect2 import encode_record
from supvisors.wire.dialect2_decode import decode_records

RETRY_S: Final = 1.0
#: How long writes may fail before a warning is raised.
WARN_AFTER_S: Final = 10.0
RECALL_TIMEOUT_S: Final = 5.0
#: Number of recent events that are cached to avoid reading the journal.
RECENT_MAX: Final = 1000


class EventOutbox:
    """Copies one host's events to the NATS event stream. Requires a running event loop.

    Args:
        incarnations: returns the journal's highest event number for each supervisord lifetime.
        recall: reads events from the journal.
        mark: saves the position of the last event in the stream; None without a `state_dir`.
    """

    def __init__(
        self,
        address: str,
        store: EventStore,
        incarnations: Callable[[], Mapping[str, Sequence[tuple[str, int]]]],
        recall: ReplaySource,
        mark: PositionFile | None,
        log: Log,
    ) -> None:
        self._log = log
        self._is_logged = False
        self._address = address
        self._store = store
        self._recall = recall
        self._mark = mark

        marked = mark.read() if mark is not None else None
        known = list(reversed(incarnations().get(address, ())))
        boots = [boot for boot, _ in known]
        first = boots.index(marked[0]) if marked is not None and marked[0] in boots else 0
        #: by boot ID, oldest first: the number of the last event, and of the last one in the stream
        self._last = dict(known[first:])
        self._stored = dict([marked] if marked is not None else [])

        self._recent: deque[tuple[str, PublishedEvent]] = deque(maxlen=RECENT_MAX)
        self._work = asyncio.Event()
        self._error_text = ""
        self._error_since_s = 0.0
        #: events that are in neither the stream nor the journal, and when their warning expires
        self._lost_count = 0
        self._lost_warning_until_s = 0.0
        self._is_paused = False
        self._task = start_task(self._run())

    def set_paused(self, is_paused: bool) -> None:
        """Stop or resume writing. Meanwhile, the events wait in the journal."""
        if is_paused != self._is_paused:
            self._is_paused = is_paused
            self._work.set()

    def add(self, boot: str, event: PublishedEvent) -> None:
        """Schedule the write of an event that has been added to the journal."""
        if event.number > self._last.get(boot, 0):
            self._last[boot] = event.number
            self._recent.append((boot, event))
            self._work.set()

    @property
    def behind(self) -> int:
        """An upper bound on the number of events that the stream has not stored yet."""
        return sum(max(0, last - self._stored.get(boot, 0)) for boot, last in self._last.items())

    @property
    def lost_count(self) -> int:
        """The number of events that were deleted from the journal before they reached NATS."""
        return self._lost_count

    def warnings(self) -> list[Notice]:
        """Return the current warnings for the operator."""
        return list(filter(None, (self._backlog_warning(), self._loss_warning())))

    def _backlog_warning(self) -> Notice | None:
        if not self._error_text or time.monotonic() < self._error_since_s + WARN_AFTER_S:
            return None
        return Notice(
            "nats_events_delayed",
            f"{self.behind} events of this host are not yet stored in the NATS event stream "
            f"({self._error_text}); clients still receive live events, and the backlog is sent "
            "when the servers accept it",
        )

    def _loss_warning(self) -> Notice | None:
        if time.monotonic() >= self._lost_warning_until_s:
            return None
        return Notice(
            "nats_events_lost",
            f"the NATS event stream is missing {self._lost_count} events of this host, which are "
            "no longer in the host's event journal either",
            "raise journal_max_mb or journal_max_days to keep events for longer",
        )

    def close(self) -> None:
        """Stop writing. The next agent resumes from the saved position."""
        self._task.cancel()

    async def _run(self) -> None:
        # The incarnations whose position in the stream is known. After an error it must be read
        # again, because a write may have been applied without an acknowledgement.
        confirmed_boots: set[str] = set()
        while True:
            self._work.clear()
            boot = next((b for b, n in self._last.items() if n > self._stored.get(b, 0)), None)
            if boot is None or self._is_paused:
                self._clear_error()
                await self._work.wait()
                continue

            try:
                if boot not in confirmed_boots:
                    self._mark_stored(boot, _number_of(await self._store.last(self._address, boot)))
                    confirmed_boots.add(boot)
                await self._write(boot)
            except (StoreError, TimeoutError) as error:
                if not self._error_text:
                    self._error_since_s = time.monotonic()
                self._error_text = str(error) or "the journal does not respond"
                if not self._is_logged and (why := self._backlog_warning()):
                    self._log.write("warn", str(why))
                    self._is_logged = True
                confirmed_boots.clear()
                await asyncio.sleep(RETRY_S)

    def _clear_error(self) -> None:
        if self._is_logged:
            self._log.write("info", "the NATS event stream accepts events again")
        self._error_text = ""
        self._is_logged = False

    async def _write(self, boot: str) -> None:
        """Copy the next events of the supervisord run `boot` to NATS, skipping lost ones."""
        after = self._stored.get(boot, 0)
        last = self._last[boot]
        while self._recent and self._recent[0][1].number <= self._stored.get(self._recent[0][0], 0):
            self._recent.popleft()

        events: Sequence[PublishedEvent] = [
            event for incarnation, event in self._recent if incarnation == boot
        ]
        if not events or events[0].number != after + 1:
            events = await self._read_journal(boot, after)

        for event in events:
            source = self._address, boot, event.number
            _, body = wire.encode(event.body)
            data = encode_record(event.number, event.body.now_s * 1000, source, event.facts, body)
            await self._store.append(source, data)
            self._skip_to(boot, event.number - 1)
            self._mark_stored(boot, event.number)
            self._clear_error()
        if not events:
            self._skip_to(boot, last)

    def _skip_to(self, boot: str, number: int) -> None:
        """Count the unstored events up to `number` as lost."""
        if number == SKIPPED_EVENT:  # no event has it, so a larger journal would not have helped
            self._mark_stored(boot, number)
        elif (count := number - self._stored.get(boot, 0)) > 0:
            self._lost_count += count
            self._lost_warning_until_s = time.monotonic() + RECENT_S
            self._log.write("warn", str(self._loss_warning()))
            self._mark_stored(boot, number)

    async def _read_journal(self, boot: str, after: int) -> Sequence[PublishedEvent]:
        page: asyncio.Future[EventHistory] = asyncio.get_running_loop().create_future()

        def on_page(history: EventHistory) -> None:
            if not page.done():
                page.set_result(history)

        self._recall(HistoryQuery(0, self._address, boot, after), on_page)
        async with asyncio.timeout(RECALL_TIMEOUT_S):
            return (await page).events

    def _mark_stored(self, boot: str, number: int) -> None:
        if number > self._stored.get(boot, 0):
            self._stored[boot] = number
            if self._mark is not None and len(boot.encode()) == BOOT_BYTES:
                self._mark.write(boot, number)


async def read_history(store: EventStore, query: HistoryQuery) -> EventHistory:
    """Read the first page of a host's past process events from the NATS event stream.

    If the stream fails, return the events that were read until then.
    """
    address = query.address
    boot = query.boot
    events: list[PublishedEvent] = []
    incarnations: tuple[tuple[str, int], ...] = ()

    with contextlib.suppress(StoreError):
        last = await store.last(address, boot)
        if last is not None and (highest := _number_of(last)) > query.after:
            incarnations = ((boot, highest),)
            seq = await _first_after(store, query, last[0])
            while len(events) < PAGE_EVENTS and (
                found := await store.first_from(address, boot, seq)
            ):
                seq = found[0] + 1
                event = _event_in(found[1])
                before = events[-1].number if events else query.after
                if event is not None and event.number > before and event.body.address == address:
                    events.append(event)
    return EventHistory(query.number, address, incarnations, tuple(events))


async def _first_after(store: EventStore, query: HistoryQuery, last_seq: int) -> int:
    """Return the stream position at which the requested events start, using binary search."""
    low = 1
    high = last_seq
    while low < high:
        middle = (low + high) // 2
        found = await store.first_from(query.address, query.boot, middle)
        if found is not None and _number_of(found) <= query.after:
            low = found[0] + 1
        else:
            high = middle
    return low


def _event_in(data: bytes) -> PublishedEvent | None:
    """Decode a stream message, or return None if it is invalid."""
    try:
        (record,) = decode_records(data)
    except (wire.WireError, ValueError):
        return None
    return event_of(record)


def _number_of(message: tuple[int, bytes] | None) -> int:
    event = _event_in(message[1]) if message is not None else None
    return event.number if event is not None else 0
