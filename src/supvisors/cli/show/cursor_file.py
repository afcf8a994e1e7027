"""The file in which `supvisors events --cursor-file` keeps its position in the event stream."""

from __future__ import annotations

import os
import tempfile
from typing import Final

from supvisors.client.errors import CommandError
from supvisors.files.reading import read_whole
from supvisors.files.writing import write_file
from supvisors.wire.sync.watermarks import Cursor, CursorError

#: A cursor needs less than 400 bytes for each host.
BYTES_MAX: Final = 16_000_000


class CursorFile:
    """A saved cursor, which is replaced atomically.

    Attributes:
        cursor: the content of the file, or None if it does not exist yet.

    Raises:
        CommandError: the file is damaged, or cannot be read or written.
    """

    def __init__(self, path: str) -> None:
        self.path = os.path.abspath(path)
        self.cursor = self._read()

        # Otherwise each automatic restart could print the same line, and only then fail.
        try:
            tempfile.TemporaryFile(dir=os.path.dirname(self.path)).close()
        except OSError as error:
            raise self._write_error(error) from error

    def save(self, cursor: str) -> None:
        """Write a cursor to the file if it has changed, or raise `CommandError`."""
        if cursor == self.cursor:
            return
        try:
            write_file(self.path, cursor.encode())
        except OSError as error:
            raise self._write_error(error) from error
        self.cursor = cursor

    def _read(self) -> str | None:
        try:
            return Cursor.decode(read_whole(self.path, BYTES_MAX)).encode()
        except FileNotFoundError:
            return None
        except OSError as error:
            raise CommandError(
                f"cannot read the cursor file {self.path}: {error.strerror}",
                "name a regular file that this user can read, or one that does not exist yet",
            ) from error
        except CursorError as error:
            raise CommandError(
                f"the cursor file {self.path} is damaged, or is another kind of file",
                "check the path. To start again, delete the file; --since then repeats past events",
            ) from error

    def _write_error(self, error: OSError) -> CommandError:
        return CommandError(
            f"cannot write the cursor file {self.path}: {error.strerror}",
            "its directory must exist, have free space and be writable by this user",
        )
