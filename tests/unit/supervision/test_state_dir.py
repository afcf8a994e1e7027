"""The default of `state_dir` is the same for all readers, and never a place that others own."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from supvisors.files.releases import stable_path
from supvisors.supervision.state_dir import default_state_dir
from tests.support.cli.harness import BASE, run, write
from tests.support.intruder import NOBODY, common_directory


def default(directory: Path, identifier: str = "lab1", uid: int | None = None) -> str | None:
    conf = directory / "etc/supervisord.conf"
    system = directory / "lib/supvisors"
    conf.parent.mkdir(0o755, exist_ok=True)
    return default_state_dir(
        str(conf), identifier, os.geteuid() if uid is None else uid, str(system)
    )


def in_system_directory(directory: Path, identifier: str = "lab1") -> Path:
    """Return the default for a time when all users may write beside the configuration file."""
    default(directory)
    (directory / "etc").chmod(0o1777)
    found = default(directory, identifier)
    (directory / "etc").chmod(0o755)
    assert found is not None
    return Path(found)


def test_default_is_beside_the_configuration_file_and_is_not_created(tmp_path: Path) -> None:
    assert default(tmp_path) == str(tmp_path / "etc/supervisord.state")
    assert list((tmp_path / "etc").iterdir()) == []


def test_existing_system_directory_is_preferred_to_creating_the_default_directory(
    tmp_path: Path,
) -> None:
    system = in_system_directory(tmp_path)
    system.mkdir(parents=True)
    assert default(tmp_path) == str(system)


def test_a_public_directory_is_skipped_and_the_identifier_is_escaped(tmp_path: Path) -> None:
    system = in_system_directory(tmp_path, "../x")
    assert system.parent == tmp_path / "lib/supvisors"
    assert system.name.startswith("_._x-")


def test_two_files_with_one_identifier_get_different_system_directories(tmp_path: Path) -> None:
    tmp_path.chmod(0o1777)
    (tmp_path / "lib").mkdir()
    found = {
        default_state_dir(str(tmp_path / name), "supervisor", os.geteuid(), str(tmp_path / "lib"))
        for name in ("staging.conf", "prod.conf")
    }
    assert len(found - {None}) == 2


@pytest.mark.needs("root")
def test_default_is_writable_by_the_agents_user() -> None:
    with common_directory() as directory:
        assert default(directory, uid=NOBODY.pw_uid) is None
        (directory / "lib/supvisors").mkdir(parents=True)
        os.chown(directory / "lib/supvisors", NOBODY.pw_uid, -1)
        assert str(default(directory, uid=NOBODY.pw_uid)).startswith(f"{directory}/lib/supvisors/")


@pytest.mark.needs("root")
@pytest.mark.parametrize("owner", [0, NOBODY.pw_uid])
def test_all_users_find_the_same_existing_directory(tmp_path: Path, owner: int) -> None:
    state = tmp_path / "etc/supervisord.state"
    state.mkdir(parents=True)
    os.chown(state, owner, -1)
    assert default(tmp_path, uid=0) == default(tmp_path, uid=NOBODY.pw_uid) == str(state)


@pytest.mark.needs("root")
def test_a_directory_that_another_user_planted_is_not_used(tmp_path: Path) -> None:
    planted = tmp_path / "etc/supervisord.state"
    planted.mkdir(parents=True)
    planted.parent.chmod(0o1777)
    (planted.parent / "supervisord.conf").touch()
    os.chown(planted, NOBODY.pw_uid, -1)
    assert default(tmp_path) != str(planted)


def of_file(conf: Path) -> str | None:
    stable_path.cache_clear()  # as in a new process
    return default_state_dir(str(conf), "supervisor", os.geteuid())


@pytest.mark.parametrize(
    ("link", "releases"),
    [("current", "releases"), ("live", "releases"), ("current", "builds"), ("current", ".")],
)
def test_default_directory_is_the_same_for_every_release_with_or_without_its_symlink(
    tmp_path: Path, link: str, releases: str
) -> None:
    for number in ("1", "2"):
        (tmp_path / releases / number / "config").mkdir(parents=True)
        (tmp_path / link).unlink(missing_ok=True)
        (tmp_path / link).symlink_to(f"{releases}/{number}")
        for release in (tmp_path / link, tmp_path / releases / number):
            assert of_file(release / "config/s.conf") == str(tmp_path / f"{link}-config-s.state")


def test_two_symlinks_to_the_same_release_get_different_default_directories(tmp_path: Path) -> None:
    (tmp_path / "releases/1").mkdir(parents=True)
    for link in ("staging", "prod"):
        (tmp_path / link).symlink_to("releases/1")
    assert of_file(tmp_path / "staging/s.conf") != of_file(tmp_path / "prod/s.conf")


def test_symlink_to_the_configuration_file_finds_the_existing_state_directory(
    tmp_path: Path,
) -> None:
    (tmp_path / "real/s.state").mkdir(parents=True)
    (tmp_path / "alias.conf").symlink_to("real/s.conf")
    assert of_file(tmp_path / "alias.conf") == str(tmp_path / "real/s.state")


@pytest.mark.parametrize(
    ("link", "option", "is_warned"),
    [("current", "", False), ("current", "state_dir = %(here)s/state", True), ("live", "", True)],
)
def test_check_warns_if_moving_a_link_would_lose_the_state(
    tmp_path: Path, link: str, option: str, is_warned: bool
) -> None:
    write(tmp_path, f"{BASE}[supvisors]\n{option}\n", "v1/s.conf")
    (tmp_path / link).symlink_to("v1")
    printed = run("check", tmp_path / link / "s.conf").stdout
    assert ("when the link changes" in printed) is is_warned
