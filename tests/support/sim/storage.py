"""A simulated disk and a simulated JetStream stream for the assignment table."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final, NamedTuple

from supvisors.core.protocol.inputs import TableStreamRead, TableStreamWritten
from supvisors.core.protocol.messages import Batch, SavedTable
from supvisors.core.protocol.outputs import ReadTableStream, TableStreamOutput
from supvisors.core.protocol.records import Assignment
from tests.support.sim.scheduler import Scheduler

SYNC_S: Final = 0.002


class Decision(NamedTuple):
    """The master's decision to start or to stop a run."""

    action: str
    namespec: str
    host: str
    incarnation: str
    run_id: int


def _decisions(batch: Batch) -> Iterator[Decision]:
    for record in batch.records:
        for run in (record.run, *record.others) if isinstance(record, Assignment) else ():
            action = "start" if run.stop_requested is None else "stop"
            yield Decision(action, record.key[1], run.address, run.incarnation, run.run_id)


def merged(table: Batch, batch: Batch) -> Batch:
    """Return the whole table after a batch."""
    if batch.base is None:
        return batch
    assert batch.base == table.version, f"{batch} does not follow {table}"
    records = {record.key: record for record in (*table.records, *batch.records)}
    return Batch(None, batch.version, tuple(records.values()))


class Disk:
    """The table file of one host.

    Attributes:
        synced: what survives a power cut.
        cached: what survives only a restart of the agent.
        is_full: every write fails.
        sync_s: how long a write takes.
        decisions: all that have ever been synced.
    """

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self.synced = SavedTable()
        self.cached = self.synced
        self.is_full = False
        self.sync_s = SYNC_S
        self.decisions: set[Decision] = set()

    def write(self, saved: SavedTable, done: Callable[[bool], None]) -> None:
        """Write, and call `done` with whether that succeeded."""
        if self.is_full:
            self._scheduler.schedule(self.sync_s, lambda: done(False))
            return
        written = replace(saved, table=merged(self.cached.table, saved.table))
        self.cached = written

        def sync() -> None:
            if self.cached is written:
                is_next = saved.table.base == self.synced.table.version
                self.decisions.update(_decisions(saved.table if is_next else written.table))
                self.synced = written
                done(True)

        self._scheduler.schedule(self.sync_s, sync)

    def lose_power(self) -> None:
        """Lose what has not been synced."""
        self.cached = self.synced

    def erase(self, *, is_noticed: bool) -> None:
        """Lose the file; `is_noticed` if the agent finds a damaged one instead of none."""
        self.synced = SavedTable(is_lost=is_noticed)
        self.cached = self.synced


class Stream:
    """The stream of the table, which applies each operation at once.

    Attributes:
        decisions: all that it has ever stored.
    """

    def __init__(self) -> None:
        self.table: Batch | None = None
        self.decisions: set[Decision] = set()
        self._sequence = 0
        self._length = 0

    def perform(self, operation: TableStreamOutput) -> TableStreamRead | TableStreamWritten:
        """Read, or compare and set."""
        last = self._sequence if self.table is not None else 0
        if isinstance(operation, ReadTableStream):
            return TableStreamRead(operation.number, last, self._length, batch=self.table)
        if operation.sequence != last:
            return TableStreamWritten(operation.number)
        self.table = merged(self.table or Batch(), operation.batch)
        self.decisions.update(_decisions(operation.batch))
        self._sequence += 1
        self._length = 1 if operation.batch.base is None else self._length + 1
        return TableStreamWritten(operation.number, self._sequence, self._length)

    def purge(self) -> None:
        """Remove all messages."""
        self.table = None
        self._length = 0


def failed(operation: TableStreamOutput) -> TableStreamRead | TableStreamWritten:
    """Return the outcome of an operation that JetStream did not answer."""
    kind = TableStreamRead if isinstance(operation, ReadTableStream) else TableStreamWritten
    return kind(operation.number, error="JetStream does not respond")
