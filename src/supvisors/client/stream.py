"""The asyncio client, which yields the changes in a cluster and recovers lost messages.

ZeroMQ's descriptor is edge-triggered, so the socket is read until it is empty. Reading pauses while
`WAITING_MAX` notifications wait for the caller.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Collection, Sequence
from datetime import datetime, timedelta
from types import TracebackType
from typing import Any, Final

import zmq

from supvisors.client.event_filter import EventFilter, LastHosts, as_set
from supvisors.client.eventsocket import LOCALHOST, Curve, connected, endpoint_of, set_topic
from supvisors.client.sync_session import SyncSession
from supvisors.domain.model import filter_names
from supvisors.utils import PROCESS_STATUS_HEADER
from supvisors.wire import HEADERS, WireError
from supvisors.wire.sync.cluster import Cluster
from supvisors.wire.sync.outputs import (
    Current,
    Event,
    Gap,
    Joined,
    Lost,
    Missed,
    Notification,
    ProcessRecord,
    Stale,
    Status,
    Survived,
    Vanished,
)

#: With this many unread notifications, the stream stops reading and updating the cluster state.
WAITING_MAX: Final = 100_000
#: The number of messages to read before other tasks of the event loop can run.
BATCH: Final = 100

#: The types of the items that a stream yields.
StreamEvent = Status | Event | Lost | Survived | Vanished | Gap | Missed | Stale | Current
Since = datetime | timedelta | float


class EventStream:
    """The stream that `connect` returns.

    Entering `async with` waits until the cluster state has been received, and leaving it closes the
    socket. `async for` yields each change in order:

    - `Status`: a new status in `body`. For a process, `facts` has details such as the exit code.
    - `Event`: a process changed state on one host. It has `body`, `facts` and a unique `id`.
    - `Lost`: a process was lost with its host. It has the same attributes as `Event`.
    - `Survived`: a process that was reported as `Lost` has kept running.
    - `Vanished`: an application or a process was removed.
    - `Gap`: published messages were lost and cannot be recovered.
    - `Missed`: process events of one host were lost and cannot be recovered.
    - `Stale`, `Current`: the state may be out of date, or is up to date again.

    Each item has a `header`. Only one task may iterate at a time. Iterating raises `CursorError` if
    the cursor belongs to another cluster.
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
        self._last_hosts = LastHosts()
        self._curve = curve
        self._malformed_count = 0
        since_ms = None
        ago_ms = None
        if isinstance(since, timedelta):
            ago_ms = int(since.total_seconds() * 1000)
        elif since is not None:
            since_ms = as_posix_ms(since)
        self._session = SyncSession(
            self._set_topic, self._count_malformed, headers, cursor, since_ms, ago_ms
        )
        self._socket: zmq.Socket[bytes] | None = None
        self._context: zmq.Context[Any] | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._next_read: asyncio.Handle | None = None
        self._wakeup = asyncio.Event()

    @property
    def cluster(self) -> Cluster:
        """The current state. It may include changes that the stream has not yielded yet."""
        return self._session.cluster

    @property
    def cursor(self) -> str | None:
        """A string that you can pass to `connect` to resume after the last yielded item.

        It is None if the agent does not store past events (its journal is disabled).
        """
        return self._session.cursor

    @property
    def previous_cursor(self) -> str | None:
        """The cursor before the last yielded item. Save it if handling the item has failed."""
        return self._session.previous_cursor

    @property
    def is_stale(self) -> bool:
        """Whether `cluster` may be out of date, for example because the agent does not respond."""
        return self._session.is_stale

    @property
    def refused(self) -> int:
        """The number of malformed messages that were dropped."""
        return self._malformed_count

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
            self._last_hosts.record_all(self.cluster)
            self._warn_about_unknown_processes()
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
            if isinstance(notification, Joined):
                continue
            last_hosts: tuple[str, ...] = ()
            if isinstance(notification, Status):
                last_hosts = self._last_hosts.record(notification.body)
            if self._filter.matches(notification, last_hosts):
                return notification

    async def history(self) -> AsyncIterator[Event | Lost | Survived | Gap | Missed]:
        """Yield the past events that `since` or `cursor` requested, and then stop."""
        while self._socket is not None:
            notification = self._session.pop_notification()
            if isinstance(notification, ProcessRecord | Gap | Missed) and self._filter.matches(
                notification
            ):
                yield notification
            elif notification is None and not self._session.is_replaying:
                return
            elif notification is None:
                await self._wait()

    def _warn_about_unknown_processes(self) -> None:
        """Log each selected name that no process has. It is no error, because one may be added."""
        if not self._filter.processes or PROCESS_STATUS_HEADER not in self._filter.headers:
            return
        known = {name for process in self.cluster.processes for name in filter_names(process)}
        for name in sorted(self._filter.processes - known):
            logging.getLogger("supvisors.client").warning(
                "no process matches %r so far. Hint: 'supvisors status' lists the names", name
            )

    async def _next(self) -> Notification:
        while True:
            notification = self._session.pop_notification()
            if notification is not None:
                return notification
            await self._wait()

    async def _wait(self) -> None:
        """Wait until a notification may be available."""
        self._wakeup.clear()
        self._read()
        if not self._session.waiting:
            await self._wakeup.wait()

    def _read(self) -> None:
        """Read a batch of messages, and schedule another read if more may be waiting."""
        if self._socket is None or self._loop is None:
            return
        for _ in range(BATCH):
            if self._session.waiting >= WAITING_MAX:
                break
            try:
                frames = self._socket.recv_multipart(zmq.NOBLOCK)
            except zmq.Again:
                break
            self._session.handle(frames)
            self._wakeup.set()
        else:
            if self._next_read is None:
                self._next_read = self._loop.call_soon(self._read_again)
        self._session.wake()
        self._schedule_timer()
        if self._session.waiting:
            self._wakeup.set()

    def _read_again(self) -> None:
        self._next_read = None
        self._read()

    def _schedule_timer(self) -> None:
        """Schedule a read for the time at which a request or the check for staleness is due."""
        due_s = self._session.due_s
        if due_s is None or self._loop is None:
            return
        when_s = self._loop.time() + due_s
        if self._timer is not None:
            if self._timer.when() <= when_s:  # most messages only postpone the check
                return
            self._timer.cancel()
        self._timer = self._loop.call_at(when_s, self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        self._read()

    def _set_topic(self, option: int, topic: bytes) -> None:
        assert self._socket is not None
        set_topic(self._socket, option, topic)

    def _count_malformed(self, error: WireError) -> None:
        self._malformed_count += 1

    def _close(self) -> None:
        for handle in (self._timer, self._next_read):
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
    headers: str | Collection[str] = HEADERS,
    application: str | Collection[str] | None = None,
    process: str | Collection[str] | None = None,
    address: str | Collection[str] | None = None,
    since: Since | None = None,
    cursor: str | None = None,
    curve: Curve | None = None,
) -> EventStream:
    """Return a stream of the changes in a cluster: `async with connect(port=…) as stream`.

    Args:
        host: the host of the agent.
        port: the agent's `event_port` option.
        headers: the message types to receive. `cluster` contains only statuses of these types.
        application: yield only messages about these applications.
        process: yield only messages about these processes, given as `group:name`, `group:*`, or
            only the name of a group or a process. If `headers` includes `process`, a name that
            matches no process is logged as a warning.
        address: yield only messages about these hosts, including the status of a process that has
            stopped there or has left them.
        since: first replay the process events since this time. Pass a datetime, a Unix timestamp in
            seconds, or a timedelta that is subtracted from the agent's clock.
        cursor: first replay the process events after this saved `EventStream.cursor`.
        curve: the keys for a connection to another host.

    Raises:
        CursorError: the cursor is damaged.
        ValueError: an argument is invalid, or two arguments cannot be combined.
    """
    if not isinstance(since, Since | int | None):
        raise ValueError(
            f"since must be a datetime, a timedelta or a Unix timestamp, not {since!r}. "
            "Hint: for the last hour, pass timedelta(hours=1)"
        )
    if isinstance(headers, str):
        headers = [headers]
    unknown = sorted(set(headers) - set(HEADERS))
    if unknown:
        raise ValueError(
            f"{unknown[0]!r} is not a valid header. Hint: choose from {', '.join(HEADERS)}"
        )
    chosen = [header for header in HEADERS if header in headers]
    event_filter = EventFilter(
        frozenset(chosen), as_set(application), as_set(process), as_set(address)
    )
    return EventStream(endpoint_of(host, port), event_filter, chosen, cursor, since, curve)


def as_posix_ms(since: datetime | float) -> int:
    """Convert a datetime or a Unix timestamp in seconds to a Unix timestamp in milliseconds."""
    seconds = since.timestamp() if isinstance(since, datetime) else since
    return max(0, int(seconds * 1000))


def _descriptor(socket: zmq.Socket[bytes]) -> int:
    return int(socket.getsockopt(zmq.FD))
