"""Opens the journal later if the disk is full or read-only when the agent starts."""

from __future__ import annotations

import os
import sqlite3
import threading
from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple

from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice
from supvisors.formats.versions import NewerFormatError
from supvisors.journal import write_buffer
from supvisors.journal.journal import CLOSE_TIMEOUT_S, RETRY_S, Journal, loss_warning
from supvisors.journal.pages import Deliver, reraise
from supvisors.journal.records import CorruptJournalError
from supvisors.wire.dialect2 import Source
from supvisors.wire.sync.watermarks import HighWatermarks

#: The errors that `Journal()` raises if the disk is currently unusable.
OPEN_ERRORS: Final = (OSError, sqlite3.Error, CorruptJournalError, NewerFormatError)


class _Buffered(NamedTuple):
    """An event that waits for the journal to open, or a marker for skipped events.

    A marker has no `record`, and means that the events up to `source` will not be added.
    """

    source: Source
    t_ms: int = 0
    record: Callable[[int, int], bytes] | None = None


class PendingJournal:
    """Buffers events while a thread retries opening the journal, and then adds them to it.

    The buffer has the same limits as that of an open journal. Later events are counted as lost and
    leave a gap in the journal's numbers, which a replay reports.

    Args:
        open_journal: opens the journal, or raises one of `OPEN_ERRORS`.
        error: the error of the first attempt.
        deliver: schedules a function in the event loop.

    Attributes:
        lost_count: the number of events that did not fit into the buffer.
    """

    def __init__(
        self,
        directory: str,
        open_journal: Callable[[], Journal],
        error: Exception,
        log: Log,
        deliver: Deliver,
    ) -> None:
        self.directory = directory
        self.lost_count = 0
        self._open_journal = open_journal
        self._error = error
        self._log = log
        self._deliver = deliver
        self._buffer: list[_Buffered] = []
        self._buffer_bytes = 0
        self._copied_count = 0
        self._seen = HighWatermarks()
        self._journal: Journal | None = None
        self._closing = threading.Event()
        self._thread = threading.Thread(target=self._run, name="journal-open", daemon=True)
        self._on_open: Callable[[Journal], None] | None = None

    def start(self, on_open: Callable[[Journal], None]) -> None:
        """Retry opening the journal; on success, pass it to `on_open` in the event loop."""
        self._on_open = on_open
        self._log.write("warn", "the event journal cannot be opened; retrying", self._facts())
        self._thread.start()

    def add(self, source: Source, t_ms: int, record: Callable[[int, int], bytes]) -> None:
        """Buffer a process event in memory until the journal is open, or count it as lost."""
        if not self._seen.advance(source):
            return
        if self._has_capacity():
            self._buffer.append(_Buffered(source, t_ms, record))
            self._buffer_bytes += len(record(0, t_ms))
        else:
            self.lost_count += 1

    def skip_to(self, source: Source) -> None:
        """Stop expecting a host's events up to `source`, which is (address, boot ID, number)."""
        if self._seen.advance(source) and self._has_capacity():
            self._buffer.append(_Buffered(source))

    def warnings(self) -> list[Notice]:
        """Return why the journal is not open, and how many events it will lack."""
        found = [self._why_not_open()]
        if self.lost_count:
            found.append(loss_warning(self.lost_count, self.directory))
        return found

    def _why_not_open(self) -> Notice:
        if isinstance(self._error, NewerFormatError):
            return self._error.notice(*os.path.split(self.directory), "events cannot be replayed")
        return Notice(
            "journal_not_opened",
            f"the event journal in {self.directory} cannot be opened ({self._error}), so "
            "events cannot be replayed",
            "free some disk space, or make the directory writable; the agent keeps retrying",
        )

    def close(self) -> None:
        """Try once more to open the journal, and call `on_open` at once if that succeeds."""
        self._closing.set()
        self._thread.join(CLOSE_TIMEOUT_S)
        if self._thread.is_alive() or self._journal is None:
            count = self.lost_count + sum(each.record is not None for each in self._buffer)
            facts = [*self._facts(), ("lost", count)]
            self._log.write(
                "warn", "the agent is exiting before its event journal could be opened", facts
            )
            self._on_open = None
        self._hand_over()

    def _has_capacity(self) -> bool:
        is_short = len(self._buffer) < write_buffer.COUNT_MAX
        return is_short and self._buffer_bytes < write_buffer.LENGTH_MAX

    def _facts(self) -> list[tuple[str, object]]:
        return [("directory", self.directory), ("why", self._error)]

    def _run(self) -> None:
        try:
            self._retry()
        except BaseException as error:
            self._deliver(partial(reraise, error))  # an internal error ends the agent
            raise

    def _retry(self) -> None:
        is_closing = False
        while not is_closing:
            is_closing = self._closing.wait(RETRY_S)
            try:
                journal = self._open_journal()
            except OPEN_ERRORS as error:
                self._error = error
                continue
            self._copy_to(journal)  # here, because a full buffer would stall the event loop
            self._journal = journal
            if not self._closing.is_set():
                self._deliver(self._hand_over)
            return

    def _copy_to(self, journal: Journal) -> None:
        """Add the events that were buffered since the previous call."""
        for source, t_ms, record in self._buffer[self._copied_count :]:
            if record is None:
                journal.skip_to(source)
            else:
                journal.add(source, t_ms, record)
            self._copied_count += 1

    def _hand_over(self) -> None:
        on_open = self._on_open
        self._on_open = None
        if on_open is None:
            return
        journal = self._journal
        assert journal is not None, "the thread has opened it"
        self._copy_to(journal)
        journal.skip(self.lost_count)
        for address, incarnations in self._seen.incarnations().items():
            for boot, number in reversed(incarnations):
                journal.skip_to((address, boot, number))
        facts = [("directory", self.directory), ("lost", self.lost_count)]
        self._log.write(
            "warn" if self.lost_count else "info", "the event journal is now open", facts
        )
        on_open(journal)
