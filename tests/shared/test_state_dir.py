"""The default of `state_dir` is the same for all readers, and never a place that others own."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from supvisors.shared.state_dir import default_state_dir
from tests.intruder import NOBODY, common_directory


def default(directory: Path, identifier: str = "lab1", uid: int | None = None) -> str | None:
    conf, system = directory / "etc/supervisord.conf", directory / "lib/supvisors"
    conf.parent.mkdir(0o755, exist_ok=True)
    return default_state_dir(
        str(conf), identifier, os.geteuid() if uid is None else uid, str(system)
    )


def test_it_lies_beside_the_file_and_nothing_is_made(tmp_path: Path) -> None:
    assert default(tmp_path) == str(tmp_path / "etc/supervisord.state")
    assert list((tmp_path / "etc").iterdir()) == []


def test_one_that_is_there_wins(tmp_path: Path) -> None:
    (tmp_path / "lib/supvisors/lab1").mkdir(parents=True)
    assert default(tmp_path) == str(tmp_path / "lib/supvisors/lab1")


def test_a_directory_for_all_is_passed_over_and_no_identifier_leaves_the_other(
    tmp_path: Path,
) -> None:
    default(tmp_path)
    (tmp_path / "etc").chmod(0o1777)
    assert default(tmp_path, "../x") == str(tmp_path / "lib/supvisors/_._x")


@pytest.mark.needs("root")
def test_it_is_one_that_the_agents_user_can_write() -> None:
    with common_directory() as directory:
        assert default(directory, uid=NOBODY.pw_uid) is None
        (directory / "lib/supvisors").mkdir(parents=True)
        os.chown(directory / "lib/supvisors", NOBODY.pw_uid, -1)
        assert default(directory, uid=NOBODY.pw_uid) == str(directory / "lib/supvisors/lab1")
