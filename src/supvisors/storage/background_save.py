"""Saves records in a thread, so that a slow or failing disk does not stop the agent.

With a healthy disk, the records are written before `save` returns. A hanging disk blocks the event
loop only once, for `PATIENCE_S`, because peers would consider the host lost if its heartbeats
stopped. A failed write is retried until the latest records are on disk.
"""

from __future__ import annotations

import threading
from functools import partial
from typing import Final, Generic

from supvisors.daemon.disk_worker import wait_for_disk
from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice
from supvisors.storage.record_file import Record, RecordKind, StateError, StateFile

#: How long `save` waits for the disk. A healthy disk takes a few milliseconds.
PATIENCE_S: Final = 0.5
#: The time from a failed write to the next attempt.
RETRY_S: Final = 1.0


class BackgroundSaver(Generic[Record]):
    """Loads one state file, and saves it in a thread so that a slow disk cannot block the agent.

    Without `state_dir`, or if the disk fails or hangs, changes still apply but do not survive a
    restart. `warnings` reports problems with the disk.

    Args:
        state_dir: the value of the option, or None if it is not set.

    Attributes:
        save_count: how often `save` was called.
    """

    def __init__(self, state_dir: str | None, kind: RecordKind[Record], log: Log) -> None:
        self._file: StateFile[Record] | None = (
            StateFile(state_dir, kind) if state_dir is not None else None
        )
        self._kind: RecordKind[Record] = kind
        self._log = log
        self._warning: Notice | None = None
        self._changed = threading.Condition()
        self._pending: tuple[Record, ...] | None = None
        #: the records of the last write, if that write failed
        self._failed: tuple[Record, ...] | None = None
        self.save_count = 0
        self._is_busy = False
        self._is_hanging = False
        if self._file is not None:  # later, a task limit could prevent this
            name = f"kept-{kind.name}"
            threading.Thread(target=self._run, args=(self._file,), name=name, daemon=True).start()

    def load(self) -> tuple[Record, ...]:
        """Return the saved records. If they cannot be read, log that and return none."""
        try:
            return self._file.load() if self._file is not None else ()
        except StateError as error:
            self._report_error(error)
            return ()

    def save(self, records: tuple[Record, ...], *, waits: bool = True) -> None:
        """Replace the saved records. A slow write continues in the background.

        Args:
            waits: whether to wait up to `PATIENCE_S` for the write to finish.
        """
        if self._file is None:
            return
        with self._changed:
            self.save_count += 1
            self._pending = records
            self._changed.notify_all()
            if not waits or self._is_hanging:
                return
            wait = partial(self._changed.wait_for, self._is_idle)
            if not wait_for_disk(wait, PATIENCE_S, lambda: self._is_hanging):
                self._is_hanging = True
                message = (
                    f"changes to {self._kind.file_name} are applied, but the disk has not "
                    "finished saving them"
                )
                self._log.write("error", message, [("directory", self._file.directory)])

    @property
    def is_writing(self) -> bool:
        """Whether `save` timed out, and the disk has not caught up since."""
        with self._changed:
            return self._is_hanging

    @property
    def is_saved(self) -> bool:
        """Whether the latest records are on disk."""
        with self._changed:
            return self._is_idle() and self._failed is None

    def close(self) -> None:
        """Retry a failed write once more, because space may have been freed just now."""
        with self._changed:
            if self._failed is not None and self._is_idle():
                self._pending = self._failed
                self._changed.notify_all()
            self._changed.wait_for(self._is_idle, PATIENCE_S)
            is_saved = self.is_saved
        if not is_saved:
            facts = [("file", self._kind.file_name)]
            self._log.write("error", "the agent is exiting with changes that are not saved", facts)

    def warnings(self) -> list[Notice]:
        """Return a warning if the disk hangs, or if the file could not be read or written."""
        with self._changed:
            if self._is_hanging and self._file is not None:
                return [
                    Notice(
                        "disk_not_responding",
                        f"The disk of {self._file.directory} does not respond",
                        f"check the disk; until the disk recovers, changes to {self._kind.name} "
                        "are lost if the agent restarts",
                        self._kind.name,
                    )
                ]
            return [self._warning] if self._warning else []

    def _is_idle(self) -> bool:
        return self._pending is None and not self._is_busy

    def _run(self, file: StateFile[Record]) -> None:
        while True:
            with self._changed:
                timeout_s = None if self._failed is None else RETRY_S
                self._changed.wait_for(lambda: self._pending is not None, timeout_s)
                records = self._failed if self._pending is None else self._pending
                assert records is not None, "the wait ends for new records or for a retry"
                self._pending = None
                self._is_busy = True
            failed = None
            try:
                file.save(records)
                self._warning = None
            except StateError as error:
                failed = records
                self._report_error(error)
            with self._changed:
                was_hanging = self._is_hanging
                had_failed = self._failed is not None
                self._failed = failed
                self._is_busy = False
                self._is_hanging = was_hanging and self._pending is not None
                is_responding = was_hanging and not self._is_hanging
                self._changed.notify_all()
            if is_responding:
                self._log.write("info", "the disk responds again", [("directory", file.directory)])
            if had_failed and failed is None:
                self._log.write("info", "state saved on retry", [("file", self._kind.file_name)])

    def _report_error(self, error: StateError) -> None:
        is_new = error.notice != self._warning
        self._warning = error.notice
        if is_new:
            self._log.write("error", "state", [("why", error)])
