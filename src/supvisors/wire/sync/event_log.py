"""The process events of a client: live ones, joined to those of the journal.

Invariants: an event is told once, by its source. Live events wait while a replay goes on, so
    that all are told in the order of their publication. The numbers of a life of a supervisord
    have no holes: those that were not told are `Missed`.
"""

from __future__ import annotations

from typing import Final

import msgspec

from supvisors.model import ProcessEvent
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire.dialect2 import Live, Page, PageMeta, Positions, RecordMessage, Sources
from supvisors.wire.requests import ANY_JOURNAL
from supvisors.wire.sync.outputs import Event, Gap, Missed, Output
from supvisors.wire.sync.retry import RetryingRequest
from supvisors.wire.sync.watermarks import Cursor, HighWatermarks, JournalPosition

#: Live events that wait for a replay; later ones are asked for again.
WAITING_MAX: Final = 100_000


class EventLog:
    """Which process events were told, and which are still to be had.

    Args:
        request: the request for a replay.
        cursor, since_ms, ago_ms: where to begin; without them, with what is published next.

    Attributes:
        is_replaying: a replay is under way.
        beginning: the first position that was known, before anything was told from there on.
    """

    def __init__(
        self,
        request: RetryingRequest,
        cursor: Cursor | None,
        since_ms: int | None,
        ago_ms: int | None = None,
    ) -> None:
        self._request = request
        self._watermarks = HighWatermarks(cursor.high if cursor else None)
        self._journal_position = JournalPosition(cursor)
        self.beginning = self.position
        self._since_ms = since_ms
        self._ago_ms = ago_ms
        #: Number in the stream of the last event told, None before the first stand.
        self._held: int | None = None
        self.is_replaying = False
        self._waiting: dict[int, Live] = {}
        self._noted: list[tuple[str, str, int]] = []

    @property
    def position(self) -> tuple[str, int] | None:
        """Journal, and number up to which everything was told and is safe; None outside."""
        return self._journal_position.position

    @property
    def told(self) -> int:
        """Number in that journal up to which everything was told, live events included."""
        return self._journal_position.told

    @property
    def cursor(self) -> Cursor | None:
        return self._journal_position.cursor(self._watermarks)

    @property
    def wanted(self) -> tuple[str, int | None, int | None]:
        """Journal, number and time of the page that is wanted now."""
        if self.position is None:
            return ANY_JOURNAL, None, self._since_ms or 0
        return *self.position, None

    def take_noted(self) -> list[tuple[str, str, int]]:
        """Return and forget the sources that became known without any event of theirs."""
        noted = self._noted
        self._noted = []
        return noted

    def enter(self, now: float) -> list[Output]:
        """Another stream: its numbers begin anew, and the end of the last one may be lost."""
        if self._held is None:
            return []
        self._waiting.clear()
        lost_from = self._held + 1
        self._held = 0
        if self.is_replaying:
            return []
        if self.position is None:
            return [Gap(PROCESS_EVENT_HEADER, lost_from, 0)]
        self._replay(now)
        return []

    def take(self, now: float, message: Live) -> list[Output]:
        """Take a live event."""
        seq = message.meta.seq
        if self._held is None or seq <= self._held:
            return []
        if seq == self._held + 1 and not self.is_replaying and not self._waiting:
            self._held = seq
            return self._tell(_event_of(message))
        if len(self._waiting) < WAITING_MAX:
            self._waiting[seq] = message
        return [] if self.is_replaying else self._drain(now)

    def compare(self, now: float, positions: Positions) -> list[Output]:
        """Notice that the last events were lost, or that all up to here are there."""
        seq = positions.seqs[PROCESS_EVENT_HEADER]
        if self._held is None:
            return self._begin(now, positions, seq)
        if self.is_replaying:
            return []
        outputs: list[Output] = []
        if seq > self._held:
            outputs = self._miss(now, seq)
        elif seq == self._held:
            self._move_to(positions)
        return outputs + self._reach(positions.sources) if seq == self._held else outputs

    def turn(self, now: float, page: Page) -> list[Output]:
        """Take a page of the replay that is under way."""
        meta = page.meta
        if meta.gone is not None:
            return self._lose(now, meta, meta.gone)
        assert meta.journal is not None
        outputs: list[Output] = []
        for record in page.records:
            outputs += self._read(meta.journal.id, record)
        if meta.next is not None:
            self._settle(meta.journal.id, meta.next)
            self._request.go_on(now)
            return outputs
        assert meta.live_from is not None
        assert self._held is not None
        if self.position is None:
            self._settle(meta.journal.id, meta.journal.seq)
        self._held = max(self._held, meta.live_from - 1)
        return outputs + self._reach(meta.sources) + self._end_replay(now)

    def _begin(self, now: float, positions: Positions, seq: int) -> list[Output]:
        self._held = seq
        if self._ago_ms is not None:  # by the clock that dated the records, not by ours
            self._since_ms = max(0, positions.t - self._ago_ms)
        if self.position is not None or self._since_ms is not None:
            if positions.journal is not None:
                self._replay(now)
                return []
            return self._give_up() + self._reach(positions.sources)
        self._move_to(positions)
        return self._reach(positions.sources)

    def _move_to(self, positions: Positions) -> None:
        """Everything up to a stand was told."""
        if positions.journal is None:
            self._journal_position.move(None)
        else:
            self._settle(positions.journal.id, positions.journal.seq)

    def _settle(self, journal: str, seq: int) -> None:
        """Everything up to this number of the journal was told."""
        if self.position is None or self.position[0] != journal or self.position[1] < seq:
            self._journal_position.move((journal, seq))

    def _replay(self, now: float) -> None:
        self.is_replaying = True
        self._request.want(now)

    def _read(self, journal: str, record: RecordMessage) -> list[Output]:
        outputs: list[Output] = []
        if self.position is None:  # the first record since a time
            self.beginning = (journal, max(0, record.seq - 1))
            self._journal_position.move(self.beginning)
        assert self.position is not None
        if record.seq <= self.position[1]:
            return []
        if record.seq > self._journal_position.told + 1:
            outputs.append(
                Gap(PROCESS_EVENT_HEADER, self._journal_position.told + 1, record.seq - 1)
            )
        self._journal_position.move((journal, record.seq))
        event = Event(record.body, record.id, record.facts, record.t, record.seq)
        return outputs + self._tell(event)

    def _lose(self, now: float, meta: PageMeta, first_held: int) -> list[Output]:
        """The requested records are gone: say so, go on with what is left."""
        if meta.journal is None:
            return [*self._give_up(), *self._end_replay(now)]
        outputs: list[Output] = []
        if self.position is not None:
            told = self._journal_position.told
            if self.position[0] != meta.journal.id:
                outputs.append(Gap(PROCESS_EVENT_HEADER, told + 1, 0))
            elif first_held > told + 1:
                outputs.append(Gap(PROCESS_EVENT_HEADER, told + 1, first_held - 1))
        self._journal_position.move((meta.journal.id, max(0, first_held - 1)))
        self._request.go_on(now)
        return outputs

    def _give_up(self) -> list[Output]:
        """There is no journal any more."""
        told = self._journal_position.told
        self._journal_position.move(None)
        self._since_ms = None
        return [Gap(PROCESS_EVENT_HEADER, told + 1, 0)]

    def _end_replay(self, now: float) -> list[Output]:
        self.is_replaying = False
        self._request.answered()
        return self._drain(now)

    def _drain(self, now: float) -> list[Output]:
        """Tell what waited, as far as it has no hole."""
        assert self._held is not None
        outputs: list[Output] = []
        for seq in sorted(self._waiting):
            if seq > self._held + 1:
                outputs += self._miss(now, seq - 1)
                if self.is_replaying:
                    break
            message = self._waiting.pop(seq)
            if seq > self._held:
                self._held = seq
                outputs += self._tell(_event_of(message))
        return outputs

    def _tell(self, event: Event) -> list[Output]:
        self._journal_position.tell(event.record)
        missed = self._missed_before(event.id)
        return [*missed, event] if self._watermarks.take(event.id) else []

    def _reach(self, sources: Sources | msgspec.UnsetType) -> list[Output]:
        """All that was published up to here was told: what its sources had beyond is missed."""
        outputs: list[Output] = []
        for address, (boot, last) in sorted((sources or {}).items()):
            missed = self._missed_before((address, boot, last + 1))
            outputs += missed
            if self._watermarks.take((address, boot, last)) and not missed:
                self._noted.append((address, boot, last))
        return outputs

    def _missed_before(self, source: tuple[str, str, int]) -> list[Output]:
        numbers = self._watermarks.missing(source)
        return [] if numbers is None else [Missed(source[0], source[1], *numbers)]

    def _miss(self, now: float, last: int) -> list[Output]:
        """Events up to `last` did not come: have them replayed, or say that they are lost."""
        assert self._held is not None
        if self.position is not None:
            self._replay(now)
            return []
        first = self._held + 1
        self._held = last
        return [Gap(PROCESS_EVENT_HEADER, first, last)]


def _event_of(message: Live) -> Event:
    assert isinstance(message.body, ProcessEvent)
    meta = message.meta
    assert meta.id is not None
    return Event(message.body, meta.id, meta.facts, meta.t, meta.record)
