"""Files are replaced atomically, and synced only where that is requested."""

from __future__ import annotations

import os
import stat
from pathlib import Path

import pytest

from supvisors.files.writing import new_version, write_or_remove


@pytest.fixture
def synced(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Record the kind of each file that is synced."""
    kinds: list[str] = []

    def record(fd: int) -> None:
        kinds.append("directory" if stat.S_ISDIR(os.fstat(fd).st_mode) else "file")

    monkeypatch.setattr(os, "fsync", record)
    return kinds


def test_write_and_removal_are_both_durable(tmp_path: Path, synced: list[str]) -> None:
    path = tmp_path / "state"
    write_or_remove(str(path), b"new")
    assert (path.read_bytes(), stat.S_IMODE(path.stat().st_mode)) == (b"new", 0o600)
    assert synced == ["file", "directory"]

    write_or_remove(str(path), None)
    assert os.listdir(tmp_path) == []
    assert synced[2:] == ["directory"]


def test_write_without_sync_does_not_wait_for_the_disk(tmp_path: Path, synced: list[str]) -> None:
    with new_version(str(tmp_path / "table"), syncs=False) as stream:
        stream.write(b"new")
    assert (tmp_path / "table").read_bytes() == b"new"
    assert synced == []


def test_failed_write_keeps_the_old_content_and_leaves_no_temporary_file(tmp_path: Path) -> None:
    path = tmp_path / "state"
    path.write_bytes(b"old")
    with pytest.raises(OSError, match="full"), new_version(str(path)):
        raise OSError("full")
    assert path.read_bytes() == b"old"
    assert os.listdir(tmp_path) == ["state"]
