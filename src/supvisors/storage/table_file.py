"""The file that holds this host's copy of the assignment table, and the thread that writes it.

The assignment table records where the master started each process, and how that run ended.

The file has a header, one snapshot, and the batches of changes that were appended since. The header
gives a length that is known to be synced. Invalid data after that length is an interrupted write,
which was never acknowledged. Invalid or missing data before it means that the file is damaged.
"""

from __future__ import annotations

import contextlib
import os
import queue
import struct
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final

from supvisors.core.plausibility import is_plausible_counter, is_plausible_table_record
from supvisors.core.protocol.messages import Batch, SavedTable
from supvisors.core.protocol.records import Key, TableRecord, apply_records
from supvisors.daemon.log import Log
from supvisors.daemon.private_files import DAMAGED_SUFFIX, make_directory, set_aside
from supvisors.domain.notice import Notice
from supvisors.files.reading import read_whole
from supvisors.files.writing import write_file
from supvisors.formats.versions import FORMAT, NewerFormatError, check_format
from supvisors.storage.table_format import TableFormatError, decode_saved, encode_saved

FILE_NAME: Final = "table.bin"
DAMAGED_NAME: Final = FILE_NAME + DAMAGED_SUFFIX
FILE_BYTES_MAX: Final = 256 * 1024 * 1024
#: A write that takes longer than this causes a warning.
SLOW_S: Final = 2.0
#: How long the warning about a damaged file is shown.
NOTICE_S: Final = 600.0

#: The header begins with these bytes, and the digit of the format.
_MAGIC_PREFIX: Final = b"svtable"
_MAGIC: Final = b"%s%d" % (_MAGIC_PREFIX, FORMAT)
_HEADER: Final = struct.Struct(">8sQ")
_LENGTH: Final = struct.Struct(">I")


class TableFile:
    """Reads and writes the assignment table's file, and blocks until the disk has finished."""

    def __init__(self, state_dir: str) -> None:
        self._directory = state_dir
        self.path = os.path.join(state_dir, FILE_NAME)
        self._length = 0

    def load(self) -> SavedTable:
        """Return the table, which is empty if there is no file.

        Raises:
            OSError: the file cannot be read.
            TableFormatError: it is damaged.
            NewerFormatError: a later version has written it.
        """
        try:
            data = read_whole(self.path, FILE_BYTES_MAX)
        except (FileNotFoundError, NotADirectoryError):
            return SavedTable(is_lost=os.path.lexists(os.path.join(self._directory, DAMAGED_NAME)))
        writes = list(_writes_in(data))
        if not writes or writes[0].table.base is not None:
            raise TableFormatError("it has no snapshot")
        last = writes[-1]
        wall_ns = time.time_ns()
        if last.promise is not None and not is_plausible_counter(last.promise.epoch, wall_ns):
            raise TableFormatError("its epoch is too high")
        records: dict[Key, TableRecord] = {}
        apply_records(records, (record for each in writes for record in each.table.records))
        if not all(is_plausible_table_record(record, wall_ns) for record in records.values()):
            raise TableFormatError("a timestamp is too far in the future")
        return replace(last, table=Batch(None, last.table.version, tuple(records.values())))

    def write(self, saved: SavedTable) -> None:
        """Replace the file by a snapshot, or append a batch to the snapshot that was written last.

        Raises:
            OSError: the write failed, and the next one must be a snapshot.
        """
        payload = encode_saved(saved)
        frame = _LENGTH.pack(len(payload)) + payload
        if saved.table.base is None:
            self._length = _HEADER.size + len(frame)
            make_directory(self._directory)
            write_file(self.path, _HEADER.pack(_MAGIC, self._length) + frame)
            return
        with open(os.open(self.path, os.O_WRONLY | os.O_NOFOLLOW | os.O_CLOEXEC), "wb") as stream:
            stream.seek(self._length)
            stream.write(frame)
            stream.flush()
            os.fdatasync(stream.fileno())
            self._length += len(frame)
            # The header needs no sync of its own, because its previous length is also true.
            stream.seek(0)
            stream.write(_HEADER.pack(_MAGIC, self._length))


def peek_records(state_dir: str | None) -> tuple[TableRecord, ...]:
    """Return the saved records, or none on any error. A damaged file is not renamed."""
    with contextlib.suppress(OSError, TableFormatError, NewerFormatError):
        return TableFile(state_dir).load().table.records if state_dir is not None else ()
    return ()


def _writes_in(data: bytes) -> Iterator[SavedTable]:
    digit = data[len(_MAGIC_PREFIX) : len(_MAGIC)]
    is_ours = data.startswith(_MAGIC_PREFIX) and b"1" <= digit <= b"9"
    if len(data) < _HEADER.size or not is_ours:
        raise TableFormatError("its header is invalid")
    check_format(int(digit))
    _, synced_length = _HEADER.unpack_from(data)
    offset = _HEADER.size
    with contextlib.suppress(TableFormatError, struct.error):
        while offset < len(data):
            start = offset + _LENGTH.size
            end = start + _LENGTH.unpack_from(data, offset)[0]
            if end > len(data):
                break
            yield decode_saved(data[start:end], int(digit))
            offset = end
    if offset < synced_length:
        raise TableFormatError(f"only {offset} of {synced_length} bytes are intact")


class TableWriter:
    """Writes the table in a thread, so that the event loop never waits for the disk.

    Args:
        done: is called in that thread after each write, with whether it succeeded.
    """

    def __init__(self, state_dir: str, log: Log, done: Callable[[bool], object]) -> None:
        self._file = TableFile(state_dir)
        self._log = log
        self._done = done
        self._queue: queue.SimpleQueue[SavedTable] = queue.SimpleQueue()
        self._writing_s: float | None = None
        self._failure: Notice | None = None
        self._damage: Notice | None = None
        self._damaged_s = 0.0
        self._newer_format: Notice | None = None
        self._state_dir = state_dir
        threading.Thread(target=self._run, name="table", daemon=True).start()

    def load(self) -> SavedTable:
        """Return the saved table. A damaged file is set aside.

        With a file of a newer format, the table is kept only in memory. That is safe, because each
        agent then has a new disk ID, and no master relies on the promises of its predecessor.
        """
        try:
            return self._file.load()
        except NewerFormatError as error:
            consequence = "this host keeps the assignment table only in memory"
            self._newer_format = error.notice(self._state_dir, FILE_NAME, consequence)
            self._log.write("error", "state", [("why", self._newer_format)])
            return SavedTable(is_lost=True)
        except (OSError, TableFormatError) as error:
            cause = error.strerror if isinstance(error, OSError) else str(error)
        try:
            outcome = f"was renamed to {set_aside(self._file.path)}"
        except OSError:
            outcome = "is ignored"
        self._damage = Notice(
            "table_damaged",
            f"{self._file.path} is damaged ({cause}) and {outcome}, so this host's "
            "copy of the assignment table was lost",
            "check the disk",
        )
        self._damaged_s = time.monotonic()
        self._log.write("error", "state", [("why", self._damage)])
        return SavedTable(is_lost=True)

    def save(self, saved: SavedTable) -> None:
        """Queue a snapshot of the table, or a batch of changes, for the writer thread."""
        self._writing_s = time.monotonic()
        self._queue.put(saved)

    def warnings(self) -> list[Notice]:
        """Return warnings about a failed or slow write, and about a file that cannot be read."""
        now_s = time.monotonic()
        writing_s = self._writing_s
        damage = self._damage if now_s < self._damaged_s + NOTICE_S else None
        found = [self._failure, self._newer_format, damage]
        if writing_s is not None and now_s > writing_s + SLOW_S:
            found.append(
                Notice(
                    "table_write_slow",
                    f"the disk has not finished writing {self._file.path}, so this host cannot "
                    "store new assignments",
                    "check the disk",
                )
            )
        return list(filter(None, found))

    def _run(self) -> None:
        while True:
            saved = self._queue.get()
            failure = None
            try:
                if self._newer_format is None:
                    self._file.write(saved)
            except OSError as error:
                failure = Notice(
                    "table_not_written",
                    f"{self._file.path} cannot be written ({error.strerror}), so this host cannot "
                    "store new assignments",
                    "make sure that the disk is not full and that the agent's user can write to "
                    "this directory",
                )
            if failure and failure != self._failure:
                self._log.write("error", "state", [("why", failure)])
            self._failure = failure
            self._writing_s = None
            try:
                self._done(not failure)
            except RuntimeError:  # the event loop has been closed
                return
