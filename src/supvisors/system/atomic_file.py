"""Writing a file so that a kill or a full disk leaves the old one or the new one, whole.

Invariants: a reader of `path` sees the old data or all of the new, even after the machine lost its
power. A file that was begun and not finished has a name of its own, `.NAME.new`, and the next
writing of the same file removes it.
"""

from __future__ import annotations

import contextlib
import os

from supvisors.shared.state_dir import SYSTEM_DIRECTORY

PRIVATE_FILE = 0o600
PRIVATE_DIRECTORY = 0o700

_DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC


def make_directory(path: str) -> None:
    """Make a directory that only we may enter, and those above it; one may be there.

    Raises:
        OSError: it cannot be made.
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
    """Write `data` to `path`, readable by its owner alone.

    All is done in the directory that `path` leads to at first, whatever takes its place then.

    Args:
        replace: whether a file that is there may be replaced.

    Raises:
        FileExistsError: it is there, and `replace` is false.
        OSError: it cannot be written; what was there before is still there.
    """
    directory, name = os.path.split(path)
    begun = f".{name}.new"
    place = os.open(directory, _DIRECTORY)
    try:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(begun, dir_fd=place)
        try:
            _write_through(begun, data, place)
            if replace:
                os.replace(begun, name, src_dir_fd=place, dst_dir_fd=place)
            else:
                os.link(begun, name, src_dir_fd=place, dst_dir_fd=place, follow_symlinks=False)
        finally:
            with contextlib.suppress(OSError):
                os.unlink(begun, dir_fd=place)
        os.fsync(place)
    finally:
        os.close(place)


def _write_through(name: str, data: bytes, place: int) -> None:
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
    with open(os.open(name, flags, PRIVATE_FILE, dir_fd=place), "wb") as stream:
        stream.write(data)
        stream.flush()
        os.fsync(stream.fileno())


def sync_directory(path: str) -> None:
    """Let the names in a directory outlive a loss of power."""
    fd = os.open(path, _DIRECTORY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)
