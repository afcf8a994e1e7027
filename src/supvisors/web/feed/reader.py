"""The stream of one reader: gap, snapshot, the past, then every change.

Invariants: the id of any message resumes without a hole and without a double. A reader that falls
behind is ended, and never skipped.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Final

from supvisors.api.control_socket import as_json
from supvisors.web import limits
from supvisors.web.feed.feed import Feed
from supvisors.web.feed.messages import NOWHERE, StreamId, StreamMessage, message_of
from supvisors.web.feed.replay import JournalReplay
from supvisors.web.feed.selection import ReaderRequest, now_ms
from supvisors.wire.sync.outputs import Gap

HEARTBEAT_PERIOD_S: Final = 15.0
BATCH_MESSAGES_MAX: Final = 500
BEAT: Final = StreamMessage("beat", b"{}")

Batches = AsyncGenerator[list[StreamMessage], None]


class StreamClosedError(Exception):
    """The door ends a stream; `message` tells the reader why."""

    def __init__(self, why: str, **facts: object) -> None:
        super().__init__(why)
        self.why = why
        self.message = StreamMessage("end", as_json({"why": why, **facts}))


class FeedReader:
    """The place of one reader; `owner` is the name of its caller."""

    def __init__(self, feed: Feed, owner: str, request: ReaderRequest) -> None:
        self._owner = owner
        self._feed = feed
        self._ring = feed.ring
        self._request = request
        self._place: StreamId | None = None
        #: the least that it was behind: a reader that resumes begins far back
        self._best = (limits.RING_MESSAGES_MAX, limits.RING_BYTES_MAX)

    def check_pace(self) -> None:
        """Raise `StreamClosedError` for a reader that has fallen behind."""
        if self._place is None:
            return
        count = self._ring.head.number - self._place.number
        if not self._ring.holds(self._place):
            raise StreamClosedError("slow", behind=count)
        size = self._ring.bytes_after(self._place.number)
        self._best = min(self._best[0], count), min(self._best[1], size)
        if (
            count - self._best[0] > limits.BEHIND_MESSAGES_MAX
            or size - self._best[1] > limits.BEHIND_BYTES_MAX
        ):
            raise StreamClosedError("slow", behind=count)

    async def batches(self) -> Batches:
        """Yield the messages that pass the filter, for ever.

        Raises:
            StreamClosedError: the reader is too slow.
            HttpError: the journal cannot be read now.
        """
        passes = self._request.filter.passes
        beat_due_s = time.monotonic() + HEARTBEAT_PERIOD_S
        async with aclosing(self._unfiltered()) as batches:
            async for batch in batches:
                chosen = list(filter(passes, batch))
                if time.monotonic() >= beat_due_s:
                    beat_due_s = time.monotonic() + HEARTBEAT_PERIOD_S
                    chosen.append(BEAT.at(batch[-1].id if batch else self._place))
                if chosen:
                    yield chosen

    async def _unfiltered(self) -> Batches:
        while (self._request.since_ms or 0) > now_ms():
            await self._ring.wait()
            yield []
        after = self._request.after
        if after is not None and self._ring.holds(after):
            self._place = after
        else:
            async with aclosing(self._join(after)) as batches:
                async for batch in batches:
                    yield batch
        while True:
            yield await self._live()

    async def _join(self, after: StreamId | None) -> Batches:
        request = self._request
        present = [await self._feed.snapshot(request.filter)] if request.snapshot else []
        if not present and not self._feed.board.agent:
            present = [self._feed.summary_message()]
        self._place = head = self._ring.head
        if after is not None and (after.journal != head.journal or head.journal == NOWHERE):
            after = None
            yield [message_of(Gap("event", 0, 0))]
        if not request.filter.wants("event") or (after is None and request.since_ms is None):
            yield [message.at(head) for message in present or [BEAT]]
            return
        replay = JournalReplay(self._feed, self._owner, after, request.since_ms)
        place = replay.place
        async with aclosing(replay.pages()) as pages:
            async for page in pages:
                if page and page[0].event == "gap":
                    place = page[0].id or place
                    yield [page.pop(0)]
                if present or page:
                    yield [*(message.at(place) for message in present), *page]
                present = []
        assert replay.place is not None, "a replay that is over knows its place"
        self._place = StreamId(head.stream, head.number, *replay.place[2:])
        yield [BEAT.at(self._place)]

    async def _live(self) -> list[StreamMessage]:
        assert self._place is not None, "the reader has joined"
        self.check_pace()
        is_level = self._place.number == self._ring.head.number
        await (self._ring.wait() if is_level else asyncio.sleep(0))
        self.check_pace()
        batch = []
        for message in self._ring.after(self._place.number, BATCH_MESSAGES_MAX):
            before = self._place
            place = message.id
            assert place is not None, "the ring numbers its messages"
            # a replay may have gone further in the journal than the ring had then
            is_replayed = (
                NOWHERE != place.journal == before.journal and place.record <= before.record
            )
            if is_replayed and place.record < before.record:
                place = place._replace(record=before.record)
            self._place = place
            if not (is_replayed and message.event == "event"):
                batch.append(message if place is message.id else message.at(place))
        return batch
