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
from supvisors.wire.sync.outputs import Event, Missed, Notification, Output, Subscribe, Unsubscribe
from supvisors.wire.sync.synchroniser import Synchroniser
from supvisors.wire.sync.watermarks import Cursor, DeliveredCursor


@dataclass(frozen=True, slots=True)
class _Checkpoint:
    """A queue entry that advances the resume position once earlier entries are delivered."""

    position: tuple[str, int] | None
    delivered: int
    sources: tuple[tuple[str, str, int], ...] = ()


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
        ValueError: the cursor is invalid, or the arguments cannot be combined.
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
        self._delivered = DeliveredCursor(begin)
        self._last_checkpoint = _Checkpoint(
            self._synchroniser.position, self._synchroniser.delivered
        )
        self._waiting: deque[Notification | _Checkpoint] = deque()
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
        cursor = self._delivered.cursor
        return None if cursor is None else cursor.encode()

    @property
    def is_replaying(self) -> bool:
        """Whether past events are still being replayed."""
        return self._synchroniser.is_replaying

    @property
    def due_s(self) -> float | None:
        """The number of seconds until `wake` must be called, or None if no request is pending."""
        deadline = self._synchroniser.deadline
        return None if deadline is None else max(0.0, deadline - time.monotonic())

    @property
    def waiting(self) -> int:
        """The number of queue entries that the caller has not consumed yet."""
        return len(self._waiting)

    def start(self) -> None:
        """Send the initial subscriptions. Call this once."""
        self._apply(self._synchroniser.start(time.monotonic()))

    def wake(self) -> None:
        """Send the snapshot and replay requests that are due. Safe to call at any time."""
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
        """Remove and return the next notification, or return None if the queue is empty."""
        self._apply_checkpoints()
        if not self._waiting:
            return None
        item = self._waiting.popleft()
        assert not isinstance(item, _Checkpoint)
        match item:
            case Event(id=source, record=record):
                self._delivered.advance(source, record)
            case Missed(address, boot, last=last):
                self._delivered.advance((address, boot, last), None)
        # Also apply the checkpoints that follow this item. A client that saves its cursor on
        # `Joined` or on a gap then neither misses later events nor receives the gap again.
        self._apply_checkpoints()
        return item

    def _apply_checkpoints(self) -> None:
        """Remove the position markers at the head of the queue, and advance the resume position."""
        while self._waiting and isinstance(checkpoint := self._waiting[0], _Checkpoint):
            for source in checkpoint.sources:
                self._delivered.advance(source, None)
            self._delivered.move_to(checkpoint.position, checkpoint.delivered)
            self._waiting.popleft()

    def _apply(self, outputs: Sequence[Output]) -> None:
        if (
            self._last_checkpoint.position is None
            and (beginning := self._synchroniser.beginning) is not None
        ):
            self._add_checkpoint(_Checkpoint(beginning, beginning[1]))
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
        is_covered_by_event = (
            isinstance(last, Event)
            and self._synchroniser.position == self._last_checkpoint.position
        )
        if advanced or not is_covered_by_event:
            self._add_checkpoint(
                _Checkpoint(self._synchroniser.position, self._synchroniser.delivered, advanced)
            )

    def _add_checkpoint(self, checkpoint: _Checkpoint) -> None:
        if checkpoint != self._last_checkpoint:
            self._last_checkpoint = checkpoint
            self._waiting.append(checkpoint)
