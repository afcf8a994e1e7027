"""Produces one client's stream: any initial gap, a snapshot, past events, then live changes.

A client can resume from the ID of any message without losses or duplicates. If a client falls too
far behind, its stream is closed; messages are never skipped.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Final

from supvisors.api.control_socket import as_json
from supvisors.daemon.clock import wall_clock_ms
from supvisors.web import limits
from supvisors.web.feed.feed import Feed
from supvisors.web.feed.messages import JOURNALED, NO_ID, StreamId, StreamMessage, message_of
from supvisors.web.feed.place import Place
from supvisors.web.feed.replay import JournalReplay
from supvisors.web.feed.selection import ReaderRequest
from supvisors.wire.sync.outputs import Gap, Stale

HEARTBEAT_PERIOD_S: Final = 15.0
BATCH_MESSAGES_MAX: Final = 500
HEARTBEAT: Final = StreamMessage("beat", b"{}")

Batches = AsyncGenerator[list[StreamMessage], None]


class StreamClosedError(Exception):
    """Closes a stream. `message` is the final message, which gives the client the reason."""

    def __init__(self, why: str, **facts: object) -> None:
        super().__init__(why)
        self.why = why
        self.message = StreamMessage("end", as_json({"why": why, **facts}))


class FeedReader:
    """Reads the feed for one client and tracks its position. `owner` is the caller's name."""

    def __init__(self, feed: Feed, owner: str, request: ReaderRequest) -> None:
        feed.check_names(request.filter)
        self._owner = owner
        self._feed = feed
        self._ring = feed.ring
        self._request = request
        self._position: StreamId | None = None
        #: The place in the last message that was read from the ring. The client's own place is
        #: further if a replay or another host was ahead of the ring.
        self._ring_place: Place | None = None
        #: The smallest lag so far, in messages and bytes. Lag is measured against it, because a
        #: client that resumes starts far behind.
        self._smallest_lag = (limits.RING_MESSAGES_MAX, limits.RING_BYTES_MAX)

    def check_lag(self) -> None:
        """Raise `StreamClosedError` if the client has fallen too far behind."""
        if self._position is None:
            return
        count = self._ring.head.number - self._position.number
        if not self._ring.can_resume_from(self._position):
            raise StreamClosedError("slow", behind=count)
        size = self._ring.bytes_after(self._position.number)
        self._smallest_lag = min(self._smallest_lag[0], count), min(self._smallest_lag[1], size)
        if (
            count - self._smallest_lag[0] > limits.BEHIND_MESSAGES_MAX
            or size - self._smallest_lag[1] > limits.BEHIND_BYTES_MAX
        ):
            raise StreamClosedError("slow", behind=count)

    async def batches(self) -> Batches:
        """Yield batches of the messages that pass the filter, indefinitely.

        Raises:
            StreamClosedError: the client is too slow.
            HttpError: the journal is currently unavailable.
        """
        passes = self._request.filter.passes
        heartbeat_due_s = time.monotonic() + HEARTBEAT_PERIOD_S
        async with aclosing(self._unfiltered()) as batches:
            async for batch in batches:
                chosen = list(filter(passes, batch))
                if time.monotonic() >= heartbeat_due_s:
                    heartbeat_due_s = time.monotonic() + HEARTBEAT_PERIOD_S
                    chosen.append(HEARTBEAT.at(batch[-1].id if batch else self._position))
                if chosen:
                    yield chosen

    async def _unfiltered(self) -> Batches:
        while (self._request.since_ms or 0) > wall_clock_ms():
            await self._ring.wait()
            yield []
        after = self._request.after
        if after is not None and self._ring.can_resume_from(after):
            self._position = after
        else:
            async with aclosing(self._join(after)) as batches:
                async for batch in batches:
                    yield batch
        while True:
            yield await self._live()

    async def _join(self, after: StreamId | None) -> Batches:
        """Yield the current state and the missed events to a client that the ring cannot resume.

        Args:
            after: the ID of the client's last message, or None for a new client.
        """
        request = self._request
        state = await self._current_state()
        head = self._ring.head
        self._position = head

        if after is not None and not _can_replay(after, head):
            after = None
            yield [message_of(Gap("event", 0, 0))]

        wants_past = after is not None or request.since_ms is not None
        if not (wants_past and request.filter.wants("event")):
            yield [message.at(head) for message in state or [HEARTBEAT]]
            return

        # The state follows an initial gap, and precedes the past events. Its ID is the start of
        # the replay, so that a client that is disconnected after it misses none of those events.
        replay = JournalReplay(self._feed, self._owner, after, request.since_ms)
        position = replay.position
        async with aclosing(replay.pages()) as pages:
            async for page in pages:
                if page and page[0].event == "gap":
                    position = page[0].id or position
                    yield [page.pop(0)]
                if state or page:
                    yield [*(message.at(position) for message in state), *page]
                state = []

        assert replay.position is not None, "a replay that is over knows its place"
        # A replay from a time has no marks for the hosts that have been quiet since.
        place = replay.position.place.merged(head.place, is_new=False)
        self._position = replay.position._replace(
            stream=head.stream, number=head.number, place=place
        )
        yield [HEARTBEAT.at(self._position)]

    async def _current_state(self) -> list[StreamMessage]:
        """Return the messages that describe the present to a client that joins."""
        messages = []
        if self._request.snapshot:
            messages.append(await self._feed.snapshot(self._request.filter))
        elif not self._feed.summary.agent:
            messages.append(self._feed.summary_message())  # it shows that the agent is down

        if self._feed.is_stale:
            messages.append(message_of(Stale()))
        return messages

    async def _live(self) -> list[StreamMessage]:
        assert self._position is not None, "the reader has joined"
        self.check_lag()
        is_caught_up = self._position.number == self._ring.head.number
        await (self._ring.wait() if is_caught_up else asyncio.sleep(0))
        self.check_lag()
        batch = []
        for message in self._ring.after(self._position.number, BATCH_MESSAGES_MAX):
            before = self._position
            assert message.id is not None, "the ring numbers its messages"
            position = message.id
            # Skip events that the replay has already delivered; it may have been ahead of the ring.
            is_replayed = (
                NO_ID != position.journal == before.journal and position.record <= before.record
            )
            if is_replayed and position.record < before.record:
                position = position._replace(record=before.record)
            is_event = message.event in JOURNALED
            is_in_step = before.place == self._ring_place
            self._ring_place = position.place
            is_repeated = is_event and (
                (is_replayed and self._feed.has_record_numbers)
                or (not is_in_step and before.place.includes_last_event_of(position.place))
            )
            if not is_in_step:
                place = before.place.merged(position.place, is_new=is_event and not is_repeated)
                position = position._replace(place=place)
            self._position = position
            if not is_repeated:
                batch.append(message if position == message.id else message.at(position))
        return batch


def _can_replay(after: StreamId, head: StreamId) -> bool:
    """Return whether this host's journal can locate the events that follow a client's last one."""
    # This host has no journal, or its ID is not known yet.
    if head.journal == NO_ID:
        return False

    # The client comes from another host. Its event number means nothing here, so it needs a time.
    if after.journal != head.journal:
        return bool(after.place.t)

    return True
