"""History entries and marks of skipped events, until they are in the journal's file.

Invariants: bounded; the loop never waits for the disk; what could not be written is written later.
A kill costs the history entries of the last moment.
"""

from __future__ import annotations

import threading

from supvisors.journal.database import Database
from supvisors.journal.records import HISTORY_ENTRIES_MAX, HistoryEntry


class PendingHistory:
    """The history entries and the marks of skipped events that wait to be written."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._happened: list[HistoryEntry] = []
        #: the highest number of each life
        self._passed: dict[tuple[str, str], int] = {}

    def keep(self, entry: HistoryEntry) -> None:
        """Take what happened."""
        with self._lock:
            self._happened.append(entry)
            del self._happened[:-HISTORY_ENTRIES_MAX]

    def pass_over(self, source: tuple[str, str, int]) -> None:
        """Take an event that will never be taken, and with it all before."""
        with self._lock:
            address, boot, number = source
            self._passed[address, boot] = max(number, self._passed.get((address, boot), 0))

    def write(self, database: Database) -> None:
        """Write all that waits.

        Raises:
            CorruptJournalError: the file is not whole.
            sqlite3.OperationalError: it cannot be written; everything waits on.
        """
        with self._lock:
            passed = self._passed
            self._passed = {}
            happened = self._happened
            self._happened = []
        try:
            if passed:
                database.pass_over([(*life, number) for life, number in passed.items()])
                passed = {}
            if happened:
                database.keep(happened)
        except BaseException:
            with self._lock:
                self._passed = passed | self._passed
                self._happened[:0] = happened
            raise
