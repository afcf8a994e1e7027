"""Gives one agent the exclusive use of `state_dir`.

The lock excludes a second agent while this one runs. The owner record excludes another supervisord
at all other times, because it would otherwise load this one's stopped programs as its own.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import threading
from typing import Final

from supvisors.domain.notice import Notice, as_hint
from supvisors.files.writing import PRIVATE_FILE, write_file
from supvisors.supervision.instance import OWNER_NAME, Instance, owner_of
from supvisors.supervision.state_dir import SEPARATE_DIRECTORIES, other_owner

LOCK_NAME: Final = "lock"


class StateDirInUseError(Exception):
    """Another supervisord or agent uses the directory.

    Attributes:
        is_temporary: the other process may be a predecessor that is about to exit.
    """

    def __init__(self, problem: str, fix: str, *, is_temporary: bool) -> None:
        super().__init__(f"{problem}. {fix}")
        self.problem = problem
        self.fix = fix
        self.is_temporary = is_temporary


class StateDirLock:
    """Locks `state_dir` and records its owner, so that two agents cannot share the directory.

    The lock is released when this process exits.
    """

    def __init__(self, directory: str, instance: Instance) -> None:
        self._directory = directory
        self._instance = instance
        self._path = os.path.join(directory, LOCK_NAME)
        self._fd: int | None = None
        self._thread: threading.Thread | None = None
        self._warnings: tuple[Notice, ...] = ()

    def acquire(self) -> None:
        """Lock the directory and record its owner, unless that has been done.

        A directory that is missing, full or read-only is no error: the agent must run without it,
        and reports the writes that fail. `refresh` tries again.

        Raises:
            StateDirInUseError: another supervisord owns the directory, or holds the lock.
        """
        self._check_owner()
        with contextlib.suppress(OSError):
            self._lock()
        self._check_owner()  # another agent may have been faster
        if owner_of(self._directory) != self._instance:
            with contextlib.suppress(OSError):
                record = self._instance.to_json().encode()
                write_file(os.path.join(self._directory, OWNER_NAME), record)

    def refresh(self) -> None:
        """Acquire the directory again, in case it has been replaced or has become writable."""
        try:
            self.acquire()
        except StateDirInUseError as error:
            title = f"state_dir {self._directory}: {error.problem}"
            self._warnings = (Notice("state_dir_in_use", title, as_hint(error.fix)),)
        else:
            self._warnings = ()

    def refresh_in_background(self) -> None:
        """Run `refresh` in a thread, so that a disk that hangs does not block the event loop."""
        if self._thread is None or not self._thread.is_alive():
            self._thread = threading.Thread(target=self.refresh, name="state_dir lock", daemon=True)
            with contextlib.suppress(RuntimeError):  # at a task limit, the lock is still held
                self._thread.start()

    def warnings(self) -> tuple[Notice, ...]:
        """Return a warning if the last check found that another agent uses the directory."""
        return self._warnings

    def _check_owner(self) -> None:
        if (found := other_owner(self._directory, self._instance)) is not None:
            owner = owner_of(self._directory)
            is_predecessor = owner is not None and owner.is_earlier_run_of(self._instance)
            raise StateDirInUseError(*found, is_temporary=is_predecessor)

    def _lock(self) -> None:
        if self._fd is not None:
            with contextlib.suppress(FileNotFoundError):
                if os.path.samestat(os.fstat(self._fd), os.stat(self._path)):
                    return
            os.close(self._fd)
            self._fd = None
        # The file is private because any user who can open it could hold a lock on it.
        flags = os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
        fd = os.open(self._path, flags, PRIVATE_FILE)
        try:
            # Unlike flock, this lock is not inherited by the children that the agent forks.
            fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            os.close(fd)
            if error.errno not in (errno.EACCES, errno.EAGAIN):
                raise
            fix = f"{SEPARATE_DIRECTORIES}, or stop that agent: 'fuser {self._path}' shows it"
            raise StateDirInUseError(
                "another agent has locked this directory", fix, is_temporary=True
            ) from error
        self._fd = fd
