"""Publishes live messages, snapshots, replay pages and heartbeats on all event ports.

Each header has a sequence number that increases with every message, even without subscribers. A
snapshot reflects the state at the sequence numbers that it carries. Each body is encoded once.

The caller must call `drain` after publishing and whenever a port is readable, `serve` when it is
due, and `heartbeat` once a second.
"""

from __future__ import annotations

import functools
import secrets
import time
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final, Protocol

from supvisors import wire
from supvisors.daemon.clock import wall_clock_ms
from supvisors.domain.model import (
    AddressStatus,
    ApplicationStatus,
    Body,
    ProcessFacts,
    ProcessStatus,
)
from supvisors.domain.notice import Notice
from supvisors.journal import Journal, PageRead
from supvisors.publisher.port import ClientRequest, EventPort
from supvisors.publisher.request_queue import PendingRequest, RequestQueue
from supvisors.publisher.snapshot_cache import SnapshotCache
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire import dialect2
from supvisors.wire.dialect2 import (
    LEFT_OUT,
    LOST_SUFFIX,
    VERSION,
    Gone,
    Meta,
    PageMeta,
    Position,
    Positions,
    Source,
    encode_heartbeat,
    encode_live,
    encode_page,
    encode_removed,
    encode_snapshot,
)
from supvisors.wire.requests import (
    ALWAYS_SEQUENCED,
    HEARTBEAT_TOPIC,
    PAGE_RECORDS_MAX,
    REMOVED,
    REMOVED_NAME,
    TOPICS,
    ReplayRequest,
    SnapshotRequest,
)
from supvisors.wire.sync.watermarks import HighWatermarks, Incarnations

#: Client input is read after this many published messages. Checking for input costs as much as
#: publishing, but waiting for the end of a long event loop iteration would delay clients.
READ_INPUT_EVERY: Final = 16
#: Number of heartbeats that carry the position of an address after it has advanced. It is repeated
#: because a client may miss a heartbeat, or be busy with a replay.
POSITION_REPEATS: Final = 10

#: Stores an event, given its POSIX time in ms and its encoded body. Returns its sequence number in
#: the journal, or None if that is unknown.
StoreEvent = Callable[[int, bytes], int | None]

_TOPICS: Final = {header.encode(): (header, topic) for header, topic in TOPICS.items()}


class ReplaySource(Protocol):
    """The journal that replays are read from: the local one, or that of a director."""

    @property
    def safe(self) -> tuple[str, int] | None:
        """The journal's ID, and the number of its last record that is on disk and published."""

    def read(
        self,
        respond: Callable[[PageRead | None], None],
        count: int,
        /,
        *,
        after: tuple[str, int] | None = None,
        since_ms: int = 0,
    ) -> None:
        """Read up to `count` past events, and pass them to `respond` (None without a journal).

        The page starts after `after`, a journal ID and a record number, or else at `since_ms`.
        """


class SourcePositions:
    """Tracks how far the process events of each address have been published.

    A position is the latest boot ID and an event number, and never moves backwards. Every event up
    to it has been published or is permanently lost.

    Args:
        incarnations: the watermarks saved by the previous agent.
    """

    def __init__(self, incarnations: Incarnations | None = None) -> None:
        self._high = HighWatermarks(incarnations)
        #: by recently advanced address: how many more heartbeats carry its position
        self._recent: dict[str, int] = {}

    def advance(self, source: tuple[str, str, int]) -> None:
        """Record that all events up to `source` have been published or are permanently lost."""
        if self._high.advance(source):
            self._recent[source[0]] = POSITION_REPEATS

    def all(self) -> dialect2.Sources:
        """Return how far each host's events have been published, as a boot ID and event number."""
        return {address: known[0] for address, known in self._high.incarnations().items()}

    def recent(self) -> dialect2.Sources:
        """Return the latest event of each recently active host. Call this once per heartbeat."""
        positions = {address: self._high.latest(address) for address in self._recent}
        self._recent = {name: left - 1 for name, left in self._recent.items() if left > 1}
        return positions


class Publisher:
    """Sends statuses and events to the clients of one or more ports, in both protocol versions.

    Args:
        ports: the ports, which this object closes.
        journal: the source of replays, if any. The caller adds the events to it.
    """

    def __init__(self, ports: Sequence[EventPort], journal: Journal | None = None) -> None:
        self.is_closed = False
        self._published = 0
        self.stream = secrets.token_hex(8)
        self.ports = tuple(ports)
        self._journal: ReplaySource | None = journal
        self._seqs = dict.fromkeys(ALWAYS_SEQUENCED, 0)
        self._snapshots = SnapshotCache()
        self._sources = SourcePositions(journal.incarnations() if journal is not None else None)
        self._waiting = RequestQueue(time.monotonic())
        self._cluster_id: Callable[[], str] = lambda: ""
        self._is_stale: Callable[[], bool] = lambda: False

    def describe_with(self, cluster_id: Callable[[], str], is_stale: Callable[[], bool]) -> None:
        """Set the functions that return the cluster's ID, and whether the statuses are outdated."""
        self._cluster_id = cluster_id
        self._is_stale = is_stale

    def add_port(self, port: EventPort) -> None:
        """Publish on one more port, which this object closes."""
        self.ports = (*self.ports, port)

    def replay_from(self, source: ReplaySource) -> None:
        """Read replays from `source` instead of the local journal. Call this before publishing."""
        self._journal = source
        self._sources = SourcePositions()

    def attach(self, journal: Journal) -> None:
        """Serve replays from a journal that opened after startup, unless a source is set."""
        if self._journal is None:
            self._journal = journal

    def begin_stream(self) -> None:
        """Change the stream ID, so that synchronised clients request a new snapshot.

        This is how clients learn that an address was removed, because there is no message for that.
        Without a journal they would report a gap, so the stream is left unchanged, and they keep
        the address until their next snapshot.
        """
        if self._journal is not None and self._journal.safe is not None:
            self.stream = secrets.token_hex(8)
            self._seqs = dict.fromkeys(ALWAYS_SEQUENCED, 0)

    def has_clients(self) -> bool:
        """Return whether any client has a subscription."""
        return any(port.has_clients() for port in self.ports)

    def publish(
        self,
        body: Body,
        source: Source | None = None,
        facts: ProcessFacts | None = None,
        gone: bool = False,
        store: StoreEvent | None = None,
    ) -> None:
        """Send a body to the subscribers of its header.

        Args:
            source: for an event, the address, the boot ID of its supervisord and the event number.
            facts: the details of a process event or a process status.
            gone: the process or application has been removed.
            store: adds the event to the journal. It is called before the event is sent.
        """
        self._published += 1
        if self._published % READ_INPUT_EVERY == 0:
            self._read_requests()
        t_ms = wall_clock_ms()
        header, data = wire.encode(body)
        name, topic = _TOPICS[header]
        self._seqs[name] = self._seqs.get(name, 0) + 1
        record = store(t_ms, data) if store is not None else None
        is_in_dialect1 = True
        if source is not None:
            self._sources.advance(source)
            is_in_dialect1 = not source[0].endswith(LOST_SUFFIX)
        frames: list[bytes] = []
        for port in self.ports:
            if is_in_dialect1 and port.wants(header):
                port.send((header, data))
            if port.wants(topic):
                if not frames:
                    seq = self._seqs[name]
                    meta = Meta(VERSION, self.stream, seq, t_ms, source, facts, record)
                    frames = encode_live(name, meta, data)
                port.send(frames)
        self._snapshots.update(name, body, data, facts, gone=gone)
        if gone:
            self._publish_removal(body, t_ms)

    def restore(self, status: Body) -> None:
        """Add a status that the previous agent has published to snapshots, without sending it."""
        header, data = wire.encode(status)
        self._snapshots.update(header.decode(), status, data, None, gone=False)

    def remove(self, last: Body) -> None:
        """Publish the removal of the host, application or process whose latest status is `last`.

        The status itself is not sent again. A host is only dropped from later snapshots.
        """
        header, data = wire.encode(last)
        self._snapshots.update(_TOPICS[header][0], last, data, None, gone=True)
        if not isinstance(last, AddressStatus):
            self._publish_removal(last, wall_clock_ms())

    def skip_to(self, source: Source) -> None:
        """Record that all events up to `source` have been published or never will be.

        Clients normally detect a gap from the number of the next event. This position lets them
        detect it even if no further event follows.
        """
        self._sources.advance(source)

    def announce_gap(self, source: Source) -> None:
        """Notify the clients at once that the events up to `source` will not be published.

        If they were a supervisord's last ones, the next heartbeat would show only its successor.
        """
        address, boot, number = source
        frames = encode_heartbeat(self._positions({address: (boot, number)}))
        for port in self.ports:
            if port.wants(HEARTBEAT_TOPIC):
                port.send(frames)

    def heartbeat(self) -> None:
        """Send a heartbeat with the current positions, and run the ports' periodic work."""
        frames: list[bytes] = []
        recent = self._sources.recent()
        for port in self.ports:
            if port.wants(HEARTBEAT_TOPIC):
                frames = frames or encode_heartbeat(self._positions(recent))
                port.send(frames)
            port.tick()

    # --- client requests -------------------------------------------------------------------

    def batch(self) -> None:
        """Allow the ports to hold messages back until the next `drain`."""
        for port in self.ports:
            port.batch()

    def drain(self) -> None:
        """Process client input and connection changes, and send the batched messages."""
        for port in self.ports:
            port.poll()
        self._read_requests()

    def _read_requests(self) -> None:
        for index, port in enumerate(self.ports):
            if port.has_messages():
                for received in port.drain():
                    self._handle_request(index, received)

    def serve(self, now_s: float) -> float | None:
        """Respond to queued requests, as far as the byte budget allows.

        Args:
            now_s: the current time on a monotonic clock.

        Returns:
            When to call this method again, or None if no request is queued.
        """
        is_served = False
        while (pending := self._waiting.pop_due(now_s)) is not None:
            is_served = True
            match pending.request:
                case SnapshotRequest():
                    self._send_snapshot(pending, pending.request)
                case ReplayRequest():
                    self._read_page(pending, pending.request)
        if is_served:
            self._waiting.start_pause(now_s)
        return self._waiting.due_s()

    @property
    def due_s(self) -> float | None:
        """The monotonic time at which to call `serve` for queued client requests; None if none."""
        return self._waiting.due_s()

    def has_messages(self) -> bool:
        """Return whether there is unread client input."""
        return any(port.has_messages() for port in self.ports)

    def disconnect_keys(self, keys: frozenset[str]) -> None:
        """Disconnect the clients that use one of these public keys, after a key store change."""
        for port in self.ports:
            port.disconnect_keys(keys)

    def pop_disconnect_counts(self) -> Counter[str]:
        """Return the number of clients disconnected since the last call, by reason."""
        counts: Counter[str] = Counter()
        for port in self.ports:
            counts += port.disconnect_counts
            port.disconnect_counts.clear()
        return counts

    def warnings(self) -> list[Notice]:
        """Return the current warnings for the operator."""
        return [warning for port in self.ports if (warning := port.capacity_warning())]

    def close(self) -> None:
        """Close all ports."""
        if self.is_closed:
            return
        self.is_closed = True
        for port in self.ports:
            port.close()

    # --- helpers ---------------------------------------------------------------------------

    def _handle_request(self, port: int, received: ClientRequest) -> None:
        if received.withdrawn:
            self._waiting.withdraw(port, received.withdrawn)
        if received.request is not None:
            self._waiting.add(PendingRequest(port, received.connection, received.request))

    def _send_snapshot(self, pending: PendingRequest, request: SnapshotRequest) -> None:
        data = self._snapshots.snapshot(request.headers)
        frames = encode_snapshot(request.topic, self._positions(self._sources.all()), data)
        self.ports[pending.port].send(frames, copy=False)
        self._waiting.charge(len(data))

    def _read_page(self, pending: PendingRequest, request: ReplayRequest) -> None:
        # All events below this number are in the journal, because they are stored before sending.
        live_from = self._seqs[PROCESS_EVENT_HEADER] + 1
        at_request = self.stream, live_from, self._sources.all()
        respond = functools.partial(self._send_page, pending, at_request)
        if self._journal is None:
            respond(None)
            return
        after = None if request.after is None else (request.journal, request.after)
        self._journal.read(respond, PAGE_RECORDS_MAX, after=after, since_ms=request.since_ms or 0)

    def _send_page(
        self,
        pending: PendingRequest,
        at_request: tuple[str, int, dialect2.Sources],
        page: PageRead | None,
    ) -> None:
        stream, live_from, sources = at_request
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
                LEFT_OUT if page.boots is None else page.boots,
            )
        frames = encode_page(pending.request.topic, meta, records)
        self.ports[pending.port].send(frames, copy=False)
        self._waiting.charge(len(frames[-1]))

    def _positions(self, sources: dialect2.Sources) -> Positions:
        safe = self._journal.safe if self._journal is not None else None
        position = Position(*safe) if safe is not None else None
        return Positions(
            VERSION,
            self.stream,
            wall_clock_ms(),
            dict(self._seqs),
            position,
            sources or LEFT_OUT,
            self._cluster_id() or LEFT_OUT,
            self._is_stale() or LEFT_OUT,
        )

    def _publish_removal(self, body: Body, t_ms: int) -> None:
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
