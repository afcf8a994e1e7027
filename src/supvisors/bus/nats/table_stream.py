"""The JetStream stream that holds the assignment table.

The table records where the master has started each process. The stream has one snapshot of it,
followed by batches of changes. A batch may span several messages, and is valid only if they are
consecutive. Every message is written by compare-and-set.

As with the lease, the subject has a random suffix that only directors can look up, because any user
can make a server publish a response on a subject that it knows. The suffix also prevents a write to
a recreated stream, whose sequence numbers begin again.
"""

from __future__ import annotations

import contextlib
import secrets
import struct
import time
from typing import Final

from supvisors.bus import StoreError
from supvisors.bus.nats.connection import NatsConnection
from supvisors.bus.nats.jetstream import (
    CREATE_TIMEOUT_S,
    NO_STREAM,
    REPLICAS,
    REVISION_CONFLICT,
    ApiResponse,
    JetStreamError,
    api_request,
    as_operator,
    get_message,
    replicas_hint,
)
from supvisors.bus.nats.subjects import Subjects, api
from supvisors.bus.validation import InvalidValueError, check_batch
from supvisors.core.protocol.inputs import TableStreamRead, TableStreamWritten
from supvisors.core.protocol.messages import Batch, Version
from supvisors.core.protocol.outputs import ReadTableStream, WriteTableStream
from supvisors.domain.notice import Notice
from supvisors.formats.versions import NewerFormatError
from supvisors.storage.table_format import TableFormatError, decode_batch, encode_batch

PART_BYTES_MAX: Final = 256 * 1024
#: The room that headers need in a message.
HEADER_BYTES: Final = 256
#: Begins each message: the index of the part, and the number of parts.
_PART: Final = struct.Struct(">II")


class TableStream:
    """Reads and writes the assignment table in JetStream. Failures are returned, not raised."""

    def __init__(self, connection: NatsConnection, subjects: Subjects) -> None:
        self._connection = connection
        self._subjects = subjects
        self._name = subjects.table_stream
        #: the subject and the first message of the stream that was read last
        self._subject = ""
        self._first = 1
        self.has_written = False

    async def perform(
        self, operation: ReadTableStream | WriteTableStream
    ) -> TableStreamRead | TableStreamWritten:
        """Execute a read or write of the assignment table, and return its result or failure."""
        if isinstance(operation, ReadTableStream):
            try:
                return await self._read(operation)
            except StoreError as error:
                return TableStreamRead(operation.number, error=str(error))
            except NewerFormatError as error:
                why = (
                    f"the stream {self._name} is left unchanged, because {error}; install the "
                    f"later version that has written it, or {self._deletion_hint()}"
                )
                return TableStreamRead(operation.number, error=why)
        try:
            return await self._write(operation)
        except StoreError as error:
            is_conflict = isinstance(error, JetStreamError) and error.code in REVISION_CONFLICT
            return TableStreamWritten(operation.number, error="" if is_conflict else str(error))

    async def is_lost(self) -> bool:
        """Return whether the stream is known to have been deleted or purged since it was read."""
        try:
            info = await api_request(self._connection, api("INFO", self._name), b"")
        except StoreError as error:
            return isinstance(error, JetStreamError) and error.code == NO_STREAM
        self._check_config(info)
        return not info.state.messages or self._subject not in info.config.subjects

    async def _find(self) -> ApiResponse:
        try:
            return await api_request(self._connection, api("INFO", self._name), b"")
        except JetStreamError as error:
            if error.code != NO_STREAM:
                raise
        config = {
            "name": self._name,
            "subjects": [self._subjects.table(secrets.token_hex())],
            "storage": "file",
            "num_replicas": min(REPLICAS, self._connection.server_count),
        }
        subject = api("CREATE", self._name)
        return await api_request(self._connection, subject, config, None, CREATE_TIMEOUT_S)

    def _check_config(self, info: ApiResponse) -> None:
        replica_count = min(REPLICAS, self._connection.server_count)
        if info.config.storage == "file" and info.config.num_replicas >= replica_count:
            self._connection.warnings.clear("nats_stream_unsafe", self._name)
            return
        is_on_disk = info.config.storage == "file"
        hint = replicas_hint(self._name) if is_on_disk else self._deletion_hint()
        self._connection.warnings.set(
            Notice(
                "nats_stream_unsafe",
                f"the NATS stream {self._name} is not stored on the disks of {replica_count} "
                "servers, so a server failure can lose the assignment table",
                hint,
                self._name,
            ),
        )

    def _deletion_hint(self) -> str:
        how = as_operator(f"stream rm {self._name}")
        return f"delete the stream {how}, and Supvisors recreates it from the directors' copies"

    async def _read(self, read: ReadTableStream) -> TableStreamRead:
        info = await self._find()
        self._check_config(info)
        if len(info.config.subjects) != 1:
            raise StoreError(
                f"the stream {self._name} must have one subject; {self._deletion_hint()}"
            )
        (self._subject,) = info.config.subjects
        self._first = max(1, info.state.first_seq)
        last = await get_message(self._connection, self._name, last_by_subj=self._subject)
        if last is None:
            return TableStreamRead(read.number, 0)
        batch = await self._changes(last.seq, read.after)
        return TableStreamRead(read.number, last.seq, last.seq - self._first + 1, batch=batch)

    async def _changes(self, sequence: int, after: Version) -> Batch | None:
        """Return all changes to the table since version `after`, merged into one batch.

        The stream is read backwards from message `sequence`, until that version or a full snapshot
        is reached. Return None if neither is found.
        """
        batches: list[Batch] = []
        while not batches or batches[-1].base not in (None, after):
            batch, sequence = await self._batch_before(sequence)
            if batch is None or (batches and batches[-1].base != batch.version):
                return None
            if batch.version == after:
                return Batch(after, after)
            batches.append(batch)
        records = {record.key: record for each in reversed(batches) for record in each.records}
        return Batch(batches[-1].base, batches[0].version, tuple(records.values()))

    async def _batch_before(self, sequence: int) -> tuple[Batch | None, int]:
        """Return the last complete batch of changes that ends at or before message `sequence`.

        Also return the number of the message before that batch. Without a valid batch, return
        (None, 0).
        """
        parts: list[bytes] = []
        missing = 0
        while sequence > 0:
            message = await get_message(self._connection, self._name, seq=sequence)
            if message is None or len(message.data) < _PART.size:
                break
            sequence -= 1
            index, count = _PART.unpack_from(message.data)
            if not missing and index != count - 1:
                continue  # its writer was interrupted
            parts.append(message.data[_PART.size :])
            missing = index
            if not missing:
                with contextlib.suppress(TableFormatError, InvalidValueError):
                    batch = decode_batch(b"".join(reversed(parts)))
                    check_batch(batch, time.time_ns())
                    return batch, sequence
                break
        return None, 0

    async def _write(self, write: WriteTableStream) -> TableStreamWritten:
        data = encode_batch(write.batch)
        size = min(PART_BYTES_MAX, self._connection.bytes_max - HEADER_BYTES)
        starts = range(0, len(data), size)
        subject = self._subject
        sequence = write.sequence
        for index, start in enumerate(starts):
            part = _PART.pack(index, len(starts)) + data[start : start + size]
            expected = {"Nats-Expected-Last-Subject-Sequence": str(sequence)}
            sequence = (await api_request(self._connection, subject, part, expected)).seq
        self.has_written = True
        first = sequence - len(starts) + 1
        if write.batch.base is None and first > self._first:
            self._first = first
            with contextlib.suppress(StoreError):  # the next snapshot removes these messages too
                purge = {"seq": first, "filter": subject}
                await api_request(self._connection, api("PURGE", self._name), purge)
        return TableStreamWritten(write.number, sequence, sequence - self._first + 1)
