"""Events that were taken and are not in the database yet, in files that survive a `kill -9`.

Invariants: a record that was appended is in a file, whole or, when the disk is full, not at all
for whoever reads it again. An emptied file is one that nobody needs any more. Files are bounded.

A write to the page cache costs a microsecond and survives the agent, though not the machine.
Memory-mapped files would cost less, and end the agent with SIGBUS when the disk is full.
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
#: Of an event at its source, as far as SQLite can count.
EventNumber = Annotated[int, msgspec.Meta(ge=0, le=2**63 - 1)]
#: Size at which a file takes no more; the journal lets no more events wait than half of it.
FILE_BYTES_MAX: Final = 40 * 1024 * 1024
#: Size at which it is time to begin the other one, though no event waits.
LONG_BYTES: Final = 1024 * 1024


class SpoolItem(msgspec.Struct, omit_defaults=True):
    """A record, or an event that was passed over.

    Attributes:
        seq: 0 for one that was passed over.
        after: number of the event that was taken before it; None of a record.
    """

    seq: Number
    t: Number
    id: tuple[str, str, EventNumber]
    after: Number | None = None


def item_of(line: bytes) -> SpoolItem | None:
    """Return what a line says, None for one that a full disk has torn, or nobody of us wrote."""
    try:
        # Decoded first: msgspec does not look at the bytes of the keys that it skips.
        item = msgspec.json.decode(line.decode(), type=SpoolItem)
        return item if item.after is not None or count_records(line) else None
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError, WireError):
        return None


class Spool:
    """The two files in one directory.

    Args:
        directory: it is there.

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
        self._growing = 0
        self._is_torn = False
        self._size = 0

    @property
    def is_long(self) -> bool:
        """Whether the file that grows has much in it, if only of what will never be taken."""
        return self._size > LONG_BYTES

    def read(self) -> Iterator[bytes]:
        """Yield the records of both files, as an agent before left them."""
        for file in self._files:
            size = min(os.fstat(file).st_size, FILE_BYTES_MAX)
            for line in os.pread(file, size, 0).split(b"\n"):
                if line:
                    yield line

    def append(self, record: bytes) -> None:
        """Write one record, which has no line break.

        Raises:
            OSError: the disk is full, for example, or the file; then the record is not there.
        """
        if self._size + len(record) > FILE_BYTES_MAX:
            raise OSError(f"{NAMES[self._growing]} has reached its size limit")
        line = b"\n%b\n" % record if self._is_torn else b"%b\n" % record
        self._is_torn = True  # until it is known to be whole
        if os.write(self._files[self._growing], line) != len(line):
            raise OSError("a record was only partly written to disk")
        self._size += len(line)
        self._is_torn = False

    def turn(self) -> None:
        """Let the other file grow, which must have been emptied."""
        self._growing = 1 - self._growing
        self._size = 0
        self._is_torn = False

    def empty_other(self) -> None:
        """Forget the file that does not grow: all of it is committed.

        Raises:
            OSError: it cannot be written.
        """
        os.ftruncate(self._files[1 - self._growing], 0)

    def close(self) -> None:
        """Let go of the files; what is in them stays."""
        for file in self._files:
            os.close(file)
