"""Tests that records are saved at once, and that a hanging disk warns instead of blocking."""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from supvisors.core.protocol.messages import Fence
from supvisors.daemon.log import Log
from supvisors.storage import background_save as module
from supvisors.storage.background_save import BackgroundSaver
from supvisors.storage.record_file import FENCES, StateFile
from tests.support.journal.harness import RecordingLog
from tests.support.live.harness import wait_for
from tests.support.messages import assert_mentions

FIRST = (Fence("beta", 1, True, "alpha"),)
SECOND = (Fence("beta", 2, False, "alpha"),)
THIRD = (Fence("beta", 3, True, "alpha"),)


@pytest.fixture(autouse=True)
def _patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Raise the timeout, so that a slow disk on a busy machine does not count as hanging."""
    monkeypatch.setattr(module, "PATIENCE_S", 3600.0)


@pytest.fixture
def disk(monkeypatch: pytest.MonkeyPatch) -> Iterator[threading.Event]:
    """Yield an event that blocks `os.fsync` while it is clear."""
    answers = threading.Event()
    answers.set()
    fsync = os.fsync

    def patient(fd: int) -> None:
        answers.wait()
        fsync(fd)

    monkeypatch.setattr(os, "fsync", patient)
    yield answers
    answers.set()


def on_disk(directory: Path) -> tuple[Fence, ...]:
    return StateFile(str(directory), FENCES).load()


def test_saved_records_are_on_disk_immediately_and_can_be_loaded(tmp_path: Path) -> None:
    saver = BackgroundSaver(str(tmp_path), FENCES, Log())
    for fences in (FIRST, SECOND):
        saver.save(fences)
        assert on_disk(tmp_path) == fences
    assert saver.warnings() == []
    assert BackgroundSaver(str(tmp_path), FENCES, Log()).load() == SECOND


def test_hanging_disk_causes_a_warning_and_later_gets_the_latest_records(
    tmp_path: Path,
    disk: threading.Event,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    log = RecordingLog()
    saver = BackgroundSaver(str(tmp_path), FENCES, log)
    saver.save(FIRST)
    disk.clear()
    monkeypatch.setattr(module, "PATIENCE_S", 0.01)
    saver.save(SECOND)
    monkeypatch.setattr(module, "PATIENCE_S", 3600.0)
    saver.save(THIRD)  # does not wait again
    assert [(each.code, each.item) for each in saver.warnings()] == [
        ("disk_not_responding", "fences")
    ]
    assert on_disk(tmp_path) == FIRST
    disk.set()
    wait_for(lambda: on_disk(tmp_path) == THIRD, "the disk has the last ones")
    wait_for(lambda: saver.warnings() == [], "the warning is cleared")
    wait_for(lambda: len(log.lines) > 1, "the end of it is in the log")
    log_text = " ".join(log.lines)
    assert_mentions(log_text, "fences.json", "not finished")
    assert "the disk responds again" in log_text


def test_write_error_causes_a_warning_until_a_save_succeeds(tmp_path: Path) -> None:
    saver = BackgroundSaver(str(tmp_path / "file" / "state"), FENCES, Log())
    (tmp_path / "file").write_text("")
    saver.save(FIRST)
    (warning,) = saver.warnings()
    assert warning.code == "state_file_error"
    assert_mentions(warning, "written", "Not a directory", "Hint: ", "disk")
    (tmp_path / "file").unlink()
    saver.save(SECOND)
    assert saver.warnings() == []
    assert on_disk(tmp_path / "file" / "state") == SECOND


def test_nothing_is_saved_without_a_state_directory() -> None:
    saver = BackgroundSaver(None, FENCES, Log())
    saver.save(FIRST)
    assert (saver.load(), saver.warnings()) == ((), [])
