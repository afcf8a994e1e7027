"""Reading untrusted files without blocking and without following unsafe links."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from supvisors.files.reading import UnreadableFileError, read_end, read_whole
from tests.support.intruder import NOBODY


@pytest.mark.parametrize(
    ("content", "bytes_max", "expected"),
    [
        (b"", 10, b""),
        (b"0123456789", 0, b""),
        (b"0123456789", 4, b"6789"),
        (b"0123456789", 10, b"0123456789"),
        (b"0123456789", 100, b"0123456789"),
    ],
)
def test_read_end_returns_the_last_bytes_up_to_the_limit(
    tmp_path: Path, content: bytes, bytes_max: int, expected: bytes
) -> None:
    path = tmp_path / "log"
    path.write_bytes(content)
    assert read_end(str(path), bytes_max) == expected


def test_special_or_missing_file_raises_without_blocking(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    for path in (tmp_path / "pipe", tmp_path, Path("/dev/zero")):
        for read in (read_end, read_whole):
            with pytest.raises(UnreadableFileError, match="regular file"):
                read(str(path), 10)
    with pytest.raises(FileNotFoundError):
        read_end(str(tmp_path / "nothing"), 10)


def test_read_whole_rejects_symlinks_and_oversized_files(tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(b"0123456789")
    (tmp_path / "link").symlink_to("file")
    assert read_whole(str(tmp_path / "file"), 10) == read_end(str(tmp_path / "link"), 10)
    with pytest.raises(UnreadableFileError, match="larger than 9 bytes"):
        read_whole(str(tmp_path / "file"), 9)
    with pytest.raises(UnreadableFileError, match="refusing to follow a symbolic link"):
        read_whole(str(tmp_path / "link"), 10)


def test_group_writable_file_is_rejected(tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.write_bytes(b"1")
    assert read_whole(str(file), 10, {os.geteuid()}) == b"1"
    file.chmod(0o620)
    with pytest.raises(PermissionError, match="owned or writable by another user"):
        read_whole(str(file), 10, {os.geteuid()})


@pytest.mark.needs("root")
def test_file_of_another_user_is_rejected(tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.write_bytes(b"1")
    os.chown(file, NOBODY.pw_uid, -1)
    assert read_whole(str(file), 10, {NOBODY.pw_uid}) == b"1"
    with pytest.raises(PermissionError, match="owned or writable by another user"):
        read_whole(str(file), 10, {os.geteuid()})


@pytest.mark.needs("root")
def test_a_link_of_another_user_is_not_followed(tmp_path: Path) -> None:
    (tmp_path / "shadow").write_bytes(b"secret")
    (tmp_path / "log").symlink_to("shadow")
    assert read_end(str(tmp_path / "log"), 6) == b"secret"
    os.chown(tmp_path / "log", NOBODY.pw_uid, -1, follow_symlinks=False)
    with pytest.raises(UnreadableFileError, match="link owned by another user"):
        read_end(str(tmp_path / "log"), 6)
