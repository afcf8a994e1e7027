"""The registers of a running agent, kept as well as the disk allows.

Invariants: a disk that works has the registers before `save` returns. One that hangs holds up the
loop once, for `PATIENCE_S`. Heartbeats must not wait for it, or the peers would take the host for
lost. A failed write is retried until the disk has the registers that were saved last.
"""

from __future__ import annotations

import threading
from typing import Final, Generic

from supvisors.storage.record_file import RecordKind, Register, StateError, StateFile
from supvisors.system.log import Log

#: How long a save waits for the disk; a good one takes some ms.
PATIENCE_S: Final = 0.5
#: The time from a failed write to the next attempt.
RETRY_S: Final = 1.0


class RegisterSaver(Generic[Register]):
    """The registers of one kind.

    Without `state_dir`, or when the disk refuses or hangs, they are in force all the same, and do
    not outlive a restart; `warnings` says so.

    Args:
        state_dir: the option, None without one.

    Attributes:
        save_count: how often `save` was called.
    """

    def __init__(self, state_dir: str | None, kind: RecordKind[Register], log: Log) -> None:
        self._file: StateFile[Register] | None = (
            StateFile(state_dir, kind) if state_dir is not None else None
        )
        self._kind: RecordKind[Register] = kind
        self._log = log
        self._trouble = ""
        self._changed = threading.Condition()
        self._wanted: tuple[Register, ...] | None = None
        #: the registers of the last write, if that write failed
        self._failed: tuple[Register, ...] | None = None
        self.save_count = 0
        self._is_busy = False
        self._is_hanging = False
        self._has_thread = False

    def load(self) -> tuple[Register, ...]:
        """Return what was saved, nothing when that cannot be had."""
        try:
            return self._file.load() if self._file is not None else ()
        except StateError as error:
            self._refused(error)
            return ()

    def set_aside(self, suffix: str) -> None:
        """Append a suffix to the file's name, so that it is not loaded again."""
        try:
            if self._file is not None:
                self._file.set_aside(suffix)
        except StateError as error:
            self._refused(error)

    def save(self, registers: tuple[Register, ...], *, waits: bool = True) -> None:
        """Save them if it is possible; if it takes long, some time later.

        Args:
            waits: False returns at once, without giving the disk any time.
        """
        if self._file is None:
            return
        if not self._has_thread:
            self._has_thread = True
            name = f"kept-{self._kind.name}"
            threading.Thread(target=self._run, args=(self._file,), name=name, daemon=True).start()
        with self._changed:
            self.save_count += 1
            self._wanted = registers
            self._changed.notify_all()
            if not waits or self._is_hanging:
                return
            if not self._changed.wait_for(self._is_idle, PATIENCE_S):
                self._is_hanging = True
                words = (
                    f"changes to {self._kind.file_name} are applied, but the disk has not "
                    "finished saving them"
                )
                self._log.write("error", words, [("directory", self._file.directory)])

    @property
    def is_writing(self) -> bool:
        """Whether the first attempt to write the latest registers has not finished yet."""
        with self._changed:
            return self._is_hanging

    @property
    def is_saved(self) -> bool:
        """Whether the latest registers are on disk."""
        with self._changed:
            return self._is_idle() and self._failed is None

    def close(self) -> None:
        """Retry a failed write once more, because space may have been freed just now."""
        with self._changed:
            if self._failed is not None and self._is_idle():
                self._wanted = self._failed
                self._changed.notify_all()
            self._changed.wait_for(self._is_idle, PATIENCE_S)
            is_saved = self.is_saved
        if not is_saved:
            facts = [("file", self._kind.file_name)]
            self._log.write("error", "the agent is exiting with changes that are not saved", facts)

    def warnings(self) -> list[str]:
        """Return what an operator should look at."""
        with self._changed:
            if self._is_hanging and self._file is not None:
                return [
                    f"The disk of {self._file.directory} does not respond. Hint: check the disk; "
                    f"until the disk recovers, changes to {self._kind.name} are lost if the agent "
                    "restarts."
                ]
            return [self._trouble] if self._trouble else []

    def _is_idle(self) -> bool:
        return self._wanted is None and not self._is_busy

    def _run(self, file: StateFile[Register]) -> None:
        while True:
            with self._changed:
                timeout_s = None if self._failed is None else RETRY_S
                self._changed.wait_for(lambda: self._wanted is not None, timeout_s)
                registers = self._failed if self._wanted is None else self._wanted
                assert registers is not None, "the wait ends for new registers or for a retry"
                self._wanted = None
                self._is_busy = True
            failed = None
            try:
                file.save(registers)
                self._trouble = ""
            except StateError as error:
                failed = registers
                self._refused(error)
            with self._changed:
                was_hanging = self._is_hanging
                had_failed = self._failed is not None
                self._failed = failed
                self._is_busy = False
                self._is_hanging = was_hanging and self._wanted is not None
                is_responding = was_hanging and not self._is_hanging
                self._changed.notify_all()
            if is_responding:
                self._log.write("info", "the disk responds again", [("directory", file.directory)])
            if had_failed and failed is None:
                self._log.write("info", "state saved on retry", [("file", self._kind.file_name)])

    def _refused(self, error: StateError) -> None:
        is_new = str(error) != self._trouble
        self._trouble = str(error)
        if is_new:
            self._log.write("error", "state", [("why", error)])
