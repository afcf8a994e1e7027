"""Bounded in-memory buffers for the data that the writer thread has not committed yet."""

from __future__ import annotations

import threading
from collections.abc import Iterable
from operator import attrgetter
from typing import Final

from supvisors.journal.database import Database, JournalRow
from supvisors.journal.records import AVAILABILITY_WINDOW_MS, BoundedHistory, HistoryEntry

#: Limits on the number of buffered events and on the total length of their records.
COUNT_MAX: Final = 50_000
LENGTH_MAX: Final = 20 * 1024 * 1024
_RECORD: Final = attrgetter("record")


class WriteBuffer:
    """The uncommitted events, in the order in which they were added.

    Args:
        rows: the events recovered from the previous agent's spool.

    Attributes:
        queued: the events added since the last write began.
        writing: the batch that is being written, or that failed and must be retried.
    """

    def __init__(self, rows: Iterable[JournalRow] = ()) -> None:
        self.queued = list(rows)
        self.writing: list[JournalRow] = []
        self._length = _length(self.queued)

    def has_capacity(self) -> bool:
        """Return whether another event fits into the buffer."""
        count = len(self.queued) + len(self.writing)
        return count < COUNT_MAX and self._length < LENGTH_MAX

    def add(self, row: JournalRow) -> None:
        """Queue an event for the next batch."""
        self.queued.append(row)
        self._length += len(row.record)

    def begin(self) -> None:
        """Make the queued events the batch that is being written to the database (`writing`)."""
        assert not self.writing, "they are not written yet"
        self.writing = self.queued
        self.queued = []

    def end(self) -> int:
        """Discard the committed batch, and return the total length of its records."""
        length = _length(self.writing)
        self.writing = []
        self._length -= length
        return length

    def all(self) -> tuple[JournalRow, ...]:
        """Return all uncommitted events."""
        return (*self.writing, *self.queued)


class PendingHistory:
    """Buffers history entries, availability and the positions of skipped events until a commit.

    This class is thread-safe. Its history entries and availability are lost if the agent is killed.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._entries = BoundedHistory()
        #: by address and boot ID: the highest skipped event number
        self._skipped: dict[tuple[str, str], int] = {}
        self._availability: dict[int, bytes] = {}

    def put_availability(self, start_ms: int, data: bytes) -> None:
        """Queue the availability of one period, dropping the periods that have expired."""
        with self._lock:
            self._availability = {
                other_ms: other
                for other_ms, other in (self._availability | {start_ms: data}).items()
                if abs(other_ms - start_ms) < AVAILABILITY_WINDOW_MS
            }

    def add_history(self, entry: HistoryEntry) -> None:
        """Queue a history entry, dropping the oldest if there are too many."""
        with self._lock:
            self._entries.append(entry)

    def skip_to(self, source: tuple[str, str, int]) -> None:
        """Queue a note that a host's missing events up to (address, boot ID, number) are lost."""
        with self._lock:
            address, boot, number = source
            self._skipped[address, boot] = max(number, self._skipped.get((address, boot), 0))

    def write(self, database: Database) -> None:
        """Write the pending data. After an error, the unwritten data stays pending.

        Raises:
            CorruptJournalError: the database is corrupt.
            sqlite3.OperationalError: the database cannot be written.
        """
        with self._lock:
            skipped = self._skipped
            self._skipped = {}
            entries = list(self._entries)
            self._entries = BoundedHistory()
            availability = self._availability
            self._availability = {}
        try:
            for start_ms, data in availability.items():
                database.put_availability(start_ms, data)
            if skipped:
                database.skip_to(
                    [(*incarnation, number) for incarnation, number in skipped.items()]
                )
                skipped = {}
            if entries:
                database.add_history(entries)
        except BaseException:
            with self._lock:
                self._availability = availability | self._availability
                self._skipped = skipped | self._skipped
                self._entries = BoundedHistory((*entries, *self._entries))
            raise


def _length(rows: Iterable[JournalRow]) -> int:
    """Return the total length of the records, avoiding a slow Python loop that holds the GIL."""
    return sum(map(len, map(_RECORD, rows)))
