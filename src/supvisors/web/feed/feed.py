"""The door's mirror of the site, and the ring of its changes.

Invariants: the mirror is what the ring adds up to. The event port is heard only while the agent is
at the desk. Any local user may take the port of an agent that is down.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
import time
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable
from typing import Final

import msgspec
import zmq

from supvisors.api.control_socket import UNAVAILABLE, ClusterSummary, SummaryUpdate, as_json
from supvisors.model import Body
from supvisors.system.log import Log
from supvisors.web import limits
from supvisors.web.agent_link import NO_AGENT
from supvisors.web.feed.event_link import EventLink
from supvisors.web.feed.messages import (
    NOWHERE,
    StreamMessage,
    Subject,
    message_of,
    raw_body,
    subject_of,
)
from supvisors.web.feed.ring import MessageRing
from supvisors.web.feed.selection import StreamFilter, now_ms
from supvisors.web.problems import HttpError
from supvisors.wire.sync.outputs import Event, Joined, Notification, Status
from supvisors.wire.sync.synchroniser import Synchroniser

#: An agent beats every second; after so long it counts as not heard.
SILENCE_S: Final = 3.0


class Feed:
    """Follows the agent.

    Args:
        observe: is told of each new status and board, after the mirror has it.

    Attributes:
        counts: of the messages so far, by their event.
        is_joined: the mirror is that of the agent at the desk.
    """

    def __init__(self, log: Log, observe: Callable[[Body | ClusterSummary], None]) -> None:
        self._log = log
        self._observe = observe
        self._context = zmq.Context()
        self._machine = Synchroniser(secrets.token_hex(8))
        self._link = EventLink(self._context, self._machine, log, limits.EVENT_QUEUE_BYTES_MAX)
        self._port: int | None = None
        self._replays = defaultdict[str, asyncio.Semaphore](
            lambda: asyncio.Semaphore(limits.REPLAYS_MAX)
        )
        self._snapshots = asyncio.Lock()
        self._snapshot_due_s = 0.0
        self.ring = MessageRing()
        self.cluster = self._machine.cluster
        self.board = ClusterSummary()
        self.counts: Counter[str] = Counter()
        self.is_joined = False

    async def run(self) -> None:
        """Follow the event port, for ever."""
        try:
            while True:
                self._take(await self._link.read())
        finally:
            self._link.close()

    def close(self) -> None:
        """Let go of ZeroMQ."""
        self._context.destroy(linger=0)

    def hear(self, update: SummaryUpdate | None) -> None:
        """Take a board of the agent, or None when the agent is gone."""
        if update is None:
            while (news := self._link.read_now()) is not None:
                self._take(news)
            self._link.close()
            self._port = None
            self.is_joined = False
        elif self._port is None:
            self._port = update.event_port
            self._link.connect(self._port)
        self._show(self.board if update is None else update.board)

    def tick(self) -> None:
        """Notice an agent that is silent, and let readers look at their clocks."""
        self._show(self.board)
        self.ring.wake()

    def check_joined(self) -> None:
        """Raise `HttpError` while the mirror is stale."""
        if not self.is_joined:
            raise HttpError(UNAVAILABLE, NO_AGENT)

    def summary_message(self) -> StreamMessage:
        """Return the board as a message; that of a silent agent passes every filter."""
        data = as_json({"t": now_ms(), **msgspec.structs.asdict(self.board)})
        return StreamMessage("board", data, Subject("board") if self.board.agent else None)

    async def snapshot(self, wanted: StreamFilter) -> StreamMessage:
        """Return the statuses at the head of the ring; snapshots get half of the time at most."""
        async with self._snapshots:
            await asyncio.sleep(self._snapshot_due_s - time.monotonic())
            began_s = time.thread_time()
            data = self._statuses(wanted)
            self._snapshot_due_s = time.monotonic() + time.thread_time() - began_s
            return StreamMessage("snapshot", data)

    @contextlib.asynccontextmanager
    async def another_link(self, machine: Synchroniser, owner: str) -> AsyncIterator[EventLink]:
        """Give a connection for a replay of a caller; raise `HttpError` when there is none."""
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
            link = EventLink(self._context, machine, self._log, limits.REPLAY_QUEUE_BYTES_MAX)
            with contextlib.closing(link):
                link.connect(self._port)
                yield link
        finally:
            self._replays[owner].release()

    def _statuses(self, wanted: StreamFilter) -> bytes:
        found: dict[str, list[object]] = {
            "supvisors": [],
            "address": [],
            "application": [],
            "process": [],
        }
        for body, facts in self.cluster.statuses():
            subject = subject_of(body)
            if wanted.takes(subject):
                raw = raw_body(body)
                found[subject.header].append(
                    {"body": raw, "facts": facts} if subject.process else raw
                )
        return as_json(
            {
                "t": now_ms(),
                **found,
                "supvisors": next(iter(found["supvisors"]), None),
                "board": self.board,
            }
        )

    def _take(self, news: list[Notification]) -> None:
        journal = (self._machine.position or (NOWHERE,))[0]
        for each in news:
            if isinstance(each, Event) and journal != NOWHERE:
                if each.record is None:  # a new agent tells again what its journal has
                    continue
                self.ring.reach(journal, each.record)
            if not isinstance(each, Joined):
                self._append(message_of(each))
            if isinstance(each, Status):
                self._observe(each.body)
        self.ring.reach(journal, self._machine.told)
        if not self.board.agent:
            self.is_joined = self._machine.is_current
            self._show(self.board)

    def _show(self, board: ClusterSummary) -> None:
        is_heard = self.is_joined and time.monotonic() < self._link.received_s + SILENCE_S
        before = self.board
        self.board = msgspec.structs.replace(board, agent=is_heard)
        if self.board != before:
            message = self.summary_message()
            self._append(message if before.agent else message._replace(subject=None))
            self._observe(self.board)

    def _append(self, message: StreamMessage) -> None:
        self.counts[message.event] += 1
        self.ring.append(message)
