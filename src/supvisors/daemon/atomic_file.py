"""Writes files atomically and durably.

After a kill, a full disk or a power failure, the file has either its old or its complete new
content. The data is first written to `.NAME.new`. If that file is left behind, the next write
removes it.
"""

from __future__ import annotations

import contextlib
import os

from supvisors.supervision.state_dir import SYSTEM_DIRECTORY

PRIVATE_FILE = 0o600
PRIVATE_DIRECTORY = 0o700
DAMAGED_SUFFIX = ".damaged"

_DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC


def make_directory(path: str) -> None:
    """Create a private directory and its missing parents, unless it already exists.

    Raises:
        OSError: a directory cannot be created.
    """
    if os.path.isdir(path):
        return
    parent = os.path.dirname(path)
    if parent and parent != path:
        is_shared = parent == SYSTEM_DIRECTORY and not os.path.lexists(parent)
        make_directory(parent)
        if is_shared:  # the command line of every user must see which defaults exist
            os.chmod(parent, 0o755)
    with contextlib.suppress(FileExistsError):
        os.mkdir(path, PRIVATE_DIRECTORY)


def write_file(path: str, data: bytes, *, replace: bool = True) -> None:
    """Atomically write `data` to `path`, readable only by its owner.

    The parent directory is opened once, so replacing it during the call cannot redirect the write.

    Args:
        replace: whether an existing file may be replaced.

    Raises:
        FileExistsError: the file exists and `replace` is false.
        OSError: the file cannot be written. It is never left partly written.
    """
    directory, name = os.path.split(path)
    temporary = f".{name}.new"
    directory_fd = os.open(directory, _DIRECTORY)
    try:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(temporary, dir_fd=directory_fd)
        try:
            _write_and_sync(temporary, data, directory_fd)
            if replace:
                os.replace(temporary, name, src_dir_fd=directory_fd, dst_dir_fd=directory_fd)
            else:
                os.link(
                    temporary,
                    name,
                    src_dir_fd=directory_fd,
                    dst_dir_fd=directory_fd,
                    follow_symlinks=False,
                )
        finally:
            with contextlib.suppress(OSError):
                os.unlink(temporary, dir_fd=directory_fd)
        os.fsync(directory_fd)
    finally:
        os.close(directory_fd)


def _write_and_sync(name: str, data: bytes, directory_fd: int) -> None:
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
    with open(os.open(name, flags, PRIVATE_FILE, dir_fd=directory_fd), "wb") as stream:
        stream.write(data)
        stream.flush()
        os.fsync(stream.fileno())


def set_aside(path: str) -> str:
    """Rename a file that cannot be read to `NAME.damaged`, and return its new name.

    If that name is taken, it gets a number from 2. The earlier copy may be the only one from which
    an operator can repair the state.

    Raises:
        OSError: the file cannot be renamed.
    """
    target = path + DAMAGED_SUFFIX
    number = 1
    while os.path.lexists(target):
        number += 1
        target = f"{path}{DAMAGED_SUFFIX}.{number}"

    os.rename(path, target)
    sync_directory(os.path.dirname(path))
    return os.path.basename(target)


def sync_directory(path: str) -> None:
    """Flush a directory's entries to disk, so that a rename survives a power failure."""
    fd = os.open(path, _DIRECTORY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)
