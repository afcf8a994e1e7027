"""Both dialects on all ports: numbers, frames, snapshots, pages, beats.

Invariants: the number of a header rises by one with each message of it, sent or not. A snapshot is
true at the numbers that it carries. A body is encoded once.

Its owner calls `drain` whenever a port is readable and after publishing, `serve` when it is due,
and `heartbeat` once a second.
"""

from __future__ import annotations

import functools
import secrets
import time
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final, Protocol

from supvisors import wire
from supvisors.journal import Journal, PageRead
from supvisors.model import AddressStatus, ApplicationStatus, Body, ProcessFacts, ProcessStatus
from supvisors.publisher.port import ClientRequest, EventPort
from supvisors.publisher.request_queue import PendingRequest, RequestQueue
from supvisors.publisher.snapshot_cache import SnapshotCache
from supvisors.publisher.sources import SourcePositions
from supvisors.system.clock import wall_clock_ms
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire import dialect2
from supvisors.wire.dialect2 import (
    LEFT_OUT,
    VERSION,
    Gone,
    Meta,
    PageMeta,
    Position,
    Positions,
    encode_heartbeat,
    encode_live,
    encode_page,
    encode_removed,
    encode_snapshot,
)
from supvisors.wire.requests import (
    BEAT,
    PAGE_RECORDS_MAX,
    REMOVED,
    REMOVED_NAME,
    SEQUENCED,
    TOPICS,
    ReplayRequest,
    SnapshotRequest,
)

#: How many messages are published at most before clients are heard. To ask costs as much as to
#: publish; and a turn of the loop, at the end of which they are heard anyway, may be long.
HEAR_EVERY: Final = 16

Source = tuple[str, str, int]
#: From the time of a message in POSIX ms, and its body as it is encoded, to the number of its
#: record in the journal; None where that is not known.
Keep = Callable[[int, bytes], int | None]

_TOPICS: Final = {header.encode(): (header, topic) for header, topic in TOPICS.items()}


class ReplaySource(Protocol):
    """The journal that replays are read from: our own, or that of a director."""

    @property
    def safe(self) -> tuple[str, int] | None:
        """Its identity, and the number of its last event that is on disk and was published."""

    def read(
        self,
        answer: Callable[[PageRead | None], None],
        count: int,
        /,
        *,
        after: tuple[str, int] | None = None,
        since_ms: int = 0,
    ) -> None:
        """Read a page, as `Journal.read` does; None stands for no journal."""


class Publisher:
    """Publishes on some ports.

    Args:
        ports: closed by this object.
        journal: what replays are read from; None for none. Its owner fills it.
    """

    def __init__(self, ports: Sequence[EventPort], journal: Journal | None = None) -> None:
        self.is_closed = False
        self._published = 0
        self.stream = secrets.token_hex(8)
        self.ports = tuple(ports)
        self._journal: ReplaySource | None = journal
        self._seqs = dict.fromkeys(SEQUENCED, 0)
        self._snapshots = SnapshotCache()
        self._sources = SourcePositions(journal.lives() if journal is not None else None)
        self._waiting = RequestQueue(time.monotonic())

    def add_port(self, port: EventPort) -> None:
        """Publish on one more port, which this object closes."""
        self.ports = (*self.ports, port)

    def replay_from(self, source: ReplaySource) -> None:
        """Read replays from another journal than our own, before anything is published."""
        self._journal = source
        self._sources = SourcePositions()

    def attach(self, journal: Journal) -> None:
        """Read replays from a journal that was opened late, unless there is another source."""
        if self._journal is None:
            self._journal = journal

    def begin_stream(self) -> None:
        """Have synchronised clients take a snapshot: no message says that an address is gone.

        Without a journal they would report a gap, so there the address stays until they do.
        """
        if self._journal is not None and self._journal.safe is not None:
            self.stream = secrets.token_hex(8)
            self._seqs = dict.fromkeys(SEQUENCED, 0)

    def has_clients(self) -> bool:
        """Tell whether anybody has subscribed to anything."""
        return any(port.has_clients() for port in self.ports)

    def publish(
        self,
        body: Body,
        source: Source | None = None,
        facts: ProcessFacts | None = None,
        gone: bool = False,
        keep: Keep | None = None,
    ) -> None:
        """Send a body to whoever subscribed to its header.

        Args:
            source: of an event: address, boot identity of its supervisord, number there.
            facts: of an event or of the status of a process.
            gone: the process or the application exists no longer.
            keep: takes an event into the journal before anybody hears of it.
        """
        self._published += 1
        if self._published % HEAR_EVERY == 0:
            self._hear()
        t_ms = wall_clock_ms()
        header, data = wire.encode(body)
        name, topic = _TOPICS[header]
        self._seqs[name] += 1
        record = keep(t_ms, data) if keep is not None else None
        if source is not None:
            self._sources.reach(source)
        frames: list[bytes] = []
        for port in self.ports:
            if port.wants(header):
                port.send((header, data))
            if port.wants(topic):
                if not frames:
                    seq = self._seqs[name]
                    meta = Meta(VERSION, self.stream, seq, t_ms, source, facts, record)
                    frames = encode_live(name, meta, data)
                port.send(frames)
        self._snapshots.keep(name, body, data, facts, gone=gone)
        if gone:
            self._tell_gone(body, t_ms)

    def remove(self, last: Body) -> None:
        """Tell that something exists no longer, without repeating its status."""
        header, data = wire.encode(last)
        self._snapshots.keep(_TOPICS[header][0], last, data, None, gone=True)
        if not isinstance(last, AddressStatus):
            self._tell_gone(last, wall_clock_ms())

    def pass_over(self, source: Source) -> None:
        """Let clients know that events up to this one were published, or never will be.

        A later event of that life shows by its number what lacks; this is for when none comes.
        """
        self._sources.reach(source)

    def heartbeat(self) -> None:
        """Tell clients that we are there, and how far we are."""
        frames: list[bytes] = []
        recent = self._sources.recent()
        for port in self.ports:
            if port.wants(BEAT):
                frames = frames or encode_heartbeat(self._stand(recent))
                port.send(frames)
            port.age()

    # --- what clients ask ------------------------------------------------------------------

    def batch(self) -> None:
        """Allow the ports to hold messages back until the next `drain`."""
        for port in self.ports:
            port.batch()

    def drain(self) -> None:
        """Take what clients sent, and note who came and went."""
        for port in self.ports:
            port.look()
        self._hear()

    def _hear(self) -> None:
        for index, port in enumerate(self.ports):
            if port.has_messages():
                for asked in port.drain():
                    self._take(index, asked)

    def serve(self, now_s: float) -> float | None:
        """Answer who waits, as far as the budget goes.

        Args:
            now_s: a time that never goes back.

        Returns:
            When to call this again, None when nobody waits.
        """
        is_served = False
        while (pending := self._waiting.take(now_s)) is not None:
            is_served = True
            match pending.request:
                case SnapshotRequest():
                    self._send_snapshot(pending, pending.request)
                case ReplayRequest():
                    self._read_page(pending, pending.request)
        if is_served:
            self._waiting.served(now_s)
        return self._waiting.due_s()

    @property
    def due_s(self) -> float | None:
        """When `serve` is due, None when nobody waits."""
        return self._waiting.due_s()

    def has_messages(self) -> bool:
        """Tell whether clients sent anything that was not taken yet."""
        return any(port.has_messages() for port in self.ports)

    def cut_keys(self, keys: frozenset[str]) -> None:
        """End the connections with one of these keys, as `ClientAuth.look` returns them."""
        for port in self.ports:
            port.cut_keys(keys)

    def take_cuts(self) -> Counter[str]:
        """Return the number of clients disconnected since the last call, by reason."""
        counts: Counter[str] = Counter()
        for port in self.ports:
            counts += port.cut_counts
            port.cut_counts.clear()
        return counts

    def warnings(self) -> list[str]:
        """Return what an operator should look at."""
        return [warning for port in self.ports if (warning := port.crowd())]

    def close(self) -> None:
        """Close all ports."""
        if self.is_closed:
            return
        self.is_closed = True
        for port in self.ports:
            port.close()

    # --- parts -----------------------------------------------------------------------------

    def _take(self, port: int, asked: ClientRequest) -> None:
        if asked.withdrawn:
            self._waiting.withdraw(port, asked.withdrawn)
        if asked.request is not None:
            self._waiting.add(PendingRequest(port, asked.connection, asked.request))

    def _send_snapshot(self, pending: PendingRequest, request: SnapshotRequest) -> None:
        data = self._snapshots.snapshot(request.headers)
        frames = encode_snapshot(request.topic, self._stand(self._sources.all()), data)
        self.ports[pending.port].send(frames, copy=False)
        self._waiting.charge(len(data))

    def _read_page(self, pending: PendingRequest, request: ReplayRequest) -> None:
        # All events below this number are in the journal: each is kept before it is sent.
        live_from = self._seqs[PROCESS_EVENT_HEADER] + 1
        stand = self.stream, live_from, self._sources.all()
        answer = functools.partial(self._send_page, pending, stand)
        if self._journal is None:
            answer(None)
            return
        after = None if request.after is None else (request.journal, request.after)
        self._journal.read(answer, PAGE_RECORDS_MAX, after=after, since_ms=request.since_ms or 0)

    def _send_page(
        self,
        pending: PendingRequest,
        stand: tuple[str, int, dialect2.Sources],
        page: PageRead | None,
    ) -> None:
        stream, live_from, sources = stand
        if self.is_closed or stream != self.stream:
            return
        t_ms = wall_clock_ms()
        records = () if page is None else page.records
        if page is None:
            meta = PageMeta(VERSION, self.stream, t_ms, gone=0)
        else:
            is_last = page.next is None and page.gone is None
            meta = PageMeta(
                VERSION,
                self.stream,
                t_ms,
                Position(page.identity, page.safe),
                page.next,
                live_from if is_last else None,
                page.gone,
                sources if is_last else LEFT_OUT,
            )
        frames = encode_page(pending.request.topic, meta, records)
        self.ports[pending.port].send(frames, copy=False)
        self._waiting.charge(len(frames[-1]))

    def _stand(self, sources: dialect2.Sources) -> Positions:
        safe = self._journal.safe if self._journal is not None else None
        position = Position(*safe) if safe is not None else None
        return Positions(
            VERSION, self.stream, wall_clock_ms(), dict(self._seqs), position, sources or LEFT_OUT
        )

    def _tell_gone(self, body: Body, t_ms: int) -> None:
        match body:
            case ProcessStatus(application_name, process_name):
                gone = Gone(application_name, process_name)
            case ApplicationStatus(application_name):
                gone = Gone(application_name)
            case _:
                raise AssertionError(f"{body} is not a status that can be removed")
        self._seqs[REMOVED_NAME] += 1
        frames: list[bytes] = []
        for port in self.ports:
            if port.wants(REMOVED):
                if not frames:
                    meta = Meta(VERSION, self.stream, self._seqs[REMOVED_NAME], t_ms)
                    frames = encode_removed(meta, gone)
                port.send(frames)
