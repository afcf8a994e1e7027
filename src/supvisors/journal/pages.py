"""Pages of the journal, and the thread that reads them.

Invariants: a page has every event that was taken before the request and can still be had. Events
that are not on disk yet come from memory. A request waits for no write, however long that hangs.
It waits only while a damaged file is replaced.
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

from supvisors.journal.database import JournalRow
from supvisors.journal.records import CorruptJournalError, JournalReader
from supvisors.system.log import Log

#: How long the end of the agent waits for a page that is being read.
CLOSE_TIMEOUT_S: Final = 5.0

Deliver = Callable[[Callable[[], None]], object]


@dataclass(frozen=True, slots=True)
class PageRead:
    """A page of a replay.

    Attributes:
        identity: of the journal.
        safe: number of its last record that is on disk.
        records: one JSON text for each record, or several of them with commas between.
        next: where the next page begins; None when this is the last.
        gone: what was asked for is not held, and the first record that is has this number.
    """

    identity: str
    safe: int
    records: tuple[bytes, ...] = ()
    next: int | None = None
    gone: int | None = None


@dataclass(frozen=True, slots=True)
class PageRequest:
    """A page that somebody waits for.

    Attributes:
        identity, after: a journal and a number in it: from the record after that on; None for a
            request by time.
        since_ms: from this POSIX time on, in ms; also where another journal is named.
        upto: number of the last event that was taken when it was asked for.
        count: records in the page, at the most.
        answer: is called in the loop.
    """

    identity: str | None
    after: int | None
    since_ms: int
    upto: int
    count: int
    answer: Callable[[PageRead], None]


@dataclass(frozen=True, slots=True)
class IncarnationRequest:
    """Events of one life of a supervisord that somebody waits for.

    Attributes:
        source: address, boot identity, and number there: from the event after that on.
        count: records of the file, at the most.
        answer: is called in the loop with JSON texts, each of one record or of several with commas
            between. It also gets the lives of that supervisord that the file knows, the latest
            first.
    """

    source: tuple[str, str, int]
    count: int
    answer: Callable[[tuple[bytes, ...], list[tuple[str, int]]], None]


@dataclass(frozen=True, slots=True)
class JournalTail:
    """The end of the journal at one moment, with the events that are not written yet.

    Attributes:
        identity, safe: of the file, and number of the last record in it.
        waiting: later ones, in the order of their numbers, which the file may have by now.
    """

    identity: str
    safe: int
    waiting: tuple[JournalRow, ...]


class PageReader:
    """Answers requests one after the other, in a thread of its own.

    A request that cannot be met just now is not answered: the client asks again.

    Args:
        directory: of the file.
        tail: tells what the journal has; called in the thread.
        spoil: is told in the thread that the file of an identity is damaged.
        deliver: lets a function be called in the loop.
    """

    def __init__(
        self,
        directory: str,
        tail: Callable[[], JournalTail],
        spoil: Callable[[str, CorruptJournalError], None],
        log: Log,
        deliver: Deliver,
    ) -> None:
        self._directory = directory
        self._tail = tail
        self._spoil = spoil
        self._log = log
        self._deliver = deliver
        self._trouble = ""
        #: what the file of an identity is read with; None while that one is damaged
        self._open: tuple[str, JournalReader | None] = ("", None)
        self._reading = threading.Lock()
        self._requests: queue.SimpleQueue[PageRequest | IncarnationRequest | None] = (
            queue.SimpleQueue()
        )
        self._thread = threading.Thread(target=self._run, name="journal-pages", daemon=True)
        self._thread.start()

    def ask(self, request: PageRequest | IncarnationRequest) -> None:
        """Have a page read and `request.answer` called with it. For the loop."""
        self._requests.put(request)

    def warnings(self) -> list[str]:
        """Return what an operator should look at."""
        trouble = self._trouble
        return (
            [f"the event journal in {self._directory} cannot be read: {trouble}"] if trouble else []
        )

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """Let go of the file, and let requests wait while it is replaced. Not for the loop.

        SQLite finds the parts of a journal by their names, and would mix old and new ones.
        """
        with self._reading:
            self._close_file()
            yield

    def close(self) -> None:
        """Let go of the file; pending requests are not answered."""
        self._requests.put(None)
        self._thread.join(CLOSE_TIMEOUT_S)

    # --- the thread ------------------------------------------------------------------------

    def _run(self) -> None:
        try:
            while (request := self._requests.get()) is not None:
                with self._reading:
                    self._answer(request)
        except BaseException as error:
            self._deliver(functools.partial(throw, error))  # an error of ours ends the agent
            raise
        finally:
            with self._reading:
                self._close_file()

    def _answer(self, request: PageRequest | IncarnationRequest) -> None:
        tail = self._tail()
        try:
            records = self._records(tail.identity)
            answer = _answer_of(records, tail, request) if records is not None else None
        except (OSError, sqlite3.OperationalError) as error:
            self._say_trouble(str(error))
            return
        except CorruptJournalError as error:
            self._close_file()
            self._open = tail.identity, None
            self._spoil(tail.identity, error)
            return
        self._trouble = ""
        if answer is not None:
            self._deliver(answer)

    def _records(self, identity: str) -> JournalReader | None:
        """Return what the file of an identity can be read with, None while it is damaged.

        A damaged file is another one's to replace; the new one has another identity.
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

    def _say_trouble(self, words: str) -> None:
        is_new = words != self._trouble
        self._trouble = words
        if is_new:
            facts = [("directory", self._directory), ("why", words)]
            reason = "the event journal cannot be read; clients will retry"
            self._deliver(functools.partial(self._log.write, "warn", reason, facts))


def throw(error: BaseException) -> None:
    """Raise an error of a thread in the loop."""
    raise error


def _answer_of(
    records: JournalReader, tail: JournalTail, request: PageRequest | IncarnationRequest
) -> Callable[[], None]:
    if isinstance(request, PageRequest):
        return functools.partial(request.answer, _page(records, tail, request))
    lives = records.lives_of(request.source[0])
    return functools.partial(request.answer, _life(records, tail, request), lives)


def _life(
    records: JournalReader, tail: JournalTail, request: IncarnationRequest
) -> tuple[bytes, ...]:
    address, boot, after = request.source
    data, last, has_more = records.of_life(address, boot, after, request.count)
    page = [data] if data else []
    if not has_more:  # the rest is what is not in the file yet
        later = (row for row in tail.waiting if row.source[:2] == (address, boot))
        page += [row.record.encode() for row in later if row.source[2] > last]
    return tuple(page)


def _page(records: JournalReader, tail: JournalTail, request: PageRequest) -> PageRead:
    first = records.first()
    after = request.after
    if after is None:
        after = records.first_since(request.since_ms) - 1
        is_covered = first == 1 or after >= first
    else:
        is_covered = request.identity == tail.identity and first - 1 <= after <= request.upto
    if not is_covered:
        is_dated = request.since_ms > 0 and request.identity not in (None, tail.identity)
        gone = records.first_since(request.since_ms) if is_dated else first
        return PageRead(tail.identity, tail.safe, gone=gone)
    data, count, last = records.page(after, request.upto, request.count)
    page = [data] if count else []
    begin = bisect_right(tail.waiting, last, key=attrgetter("seq"))
    for row in tail.waiting[begin : begin + request.count - count]:
        if row.seq <= request.upto:
            page.append(row.record.encode())
            last = row.seq
    if last < request.upto and not page:  # the last ones are those that were lost
        return PageRead(tail.identity, tail.safe, gone=request.upto + 1)
    return PageRead(tail.identity, tail.safe, tuple(page), None if last == request.upto else last)
