"""The table file: interrupted writes, damage and a failing disk."""

from __future__ import annotations

import queue
from pathlib import Path

import pytest

from supvisors.core.protocol.messages import Batch, SavedTable, Version, Vote
from supvisors.core.protocol.records import ApplicationRecord, Cause, DesiredState, HostRecord
from supvisors.daemon.log import Log
from supvisors.storage.table_file import DAMAGED_NAME, FILE_NAME, TableFile, TableWriter
from supvisors.storage.table_format import TableFormatError
from tests.support.messages import assert_mentions

PROMISE = Vote(3, "alpha", "1")
HOST = HostRecord("beta", "boot", "secret")
SHOP = ApplicationRecord("shop")
SNAPSHOT = SavedTable("disk", PROMISE, Batch(None, Version(3, 1), (HOST,)))
APPENDED = SavedTable("disk", PROMISE, Batch(Version(3, 1), Version(3, 2), (SHOP,)))


def written(directory: Path) -> tuple[bytes, bytes]:
    """Return the file after a snapshot, and after one more batch."""
    file = TableFile(str(directory))
    path = directory / FILE_NAME
    file.write(SNAPSHOT)
    first = path.read_bytes()
    file.write(APPENDED)
    return first, path.read_bytes()


def test_private_file_holds_the_snapshot_and_the_batches(tmp_path: Path) -> None:
    written(tmp_path)
    table = Batch(None, Version(3, 2), (HOST, SHOP))
    assert TableFile(str(tmp_path)).load() == SavedTable("disk", PROMISE, table)
    assert (tmp_path / FILE_NAME).stat().st_mode & 0o077 == 0


@pytest.mark.slow
def test_interrupted_append_is_ignored_but_truncation_is_damage(tmp_path: Path) -> None:
    first, both = written(tmp_path)
    for length in range(len(first), len(both)):
        (tmp_path / FILE_NAME).write_bytes(first + both[len(first) : length])
        assert TableFile(str(tmp_path)).load() == SNAPSHOT
    for length in range(len(both)):
        (tmp_path / FILE_NAME).write_bytes(both[:length])
        with pytest.raises(TableFormatError):
            TableFile(str(tmp_path)).load()


def test_corrupt_file_is_set_aside_with_a_warning(tmp_path: Path) -> None:
    _, both = written(tmp_path)
    (tmp_path / FILE_NAME).write_bytes(both[:-2] + bytes([both[-2] ^ 1]) + both[-1:])
    writer = TableWriter(str(tmp_path), Log(), print)
    assert writer.load() == SavedTable(is_lost=True)
    assert DAMAGED_NAME in writer.warnings()[0].title
    assert TableFile(str(tmp_path)).load().is_lost, "the next agent knows it too"


def test_damaged_tables_are_reported_and_all_kept(tmp_path: Path) -> None:
    _, table = written(tmp_path)
    others = {DAMAGED_NAME: b"svtable0" + table[8:], f"{DAMAGED_NAME}.2": b"svtablex" + table[8:]}

    for name, content in others.items():
        (tmp_path / FILE_NAME).write_bytes(content)
        writer = TableWriter(str(tmp_path), Log(), print)
        assert writer.load() == SavedTable(is_lost=True)
        assert_mentions(writer.warnings()[0].title, "damaged", name)

    assert {each.name: each.read_bytes() for each in tmp_path.iterdir()} == others


def test_file_with_a_timestamp_that_peers_reject_counts_as_damaged(tmp_path: Path) -> None:
    table = Batch(None, Version(3, 1), (DesiredState("shop", stop=Cause(2**63 - 1)),))
    file = TableFile(str(tmp_path))
    file.write(SavedTable("disk", PROMISE, table))
    with pytest.raises(TableFormatError, match="too far in the future"):
        file.load()


def test_failed_write_is_reported_until_one_succeeds(tmp_path: Path) -> None:
    outcomes: queue.SimpleQueue[bool] = queue.SimpleQueue()
    writer = TableWriter(str(tmp_path), Log(), outcomes.put)
    (tmp_path / FILE_NAME).mkdir()
    writer.save(SNAPSHOT)
    assert not outcomes.get(timeout=10)
    assert writer.warnings()[0].code == "table_not_written"
    (tmp_path / FILE_NAME).rmdir()
    writer.save(SNAPSHOT)
    assert outcomes.get(timeout=10)
    assert writer.warnings() == []
