"""What each version has stored opens whole. The samples were written by those versions."""

from __future__ import annotations

import base64
import json
import shutil
import zlib
from pathlib import Path
from typing import Any

import msgspec
import pytest

from supvisors.agent import backup_file
from supvisors.core.protocol.records import Assignment, Deployment, TableRecord, apply_records
from supvisors.storage.record_file import StateFile
from supvisors.storage.table_file import TableFile
from supvisors.storage.table_format import decode_batch
from supvisors.storage.tokens import TokenStore
from supvisors.supervision.run_json import instructions_from_json, run_from_json
from supvisors.web.hooks.store import HookStore
from supvisors.wire.sync.watermarks import Cursor
from tests.support.formats.stored_types import RECORD_KINDS, SAMPLES, UNRELEASED, stored_types
from tests.support.journal.harness import JournalHarness, RecordingLog, sources

#: The fields that a migration drops, because today's product has no use for them.
REMOVED_FIELDS = {"disturbance"}


@pytest.fixture(params=sorted(each.name for each in SAMPLES.iterdir()))
def sample(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """A private copy of each sample."""
    copy = Path(shutil.copytree(SAMPLES / request.param, tmp_path / "sample"))
    for path in copy.rglob("*"):
        path.chmod(0o700 if path.is_dir() else 0o600)
    return copy


def assert_contains(opened: Any, stored: Any, place: str = "") -> None:
    """Assert that every value of the stored JSON is at the same place in what was opened."""
    if isinstance(stored, dict):
        for key in stored.keys() - REMOVED_FIELDS:
            assert key in opened, f"{place}.{key} is lost"
            assert_contains(opened[key], stored[key], f"{place}.{key}")
    elif isinstance(stored, list):
        assert len(opened) >= len(stored), place
        for index, each in enumerate(stored):
            assert_contains(opened[index], each, f"{place}[{index}]")
    else:
        assert opened == stored, place


def as_json(value: object) -> Any:
    return json.loads(msgspec.json.encode(value))


def stream_messages(sample: Path) -> list[bytes]:
    """Return the batches in JetStream, without the numbers of their parts."""
    return [base64.b64decode(each)[8:] for each in json.loads((sample / "stream.json").read_text())]


def test_stored_types_are_those_of_the_latest_sample() -> None:
    assert stored_types() == json.loads((UNRELEASED / "types.json").read_text()), (
        "a stored type has changed: see 'Changing a stored type' in docs/internals/storage.md"
    )


def test_every_record_in_jetstream_opens_whole(sample: Path) -> None:
    for message in stream_messages(sample):
        stored = json.loads(zlib.decompress(message))
        opened: dict[str, list[object]] = {}
        for record in decode_batch(message).records:
            opened.setdefault(type(record).__name__, []).append(as_json(record))
        assert_contains(opened, stored["records"] | stored.get("added", {}))


def test_table_file_has_the_same_records_as_jetstream(sample: Path) -> None:
    saved = TableFile(str(sample / "state")).load()
    expected: dict[Any, TableRecord] = {}
    for batch in map(decode_batch, stream_messages(sample)):
        if batch.version <= saved.table.version:  # the other director was shut down later
            apply_records(expected, batch.records)

    assert {record.key: record for record in saved.table.records} == expected
    assert any(isinstance(record, Deployment) for record in saved.table.records)
    assert not saved.is_lost


def test_database_of_b2_counts_as_having_worked_on_its_host() -> None:
    """Otherwise it would leave its data at its first failures, without the wait of `move_after`."""
    records = TableFile(str(SAMPLES / "3.0.0b2/state")).load().table.records
    (db,) = (r for r in records if isinstance(r, Assignment) and r.namespec == "shop:db")
    assert db.worked_on == db.run.address


def test_every_file_of_records_opens_whole(sample: Path) -> None:
    for kind in RECORD_KINDS:
        stored = json.loads((sample / "state" / kind.file_name).read_text())[kind.name]
        assert_contains(as_json(StateFile(str(sample / "state"), kind).load()), stored, kind.name)


def test_files_of_the_plugin_open_whole(sample: Path) -> None:
    (instructions,) = json.loads((sample / "state/instructions.json").read_text())["instructions"]
    assert_contains(as_json(instructions_from_json(instructions)), instructions)
    reports = json.loads((sample / "state/ended_runs.json").read_text())["ended_runs"]
    assert reports
    for report in reports:
        assert_contains(as_json(run_from_json(report["run"])), report["run"])


def test_waiting_messages_and_open_alerts_of_a_hook_open_whole(sample: Path) -> None:
    stored = json.loads((sample / "state/hooks.json").read_text())
    opened = as_json(HookStore(str(sample / "state"), RecordingLog()).state)

    alerts = stored.pop("alerts")
    assert alerts
    assert stored["backlogs"]["pager"]["waiting"]
    assert_contains(opened, stored)
    assert_contains(opened["alerts"]["pager"], alerts.get("pager", alerts))


def test_backup_opens_whole(sample: Path) -> None:
    text = (sample / "backup.json").read_text()
    assert_contains(as_json(backup_file.decode(text)), json.loads(text)["content"])


def test_token_keeps_its_role(sample: Path) -> None:
    assert TokenStore(str(sample / "state")).read("deploy").role == "operate"


def test_journal_has_its_history_and_continues_the_cursor_of_a_client(sample: Path) -> None:
    cursor = Cursor.decode((sample / "cursor.txt").read_bytes().strip())
    harness = JournalHarness(sample / "state")
    try:
        assert harness.journal.safe[0] == cursor.journal
        assert 0 < cursor.seq <= harness.journal.last
        assert len(sources(harness.read(0))) == harness.journal.last
        assert any("batch" in entry.what + entry.who for entry in harness.journal.history)
    finally:
        harness.close()
    assert harness.log.lines == []
