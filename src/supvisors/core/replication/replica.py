"""Holds this agent's versioned copy of the assignment table, and writes it to disk."""

from __future__ import annotations

from collections import deque
from typing import Final

from supvisors.core.protocol.messages import (
    NO_VERSION,
    Batch,
    SavedTable,
    TableState,
    Version,
    Vote,
)
from supvisors.core.protocol.outputs import SaveTable
from supvisors.core.protocol.records import Key, TableRecord, apply_records
from supvisors.core.shared import Shared

#: The recent batches that are kept for peers that lag behind, counted as batches plus records.
HISTORY_SIZE_MAX: Final = 4096
#: The file is rewritten when the appended batches and records exceed the table by this number.
FILE_SLACK: Final = 1000
#: The time from a failed write to the next attempt.
RETRY_S: Final = 1.0


class Replica:
    """This agent's copy of the master's replicated records (the assignment table), on disk.

    It includes changes that are not committed yet.

    Only one disk write is in progress at a time. The next write includes all changes made
    meanwhile.

    Attributes:
        promise: the highest master epoch accepted so far. Changes from lower epochs are rejected.
        saved: the version and the epoch on the disk. Only these may be reported to a master.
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
        """Load the replicated records and the highest accepted master epoch, as read from disk.

        `saved` is None if the agent has no disk storage. All changes then count as saved at once.
        """
        if saved is None:
            return
        self._has_disk = True
        self.append(saved.table)
        self.promise = saved.promise
        # It counts as unsaved, because the previous agent may have exited before its sync.
        self.saved = TableState(disk=saved.disk or incarnation, is_lost=saved.is_lost)

    def accept(self, epoch: Vote) -> bool:
        """Accept a master's epoch, and thereby promise to reject changes from lower epochs.

        Return False if a higher epoch, or another master with the same epoch, was already accepted.
        """
        if self.promise is None or epoch.epoch > self.promise.epoch:
            self.promise = epoch
        return epoch == self.promise

    def fits(self, batch: Batch) -> bool:
        """Return whether a batch of changes can be applied to this copy of the table.

        The batch must build on the current version, or contain a whole table.
        """
        return batch.base in (None, self.version)

    def append(self, batch: Batch) -> None:
        """Apply a batch of changes to this copy. The caller must have checked it with `fits`."""
        if batch.base is None:
            self.records = {}
            self._history.clear()
            self._history_size = 0
        else:
            self._history.append(batch)
            self._history_size += 1 + len(batch.records)
            while self._history_size > HISTORY_SIZE_MAX and len(self._history) > 1:
                self._history_size -= 1 + len(self._history.popleft().records)
        apply_records(self.records, batch.records)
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
        """Start to write the table's unsaved changes to disk, unless busy or waiting to retry."""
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
        batch = self.since(saved.version)
        is_long = appended is None or appended + len(batch.records) > len(self.records) + FILE_SLACK
        if is_long and batch.base is not None:
            batch = self.since(None)
        self._appended = 0 if batch.base is None else (appended or 0) + 1 + len(batch.records)

        self._writing = state
        self._outbox.emit(SaveTable(SavedTable(saved.disk, self.promise, batch, is_lost)))

    def finish_write(self, *, is_saved: bool) -> None:
        """Record that the disk write has finished, and schedule a retry if it failed."""
        assert self._writing is not None, "no write of the table is in progress"
        if is_saved:
            self.saved = self._writing
        else:
            self._appended = None
            self.due_s = self._clock.now + RETRY_S
        self._writing = None
