"""The secret of the witness reaches the next supervisord, and nobody else."""

from __future__ import annotations

import stat
from pathlib import Path

import pytest

from supvisors.plugin.guard import Guard
from supvisors.plugin.liveness_file import ProbeFile
from tests.plugin.tapserver import Loop

PLACE = "5e" * 32, "*", 65005


class Beside:
    """The path of the file, and the log of the supervisords that use it."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / "liveness"
        self.log = Loop().logger

    def supervisord(self) -> ProbeFile:
        guard = Guard()
        guard.log_to(self.log)
        return ProbeFile(guard, lambda: str(self.path))


def test_the_next_supervisord_reads_it_and_no_other_user(tmp_path: Path) -> None:
    beside = Beside(tmp_path)
    assert beside.supervisord().read() is None

    beside.supervisord().write(PLACE)

    assert beside.supervisord().read() == PLACE
    assert stat.S_IMODE(beside.path.stat().st_mode) == 0o600
    assert beside.log.getvalue() == b""


def test_it_follows_the_agent_and_a_cleaner(tmp_path: Path) -> None:
    beside = Beside(tmp_path)
    file = beside.supervisord()
    file.write(("old", "*", 1))
    file.write(PLACE)
    assert file.read() == PLACE
    beside.path.unlink()
    file.repair()
    assert file.read() == PLACE
    file.write(("", "*", 1))
    assert not beside.path.exists()


def test_the_secret_is_not_written_through_a_link(tmp_path: Path) -> None:
    beside = Beside(tmp_path)
    other = tmp_path / "other"
    other.write_text("")
    beside.path.symlink_to(other)

    beside.supervisord().write(PLACE)

    assert other.read_text() == ""


@pytest.mark.parametrize(
    ("content", "mode"), [("", 0o600), ('["a", "*"]', 0o600), ('["a", "*", 1]', 0o666)]
)
def test_what_is_damaged_or_open_to_others_is_not_believed(
    tmp_path: Path, content: str, mode: int
) -> None:
    beside = Beside(tmp_path)
    beside.path.write_text(content)
    beside.path.chmod(mode)

    assert beside.supervisord().read() is None
    assert f"cannot read the liveness probe file {beside.path}" in beside.log.getvalue().decode()


def test_a_file_that_cannot_be_written_is_said_once(tmp_path: Path) -> None:
    beside = Beside(tmp_path / "none")
    file = beside.supervisord()
    file.write(PLACE)
    file.write(PLACE)
    assert beside.log.getvalue().count(b"cannot write") == 1
