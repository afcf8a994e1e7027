"""Replays past process events from the agent's journal for one client.

Each record after the client's position is delivered once and in order, or reported in a gap.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncGenerator, Iterator
from typing import Final

from supvisors.api.control_socket import UNAVAILABLE
from supvisors.web.feed.feed import Feed
from supvisors.web.feed.messages import NO_ID, StreamId, StreamMessage, message_of
from supvisors.web.problems import HttpError
from supvisors.wire.sync.outputs import Event, Gap, Missed, Notification
from supvisors.wire.sync.synchroniser import Synchroniser
from supvisors.wire.sync.watermarks import Cursor

#: A message ID lacks the event numbers of each host. Reading this many earlier records restores
#: them, so that events missed right after the ID are detected.
OVERLAP_RECORDS: Final = 500
#: The timeout for each page.
PAGE_TIMEOUT_S: Final = 15.0


class JournalReplay:
    """One pass over the journal, up to its current end.

    Args:
        owner: the caller's name, for the limit on concurrent replays.
        after: the position to resume after, or None to start at `since_ms`.

    Attributes:
        position: the position after the last record read, or None while it is unknown.
    """

    def __init__(
        self, feed: Feed, owner: str, after: StreamId | None, since_ms: int | None
    ) -> None:
        self._feed = feed
        self._owner = owner
        self.position = None
        cursor = None
        if after is not None:
            self.position = StreamId(NO_ID, 0, after.journal, after.record)
            since_ms = None
            cursor = Cursor(after.journal, max(0, after.record - OVERLAP_RECORDS), {})
        self._synchroniser = Synchroniser(secrets.token_hex(8), ["event"], cursor, since_ms)

    async def pages(self) -> AsyncGenerator[list[StreamMessage]]:
        """Yield the messages page by page. Raise `HttpError` if the agent does not respond."""
        async with self._feed.replay_link(self._synchroniser, self._owner) as link:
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
        if self.position is not None and self._is_known(self._synchroniser.delivered + 1):
            yield [message_of(Gap("event", 0, 0))]  # the client is ahead of this journal
        self._advance_to(self._synchroniser.delivered)

    def _is_over(self) -> bool:
        return self._synchroniser.is_current and not self._synchroniser.is_replaying

    def _messages(self, notifications: list[Notification]) -> Iterator[StreamMessage]:
        gaps: list[StreamMessage] = []
        for each in notifications:
            match each:
                case Missed():
                    gaps.append(message_of(each))
                case Event(record=int(record)):
                    if not self._is_known(record):
                        yield from gaps
                        yield message_of(each).at(self._advance_to(record))
                    gaps.clear()
                case Gap("event", _, 0):
                    yield message_of(Gap("event", 0, 0))
                case Gap("event", first, last) if not self._is_known(last):
                    first = max(first, self.position.record + 1 if self.position else 0)
                    yield message_of(Gap("event", first, last)).at(self._advance_to(last))
        yield from gaps

    @property
    def _journal(self) -> str:
        return (self._synchroniser.position or (NO_ID,))[0]

    def _is_known(self, record: int) -> bool:
        position = self.position
        return (
            position is not None and position.journal == self._journal and record <= position.record
        )

    def _advance_to(self, record: int) -> StreamId:
        self.position = StreamId(NO_ID, 0, self._journal, record)
        return self.position
