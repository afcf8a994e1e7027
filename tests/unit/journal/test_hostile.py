"""The journal opens whatever its directory contains: invalid files are set aside and logged."""

from __future__ import annotations

import os
import sqlite3
import threading
from contextlib import closing, suppress
from pathlib import Path

import pytest

from supvisors.daemon.mapped_position import MappedPosition
from supvisors.journal import PageRead
from tests.support.journal.harness import TIMEOUT_S, JournalHarness, sources

FOREVER = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i"

#: What somebody does to the file, whether it shows at the start or later.
DAMAGES = {
    "a text for a time": "UPDATE event SET t = 'noon'",
    "a text for a number": "UPDATE high SET number = 'many'",
    "no text": "UPDATE event SET record = x'00ff'",
    "no UTF-8": "UPDATE happening SET what = CAST(x'ff' AS TEXT)",
    "no JSON": "UPDATE event SET record = '}'",
    "no record": "UPDATE event SET record = '{}'",
    "a contradiction": "UPDATE event SET record = replace(record, 'true', 'false')",
    "a deep record": "UPDATE event SET record = replace(hex(zeroblob(100000)), '00', '[')",
    "the last number": f"UPDATE event SET seq = {2**63 - 1} WHERE seq = 3",
    "a number below": "UPDATE event SET seq = -5 WHERE seq = 1",
    "a text for a date": "UPDATE happening SET t = 'noon'",
    "a view without end": f"DROP TABLE event; CREATE VIEW event AS {FOREVER} AS seq, 1 AS t, "
    "'{}' AS record FROM n",
    "about a view without end": f"DROP TABLE about; CREATE VIEW about AS {FOREVER} AS format, "
    "'x' AS identity FROM n",
    "a trigger without end": "CREATE TRIGGER more AFTER INSERT ON event BEGIN "
    f"INSERT INTO high {FOREVER}, 1, 1, 1 FROM n; END",
    "no column": "ALTER TABLE event RENAME COLUMN t TO u",
}


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """The directory of a journal with three events and a happening."""
    harness = JournalHarness(tmp_path)
    for number in (1, 2, 3):
        harness.add(number)
    harness.settle()
    harness.close()
    with closing(sqlite3.connect(tmp_path / "journal" / "events.db")) as file, file:
        file.execute("INSERT INTO happening VALUES (1, 'master////0/', '', 'x', 'y')")
    return tmp_path / "journal"


@pytest.mark.slow
@pytest.mark.parametrize("damage", DAMAGES)
def test_tampered_database_is_set_aside(directory: Path, damage: str) -> None:
    with closing(sqlite3.connect(directory / "events.db")) as file, file:
        file.executescript(DAMAGES[damage])
    harness = JournalHarness(directory.parent)
    try:
        harness.journal.read(lambda _: None, 9)
        harness.until(lambda: list(directory.glob("events.db.damaged-*")))
        assert harness.add(4)
        harness.settle()
        assert sources(harness.read(harness.journal.last - 1))[-1][1:] == ("alpha", "b1", 4)
        assert any("is damaged" in line for line in harness.log.lines)
    finally:
        harness.close()


@pytest.mark.parametrize("suffix", ["-shm", ""])
def test_reading_while_the_database_is_set_aside_does_not_corrupt_the_new_one(
    directory: Path, suffix: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """SQLite finds the parts of a journal by their names: old and new ones must never meet."""
    with closing(sqlite3.connect(directory / "events.db")) as file, file:
        file.executescript(DAMAGES["no text"])
    replace = os.replace
    is_reached = threading.Event()
    may_go_on = threading.Event()

    def pause_after(old: str, new: str) -> None:
        with suppress(FileNotFoundError):
            replace(old, new)
        if old.endswith(f"events.db{suffix}"):
            is_reached.set()
            may_go_on.wait(TIMEOUT_S)

    monkeypatch.setattr(os, "replace", pause_after)
    harness = JournalHarness(directory.parent)
    try:
        assert is_reached.wait(TIMEOUT_S)
        pages: list[PageRead] = []
        harness.journal.read(pages.append, 9)
        threading.Timer(0.2, may_go_on.set).start()  # a reader that waits shows no sign of it
        harness.until(lambda: pages)
        assert harness.add(4)
        harness.settle()
        assert pages[0].identity == harness.journal.safe[0]
        assert sources(harness.read(3)) == [(4, "alpha", "b1", 4)]
        assert not harness.journal.warnings()
    finally:
        may_go_on.set()
        harness.close()


@pytest.mark.parametrize("name", ["events.db", "events.db-wal", "spool.0", "spool.1", "last"])
@pytest.mark.parametrize("make", [os.mkfifo, os.mkdir])
def test_fifo_or_directory_in_place_of_a_file_is_set_aside(
    directory: Path, name: str, make: object
) -> None:
    (directory / name).unlink(missing_ok=True)
    assert callable(make)
    make(directory / name)
    harness = JournalHarness(directory.parent)
    try:
        assert harness.add(4)
        harness.settle()
        assert any(f"suffix .unfit path={directory / name}" in s for s in harness.log.lines)
    finally:
        harness.close()


@pytest.mark.parametrize(
    "line",
    [
        b'{"seq":9223372036854775807,"t":1,"id":["alpha","b1",9]}',
        b'{"seq":4,"t":99999999999999999999999,"id":["alpha","b1",9]}',
        b'{"seq":4,"t":1,"id":["alpha","b1",9223372036854775808]}',
        b'{"seq":4,"t":1,"id":["alpha","b1",9],"x":' + b"[" * 200_000 + b"]" * 200_000 + b"}",
        b'{"seq":4,"t":1,"id":["alpha","\xff",9]}',
        b'{"seq":4,"t":1,"id":["alpha","b1",9],"body":{"\x96":1}}',
        b'{"seq":4,"t":1,"id":["alpha","b1",9],"facts":null,"body":{}}',
    ],
    ids=["number", "time", "source", "deep", "no text", "no text in the body", "no event"],
)
def test_invalid_spool_line_is_ignored(directory: Path, line: bytes) -> None:
    (directory / "spool.0").write_bytes(line + b"\n")
    harness = JournalHarness(directory.parent)
    try:
        assert harness.add(4)
        harness.settle()
        assert [number for number, *_ in sources(harness.read())] == [1, 2, 3, 4]
    finally:
        harness.close()


def test_out_of_range_position_file_is_ignored(directory: Path) -> None:
    mark = MappedPosition(str(directory / "last"))
    found = mark.read()
    assert found is not None
    mark.write(found[0], 2**64 - 1)
    mark.close()
    harness = JournalHarness(directory.parent)
    try:
        assert harness.add(4)
        harness.settle()
        assert harness.journal.last == 4
    finally:
        harness.close()
