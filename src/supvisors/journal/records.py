"""The SQLite file of the journal, to be read.

Invariants: a reader neither waits for the writer nor holds it up, since the file has a WAL. Every
statement that touches many rows is a single step of SQLite (see `database.py`).
"""

from __future__ import annotations

import contextlib
import os
import re
import sqlite3
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

import msgspec
from msgspec import convert

from supvisors.wire import WireError
from supvisors.wire.dialect2 import Number
from supvisors.wire.dialect2_decode import count_records

NAME: Final = "events.db"
#: Lives of one supervisord that a peer is told of: it may have been away for all of them.
LIVES_TOLD_MAX: Final = 100
#: Happenings that are kept.
HISTORY_ENTRIES_MAX: Final = 5000
#: Text that is read at a time of the events of one life, since causes may be long.
LIFE_BYTES: Final = 4 << 20
#: Of the tables; a file of another version is set aside.
FORMAT: Final = 1
#: How long to wait for an agent that is just ending, in s.
LOCK_TIMEOUT_S: Final = 2.0
#: Appended to the stored kind of a failure. A column of its own would need a new `FORMAT`.
FAILURE_MARK: Final = "!"


class HistoryEntry(NamedTuple):
    """An event of anything but a process, in words.

    Attributes:
        t_ms: when, in POSIX ms.
        kind: `address`, `loss`, `master`, `supvisors`, `plan`, `conflict` or `operator`.
        who: to whom, '' for the system.
        is_failure: whether the entry reports a failure, such as a lost host or a conflict.
    """

    t_ms: int
    kind: str
    who: str
    what: str
    why: str
    is_failure: bool = False

    def row(self) -> tuple[int, str, str, str, str]:
        """Return the values for the columns of the history table."""
        kind = self.kind + (FAILURE_MARK if self.is_failure else "")
        return self.t_ms, kind, self.who, self.what, self.why


class CorruptJournalError(Exception):
    """The file is no journal, or not whole."""


#: What SQLite calls an error of its user, and is one of the file: our statements fit our tables.
_OF_DAMAGE: Final = re.compile("no such column|no column named|UTF-8|may not be modified")

#: For each address its lives, the latest first: boot identity and highest number.
Incarnations = dict[str, list[tuple[str, int]]]


@contextlib.contextmanager
def as_corruption() -> Iterator[None]:
    """Tell a file that is not whole from one that cannot be read or written just now."""
    try:
        yield
    except sqlite3.OperationalError as error:
        if _OF_DAMAGE.search(str(error)) is None:
            raise
        raise CorruptJournalError(str(error)) from error
    except (sqlite3.DatabaseError, ValueError, TypeError, RecursionError, WireError) as error:
        raise CorruptJournalError(str(error)) from error


class JournalReader:
    """The file in one directory, to be read.

    Used by one thread at a time.

    Args:
        directory: a `Database` was made there.

    Attributes:
        identity: of the journal.

    Raises:
        CorruptJournalError: the file is not a readable journal. Any method can raise this.
        sqlite3.OperationalError: the file cannot be opened.
    """

    def __init__(self, directory: str) -> None:
        self.path = os.path.join(directory, NAME)
        self._db = sqlite3.connect(
            self.path, timeout=LOCK_TIMEOUT_S, isolation_level=None, check_same_thread=False
        )
        try:
            with as_corruption():
                self._refuse_programs()
                self._prepare()
                self.identity = self._read_identity()
        except BaseException:
            self._db.close()
            raise

    @property
    def last(self) -> int:
        """Number of the latest row, 0 without one."""
        with as_corruption():
            return convert(self._one("SELECT coalesce(max(seq), 0) FROM event"), Number)

    def lives(self) -> Incarnations:
        """Return the highest number of each life of each address's supervisord."""
        found: Incarnations = {}
        with as_corruption():
            rows = self._db.execute(
                "SELECT address, boot, number FROM high ORDER BY address, rank DESC"
            )
            for address, boot, number in convert(rows.fetchall(), list[tuple[str, str, int]]):
                found.setdefault(address, []).append((boot, number))
        return found

    def look(self) -> Incarnations:
        """Return what `lives` does, after a look at all else that an agent begins with."""
        self.time_of(self.last)
        self.history()
        return self.lives()

    def page(self, after: int, upto: int, count: int) -> tuple[bytes, int, int]:
        """Return records with a number above `after` and up to `upto`, `count` at the most.

        Returns:
            The records as JSON with commas between, how many they are, and the number of the
            last one, `after` without any.
        """
        with as_corruption():
            text, number, last = self._db.execute(
                "SELECT group_concat(record), count(*), max(seq) FROM (SELECT seq, record "
                "FROM event WHERE seq > ? AND seq <= ? ORDER BY seq LIMIT ?)",
                (after, upto, count),
            ).fetchone()
            return _records(text, number), number, after if last is None else last

    def of_life(self, address: str, boot: str, after: int, count: int) -> tuple[bytes, int, bool]:
        """Return records of one life of a supervisord, `count` and `LIFE_BYTES` at the most.

        Args:
            after: number there: from the event after that on.

        Returns:
            The records as JSON with commas between; the number there of the last one, `after`
            without any; and whether there are more.
        """
        # a record begins with its numbers and its source, and quotes within texts are escaped
        source = msgspec.json.encode((address, boot)).decode()[:-1] + ","
        with as_corruption():
            begin = self._one(
                "SELECT coalesce(max(seq), 0) FROM mark WHERE address = ? AND boot = ? "
                "AND number <= ?",
                *(address, boot, after + 1),
            )
            end = self._one(
                "SELECT coalesce(max(rank), 0) FROM high WHERE address = ? AND boot = ?",
                *(address, boot),
            )
            text, last, found = self._db.execute(
                "SELECT group_concat(record), max(number), count(*) FROM (SELECT record, number, "
                "sum(length(record)) OVER (ORDER BY number) AS length FROM (SELECT record, "
                "CAST(substr(record, instr(record, ?1) + length(?1)) AS INTEGER) AS number "
                "FROM event WHERE seq >= ?2 AND seq <= ?3 AND instr(record, ?1) > 0 "
                "AND number > ?4 ORDER BY seq LIMIT ?5)) WHERE length <= ?6",
                (source, begin, end, after, count, LIFE_BYTES),
            ).fetchone()
            data = _records(text, found)
        # no record is nearly as long as half of the limit
        return data, after if last is None else last, found == count or len(data) > LIFE_BYTES // 2

    def lives_of(self, address: str) -> list[tuple[str, int]]:
        """Return the latest lives of one supervisord with their highest numbers, latest first."""
        with as_corruption():
            rows = self._db.execute(
                "SELECT boot, number FROM high WHERE address = ? ORDER BY rank DESC LIMIT ?",
                (address, LIVES_TOLD_MAX),
            )
            return convert(rows.fetchall(), list[tuple[str, int]])

    def history(self) -> list[HistoryEntry]:
        """Return the latest entries of the history, the oldest first."""
        with as_corruption():
            rows = self._db.execute(
                "SELECT t, kind, who, what, why FROM happening ORDER BY rowid DESC LIMIT ?",
                (HISTORY_ENTRIES_MAX,),
            ).fetchall()
            return [
                HistoryEntry(
                    t_ms,
                    kind.removesuffix(FAILURE_MARK),
                    who,
                    what,
                    why,
                    kind.endswith(FAILURE_MARK),
                )
                for t_ms, kind, who, what, why in convert(
                    rows[::-1], list[tuple[int, str, str, str, str]]
                )
            ]

    def first(self) -> int:
        """Return the number of the oldest row, 1 when there is none."""
        with as_corruption():
            return int(self._one("SELECT coalesce(min(seq), 1) FROM event"))

    def first_since(self, t_ms: int) -> int:
        """Return the number of the oldest row that is not older than `t_ms`, or of the next one.

        Times never go back from row to row, so that halving finds it without an index.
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
            row = self._one("SELECT min(seq) FROM event WHERE seq >= ?", low)
        return low if row is None else int(row)

    def time_of(self, seq: int) -> int | None:
        """Return when the first row from `seq` on was published, None without one."""
        with as_corruption():
            row = self._db.execute(
                "SELECT t FROM event WHERE seq >= ? ORDER BY seq LIMIT 1", (seq,)
            ).fetchone()
            return None if row is None else convert(row[0], Number)

    def close(self) -> None:
        """Let go of the file."""
        self._db.close()

    # --- parts -----------------------------------------------------------------------------

    def _refuse_programs(self) -> None:
        """A view in the place of a table, or a trigger, may compute for ever."""
        kinds = "type IN ('view', 'trigger') OR sql LIKE 'CREATE VIRTUAL%'"
        found = self._db.execute(f"SELECT type, name FROM sqlite_master WHERE {kinds}").fetchone()
        if found is not None:
            raise CorruptJournalError(
                "the database contains an unexpected {} named {}".format(*found)
            )

    def _prepare(self) -> None:
        self._db.execute("PRAGMA query_only = ON")

    def _read_identity(self) -> str:
        about = self._db.execute("SELECT format, identity FROM about").fetchall()
        if len(about) != 1 or about[0][0] != FORMAT or not isinstance(about[0][1], str):
            raise CorruptJournalError(f"the database has an unsupported format: {about}")
        return str(about[0][1])

    def _one(self, statement: str, *parameters: object) -> Any:
        return self._db.execute(statement, parameters).fetchone()[0]


def _records(text: str | None, count: int) -> bytes:
    """Return records with commas between, after a look whether a client would take them.

    Raises:
        ValueError, WireError: it would not, and would ask for them for ever.
    """
    data = (text or "").encode()
    if count_records(data) != count:
        raise ValueError("a row does not contain exactly one record")
    return data
