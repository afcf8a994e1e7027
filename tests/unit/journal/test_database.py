"""The journal's SQLite database: appending, paging, trimming and detecting corruption."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.journal.database import CHUNK_ROWS, Database, JournalRow, _chunks, set_aside
from supvisors.journal.records import NAME, CorruptJournalError
from supvisors.wire.dialect2 import encode_record
from tests.support.journal.harness import BODY


@pytest.fixture
def database(tmp_path: Path) -> Iterator[Database]:
    database = Database(str(tmp_path))
    yield database
    database.close()


def records(*seqs: int) -> bytes:
    return b",".join(encode_record(seq, seq, ("alpha", "b1", seq), None, BODY) for seq in seqs)


def row(seq: int, t_ms: int = 0, address: str = "alpha", boot: str = "b1") -> JournalRow:
    return JournalRow(seq, t_ms or seq, (address, boot, 100 + seq), records(seq).decode())


def test_appended_rows_are_read_in_pages(database: Database) -> None:
    database.append([row(seq) for seq in range(1, 8)])
    assert database.page(0, 100, 3) == (records(1, 2, 3), 3, 3)
    assert database.page(3, 5, 3) == (records(4, 5), 2, 5)
    assert database.page(7, 100, 3) == (b"", 0, 7)


def test_identity_last_number_and_incarnations_survive_reopening(tmp_path: Path) -> None:
    first = Database(str(tmp_path))
    first.append([row(1), row(2, boot="b2"), row(3, address="beta")])
    first.append([row(4, boot="b2")])
    first.close()
    second = Database(str(tmp_path))
    assert (second.identity, second.last) == (first.identity, 4)
    assert second.incarnations() == {"alpha": [("b2", 104), ("b1", 101)], "beta": [("b1", 103)]}
    second.close()


def test_restored_incarnations_keep_their_order(database: Database) -> None:
    lives = {"alpha": [("b2", 5), ("b1", 9)], "beta": [("b7", 1)]}
    database.restore_watermarks(lives)
    assert database.incarnations() == lives


def test_failed_append_is_rolled_back(database: Database) -> None:
    database.append([row(1)])
    with pytest.raises(CorruptJournalError):  # the number is taken, which no journal of ours does
        database.append([row(2, address="beta"), row(1)])
    assert database.page(0, 9, 9) == (records(1), 1, 1)
    assert database.incarnations() == {"alpha": [("b1", 101)]}


@pytest.mark.slow
@given(st.integers(0, 3 * CHUNK_ROWS))
def test_chunks_cover_all_rows_and_have_power_of_two_lengths(count: int) -> None:
    rows = [row(seq) for seq in range(count)]
    chunks = list(_chunks(rows))
    assert [row for chunk in chunks for row in chunk] == rows
    assert {len(chunk) for chunk in chunks} <= {2**power for power in range(10)}


@pytest.mark.parametrize(
    ("t_ms", "first"), [(0, 2), (20, 2), (21, 4), (40, 4), (41, 5), (50, 5), (51, 6)]
)
def test_the_first_row_since_a_time_is_found(database: Database, t_ms: int, first: int) -> None:
    database.append([row(2, 20), row(4, 40), row(5, 50)])  # 3 was lost
    assert database.first_since(t_ms) == first


def test_trim_deletes_old_rows_but_keeps_the_last_one(database: Database) -> None:
    database.append([row(seq) for seq in range(1, 11)])
    assert database.trim(10**9, 4) == 3
    assert database.first() == 4
    assert database.trim(10**9, 1000) == 6
    assert (database.first(), database.last) == (10, 10)
    assert database.trim(10**9, 1000) == 0


def test_trim_deletes_the_oldest_rows_while_the_file_is_too_large(database: Database) -> None:
    rows = [
        JournalRow(seq, seq, ("alpha", "b", seq), records(seq).decode().ljust(1002))
        for seq in range(1, 2001)
    ]
    database.append(rows)
    while database.trim(1_000_000, 0):
        pass
    assert database.first() > 1000
    assert database.page(0, 9999, 9999)[2] == 2000
    with closing(sqlite3.connect(database.path)) as other, other:
        other.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    other.close()
    assert os.stat(database.path).st_size <= 1_100_000


def test_non_database_file_raises_corrupt_journal_error(tmp_path: Path) -> None:
    (tmp_path / NAME).write_bytes(b"rubbish" * 1000)
    with pytest.raises(CorruptJournalError):
        Database(str(tmp_path))


def test_unsupported_format_raises_corrupt_journal_error(tmp_path: Path) -> None:
    Database(str(tmp_path)).close()
    with closing(sqlite3.connect(tmp_path / NAME)) as other, other:
        other.execute("UPDATE about SET format = 0")
    other.close()
    with pytest.raises(CorruptJournalError, match="unsupported format"):
        Database(str(tmp_path))


def test_check_detects_an_overwritten_page(tmp_path: Path) -> None:
    database = Database(str(tmp_path))
    database.append([row(seq) for seq in range(1, 5000)])
    database.check()
    database.close()
    with open(tmp_path / NAME, "r+b") as stream:
        stream.seek(3 * 4096)
        stream.write(b"\xff" * 8192)
    with pytest.raises(CorruptJournalError), closing(Database(str(tmp_path))) as again:
        again.check()


def test_only_the_latest_damaged_database_is_kept(tmp_path: Path) -> None:
    for _ in range(3):
        (tmp_path / NAME).write_bytes(b"x")
        (tmp_path / f"{NAME}-wal").write_bytes(b"y")
        set_aside(str(tmp_path))
    assert len(list(tmp_path.glob(f"{NAME}.damaged-*"))) == 2
    assert not (tmp_path / NAME).exists()
