"""Serves the requests of peers that have missed process events, from the journal or from memory.

A response has at most `PAGE_EVENTS` events of one supervisord incarnation, in order. The event loop
never waits for the disk.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from typing import Final

from supvisors.core.protocol.messages import EventHistory, HistoryQuery, PublishedEvent
from supvisors.core.protocol.outputs import Publish
from supvisors.daemon.clock import wall_clock_ms
from supvisors.domain.model import ProcessEvent
from supvisors.journal import Journal
from supvisors.wire.dialect2 import RecordMessage
from supvisors.wire.dialect2_decode import decode_records
from supvisors.wire.requests import NUMBER_MAX
from supvisors.wire.sync.watermarks import HighWatermarks

#: Maximum number of events in one response.
PAGE_EVENTS: Final = 250
#: Number of events, over all addresses, that an agent without a journal holds in memory.
RING_EVENTS: Final = 5000


class EventRing:
    """A ring buffer of the latest process events, for agents that have no journal."""

    def __init__(self, size: int = RING_EVENTS) -> None:
        self._events: deque[RecordMessage] = deque(maxlen=size)
        self._high = HighWatermarks()

    @property
    def incarnations(self) -> dict[str, list[tuple[str, int]]]:
        """The (boot ID, highest event number) of each address's supervisords, the latest first."""
        return self._high.incarnations()

    def add(self, event: Publish) -> None:
        """Store an event, unless it is a duplicate."""
        assert isinstance(event.body, ProcessEvent), f"{event.body} is no process event"
        assert event.source is not None, f"{event.body} has no number"
        if not self._high.advance(event.source):
            return
        seq = self._events[-1].seq + 1 if self._events else 1
        record = RecordMessage(seq, wall_clock_ms(), event.source, event.facts, event.body)
        self._events.append(record)

    def since(self, t_ms: int) -> list[RecordMessage]:
        """Return the events that were added since a POSIX time in ms."""
        return [record for record in self._events if record.t >= t_ms]

    def skip_to(self, source: tuple[str, str, int]) -> None:
        """Stop expecting a host's events up to `source`, which is (address, boot ID, number)."""
        self._high.advance(source)

    def read(self, query: HistoryQuery) -> EventHistory:
        """Return the first page of the requested events that are still in the buffer."""
        incarnation = (query.address, query.boot)
        found = [
            record
            for record in self._events
            if record.id[:2] == incarnation and record.id[2] > query.after
        ]
        events = tuple(map(event_of, found[:PAGE_EVENTS]))
        incarnations = tuple(self.incarnations.get(query.address, ()))
        return EventHistory(query.number, query.address, incarnations, events)


def recall(journal: Journal, query: HistoryQuery, respond: Callable[[EventHistory], None]) -> None:
    """Read a page of the past events that a peer requests from the journal.

    The page is passed to `respond` in the event loop.
    """

    def read(records: Sequence[bytes], written: Sequence[tuple[str, int]]) -> None:
        latest = journal.incarnations().get(query.address, [])
        known = {boot for boot, _ in latest}
        incarnations = (
            *latest,
            *(incarnation for incarnation in written if incarnation[0] not in known),
        )
        events = map(event_of, decode_records(b",".join(records)))
        respond(
            EventHistory(query.number, query.address, incarnations, tuple(events)[:PAGE_EVENTS])
        )

    after = min(query.after, NUMBER_MAX)  # a peer's number may overflow an SQLite integer
    journal.recall(read, query.address, query.boot, after, PAGE_EVENTS)


def event_of(record: RecordMessage) -> PublishedEvent:
    """Convert a journal record to the form that is sent to peers."""
    return PublishedEvent.of(record.id[2], record.body, record.facts)
