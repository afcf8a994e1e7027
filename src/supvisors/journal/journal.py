"""The journal's interface to the event loop, and the thread that writes the database.

Writes run in a thread because a commit waits for the disk, which takes from 10 ms to several
seconds. `add` and `read` never wait for the database. Events are still published if the disk fails.
Those that cannot be stored are counted and reported, and their sequence numbers are not reused.
"""

from __future__ import annotations

import os
import sqlite3
import stat
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import partial
from operator import itemgetter
from typing import Final

import msgspec

from supvisors.daemon.clock import wall_clock_ms
from supvisors.daemon.disk_worker import DiskWorker
from supvisors.daemon.log import Log
from supvisors.daemon.position_file import PositionFile
from supvisors.daemon.private_files import make_directory
from supvisors.domain.notice import Notice
from supvisors.journal import pages as paging
from supvisors.journal.database import Database, JournalLimits, JournalRow, set_aside
from supvisors.journal.records import NAME, CorruptJournalError, HistoryEntry
from supvisors.journal.spool import NAMES, Spool, SpoolItem, parse_item
from supvisors.journal.write_buffer import PendingHistory, WriteBuffer
from supvisors.wire.requests import NUMBER_MAX
from supvisors.wire.sync.watermarks import HighWatermarks

DIRECTORY: Final = "journal"
#: The file with the journal's identity and the last sequence number that was assigned, whether that
#: event was stored or lost.
LAST_SEQ_FILE: Final = "last"
#: How long events are collected before they are written as one batch.
BATCH_S: Final = 0.05
#: Delay before a failed write is retried.
RETRY_S: Final = 1.0
#: How long an exiting agent waits for the disk.
CLOSE_TIMEOUT_S: Final = 5.0
#: Interval between checks for events to delete.
TRIM_S: Final = 5.0
#: The check also runs after this many bytes have been written.
TRIM_AFTER_BYTES: Final = 5 * 1024 * 1024
_MS_PER_DAY: Final = 86_400_000


class Journal:
    """The event journal of one agent. Its public methods are called from the event loop.

    Args:
        deliver: schedules a function in the event loop. It is called from the journal's threads.

    Raises:
        OSError: the directory cannot be created or written.
        sqlite3.OperationalError: the database cannot be opened.
    """

    def __init__(
        self, state_dir: str, limits: JournalLimits, log: Log, deliver: paging.Deliver
    ) -> None:
        self.directory = os.path.join(state_dir, DIRECTORY)
        self._limits = limits
        self._log = log
        self._deliver = deliver
        _prepare_directory(self.directory, log)
        self._database, self._high = self._open_database()
        self._last_seq_file = PositionFile(os.path.join(self.directory, LAST_SEQ_FILE))
        self._buffer = WriteBuffer()
        self._untrimmed_bytes = 0
        self._pending_history = PendingHistory()
        #: by address: the source and the sequence number of its latest event
        self._latest: dict[str, tuple[tuple[str, str, int], int]] = {}
        self._seq = 0
        self._t_ms = 0
        self._stored_availability: dict[int, bytes] = {}
        #: `history` is read once, here; the caller keeps track of later entries
        self._spool, self.history, self._safe = self._load()
        self._last_seq_file.write(
            self._safe[0], self._seq
        )  # allocates its block while there is space
        self.lost_count = 0
        self._reported_lost_count = 0
        self._error_text = ""
        self._lock = threading.Lock()
        self._work = threading.Event()
        self._is_woken = False
        self._closing = threading.Event()
        self._has_spool_error = False
        self._corruption: tuple[str, CorruptJournalError] | None = None
        self._pages = paging.PageReader(
            self.directory, self._tail, self._report_corruption, log, deliver
        )
        self._size_bytes = 0
        self._spooler = DiskWorker("spool")
        self._thread = threading.Thread(target=self._run, name="journal", daemon=True)
        self._thread.start()

    # --- public interface ------------------------------------------------------------------

    @property
    def safe(self) -> tuple[str, int]:
        """The journal's identity, and the sequence number of the last committed event."""
        return self._safe

    @property
    def last(self) -> int:
        """The last sequence number that was assigned."""
        return self._seq

    def add(
        self, source: tuple[str, str, int], t_ms: int, record: Callable[[int, int], bytes]
    ) -> int | None:
        """Store an event, unless it is a duplicate.

        Args:
            source: the address, the boot ID of its supervisord, and the event number.
            t_ms: when the event was published, in POSIX ms.
            record: encodes the event, given its sequence number and its time in the journal.

        Returns:
            The event's sequence number, or None for a duplicate. A duplicate of an address's latest
            event returns the original number, because an agent that was killed publishes that event
            again.
        """
        if not self._high.advance(source):
            latest, seq = self._latest.get(source[0], (None, None))
            return seq if latest == source else None
        self._seq += 1
        self._t_ms = max(self._t_ms, t_ms)
        data = record(self._seq, self._t_ms)
        row = JournalRow(self._seq, self._t_ms, source, data.decode())
        with self._lock:
            if self._buffer.has_capacity():
                self._buffer.add(row)
            else:
                self.lost_count += 1
                data = b""
        self._spooler.run(partial(self._append_to_spool, data))
        self._latest[source[0]] = source, self._seq
        self._wake()
        return self._seq

    def skip(self, count: int) -> None:
        """Count `count` events as lost, and skip as many sequence numbers so replays show a gap."""
        with self._lock:
            self._seq += count
            self.lost_count += count
        self._spooler.run(self._append_to_spool)
        self._wake()

    def skip_to(self, source: tuple[str, str, int]) -> None:
        """Stop expecting a host's events up to `source`, which is (address, boot ID, number)."""
        if self._high.advance(source):
            self._pending_history.skip_to(source)
            marker = msgspec.json.encode(SpoolItem(0, 0, source, self._seq))
            self._spooler.run(partial(self._append_to_spool, marker))
            self._wake()

    def add_history(self, entry: HistoryEntry) -> None:
        """Store an entry of the human-readable cluster history, such as a change of master."""
        self._pending_history.add_history(entry)
        self._wake()

    def take_availability(self) -> dict[int, bytes]:
        """Return the periods that were stored when the journal was opened, on the first call."""
        stored = self._stored_availability
        self._stored_availability = {}
        return stored

    def put_availability(self, start_ms: int, data: bytes) -> None:
        """Store the encoded availability of the period that starts at `start_ms` (POSIX ms)."""
        self._pending_history.put_availability(start_ms, data)
        self._wake()

    def read(
        self,
        respond: Callable[[paging.PageRead], None],
        count: int,
        *,
        after: tuple[str, int] | None = None,
        since_ms: int = 0,
    ) -> None:
        """Read a page of the events added so far, and pass it to `respond` in the event loop.

        Args:
            count: the maximum number of records.
            after: a journal identity and a sequence number. The page starts after that record.
            since_ms: the POSIX time at which the page starts if `after` is None.
        """
        identity, number = after or (None, None)
        self._pages.submit(
            paging.PageRequest(identity, number, since_ms, self._seq, count, respond)
        )

    def incarnations(self) -> dict[str, list[tuple[str, int]]]:
        """Return (boot ID, highest event number) for each supervisord lifetime of each address.

        The latest comes first.
        """
        return self._high.incarnations()

    def recall(
        self,
        respond: Callable[[tuple[bytes, ...], list[tuple[str, int]]], None],
        address: str,
        boot: str,
        after: int,
        count: int,
    ) -> None:
        """Read the events of one run (`boot`) of a host's supervisord, and pass them to `respond`.

        `respond` is called in the event loop, and not at all if the database cannot be read. See
        `IncarnationRequest` for its arguments.

        Args:
            after: only events with a higher event number are read.
            count: the maximum number of records, not counting those that are not written yet.
        """
        self._pages.submit(paging.IncarnationRequest((address, boot, after), count, respond))

    def size_bytes(self) -> int:
        """Return the total size of the journal's files, as last measured if the disk hangs."""
        self._spooler.refresh(self._measure)
        return self._size_bytes

    def _measure(self) -> None:
        size = 0
        with suppress(OSError):
            for name in os.listdir(self.directory):
                with suppress(FileNotFoundError):
                    size += os.lstat(os.path.join(self.directory, name)).st_size
        self._size_bytes = size

    def warnings(self) -> list[Notice]:
        """Return the current warnings for the operator."""
        found = self._pages.warnings()
        if self._spooler.is_behind:
            title = f"The disk of {self.directory} does not respond"
            found.append(Notice("disk_not_responding", title, "check the disk", DIRECTORY))
        if self._error_text:
            found.append(
                Notice(
                    "journal_not_written",
                    f"the event journal in {self.directory} cannot be written ({self._error_text})",
                    "free some disk space, or make the directory writable; the agent keeps "
                    "retrying",
                )
            )
        if self.lost_count:
            found.append(loss_warning(self.lost_count, self.directory))
        return found

    def close(self) -> None:
        """Write the remaining events and close the files, waiting at most `CLOSE_TIMEOUT_S`."""
        self._pages.close()
        self._closing.set()
        self._work.set()
        self._thread.join(CLOSE_TIMEOUT_S)
        if self._thread.is_alive():
            return  # the disk is hanging; the unwritten events are in the spool
        self._database.close()
        self._spooler.run(self._spool.close)
        self._spooler.run(self._last_seq_file.close)
        self._spooler.close()

    # --- event loop side -------------------------------------------------------------------

    def _append_to_spool(self, data: bytes = b"") -> None:
        """Save the last number and any uncommitted event, so they survive a kill of the agent."""
        try:
            if data:
                self._spool.append(data)
        except OSError as error:
            if not self._has_spool_error:
                facts = [("directory", self.directory), ("why", error)]
                self._log.write(
                    "warn",
                    "cannot write the journal's buffer file; the latest events will be lost if "
                    "the agent is killed",
                    facts,
                )
            self._has_spool_error = True
        self._last_seq_file.write(self._safe[0], self._seq)

    def _wake(self) -> None:
        if not self._is_woken:
            self._is_woken = True
            self._work.set()

    # --- opening ---------------------------------------------------------------------------

    def _open_database(self) -> tuple[Database, HighWatermarks]:
        try:
            database = Database(self.directory)
            try:
                return database, HighWatermarks(database.check_and_read_incarnations())
            except BaseException:
                database.close()
                raise
        except CorruptJournalError as error:
            self._set_aside(error)
            return Database(self.directory), HighWatermarks()

    def _load(self) -> tuple[Spool, tuple[HistoryEntry, ...], tuple[str, int]]:
        """Recover the saved state after a start.

        A failure closes all files, so that the caller can retry.

        Returns:
            The spool, the history, and the database's identity with its last sequence number.
        """
        with ExitStack() as on_error:
            on_error.callback(self._database.close)
            spool = Spool(self.directory)
            on_error.callback(spool.close)
            history = tuple(self._database.history())
            self._stored_availability = self._database.availability()
            self._recover(spool)
            safe = self._database.identity, self._database.last
            on_error.pop_all()
        return spool, history, safe

    def _set_aside(self, error: CorruptJournalError) -> None:
        aside = set_aside(self.directory)
        facts = [("why", error), ("moved_to", aside)]
        self._log.write("warn", "the event journal is damaged; starting a new one", facts)

    def _recover(self, spool: Spool) -> None:
        """Load the uncommitted events of a killed agent, and find the last sequence number."""
        last = self._database.last
        rows = {}
        skipped = []
        for line in spool.read():
            item = parse_item(line)
            if item is None:
                continue  # a replay reports the resulting gap
            if item.after is not None:
                skipped.append((item.after, item.id, True))
            elif item.seq > last:
                rows[item.seq] = JournalRow(item.seq, item.t, item.id, line.decode())
        self._buffer = WriteBuffer(rows[seq] for seq in sorted(rows))
        for row in self._buffer.queued:
            self._latest[row.source[0]] = row.source, row.seq
        added = [(row.seq, row.source, False) for row in self._buffer.queued]
        for _, source, is_skipped in sorted([*added, *skipped], key=itemgetter(0)):
            if self._high.advance(source) and is_skipped:
                self._pending_history.skip_to(source)
        identity, marked = self._last_seq_file.read() or ("", 0)
        is_ours = identity == self._database.identity and marked <= NUMBER_MAX
        self._seq = max(last, *rows, marked if is_ours else 0, 0)
        times = [row.t_ms for row in rows.values()]
        self._t_ms = max([*times, self._database.time_of(last) or 0])

    # --- writer thread ---------------------------------------------------------------------

    def _run(self) -> None:
        try:
            self._write_loop()
        except BaseException as error:
            self._deliver(partial(paging.reraise, error))  # an internal error stops the agent
            raise

    def _write_loop(self) -> None:
        self._attempt(self._database.check)
        trim_s = time.monotonic()
        while True:
            self._work.wait(TRIM_S)
            self._closing.wait(BATCH_S)
            is_closing = self._closing.is_set()
            self._work.clear()
            self._is_woken = False
            has_succeeded = self._attempt(self._write)
            if is_closing:
                if self._buffer.queued:  # they arrived while a batch was being retried
                    self._attempt(self._write)
                return
            # A failed step may have been the trim, so it has to succeed before the warning ends.
            is_due = (
                self._error_text
                or time.monotonic() > trim_s
                or self._untrimmed_bytes > TRIM_AFTER_BYTES
            )
            if has_succeeded and is_due:
                trim_s = time.monotonic() + TRIM_S
                has_succeeded = self._attempt(self._trim)
            if has_succeeded:
                self._report_recovery()
            else:
                self._closing.wait(RETRY_S)
                self._work.set()

    def _attempt(self, step: Callable[[], None]) -> bool:
        """Run a step and return whether it succeeded.

        If the database is corrupt, replace it and return whether the replacement succeeded.
        """
        try:
            step()
        except (OSError, sqlite3.OperationalError) as error:
            self._report_error(str(error))
            return False
        except CorruptJournalError as error:
            with self._pages.paused():
                return self._replace_database(error)
        return True

    def _replace_database(self, error: CorruptJournalError) -> bool:
        self._database.close()
        try:
            self._set_aside(error)
            self._database = Database(self.directory)
            self._database.restore_watermarks(self._high.incarnations())
        except (OSError, sqlite3.OperationalError, CorruptJournalError) as other:
            self._report_error(str(other))
            return False
        with self._lock:
            self._safe = (self._database.identity, self._database.last)
        self._work.set()
        return True

    def _write(self) -> None:
        corruption = self._corruption
        self._corruption = None
        if corruption is not None and corruption[0] == self._safe[0]:
            raise corruption[1]  # the reader thread has detected it
        buffer = self._buffer
        self._spooler.run(self._last_seq_file.retry)
        with self._lock:
            is_due = bool(buffer.queued) or self._spool.is_long
            if is_due and not buffer.writing:
                buffer.begin()
                self._spool.switch_files()
                self._has_spool_error = False
        # This must precede the truncation of the inactive spool file, which has the skipped events.
        self._pending_history.write(self._database)
        if buffer.writing:
            self._database.append(buffer.writing)
            with self._lock:
                self._safe = (self._database.identity, buffer.writing[-1].seq)
                self._untrimmed_bytes += buffer.end()
        elif not is_due and not self._error_text:
            return
        self._spool.truncate_inactive()

    def _trim(self) -> None:
        self._untrimmed_bytes = 0
        oldest_ms = wall_clock_ms() - self._limits.age_max_days * _MS_PER_DAY
        while self._database.trim(self._limits.bytes_max, oldest_ms):
            pass

    # --- reader callbacks ------------------------------------------------------------------

    def _tail(self) -> paging.JournalTail:
        with self._lock:
            return paging.JournalTail(*self._safe, self._buffer.all())

    def _report_corruption(self, identity: str, error: CorruptJournalError) -> None:
        self._corruption = identity, error
        self._work.set()

    # --- error reports ---------------------------------------------------------------------

    def _report_error(self, message: str) -> None:
        is_new = message != self._error_text
        self._error_text = message
        if is_new:
            facts = [("directory", self.directory), ("why", message)]
            what = "the event journal cannot be written; events are still delivered to clients"
            self._deliver(partial(self._log.write, "warn", what, facts))

    def _report_recovery(self) -> None:
        lost = self.lost_count - self._reported_lost_count
        if not self._error_text and not lost:
            return
        self._error_text = ""
        self._reported_lost_count = self.lost_count
        level = "warn" if lost else "info"
        facts = [("lost", lost), ("last", self._safe[1])]
        self._deliver(
            partial(self._log.write, level, "the event journal can be written again", facts)
        )


def loss_warning(count: int, directory: str) -> Notice:
    """Return the warning that a journal lacks some events."""
    title = f"{count} events are missing from the event journal in {directory}"
    return Notice("journal_incomplete", title)


def _prepare_directory(directory: str, log: Log) -> None:
    """Create the directory, and rename any of the journal's files that is not a regular file.

    Opening such a file, for example a named pipe, could block forever.

    Raises:
        OSError: the directory cannot be created or written.
    """
    make_directory(directory)
    for name in (NAME, f"{NAME}-wal", f"{NAME}-shm", *NAMES, LAST_SEQ_FILE):
        path = os.path.join(directory, name)
        if os.path.lexists(path) and not stat.S_ISREG(os.lstat(path).st_mode):
            os.replace(path, f"{path}.unfit")
            log.write(
                "warn",
                "journal path was not a regular file; renamed it with the suffix .unfit",
                [("path", path)],
            )
