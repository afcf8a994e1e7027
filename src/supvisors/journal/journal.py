"""The journal as the loop sees it, and the thread that writes it.

Invariants: `take` and `read` never wait for the database, and a reader does not wait for the disk.
Whatever the disk does, events go on: what cannot be kept is counted and said, and its numbers are
not used again.

A thread, and not small transactions in the loop: a commit waits for the disk, 10 ms or seconds.
"""

from __future__ import annotations

import os
import sqlite3
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from operator import itemgetter
from typing import Final

import msgspec

from supvisors.journal import pages as paging
from supvisors.journal.database import Database, JournalLimits, JournalRow, set_aside
from supvisors.journal.directory import MARK, prepare
from supvisors.journal.pending_history import PendingHistory
from supvisors.journal.records import CorruptJournalError, HistoryEntry
from supvisors.journal.spool import Spool, SpoolItem, item_of
from supvisors.journal.write_buffer import WriteBuffer
from supvisors.system.log import Log
from supvisors.system.position_file import PositionFile
from supvisors.wire.requests import NUMBER_MAX
from supvisors.wire.sync.watermarks import HighWatermarks

DIRECTORY: Final = "journal"
#: How long events are gathered before they are written.
BATCH_S: Final = 0.05
#: From a write that failed to the next try.
RETRY_S: Final = 1.0
#: How long the end of the agent waits for the disk.
CLOSE_TIMEOUT_S: Final = 5.0
#: How often the file is looked at for what is to be forgotten.
TRIM_S: Final = 5.0
#: The same in bytes that were written since.
TRIM_BYTES: Final = 5 * 1024 * 1024
_MS_PER_DAY: Final = 86_400_000


class Journal:
    """The journal of one agent.

    Args:
        state_dir: the option.
        deliver: lets a function be called in the loop; called from the journal's thread.

    Raises:
        OSError: the directory cannot be made or written.
        sqlite3.OperationalError: the database cannot be opened.
    """

    def __init__(
        self, state_dir: str, limits: JournalLimits, log: Log, deliver: paging.Deliver
    ) -> None:
        self.directory = os.path.join(state_dir, DIRECTORY)
        self._limits = limits
        self._log = log
        self._deliver = deliver
        prepare(self.directory, log)
        self._database, self._high = self._opened()
        self._mark = PositionFile(os.path.join(self.directory, MARK))
        self._buffer = WriteBuffer()
        self._untrimmed = 0
        self._pending_history = PendingHistory()
        #: of each address, the latest event and its number
        self._latest: dict[str, tuple[tuple[str, str, int], int]] = {}
        self._seq = 0
        self._t_ms = 0
        self._load()
        self.lost_count = 0
        self._lost_told = 0
        self._trouble = ""
        self._lock = threading.Lock()
        self._work = threading.Event()
        self._is_told = False
        self._closing = threading.Event()
        self._is_torn = False
        self._spoiled: tuple[str, CorruptJournalError] | None = None
        self._pages = paging.PageReader(self.directory, self._tail, self._spoil, log, deliver)
        self._thread = threading.Thread(target=self._run, name="journal", daemon=True)
        self._thread.start()

    # --- for the loop ----------------------------------------------------------------------

    @property
    def safe(self) -> tuple[str, int]:
        """Identity of the journal and number of its last event that is on disk."""
        return self._safe

    @property
    def last(self) -> int:
        """Number of the last event that was taken."""
        return self._seq

    def take(
        self, source: tuple[str, str, int], t_ms: int, record: Callable[[int, int], bytes]
    ) -> int | None:
        """Keep an event, unless it is in the journal already.

        Args:
            source: address, boot identity of its supervisord, number there.
            t_ms: when it was published, in POSIX ms.
            record: makes its record from its number in the journal and its time there.

        Returns:
            Its number in the journal; None of one that is there, unless it is the latest of its
            address, which an agent that was killed tells again.
        """
        if not self._high.take(source):
            latest, seq = self._latest.get(source[0], (None, None))
            return seq if latest == source else None
        self._seq += 1
        self._t_ms = max(self._t_ms, t_ms)
        data = record(self._seq, self._t_ms)
        row = JournalRow(self._seq, self._t_ms, source, data.decode())
        with self._lock:
            if self._buffer.has_room():
                self._save(data)
                self._buffer.add(row)
            else:
                self.lost_count += 1
            self._mark.write(self._safe[0], self._seq)
        self._latest[source[0]] = source, self._seq
        self._wake()
        return self._seq

    def skip(self, count: int) -> None:
        """Count events as lost, and leave a gap for them in the numbers."""
        with self._lock:
            self._seq += count
            self.lost_count += count
            self._mark.write(self._safe[0], self._seq)
        self._wake()

    def pass_over(self, source: tuple[str, str, int]) -> None:
        """Take note that events up to this one were taken, or never will be."""
        if self._high.take(source):
            self._pending_history.pass_over(source)
            with self._lock:
                self._save(msgspec.json.encode(SpoolItem(0, 0, source, self._seq)))
            self._wake()

    def keep(self, entry: HistoryEntry) -> None:
        """Keep what happened."""
        self._pending_history.keep(entry)
        self._wake()

    def read(
        self,
        answer: Callable[[paging.PageRead], None],
        count: int,
        *,
        after: tuple[str, int] | None = None,
        since_ms: int = 0,
    ) -> None:
        """Read a page of all that was taken until now; `answer` is called in the loop.

        Args:
            count: records in it, at the most.
            after: identity of a journal and number in it: from the record after that on.
            since_ms: without `after`, from this POSIX time on, in ms. If `after` is of another
                journal, the page says to go on from this time.
        """
        identity, number = after or (None, None)
        self._pages.ask(paging.PageRequest(identity, number, since_ms, self._seq, count, answer))

    def lives(self) -> dict[str, list[tuple[str, int]]]:
        """Return of each address the lives of its supervisord, the latest first.

        Each with its boot identity and the number of the last event that was taken.
        """
        return self._high.lives()

    def recall(
        self,
        answer: Callable[[tuple[bytes, ...], list[tuple[str, int]]], None],
        address: str,
        boot: str,
        after: int,
        count: int,
    ) -> None:
        """Read events of one life of a supervisord; `answer` is called in the loop, or never.

        Args:
            after: number there: from the event after that on.
            count: records, at the most, beside those that are not written yet.
        """
        self._pages.ask(paging.IncarnationRequest((address, boot, after), count, answer))

    def warnings(self) -> list[str]:
        """Return what an operator should look at."""
        found = self._pages.warnings()
        if self._trouble:
            found.append(
                f"the event journal in {self.directory} cannot be written ({self._trouble}). Hint: "
                "free some disk space, or make the directory writable; the agent keeps retrying"
            )
        if self.lost_count:
            found.append(
                f"{self.lost_count} events are missing from the event journal in {self.directory}"
            )
        return found

    def close(self) -> None:
        """Write what was taken, and let go of the files."""
        self._pages.close()
        self._closing.set()
        self._work.set()
        self._thread.join(CLOSE_TIMEOUT_S)
        if self._thread.is_alive():
            return  # a disk that hangs: what waits for it is in the spool
        self._database.close()
        self._spool.close()
        self._mark.close()

    # --- the loop's side -------------------------------------------------------------------

    def _save(self, data: bytes) -> None:
        """Let a record survive a kill of this agent."""
        try:
            self._spool.append(data)
        except OSError as error:
            if not self._is_torn:
                facts = [("directory", self.directory), ("why", error)]
                self._log.write(
                    "warn",
                    "cannot write the journal's buffer file; the latest events will be lost if "
                    "the agent is killed",
                    facts,
                )
            self._is_torn = True

    def _wake(self) -> None:
        if not self._is_told:
            self._is_told = True
            self._work.set()

    # --- opening ---------------------------------------------------------------------------

    def _opened(self) -> tuple[Database, HighWatermarks]:
        try:
            database = Database(self.directory)
            try:
                return database, HighWatermarks(database.look())
            except BaseException:
                database.close()
                raise
        except CorruptJournalError as error:
            self._set_aside(error)
            return Database(self.directory), HighWatermarks()

    def _load(self) -> None:
        """Open the spool and read the saved state. A failure closes all files, for a retry."""
        with ExitStack() as on_error:
            on_error.callback(self._database.close)
            self._spool = Spool(self.directory)
            on_error.callback(self._spool.close)
            #: as the file was opened; later ones are its user's to remember
            self.history: tuple[HistoryEntry, ...] = tuple(self._database.history())
            self._recover()
            self._safe: tuple[str, int] = (self._database.identity, self._database.last)
            on_error.pop_all()
        self._mark.write(self._safe[0], self._seq)  # allocates its block while there is space

    def _set_aside(self, error: CorruptJournalError) -> None:
        aside = set_aside(self.directory)
        facts = [("why", error), ("moved_to", aside)]
        self._log.write("warn", "the event journal is damaged; starting a new one", facts)

    def _recover(self) -> None:
        """Take up what an agent that was killed had not committed, and the next number."""
        last = self._database.last
        rows = {}
        passed = []
        for line in self._spool.read():
            item = item_of(line)
            if item is None:
                continue  # its number is missing, and so it is told
            if item.after is not None:
                passed.append((item.after, item.id, True))
            elif item.seq > last:
                rows[item.seq] = JournalRow(item.seq, item.t, item.id, line.decode())
        self._buffer = WriteBuffer(rows[seq] for seq in sorted(rows))
        for row in self._buffer.gathered:
            self._latest[row.source[0]] = row.source, row.seq
        taken = [(row.seq, row.source, False) for row in self._buffer.gathered]
        for _, source, is_passed in sorted([*taken, *passed], key=itemgetter(0)):
            if self._high.take(source) and is_passed:
                self._pending_history.pass_over(source)
        identity, marked = self._mark.read() or ("", 0)
        is_ours = identity == self._database.identity and marked <= NUMBER_MAX
        self._seq = max(last, *rows, marked if is_ours else 0, 0)
        times = [row.t_ms for row in rows.values()]
        self._t_ms = max([*times, self._database.time_of(last) or 0])

    # --- the thread ------------------------------------------------------------------------

    def _run(self) -> None:
        try:
            self._work_on()
        except BaseException as error:
            self._deliver(partial(paging.throw, error))  # an error of ours ends the agent
            raise

    def _work_on(self) -> None:
        self._guarded(self._database.check)
        trim_s = time.monotonic()
        while True:
            self._work.wait(TRIM_S)
            self._closing.wait(BATCH_S)
            is_closing = self._closing.is_set()
            self._work.clear()
            self._is_told = False
            is_written = self._guarded(self._write)
            if is_closing:
                if self._buffer.gathered:  # they arrived behind a batch that had to be retried
                    self._guarded(self._write)
                return
            # A failed step may have been the trim, so it has to succeed before the warning ends.
            is_due = self._trouble or time.monotonic() > trim_s or self._untrimmed > TRIM_BYTES
            if is_written and is_due:
                trim_s = time.monotonic() + TRIM_S
                is_written = self._guarded(self._trim)
            if is_written:
                self._say_no_trouble()
            else:
                self._closing.wait(RETRY_S)
                self._work.set()

    def _guarded(self, step: Callable[[], None]) -> bool:
        """Do a step; return whether the disk let us."""
        try:
            step()
        except (OSError, sqlite3.OperationalError) as error:
            self._say_trouble(str(error))
            return False
        except CorruptJournalError as error:
            with self._pages.paused():
                return self._begin_anew(error)
        return True

    def _begin_anew(self, error: CorruptJournalError) -> bool:
        self._database.close()
        try:
            self._set_aside(error)
            self._database = Database(self.directory)
            self._database.note(self._high.lives())
        except (OSError, sqlite3.OperationalError, CorruptJournalError) as other:
            self._say_trouble(str(other))
            return False
        with self._lock:
            self._safe = (self._database.identity, self._database.last)
        self._work.set()
        return True

    def _write(self) -> None:
        spoiled = self._spoiled
        self._spoiled = None
        if spoiled is not None and spoiled[0] == self._safe[0]:
            raise spoiled[1]  # a page has shown it
        buffer = self._buffer
        with self._lock:
            self._mark.retry()
            is_due = bool(buffer.gathered) or self._spool.is_long
            if is_due and not buffer.writing:
                buffer.begin()
                self._spool.turn()
                self._is_torn = False
        self._pending_history.write(self._database)  # all that the other spool file has of it
        if buffer.writing:
            self._database.append(buffer.writing)
            with self._lock:
                self._safe = (self._database.identity, buffer.writing[-1].seq)
                self._untrimmed += buffer.end()
        elif not is_due and not self._trouble:
            return
        self._spool.empty_other()

    def _trim(self) -> None:
        self._untrimmed = 0
        oldest_ms = time.time_ns() // 1_000_000 - self._limits.age_max_days * _MS_PER_DAY
        while self._database.trim(self._limits.bytes_max, oldest_ms):
            pass

    # --- what is read ----------------------------------------------------------------------

    def _tail(self) -> paging.JournalTail:
        with self._lock:
            return paging.JournalTail(*self._safe, self._buffer.all())

    def _spoil(self, identity: str, error: CorruptJournalError) -> None:
        self._spoiled = identity, error
        self._work.set()

    # --- what is said ----------------------------------------------------------------------

    def _say_trouble(self, words: str) -> None:
        is_new = words != self._trouble
        self._trouble = words
        if is_new:
            facts = [("directory", self.directory), ("why", words)]
            what = "the event journal cannot be written; events are still delivered to clients"
            self._deliver(partial(self._log.write, "warn", what, facts))

    def _say_no_trouble(self) -> None:
        lost = self.lost_count - self._lost_told
        if not self._trouble and not lost:
            return
        self._trouble, self._lost_told = "", self.lost_count
        level = "warn" if lost else "info"
        facts = [("lost", lost), ("last", self._safe[1])]
        self._deliver(
            partial(self._log.write, level, "the event journal can be written again", facts)
        )
