"""The last messages of the door, numbered, for all readers together.

Invariants: numbers have no holes; the ring is bounded in messages and in bytes.
"""

from __future__ import annotations

import asyncio
import functools
import secrets

from supvisors.web import limits
from supvisors.web.feed.messages import NOWHERE, StreamId, StreamMessage, Subject


@functools.lru_cache(maxsize=2048)
def _shared(subject: Subject | None) -> Subject | None:
    """Return one object for equal subjects, which take as much memory as their messages."""
    return subject


class MessageRing:
    """The ring of one life of a door.

    Attributes:
        head: the place after all that was told.
    """

    def __init__(self) -> None:
        self.head = StreamId(secrets.token_hex(5), 0, NOWHERE, 0)
        #: by number: the message, and how many bytes were appended before it
        self._held: dict[int, tuple[StreamMessage, int]] = {}
        self._first = 1
        self._bytes = 0
        self._news = asyncio.Event()

    def reach(self, journal: str, record: int) -> None:
        """Take note that the events of a journal are told up to a record."""
        if journal != self.head.journal or record > self.head.record:
            self.head = StreamId(self.head.stream, self.head.number, journal, record)

    def append(self, message: StreamMessage) -> None:
        """Number a message, and wake the readers."""
        stream, number, journal, record = self.head
        self.head = StreamId(stream, number + 1, journal, record)
        data = bytes(memoryview(message.data))  # the encoder leaves room to grow behind its bytes
        kept = StreamMessage(message.event, data, _shared(message.subject), self.head)
        self._held[number + 1] = kept, self._bytes
        self._bytes += len(message.data)
        while (
            len(self._held) > limits.RING_MESSAGES_MAX
            or self.bytes_after(self._first - 1) > limits.RING_BYTES_MAX
        ):
            del self._held[self._first]
            self._first += 1
        self.wake()

    def wake(self) -> None:
        """End the waiting of all readers."""
        self._news.set()
        self._news.clear()

    async def wait(self) -> None:
        """Wait for the next `append` or `wake`."""
        await self._news.wait()

    def holds(self, place: StreamId) -> bool:
        """Tell whether all messages after a place are here."""
        is_ours = place.stream == self.head.stream
        return is_ours and self._first - 1 <= place.number <= self.head.number

    def after(self, number: int, count_max: int) -> list[StreamMessage]:
        """Return the next messages after a number that is held."""
        last = min(self.head.number, number + count_max)
        return [self._held[each][0] for each in range(number + 1, last + 1)]

    def bytes_after(self, number: int) -> int:
        """Return the size of all messages after a number that is held."""
        return self._bytes - self._held[number + 1][1] if number < self.head.number else 0
