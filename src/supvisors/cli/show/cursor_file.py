"""The file in which `supvisors events --cursor-file` keeps its position in the event stream."""

from __future__ import annotations

import os
import tempfile
import time
from contextlib import suppress
from typing import Final

from supvisors.client.errors import CommandError
from supvisors.files.reading import read_whole
from supvisors.files.writing import write_file, write_or_remove
from supvisors.supervision.pid_table import boot_id
from supvisors.wire.sync.watermarks import Cursor, CursorError

#: A cursor needs less than 400 bytes for each host.
BYTES_MAX: Final = 16_000_000
#: By default, Linux writes cached data to the disk within 35 s.
SETTLING_S: Final = 60.0


class CursorFile:
    """A saved cursor, which is replaced atomically.

    The cursor is synced, but the lines before it are in a pipe or a cache, and a power cut loses
    them. While the command runs, a second file therefore has the boot ID and an older, *settled*
    cursor, whose lines have reached the disk. If another boot has left that file, it is used.

    Attributes:
        cursor: the position to continue from, or None if the file does not exist yet.

    Raises:
        CommandError: the file is damaged, or cannot be read or written.
    """

    def __init__(self, path: str) -> None:
        self.path = os.path.abspath(path)
        self._settled_path = f"{self.path}.settled"
        self.cursor = self._read(self.path)[1]

        # Otherwise each automatic restart could print the same line, and only then fail.
        try:
            tempfile.TemporaryFile(dir=os.path.dirname(self.path)).close()
        except OSError as error:
            raise self._write_error(error) from error

        # An operator who deletes the cursor file wants to start again.
        boot, self._settled = self._read(self._settled_path) if self.cursor else ("", None)
        if self._settled is not None and boot != boot_id():
            self._write(self.path, self._settled)
            self.cursor = self._settled
            self._settled = None

        #: The next settled cursor, and when it will be old enough.
        self._settling = self.cursor
        self._settles_s = time.monotonic() + (SETTLING_S if self._settled else 0)

    def save(self, cursor: str) -> None:
        """Write a cursor to the file if it has changed, or raise `CommandError`."""
        if time.monotonic() >= self._settles_s:
            if (settled := self._settling or cursor) != self._settled:
                self._write(self._settled_path, f"{boot_id()}\n{settled}")
                self._settled = settled
            self._settling = cursor
            self._settles_s = time.monotonic() + SETTLING_S

        if cursor != self.cursor:
            self._write(self.path, cursor)
            self.cursor = cursor

    def close(self) -> None:
        """Delete the settled cursor, so that nothing is repeated after an orderly reboot."""
        with suppress(OSError):
            write_or_remove(self._settled_path, None)

    def _read(self, path: str) -> tuple[str, str | None]:
        """Return the boot ID that a file has, if any, and its cursor."""
        try:
            content = read_whole(path, BYTES_MAX)
            boot = b""
            if path == self._settled_path:
                boot, _, content = content.partition(b"\n")
            return boot.decode(errors="replace"), Cursor.decode(content).encode()
        except FileNotFoundError:
            return "", None
        except OSError as error:
            raise CommandError(
                f"cannot read the cursor file {path}: {error.strerror}",
                "name a regular file that this user can read, or one that does not exist yet",
            ) from error
        except CursorError as error:
            raise CommandError(
                f"the cursor file {path} is damaged, or is another kind of file",
                "check the path. To start again, delete the file; --since then repeats past events",
            ) from error

    def _write(self, path: str, text: str) -> None:
        try:
            write_file(path, text.encode())
        except OSError as error:
            raise self._write_error(error) from error

    def _write_error(self, error: OSError) -> CommandError:
        return CommandError(
            f"cannot write the cursor file {self.path}: {error.strerror}",
            "its directory must exist, have free space and be writable by this user",
        )
