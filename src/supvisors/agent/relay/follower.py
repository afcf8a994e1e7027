"""Receives a director's stream of events and statuses (its feed) while this member has clients.

If that director fails, the member switches to another. The missed events are then fetched and
published first, so clients see no gap. Events that are in no journal are skipped, and clients are
notified of that. If no director is reachable, the member follows its own feed, completed with the
last known state of the other hosts.
"""

from __future__ import annotations

import asyncio
import itertools
import secrets
import zlib
from collections.abc import Callable, Mapping, Sequence
from typing import Final

import msgspec

from supvisors.agent.relay.feed import KEEP_ALIVE_S
from supvisors.agent.relay.messages import (
    Batch,
    FeedItem,
    Follow,
    Message,
    Raised,
    RecallEvents,
    RelayCall,
    RelayedPage,
    ReplayPage,
    decode,
)
from supvisors.agent.relay.mirror import ClusterMirror
from supvisors.api.control_socket import ClusterSummary, as_json
from supvisors.bus import ResponseCallback
from supvisors.core.protocol.messages import EventHistory
from supvisors.core.protocol.outputs import EventOutput
from supvisors.core.view import ReachableDirector
from supvisors.daemon.log import Log
from supvisors.daemon.tasks import start_task
from supvisors.domain.model import SupvisorsState
from supvisors.journal import PageRead
from supvisors.wire.dialect2 import LOST_SUFFIX

#: While a response is pending: the polling interval, the retry interval and the timeout.
POLL_S: Final = 0.25
RETRY_S: Final = 2 * KEEP_ALIVE_S
TIMEOUT_S: Final = 3 * RETRY_S
#: How many tick periods a member waits for any director before it follows its own feed, and how
#: many it waits after a start for its preferred director. The preference lets clients keep their
#: journal position across a restart.
ALONE_TICKS: Final = 3.0
PREFERRED_TICKS: Final = 1.5
#: How long the feed is still followed after the last client has disconnected.
LINGER_S: Final = 30.0
#: A placeholder for the director when the member follows its own feed.
OWN: Final = ReachableDirector("", "", 0, SupvisorsState.INITIALIZATION)


class _FeedLostError(Exception):
    """Raised to stop following a host's events: it timed out, or is no longer the one to follow."""


class FeedFollower:
    """Fetches a director's events and statuses, and publishes them to this member's clients.

    It requires a running event loop.

    Args:
        address: the name of this host.
        tick_s: the interval between two heartbeats.
        mirror: decides which statuses of a feed are published.
        directors: returns the directors whose heartbeats are current.
        request: sends a JSON request to the named director, or to this agent if the name is ''.
        publish: publishes an output to the event clients.
        has_clients: returns whether any client is connected to the event port.
        wants_summary: returns whether an HTTP server is connected.
        on_change: called after each batch.
        on_alarms: receives the director's alarms.

    Attributes:
        source: the director that is followed, `OWN` for this host, or None.
        is_ready: the snapshot of that feed has been published.
        safe: the identity and last committed position of that host's journal, or None.
        summary: the director's cluster summary, while an HTTP server needs it.
        cluster_id: the ID of the cluster, or '' until a director has sent it.
    """

    def __init__(
        self,
        address: str,
        director_names: Sequence[str],
        tick_s: float,
        *,
        mirror: ClusterMirror,
        directors: Callable[[], Sequence[ReachableDirector]],
        request: Callable[[str, bytes, ResponseCallback], None],
        publish: Callable[[EventOutput], None],
        has_clients: Callable[[], bool],
        wants_summary: Callable[[], bool],
        on_change: Callable[[], None],
        on_alarms: Callable[[Raised], None] = lambda _raised: None,
        log: Log,
    ) -> None:
        self._address = address
        self._tick_s = max(tick_s, 1.0)  # fast ticks do not speed up connecting to a director
        self._directors = directors
        self._request = request
        self._publish = publish
        self._has_clients = has_clients
        self._wants_summary = wants_summary
        self._on_change = on_change
        self._on_alarms = on_alarms
        self._log = log

        # A hash of the member's name spreads the members over the directors.
        first = zlib.crc32(address.encode()) % len(director_names)
        self._preference = [*director_names[first:], *director_names[:first]]

        self._loop = asyncio.get_running_loop()
        self._began_s = self._loop.time()
        self._director_seen_s = self._began_s
        self._last_needed_s = self._began_s
        self._mirror = mirror
        self._needed = asyncio.Event()
        self.source: ReachableDirector | None = None
        self.is_ready = False
        self.safe: tuple[str, int] | None = None
        self.summary: ClusterSummary | None = None
        self.cluster_id = ""
        self._batch_s = self._began_s
        self._task = start_task(self._run())

    def want(self) -> None:
        """Start fetching the cluster's events and statuses, because a client has connected."""
        self._needed.set()

    @property
    def is_following(self) -> bool:
        """Whether this host is fetching the cluster's events, or is choosing their source."""
        return self._needed.is_set()

    @property
    def is_current(self) -> bool:
        """Whether the published statuses are those of a director that is still responding."""
        is_recent = self._loop.time() < self._batch_s + RETRY_S
        return self.is_ready and self.source is not OWN and is_recent

    def director(self) -> ReachableDirector | None:
        """Return the director to send requests to, preferring the one that is followed.

        Returns None if no director is reachable.
        """
        reachable = self._directors()
        for name in (
            each.name for each in reachable if each.name not in self._preference
        ):  # promoted
            place = zlib.crc32(f"{self._address} {name}".encode()) % (len(self._preference) + 1)
            self._preference.insert(place, name)
        followed = self.source.incarnation if self.source is not None else None

        def sort_key(each: ReachableDirector) -> tuple[bool, bool, bool, int]:
            is_other = each.incarnation != followed
            has_no_master = each.state is SupvisorsState.INITIALIZATION
            return each.is_starting, is_other, has_no_master, self._preference.index(each.name)

        return min(reachable, key=sort_key, default=None)

    def read(
        self,
        response: Callable[[PageRead | None], None],
        _count: int,
        *,
        after: tuple[str, int] | None = None,
        since_ms: int = 0,
    ) -> None:
        """Request a page of events from the followed host's journal, and pass it to `response`.

        If no page arrives, `response` is not called, and the client has to retry.
        """
        source = self.source

        def on_response(data: bytes) -> None:
            page = decode(data, RelayedPage)
            if self.source is source:  # else the page may lack what was published meanwhile
                records = bytes(page.records).strip()[1:-1]
                found = (page.safe, (records,) if records else (), page.next, page.gone, page.boots)
                response(PageRead(page.identity, *found) if page.identity is not None else None)

        # This host's own journal lacks the events of other hosts, which the client would give up.
        is_elsewhere = source is OWN and after and self.safe and after[0] != self.safe[0]
        if source is not None and not is_elsewhere:
            self._request(source.name, as_json(ReplayPage(after, since_ms)), on_response)

    def close(self) -> None:
        """Stop fetching events and statuses."""
        self._task.cancel()

    # --- choosing and following a feed -----------------------------------------------------

    async def _run(self) -> None:
        while True:
            await self._needed.wait()
            self._last_needed_s = self._loop.time()
            self._director_seen_s = self._last_needed_s
            had_subscribers = False  # new clients replay earlier events themselves

            while self._is_needed():
                source = await self._choose()
                self.source = source
                try:
                    await self._follow(source, catches_up=had_subscribers)
                except (_FeedLostError, ValueError) as why:
                    facts = [("director", source.name or None), ("why", why)]
                    self._log.write("info", "event feed ended", facts)

                had_subscribers = had_subscribers or self.is_ready
                self.source = None
                self.is_ready = False
                self._deprioritize(source)
                await asyncio.sleep(0 if self._directors() or source is OWN else POLL_S)

            self._needed.clear()
            self.summary = None

    def _deprioritize(self, source: ReachableDirector) -> None:
        """Make a director the last choice if it sends heartbeats but does not respond."""
        is_reachable = any(each.incarnation == source.incarnation for each in self._directors())
        if is_reachable and self._is_needed():
            self._preference.sort(key=lambda name: name == source.name)

    def _is_needed(self) -> bool:
        if self._has_clients():
            self._last_needed_s = self._loop.time()
        return self._loop.time() < self._last_needed_s + LINGER_S

    async def _choose(self) -> ReachableDirector:
        while True:
            now = self._loop.time()
            best = self.director()
            is_settled = now >= self._began_s + PREFERRED_TICKS * self._tick_s
            if best is not None and (is_settled or best.name == self._preference[0]):
                return best
            if best is None and now >= self._director_seen_s + ALONE_TICKS * self._tick_s:
                return OWN
            await asyncio.sleep(POLL_S / 5)

    async def _follow(self, source: ReachableDirector, *, catches_up: bool) -> None:
        session = secrets.token_hex(8)
        for number in itertools.count():
            request = Follow(session, number, self._wants_summary())
            batch = await self._call(source, request, Batch)

            if batch.incarnations is not None:
                await self._catch_up(source, batch.incarnations, catches_up or self.is_ready)
                self.is_ready = False
                self._mirror.begin_snapshot(is_partial=batch.is_partial, is_own=source is OWN)

            for item in decode(batch.items, list[FeedItem]):
                self._publish_item(item)
            for output in self._mirror.end_batch(
                ends_snapshot=batch.ends_snapshot, is_partial=batch.is_partial
            ):
                self._publish(output)
            if batch.ends_snapshot:
                self.is_ready = True
                catches_up = True

            # A position covers all earlier events, so it is omitted while some are still queued.
            self.safe = batch.journal or self.safe
            self.cluster_id = batch.cluster_id or self.cluster_id
            self._batch_s = self._loop.time()
            self.summary = None if source is OWN else batch.summary or self.summary
            self._on_alarms(None if source is OWN else batch.alarms)
            self._on_change()

    def _publish_item(self, item: FeedItem) -> None:
        for output in self._mirror.apply(item):
            self._publish(output)

    async def _catch_up(
        self,
        source: ReachableDirector,
        incarnations: Mapping[str, Sequence[tuple[str, int]]],
        recalls: bool,
    ) -> None:
        """Fetch and publish the events that were missed while switching to the host `source`."""
        known = self._mirror.marks.incarnations()
        for address, feed_runs in incarnations.items():
            published_runs = dict(known.get(address, ()))
            # Skip the runs of supervisord that precede the latest one that both feeds know.
            since = next(
                (i for i, (boot, _) in enumerate(feed_runs) if boot in published_runs), None
            )
            for boot, last in reversed(feed_runs[: None if since is None else since + 1]):
                if recalls and (published_runs or address.endswith(LOST_SUFFIX)):
                    await self._recall(source, address, boot, published_runs.get(boot, 0), last)
                self._publish_item(FeedItem(source=(address, boot, last)))

    async def _recall(
        self, source: ReachableDirector, address: str, boot: str, after: int, last: int
    ) -> None:
        while after < last:
            history = await self._call(source, RecallEvents(address, boot, after), EventHistory)
            events = [event for event in history.events if after < event.number <= last]
            for event in events:
                origin = address, boot, event.number
                self._publish_item(FeedItem(event=event.body, source=origin, facts=event.facts))
            after = events[-1].number if events else last

    async def _call(
        self, source: ReachableDirector, request: RelayCall, kind: type[Message]
    ) -> Message:
        """Send a request, repeating it if necessary, and return the decoded response.

        Raises:
            _FeedLostError: the request timed out, or this feed should no longer be followed.
            ValueError: the response cannot be decoded.
        """
        response: asyncio.Future[bytes] = self._loop.create_future()

        def on_response(data: bytes) -> None:
            if not response.done():
                response.set_result(data)

        for attempt in range(round(TIMEOUT_S / POLL_S)):
            self._check_source(source)
            if attempt % round(RETRY_S / POLL_S) == 0:
                self._request(source.name, msgspec.json.encode(request), on_response)
            await asyncio.wait([response], timeout=POLL_S)
            if response.done():
                return decode(response.result(), kind)
        raise _FeedLostError("the director does not respond")

    def _check_source(self, source: ReachableDirector) -> None:
        reachable = self._directors()
        if reachable:
            self._director_seen_s = self._loop.time()
        if not self._is_needed():
            raise _FeedLostError("no event clients are connected")
        if source is OWN and reachable:
            raise _FeedLostError("a director is reachable again")
        if source is not OWN and all(each.incarnation != source.incarnation for each in reachable):
            raise _FeedLostError("the director's heartbeats stopped")
