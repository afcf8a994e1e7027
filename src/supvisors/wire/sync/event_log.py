"""Merges live process events with events that are replayed from the publisher's journal.

Each event is delivered once, identified by its source ID. Live events are buffered during a replay,
so that all events are delivered in the order of publication. A jump in the event numbers of a host
is reported as `Missed`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

import msgspec

from supvisors.domain.model import ProcessEvent
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire.dialect2 import (
    Boots,
    Live,
    Page,
    PageMeta,
    Positions,
    RecordMessage,
    Source,
    Sources,
)
from supvisors.wire.requests import ANY_JOURNAL
from supvisors.wire.sync.move import Move
from supvisors.wire.sync.outputs import (
    ForeignCursor,
    Gap,
    Missed,
    Output,
    ProcessRecord,
    kind_of_record,
)
from supvisors.wire.sync.retry import RetryingRequest
from supvisors.wire.sync.watermarks import (
    MOVING,
    Cursor,
    HighWatermarks,
    JournalPosition,
    cursor_at,
)

#: The maximum number of live events buffered during a replay. Later ones are replayed too.
WAITING_MAX: Final = 100_000

#: Given the index of another journal, returns events that the client has but its cursor omits.
Recognise = Callable[[Boots], Iterable[Source]]


class EventLog:
    """Tracks which process events were delivered, and requests the missing ones.

    Args:
        request: the retry state of replay requests.
        cursor, since_ms, ago_ms: where to start. By default, only new events are delivered.

    Attributes:
        is_replaying: whether a replay is in progress.
        beginning: the journal position before the first delivered event, once it is known.
    """

    def __init__(
        self,
        request: RetryingRequest,
        cursor: Cursor | None,
        since_ms: int | None,
        ago_ms: int | None = None,
        recognise: Recognise | None = None,
    ) -> None:
        self._request = request
        self._watermarks = HighWatermarks(cursor.high if cursor else None)
        self._journal_position = JournalPosition(cursor)
        self.beginning = self._journal_position.place
        self._recognise = recognise
        #: The publisher's cluster, while it differs from that of the initial cursor.
        self._other_cluster = ""
        self._move: Move | None = None
        #: The gap to report before the next `Missed` of a move.
        self._move_gap: Gap | None = None
        self._since_ms = since_ms
        self._ago_ms = ago_ms
        #: The sequence number of the last live event handled; None before the first snapshot.
        self._last_seq: int | None = None
        self.is_replaying = False
        self._waiting: dict[int, Live] = {}
        self._advanced_sources: list[tuple[str, str, int]] = []

    @property
    def position(self) -> tuple[str, int] | None:
        """The journal ID and the last record that is both delivered and durable, or None."""
        return self._journal_position.position

    @property
    def delivered(self) -> int:
        """The number of the last delivered record, including live events."""
        return self._journal_position.delivered

    @property
    def place(self) -> Cursor | None:
        """The cursor without its event numbers."""
        place = self._journal_position.place
        if place is None or self._move is None:
            return place
        return Cursor(MOVING, 0, {}, None, self._move.t, place.cluster)

    @property
    def cursor(self) -> Cursor | None:
        return cursor_at(self.place, self._watermarks)

    @property
    def next_page(self) -> tuple[str, int | None, int | None]:
        """The journal ID, record number and start time to request the next page with."""
        if self.position is None:
            return ANY_JOURNAL, None, self._since_ms or 0
        return *self.position, None

    def pop_advanced_sources(self) -> list[tuple[str, str, int]]:
        """Return and clear the IDs of the events that were marked as seen without being delivered.

        Each ID is (address, boot ID, event number), and covers the earlier events of that boot.
        """
        sources = self._advanced_sources
        self._advanced_sources = []
        return sources

    def change_stream(self, now: float) -> list[Output]:
        """Handle a publisher restart: replay the missed events, or report a possible gap."""
        if self._last_seq is None:
            return []
        self._waiting.clear()
        lost_from = self._last_seq + 1
        self._last_seq = 0
        if self.is_replaying:
            return []
        if self.position is None:
            return [Gap(PROCESS_EVENT_HEADER, lost_from, 0)]
        self._replay(now)
        return []

    def handle_event(self, now: float, message: Live) -> list[Output]:
        """Deliver a live event, or buffer it if earlier events are still missing."""
        seq = message.meta.seq
        if self._last_seq is None or seq <= self._last_seq:
            return []
        if seq == self._last_seq + 1 and not self.is_replaying and not self._waiting:
            self._last_seq = seq
            return self._deliver(_event_of(message))
        if len(self._waiting) < WAITING_MAX:
            self._waiting[seq] = message
        return [] if self.is_replaying else self._drain(now)

    def compare(self, now: float, positions: Positions) -> list[Output]:
        """Check the publisher's latest sequence numbers for events that this client has missed.

        If no event is missing, advance the position to resume from.
        """
        seq = positions.seqs[PROCESS_EVENT_HEADER]
        if self._last_seq is None:
            return self._begin(now, positions, seq)
        if self.is_replaying:
            return []
        self._journal_position.set_cluster(positions.cluster or "")
        self._end_move()
        outputs: list[Output] = []
        if seq > self._last_seq:
            outputs = self._handle_gap(now, seq)
        elif seq == self._last_seq:
            self._move_to(positions)
        return (
            outputs + self._check_sources(positions.sources) if seq == self._last_seq else outputs
        )

    def handle_page(self, now: float, page: Page) -> list[Output]:
        """Deliver a page of the current replay, and request the next page if there is one."""
        meta = page.meta
        if meta.gone is not None:
            return self._handle_expired_records(now, meta, meta.gone)
        assert meta.journal is not None
        outputs: list[Output] = []
        for record in page.records:
            outputs += self._handle_record(meta.journal.id, record)
        if meta.next is not None:
            self._advance_to(meta.journal.id, meta.next)
            self._request.schedule_next(now)
            return outputs
        assert meta.live_from is not None
        assert self._last_seq is not None
        if self.position is None:
            self._advance_to(meta.journal.id, meta.journal.seq, meta.t)
        self._last_seq = max(self._last_seq, meta.live_from - 1)
        if self._move is not None:
            outputs += self._skip_to(self._move.end_replay())
        return outputs + self._check_sources(meta.sources) + self._end_replay(now)

    def _begin(self, now: float, positions: Positions, seq: int) -> list[Output]:
        self._last_seq = seq
        cluster = positions.cluster or ""
        if self._journal_position.cluster in ("", cluster):
            self._journal_position.set_cluster(cluster)
        else:
            self._other_cluster = cluster
        if self._ago_ms is not None:  # use the publisher's clock, as the records do
            self._since_ms = max(0, positions.t - self._ago_ms)
        if self.position is not None or self._since_ms is not None:
            if positions.journal is not None:
                self._replay(now)
                return []
            latest = (positions.sources or {}).items()
            is_common = any(boot in self._watermarks.boots(name) for name, (boot, _) in latest)
            if self._other_cluster and not is_common:
                return self._reject_cursor()
            return self._leave_journal() + self._check_sources(positions.sources)
        self._move_to(positions)
        return self._check_sources(positions.sources)

    def _reject_cursor(self) -> list[Output]:
        """Report a cursor from another cluster, and deliver no events from now on."""
        self.is_replaying = True
        self._request.answered()
        return [ForeignCursor()]

    def _move_to(self, positions: Positions) -> None:
        """Advance the resume position to the end of the publisher's journal, if it has one."""
        if positions.journal is None:
            self._journal_position.move(None)
        else:
            self._advance_to(positions.journal.id, positions.journal.seq, positions.t)

    def _advance_to(self, journal: str, seq: int, t: int = 0) -> None:
        """Record that all events up to this journal record were delivered."""
        if self.position is None or self.position[0] != journal or self.position[1] < seq:
            self._journal_position.move((journal, seq), t)

    def _replay(self, now: float) -> None:
        self.is_replaying = True
        self._request.schedule(now)

    def _handle_record(self, journal: str, record: RecordMessage) -> list[Output]:
        outputs: list[Output] = []
        if self.position is None:  # the first record of a replay by time
            self._journal_position.move((journal, max(0, record.seq - 1)), self._since_ms or 0)
            self.beginning = self._journal_position.place
        assert self.position is not None
        if record.seq <= self.position[1]:
            return []
        if record.seq > self._journal_position.delivered + 1 and self._move is None:
            outputs.append(
                Gap(PROCESS_EVENT_HEADER, self._journal_position.delivered + 1, record.seq - 1)
            )
        self._journal_position.move((journal, record.seq), record.t)
        kind = kind_of_record(record.id[0], record.body)
        event = kind(record.body, record.id, record.facts, record.t, record.seq)
        return outputs + self._deliver(event)

    def _handle_expired_records(
        self, now: float, meta: PageMeta, first_available: int
    ) -> list[Output]:
        """Report records that the journal no longer has, and continue with the oldest one left."""
        if meta.journal is None:
            return [*self._leave_journal(), *self._end_replay(now)]
        outputs: list[Output] = []
        if self.position is not None:
            delivered = self._journal_position.delivered
            if isinstance(meta.boots, dict):
                move = self._find_place(meta.boots)
                if self._other_cluster and not move.has_common_boot:
                    return self._reject_cursor()
                outputs = self._begin_move(move)
            elif self.position[0] != meta.journal.id:  # the publisher is too old to send an index
                self._move = None
                outputs.append(Gap(PROCESS_EVENT_HEADER, delivered + 1, 0))
            elif first_available > delivered + 1 and self._move is None:
                outputs.append(Gap(PROCESS_EVENT_HEADER, delivered + 1, first_available - 1))
        self._journal_position.move((meta.journal.id, max(0, first_available - 1)))
        self._request.schedule_next(now)
        return outputs

    def _find_place(self, boots: Boots) -> Move:
        if self._recognise is not None:
            for source in self._recognise(boots):
                self._watermarks.advance(source)
        t = self._journal_position.t if self._move is None else self._move.t
        return Move(boots, self._watermarks, t)

    def _begin_move(self, move: Move) -> list[Output]:
        """Continue in another journal, and report a gap at once if its size cannot be known."""
        self._journal_position.set_cluster(self._other_cluster)
        self._other_cluster = ""
        self._move = move
        self._move_gap = Gap(PROCESS_EVENT_HEADER, self.delivered + 1, 0)
        outputs = self._pop_move_gap() if move.is_uncertain else []
        return outputs + self._skip_to(move.unknown)

    def _pop_move_gap(self) -> list[Output]:
        gap = self._move_gap
        self._move_gap = None
        return [] if gap is None else [gap]

    def _end_move(self) -> None:
        """Use the new journal in the cursor, once its later records are all new to the client."""
        if self._move is not None and not self._move.is_behind and not self.is_replaying:
            self._move = None

    def _leave_journal(self) -> list[Output]:
        """Forget the journal position and report lost events, as the publisher has no journal."""
        delivered = self._journal_position.delivered
        self._journal_position.move(None)
        self._since_ms = None
        self._move = None
        return [Gap(PROCESS_EVENT_HEADER, delivered + 1, 0)]

    def _end_replay(self, now: float) -> list[Output]:
        self.is_replaying = False
        self._other_cluster = ""
        self._move_gap = None
        self._end_move()
        self._request.answered()
        return self._drain(now)

    def _drain(self, now: float) -> list[Output]:
        """Deliver the buffered events in order, until a gap requires another replay."""
        assert self._last_seq is not None
        outputs: list[Output] = []
        for seq in sorted(self._waiting):
            if seq > self._last_seq + 1:
                outputs += self._handle_gap(now, seq - 1)
                if self.is_replaying:
                    break
            message = self._waiting.pop(seq)
            if seq > self._last_seq:
                self._last_seq = seq
                outputs += self._deliver(_event_of(message))
        return outputs

    def _deliver(self, event: ProcessRecord) -> list[Output]:
        self._journal_position.mark_delivered(event.record)
        outputs: list[Output] = []
        if self._move is not None:
            if self._move.is_past(event):
                return []
            outputs = self._skip_to(self._move.pop_runs_before(*event.id[:2]))
        outputs += self._missed_before(event.id)
        if self._watermarks.advance(event.id):
            outputs.append(event)
        return outputs

    def _check_sources(self, sources: Sources | msgspec.UnsetType) -> list[Output]:
        """Report the events that occurred on a host but were never published.

        `sources` has the latest event number of each host. Call this only after all published
        events have been delivered.
        """
        move = self._move
        return self._skip_to(
            (address, boot, last)
            for address, (boot, last) in sorted((sources or {}).items())
            if move is None or not move.is_past_run(address, boot)
        )

    def _skip_to(self, sources: Iterable[Source]) -> list[Output]:
        """Mark the events up to these IDs as seen, and report those that were not delivered."""
        outputs: list[Output] = []
        for address, boot, last in sources:
            missed = self._missed_before((address, boot, last + 1))
            outputs += missed
            if self._watermarks.advance((address, boot, last)) and not missed:
                self._advanced_sources.append((address, boot, last))
        return outputs

    def _missed_before(self, source: tuple[str, str, int]) -> list[Output]:
        numbers = self._watermarks.missing(source)
        if numbers is None:
            return []
        return [*self._pop_move_gap(), Missed(source[0], source[1], *numbers)]

    def _handle_gap(self, now: float, last: int) -> list[Output]:
        """Replay the missing events up to `last`, or report them as lost if there is no journal."""
        assert self._last_seq is not None
        if self.position is not None:
            self._replay(now)
            return []
        first = self._last_seq + 1
        self._last_seq = last
        return [Gap(PROCESS_EVENT_HEADER, first, last)]


def _event_of(message: Live) -> ProcessRecord:
    assert isinstance(message.body, ProcessEvent)
    meta = message.meta
    assert meta.id is not None
    kind = kind_of_record(meta.id[0], message.body)
    return kind(message.body, meta.id, meta.facts, meta.t, meta.record)
