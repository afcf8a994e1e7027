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
from supvisors.web.feed.place import MARGIN_MS
from supvisors.web.problems import HttpError
from supvisors.wire.dialect2 import Boots, Source
from supvisors.wire.sync.outputs import (
    Event,
    Gap,
    Lost,
    Missed,
    Notification,
    ProcessRecord,
    Survived,
)
from supvisors.wire.sync.synchroniser import Synchroniser
from supvisors.wire.sync.watermarks import MOVING, Cursor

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
        self._place = feed.ring.head.place._replace(t=since_ms or 0, marks=())
        #: After a move from another host: the hosts whose place the ID gives exactly.
        self._marked: set[str] | None = None
        self._since_ms = 0
        self._is_uncertain = False
        cursor = None
        if after is not None:
            self._place = after.place._replace(cluster=self._place.cluster)
            self._since_ms = max(0, after.place.t - MARGIN_MS)
            self.position = StreamId(NO_ID, 0, after.journal, after.record, self._place)
            since_ms = None
            overlap = max(0, after.record - OVERLAP_RECORDS)
            cursor = Cursor(after.journal, overlap, {}, t=self._since_ms)
        self._synchroniser = Synchroniser(
            secrets.token_hex(8), ["event"], cursor, since_ms, recognise=self._recognise
        )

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
        self._marked = None
        self._advance_to(self._synchroniser.delivered)

    def _recognise(self, boots: Boots) -> list[Source]:
        sources = list(self._place.sources_in(boots))
        self._marked = {source[0] for source in sources}
        self._is_uncertain = not self._place.is_exact_in(boots, self._feed.cluster.addresses)
        return sources

    def _is_over(self) -> bool:
        return self._synchroniser.is_current and not self._synchroniser.is_replaying

    def _messages(self, notifications: list[Notification]) -> Iterator[StreamMessage]:
        gaps: list[StreamMessage] = []
        if self._is_uncertain:
            self._is_uncertain = False
            yield message_of(Gap("event", 0, 0))
        for each in notifications:
            match each:
                case Missed():
                    gaps.append(message_of(each))
                case (
                    Event(record=int(record))
                    | Lost(record=int(record))
                    | Survived(record=int(record))
                ):
                    if not self._is_known(record) and not self._was_received(each):
                        yield from gaps
                        self._place = self._place.after(each.id, each.t)
                        yield message_of(each).at(self._advance_to(record))
                    gaps.clear()
                case Gap("event", _, 0) if self._marked is None:
                    yield message_of(Gap("event", 0, 0))
                case Gap("event", _, 0):
                    pass  # each `Missed` that follows becomes a gap of its own
                case Gap("event", first, last) if not self._is_known(last):
                    first = max(first, self.position.record + 1 if self.position else 0)
                    yield message_of(Gap("event", first, last)).at(self._advance_to(last))
        yield from gaps

    def _was_received(self, event: ProcessRecord) -> bool:
        """Return whether the place in the client's message ID covers an event."""
        is_unmarked = self._marked is not None and event.id[0] not in self._marked
        return self._place.includes(event.id) or (is_unmarked and event.t <= self._since_ms)

    @property
    def _journal(self) -> str:
        return (self._synchroniser.position or (NO_ID,))[0]

    def _is_known(self, record: int) -> bool:
        position = self.position
        return (
            position is not None and position.journal == self._journal and record <= position.record
        )

    def _advance_to(self, record: int) -> StreamId:
        # During a move, later records of this journal can be ones that the client already has.
        journal = self._journal if self._marked is None else MOVING
        self.position = StreamId(NO_ID, 0, journal, record, self._place)
        return self.position
