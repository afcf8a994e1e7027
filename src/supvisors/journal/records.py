"""Read access to the journal's SQLite database.

The database uses a write-ahead log, so readers and the writer never block each other. Every
statement that touches many rows must be a single SQLite step; `database.py` explains why.
"""

from __future__ import annotations

import contextlib
import os
import re
import sqlite3
from collections import deque
from collections.abc import Iterable, Iterator
from operator import attrgetter
from typing import Any, Final, NamedTuple

import msgspec
from msgspec import convert

from supvisors.daemon.clock import wall_clock_ms
from supvisors.domain.model import CauseCode
from supvisors.formats.versions import check_format
from supvisors.wire import WireError
from supvisors.wire.dialect2 import Boot, Boots, Number
from supvisors.wire.dialect2_decode import count_records

NAME: Final = "events.db"
#: Maximum number of a supervisord's incarnations that are reported to a peer, which may have missed
#: all of them.
INCARNATIONS_MAX: Final = 100
#: Maximum number of stored history entries. Those of `PROCESS_KIND` have their own limit of this
#: size, so that the processes of many lost hosts cannot evict the entries about the cause.
HISTORY_ENTRIES_MAX: Final = 5000
PROCESS_KIND: Final = "process"
#: These entries have their own limit too, and their own table, in which they are updated.
CRASH_KIND: Final = "crash"
#: How long the availability of applications is kept.
AVAILABILITY_WINDOW_MS: Final = 86_400_000
#: Size limit for one read of an incarnation's events, because their causes can be long texts.
INCARNATION_PAGE_BYTES: Final = 4 << 20
#: Version of the database schema. A database with another version is treated as corrupt.
FORMAT: Final = 1
#: How long to wait for the database lock, which an exiting agent may still hold.
LOCK_TIMEOUT_S: Final = 2.0
#: A kind is stored as `KIND/CODE/STATE/CAUSE/FIRST_MS/ADDRESS`, and this follows for a failure.
#: More columns would need a new `FORMAT`.
FAILURE_MARK: Final = "!"


class HistoryEntry(NamedTuple):
    """A human-readable entry in the cluster history. Process events are stored separately.

    Attributes:
        t_ms: the POSIX time in ms.
        kind: `address`, `loss`, `process`, `master`, `supvisors`, `plan`, `conflict`, `operator`,
            `update`, `outage` or `crash`.
        who: the subject, such as a host or a process; '' for the whole cluster.
        what, why: a description and its cause. The cause may be empty. For the kind `process`,
            `what` is the name of the state that is assumed for the process.
        is_failure: whether the entry reports a failure, such as a lost host or a conflict.
        code: what happened, such as `host_lost`.
        crashes: for the kind `crash`, their number. `why` describes the first one.
        address, first_ms, state, cause: as in the API's `HistoryEntryBody`.
        command: for an intent or a plan of an operator's command, the ID of that command.
        targets: the processes or applications to which that entry applies, separated by spaces.
    """

    t_ms: int
    kind: str
    who: str
    what: str
    why: str
    is_failure: bool = False
    code: str = ""
    address: str = ""
    crashes: int = 0
    first_ms: int = 0
    state: str = ""
    cause: str = ""
    command: str = ""
    targets: str = ""

    @staticmethod
    def of_crashes(
        t_ms: int, who: str, why: str, address: str, count: int, first_ms: int
    ) -> HistoryEntry:
        """Return the entry for one crash or a crash loop, as stored in the table of crashes."""
        what = f"crashed on {address}" if count == 1 else f"crashed {count} times on {address}"
        return HistoryEntry(
            t_ms, CRASH_KIND, who, what, why, True, "process_crashed", address, count, first_ms
        )

    @staticmethod
    def from_row(
        t_ms: int,
        stored_kind: str,
        who: str,
        what: str,
        why: str,
        command: str = "",
        targets: str = "",
    ) -> HistoryEntry:
        """Return the entry for a row of the history table, and the ID and targets of a command."""
        parts = stored_kind.removesuffix(FAILURE_MARK).split("/", 5)
        kind, code, state, cause, first_ms, address = parts
        details = stored_kind.endswith(FAILURE_MARK), code, address, 0, int(first_ms), state, cause
        entry = HistoryEntry(t_ms, kind, who, what, why, *details, command, targets)
        return entry if command else _migrated(entry)

    def row(self) -> tuple[int, str, str, str, str]:
        """Return the values for the columns of the history table."""
        parts = self.kind, self.code, self.state, self.cause, str(self.first_ms), self.address
        kind = "/".join(parts) + (FAILURE_MARK if self.is_failure else "")
        return self.t_ms, kind, self.who, self.what, self.why


def _migrated(entry: HistoryEntry) -> HistoryEntry:
    """Convert an entry of a command that 3.0.0b3 has stored. Its reason stands in for the ID."""
    is_intent = entry.code == "intent_received"
    if not (is_intent or (entry.kind == "plan" and entry.cause == CauseCode.OPERATOR)):
        return entry

    # The reason of an intent ended with the host that had reported it.
    why, separator, host = entry.why.rpartition(", reported by ")
    if is_intent and separator and separator not in entry.what:
        entry = entry._replace(what=entry.what + separator + host, why=why)
    return entry._replace(command=entry.why)


class BoundedHistory:
    """The newest history entries, within the limits of `HISTORY_ENTRIES_MAX`."""

    def __init__(self, entries: Iterable[HistoryEntry] = ()) -> None:
        self._processes = deque[HistoryEntry](maxlen=HISTORY_ENTRIES_MAX)
        self._others = deque[HistoryEntry](maxlen=HISTORY_ENTRIES_MAX)
        #: By process, host and the time of the first crash; the least recently updated first.
        self._crashes: dict[tuple[str, str, int], HistoryEntry] = {}
        #: By process and host, the latest of those entries.
        self.last_crashes: dict[tuple[str, str], HistoryEntry] = {}
        for entry in entries:
            self.append(entry)

    def append(self, entry: HistoryEntry) -> None:
        """Add an entry or update that of a crash loop. Drop the oldest if there are too many."""
        if entry.kind != CRASH_KIND:
            (self._processes if entry.kind == PROCESS_KIND else self._others).append(entry)
            return
        key = entry.who, entry.address, entry.first_ms
        self._crashes.pop(key, None)
        self._crashes[key] = entry
        self.last_crashes[entry.who, entry.address] = entry
        if len(self._crashes) > HISTORY_ENTRIES_MAX:
            oldest = self._crashes.pop(next(iter(self._crashes)))
            if self.last_crashes.get((oldest.who, oldest.address)) is oldest:
                del self.last_crashes[oldest.who, oldest.address]

    def __iter__(self) -> Iterator[HistoryEntry]:
        """Yield the entries ordered by time, even if the clock was set back."""
        entries = (*self._crashes.values(), *self._others, *self._processes)
        return iter(sorted(entries, key=attrgetter("t_ms")))


class CorruptJournalError(Exception):
    """The database file is corrupt or is not a journal."""


#: SQLite reports these as operational errors, but they indicate corruption, because our statements
#: always match our schema.
_CORRUPTION_MESSAGES: Final = re.compile("no such column|no column named|UTF-8|may not be modified")

#: The incarnations of each address as (boot ID, watermark), the latest first.
Incarnations = dict[str, list[tuple[str, int]]]


@contextlib.contextmanager
def as_corruption() -> Iterator[None]:
    """Convert errors that indicate corruption to `CorruptJournalError`.

    Temporary errors, such as a full disk or a locked database, are raised unchanged.
    """
    try:
        yield
    except sqlite3.OperationalError as error:
        if _CORRUPTION_MESSAGES.search(str(error)) is None:
            raise
        raise CorruptJournalError(str(error)) from error
    except (sqlite3.DatabaseError, ValueError, TypeError, RecursionError, WireError) as error:
        raise CorruptJournalError(str(error)) from error


class JournalReader:
    """A read-only connection to the journal database. Only one thread may use it at a time.

    Args:
        directory: a directory in which a `Database` has been created.

    Attributes:
        identity: a random ID that the database received when it was created.

    Raises:
        CorruptJournalError: the file is not a readable journal. Any method can raise this.
        NewerFormatError: a later version has written it.
        sqlite3.OperationalError: the file cannot be opened.
    """

    def __init__(self, directory: str) -> None:
        self.path = os.path.join(directory, NAME)
        self._db = sqlite3.connect(
            self.path, timeout=LOCK_TIMEOUT_S, isolation_level=None, check_same_thread=False
        )
        try:
            with as_corruption():
                self._reject_executable_schema()
                self._reject_newer_format()
                self._prepare()
                self.identity = self._read_identity()
        except BaseException:
            self._db.close()
            raise

    @property
    def last(self) -> int:
        """The highest sequence number, or 0 if there are no events."""
        with as_corruption():
            return convert(self._scalar("SELECT coalesce(max(seq), 0) FROM event"), Number)

    def incarnations(self) -> Incarnations:
        """Return the highest event number seen from each supervisord lifetime of each address."""
        found: Incarnations = {}
        with as_corruption():
            rows = self._db.execute(
                "SELECT address, boot, number FROM high ORDER BY address, rank DESC"
            )
            for address, boot, number in convert(rows.fetchall(), list[tuple[str, str, int]]):
                found.setdefault(address, []).append((boot, number))
        return found

    def check_and_read_incarnations(self) -> Incarnations:
        """Check that the data needed at startup is readable; return the highest event numbers.

        There is one number for each supervisord lifetime of each address, as in `incarnations`.
        """
        self.time_of(self.last)
        self.history()
        self.availability()
        return self.incarnations()

    def page(self, after: int, upto: int, count: int) -> tuple[bytes, int, int]:
        """Read up to `count` records with `after < seq <= upto`.

        Returns:
            The records as comma-separated JSON, their count, and the sequence number of the last
            one (`after` if there is none).
        """
        with as_corruption():
            text, number, last = self._db.execute(
                "SELECT group_concat(record), count(*), max(seq) FROM (SELECT seq, record "
                "FROM event WHERE seq > ? AND seq <= ? ORDER BY seq LIMIT ?)",
                (after, upto, count),
            ).fetchone()
            return _records(text, number), number, after if last is None else last

    def incarnation_page(
        self, address: str, boot: str, after: int, count: int
    ) -> tuple[bytes, int, bool]:
        """Read up to `count` records of one incarnation, limited to `INCARNATION_PAGE_BYTES`.

        Args:
            after: only events with a higher event number are read.

        Returns:
            The records as comma-separated JSON, the event number of the last one (`after` if there
            is none), and whether more may follow.
        """
        # A text search for the source is safe, because the source is at the start of a record and
        # quotes inside JSON strings are escaped.
        source = msgspec.json.encode((address, boot)).decode()[:-1] + ","
        with as_corruption():
            begin = self._scalar(
                "SELECT coalesce(max(seq), 0) FROM mark WHERE address = ? AND boot = ? "
                "AND number <= ?",
                *(address, boot, after + 1),
            )
            end = self._scalar(
                "SELECT coalesce(max(rank), 0) FROM high WHERE address = ? AND boot = ?",
                *(address, boot),
            )
            text, last, found = self._db.execute(
                "SELECT group_concat(record), max(number), count(*) FROM (SELECT record, number, "
                "sum(length(record)) OVER (ORDER BY number) AS length FROM (SELECT record, "
                "CAST(substr(record, instr(record, ?1) + length(?1)) AS INTEGER) AS number "
                "FROM event WHERE seq >= ?2 AND seq <= ?3 AND instr(record, ?1) > 0 "
                "AND number > ?4 ORDER BY seq LIMIT ?5)) WHERE length <= ?6",
                (source, begin, end, after, count, INCARNATION_PAGE_BYTES),
            ).fetchone()
            data = _records(text, found)
        # A record is far shorter than half the limit, so a truncated page is longer than that.
        return (
            data,
            after if last is None else last,
            found == count or len(data) > INCARNATION_PAGE_BYTES // 2,
        )

    def incarnations_of(self, address: str) -> list[tuple[str, int]]:
        """Return (boot ID, last event number) of a host's recent supervisords, the latest first."""
        with as_corruption():
            rows = self._db.execute(
                "SELECT boot, number FROM high WHERE address = ? ORDER BY rank DESC LIMIT ?",
                (address, INCARNATIONS_MAX),
            )
            return convert(rows.fetchall(), list[tuple[str, int]])

    def boots(self, count: int) -> Boots:
        """Return the latest `count` incarnations of each address, oldest first.

        If the last record of an incarnation was deleted, its time is that of the oldest record.
        """
        found: Boots = {}
        with as_corruption():
            text = self._scalar(
                "SELECT json_group_array(json_array(address, -age, boot, number, coalesce("
                "(SELECT t FROM event WHERE seq >= rank ORDER BY seq LIMIT 1), ?), max(rank, 0))) "
                "FROM (SELECT *, row_number() OVER (PARTITION BY address "
                "ORDER BY rank DESC, rowid DESC) AS age FROM high) WHERE age <= ?",
                *(wall_clock_ms(), count),
            )
            rows = msgspec.json.decode(
                text, type=list[tuple[str, int, str, Number, Number, Number]]
            )
        for row in sorted(rows):
            found.setdefault(row[0], []).append(Boot(*row[2:]))
        return found

    def history(self) -> list[HistoryEntry]:
        """Return the latest entries of the history and then the crashes, each the oldest first."""
        with as_corruption():
            rows = self._db.execute(
                "SELECT t, kind, who, what, why, coalesce(id, ''), coalesce(targets, '') "
                "FROM happening LEFT JOIN command USING (t, kind, who) "
                "ORDER BY happening.rowid DESC LIMIT ?",
                (2 * HISTORY_ENTRIES_MAX,),
            ).fetchall()
            checked = convert(rows[::-1], list[tuple[int, str, str, str, str, str, str]])
            entries = [HistoryEntry.from_row(*row) for row in checked]
            rows = self._db.execute("SELECT * FROM crash ORDER BY rowid").fetchall()
            crashes = convert(rows, list[tuple[int, str, str, str, int, int]])
            return entries + [HistoryEntry.of_crashes(*row) for row in crashes]

    def availability(self) -> dict[int, bytes]:
        """Return the encoded availability of all applications, by the start of its period."""
        with as_corruption():
            rows = self._db.execute("SELECT start, CAST(data AS BLOB) FROM availability").fetchall()
            return dict(convert(rows, list[tuple[int, bytes]]))

    def first(self) -> int:
        """Return the lowest sequence number, or 1 if there are no events."""
        with as_corruption():
            return int(self._scalar("SELECT coalesce(min(seq), 1) FROM event"))

    def first_since(self, t_ms: int) -> int:
        """Return the first sequence number at or after the time `t_ms`, or `last + 1` if none.

        Timestamps never decrease from row to row, so a binary search needs no index.
        """
        low = self.first()
        high = self.last + 1
        while low < high:
            middle = (low + high) // 2
            found = self.time_of(middle)
            if found is not None and found < t_ms:
                low = middle + 1
            else:
                high = middle
        with as_corruption():
            row = self._scalar("SELECT min(seq) FROM event WHERE seq >= ?", low)
        return low if row is None else int(row)

    def time_of(self, seq: int) -> int | None:
        """Return the POSIX time in ms of the first event from `seq` on, or None without one."""
        with as_corruption():
            row = self._db.execute(
                "SELECT t FROM event WHERE seq >= ? ORDER BY seq LIMIT 1", (seq,)
            ).fetchone()
            return None if row is None else convert(row[0], Number)

    def close(self) -> None:
        """Close the database."""
        self._db.close()

    # --- helpers ---------------------------------------------------------------------------

    def _reject_executable_schema(self) -> None:
        """Reject views, triggers and virtual tables, which could make a query run forever."""
        kinds = "type IN ('view', 'trigger') OR sql LIKE 'CREATE VIRTUAL%'"
        found = self._db.execute(f"SELECT type, name FROM sqlite_master WHERE {kinds}").fetchone()
        if found is not None:
            raise CorruptJournalError(
                "the database contains an unexpected {} named {}".format(*found)
            )

    def _prepare(self) -> None:
        self._db.execute("PRAGMA query_only = ON")

    def _reject_newer_format(self) -> None:
        """Raise `NewerFormatError` before anything is written to such a database."""
        if self._scalar("SELECT count(*) FROM sqlite_master WHERE name = 'about'"):
            found = self._scalar("SELECT max(format) FROM about")
            if isinstance(found, int):
                check_format(found, FORMAT)

    def _read_identity(self) -> str:
        about = self._db.execute("SELECT format, identity FROM about").fetchall()
        if len(about) != 1 or about[0][0] != FORMAT or not isinstance(about[0][1], str):
            raise CorruptJournalError(f"the database has an unsupported format: {about}")
        return str(about[0][1])

    def _scalar(self, statement: str, *parameters: object) -> Any:
        return self._db.execute(statement, parameters).fetchone()[0]


def _records(text: str | None, count: int) -> bytes:
    """Validate comma-separated records and return them as bytes.

    Raises:
        ValueError, WireError: a record is invalid. A client would reject the page and request it
            again forever.
    """
    data = (text or "").encode()
    if count_records(data) != count:
        raise ValueError("a row does not contain exactly one record")
    return data
