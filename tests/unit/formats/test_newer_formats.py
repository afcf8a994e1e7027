"""A file of a later version is left unchanged, and a warning names the version that it needs."""

from __future__ import annotations

import asyncio
import json
import os
import queue
import shutil
import sqlite3
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path

import pytest
from supervisor.options import ServerOptions

from supvisors.agent import backup_file
from supvisors.agent.handlers import CommandRejectedError
from supvisors.domain.notice import Notice
from supvisors.formats.versions import NewerFormatError
from supvisors.journal import Journal, JournalLimits
from supvisors.journal.pending_journal import PendingJournal
from supvisors.plugin.guard import Guard
from supvisors.plugin.recovery.run_files import RunFiles
from supvisors.storage.background_save import BackgroundSaver
from supvisors.storage.record_file import DESIRED
from supvisors.storage.table_file import TableWriter
from supvisors.web.hooks.store import HookStore
from tests.support.formats.stored_types import UNRELEASED
from tests.support.journal.harness import RecordingLog
from tests.support.live.harness import TIMEOUT_S, wait_for


@pytest.fixture
def state(tmp_path: Path) -> Path:
    (tmp_path / "format.json").write_text('{"format": 9, "version": "7.1.0"}')
    return tmp_path


def assert_names_the_version(warnings: Sequence[Notice], file: Path) -> None:
    (warning,) = warnings
    assert (warning.code, warning.item) == ("newer_format", str(file))
    assert "Supvisors 7.1.0 or later" in warning.hint


def test_newer_table_is_kept_and_the_agent_continues_with_one_in_memory(state: Path) -> None:
    file = state / "table.bin"
    file.write_bytes(content := b"svtable9" + bytes(100))
    results: queue.SimpleQueue[bool] = queue.SimpleQueue()
    writer = TableWriter(str(state), RecordingLog(), results.put)

    saved = writer.load()
    assert (saved.is_lost, saved.disk) == (True, "")
    writer.save(saved)
    assert results.get(timeout=TIMEOUT_S)
    assert file.read_bytes() == content
    assert_names_the_version(writer.warnings(), file)


@pytest.mark.parametrize("is_loaded", [True, False])
def test_newer_file_of_records_is_not_replaced(state: Path, is_loaded: bool) -> None:
    file = state / "desired.json"
    file.write_text(content := '{"v": 9, "desired": {"of": "another shape"}}')
    saver = BackgroundSaver(str(state), DESIRED, RecordingLog())
    if is_loaded:
        assert saver.load() == ()
    saver.save(())
    wait_for(saver.warnings)

    assert not saver.is_saved
    assert file.read_text() == content
    assert_names_the_version(saver.warnings(), file)

    file.rename(state / "desired.json.damaged")
    saver.save(())
    wait_for(lambda: saver.is_saved)


def test_newer_hook_state_is_not_replaced(state: Path) -> None:
    async def save() -> None:
        task = asyncio.create_task(store.run())
        await asyncio.sleep(0)
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task

    file = state / "hooks.json"
    file.write_text(content := '{"v": 9, "alerts": []}')
    file.chmod(0o600)
    store = HookStore(str(state), RecordingLog())
    store.state.speaker_pid = 7
    asyncio.run(save())

    assert file.read_text() == content
    assert_names_the_version(store.warnings, file)


def test_newer_journal_is_not_changed(state: Path) -> None:
    directory = Path(shutil.copytree(UNRELEASED / "state/journal", state / "journal"))
    with closing(sqlite3.connect(directory / "events.db")) as database, database:
        database.executescript("UPDATE about SET format = 9; DROP TABLE mark")
    before = {path: path.read_bytes() for path in directory.iterdir()}

    def open_journal() -> Journal:
        return Journal(str(state), JournalLimits(2**20, 1), RecordingLog(), lambda _: None)

    with pytest.raises(NewerFormatError) as caught:
        open_journal()
    assert {path: path.read_bytes() for path in directory.iterdir()} == before
    pending = PendingJournal(str(directory), open_journal, caught.value, RecordingLog(), print)
    assert_names_the_version(pending.warnings(), directory)


def test_newer_file_of_the_plugin_is_not_removed(state: Path) -> None:
    file = state / "ended_runs.json"
    file.write_text(content := '{"v": 9}')
    files = RunFiles(Guard())
    files.open(ServerOptions(), str(state), os.geteuid())

    assert files.take_ended_runs() == []
    files._start_writer("ended_runs", None)
    assert files._writer.wait()
    assert file.read_text() == content
    assert files.problem is not None
    assert_names_the_version([files.problem], file)


def test_newer_backup_is_rejected_with_the_version_that_wrote_it() -> None:
    backup = json.loads((UNRELEASED / "backup.json").read_text())
    with pytest.raises(CommandRejectedError, match=r"install Supvisors 7\.1\.0 or later"):
        backup_file.decode(json.dumps({**backup, "version": 9, "written_by": "7.1.0"}))
