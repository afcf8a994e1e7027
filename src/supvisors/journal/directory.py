"""The directory of the journal, where each of our file names must name a regular file.

Invariants: nothing there is opened that would keep its reader waiting, as a pipe does.
"""

from __future__ import annotations

import contextlib
import os
import stat
from typing import Final

from supvisors.journal.records import NAME
from supvisors.journal.spool import NAMES
from supvisors.system.atomic_file import make_directory
from supvisors.system.log import Log

#: Identity and number of the last event that was taken, kept or not; see `Cursor`.
MARK: Final = "last"


def prepare(directory: str, log: Log) -> None:
    """Make the directory; give another name to what is no file there.

    Raises:
        OSError: it cannot be made or written.
    """
    make_directory(directory)
    for name in (NAME, f"{NAME}-wal", f"{NAME}-shm", *NAMES, MARK):
        path = os.path.join(directory, name)
        if os.path.lexists(path) and not stat.S_ISREG(os.lstat(path).st_mode):
            os.replace(path, f"{path}.unfit")
            log.write(
                "warn",
                "journal path was not a regular file; renamed it with the suffix .unfit",
                [("path", path)],
            )


def size_of(directory: str) -> int:
    """Return the size of the files of a journal, in bytes; a file that is gone counts nothing."""
    size = 0
    with contextlib.suppress(OSError):
        for name in os.listdir(directory):
            with contextlib.suppress(FileNotFoundError):
                size += os.lstat(os.path.join(directory, name)).st_size
    return size
