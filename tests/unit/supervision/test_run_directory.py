"""The agent's user owns the directory of the tap socket, but cannot use it to attack root's files.

The attacks run between any two system calls of supervisord.
"""

from __future__ import annotations

import contextlib
import os
import socket
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest

from supvisors.supervision.run_directory import claim, listen, locate, remove, remove_socket
from tests.support.intruder import NOBODY, between_calls, common_directory, run_as_nobody

pytestmark = pytest.mark.needs("root")


@pytest.fixture
def common() -> Iterator[Path]:
    with common_directory() as directory:
        yield directory


@pytest.fixture
def run(common: Path) -> str:
    """The directory, as supervisord left it before a reload."""
    directory = str(common / "run")
    listen(directory, NOBODY.pw_uid, 1).close()
    return directory


@pytest.fixture
def vault(common: Path) -> Path:
    """Files of root."""
    directory = common / "vault"
    directory.mkdir(0o700)
    for name in ("shadow", "tap.sock", "cursor"):
        (directory / name).write_text("root's")
        (directory / name).chmod(0o640)
    return directory


def owners(directory: Path) -> dict[str, tuple[int, int]]:
    found = {path.name: path.lstat() for path in [directory, *directory.iterdir()]}
    return {name: (info.st_uid, stat.S_IMODE(info.st_mode)) for name, info in found.items()}


#: An upper bound on the file system calls; an attack is tried before each of them.
CALLS = 16
#: Commands that replace the socket or the directory.
ATTACKS = [
    "ln -sf {vault}/shadow {run}/tap.sock",
    "ln -sfn {vault} {run}/tap.sock",
    "rm -rf {run}; ln -s {vault} {run}",
    "mkdir {run}; rm -f {run}/tap.sock; ln {vault}/shadow {run}/tap.sock",
]


@pytest.mark.slow
@pytest.mark.parametrize("attack", ATTACKS)
def test_reload_cannot_be_tricked_into_changing_the_owner_of_a_file_of_root(
    run: str, vault: Path, attack: str
) -> None:
    before = owners(vault)
    for passed in range(CALLS):
        acting = between_calls(attack.format(run=run, vault=vault), passed)
        with acting, contextlib.suppress(OSError):
            listen(run, NOBODY.pw_uid, 1).close()
        assert owners(vault) == before


@pytest.mark.slow
@pytest.mark.parametrize("attack", ATTACKS)
def test_cleanup_cannot_be_tricked_into_removing_a_file_of_root(
    run: str, vault: Path, attack: str
) -> None:
    before = owners(vault)
    for passed in range(CALLS):
        with between_calls(attack.format(run=run, vault=vault), passed):
            with contextlib.suppress(OSError):
                remove_socket(run)
            remove(run)
        assert owners(vault) == before


def test_directory_and_socket_are_private_to_the_agents_user(run: str) -> None:
    assert owners(Path(run)) == {
        "run": (NOBODY.pw_uid, 0o700),
        "tap.sock": (NOBODY.pw_uid, 0o600),
    }
    assert os.listdir(os.path.dirname(run)) == ["run"]


def test_symlink_in_place_of_the_directory_is_replaced(run: str, vault: Path) -> None:
    run_as_nobody(f"rm -rf {run}; ln -s {vault} {run}")
    with contextlib.closing(listen(run, NOBODY.pw_uid, 1)), socket.socket(socket.AF_UNIX) as peer:
        peer.connect(f"{run}/tap.sock")
    assert not os.path.islink(run)


def test_reload_with_another_user_changes_the_owner(run: str) -> None:
    run_as_nobody(f"touch {run}/cursor")
    listen(run, 0, 1).close()
    assert owners(Path(run)) == {"run": (0, 0o700), "tap.sock": (0, 0o600)}
    remove(run)
    assert os.listdir(os.path.dirname(run)) == []


def test_a_directory_that_another_user_created_after_a_cleanup_is_not_used(common: Path) -> None:
    run = common / "run"
    run.mkdir(0o777)  # root plays the other user, so nobody cannot move it away
    os.seteuid(NOBODY.pw_uid)
    try:
        with pytest.raises(FileNotFoundError):
            locate(f"{run}/tap.sock")
        substitute = claim(str(run), NOBODY.pw_uid)
        assert claim(str(run), NOBODY.pw_uid) == substitute
        assert locate(f"{run}/tap.sock") == f"{substitute}/tap.sock"
    finally:
        os.seteuid(0)
    assert Path(substitute).stat().st_uid == NOBODY.pw_uid


def test_a_removed_parent_directory_is_recreated(common: Path) -> None:
    assert Path(claim(str(common / "tmp/run"), 0)).is_dir()


def test_recreated_parents_admit_the_agents_user_whatever_the_umask(tmp_path: Path) -> None:
    parent = tmp_path / "tmp" / "app"
    umask = os.umask(0o077)
    try:
        claim(str(parent / "supvisors-1"), os.geteuid())
    finally:
        os.umask(umask)
    assert [path.stat().st_mode & 0o777 for path in (parent.parent, parent)] == [0o755, 0o755]
