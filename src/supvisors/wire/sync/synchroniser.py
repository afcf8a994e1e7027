"""The synchroniser: what a client makes of the messages of dialect 2, in any language.

Invariants: first `Joined`, then every change in order, each once; the mirror is what the
    outputs add up to; a message that was published and did not come is told as a `Gap`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import Final

from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire.dialect2 import (
    HeartbeatMessage,
    Live,
    Message,
    Page,
    Positions,
    RemovedMessage,
    SnapshotMessage,
)
from supvisors.wire.dialect2_decode import decode
from supvisors.wire.requests import (
    BEAT,
    REMOVED,
    REMOVED_NAME,
    TOPICS,
    ReplayRequest,
    SnapshotRequest,
)
from supvisors.wire.schema import HEADERS
from supvisors.wire.sync.cluster import Cluster, key_of
from supvisors.wire.sync.event_log import EventLog
from supvisors.wire.sync.outputs import (
    Gap,
    Joined,
    Output,
    Status,
    Subscribe,
    Unsubscribe,
    Vanished,
)
from supvisors.wire.sync.retry import RetryingRequest, Slots
from supvisors.wire.sync.watermarks import Cursor

#: Streams that are over and whose late messages are known as such.
PAST_STREAMS: Final = 8


class Synchroniser:
    """One client's view of one publisher.

    Subscribe and unsubscribe as the outputs say, on one XSUB socket, in their order. Give it
    every message, and call `wake` at `deadline`.

    Args:
        client: a name that no other client has: 1 to 32 characters of A-Z a-z 0-9 _ -.
        headers: which ones are wanted.
        cursor: of an earlier life of this client: events after it are told first.
        since_ms: the same from a time on, in POSIX ms; not with a cursor.
        ago_ms: the same, as how long before the first snapshot that time was.

    Attributes:
        cluster: the mirror.

    Raises:
        ValueError: a header is unknown or none is given, or more than one beginning is, or one
            without the header `event`.
    """

    def __init__(
        self,
        client: str,
        headers: Sequence[str] = HEADERS,
        cursor: Cursor | None = None,
        since_ms: int | None = None,
        ago_ms: int | None = None,
    ) -> None:
        _check(headers, cursor, since_ms, ago_ms)
        self._client = client
        self._headers = tuple(header for header in HEADERS if header in headers)
        slots = Slots()
        self._snapshot = RetryingRequest(slots)
        self._replay = RetryingRequest(slots)
        self._stream = ""
        self._past: deque[str] = deque(maxlen=PAST_STREAMS)
        self.cluster = Cluster()
        self._statuses = _Statuses(self._headers, self.cluster, self._snapshot)
        self._has_events = PROCESS_EVENT_HEADER in self._headers
        self._events = EventLog(self._replay, cursor, since_ms, ago_ms)

    @property
    def deadline(self) -> float | None:
        """When `wake` is to be called, None when nothing is waited for."""
        dues = [due for due in (self._snapshot.due, self._replay.due) if due is not None]
        return min(dues, default=None)

    @property
    def cursor(self) -> Cursor | None:
        """Where to go on later; None before the first snapshot or without a journal."""
        return self._events.cursor

    @property
    def position(self) -> tuple[str, int] | None:
        """Journal and number of the cursor."""
        return self._events.position

    @property
    def told(self) -> int:
        """Number in that journal up to which everything was told, live events included."""
        return self._events.told

    @property
    def is_replaying(self) -> bool:
        """Whether events of the past are still to come."""
        return self._events.is_replaying

    @property
    def stream(self) -> str:
        """Identity of the publisher that was heard last, '' before the first."""
        return self._stream

    @property
    def is_current(self) -> bool:
        """Whether the mirror has the snapshot of the publisher that was heard last."""
        return self._statuses.has_snapshot

    @property
    def beginning(self) -> tuple[str, int] | None:
        """The first position that was known, before anything was told from there on."""
        return self._events.beginning

    def take_noted(self) -> list[tuple[str, str, int]]:
        """Return the sources that are known since the last call, though no event of them was told.

        A client that hands out the outputs one by one needs them in its cursor, too.
        """
        return self._events.take_noted()

    def start(self, now: float) -> list[Output]:
        """Begin: subscribe to all that is wanted. Call it once, before anything else."""
        topics = [TOPICS[header] for header in self._headers] + [REMOVED, BEAT]
        self._snapshot.want(now)
        return [*(Subscribe(topic) for topic in topics), *self.wake(now)]

    def receive(self, now: float, frames: Sequence[bytes]) -> list[Output]:
        """Take a message.

        Args:
            now: a monotonic time, in s.
            frames: all of one message.

        Raises:
            WireError: it is none of this dialect; nothing has changed.
        """
        message = decode(frames)
        stream = _stream_of(message)
        if stream in self._past or not self._is_expected(message):
            return self.wake(now)
        outputs = self._enter(now, stream) if stream != self._stream else []
        outputs += self._take(now, message)
        return outputs + self.wake(now)

    def wake(self, now: float) -> list[Output]:
        """Ask what is due. Harmless at any time."""
        outputs: list[Output] = []
        if self._snapshot.due is not None and self._snapshot.due <= now:
            outputs += _swap(*self._snapshot.ask(now, self._snapshot_topic))
        if self._replay.due is not None and self._replay.due <= now:
            outputs += _swap(*self._replay.ask(now, self._replay_topic))
        return outputs

    def _is_expected(self, message: Message) -> bool:
        """Return whether a message is anything but an answer that nobody waits for."""
        match message:
            case SnapshotMessage(topic):
                return topic == self._snapshot.topic
            case Page(topic):
                # A page that was kept would be sent again at every connection.
                return topic == self._replay.topic and self._replay.due is not None
        return True

    def _snapshot_topic(self, slot: int) -> bytes:
        return SnapshotRequest(self._client, slot, self._headers).topic

    def _replay_topic(self, slot: int) -> bytes:
        journal, after, since_ms = self._events.wanted
        return ReplayRequest(self._client, slot, journal, after, since_ms).topic

    def _enter(self, now: float, stream: str) -> list[Output]:
        """Another publisher answers: nothing is known of its numbers."""
        if self._stream:
            self._past.append(self._stream)
        self._stream = stream
        # The request for a snapshot was sent again with the connection.
        self._snapshot.expect(now)
        self._statuses.enter()
        return self._events.enter(now) if self._has_events else []

    def _take(self, now: float, message: Message) -> list[Output]:
        match message:
            case Live(header=header) if header == PROCESS_EVENT_HEADER:
                return self._events.take(now, message) if self._has_events else []
            case Live() | RemovedMessage():
                return self._statuses.take(now, message)
            case HeartbeatMessage(positions):
                return self._statuses.compare(now, positions) + self._compare(now, positions)
            case SnapshotMessage(_, positions):
                return self._statuses.adopt(message) + self._compare(now, positions)
            case Page():
                return [Unsubscribe(self._replay.release()), *self._events.turn(now, message)]

    def _compare(self, now: float, positions: Positions) -> list[Output]:
        joined = self._statuses.has_joined
        return self._events.compare(now, positions) if self._has_events and joined else []


class _Statuses:
    """Statuses and removals: numbers, gaps, and the mirror."""

    def __init__(self, headers: Sequence[str], cluster: Cluster, request: RetryingRequest) -> None:
        self._names = (*(h for h in headers if h != PROCESS_EVENT_HEADER), REMOVED_NAME)
        self._cluster = cluster
        self._request = request
        self._held: dict[str, int] | None = None
        self.has_joined = False

    @property
    def has_snapshot(self) -> bool:
        return self._held is not None

    def enter(self) -> None:
        """Take nothing before the snapshot of the new stream."""
        self._held = None

    def take(self, now: float, message: Live | RemovedMessage) -> list[Output]:
        """Take the next status or removal, or notice that it is not the next."""
        name = message.header if isinstance(message, Live) else REMOVED_NAME
        seq = message.meta.seq
        if self._held is None or name not in self._held or seq <= self._held[name]:
            return []
        outputs = self._advance(name, seq - 1)
        if outputs:
            self._request.want(now)
        self._held[name] = seq
        if isinstance(message, RemovedMessage):
            if self._cluster.remove(message.gone):
                outputs.append(Vanished(message.gone.application, message.gone.process))
            return outputs
        self._cluster.apply(message.body, message.meta.facts)
        outputs.append(Status(message.body, message.meta.facts, message.meta.t))
        return outputs

    def compare(self, now: float, positions: Positions) -> list[Output]:
        """Notice that the last messages were lost."""
        outputs = self._catch_up(positions)
        if outputs:
            self._request.want(now)
        return outputs

    def adopt(self, snapshot: SnapshotMessage) -> list[Output]:
        """Make the mirror what a snapshot says, unless it is older than the mirror."""
        seqs = snapshot.positions.seqs
        if self._held is not None and any(seqs[name] < seq for name, seq in self._held.items()):
            return []
        outputs = self._catch_up(snapshot.positions)
        self._held = {name: seqs[name] for name in self._names}
        self._request.answered()
        changes = self._difference(snapshot)
        if not self.has_joined:
            self.has_joined = True
            return [*outputs, Joined()]
        return outputs + changes

    def _catch_up(self, positions: Positions) -> list[Output]:
        if self._held is None:
            return []
        return [gap for name in self._names for gap in self._advance(name, positions.seqs[name])]

    def _advance(self, name: str, seq: int) -> list[Output]:
        assert self._held is not None
        if seq <= self._held[name]:
            return []
        first = self._held[name] + 1
        self._held[name] = seq
        return [Gap(name, first, seq)]

    def _difference(self, snapshot: SnapshotMessage) -> list[Output]:
        keys = [key_of(body) for body, _ in snapshot.statuses]
        outputs: list[Output] = [
            Status(body, facts, snapshot.positions.t)
            for body, facts in snapshot.statuses
            if self._cluster.apply(body, facts)
        ]
        for gone in self._cluster.missing_in(keys):
            self._cluster.remove(gone)
            outputs.append(Vanished(gone.application, gone.process))
        self._cluster.forget_addresses_but(keys)
        return outputs


def _check(headers: Sequence[str], *beginnings: Cursor | int | None) -> None:
    unknown = sorted(set(headers) - set(HEADERS))
    if unknown or not headers:
        raise ValueError(f"headers must be one or more of {', '.join(HEADERS)}, not {unknown}")
    given = [beginning for beginning in beginnings if beginning is not None]
    if len(given) > 1:
        raise ValueError(
            "a cursor (a saved position in the event stream) and a start time cannot be combined. "
            "Hint: give only one of them"
        )
    if given and PROCESS_EVENT_HEADER not in headers:
        raise ValueError(
            "replaying past events requires a subscription to the header "
            f"'{PROCESS_EVENT_HEADER}'. Hint: add it to the headers"
        )


def _stream_of(message: Message) -> str:
    match message:
        case HeartbeatMessage(positions) | SnapshotMessage(_, positions):
            return positions.stream
        case Page(_, meta):
            return meta.stream
    return message.meta.stream


def _swap(before: bytes, after: bytes) -> list[Output]:
    return [*([Unsubscribe(before)] if before else []), Subscribe(after)]
