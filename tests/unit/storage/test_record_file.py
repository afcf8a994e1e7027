"""Tests that the fences file is written atomically, even on a full disk or after a kill."""

from __future__ import annotations

import functools
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.core.protocol.messages import Fence
from supvisors.storage.record_file import FENCES as KIND
from supvisors.storage.record_file import FILE_BYTES_MAX, StateError, StateFile

FENCES = (Fence("beta", 1, True, "alpha"), Fence("gamma", 2, False, "beta"))
OTHERS = (Fence("beta", 2, False, "alpha"),)

#: A script that saves fences and is killed when it calls the given `os` function.
KILLED = """
import os, signal, sys
from supvisors.core.protocol.messages import Fence
from supvisors.storage.record_file import FENCES as KIND
from supvisors.storage.record_file import StateFile
def killed(*_, **__):
    os.kill(os.getpid(), signal.SIGKILL)
setattr(os, sys.argv[2], killed)
StateFile(sys.argv[1], KIND).save((Fence("beta", 2, False, "alpha"),))
"""


@pytest.fixture
def full_disk(tmp_path: Path) -> Iterator[Path]:
    """Mount a 16 KiB file system."""
    directory = tmp_path / "disk"
    directory.mkdir()
    mount = ["mount", "-t", "tmpfs", "-o", "size=16k", "none", str(directory)]
    subprocess.run(mount, check=True)
    try:
        yield directory
    finally:
        subprocess.run(["umount", str(directory)], check=True)


def fill(directory: Path) -> None:
    with open(directory / "filling", "wb", buffering=0) as stream:
        try:
            while True:
                stream.write(b"x" * 4096)
        except OSError:
            pass


def test_without_a_file_there_are_no_fences(tmp_path: Path) -> None:
    assert StateFile(str(tmp_path / "nowhere"), KIND).load() == ()


def test_saved_fences_are_loaded_from_a_private_file(tmp_path: Path) -> None:
    directory = tmp_path / "a" / "state"
    StateFile(str(directory), KIND).save(FENCES)
    assert StateFile(str(directory), KIND).load() == FENCES
    StateFile(str(directory), KIND).save(())
    assert StateFile(str(directory), KIND).load() == ()
    assert os.listdir(directory) == ["fences.json"]
    assert (directory / "fences.json").stat().st_mode & 0o777 == 0o600


def test_the_file_is_plain_json(tmp_path: Path) -> None:
    StateFile(str(tmp_path), KIND).save(FENCES[:1])
    assert (tmp_path / "fences.json").read_text() == (
        '{"v":1,"fences":[{"address":"beta","generation":1,"fenced":true,"by":"alpha",'
        '"auto":false}]}\n'
    )


def test_unknown_fields_from_a_later_version_are_ignored(tmp_path: Path) -> None:
    (tmp_path / "fences.json").write_text(
        '{"v": 1, "colour": 1, "fences": '
        '[{"address": "b", "generation": 3, "fenced": true, "x": 0}]}'
    )
    assert StateFile(str(tmp_path), KIND).load() == (Fence("b", 3, True),)


@pytest.mark.parametrize(
    "content",
    [
        b"",
        b"\xff\xfe",
        b"{",
        b"[]",
        b'{"v": 1}',
        b'{"v": 1, "fences": [{"address": "b"}]}',
        b'{"v": 1, "fences": [{"address": "b", "generation": "x", "fenced": true}]}',
        b"\0" * 4096,
        b'{"v": 1, "fences": ' + b"[" * 200_000 + b"]" * 200_000 + b"}",
        b" " * (FILE_BYTES_MAX + 1),
    ],
    ids=range(10),
)
def test_damaged_file_is_renamed_and_reported(content: bytes, tmp_path: Path) -> None:
    file = tmp_path / "fences.json"
    file.write_bytes(content)
    state = StateFile(str(tmp_path), KIND)
    with pytest.raises(StateError) as caught:
        state.load()
    assert str(caught.value).startswith(f"{file}: is damaged (")
    assert "renamed to fences.json.damaged" in str(caught.value)
    assert "'supvisors fence ADDRESS'" in str(caught.value)
    assert (tmp_path / "fences.json.damaged").read_bytes() == content
    assert state.load() == ()
    state.save(FENCES)
    assert state.load() == FENCES


def test_damaged_files_are_reported_and_all_kept(tmp_path: Path) -> None:
    others = {
        "fences.json.damaged": b'{"v": 0, "fences": []}',
        "fences.json.damaged.2": b'{"v": 1, "fences": 7}',
    }

    for name, content in others.items():
        (tmp_path / "fences.json").write_bytes(content)
        with pytest.raises(StateError, match=f"is damaged.* {name},"):
            StateFile(str(tmp_path), KIND).load()

    assert {each.name: each.read_bytes() for each in tmp_path.iterdir()} == others


@pytest.mark.slow
@given(st.binary(max_size=200))
def test_arbitrary_bytes_load_or_raise_a_one_line_state_error(
    tmp_path_factory: pytest.TempPathFactory, content: bytes
) -> None:
    directory = tmp_path_factory.mktemp("state")
    (directory / "fences.json").write_bytes(content)
    try:
        StateFile(str(directory), KIND).load()
    except StateError as error:
        words = str(error)
    else:
        words = ""
    assert "\n" not in words


@pytest.mark.parametrize("make", [os.mkfifo, os.mkdir, functools.partial(os.symlink, "/dev/zero")])
def test_special_file_is_set_aside_without_blocking(
    make: Callable[[Path], None], tmp_path: Path
) -> None:
    make(tmp_path / "fences.json")
    state = StateFile(str(tmp_path), KIND)
    with pytest.raises(StateError, match=r"is damaged.*(regular file|symbolic link)"):
        state.load()
    assert os.listdir(tmp_path) == ["fences.json.damaged"]
    state.save(FENCES)
    assert state.load() == FENCES


def test_save_fails_if_the_path_is_a_directory(tmp_path: Path) -> None:
    (tmp_path / "fences.json").mkdir()
    with pytest.raises(StateError, match=r"cannot be written .Is a directory."):
        StateFile(str(tmp_path), KIND).save(FENCES)


def test_save_fails_if_state_dir_is_a_file(tmp_path: Path) -> None:
    (tmp_path / "state").write_text("")
    with pytest.raises(StateError, match="cannot be written"):
        StateFile(str(tmp_path / "state"), KIND).save(FENCES)


@pytest.mark.needs("mount")
def test_save_fails_on_a_full_disk_and_keeps_the_previous_content(full_disk: Path) -> None:
    state = StateFile(str(full_disk), KIND)
    state.save(FENCES)
    fill(full_disk)
    with pytest.raises(StateError, match=r"written.*No space left on device.*disk"):
        state.save(OTHERS)
    assert state.load() == FENCES
    assert sorted(os.listdir(full_disk)) == ["fences.json", "filling"]
    (full_disk / "filling").unlink()
    state.save(OTHERS)
    assert state.load() == OTHERS


@pytest.mark.needs("mount")
def test_save_fails_on_a_read_only_disk_and_keeps_the_previous_content(full_disk: Path) -> None:
    state = StateFile(str(full_disk), KIND)
    state.save(FENCES)
    subprocess.run(["mount", "-o", "remount,ro", str(full_disk)], check=True)
    with pytest.raises(StateError, match=r"cannot be written .Read-only file system."):
        state.save(OTHERS)
    assert state.load() == FENCES


@pytest.mark.slow
@pytest.mark.parametrize("step", ["fsync", "replace"])
def test_kill_during_a_save_keeps_the_previous_content(step: str, tmp_path: Path) -> None:
    state = StateFile(str(tmp_path), KIND)
    state.save(FENCES)
    done = subprocess.run([sys.executable, "-c", KILLED, tmp_path, step], check=False)
    assert done.returncode == -9
    assert sorted(os.listdir(tmp_path)) == [".fences.json.new", "fences.json"]
    assert state.load() == FENCES
    state.save(OTHERS)
    assert state.load() == OTHERS
    assert os.listdir(tmp_path) == ["fences.json"]
