"""A ring buffer of recent stream messages, shared by all clients.

Messages are numbered consecutively. The buffer is limited both in messages and in bytes.
"""

from __future__ import annotations

import asyncio
import functools
import secrets

from supvisors.web import limits
from supvisors.web.feed.messages import NO_ID, StreamId, StreamMessage, Subject
from supvisors.web.feed.place import Place


@functools.lru_cache(maxsize=2048)
def _shared(subject: Subject | None) -> Subject | None:
    """Return one shared object for equal filter fields, to save memory in buffered messages."""
    return subject


class MessageRing:
    """Buffers the latest event stream messages, so that HTTP clients can read and resume.

    Its stream ID changes whenever the HTTP server starts.

    Attributes:
        head: the position after the newest message.
    """

    def __init__(self) -> None:
        self.head = StreamId(secrets.token_hex(5), 0, NO_ID, 0)
        #: By message number: the message, and the total bytes appended before it.
        self._entries: dict[int, tuple[StreamMessage, int]] = {}
        self._first = 1
        self._bytes = 0
        self._wakeup = asyncio.Event()

    def advance_journal(self, journal: str, record: int) -> None:
        """Record that the events of a journal have been received up to `record`."""
        if journal != self.head.journal or record > self.head.record:
            self.head = self.head._replace(journal=journal, record=record)

    def advance_place(self, place: Place) -> None:
        """Set the place with which the following messages can be resumed on another host."""
        self.head = self.head._replace(place=place)

    def append(self, message: StreamMessage) -> None:
        """Assign the next ID to a message, store it, and wake the readers."""
        stream, number, journal, record, place = self.head
        self.head = StreamId(stream, number + 1, journal, record, place)
        data = bytes(memoryview(message.data))  # copy, to free the encoder's spare capacity
        kept = StreamMessage(message.event, data, _shared(message.subject), self.head)
        self._entries[number + 1] = kept, self._bytes
        self._bytes += len(message.data)
        while (
            len(self._entries) > limits.RING_MESSAGES_MAX
            or self.bytes_after(self._first - 1) > limits.RING_BYTES_MAX
        ):
            del self._entries[self._first]
            self._first += 1
        self.wake()

    def wake(self) -> None:
        """Wake all waiting readers."""
        self._wakeup.set()
        self._wakeup.clear()

    async def wait(self) -> None:
        """Wait for the next `append` or `wake`."""
        await self._wakeup.wait()

    def can_resume_from(self, position: StreamId) -> bool:
        """Return whether the buffer still has all messages after `position`."""
        is_ours = position.stream == self.head.stream
        return is_ours and self._first - 1 <= position.number <= self.head.number

    def after(self, number: int, count_max: int) -> list[StreamMessage]:
        """Return up to `count_max` messages after `number`, which must be a resumable position."""
        last = min(self.head.number, number + count_max)
        return [self._entries[each][0] for each in range(number + 1, last + 1)]

    def bytes_after(self, number: int) -> int:
        """Return the size of all messages after `number`, which must be a resumable position."""
        return self._bytes - self._entries[number + 1][1] if number < self.head.number else 0
