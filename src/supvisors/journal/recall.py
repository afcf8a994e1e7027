"""Answers to peers that have missed process events, from the journal or from memory.

Invariants: an answer has events of one life of a supervisord, in the order of their numbers, and
is bounded. The loop does not wait for the disk.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from typing import Final

from supvisors.core.messages import Past, PastEvent, PastWanted
from supvisors.core.outputs import Publish
from supvisors.journal import Journal
from supvisors.model import ProcessEvent
from supvisors.wire.dialect2 import RecordMessage
from supvisors.wire.dialect2_decode import decode_records
from supvisors.wire.requests import NUMBER_MAX
from supvisors.wire.sync.watermarks import HighWatermarks

#: Events in one answer, at the most.
PAGE_EVENTS: Final = 250
#: Events that an agent without a journal remembers, of all addresses together.
RING_EVENTS: Final = 5000


class EventRing:
    """The last process events that were told, for agents that keep no journal."""

    def __init__(self, size: int = RING_EVENTS) -> None:
        self._events: deque[tuple[str, str, PastEvent]] = deque(maxlen=size)
        self._high = HighWatermarks()

    @property
    def lives(self) -> dict[str, list[tuple[str, int]]]:
        """Of each address its lives, the latest first: boot identity and highest number."""
        return self._high.lives()

    def take(self, event: Publish) -> None:
        """Remember an event, unless it was told before."""
        assert isinstance(event.body, ProcessEvent), f"{event.body} is no process event"
        assert event.source is not None, f"{event.body} has no number"
        if not self._high.take(event.source):
            return
        address, boot, number = event.source
        self._events.append((address, boot, PastEvent.of(number, event.body, event.facts)))

    def pass_over(self, source: tuple[str, str, int]) -> None:
        """Take note that events up to this one were told, or never will be."""
        self._high.take(source)

    def answer(self, wanted: PastWanted) -> Past:
        """Return the first page of what is wanted, as far as it is remembered."""
        life = (wanted.address, wanted.boot)
        found = [
            event
            for address, boot, event in self._events
            if (address, boot) == life and event.number > wanted.after
        ]
        lives = tuple(self.lives.get(wanted.address, ()))
        return Past(wanted.number, wanted.address, lives, tuple(found[:PAGE_EVENTS]))


def recall(journal: Journal, wanted: PastWanted, answer: Callable[[Past], None]) -> None:
    """Have `answer` called in the loop with the first page of what is wanted of the journal."""

    def read(records: Sequence[bytes], written: Sequence[tuple[str, int]]) -> None:
        latest = journal.lives().get(wanted.address, [])
        known = {boot for boot, _ in latest}
        lives = (*latest, *(life for life in written if life[0] not in known))
        events = map(event_of, decode_records(b",".join(records)))
        answer(Past(wanted.number, wanted.address, lives, tuple(events)[:PAGE_EVENTS]))

    after = min(wanted.after, NUMBER_MAX)  # a peer may ask for what SQLite cannot count
    journal.recall(read, wanted.address, wanted.boot, after, PAGE_EVENTS)


def event_of(record: RecordMessage) -> PastEvent:
    """Return a record of a journal as peers get it."""
    return PastEvent.of(record.id[2], record.body, record.facts)
