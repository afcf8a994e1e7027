"""The state machine that turns messages of dialect 2 into ordered notifications. It does no I/O.

The first notification is `Joined`. Each change then follows once, in order, and applying the
changes to the first snapshot gives the state in `cluster`. Lost messages are reported as a `Gap`.
The clients in other languages implement the same state machine.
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
    HEARTBEAT_TOPIC,
    REMOVED,
    REMOVED_NAME,
    TOPICS,
    ReplayRequest,
    SnapshotRequest,
)
from supvisors.wire.schema import HEADERS
from supvisors.wire.sync.cluster import Cluster, key_of
from supvisors.wire.sync.event_log import EventLog, Recognise
from supvisors.wire.sync.outputs import (
    Current,
    Gap,
    Joined,
    Output,
    Stale,
    Status,
    Subscribe,
    Unsubscribe,
    Vanished,
)
from supvisors.wire.sync.retry import RetryingRequest, Slots
from supvisors.wire.sync.watermarks import Cursor

#: The number of earlier stream IDs that are remembered, to ignore their late messages.
PAST_STREAMS: Final = 8
#: The state is stale after this long without a message that confirms it.
STALE_S: Final = 5.0


class Synchroniser:
    """Keeps one client in sync with one publisher.

    Pass every received message to `receive`, and call `wake` at `wake_at` if no message is waiting.
    Apply the returned `Subscribe` and `Unsubscribe` outputs in order to one XSUB socket.

    Args:
        client: a unique name with 1 to 32 characters from A-Z a-z 0-9 _ -.
        headers: the message types to receive.
        cursor: first replay the events after this position, which an earlier run saved.
        since_ms: first replay the events since this Unix time in ms.
        ago_ms: first replay the events of this many ms before the first snapshot.
        recognise: completes a cursor that lacks event numbers, if it is from another journal.

    Attributes:
        cluster: the current cluster state.
        is_stale: True from `Stale` until `Current`.

    Raises:
        ValueError: `headers` is empty or invalid, more than one starting point is given, or a
            starting point is given without the header `event`.
    """

    def __init__(
        self,
        client: str,
        headers: Sequence[str] = HEADERS,
        cursor: Cursor | None = None,
        since_ms: int | None = None,
        ago_ms: int | None = None,
        *,
        recognise: Recognise | None = None,
    ) -> None:
        _check_arguments(headers, cursor, since_ms, ago_ms)
        self._client = client
        self._headers = tuple(header for header in HEADERS if header in headers)
        slots = Slots()
        self._snapshot = RetryingRequest(slots)
        self._replay = RetryingRequest(slots)
        self._stream = ""
        self._past: deque[str] = deque(maxlen=PAST_STREAMS)
        self.cluster = Cluster()
        self._statuses = _StatusTracker(self._headers, self.cluster, self._snapshot)
        self._has_events = PROCESS_EVENT_HEADER in self._headers
        self._events = EventLog(self._replay, cursor, since_ms, ago_ms, recognise)
        self.is_stale = False
        #: When the state becomes stale; None before the first snapshot, and while it is stale.
        self._stale_at: float | None = None
        self._is_publisher_stale = False

    @property
    def wake_at(self) -> float | None:
        """The monotonic time at which to call `wake`, or None if there is no need."""
        times = (self._snapshot.due, self._replay.due, self._stale_at)
        return min((due for due in times if due is not None), default=None)

    @property
    def deadline(self) -> float | None:
        """The monotonic time at which the next request is sent, or None if none is pending."""
        deadlines = [due for due in (self._snapshot.due, self._replay.due) if due is not None]
        return min(deadlines, default=None)

    @property
    def cursor(self) -> Cursor | None:
        """A position that a client can save to resume the event stream later.

        It is None before the first snapshot, and if the publisher has no journal.
        """
        return self._events.cursor

    @property
    def place(self) -> Cursor | None:
        """The cursor without its event numbers, which take time to copy."""
        return self._events.place

    @property
    def position(self) -> tuple[str, int] | None:
        """The ID of the publisher's journal, and the record number after which to resume."""
        return self._events.position

    @property
    def delivered(self) -> int:
        """The number of the last delivered journal record, including live events."""
        return self._events.delivered

    @property
    def is_replaying(self) -> bool:
        """Whether past events are still being replayed."""
        return self._events.is_replaying

    @property
    def stream(self) -> str:
        """The ID of the current publisher, or '' before the first message."""
        return self._stream

    @property
    def is_current(self) -> bool:
        """Whether `cluster` includes a snapshot from the current publisher."""
        return self._statuses.has_snapshot

    @property
    def beginning(self) -> Cursor | None:
        """The journal position before the first delivered event, once it is known."""
        return self._events.beginning

    def pop_advanced_sources(self) -> list[tuple[str, str, int]]:
        """Return and clear the IDs of the events that were marked as seen without being delivered.

        Each ID is (address, boot ID, event number). A client that keeps a `DeliveredCursor` must
        add these IDs to the cursor.
        """
        return self._events.pop_advanced_sources()

    def start(self, now: float) -> list[Output]:
        """Return the initial subscriptions. Call this once, before any other method."""
        topics = [TOPICS[header] for header in self._headers] + [REMOVED, HEARTBEAT_TOPIC]
        self._snapshot.schedule(now)
        return [*(Subscribe(topic) for topic in topics), *self.wake(now)]

    def receive(self, now: float, frames: Sequence[bytes]) -> list[Output]:
        """Process one message and return the resulting outputs.

        Args:
            now: a monotonic time in seconds.
            frames: all frames of the message.

        Raises:
            WireError: the message is malformed. The state is unchanged.
        """
        message = decode(frames)
        stream = _stream_of(message)
        if stream in self._past or not self._is_expected(message):
            return self.wake(now)
        outputs = self._change_stream(now, stream) if stream != self._stream else []
        outputs += self._dispatch(now, message)
        if self._confirm(now):
            outputs.append(Current())
        return outputs + self.wake(now)

    def wake(self, now: float) -> list[Output]:
        """Return the subscription changes for requests that are due, and `Stale` if that is due."""
        outputs: list[Output] = []
        if self._snapshot.due is not None and self._snapshot.due <= now:
            outputs += _replace_subscription(*self._snapshot.send(now, self._snapshot_topic))
        if self._replay.due is not None and self._replay.due <= now:
            outputs += _replace_subscription(*self._replay.send(now, self._replay_topic))
        outputs += self.check_stale(now)
        return outputs

    def check_stale(self, now: float) -> list[Stale]:
        """Return `Stale` if it is due. A client without a socket calls this instead of `wake`."""
        if self._stale_at is None or now < self._stale_at:
            return []
        self._stale_at = None
        self.is_stale = True
        return [Stale()]

    def _confirm(self, now: float) -> bool:
        """Postpone `Stale` if the statuses are complete; return whether they were stale."""
        if not self._statuses.has_joined or (self.is_stale and self._events.is_replaying):
            return False
        if self._snapshot.due is not None or self._is_publisher_stale:
            if self._stale_at is None and not self.is_stale:  # the very first snapshot is stale
                self._stale_at = now
            return False
        self._stale_at = now + STALE_S
        was_stale = self.is_stale
        self.is_stale = False
        return was_stale

    def _is_expected(self, message: Message) -> bool:
        """Return False for a response that does not match the current request."""
        match message:
            case SnapshotMessage(topic):
                return topic == self._snapshot.topic
            case Page(topic):
                # A page whose topic stayed subscribed would be sent again at every reconnection.
                return topic == self._replay.topic and self._replay.due is not None
        return True

    def _snapshot_topic(self, slot: int) -> bytes:
        return SnapshotRequest(self._client, slot, self._headers).topic

    def _replay_topic(self, slot: int) -> bytes:
        journal, after, since_ms = self._events.next_page
        return ReplayRequest(self._client, slot, journal, after, since_ms).topic

    def _change_stream(self, now: float, stream: str) -> list[Output]:
        """Handle a publisher restart, after which the sequence numbers start again."""
        if self._stream:
            self._past.append(self._stream)
        self._stream = stream
        # ZeroMQ has resent the snapshot subscription on reconnecting.
        self._snapshot.expect(now)
        self._statuses.change_stream()
        return self._events.change_stream(now) if self._has_events else []

    def _dispatch(self, now: float, message: Message) -> list[Output]:
        match message:
            case Live(header=header) if header == PROCESS_EVENT_HEADER:
                return self._events.handle_event(now, message) if self._has_events else []
            case Live() | RemovedMessage():
                return self._statuses.handle_status(now, message)
            case HeartbeatMessage(positions):
                return self._statuses.compare(now, positions) + self._compare(now, positions)
            case SnapshotMessage(_, positions):
                return self._statuses.apply_snapshot(message) + self._compare(now, positions)
            case Page():
                return [
                    Unsubscribe(self._replay.release()),
                    *self._events.handle_page(now, message),
                ]

    def _compare(self, now: float, positions: Positions) -> list[Output]:
        self._is_publisher_stale = positions.stale is True
        joined = self._statuses.has_joined
        return self._events.compare(now, positions) if self._has_events and joined else []


class _StatusTracker:
    """Applies statuses and removals to the cluster state, and detects gaps in their numbers."""

    def __init__(self, headers: Sequence[str], cluster: Cluster, request: RetryingRequest) -> None:
        self._names = (*(h for h in headers if h != PROCESS_EVENT_HEADER), REMOVED_NAME)
        self._cluster = cluster
        self._request = request
        self._last_seqs: dict[str, int] | None = None
        self.has_joined = False

    @property
    def has_snapshot(self) -> bool:
        return self._last_seqs is not None

    def change_stream(self) -> None:
        """Ignore all statuses until the restarted publisher has sent a snapshot."""
        self._last_seqs = None

    def handle_status(self, now: float, message: Live | RemovedMessage) -> list[Output]:
        """Apply a status or a removal. If earlier ones were lost, also request a snapshot."""
        name = message.header if isinstance(message, Live) else REMOVED_NAME
        seq = message.meta.seq
        if self._last_seqs is None or name not in self._last_seqs or seq <= self._last_seqs[name]:
            return []
        outputs = self._advance(name, seq - 1)
        if outputs:
            self._request.schedule(now)
        self._last_seqs[name] = seq
        if isinstance(message, RemovedMessage):
            if self._cluster.remove(message.gone):
                outputs.append(Vanished(message.gone.application, message.gone.process))
            return outputs
        self._cluster.apply(message.body, message.meta.facts)
        outputs.append(Status(message.body, message.meta.facts, message.meta.t))
        return outputs

    def compare(self, now: float, positions: Positions) -> list[Output]:
        """Report published messages that never arrived, and request a snapshot."""
        outputs = self._catch_up(positions)
        if outputs:
            self._request.schedule(now)
        return outputs

    def apply_snapshot(self, snapshot: SnapshotMessage) -> list[Output]:
        """Replace the cluster state with a snapshot, unless the snapshot is older."""
        seqs = snapshot.positions.seqs
        if self._last_seqs is not None and any(
            seqs.get(name, 0) < seq for name, seq in self._last_seqs.items()
        ):
            return []
        outputs = self._catch_up(snapshot.positions)
        self._last_seqs = {name: seqs.get(name, 0) for name in self._names}
        self._request.answered()
        changes = self._difference(snapshot)
        if not self.has_joined:
            self.has_joined = True
            return [*outputs, Joined()]
        return outputs + changes

    def _catch_up(self, positions: Positions) -> list[Output]:
        if self._last_seqs is None:
            return []
        seqs = positions.seqs
        return [gap for name in self._names for gap in self._advance(name, seqs.get(name, 0))]

    def _advance(self, name: str, seq: int) -> list[Output]:
        assert self._last_seqs is not None
        if seq <= self._last_seqs[name]:
            return []
        first = self._last_seqs[name] + 1
        self._last_seqs[name] = seq
        return [Gap(name, first, seq)]

    def _difference(self, snapshot: SnapshotMessage) -> list[Output]:
        keys = [key_of(body) for body, _ in snapshot.statuses]
        outputs: list[Output] = [
            Status(body, facts, snapshot.positions.t)
            for body, facts in snapshot.statuses
            if self._cluster.apply(body, facts)
        ]
        for health in self._cluster.health_missing_in(keys):
            self._cluster.apply(health.cleared())
            outputs.append(Status(health.cleared(), None, snapshot.positions.t))
        for gone in self._cluster.missing_in(keys):
            self._cluster.remove(gone)
            outputs.append(Vanished(gone.application, gone.process))
        self._cluster.forget_addresses_but(keys)
        return outputs


def _check_arguments(headers: Sequence[str], *beginnings: Cursor | int | None) -> None:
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


def _replace_subscription(before: bytes, after: bytes) -> list[Output]:
    return [*([Unsubscribe(before)] if before else []), Subscribe(after)]
