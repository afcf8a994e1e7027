"""The thread that reads pages of events from the journal.

A page includes the events that were added before the request and are still available. Events that
are not on disk yet are read from memory, so a request never waits for a write. Requests wait only
while a corrupt database is being replaced.
"""

from __future__ import annotations

import contextlib
import functools
import queue
import sqlite3
import threading
from bisect import bisect_right
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from operator import attrgetter
from typing import Final

from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice
from supvisors.journal.database import JournalRow
from supvisors.journal.records import CorruptJournalError, JournalReader
from supvisors.wire.dialect2 import Boot, Boots

#: How long an exiting agent waits for a read in progress.
CLOSE_TIMEOUT_S: Final = 5.0
#: The hosts share this many entries of an index, so that it fits into one NATS message.
INDEX_BOOTS_MAX: Final = 10_000

Deliver = Callable[[Callable[[], None]], object]


@dataclass(frozen=True, slots=True)
class PageRead:
    """One page of a replay.

    Attributes:
        identity: the journal's identity.
        safe: the sequence number of the journal's last committed record.
        records: JSON texts, each with one record or several separated by commas.
        next: the sequence number after which the next page starts; None on the last page.
        gone: set if the requested records are unavailable, to the sequence number to resume at.
        boots: the journal's index, if the request named another journal.
    """

    identity: str
    safe: int
    records: tuple[bytes, ...] = ()
    next: int | None = None
    gone: int | None = None
    boots: Boots | None = None


@dataclass(frozen=True, slots=True)
class PageRequest:
    """A request for one page of a replay.

    Attributes:
        identity, after: a journal's identity and the sequence number after which the page starts.
            Both are None for a request by time.
        since_ms: the POSIX start time, used if `after` is None.
        upto: the last sequence number at the time of the request.
        count: the maximum number of records.
        respond: receives the page in the event loop.
    """

    identity: str | None
    after: int | None
    since_ms: int
    upto: int
    count: int
    respond: Callable[[PageRead], None]


@dataclass(frozen=True, slots=True)
class IncarnationRequest:
    """A request for the events of one supervisord incarnation.

    Attributes:
        source: the address, the boot ID, and the event number after which to start.
        count: the maximum number of records to read from the database.
        respond: is called in the event loop with the records, as in `PageRead.records`, and with
            the address's stored incarnations as (boot ID, watermark), the latest first.
    """

    source: tuple[str, str, int]
    count: int
    respond: Callable[[tuple[bytes, ...], list[tuple[str, int]]], None]


@dataclass(frozen=True, slots=True)
class JournalTail:
    """A snapshot of the end of the journal, including the events that are not written yet.

    Attributes:
        identity, safe: the database's identity and its last committed sequence number.
        waiting: the later events in order. They may have been committed since the snapshot.
    """

    identity: str
    safe: int
    waiting: tuple[JournalRow, ...]


class PageReader:
    """Serves read requests one at a time in its own thread.

    A request that fails gets no response, and the client retries it.

    Args:
        directory: the directory of the database.
        tail: returns the current end of the journal. It is called in the reader thread.
        report_corruption: is called in the reader thread with the identity of a corrupt database.
        deliver: schedules a function in the event loop.
    """

    def __init__(
        self,
        directory: str,
        tail: Callable[[], JournalTail],
        report_corruption: Callable[[str, CorruptJournalError], None],
        log: Log,
        deliver: Deliver,
    ) -> None:
        self._directory = directory
        self._tail = tail
        self._report_corruption = report_corruption
        self._log = log
        self._deliver = deliver
        self._error_text = ""
        #: the identity of the open database and its reader, which is None if it is corrupt
        self._open: tuple[str, JournalReader | None] = ("", None)
        self._reading = threading.Lock()
        self._requests: queue.SimpleQueue[PageRequest | IncarnationRequest | None] = (
            queue.SimpleQueue()
        )
        self._thread = threading.Thread(target=self._run, name="journal-pages", daemon=True)
        self._thread.start()

    def submit(self, request: PageRequest | IncarnationRequest) -> None:
        """Queue a request. Its `respond` callback is called later in the event loop."""
        self._requests.put(request)

    def warnings(self) -> list[Notice]:
        """Return the current warnings for the operator."""
        error_text = self._error_text
        title = f"the event journal in {self._directory} cannot be read: {error_text}"
        return [Notice("journal_not_read", title, "check the disk")] if error_text else []

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """Close the database and hold back requests, so that its files can be replaced.

        SQLite finds the files of a database by name, and would otherwise mix old and new ones. This
        method blocks, so do not call it in the event loop.
        """
        with self._reading:
            self._close_file()
            yield

    def close(self) -> None:
        """Stop the thread and close the database, waiting at most `CLOSE_TIMEOUT_S`."""
        self._requests.put(None)
        self._thread.join(CLOSE_TIMEOUT_S)

    # --- the thread ------------------------------------------------------------------------

    def _run(self) -> None:
        try:
            while (request := self._requests.get()) is not None:
                with self._reading:
                    self._serve(request)
        except BaseException as error:
            self._deliver(functools.partial(reraise, error))  # an internal error stops the agent
            raise
        finally:
            with self._reading:
                self._close_file()

    def _serve(self, request: PageRequest | IncarnationRequest) -> None:
        tail = self._tail()
        try:
            records = self._records(tail.identity)
            respond = _response_callback(records, tail, request) if records is not None else None
        except (OSError, sqlite3.OperationalError) as error:
            self._report_error(str(error))
            return
        except CorruptJournalError as error:
            self._close_file()
            self._open = tail.identity, None
            self._report_corruption(tail.identity, error)
            return
        self._error_text = ""
        if respond is not None:
            self._deliver(respond)

    def _records(self, identity: str) -> JournalReader | None:
        """Return a reader for the database with this identity, or None if it is corrupt.

        The writer thread replaces a corrupt database with one that has a new identity.
        """
        if self._open[0] != identity:
            self._close_file()
            self._open = identity, JournalReader(self._directory)
        return self._open[1]

    def _close_file(self) -> None:
        _, records = self._open
        self._open = "", None
        if records is not None:
            records.close()

    def _report_error(self, message: str) -> None:
        is_new = message != self._error_text
        self._error_text = message
        if is_new:
            facts = [("directory", self._directory), ("why", message)]
            reason = "the event journal cannot be read; clients will retry"
            self._deliver(functools.partial(self._log.write, "warn", reason, facts))


def reraise(error: BaseException) -> None:
    """Raise an exception from another thread. Schedule this function in the event loop."""
    raise error


def _response_callback(
    records: JournalReader, tail: JournalTail, request: PageRequest | IncarnationRequest
) -> Callable[[], None]:
    if isinstance(request, PageRequest):
        return functools.partial(request.respond, _page(records, tail, request))
    incarnations = records.incarnations_of(request.source[0])
    return functools.partial(
        request.respond, _incarnation_page(records, tail, request), incarnations
    )


def _incarnation_page(
    records: JournalReader, tail: JournalTail, request: IncarnationRequest
) -> tuple[bytes, ...]:
    address, boot, after = request.source
    data, last, has_more = records.incarnation_page(address, boot, after, request.count)
    page = [data] if data else []
    if not has_more:  # continue with the events that are still in memory
        later = (row for row in tail.waiting if row.source[:2] == (address, boot))
        page += [row.record.encode() for row in later if row.source[2] > last]
    return tuple(page)


def _index(records: JournalReader, tail: JournalTail) -> Boots:
    """Return the journal's index, including the events that are still in memory."""
    stored = records.boots(INDEX_BOOTS_MAX)
    index = {address: {run.id: run for run in runs} for address, runs in stored.items()}
    for row in tail.waiting:
        address, boot, number = row.source
        runs = index.setdefault(address, {})
        if boot not in runs or runs[boot].last < number:
            runs[boot] = Boot(boot, number, row.t_ms, row.seq)
    share = 1 + INDEX_BOOTS_MAX // max(1, len(index))
    return {address: list(runs.values())[-share:] for address, runs in index.items()}


def _page(records: JournalReader, tail: JournalTail, request: PageRequest) -> PageRead:
    first = records.first()
    after = request.after
    if after is None:
        after = records.first_since(request.since_ms) - 1
        is_covered = first == 1 or after >= first
    else:
        is_covered = request.identity == tail.identity and first - 1 <= after <= request.upto
    if not is_covered:
        boots = None if request.identity in (None, tail.identity) else _index(records, tail)
        return PageRead(tail.identity, tail.safe, gone=first, boots=boots)
    data, count, last = records.page(after, request.upto, request.count)
    page = [data] if count else []
    begin = bisect_right(tail.waiting, last, key=attrgetter("seq"))
    for row in tail.waiting[begin : begin + request.count - count]:
        if row.seq <= request.upto:
            page.append(row.record.encode())
            last = row.seq
    if last < request.upto and not page:  # all remaining events were lost
        return PageRead(tail.identity, tail.safe, gone=request.upto + 1)
    return PageRead(tail.identity, tail.safe, tuple(page), None if last == request.upto else last)
