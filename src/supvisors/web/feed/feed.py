"""Maintains a copy of the cluster state and a ring buffer of its changes.

The state always corresponds to the head of the ring buffer. The event port is only read while the
control socket is connected, because any local user could bind that port while the agent is down.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
import time
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Final

import msgspec
import zmq

from supvisors.api.control_socket import UNAVAILABLE, ClusterSummary, SummaryUpdate, as_json
from supvisors.client.event_filter import LastHosts
from supvisors.config.mistyped_filters import unknown_names
from supvisors.daemon.clock import wall_clock_ms
from supvisors.daemon.log import Log
from supvisors.domain.model import Body
from supvisors.web import limits
from supvisors.web.agent_link import NO_AGENT
from supvisors.web.feed.event_link import EventLink
from supvisors.web.feed.messages import (
    NO_ID,
    StreamId,
    StreamMessage,
    Subject,
    message_of,
    raw_body,
    subject_of,
)
from supvisors.web.feed.ring import MessageRing
from supvisors.web.feed.selection import StreamFilter
from supvisors.web.problems import HttpError
from supvisors.wire import HEADERS
from supvisors.wire.sync.outputs import Joined, Missed, Notification, ProcessRecord, Status
from supvisors.wire.sync.synchroniser import Synchroniser

#: The agent sends a heartbeat every second. After this much silence, it is considered down.
SILENCE_S: Final = 3.0


class Feed:
    """Keeps the HTTP server's copy of the cluster state current, from the agent's events.

    Args:
        observe: called with each new status and summary, after the state is updated.

    Attributes:
        counts: the number of messages so far, by type.
        is_joined: whether `cluster` is synchronised with the currently connected agent.
        has_record_numbers: whether events come with their journal record. On a member, they do not.
    """

    def __init__(self, log: Log, observe: Callable[[Body | ClusterSummary], None]) -> None:
        self._log = log
        self._observe = observe
        self._context = zmq.Context()
        self._synchroniser = Synchroniser(secrets.token_hex(8))
        self._link = EventLink(self._context, self._synchroniser, log, limits.EVENT_QUEUE_BYTES_MAX)
        self._port: int | None = None
        self._last_hosts = LastHosts()
        self._replays = defaultdict[str, asyncio.Semaphore](
            lambda: asyncio.Semaphore(limits.REPLAYS_MAX)
        )
        self._snapshots = asyncio.Lock()
        self._snapshot_due_s = 0.0
        self.ring = MessageRing()
        self.cluster = self._synchroniser.cluster
        self.summary = ClusterSummary()
        self.ips: dict[str, str] = {}
        self.counts: Counter[str] = Counter()
        self.is_joined = False
        self.has_record_numbers = True

    async def run(self) -> None:
        """Read the event port until the task is cancelled."""
        try:
            while True:
                self._handle_notifications(await self._link.read())
        finally:
            self._link.close()

    def close(self) -> None:
        """Destroy the ZeroMQ context."""
        self._context.destroy(linger=0)

    def handle_summary(self, update: SummaryUpdate | None) -> None:
        """Handle a cluster summary, or None when the control socket is disconnected."""
        if update is None:
            while (notifications := self._link.read_now()) is not None:
                self._handle_notifications(notifications)
            self._link.close()
            self._port = None
            self.is_joined = False
        elif self._port is None and update.event_port is not None:
            self._port = update.event_port
            self._link.connect(self._port)
        self.ips = self.ips if update is None else update.ips
        self._update_summary(self.summary if update is None else update.summary)

    def tick(self) -> None:
        """Detect a silent agent, and wake the readers so that they can check their timers."""
        if self._port is None:  # without a socket, the link does not run the timer
            for stale in self._synchroniser.check_stale(time.monotonic()):
                self._append(message_of(stale))
        self._update_summary(self.summary)
        self.ring.wake()

    @property
    def is_stale(self) -> bool:
        """Whether `cluster` may be out of date: true from a `stale` message until `current`."""
        return self._synchroniser.is_stale

    def check_cluster(self, after: StreamId | None) -> None:
        """Raise `HttpError` if a message ID comes from another cluster."""
        own = self._synchroniser.cursor if after is not None else None
        if (
            after is None
            or own is None
            or not own.cluster
            or after.place.cluster in ("", own.cluster)
        ):
            return
        runs = ((address, boot, 0) for address, known in own.high.items() for boot, _ in known)
        if not any(map(after.place.includes, runs)):
            text = f"the message id '{after}' belongs to another cluster. Hint: omit the id"
            raise HttpError("BAD_REQUEST", text)

    def check_names(self, selected: StreamFilter) -> None:
        """Raise `HttpError` if a filter has a mistyped name, which would never match."""
        filters = {
            "application": selected.applications,
            "process": selected.processes,
            "address": selected.addresses,
        }
        for each in unknown_names(filters, self.cluster.processes, self.cluster.addresses):
            if each.is_mistyped:
                hint = f"repeat '{each.option}' for each name, without quotes"
                raise HttpError("BAD_REQUEST", f"{each.text} Hint: {hint}")

    def check_joined(self) -> None:
        """Raise `HttpError` while the cluster state is stale."""
        if not self.is_joined:
            raise HttpError(UNAVAILABLE, NO_AGENT)

    def summary_message(self) -> StreamMessage:
        """Return the cluster summary as a message for event stream clients.

        While the agent is down, the message bypasses the clients' filters, so that all learn of it.
        """
        data = as_json({"t": wall_clock_ms(), **msgspec.structs.asdict(self.summary)})
        return StreamMessage("summary", data, Subject("summary") if self.summary.agent else None)

    async def snapshot(self, stream_filter: StreamFilter) -> StreamMessage:
        """Return the current statuses. Snapshots are throttled to half of the CPU time."""
        async with self._snapshots:
            await asyncio.sleep(self._snapshot_due_s - time.monotonic())
            began_s = time.thread_time()
            data = self._statuses(stream_filter)
            self._snapshot_due_s = time.monotonic() + time.thread_time() - began_s
            return StreamMessage("snapshot", data)

    @contextlib.asynccontextmanager
    async def replay_link(self, synchroniser: Synchroniser, owner: str) -> AsyncIterator[EventLink]:
        """Yield a new connection to the event port, for reading past events from the journal.

        Raises:
            HttpError: the agent is unavailable, or the caller `owner` has too many replays running.
        """
        try:
            async with asyncio.timeout(limits.REPLAY_WAIT_S):
                await self._replays[owner].acquire()
        except TimeoutError:
            text = (
                f"{owner} already has {limits.REPLAYS_MAX} requests reading the event journal, "
                "which is the limit. Hint: try again later"
            )
            raise HttpError(UNAVAILABLE, text) from None
        try:
            self.check_joined()
            assert self._port is not None, "a joined feed has its port"
            link = EventLink(self._context, synchroniser, self._log, limits.REPLAY_QUEUE_BYTES_MAX)
            with contextlib.closing(link):
                link.connect(self._port)
                yield link
        finally:
            self._replays[owner].release()

    def _statuses(self, stream_filter: StreamFilter) -> bytes:
        found: dict[str, list[object]] = {name: [] for name in HEADERS if name != "event"}
        for body, facts in self.cluster.statuses():
            subject = subject_of(body)
            if stream_filter.matches(subject):
                raw = raw_body(body)
                found[subject.header].append(
                    {"body": raw, "facts": facts} if subject.header == "process" else raw
                )
        return as_json(
            {
                "t": wall_clock_ms(),
                **found,
                "supvisors": next(iter(found["supvisors"]), None),
                "summary": self.summary,
            }
        )

    def _handle_notifications(self, notifications: Sequence[Notification]) -> None:
        journal = (self._synchroniser.position or (NO_ID,))[0]
        for each in notifications:
            if isinstance(each, ProcessRecord):
                self._advance_past(each, journal)
            elif isinstance(each, Missed):
                self._skip_to((each.address, each.boot, each.last))

            if isinstance(each, Joined):
                self._last_hosts.record_all(self.cluster)
            elif isinstance(each, Status):
                self._append(message_of(each, self._last_hosts.record(each.body)))
                self._observe(each.body)
            else:
                self._append(message_of(each))
        self.ring.advance_journal(journal, self._synchroniser.delivered)
        for source in self._synchroniser.pop_advanced_sources():
            self._skip_to(source)
        place = self._synchroniser.place
        if place is not None and place.cluster != self.ring.head.place.cluster:
            self.ring.advance_place(self.ring.head.place._replace(cluster=place.cluster))
        if not self.summary.agent:
            self.is_joined = self._synchroniser.is_current
            self._update_summary(self.summary)

    def _advance_past(self, event: ProcessRecord, journal: str) -> None:
        self.has_record_numbers = event.record is not None
        if event.record is not None and journal != NO_ID:
            self.ring.advance_journal(journal, event.record)
        self.ring.advance_place(self.ring.head.place.after(event.id, event.t))

    def _skip_to(self, source: tuple[str, str, int]) -> None:
        """Include events that no message has carried in the IDs of the following messages."""
        place = self.ring.head.place
        self.ring.advance_place(place.after(source, place.t or wall_clock_ms()))

    def _update_summary(self, summary: ClusterSummary) -> None:
        is_responding = self.is_joined and time.monotonic() < self._link.received_s + SILENCE_S
        before = self.summary
        self.summary = msgspec.structs.replace(summary, agent=is_responding)
        if self.summary != before:
            message = self.summary_message()
            self._append(message if before.agent else message._replace(subject=None))
            self._observe(self.summary)

    def _append(self, message: StreamMessage) -> None:
        self.counts[message.event] += 1
        self.ring.append(message)
