"""Follows the feed of one director while this member has clients, and changes to another one.

Invariants: between two feeds the missed events are recalled and told first, so clients see no gap.
What no journal has is passed over, which clients are told. Without a director the feed is this
host's own, which the mirror completes with the last known state.
"""

from __future__ import annotations

import asyncio
import itertools
import secrets
import zlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from supvisors.agent.relay.checkpoints import Checkpoints
from supvisors.agent.relay.feed import KEEP_ALIVE_S
from supvisors.agent.relay.messages import (
    Batch,
    FeedItem,
    Follow,
    Message,
    RecallEvents,
    RelayCall,
    RelayedPage,
    ReplayPage,
    decode,
)
from supvisors.agent.relay.mirror import ClusterMirror
from supvisors.api.control_socket import ClusterSummary, as_json
from supvisors.bus import Answered
from supvisors.core.messages import Past
from supvisors.core.outputs import EventOutput
from supvisors.core.view import ReachableDirector
from supvisors.journal import PageRead
from supvisors.model import SupvisorsState
from supvisors.system.clock import wall_clock_ms
from supvisors.system.log import Log
from supvisors.system.tasks import start_task

#: How often a director that does not answer is looked at; when it is asked again, and given up.
LOOK_S: Final = 0.25
AGAIN_S: Final = 2 * KEEP_ALIVE_S
TIMEOUT_S: Final = 3 * AGAIN_S
#: How long a member waits for any director before it shows its own host, in tick periods; and for
#: the one that is its own by name, so that its clients keep their journal over a restart.
ALONE_TICKS: Final = 3.0
PREFERRED_TICKS: Final = 1.5
#: How long the feed is followed after the last client has gone.
LINGER_S: Final = 30.0
#: In the place of a director: this host.
OWN: Final = ReachableDirector("", "", 0, SupvisorsState.INITIALIZATION)


@dataclass(frozen=True, slots=True)
class RelayHost:
    """The parts of the agent that a follower uses.

    Attributes:
        directors: returns those that are heard in time.
        request: brings JSON to a director by its name, or to this agent itself by ''.
        tell: publishes.
        has_clients: tells whether anybody listens on the event port.
        wants_summary: tells whether a door is there.
        changed: is called after each batch, and when the feed is another one.
    """

    directors: Callable[[], Sequence[ReachableDirector]]
    request: Callable[[str, bytes, Answered], None]
    tell: Callable[[EventOutput], None]
    has_clients: Callable[[], bool]
    wants_summary: Callable[[], bool]
    changed: Callable[[], None]


class _FeedLostError(Exception):
    """The feed that is followed does not answer, or there is a better one."""


class FeedFollower:
    """The source of all that a member publishes. Made inside the running loop.

    Args:
        names: of this address, and of all directors.
        tick_s: time between two beats.
        checkpoints: in the journals that were followed.
        mirror: decides which statuses of a feed are published.

    Attributes:
        source: the director that is followed, `OWN` for this host, None for none.
        is_ready: the published statuses are those of that feed.
        safe: its journal and position, as `Journal.safe`; None where it has none.
        board: the director's, while a door wants it.
    """

    def __init__(
        self,
        names: tuple[str, Sequence[str]],
        tick_s: float,
        host: RelayHost,
        checkpoints: Checkpoints,
        mirror: ClusterMirror,
        log: Log,
    ) -> None:
        self._checkpoints = checkpoints
        self._host = host
        self._tick_s = tick_s
        self._log = log
        own, directors = names
        self._own = own
        first = zlib.crc32(own.encode()) % len(directors)  # members spread over the directors
        self._order = [*directors[first:], *directors[:first]]
        self._loop = asyncio.get_running_loop()
        self._began_s = self._heard_s = self._wanted_s = self._loop.time()
        self._mirror = mirror
        self._wanted = asyncio.Event()
        self.source: ReachableDirector | None = None
        self.is_ready = False
        self.safe: tuple[str, int] | None = None
        self.board: ClusterSummary | None = None
        self._task = start_task(self._run())

    def want(self) -> None:
        """Follow a feed: a client is there."""
        self._wanted.set()

    @property
    def is_following(self) -> bool:
        """Whether a feed is followed or being chosen."""
        return self._wanted.is_set()

    def director(self) -> ReachableDirector | None:
        """Return the director to ask now: the one that is followed, else the best one heard."""
        heard = self._host.directors()
        for name in (each.name for each in heard if each.name not in self._order):  # promoted
            place = zlib.crc32(f"{self._own} {name}".encode()) % (len(self._order) + 1)
            self._order.insert(place, name)
        followed = self.source.incarnation if self.source is not None else None

        def rank(each: ReachableDirector) -> tuple[bool, bool, bool, int]:
            is_other = each.incarnation != followed
            has_no_master = each.state is SupvisorsState.INITIALIZATION
            return each.is_starting, is_other, has_no_master, self._order.index(each.name)

        return min(heard, key=rank, default=None)

    def read(
        self,
        answer: Callable[[PageRead | None], None],
        _count: int,
        *,
        after: tuple[str, int] | None = None,
        since_ms: int = 0,
    ) -> None:
        """Read a page of the journal behind the feed; a client without an answer asks again."""
        source = self.source

        def take(data: bytes) -> None:
            page = decode(data, RelayedPage)
            if self.source is source:  # else the page may lack what was published meanwhile
                records = bytes(page.records).strip()[1:-1]
                found = (page.safe, (records,) if records else (), page.next, page.gone)
                answer(PageRead(page.identity, *found) if page.identity is not None else None)

        if source is not None:
            since_ms = since_ms if after is None else self._date_ms(source, *after)
            self._host.request(source.name, as_json(ReplayPage(after, since_ms)), take)

    def _date_ms(self, source: ReachableDirector, journal: str, seq: int) -> int:
        """Return from when a cursor of another journal goes on at a source; 0 if unknown."""
        now_ms = wall_clock_ms()
        age_ms = self._checkpoints.age_ms(journal, seq, now_ms)
        there = (each.sent_ms for each in self._host.directors() if each.name == source.name)
        return 0 if age_ms is None else max(0, next(there, now_ms) - age_ms)

    def close(self) -> None:
        """Follow no more."""
        self._task.cancel()

    # --- one feed after the other ----------------------------------------------------------

    async def _run(self) -> None:
        while True:
            await self._wanted.wait()
            self._wanted_s = self._heard_s = self._loop.time()
            has_listeners = False  # what happened before they came is theirs to replay
            while self._is_wanted():
                source = self.source = await self._choose()
                try:
                    await self._follow(source, catches_up=has_listeners)
                except (_FeedLostError, ValueError) as why:
                    facts = [("director", source.name or None), ("why", why)]
                    self._log.write("info", "event feed ended", facts)
                has_listeners = has_listeners or self.is_ready
                self.source = None
                self.is_ready = False
                self._turn_from(source)
                await asyncio.sleep(0 if self._host.directors() or source is OWN else LOOK_S)
            self._wanted.clear()
            self.board = None

    def _turn_from(self, source: ReachableDirector) -> None:
        """Let a director that beats and does not answer be the last choice."""
        heartbeats = any(each.incarnation == source.incarnation for each in self._host.directors())
        if heartbeats and self._is_wanted():
            self._order.sort(key=lambda name: name == source.name)

    def _is_wanted(self) -> bool:
        if self._host.has_clients():
            self._wanted_s = self._loop.time()
        return self._loop.time() < self._wanted_s + LINGER_S

    async def _choose(self) -> ReachableDirector:
        while True:
            now = self._loop.time()
            best = self.director()
            is_settled = now >= self._began_s + PREFERRED_TICKS * self._tick_s
            if best is not None and (is_settled or best.name == self._order[0]):
                return best
            if best is None and now >= self._heard_s + ALONE_TICKS * self._tick_s:
                return OWN
            await asyncio.sleep(LOOK_S / 5)

    async def _follow(self, source: ReachableDirector, *, catches_up: bool) -> None:
        session = secrets.token_hex(8)
        for number in itertools.count():
            asked = Follow(session, number, self._host.wants_summary())
            batch = await self._ask(source, asked, Batch)
            if batch.lives is not None:
                await self._catch_up(source, batch.lives, catches_up or self.is_ready)
                self.is_ready = False
                self._mirror.begin_snapshot(is_partial=batch.is_partial, is_own=source is OWN)
            for item in decode(batch.items, list[FeedItem]):
                self._tell(item)
            for output in self._mirror.end_batch(
                ends_snapshot=batch.ends_snapshot, is_partial=batch.is_partial
            ):
                self._host.tell(output)
            if batch.ends_snapshot:
                self.is_ready = True
                catches_up = True
            # a position stands for all events before it, so it waits while some are under way
            self.safe = batch.journal or self.safe
            if batch.journal is not None:  # our own journal brings nothing new of other hosts
                at_ms = self._checkpoints.last_ms if source is OWN else wall_clock_ms()
                self._checkpoints.take(*batch.journal, at_ms)
            self.board = None if source is OWN else batch.board or self.board
            self._host.changed()

    def _tell(self, item: FeedItem) -> None:
        for output in self._mirror.take(item):
            self._host.tell(output)

    async def _catch_up(
        self,
        source: ReachableDirector,
        lives: Mapping[str, Sequence[tuple[str, int]]],
        recalls: bool,
    ) -> None:
        """Tell the events between the last feed and this one."""
        known = self._mirror.marks.lives()
        for address, theirs in lives.items():
            ours = dict(known.get(address, ()))
            # lives before the latest one that both know are over for our clients
            since = next((i for i, (boot, _) in enumerate(theirs) if boot in ours), None)
            for boot, last in reversed(theirs[: None if since is None else since + 1]):
                if recalls and ours:
                    await self._recall(source, address, boot, ours.get(boot, 0), last)
                self._tell(FeedItem(source=(address, boot, last)))

    async def _recall(
        self, source: ReachableDirector, address: str, boot: str, after: int, last: int
    ) -> None:
        while after < last:
            past = await self._ask(source, RecallEvents(address, boot, after), Past)
            events = [event for event in past.events if after < event.number <= last]
            for event in events:
                origin = address, boot, event.number
                self._tell(FeedItem(event=event.body, source=origin, facts=event.facts))
            after = events[-1].number if events else last

    async def _ask(
        self, source: ReachableDirector, asked: RelayCall, kind: type[Message]
    ) -> Message:
        """Return the answer to a request, which may be made several times.

        Raises:
            _FeedLostError: this feed is not to be followed any more.
            ValueError: the answer cannot be read.
        """
        answer: asyncio.Future[bytes] = self._loop.create_future()

        def take(data: bytes) -> None:
            if not answer.done():
                answer.set_result(data)

        for look in range(round(TIMEOUT_S / LOOK_S)):
            self._check(source)
            if look % round(AGAIN_S / LOOK_S) == 0:
                self._host.request(source.name, msgspec.json.encode(asked), take)
            await asyncio.wait([answer], timeout=LOOK_S)
            if answer.done():
                return decode(answer.result(), kind)
        raise _FeedLostError("the director does not respond")

    def _check(self, source: ReachableDirector) -> None:
        heard = self._host.directors()
        if heard:
            self._heard_s = self._loop.time()
        if not self._is_wanted():
            raise _FeedLostError("no event clients are connected")
        if source is OWN and heard:
            raise _FeedLostError("a director is reachable again")
        if source is not OWN and all(each.incarnation != source.incarnation for each in heard):
            raise _FeedLostError("the director's heartbeats stopped")
