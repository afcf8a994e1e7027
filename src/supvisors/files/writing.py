"""Replaces files atomically.

After a kill or a full disk, a file has either its old or its complete new content. The data is
first written to `.NAME.new`. If that file is left behind, the next write removes it.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import IO, Final

PRIVATE_FILE: Final = 0o600
_DIRECTORY: Final = os.O_RDONLY | os.O_DIRECTORY


def write_file(path: str, data: bytes, *, replace: bool = True) -> None:
    """Atomically and durably write `data` to `path`, readable only by its owner.

    The parent directory is opened once, so replacing it during the call cannot redirect the write.

    Raises:
        FileExistsError: the file exists and `replace` is false.
        OSError: the file cannot be written. It is never left partly written.
    """
    directory, name = os.path.split(path)
    directory_fd = os.open(directory, _DIRECTORY)
    try:
        with new_version(name, dir_fd=directory_fd, replace=replace) as stream:
            stream.write(data)
        os.fsync(directory_fd)
    finally:
        os.close(directory_fd)


def write_or_remove(path: str, data: bytes | None) -> None:
    """Write a file as `write_file` does, or durably remove it if `data` is None."""
    if data is not None:
        write_file(path, data)
        return
    with suppress(FileNotFoundError):
        os.unlink(path)
    sync_directory(os.path.dirname(path))


@contextmanager
def new_version(
    path: str, *, dir_fd: int | None = None, replace: bool = True, syncs: bool = True
) -> Iterator[IO[bytes]]:
    """Yield a new private file, which takes the place of `path` unless the block raises.

    Args:
        replace: whether an existing file may be replaced.
        syncs: whether to wait until the content is on disk. The directory is never synced.
    """
    directory, name = os.path.split(path)
    # The wildcards of [include] do not match a leading dot, so supervisord ignores a leftover.
    temporary = os.path.join(directory, f".{name}.new")
    with suppress(FileNotFoundError):
        os.unlink(temporary, dir_fd=dir_fd)

    try:
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL
        with open(os.open(temporary, flags, PRIVATE_FILE, dir_fd=dir_fd), "wb") as stream:
            yield stream
            if syncs:
                stream.flush()
                os.fsync(stream.fileno())
        if replace:
            os.replace(temporary, path, src_dir_fd=dir_fd, dst_dir_fd=dir_fd)
        else:
            os.link(temporary, path, src_dir_fd=dir_fd, dst_dir_fd=dir_fd, follow_symlinks=False)
    finally:
        with suppress(OSError):
            os.unlink(temporary, dir_fd=dir_fd)


def sync_directory(path: str) -> None:
    """Flush a directory's entries to disk, so that a rename survives a power failure."""
    fd = os.open(path, _DIRECTORY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)
