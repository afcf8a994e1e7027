"""Reading a file without ever waiting for it, whatever lies in its place.

Invariants: a pipe, a device or a terminal in the place of a file is an error, not a wait; what is
read is bounded.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import IO, Final

_WITHOUT_WAITING: Final = os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC


class UnreadableFileError(OSError):
    """The path leads to no file that can be read, today or later."""


@contextmanager
def opened(path: str, *, follows: bool = True) -> Iterator[IO[bytes]]:
    """Give a regular file to be read.

    Args:
        follows: whether it may be a link to one, of root or ourselves. A link of another user could
            lead to any file that we may read.

    Raises:
        UnreadableFileError: it is something else.
        OSError: it cannot be read.
    """
    is_link = os.path.islink(path)
    if is_link and not follows:
        raise UnreadableFileError(errno.ELOOP, "refusing to follow a symbolic link", path)
    if is_link and os.lstat(path).st_uid not in (0, os.geteuid()):
        raise UnreadableFileError(
            errno.ELOOP, "refusing to follow a symbolic link owned by another user", path
        )
    descriptor = os.open(path, _WITHOUT_WAITING | (0 if is_link else os.O_NOFOLLOW))
    try:
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            raise UnreadableFileError(errno.EINVAL, "not a regular file", path)
        with open(descriptor, "rb", buffering=0, closefd=False) as stream:
            yield stream
    finally:
        os.close(descriptor)


def read_end(path: str, bytes_max: int) -> bytes:
    """Return the last bytes of a regular file.

    Raises:
        OSError: it cannot be read, or is something else than a file.
    """
    with opened(path) as stream:
        stream.seek(max(0, os.fstat(stream.fileno()).st_size - bytes_max))
        return stream.read(bytes_max)


def read_whole(path: str, bytes_max: int, writers: Collection[int] | None = None) -> bytes:
    """Return what is in a file that was written in its place, so that it is no link.

    Args:
        writers: the users that may have written it, beside root; None for all.

    Raises:
        UnreadableFileError: it is something else than a file, or longer.
        OSError: it cannot be read, or another user may have written it.
    """
    with opened(path, follows=False) as stream:
        info = os.fstat(stream.fileno())
        if info.st_size > bytes_max:
            raise UnreadableFileError(
                errno.EFBIG, f"the file is larger than {bytes_max} bytes", path
            )
        is_open = info.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
        if writers is not None and (is_open or info.st_uid not in (0, *writers)):
            raise PermissionError(
                errno.EPERM, "the file is owned or writable by another user", path
            )
        return stream.read(bytes_max)
