"""Detection of paths that other users can modify, directly or through a parent directory."""

from __future__ import annotations

import os
import pwd
from pathlib import Path

import pytest

from supvisors.files.exposure import exposed
from tests.support.intruder import NOBODY
from tests.support.messages import assert_mentions


@pytest.fixture
def state(tmp_path: Path) -> Path:
    path = tmp_path / "site" / "state"
    path.mkdir(parents=True, mode=0o755)
    path.parent.chmod(0o755)
    return path


def problem(path: Path, *users: int) -> tuple[str, str] | None:
    found = exposed(str(path), {os.geteuid(), *users})
    return None if found is None else (found.path, found.problem)


def test_own_directory_is_not_exposed(state: Path) -> None:
    assert problem(state) is None
    assert problem(state / "not" / "there") is None


@pytest.mark.parametrize("depth", [0, 1])
def test_world_writable_directory_or_parent_is_exposed(state: Path, depth: int) -> None:
    place = (state, *state.parents)[depth]
    place.chmod(0o777)
    assert problem(state) == (str(place), "it is writable by all users (mode 0777)")


def test_sticky_directory_is_accepted_only_as_a_parent(state: Path) -> None:
    state.parent.chmod(0o1777)
    assert problem(state) is None
    state.chmod(0o1777)
    assert problem(state) == (str(state), "it is writable by all users (mode 1777)")


def test_target_of_a_symlink_is_checked(state: Path, tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("site/../site/state/.")
    assert problem(tmp_path / "link" / "x") is None
    state.chmod(0o777)
    assert problem(tmp_path / "link" / "x") == (
        str(state),
        "it is writable by all users (mode 0777)",
    )


def test_symlink_loop_is_not_reported_as_exposed(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("link")
    assert problem(tmp_path / "link") is None


@pytest.mark.needs("root")
def test_group_writable_directory_is_exposed_only_if_the_group_has_other_users(state: Path) -> None:
    state.chmod(0o775)
    assert problem(state) is None, "nobody but root is in the group of root"
    daemon = pwd.getpwnam("daemon")
    os.chown(state, 0, daemon.pw_gid)
    assert problem(state, daemon.pw_uid) is None
    found = problem(state)
    assert found is not None
    assert found[0] == str(state)
    assert_mentions(found[1], "group daemon", "0775")


@pytest.mark.needs("root")
def test_parent_or_symlink_owned_by_another_user_is_exposed(state: Path, tmp_path: Path) -> None:
    os.chown(state.parent, NOBODY.pw_uid, -1)
    assert problem(state) == (str(state.parent), "it is owned by nobody")
    assert problem(state, NOBODY.pw_uid) is None
    os.chown(state.parent, 0, -1)
    (tmp_path / "link").symlink_to(state)
    os.chown(tmp_path / "link", NOBODY.pw_uid, -1, follow_symlinks=False)
    assert problem(tmp_path / "link") == (str(tmp_path / "link"), "it is owned by nobody")
