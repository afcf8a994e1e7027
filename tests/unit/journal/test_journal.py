"""The journal stores each event once across restarts, and reports disk problems."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from supvisors.journal import JournalLimits, spool, write_buffer
from supvisors.journal import journal as module
from tests.support.journal.harness import LARGE, JournalHarness, now_ms, numbers, sources
from tests.support.messages import assert_mentions

Open = Callable[..., JournalHarness]
MB = 1024**2
#: The body of an event whose cause is long.
LONG = b'{"reason":"%b"}' % (b"x" * 60_000)


@pytest.fixture
def open_journal(tmp_path: Path) -> Iterator[Open]:
    """Return a function that reopens the journal, as a restarted agent would."""
    harnesses: list[JournalHarness] = []

    def opened(limits: JournalLimits = LARGE) -> JournalHarness:
        if harnesses:
            harnesses.pop().close()
        harnesses.append(JournalHarness(tmp_path, limits))
        return harnesses[0]

    yield opened
    for harness in harnesses:
        harness.close()


def test_added_events_are_readable_immediately(open_journal: Open) -> None:
    harness = open_journal()
    assert harness.add(5)
    assert harness.add(6)
    assert harness.add(1, "beta")
    page = harness.read()
    assert sources(page) == [(1, "alpha", "b1", 5), (2, "alpha", "b1", 6), (3, "beta", "b1", 1)]
    assert (page.next, page.gone, page.identity) == (None, None, harness.journal.safe[0])


def test_consecutive_pages_cover_all_events(open_journal: Open) -> None:
    harness = open_journal()
    for number in range(1, 11):
        harness.add(number)
    first = harness.read(0, count=4)
    second = harness.read(first.next or 0, count=4)
    last = harness.read(second.next or 0, count=4)
    assert [numbers(page) for page in (first, second, last)] == [
        [1, 2, 3, 4],
        [5, 6, 7, 8],
        [9, 10],
    ]
    assert last.next is None
    assert numbers(harness.read(10)) == []


@pytest.mark.slow
def test_disk_usage_is_bounded_during_a_flood_of_large_events(
    open_journal: Open, tmp_path: Path
) -> None:
    harness = open_journal(JournalLimits(bytes_max=10 * MB, age_max_days=7))
    with locked(harness, wait_ms=10):  # a disk that takes nothing for a while
        for number in range(1, 2001):
            harness.add(number, body=LONG)
        assert _size(tmp_path) < 40 * MB
    harness.until(lambda: harness.journal.safe[1] and not harness.journal._buffer.all())
    for number in range(2001, 4001):
        harness.add(number, body=LONG)
        if number % 100 == 0:
            harness.settle()
    harness.until(lambda: _size(tmp_path) < 30 * MB)
    assert any(warning.code == "journal_incomplete" for warning in harness.journal.warnings())


def test_skipping_events_does_not_grow_the_write_ahead_spool_files_without_limit(
    open_journal: Open, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(spool, "LONG_BYTES", 10_000)
    harness = open_journal()
    for number in range(1, 2001):
        harness.journal.skip_to(("alpha", "b1", number))
    spools = [tmp_path / "journal" / name for name in spool.NAMES]
    harness.until(lambda: sum(path.stat().st_size for path in spools) <= 10_000)
    assert open_journal().journal.incarnations() == {"alpha": [("b1", 2000)]}


def _size(directory: Path) -> int:
    return sum(path.stat().st_size for path in directory.rglob("*") if path.is_file())


def test_events_repeated_after_a_restart_are_not_duplicated(open_journal: Open) -> None:
    harness = open_journal()
    assert harness.add(5)
    assert harness.add(9)
    assert not harness.add(9)
    again = open_journal()
    assert not again.add(5)
    assert not again.add(9)
    assert again.add(10)
    assert again.add(1, boot="b2")
    assert not again.add(10)  # of the life before, late
    assert [source[2:] for source in sources(again.read())] == [
        ("b1", 5),
        ("b1", 9),
        ("b1", 10),
        ("b2", 1),
    ]
    assert again.journal.safe[0] == harness.journal.safe[0]


def test_adding_the_latest_event_of_a_host_again_returns_the_same_journal_number(
    open_journal: Open,
) -> None:
    harness = open_journal()
    assert [harness.number(5), harness.number(6), harness.number(1, "beta")] == [1, 2, 3]
    assert [harness.number(6), harness.number(1, "beta")] == [2, 3], "the latest of each address"
    assert harness.number(5) is None


def test_number_of_an_uncommitted_event_survives_a_restart(
    open_journal: Open,
) -> None:
    harness = open_journal()
    harness.add(1)
    harness.settle()
    with locked(harness, wait_ms=10):
        harness.add(2)
        harness.close()
    assert open_journal().number(2) == 2


def test_reading_trimmed_events_reports_the_first_available_number(
    open_journal: Open, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "TRIM_S", 0.05)
    harness = open_journal(JournalLimits(bytes_max=1, age_max_days=7))
    for number in range(1, 301):
        harness.add(number)
    harness.settle()
    first = 300  # the last row stays
    harness.until(lambda: harness.read(0).gone == first)
    assert numbers(harness.read(first - 1)) == [first]
    assert harness.read(first - 2).gone == first
    assert harness.read(since_ms=0).gone == first
    assert harness.read(301).gone is not None, "it was never there"
    assert harness.read(first, identity="another").gone == first


def test_read_since_a_timestamp_returns_the_later_events(open_journal: Open) -> None:
    harness = open_journal()
    start_ms = now_ms()
    for number, t_ms in enumerate([100, 200, 150, 300], start=1):
        harness.add(number, t_ms=start_ms + t_ms)
    harness.settle()
    assert numbers(harness.read(since_ms=0)) == [1, 2, 3, 4]
    assert numbers(harness.read(since_ms=start_ms + 200)) == [2, 3, 4], "time never goes back"
    assert numbers(harness.read(since_ms=start_ms + 201)) == [4]
    assert numbers(harness.read(since_ms=start_ms + 1000)) == []


def test_events_older_than_the_age_limit_are_deleted(
    open_journal: Open, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "TRIM_S", 0.05)
    harness = open_journal(JournalLimits(bytes_max=10**9, age_max_days=1))
    for number in range(1, 5):
        harness.add(number, t_ms=now_ms() - 2 * 86_400_000)
    harness.add(5)
    harness.until(lambda: harness.read(0).gone == 5)


def test_corrupt_file_is_set_aside_and_a_new_journal_is_created(
    open_journal: Open, tmp_path: Path
) -> None:
    harness = open_journal()
    harness.add(1)
    harness.settle()
    identity = harness.journal.safe[0]
    harness.close()
    file = tmp_path / "journal" / "events.db"
    file.write_bytes(b"rubbish" * 1000)
    again = JournalHarness(tmp_path)
    try:
        assert any("is damaged" in line for line in again.log.lines)
        assert again.journal.safe[0] != identity
        assert again.add(2)
        assert again.read(1, identity=identity).gone is not None
        assert sources(again.read())[-1][1:] == ("alpha", "b1", 2)
        assert len(list(file.parent.glob("events.db.damaged-*"))) == 1
    finally:
        again.close()
    open_journal().add(3)


@pytest.mark.slow
def test_corrupt_page_is_detected_while_events_are_added(
    open_journal: Open, tmp_path: Path
) -> None:
    harness = open_journal()
    for number in range(1, 5000):
        harness.add(number)
    harness.settle()
    identity = harness.journal.safe[0]
    harness.close()
    file = tmp_path / "journal" / "events.db"
    with open(file, "r+b") as stream:
        stream.seek(3 * 4096)
        stream.write(b"\xff" * 8192)
    again = JournalHarness(tmp_path)
    try:
        assert again.add(6000)
        again.until(lambda: again.journal.safe[0] != identity)
        again.settle()
        assert sources(again.read())[-1][1:] == ("alpha", "b1", 6000)
        assert not again.add(6000)
    finally:
        again.close()
    last = open_journal()
    assert not last.add(6000), "what was had is known over the damage"


def full(harness: JournalHarness) -> Callable[[], None]:
    """Simulate a full disk, and return a function that frees it."""
    db = harness.journal._database._db
    db.execute("PRAGMA max_page_count = 1")

    def free() -> None:
        db.execute("PRAGMA max_page_count = 1073741823")

    return free


@pytest.mark.slow
def test_full_disk_loses_no_events_while_the_buffer_has_room(
    open_journal: Open, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "RETRY_S", 0.01)
    harness = open_journal()
    harness.add(1)
    harness.settle()
    free = full(harness)
    for number in range(2, 3000):
        harness.add(number)
    harness.until(
        lambda: any(
            "cannot be written; events are still delivered" in said for said in harness.log.lines
        )
    )
    assert harness.journal.warnings()[0].code == "journal_not_written"
    page = harness.read(2990)
    assert numbers(page) == list(range(2991, 3000)), "what waits for the disk can be had"
    assert page.safe < 2999
    free()
    harness.settle()
    harness.until(lambda: any("written again lost=0" in said for said in harness.log.lines))
    assert harness.journal.warnings() == []
    assert len(numbers(harness.read(0, count=10_000))) == 2999


@pytest.mark.slow
def test_events_lost_to_a_full_disk_leave_a_gap_and_a_warning(
    open_journal: Open, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "RETRY_S", 0.01)
    monkeypatch.setattr(write_buffer, "COUNT_MAX", 1000)
    harness = open_journal()
    harness.add(1)
    harness.settle()
    free = full(harness)
    with locked(harness, wait_ms=10):  # else the first ones may find room in the last page
        for number in range(2, 3001):
            harness.add(number)
    assert harness.read(0, count=10_000).next == 1001
    assert harness.read(1001).gone == 3001, "the last ones are lost, and nothing follows"
    free()
    harness.until(lambda: harness.journal.safe[1] == 1001)
    harness.add(3001)
    harness.settle()
    assert numbers(harness.read(0, count=10_000)) == [*range(1, 1002), 3001]
    (warning,) = harness.journal.warnings()
    assert warning.code == "journal_incomplete"
    assert_mentions(warning, "1999 events", str(harness.journal.directory))
    harness.until(lambda: any("written again lost=1999" in said for said in harness.log.lines))


def test_journal_numbers_of_lost_events_are_not_reused_after_a_restart(
    open_journal: Open, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(write_buffer, "COUNT_MAX", 1)
    harness = open_journal()
    harness.add(1)
    harness.settle()
    full(harness)
    with locked(harness, wait_ms=10):  # else the first ones may find room in the last page
        for number in range(2, 10):
            harness.add(number)
    harness.until(lambda: harness.journal.warnings())
    again = open_journal()
    assert again.add(20)
    again.settle()
    assert numbers(again.read()) == [1, 2, 10]


@contextmanager
def locked(harness: JournalHarness, wait_ms: int) -> Iterator[None]:
    """Let another process hold the file; a write waits for it so long, and then fails."""
    harness.journal._database._db.execute(f"PRAGMA busy_timeout = {wait_ms}")
    with closing(sqlite3.connect(harness.journal._database.path, isolation_level=None)) as other:
        other.execute("BEGIN IMMEDIATE")
        yield


def test_write_is_retried_while_another_process_locks_the_file(
    open_journal: Open, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "RETRY_S", 0.01)
    harness = open_journal()
    with locked(harness, wait_ms=10):
        harness.add(1)
        harness.until(lambda: any("database is locked" in said for said in harness.log.lines))
    harness.settle()


def test_reads_do_not_wait_for_a_blocked_write(open_journal: Open) -> None:
    """A write that another process holds up stands for one that the disk does."""
    harness = open_journal()
    for number in (1, 2):  # the first write is followed by a trim, which the lock would hold up
        harness.add(number)
        harness.settle()
    with locked(harness, wait_ms=600_000):
        harness.add(3)
        harness.until(lambda: harness.journal._buffer.writing)
        harness.add(4)
        assert numbers(harness.read(0)) == [1, 2, 3, 4]
        assert numbers(harness.read(2, count=1)) == [3]
        assert harness.journal.safe[1] == 2
    harness.settle()
    assert numbers(harness.read(0)) == [1, 2, 3, 4]


def test_opening_the_journal_fails_if_its_directory_cannot_be_created(tmp_path: Path) -> None:
    (tmp_path / "journal").write_text("a file")
    with pytest.raises((OSError, sqlite3.OperationalError)):
        JournalHarness(tmp_path)
