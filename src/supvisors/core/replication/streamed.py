"""The store of NATS mode, which appends the batches to a JetStream stream by compare-and-set.

Every director also keeps a copy, from which the master restores a stream that was deleted.
See docs/internals/storage.md.
"""

from __future__ import annotations

from typing import Final

from supvisors.core.protocol.inputs import TableStreamLost, TableStreamRead, TableStreamWritten
from supvisors.core.protocol.messages import (
    NO_VERSION,
    Batch,
    TableProbe,
    TableState,
    TableUpdate,
    Version,
    Vote,
)
from supvisors.core.protocol.outputs import ReadTableStream, WriteTableStream
from supvisors.core.protocol.records import VOTERS_KEY, TableRecord, VoterRecord, apply_records
from supvisors.core.replication.quorum import ANY_DISK
from supvisors.core.replication.store import MOVE_EPOCH_STEP, PATIENCE_S, RETRY_S, Store
from supvisors.core.replication.table import WHILE_NOT_COMMITTED
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.domain.notice import Notice

#: The stream is replaced by one snapshot when it has this many messages.
STREAM_LENGTH_MAX: Final = 1000


class StreamStore(Store):
    """Stores the assignment table in a NATS JetStream stream, one read or write at a time.

    A batch of changes is committed when JetStream has acknowledged it.
    """

    _operation_count = 0

    def _reset(self) -> None:
        super()._reset()
        self._operation: int | None = None
        #: the last message of the stream, or None if the stream must be read first
        self._sequence: int | None = None
        self._length = 0
        self._stored = NO_VERSION
        self._error = ""
        self._recorded_directors = NO_ADDRESSES

    def count_voters(self) -> None:
        """Treat all hosts that can become master as voters, ignoring the stored list of voters."""
        self._quorum.update(None)

    def _changed_voters(self) -> tuple[VoterRecord, ...]:
        """Return a record that lists all eligible masters as voters, or () if already stored."""
        self._recorded_directors = self._quorum.directors
        names = sorted(host.name for host in self._addresses.of(self._recorded_directors))
        record = VoterRecord(tuple((name, ANY_DISK) for name in names), is_from_nats=True)
        return () if record == self._replica.records.get(VOTERS_KEY) else (record,)

    def flush(self, *, may_change_voters: bool) -> None:
        epoch = self._epoch
        if epoch is None or self._batch is not None or not self.table.is_writable:
            return
        if self._recorded_directors != self._quorum.directors:
            for record in self._changed_voters():
                self.table.write(record)
        records = self.table.begin_batch()
        if records or self._stored != self._replica.version:
            self._batch = Batch(self._replica.version, self._next_version(epoch), records)
            self._waiting_s = self._clock.now
            self._operate()

    def handle_result(self, result: TableStreamRead | TableStreamWritten | TableStreamLost) -> None:
        """Handle the result of a JetStream read or write, or the deletion of the stream."""
        epoch = self._epoch
        if isinstance(result, TableStreamLost):
            if self.table.is_writable and self._batch is None:
                self._sequence = None
                self._stored = NO_VERSION
            return

        if epoch is None or result.number != self._operation:
            return

        self._operation = None
        self._sequence = result.sequence
        self._error = result.error
        self._retry_s = self._clock.now + (RETRY_S if result.error else 0.0)

        if result.sequence is None:
            return
        self._length = result.length
        if isinstance(result, TableStreamRead):
            self._handle_stored(epoch, result.batch)
        else:
            self._finish(epoch, was_empty=self._stored < self._replica.version)

    def _handle_stored(self, epoch: Vote, stored: Batch | None) -> None:
        self._stored = stored.version if stored is not None else NO_VERSION
        if self._batch is not None and self._stored == self._batch.version:
            self._finish(epoch, was_empty=False)  # only the response to the write was lost
        elif self._stored.epoch >= epoch.epoch and not self._stored.is_of(epoch):
            self._give_up(self._stored.epoch)
        elif not self.table.is_writable:
            self._batch = None  # the previous master may have committed more since our last read
            if stored is not None and stored.version > self._replica.version:
                if self._replica.fits(stored):
                    self._adopt(stored)
                else:
                    self._sequence = None

    def _finish(self, epoch: Vote, *, was_empty: bool) -> None:
        batch = self._batch
        assert batch is not None, "only a batch is written"
        if was_empty and self._is_from_nats:
            self._warn(
                "the assignment table was missing in JetStream, and was restored",
                Notice(
                    "table_restored",
                    "the assignment table was missing or outdated in JetStream, and was restored "
                    "from a director's copy",
                    "check why the NATS servers lost their data",
                ),
            )

        self._stored = batch.version
        self._replica.append(batch)
        self._commit()
        self._send(None, TableUpdate(epoch, batch))

    def _handle_acknowledgement(self, epoch: Vote, host: Address, state: TableState) -> None:
        """Do nothing: in NATS mode, JetStream acknowledges commits instead of the voting hosts."""

    def _lead(self, epoch: Vote) -> None:
        if self._batch is None and self.table.is_writable:
            return

        if self._is_overdue and self._sequence is not None and self._needs_more_directors:
            missing = self._addresses.of(self._missing_directors)
            self.table.problem = Notice(
                "table_awaits_directors",
                "the master starts and stops nothing, because JetStream does not have the "
                "assignment table yet, and another director may have a newer copy than this one. "
                f"{WHILE_NOT_COMMITTED}",
                f"start the agents of {', '.join(host.name for host in missing)}",
            )
        elif self._is_overdue:
            self.table.problem = Notice(
                "table_not_committed",
                "the master starts and stops nothing, because the assignment table cannot be "
                f"stored in JetStream ({self._error or 'no response yet'}). {WHILE_NOT_COMMITTED}",
                "check the NATS servers, their disks and this host's permissions",
            )

        is_due = self._is_retry_due()
        if self._operation is not None:
            return
        if self._batch is None and self._sequence is not None:
            self._prepare(epoch, is_due)
        elif is_due:
            self._operate()

    def _prepare(self, epoch: Vote, is_due: bool) -> None:
        """As a new master, start to commit the table that was read from JetStream in our epoch.

        If JetStream's table is missing or outdated, use the newest copy that a director has.
        """
        has_been_elsewhere = epoch.epoch >= self._stored.epoch + MOVE_EPOCH_STEP
        if self._is_outdated(self._stored) or has_been_elsewhere:
            if is_due:
                self._send(None, TableProbe(epoch))
            if self._awaits_directors or self._fetch_newest(epoch, self._present):
                return
        if self._needs_more_directors or self._skip_epochs(epoch):
            return
        version = self._next_version(epoch)
        records: tuple[TableRecord, ...] = (*self._changed_voters(), *self._completeness())
        self._batch = Batch(self._replica.version, version, records)
        self._operate()

    @property
    def _is_from_other_store(self) -> bool:
        return self._replica.version != NO_VERSION and not self._is_from_nats

    @property
    def _missing_directors(self) -> AddressSet:
        """The other eligible masters that are unreachable or have not reported their table version.

        Both are checked because a report can arrive before the director's heartbeats.
        """
        return self._quorum.directors - (self._responded & self._present) - self._local.as_set

    @property
    def _needs_more_directors(self) -> bool:
        """Whether a new master must wait, as only missing hosts may have the latest table."""
        directors = self._quorum.directors
        missing = self._missing_directors
        if self._is_from_other_store:
            return 2 * len(missing) >= len(directors)
        has_lost_table = self._replica.version == NO_VERSION and self._replica.saved.is_lost
        return has_lost_table and bool(missing)

    def _is_outdated(self, stored: Version) -> bool:
        return stored == NO_VERSION or stored < self._replica.version

    def _operate(self) -> None:
        """Send the next JetStream request: write the pending batch, or first read the stream.

        The stream is read if there is no batch, or if its last sequence number is not known.
        """
        self._operation_count += 1
        self._operation = self._operation_count
        self._retry_s = self._clock.now + PATIENCE_S
        batch = self._batch
        replica = self._replica
        if batch is None or self._sequence is None:
            self._outbox.emit(ReadTableStream(self._operation, replica.version))
            return
        if self._is_outdated(self._stored) or self._stored != batch.base or self._is_long:
            records = dict(replica.records)
            apply_records(records, batch.records)
            batch = Batch(None, batch.version, tuple(records.values()))
        self._outbox.emit(WriteTableStream(self._operation, self._sequence, batch))

    @property
    def _is_long(self) -> bool:
        return self._length >= STREAM_LENGTH_MAX
