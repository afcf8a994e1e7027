"""This agent's copy of the table as the replication sees it, and the writing of it to disk."""

from __future__ import annotations

from collections import deque
from typing import Final

from supvisors.core.messages import NO_VERSION, Batch, SavedTable, TableState, Version, Vote
from supvisors.core.outputs import SaveTable
from supvisors.core.records import Key, TableRecord
from supvisors.core.shared import Shared

#: The recent batches that are kept for peers that lag behind, counted as batches plus records.
HISTORY_SIZE_MAX: Final = 4096
#: The file is rewritten when the appended batches and records exceed the table by this number.
FILE_SLACK: Final = 1000
#: The time from a failed write to the next attempt.
RETRY_S: Final = 1.0


class Replica:
    """The latest table that this agent has accepted, committed or not, and its promise.

    One write to the disk is in progress at a time, and the next takes all changes made meanwhile.

    Attributes:
        promise: the highest epoch that was accepted. Batches of lower epochs are rejected.
        saved: what is on the disk, and therefore all that may be reported to a master.
        due_s: when `save` must be called again after a failed write, otherwise None.
    """

    def __init__(self, shared: Shared) -> None:
        self._clock = shared.clock
        self._outbox = shared.outbox
        self.records: dict[Key, TableRecord] = {}
        self.version = NO_VERSION
        self.promise: Vote | None = None
        self.saved = TableState()
        self.due_s: float | None = None
        self._has_disk = False
        self._history: deque[Batch] = deque()
        self._history_size = 0
        self._writing: TableState | None = None
        #: the size of what was appended to the file, or None if the file must be rewritten
        self._appended: int | None = None

    def load(self, saved: SavedTable | None, incarnation: str) -> None:
        """Take what the disk holds. Without a disk (None), everything counts as saved at once."""
        if saved is None:
            return
        self._has_disk = True
        self.append(saved.table)
        self.promise = saved.promise
        # It counts as unsaved, because the previous agent may have exited before its sync.
        self.saved = TableState(disk=saved.disk or incarnation, is_lost=saved.is_lost)

    def accept(self, epoch: Vote) -> bool:
        """Promise an epoch; return False if its number or a higher one is promised to another."""
        if self.promise is None or epoch.epoch > self.promise.epoch:
            self.promise = epoch
        return epoch == self.promise

    def fits(self, batch: Batch) -> bool:
        """Return whether a batch can be appended."""
        return batch.base in (None, self.version)

    def append(self, batch: Batch) -> None:
        """Apply a batch that fits."""
        if batch.base is None:
            self.records = {}
            self._history.clear()
            self._history_size = 0
        else:
            self._history.append(batch)
            self._history_size += 1 + len(batch.records)
            while self._history_size > HISTORY_SIZE_MAX and len(self._history) > 1:
                self._history_size -= 1 + len(self._history.popleft().records)
        self.records.update((record.key, record) for record in batch.records)
        self.version = batch.version

    def since(self, base: Version | None) -> Batch:
        """Return the changes since a version, or the whole table if they are not known."""
        if base == self.version:
            return Batch(base, self.version)
        changed: dict[Key, TableRecord] = {}
        for batch in reversed(self._history if base is not None else ()):
            for record in batch.records:
                changed.setdefault(record.key, record)
            if batch.base == base:
                return Batch(base, self.version, tuple(changed.values()))
        return Batch(None, self.version, tuple(self.records.values()))

    def save(self) -> None:
        """Begin to write the unsaved changes, unless a write is in progress or has just failed."""
        saved = self.saved
        if self._writing is not None or (self.due_s is not None and self._clock.now < self.due_s):
            return
        self.due_s = None
        if saved.version == self.version and saved.promise == self.promise:
            return
        is_lost = saved.is_lost and self.version == NO_VERSION
        state = TableState(self.promise, self.version, saved.disk, is_lost)
        if not self._has_disk:
            self.saved = state
            return
        appended = self._appended
        if appended is None or appended > len(self.records) + FILE_SLACK:
            batch = self.since(None)
        else:
            batch = self.since(saved.version)
        self._appended = 0 if batch.base is None else (appended or 0) + 1 + len(batch.records)
        self._writing = state
        self._outbox.emit(SaveTable(SavedTable(saved.disk, self.promise, batch, is_lost)))

    def finish_write(self, *, is_saved: bool) -> None:
        """Take the outcome of the write in progress."""
        assert self._writing is not None, "no write of the table is in progress"
        if is_saved:
            self.saved = self._writing
        else:
            self._appended = None
            self.due_s = self._clock.now + RETRY_S
        self._writing = None
