"""Remembers the last supervisord event that the agent handled, so the next agent can resume.

The position refers to the tap, the plugin's numbered stream of events from supervisord. It is
stored in a memory-mapped file. An update is a single store to memory. It is atomic, needs no system
call, and survives a `kill -9` of the agent. It need not survive a reboot, because record numbers
are valid only for one incarnation of supervisord.
"""

from __future__ import annotations

import errno
import mmap
import os

#: The file: a boot identity of 16 hexadecimal digits, then the number in native byte order.
BOOT_BYTES = 16
FILE_BYTES = BOOT_BYTES + 8


class MappedPosition:
    """Stores the number of the last handled supervisord event in a memory-mapped file.

    Args:
        path: the file, which is created if necessary. If the disk is full, the position stays in
            memory, and the next agent reports a gap for what it has missed.

    Raises:
        OSError: the file cannot be created.
    """

    def __init__(self, path: str) -> None:
        try:
            self._memory = _map(path)
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
            self._memory = mmap.mmap(-1, FILE_BYTES)
        # `struct` clears the bytes and then fills them one by one, so a kill could leave a wrong
        # number. An aligned integer is stored atomically.
        self._number = memoryview(self._memory)[BOOT_BYTES:].cast("Q")
        self._boot = ""

    def read(self) -> tuple[str, int] | None:
        """Return the saved supervisord boot ID and record number, or None if none was written."""
        boot = self._memory[:BOOT_BYTES]
        return (boot.decode("ascii"), self._number[0]) if boot.isalnum() else None

    def write(self, boot: str, seq: int) -> None:
        """Store the record number `seq` for `boot`, an identity of 16 hexadecimal digits."""
        if boot != self._boot:
            self._number[0] = 0  # never pair the new identity with the old number
            self._memory[:BOOT_BYTES] = boot.encode("ascii")
            self._boot = boot
        self._number[0] = seq

    def close(self) -> None:
        """Unmap the file without deleting it."""
        self._number.release()
        self._memory.close()


def _map(path: str) -> mmap.mmap:
    fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        # A write allocates the block. Access to a sparse mapping causes SIGBUS on a full disk.
        if (size := os.fstat(fd).st_size) < FILE_BYTES:
            os.pwrite(fd, bytes(FILE_BYTES - size), size)
        return mmap.mmap(fd, FILE_BYTES)
    finally:
        os.close(fd)
