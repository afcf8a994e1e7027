"""Queues ordered notifications for a client, and tracks the position to resume from (the cursor).

The cursor advances only past notifications that the caller has taken from the queue.
"""

from __future__ import annotations

import secrets
import time
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import zmq

from supvisors.wire import HEADERS, WireError
from supvisors.wire.sync.cluster import Cluster
from supvisors.wire.sync.outputs import (
    Event,
    ForeignCursor,
    Lost,
    Missed,
    Notification,
    Output,
    Subscribe,
    Survived,
    Unsubscribe,
)
from supvisors.wire.sync.synchroniser import Synchroniser
from supvisors.wire.sync.watermarks import Cursor, CursorError, DeliveredCursor


@dataclass(frozen=True, slots=True)
class _Checkpoint:
    """A queue entry that advances the resume position once earlier entries are delivered."""

    place: Cursor | None
    sources: tuple[tuple[str, str, int], ...] = ()


_Entry = Notification | ForeignCursor | _Checkpoint


class SyncSession:
    """Turns the messages of one socket into a queue of ordered notifications.

    Args:
        set_option: applies `zmq.SUBSCRIBE` or `zmq.UNSUBSCRIBE` with a topic to the socket.
        on_malformed: called for each malformed message, which is then dropped.
        headers: the message types to receive.
        cursor: a saved value of `cursor` to resume from.
        since_ms: replay the events since this Unix time in ms.
        ago_ms: replay the events of the last `ago_ms` ms, by the publisher's clock.

    Raises:
        CursorError: the cursor is damaged.
        ValueError: the arguments cannot be combined.
    """

    def __init__(
        self,
        set_option: Callable[[int, bytes], None],
        on_malformed: Callable[[WireError], None],
        headers: Sequence[str] = HEADERS,
        cursor: str | None = None,
        since_ms: int | None = None,
        ago_ms: int | None = None,
    ) -> None:
        begin = None if cursor is None else Cursor.decode(cursor)
        self._synchroniser = Synchroniser(secrets.token_hex(8), headers, begin, since_ms, ago_ms)
        #: The position before the last notification, and the entries that were taken since.
        self._delivered = DeliveredCursor(begin, begin.high if begin else None)
        self._taken: tuple[_Entry, ...] = ()
        self._last_checkpoint = _Checkpoint(self._synchroniser.place)
        self._last_position = self._synchroniser.position
        self._waiting: deque[_Entry] = deque()
        self._set_option = set_option
        self._on_malformed = on_malformed

    @property
    def cluster(self) -> Cluster:
        """The current cluster state, which includes notifications that are still queued."""
        return self._synchroniser.cluster

    @property
    def cursor(self) -> str | None:
        """The position to resume from after the last delivered notification.

        It is None if the agent does not store past events.
        """
        taken = self._taken  # read first, because the client's thread may take the next entry
        delivered = self._delivered.copy()
        _advance(delivered, taken)
        return _encoded(delivered)

    @property
    def previous_cursor(self) -> str | None:
        """The position to resume from in order to receive the last notification again."""
        return _encoded(self._delivered)

    @property
    def is_stale(self) -> bool:
        """Whether the cluster state may be out of date."""
        return self._synchroniser.is_stale

    @property
    def is_replaying(self) -> bool:
        """Whether past events are still being replayed."""
        return self._synchroniser.is_replaying

    @property
    def due_s(self) -> float | None:
        """The number of seconds until `wake` must be called, or None if there is no need."""
        deadline = self._synchroniser.wake_at
        return None if deadline is None else max(0.0, deadline - time.monotonic())

    @property
    def waiting(self) -> int:
        """The number of queue entries that the caller has not consumed yet."""
        return len(self._waiting)

    def start(self) -> None:
        """Send the initial subscriptions. Call this once."""
        self._apply(self._synchroniser.start(time.monotonic()))

    def wake(self) -> None:
        """Send the requests that are due, and check for staleness. Read waiting messages first."""
        self._apply(self._synchroniser.wake(time.monotonic()))

    def handle(self, frames: Sequence[bytes]) -> None:
        """Process one message and queue the resulting notifications."""
        try:
            outputs = self._synchroniser.receive(time.monotonic(), frames)
        except WireError as error:
            self._on_malformed(error)
            return
        self._apply(outputs)

    def pop_notification(self) -> Notification | None:
        """Remove and return the next notification, or return None if the queue is empty.

        Raises:
            CursorError: the initial cursor belongs to another cluster.
        """
        if not self._waiting:
            return None
        self._take_checkpoints()
        _advance(self._delivered, self._taken)
        self._taken = ()
        if not self._waiting:
            return None
        item = self._waiting[0]
        assert not isinstance(item, _Checkpoint)
        if isinstance(item, ForeignCursor):
            raise CursorError(
                "invalid cursor: the saved position in the event stream belongs to another "
                "cluster. Hint: check the host and the port, or start without a cursor"
            )
        self._taken = (self._waiting.popleft(),)
        # Also apply the checkpoints that follow this item. A client that saves its cursor on
        # `Joined` or on a gap then neither misses later events nor receives the gap again.
        if self._waiting:
            self._take_checkpoints()
        return item

    def _take_checkpoints(self) -> None:
        while self._waiting and isinstance(self._waiting[0], _Checkpoint):
            self._taken += (self._waiting.popleft(),)

    def _apply(self, outputs: Sequence[Output]) -> None:
        if self._last_checkpoint.place is None and (beginning := self._synchroniser.beginning):
            self._last_position = beginning.journal, beginning.seq
            self._add_checkpoint(_Checkpoint(beginning))
        for output in outputs:
            match output:
                case Subscribe(topic):
                    self._set_option(zmq.SUBSCRIBE, topic)
                case Unsubscribe(topic):
                    self._set_option(zmq.UNSUBSCRIBE, topic)
                case _:
                    self._waiting.append(output)
        # A final event advances the cursor by itself, so it needs no checkpoint.
        last = outputs[-1] if outputs else None
        advanced = tuple(self._synchroniser.pop_advanced_sources())
        position = self._synchroniser.position
        if advanced or not isinstance(last, Event) or position != self._last_position:
            self._last_position = position
            self._add_checkpoint(_Checkpoint(self._synchroniser.place, advanced))

    def _add_checkpoint(self, checkpoint: _Checkpoint) -> None:
        if checkpoint != self._last_checkpoint:
            self._last_checkpoint = checkpoint
            self._waiting.append(checkpoint)


def _advance(cursor: DeliveredCursor, entries: Sequence[_Entry]) -> None:
    for entry in entries:
        match entry:
            case Event() | Lost() | Survived():
                cursor.advance(entry.id, entry.record)
            case Missed(address, boot, last=last):
                cursor.advance((address, boot, last), None)
            case _Checkpoint(place, sources):
                for source in sources:
                    cursor.advance(source, None)
                cursor.move_to(place)


def _encoded(delivered: DeliveredCursor) -> str | None:
    cursor = delivered.cursor
    return None if cursor is None else cursor.encode()
