"""Runs file operations in a thread, so that a disk that hangs does not stop the event loop."""

from __future__ import annotations

import queue
import threading
import time
import traceback
from collections.abc import Callable
from functools import partial
from typing import Final

#: How long a caller waits. A write to the page cache normally takes microseconds.
PATIENCE_S: Final = 0.2
#: Further operations are dropped, which limits the memory that a hanging disk can cost.
BACKLOG_MAX: Final = 10_000
#: For this long after the start of a hang, all other waits are shortened by this factor.
HANG_ONSET_S: Final = 10.0
HANG_FACTOR: Final = 1 / 25


class _DiskWaits:
    """Keeps the timeouts of all files on a hanging disk from adding up to a missed heartbeat.

    The other waits are not skipped, because their files may be on a healthy disk.
    """

    def __init__(self) -> None:
        self._onset_ends_s = 0.0
        self._is_hanging: Callable[[], bool] = lambda: False

    def wait(
        self, wait: Callable[[float], bool], timeout_s: float, is_hanging: Callable[[], bool]
    ) -> bool:
        """Return the result of `wait`. After a timeout, `is_hanging` shows if the hang lasts."""
        if time.monotonic() < self._onset_ends_s and self._is_hanging():
            return wait(timeout_s * HANG_FACTOR)
        if not (is_done := wait(timeout_s)):
            self._onset_ends_s = time.monotonic() + HANG_ONSET_S
            self._is_hanging = is_hanging
        return is_done


wait_for_disk: Final = _DiskWaits().wait


class DiskWorker:
    """Runs operations in order. Its thread starts at once, before a task limit can prevent that.

    With a healthy disk, an operation is complete when `run` returns, so its data survives a kill of
    the process. After one timeout, no caller waits until the backlog has been written.

    Attributes:
        is_behind: an operation has timed out, and the thread has not caught up since.
    """

    def __init__(self, name: str) -> None:
        self._queue: queue.SimpleQueue[Callable[[], object] | None] = queue.SimpleQueue()
        self.is_behind = False
        self._thread = threading.Thread(target=self._work, name=name, daemon=True)
        self._thread.start()

    def run(self, operation: Callable[[], object]) -> None:
        """Run an operation, which must handle its own errors."""
        if self._queue.qsize() < BACKLOG_MAX:
            self._queue.put(operation)
        if not self.is_behind and threading.current_thread() is not self._thread:
            done = threading.Lock()
            done.acquire()
            self._queue.put(done.release)
            if not wait_for_disk(partial(done.acquire, True), PATIENCE_S, done.locked):
                self.is_behind = True
                self._queue.put(lambda: None)  # in case the thread has caught up just now

    def refresh(self, operation: Callable[[], object]) -> None:
        """Run a periodic operation, or skip it while the disk hangs."""
        if not self.is_behind:
            self.run(operation)

    def close(self) -> None:
        """End the thread after the pending operations."""
        self._queue.put(None)

    def _work(self) -> None:
        while operation := self._queue.get():
            try:
                operation()
            except Exception:  # noqa: BLE001 - the later operations must still run
                traceback.print_exc()
            if self._queue.empty():
                self.is_behind = False
