"""The process events of the past, read from the agent's journal for one reader.

Invariants: each record after the reader's place comes once and in order, or a gap stands for it.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncGenerator, Iterator
from typing import Final

from supvisors.api.control_socket import UNAVAILABLE
from supvisors.web.feed.feed import Feed
from supvisors.web.feed.messages import NOWHERE, StreamId, StreamMessage, message_of
from supvisors.web.problems import HttpError
from supvisors.wire.sync.outputs import Event, Gap, Missed, Notification
from supvisors.wire.sync.synchroniser import Synchroniser
from supvisors.wire.sync.watermarks import Cursor

#: An id has no numbers of sources. The records before it give them, and so show a hole at the seam.
LOOK_BACK_RECORDS: Final = 500
#: How long the agent may take for a page.
PAGE_TIMEOUT_S: Final = 15.0


class JournalReplay:
    """One reading of the journal, up to its present end.

    Args:
        owner: the name of the caller.
        after: a place in the agent's journal; None to begin at `since_ms`.

    Attributes:
        place: after all that was read; None while that is not known.
    """

    def __init__(
        self, feed: Feed, owner: str, after: StreamId | None, since_ms: int | None
    ) -> None:
        self._feed = feed
        self._owner = owner
        self.place = None
        cursor = None
        if after is not None:
            self.place = StreamId(NOWHERE, 0, after.journal, after.record)
            since_ms = None
            cursor = Cursor(after.journal, max(0, after.record - LOOK_BACK_RECORDS), {})
        self._machine = Synchroniser(secrets.token_hex(8), ["event"], cursor, since_ms)

    async def pages(self) -> AsyncGenerator[list[StreamMessage]]:
        """Yield the messages page by page; raise `HttpError` when the agent gives none."""
        async with self._feed.another_link(self._machine, self._owner) as link:
            while not self._is_over():
                page: list[StreamMessage] = []
                try:
                    async with asyncio.timeout(PAGE_TIMEOUT_S):
                        while not page and not self._is_over():
                            page = list(self._messages(await link.read()))
                            self._feed.check_joined()
                except TimeoutError:
                    text = (
                        "timed out waiting for the agent to read the event journal. Hint: check "
                        "'supvisors status'"
                    )
                    raise HttpError(UNAVAILABLE, text) from None
                yield page
        if self.place is not None and self._is_known(self._machine.told + 1):
            yield [message_of(Gap("event", 0, 0))]  # the reader knows more than this journal
        self._reach(self._machine.told)

    def _is_over(self) -> bool:
        return self._machine.is_current and not self._machine.is_replaying

    def _messages(self, news: list[Notification]) -> Iterator[StreamMessage]:
        holes: list[StreamMessage] = []
        for each in news:
            match each:
                case Missed():
                    holes.append(message_of(each))
                case Event(record=int(record)):
                    if not self._is_known(record):
                        yield from holes
                        yield message_of(each).at(self._reach(record))
                    holes.clear()
                case Gap("event", _, 0):
                    yield message_of(Gap("event", 0, 0))
                case Gap("event", first, last) if not self._is_known(last):
                    first = max(first, self.place.record + 1 if self.place else 0)
                    yield message_of(Gap("event", first, last)).at(self._reach(last))
        yield from holes

    @property
    def _journal(self) -> str:
        return (self._machine.position or (NOWHERE,))[0]

    def _is_known(self, record: int) -> bool:
        place = self.place
        return place is not None and place.journal == self._journal and record <= place.record

    def _reach(self, record: int) -> StreamId:
        self.place = StreamId(NOWHERE, 0, self._journal, record)
        return self.place
