"""Reads regular files without blocking, and with a size limit.

A named pipe, device or terminal at the path causes an error instead of a blocked read.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import IO, Final

_NONBLOCKING_READ: Final = os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC


class UnreadableFileError(OSError):
    """The path is not an acceptable regular file, so a retry will not help."""


@contextmanager
def opened(path: str, *, follows: bool = True) -> Iterator[IO[bytes]]:
    """Open a regular file for unbuffered binary reading.

    Args:
        follows: whether to follow a symbolic link that root or this user owns. A link of another
            user is never followed, because it could point to any file that this process can read.

    Raises:
        UnreadableFileError: the path is a forbidden link, or not a regular file.
        OSError: the file cannot be opened.
    """
    is_link = os.path.islink(path)
    if is_link and not follows:
        raise UnreadableFileError(errno.ELOOP, "refusing to follow a symbolic link", path)
    if is_link and os.lstat(path).st_uid not in (0, os.geteuid()):
        raise UnreadableFileError(
            errno.ELOOP, "refusing to follow a symbolic link owned by another user", path
        )
    descriptor = os.open(path, _NONBLOCKING_READ | (0 if is_link else os.O_NOFOLLOW))
    try:
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            raise UnreadableFileError(errno.EINVAL, "not a regular file", path)
        with open(descriptor, "rb", buffering=0, closefd=False) as stream:
            yield stream
    finally:
        os.close(descriptor)


def read_end(path: str, bytes_max: int) -> bytes:
    """Return the last `bytes_max` bytes of a regular file.

    Raises:
        OSError: the file cannot be read, or is not a regular file.
    """
    with opened(path) as stream:
        stream.seek(max(0, os.fstat(stream.fileno()).st_size - bytes_max))
        return stream.read(bytes_max)


def read_whole(path: str, bytes_max: int, writers: Collection[int] | None = None) -> bytes:
    """Return the content of a regular file, which must not be a symbolic link.

    Args:
        writers: the users, in addition to root, that may own the file. It must then be writable
            only by its owner. None skips this check.

    Raises:
        UnreadableFileError: the path is not a regular file, or the file exceeds `bytes_max`.
        OSError: the file cannot be read, or another user may have written it.
    """
    with opened(path, follows=False) as stream:
        info = os.fstat(stream.fileno())
        if info.st_size > bytes_max:
            raise UnreadableFileError(
                errno.EFBIG, f"the file is larger than {bytes_max} bytes", path
            )
        is_shared = info.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
        if writers is not None and (is_shared or info.st_uid not in (0, *writers)):
            raise PermissionError(
                errno.EPERM, "the file is owned or writable by another user", path
            )
        return stream.read(bytes_max)


def can_be_read_back(path: str) -> bool:
    """Return False for a log path such as /dev/stdout. This does not access the file system."""
    return not path.startswith(("/dev/std", "/dev/null", "/dev/fd/", "/proc/"))
