"""A position in a numbered sequence, in a small file on a disk that may be full or read-only.

The format is that of `MappedPosition`. The file is not memory-mapped, because a store to a mapping
kills the process with SIGBUS when the file system rejects it.
"""

from __future__ import annotations

import contextlib
import errno
import os
import struct
from typing import Final

from supvisors.daemon.disk_worker import DiskWorker
from supvisors.daemon.mapped_position import BOOT_BYTES

_FORMAT: Final = struct.Struct(f"={BOOT_BYTES}sQ")


class PositionFile:
    """Saves a stream's ID and a position in that stream to a file. Failed writes do not raise.

    The file is overwritten in place, so on most file systems only its first write needs free space.
    It survives a kill of the process, but not necessarily a power cut.

    Attributes:
        error: why the latest position is not in the file, or None if it is.
    """

    def __init__(self, path: str, worker: DiskWorker | None = None) -> None:
        self._worker = worker
        self.path = path
        self.error: OSError | None = None
        self._fd: int | None = None
        self._data = bytes(_FORMAT.size)
        with contextlib.suppress(OSError):  # a missing or unreadable file has no position
            fd = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
            try:
                self._data = os.read(fd, _FORMAT.size).ljust(_FORMAT.size, b"\0")
            finally:
                os.close(fd)

    def read(self) -> tuple[str, int] | None:
        """Return the identity and the number, or None if there is no position yet."""
        identity, number = _FORMAT.unpack(self._data)
        return (identity.decode("ascii"), number) if identity.isalnum() else None

    def write(self, identity: str, number: int) -> None:
        """Store a position. The identity has `BOOT_BYTES` hexadecimal digits."""
        self._data = _FORMAT.pack(identity.encode(), number)
        self._flush()

    def retry(self) -> None:
        """Repeat the last write if it failed."""
        if self.error is not None:
            self._flush()

    def close(self) -> None:
        self.retry()
        if self._fd is not None:
            os.close(self._fd)
            self._fd = None

    def _flush(self) -> None:
        if self._worker is not None:
            self._worker.run(self._write)
        else:
            self._write()

    def _write(self) -> None:
        try:
            if self._fd is None:
                flags = os.O_WRONLY | os.O_CREAT | os.O_NONBLOCK | os.O_CLOEXEC
                self._fd = os.open(self.path, flags, 0o600)
            if os.pwrite(self._fd, self._data, 0) < len(self._data):
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        except OSError as error:
            self.error = error
        else:
            self.error = None
