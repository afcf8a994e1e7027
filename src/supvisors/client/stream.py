"""The asyncio client: everything that happens, as a stream without holes.

Must not touch: how holes are mended (`sync_session.py`).
Invariants: one XSUB socket, read when the loop finds its descriptor readable and then until
    it is empty, since that descriptor tells of a change only. Reading pauses once `WAITING_MAX`
    notifications wait for the caller.
Tests: tests/client/test_stream.py.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Collection, Sequence
from datetime import datetime, timedelta
from types import TracebackType
from typing import Any, Final

import zmq

from supvisors.client.event_filter import EventFilter, as_set
from supvisors.client.eventsocket import LOCALHOST, Curve, connected, endpoint_of, set_topic
from supvisors.client.sync_session import SyncSession
from supvisors.wire import HEADERS, WireError
from supvisors.wire.sync.cluster import Cluster
from supvisors.wire.sync.outputs import Event, Gap, Joined, Missed, Notification, Status, Vanished

#: Notifications that wait for the reader; then the socket waits too, and the state with it.
WAITING_MAX: Final = 100_000
#: Messages that are taken at once before the loop may do something else.
BATCH: Final = 100

#: What a stream tells.
StreamEvent = Status | Event | Vanished | Gap | Missed
Since = datetime | timedelta | float


class EventStream:
    """What `connect` gives.

    `async with` enters when the state is known, and leaves with the socket closed. `async for`
    then gives every change in order:

    - `Status`: something has a new status (`body`, and of a process `facts`);
    - `Event`: a process changed state on one address (`body`, `facts`, and `id`, which is its own);
    - `Vanished`: an application or a process exists no longer;
    - `Gap`: messages were published, did not come and cannot be had again;
    - `Missed`: process events of an address happened, and nobody will tell them any more.

    Each has a `header`. One task iterates at a time.
    """

    def __init__(
        self,
        endpoint: str,
        event_filter: EventFilter,
        headers: Sequence[str],
        cursor: str | None,
        since: Since | None,
        curve: Curve | None,
    ) -> None:
        self._endpoint = endpoint
        self._filter = event_filter
        self._curve = curve
        self._refused = 0
        since_ms = ago_ms = None
        if isinstance(since, timedelta):
            ago_ms = int(since.total_seconds() * 1000)
        elif since is not None:
            since_ms = as_posix_ms(since)
        self._session = SyncSession(self._set, self._refuse, headers, cursor, since_ms, ago_ms)
        self._socket: zmq.Socket[bytes] | None = None
        self._context: zmq.Context[Any] | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._again: asyncio.Handle | None = None
        self._news = asyncio.Event()

    @property
    def cluster(self) -> Cluster:
        """The present state. It is ahead of what was not iterated over yet."""
        return self._session.cluster

    @property
    def cursor(self) -> str | None:
        """What to save: a text to go on with after the last one that was given.

        None where the publisher keeps no journal.
        """
        return self._session.cursor

    @property
    def refused(self) -> int:
        """How many messages were no messages of the protocol."""
        return self._refused

    async def __aenter__(self) -> EventStream:
        self._loop = asyncio.get_running_loop()
        self._context = zmq.Context()
        try:
            self._socket = connected(self._context, self._endpoint, self._curve, zmq.XSUB)
            self._loop.add_reader(_descriptor(self._socket), self._read)
            self._session.start()
            self._read()
            while not isinstance(await self._next(), Joined):
                pass
        except BaseException:
            self._close()
            raise
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._close()

    def __aiter__(self) -> AsyncIterator[StreamEvent]:
        return self

    async def __anext__(self) -> StreamEvent:
        if self._socket is None:
            raise StopAsyncIteration
        while True:
            notification = await self._next()
            if not isinstance(notification, Joined) and self._filter.takes(notification):
                return notification

    async def history(self) -> AsyncIterator[Event | Gap | Missed]:
        """What was asked for with `since` or `cursor`, and no more: it ends where now begins."""
        while self._socket is not None:
            notification = self._session.hand_out()
            if isinstance(notification, Event | Gap | Missed) and self._filter.takes(notification):
                yield notification
            elif notification is None and not self._session.is_replaying:
                return
            elif notification is None:
                await self._wait()

    async def _next(self) -> Notification:
        while True:
            notification = self._session.hand_out()
            if notification is not None:
                return notification
            await self._wait()

    async def _wait(self) -> None:
        """Return when something may be there to be handed out."""
        self._news.clear()
        self._read()
        if not self._session.waiting:
            await self._news.wait()

    def _read(self) -> None:
        """Take what is there; come again when that is not all."""
        if self._socket is None or self._loop is None:
            return
        for _ in range(BATCH):
            if self._session.waiting >= WAITING_MAX:
                break
            try:
                frames = self._socket.recv_multipart(zmq.NOBLOCK)
            except zmq.Again:
                break
            self._session.take(frames)
            self._news.set()
        else:
            if self._again is None:
                self._again = self._loop.call_soon(self._read_again)
        self._session.look()
        self._arm()
        if self._session.waiting:
            self._news.set()

    def _read_again(self) -> None:
        self._again = None
        self._read()

    def _arm(self) -> None:
        """Have the loop call again when the session is due."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        due_s = self._session.due_s
        if due_s is not None and self._loop is not None:
            self._timer = self._loop.call_later(due_s, self._read)

    def _set(self, option: int, topic: bytes) -> None:
        assert self._socket is not None
        set_topic(self._socket, option, topic)

    def _refuse(self, error: WireError) -> None:
        self._refused += 1

    def _close(self) -> None:
        for handle in (self._timer, self._again):
            if handle is not None:
                handle.cancel()
        if self._socket is not None and self._loop is not None:
            self._loop.remove_reader(_descriptor(self._socket))
            self._socket.close()
            self._socket = None
        if self._context is not None:
            self._context.term()
            self._context = None


def connect(
    host: str = LOCALHOST,
    port: int = 65002,
    *,
    headers: Collection[str] = HEADERS,
    application: str | Collection[str] | None = None,
    process: str | Collection[str] | None = None,
    address: str | Collection[str] | None = None,
    since: Since | None = None,
    cursor: str | None = None,
    curve: Curve | None = None,
) -> EventStream:
    """A stream of everything that happens: `async with connect(port=…) as stream`.

    Args:
        host: where Supvisors publishes.
        port: the option `event_port` there.
        headers: which ones of the five to hear of. `cluster` has their statuses only.
        application: only what is about these applications.
        process: only what is about these processes, `group:name` or `group:*`.
        address: only what is about these addresses.
        since: begin with the process events since then: a date, POSIX seconds, or how long ago by
            the clock of `host`.
        cursor: begin with the process events since `cursor` was this text.
        curve: the keys, where `host` is another one.

    Raises:
        ValueError: an argument is none of these, or they contradict each other.
    """
    unknown = sorted(set(headers) - set(HEADERS))
    if unknown:
        raise ValueError(f"{unknown[0]!r} is not a header; write some of {', '.join(HEADERS)}")
    chosen = [header for header in HEADERS if header in headers]
    event_filter = EventFilter(
        frozenset(chosen), as_set(application), as_set(process), as_set(address)
    )
    return EventStream(endpoint_of(host, port), event_filter, chosen, cursor, since, curve)


def as_posix_ms(since: datetime | float) -> int:
    """The wall time that is meant by a date or by POSIX seconds, in ms."""
    seconds = since.timestamp() if isinstance(since, datetime) else since
    return max(0, int(seconds * 1000))


def _descriptor(socket: zmq.Socket[bytes]) -> int:
    return int(socket.getsockopt(zmq.FD))
