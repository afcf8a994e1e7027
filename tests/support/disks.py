"""A small file system that tests can fill up or make read-only. Requires `mount`."""

from __future__ import annotations

import errno
import io
import os
import struct
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

_FUSE_REQUEST_BYTES = 2**16


class Disk:
    """A mounted tmpfs."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._filler = path / "filler"

    def fill(self) -> None:
        """Use up all free blocks. Existing files can still be overwritten in place."""
        with self._filler.open("ab", buffering=0) as file:
            try:
                while True:
                    file.write(bytes(2**20))
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise

    def reserve(self, name: str) -> None:
        """Let a file grow to 64 KiB even when the disk is full."""
        command = ["fallocate", "--keep-size", "--length", "64KiB", str(self.path / name)]
        subprocess.run(command, check=True)

    def make_read_only(self) -> None:
        """Remount it read-only, which fails if a file is open for writing."""
        subprocess.run(["mount", "-o", "remount,ro", str(self.path)], check=True)

    def repair(self) -> None:
        """Undo `fill` and `make_read_only`."""
        subprocess.run(["mount", "-o", "remount,rw", str(self.path)], check=True)
        self._filler.unlink(missing_ok=True)


@contextmanager
def mounted_disk(path: Path, size_mb: int = 8) -> Iterator[Disk]:
    """Mount an empty disk at a directory, which is created if it is missing."""
    path.mkdir(exist_ok=True)
    options = f"size={size_mb}m,mode=700"
    subprocess.run(["mount", "-t", "tmpfs", "-o", options, "tmpfs", str(path)], check=True)
    try:
        yield Disk(path)
    finally:
        subprocess.run(["umount", "--lazy", str(path)], check=True)


@contextmanager
def hanging(path: Path) -> Iterator[io.FileIO]:
    """Cover a directory with a file system that has no server. Fail if the block waits for it."""
    with open("/dev/fuse", "r+b", buffering=0) as device:
        options = "fd=0,rootmode=40000,user_id=0,group_id=0,allow_other"
        command = ["mount", "-cin", "-t", "fuse", "-o", options, "none", str(path)]
        subprocess.run(command, stdin=device, check=True)
        rescue = threading.Timer(10, device.close)
        rescue.start()
        try:
            yield device
            assert not device.closed, "the caller has waited for the disk"
        finally:
            rescue.cancel()
            device.close()
            subprocess.run(["umount", "-cil", path], check=True)


@contextmanager
def swallowing(path: Path) -> Iterator[Callable[[], bool]]:
    """Like `hanging`, with a server that takes requests and never responds.

    Yield a function that takes one request, and returns whether there was any. The process that
    has made this request survives SIGKILL.
    """
    with hanging(path) as device:
        (number,) = struct.unpack_from("8xQ", device.read(_FUSE_REQUEST_BYTES))
        # The response to FUSE_INIT: length, error, number, version 7.22 and no features.
        device.write(struct.pack("IiQII16x", 40, 0, number, 7, 22))
        os.set_blocking(device.fileno(), False)
        yield lambda: bool(device.read(_FUSE_REQUEST_BYTES))
