"""Write access to the journal's SQLite database.

A *watermark* is the highest event number seen from one lifetime of a supervisord. Events and their
watermarks are appended in one transaction.

Every statement that touches many rows must be a single SQLite step. The `sqlite3` module releases
the GIL for each step, and reacquiring it takes up to 5 ms while the event loop is busy. Inserting
1,000 rows one by one took 0.8 s, compared with 20 ms for a single statement.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import sqlite3
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple, TypeVar

from supvisors.daemon.clock import wall_clock_ms
from supvisors.journal.records import (
    AVAILABILITY_WINDOW_MS,
    CRASH_KIND,
    FORMAT,
    HISTORY_ENTRIES_MAX,
    NAME,
    PROCESS_KIND,
    CorruptJournalError,
    HistoryEntry,
    Incarnations,
    JournalReader,
    as_corruption,
)
from supvisors.wire.requests import NUMBER_MAX

#: Maximum number of rows in one INSERT statement.
CHUNK_ROWS: Final = 512
#: Fraction of the rows that is deleted when the database exceeds its size limit.
TRIM_FRACTION: Final = 0.1

_CRASH_ROW: Final = attrgetter("t_ms", "who", "why", "address", "crashes", "first_ms")
_SETTINGS: Final = (
    "PRAGMA auto_vacuum = INCREMENTAL",
    "PRAGMA journal_mode = WAL",
    # Events that were reported to clients as saved must survive a power failure.
    "PRAGMA synchronous = FULL",
    "PRAGMA journal_size_limit = 4194304",
)
_FIND_INVALID_ROW: Final = (
    "SELECT seq FROM event WHERE seq < 1 OR typeof(t) != 'integer' OR t NOT BETWEEN 0 AND ? "
    "OR typeof(record) != 'text' LIMIT 1"
)
_SCHEMA: Final = (
    "CREATE TABLE IF NOT EXISTS about (format INTEGER NOT NULL, identity TEXT NOT NULL)",
    "CREATE TABLE IF NOT EXISTS event "
    "(seq INTEGER PRIMARY KEY, t INTEGER NOT NULL, record TEXT NOT NULL)",
    # The watermark of each incarnation. The latest incarnation has the highest rank.
    "CREATE TABLE IF NOT EXISTS high (address TEXT NOT NULL, boot TEXT NOT NULL, "
    "number INTEGER NOT NULL, rank INTEGER NOT NULL, PRIMARY KEY (address, boot))",
    # An index from event numbers to rows, with one entry per incarnation and written batch. A
    # search that finds no entry starts at the oldest row.
    "CREATE TABLE IF NOT EXISTS mark (address TEXT NOT NULL, boot TEXT NOT NULL, "
    "number INTEGER NOT NULL, seq INTEGER NOT NULL, PRIMARY KEY (address, boot, number)) "
    "WITHOUT ROWID",
    "CREATE TABLE IF NOT EXISTS happening (t INTEGER NOT NULL, kind TEXT NOT NULL, "
    "who TEXT NOT NULL, what TEXT NOT NULL, why TEXT NOT NULL)",
    # Further columns for the entries of commands. 3.0.0b3 could not write to a wider table.
    "CREATE TABLE IF NOT EXISTS command (t INTEGER NOT NULL, kind TEXT NOT NULL, "
    "who TEXT NOT NULL, id TEXT NOT NULL, targets TEXT NOT NULL, UNIQUE (t, kind, who))",
    "CREATE TABLE IF NOT EXISTS crash (t INTEGER NOT NULL, who TEXT NOT NULL, why TEXT NOT NULL, "
    "address TEXT NOT NULL, count INTEGER NOT NULL, first INTEGER NOT NULL, "
    "UNIQUE (who, address, first))",
    "CREATE TABLE IF NOT EXISTS availability (start INTEGER PRIMARY KEY, data BLOB NOT NULL)",
)


@dataclass(frozen=True, slots=True)
class JournalLimits:
    """Retention limits. The oldest events are deleted when either limit is reached.

    Attributes:
        bytes_max: maximum size of the data. The files may be up to 10 MB larger.
        age_max_days: maximum age of an event.
    """

    bytes_max: int
    age_max_days: int


class JournalRow(NamedTuple):
    """One stored event.

    Attributes:
        seq: the sequence number in the journal.
        t_ms: when it was first published, in POSIX ms; never less than in the previous row.
        source: the address, the boot ID of its supervisord, and the event number.
        record: the JSON text that is sent in a replay.
    """

    seq: int
    t_ms: int
    source: tuple[str, str, int]
    record: str


_Row = TypeVar("_Row")
_VALUES: Final = itemgetter(0, 1, 3)
_SOURCE: Final = itemgetter(2)
_INCARNATION: Final = itemgetter(slice(0, 2))


class Database(JournalReader):
    """A writable journal database, which is created if it does not exist.

    Only one thread may use it at a time. Any method can raise the errors below.

    Args:
        directory: an existing directory.

    Raises:
        CorruptJournalError: the file is not a valid journal.
        sqlite3.OperationalError: the file cannot be opened or written, for example because the disk
        is full. The failed statement or transaction has changed nothing.
    """

    def _prepare(self) -> None:
        for statement in _SETTINGS:
            self._db.execute(statement)
        with self._transaction():
            for statement in _SCHEMA:
                self._db.execute(statement)
            if not self._scalar("SELECT count(*) FROM about"):
                about = (FORMAT, secrets.token_hex(8))
                self._db.execute("INSERT INTO about VALUES (?, ?)", about)

    def check(self) -> None:
        """Check the integrity of the whole file, and raise `CorruptJournalError` on failure."""
        with as_corruption():
            result = self._scalar("PRAGMA quick_check(1)")
            if result != "ok":
                raise CorruptJournalError(str(result))
            invalid = self._db.execute(_FIND_INVALID_ROW, (NUMBER_MAX,)).fetchone()
        if invalid is not None:
            raise CorruptJournalError(f"event {invalid[0]} is invalid")

    def append(self, rows: Sequence[JournalRow]) -> None:
        """Append events, sorted by `seq`, and update each supervisord's highest event number."""
        # Avoid a Python loop over the rows, which would hold the GIL and delay the event loop.
        latest = dict(zip(map(_INCARNATION, map(_SOURCE, rows)), rows, strict=True))
        highest = [(*row.source, row.seq) for row in latest.values()]
        backwards = rows[::-1]
        first = dict(zip(map(_INCARNATION, map(_SOURCE, backwards)), backwards, strict=True))
        marks = [(*row.source, row.seq) for row in first.values()]
        with as_corruption(), self._transaction():
            for chunk in _chunks(rows):
                values = ",".join(["(?,?,?)"] * len(chunk))
                parameters = list(chain.from_iterable(map(_VALUES, chunk)))
                self._db.execute(f"INSERT INTO event VALUES {values}", parameters)
            for mark in marks:
                self._db.execute("INSERT OR IGNORE INTO mark VALUES (?, ?, ?, ?)", mark)
            self._update_watermarks(highest)

    def restore_watermarks(self, incarnations: Incarnations) -> None:
        """Copy the highest event number seen from each supervisord into a new database."""
        with as_corruption(), self._transaction():
            for address, known in incarnations.items():
                self._update_watermarks(
                    (address, *incarnation, -age) for age, incarnation in enumerate(known)
                )

    def skip_to(self, sources: Sequence[tuple[str, str, int]]) -> None:
        """Raise the highest seen event numbers to `sources`, skipping events that were lost.

        Each source is (address, boot ID of its supervisord, event number).
        """
        with as_corruption(), self._transaction():
            self._update_watermarks((*source, self.last) for source in sources)

    def add_history(self, history: Sequence[HistoryEntry]) -> None:
        """Append history entries, and delete the oldest beyond `HISTORY_ENTRIES_MAX`."""
        crashes = [_CRASH_ROW(entry) for entry in history if entry.kind == CRASH_KIND]
        history = [entry for entry in history if entry.kind != CRASH_KIND]
        commands = [(*e.row()[:3], e.command, e.targets) for e in history if e.command]
        with as_corruption(), self._transaction():
            self._put_newest("crash", crashes)
            self._put_newest("command", commands)
            self._put("INSERT INTO happening", [entry.row() for entry in history])
            for is_process in {entry.kind == PROCESS_KIND for entry in history}:
                self._db.execute(
                    "DELETE FROM happening WHERE (kind GLOB ?1) = ?2 AND rowid <= (SELECT rowid "
                    "FROM happening WHERE (kind GLOB ?1) = ?2 ORDER BY rowid DESC LIMIT ?3, 1)",
                    (f"{PROCESS_KIND}*", is_process, HISTORY_ENTRIES_MAX),
                )

    def put_availability(self, start_ms: int, data: bytes) -> None:
        """Replace the availability of one period, and delete the periods that have expired."""
        with as_corruption(), self._transaction():
            self._db.execute("REPLACE INTO availability VALUES (?, ?)", (start_ms, data))
            self._db.execute(
                "DELETE FROM availability WHERE start NOT BETWEEN ?1 - ?2 AND ?1 + ?2",
                (start_ms, AVAILABILITY_WINDOW_MS),
            )

    def trim(self, bytes_max: int, oldest_ms: int) -> int:
        """Delete expired data, and also the oldest events if the database is too large.

        Args:
            oldest_ms: events and history entries before this POSIX time are deleted.

        Returns:
            The number of deleted events. Repeat the call until this is 0.
        """
        with as_corruption():
            first = self.first()
            last = self.last
            bound = self.first_since(oldest_ms)
            if self._used_bytes() > bytes_max:
                bound = max(bound, first + int((last - first + 1) * TRIM_FRACTION) + 1)
            self._db.execute("DELETE FROM happening WHERE t < ?", (oldest_ms,))
            for table in ("command", "crash"):
                self._db.execute(f"DELETE FROM {table} WHERE t < ?", (oldest_ms,))
            # Keep the last row, because it records the highest sequence number.
            bound = min(bound, last)
            if bound <= first:
                return 0
            deleted_count = self._db.execute("DELETE FROM event WHERE seq < ?", (bound,)).rowcount
            self._db.execute("DELETE FROM mark WHERE seq < ?", (bound,))
            if self._pages_bytes("page_count") > bytes_max:
                # `execute` would stop after the first page, since no row comes back
                self._db.executescript("PRAGMA incremental_vacuum")
            return int(deleted_count)

    # --- helpers ---------------------------------------------------------------------------

    def _put(self, statement: str, rows: Sequence[tuple[object, ...]]) -> None:
        """Write rows, given the part of the SQL statement before its values."""
        for chunk in _chunks(rows):
            values = ",".join([f"({','.join('?' * len(chunk[0]))})"] * len(chunk))
            parameters = list(chain.from_iterable(chunk))
            self._db.execute(f"{statement} VALUES {values}", parameters)

    def _put_newest(self, table: str, rows: Sequence[tuple[object, ...]]) -> None:
        """Add rows to a table, and delete its oldest beyond `HISTORY_ENTRIES_MAX`."""
        if rows:
            self._put(f"REPLACE INTO {table}", rows)
            self._db.execute(
                f"DELETE FROM {table} WHERE rowid <= "
                f"(SELECT rowid FROM {table} ORDER BY rowid DESC LIMIT ?, 1)",
                (HISTORY_ENTRIES_MAX,),
            )

    def _update_watermarks(self, highest: Iterable[tuple[str, str, int, int]]) -> None:
        for values in highest:
            self._db.execute(
                "INSERT INTO high VALUES (?, ?, ?, ?) ON CONFLICT (address, boot) DO UPDATE "
                "SET number = max(number, excluded.number), rank = max(rank, excluded.rank)",
                values,
            )

    def _used_bytes(self) -> int:
        return self._pages_bytes("page_count") - self._pages_bytes("freelist_count")

    def _pages_bytes(self, pragma: str) -> int:
        return int(self._scalar(f"PRAGMA {pragma}")) * int(self._scalar("PRAGMA page_size"))

    @contextlib.contextmanager
    def _transaction(self) -> Iterator[None]:
        self._db.execute("BEGIN IMMEDIATE")
        try:
            yield
            self._db.execute("COMMIT")
        except BaseException:
            if self._db.in_transaction:
                with contextlib.suppress(sqlite3.Error):  # raise the original error instead
                    self._db.execute("ROLLBACK")
            raise


def set_aside(directory: str) -> str:
    """Rename a corrupt database, and return its new path.

    Earlier copies are deleted, so that a failing disk does not fill up with them.

    Raises:
        OSError: the files cannot be renamed.
    """
    prefix = f"{NAME}.damaged-"
    for name in os.listdir(directory):
        if name.startswith(prefix):
            os.unlink(os.path.join(directory, name))

    path = os.path.join(directory, NAME)
    aside = os.path.join(directory, f"{prefix}{wall_clock_ms()}")
    for suffix in ("-wal", "-shm", ""):
        with contextlib.suppress(FileNotFoundError):
            os.replace(path + suffix, aside + suffix)
    return aside


def _chunks(rows: Sequence[_Row]) -> Iterator[Sequence[_Row]]:
    """Split rows into chunks whose lengths are powers of two.

    SQLite caches one statement per length, so there should be few different lengths.
    """
    start = 0
    size = CHUNK_ROWS
    while start < len(rows):
        while size > len(rows) - start:
            size //= 2
        yield rows[start : start + size]
        start += size
