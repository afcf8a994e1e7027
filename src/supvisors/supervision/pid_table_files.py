"""The directories in which supervisords keep their PID table and liveness secret.

The next supervisord needs both after a kill, to adopt the programs that are still running. They
cannot be beside the pid file: systemd empties `RuntimeDirectory` when the service exits, and in
/tmp any user can take a predictable name. `state_dir` is optional, may belong to another user, and
is on a disk that can block supervisord.

So each supervisord creates a directory with a random name, preferably in memory. Its successor
finds the directory by the record inside, and trusts only directories of its own user.
"""

from __future__ import annotations

import contextlib
import glob
import os
import shutil
import stat
from collections.abc import Collection, Iterator
from typing import Final

from supvisors.files.reading import read_whole
from supvisors.files.writing import new_version
from supvisors.supervision.instance import OWNER_NAME, Instance, owner_of
from supvisors.supervision.pid_table import FILE_BYTES_MAX, survivors

#: In order of preference. Only root can write to the first.
PARENTS: Final = ("/run", "/dev/shm", "/tmp")
PREFIX: Final = "supvisors-pids-"
TABLE_NAME: Final = "programs"
SECRET_NAME: Final = "liveness"
#: The sd_notify sockets are here too, because all users can reach this directory.
NOTIFY_PREFIX: Final = "notify-"


def is_trusted(directory: str, uids: Collection[int]) -> bool:
    """Return whether this is a directory, not a link, that only one of these users can change."""
    try:
        info = os.lstat(directory)
    except OSError:
        return False
    is_shared = info.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
    return stat.S_ISDIR(info.st_mode) and info.st_uid in uids and not is_shared


def find(uids: Collection[int]) -> Iterator[tuple[str, Instance]]:
    """Yield each PID table directory of these users, with the supervisord that last wrote it."""
    for parent in PARENTS:
        for directory in glob.glob(os.path.join(parent, f"{PREFIX}*")):
            if is_trusted(directory, uids) and (owner := owner_of(directory)) is not None:
                yield directory, owner


def remove(directory: str) -> None:
    """Remove a directory of this user, if it exists."""
    if is_trusted(directory, {os.geteuid()}):
        shutil.rmtree(directory, ignore_errors=True)


def remove_stale() -> list[Instance]:
    """Remove this user's PID tables whose processes have all exited; return their supervisords."""
    removed = []
    for directory, owner in find({os.geteuid()}):
        if owner.is_running() or not owner.is_visible():
            continue
        with contextlib.suppress(OSError, ValueError):  # its successor reports a damaged table
            if not survivors(os.path.join(directory, TABLE_NAME)):
                remove(directory)
                removed.append(owner)
    return removed


class TableCopy:
    """A copy in memory of the files that a dead supervisord has left for its successor.

    systemd-logind deletes a user's files in /dev/shm when that user logs out. A running supervisord
    writes its files again by itself. The copy is empty if the files belong to another user.
    """

    def __init__(self, table_path: str) -> None:
        self._directory = os.path.dirname(table_path)
        self._files: dict[str, bytes] = {}
        if not is_trusted(self._directory, {os.geteuid()}):
            return

        # The successor finds the directory by its owner's record, so that is written last.
        for name in (TABLE_NAME, SECRET_NAME, OWNER_NAME):
            with contextlib.suppress(OSError):
                path = os.path.join(self._directory, name)
                self._files[path] = read_whole(path, FILE_BYTES_MAX, {os.geteuid()})

    def restore(self) -> None:
        """Write the files that are missing. After an error, the next call tries again."""
        missing = [path for path in self._files if not os.path.lexists(path)]
        if not missing:
            return

        with contextlib.suppress(OSError):
            os.makedirs(self._directory, 0o700, exist_ok=True)
            if not is_trusted(self._directory, {os.geteuid()}):
                return
            os.chmod(self._directory, 0o755)
            for path in missing:
                with new_version(path, replace=False, syncs=False) as stream:
                    if os.path.basename(path) != SECRET_NAME:
                        os.fchmod(stream.fileno(), 0o644)
                    stream.write(self._files[path])
