"""Who else may change what lies at a path: every directory on the way to it counts."""

from __future__ import annotations

import os
import pwd
from pathlib import Path

import pytest

from supvisors.shared.exposure import exposed
from tests.intruder import NOBODY


@pytest.fixture
def state(tmp_path: Path) -> Path:
    path = tmp_path / "site" / "state"
    path.mkdir(parents=True, mode=0o755)
    path.parent.chmod(0o755)
    return path


def problem(path: Path, *users: int) -> tuple[str, str] | None:
    found = exposed(str(path), {os.geteuid(), *users})
    return None if found is None else (found.path, found.problem)


def test_what_is_ours_is_nobody_elses(state: Path) -> None:
    assert problem(state) is None
    assert problem(state / "not" / "there") is None


@pytest.mark.parametrize("depth", [0, 1])
def test_everybody_may_write_in_no_directory_on_the_way(state: Path, depth: int) -> None:
    place = (state, *state.parents)[depth]
    place.chmod(0o777)
    assert problem(state) == (str(place), "it is writable by all users (mode 0777)")


def test_a_directory_as_tmp_may_lie_above_only(state: Path) -> None:
    state.parent.chmod(0o1777)
    assert problem(state) is None
    state.chmod(0o1777)
    assert problem(state) == (str(state), "it is writable by all users (mode 1777)")


def test_what_lies_behind_a_link_counts(state: Path, tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("site/../site/state/.")
    assert problem(tmp_path / "link" / "x") is None
    state.chmod(0o777)
    assert problem(tmp_path / "link" / "x") == (
        str(state),
        "it is writable by all users (mode 0777)",
    )


def test_a_link_to_itself_is_nothing(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("link")
    assert problem(tmp_path / "link") is None


@pytest.mark.needs("root")
def test_a_group_may_write_when_nobody_else_is_in_it(state: Path) -> None:
    state.chmod(0o775)
    assert problem(state) is None, "nobody but root is in the group of root"
    daemon = pwd.getpwnam("daemon")
    os.chown(state, 0, daemon.pw_gid)
    assert problem(state, daemon.pw_uid) is None
    assert problem(state) == (str(state), "it is writable by the group daemon (mode 0775)")


@pytest.mark.needs("root")
def test_what_belongs_to_another_user_is_his(state: Path, tmp_path: Path) -> None:
    os.chown(state.parent, NOBODY.pw_uid, -1)
    assert problem(state) == (str(state.parent), "it is owned by nobody")
    assert problem(state, NOBODY.pw_uid) is None
    os.chown(state.parent, 0, -1)
    (tmp_path / "link").symlink_to(state)
    os.chown(tmp_path / "link", NOBODY.pw_uid, -1, follow_symlinks=False)
    assert problem(tmp_path / "link") == (str(tmp_path / "link"), "it is owned by nobody")
