"""Events that were taken and are not in the database yet, in memory.

Invariants: bounded, in events and in bytes; their order is that in which they were taken.
"""

from __future__ import annotations

from collections.abc import Iterable
from operator import attrgetter
from typing import Final

from supvisors.journal.database import JournalRow

#: Events that wait for a disk that does not take them, and the length of their records.
COUNT_MAX: Final = 50_000
LENGTH_MAX: Final = 20 * 1024 * 1024
_RECORD: Final = attrgetter("record")


class WriteBuffer:
    """The events that are gathered, and those that are being written.

    Args:
        rows: of an agent before this one.

    Attributes:
        gathered: since the last writing began.
        writing: what is written now, or was and failed.
    """

    def __init__(self, rows: Iterable[JournalRow] = ()) -> None:
        self.gathered = list(rows)
        self.writing: list[JournalRow] = []
        self._length = _length(self.gathered)

    def has_room(self) -> bool:
        """Tell whether another event may wait."""
        count = len(self.gathered) + len(self.writing)
        return count < COUNT_MAX and self._length < LENGTH_MAX

    def add(self, row: JournalRow) -> None:
        """Let an event wait."""
        self.gathered.append(row)
        self._length += len(row.record)

    def begin(self) -> None:
        """Begin to write what was gathered."""
        assert not self.writing, "they are not written yet"
        self.writing = self.gathered
        self.gathered = []

    def end(self) -> int:
        """Forget what was written; return how long it was."""
        length = _length(self.writing)
        self.writing = []
        self._length -= length
        return length

    def all(self) -> tuple[JournalRow, ...]:
        """Return what the database does not have."""
        return (*self.writing, *self.gathered)


def _length(rows: Iterable[JournalRow]) -> int:
    """Return how long records are, without a loop that others would wait for."""
    return sum(map(len, map(_RECORD, rows)))
