"""The spool: files that hold uncommitted events, so that they survive `kill -9` of the agent.

Records are appended to one of two files while the events of the other are being committed. A file
is truncated only after all its events are committed. A record that a full disk has cut short is
ignored on recovery. File sizes are bounded.

A write to the page cache takes about a microsecond and survives a crash of the agent, but not of
the machine. Memory-mapped files would be faster, but kill the agent with SIGBUS on a full disk.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Annotated, Final

import msgspec

from supvisors.wire import WireError
from supvisors.wire.dialect2 import Number
from supvisors.wire.dialect2_decode import count_records

NAMES: Final = ("spool.0", "spool.1")
_MODE: Final = 0o600
#: An event number within its incarnation, limited to the range of an SQLite integer.
EventNumber = Annotated[int, msgspec.Meta(ge=0, le=2**63 - 1)]
#: Size limit of a spool file. The write buffer holds at most half as much.
FILE_BYTES_MAX: Final = 40 * 1024 * 1024
#: Size at which the journal switches files even if no event is waiting to be written.
LONG_BYTES: Final = 1024 * 1024


class SpoolItem(msgspec.Struct, omit_defaults=True):
    """The header fields of a spooled record, or a marker for skipped events.

    Attributes:
        seq: the record's sequence number; 0 in a marker.
        id: the source of the event, or of the last skipped event.
        after: in a marker, the sequence number that precedes it; None in a record.
    """

    seq: Number
    t: Number
    id: tuple[str, str, EventNumber]
    after: Number | None = None


def parse_item(line: bytes) -> SpoolItem | None:
    """Parse a line of a spool file, or return None if it is incomplete or invalid."""
    try:
        # Decode the text first, because msgspec does not validate the UTF-8 of fields it skips.
        item = msgspec.json.decode(line.decode(), type=SpoolItem)
        return item if item.after is not None or count_records(line) else None
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError, WireError):
        return None


class Spool:
    """Two alternating append-only files that hold events until the database has committed them.

    Args:
        directory: an existing directory.

    Raises:
        OSError: a file cannot be opened.
    """

    def __init__(self, directory: str) -> None:
        flags = os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC
        self._files: list[int] = []
        with ExitStack() as on_error:
            on_error.callback(self.close)
            for name in NAMES:
                self._files.append(os.open(os.path.join(directory, name), flags, _MODE))
            on_error.pop_all()
        self._active = 0
        self._is_torn = False
        self._size = 0

    @property
    def is_long(self) -> bool:
        """Whether the active file exceeds `LONG_BYTES`, which can happen even without new events.

        Markers for lost events are written to the file too.
        """
        return self._size > LONG_BYTES

    def read(self) -> Iterator[bytes]:
        """Yield the lines that the previous agent left in both files."""
        for file in self._files:
            size = min(os.fstat(file).st_size, FILE_BYTES_MAX)
            for line in os.pread(file, size, 0).split(b"\n"):
                if line:
                    yield line

    def append(self, record: bytes) -> None:
        """Append one record, which must not contain a newline.

        Raises:
            OSError: the record was not stored, for example because the disk or the file is full.
        """
        if self._size + len(record) > FILE_BYTES_MAX:
            raise OSError(f"{NAMES[self._active]} has reached its size limit")
        line = b"\n%b\n" % record if self._is_torn else b"%b\n" % record
        self._is_torn = True  # until the write is known to be complete
        if os.write(self._files[self._active], line) != len(line):
            raise OSError("a record was only partly written to disk")
        self._size += len(line)
        self._is_torn = False

    def switch_files(self) -> None:
        """Make the other file the active one. It must have been truncated."""
        self._active = 1 - self._active
        self._size = 0
        self._is_torn = False

    def truncate_inactive(self) -> None:
        """Empty the inactive file. All its events must have been committed.

        Raises:
            OSError: the file cannot be written.
        """
        os.ftruncate(self._files[1 - self._active], 0)

    def close(self) -> None:
        """Close the files, keeping their contents."""
        for file in self._files:
            os.close(file)
