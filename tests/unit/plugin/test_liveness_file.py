"""The file that passes the liveness probe's secret to the next supervisord."""

from __future__ import annotations

import stat
from pathlib import Path

import pytest

from supvisors.plugin.guard import Guard
from supvisors.plugin.recovery.liveness_file import ProbeFile
from tests.support.plugin.tapserver import Loop

PLACE = "5e" * 32, "*", 65005


class ProbeFileHarness:
    """The path of the file, and the log of the supervisords that use it."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / "liveness"
        self.log = Loop().logger

    def supervisord(self) -> ProbeFile:
        guard = Guard()
        guard.log_to(self.log)
        return ProbeFile(guard, lambda: str(self.path))


def test_file_is_private_and_readable_by_the_next_supervisord(tmp_path: Path) -> None:
    harness = ProbeFileHarness(tmp_path)
    assert harness.supervisord().read() is None

    harness.supervisord().write(PLACE)

    assert harness.supervisord().read() == PLACE
    assert stat.S_IMODE(harness.path.stat().st_mode) == 0o600
    assert harness.log.getvalue() == b""


def test_file_is_updated_repaired_and_removed(tmp_path: Path) -> None:
    harness = ProbeFileHarness(tmp_path)
    file = harness.supervisord()
    file.write(("old", "*", 1))
    file.write(PLACE)
    assert file.read() == PLACE
    harness.path.unlink()
    file.repair()
    assert file.read() == PLACE
    file.write(("", "*", 1))
    assert not harness.path.exists()


def test_the_secret_is_not_written_through_a_link(tmp_path: Path) -> None:
    harness = ProbeFileHarness(tmp_path)
    other = tmp_path / "other"
    other.write_text("")
    harness.path.symlink_to(other)

    harness.supervisord().write(PLACE)

    assert other.read_text() == ""


@pytest.mark.parametrize(
    ("content", "mode"), [("", 0o600), ('["a", "*"]', 0o600), ('["a", "*", 1]', 0o666)]
)
def test_corrupt_or_world_writable_file_is_ignored_and_logged(
    tmp_path: Path, content: str, mode: int
) -> None:
    harness = ProbeFileHarness(tmp_path)
    harness.path.write_text(content)
    harness.path.chmod(mode)

    assert harness.supervisord().read() is None
    assert f"cannot read the liveness probe file {harness.path}" in harness.log.getvalue().decode()


def test_write_failure_is_logged_once(tmp_path: Path) -> None:
    harness = ProbeFileHarness(tmp_path / "none")
    file = harness.supervisord()
    file.write(PLACE)
    file.write(PLACE)
    assert harness.log.getvalue().count(b"cannot write") == 1
