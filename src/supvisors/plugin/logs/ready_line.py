"""Watches the output of a process for the text of its `log` check.

The output is searched as it arrives, so the check needs neither a log file nor room on its disk.
"""

from __future__ import annotations

import codecs
from collections.abc import Callable

from supervisor import loggers
from supervisor.dispatchers import POutputDispatcher
from supervisor.process import Subprocess

from supvisors.plugin.guard import Guard
from supvisors.text.output_search import TextSearch


class ReadyLine:
    """The search for one text in the output of one process.

    Args:
        on_found: called once, when the process has written the text.
    """

    def __init__(self, guard: Guard, text: str, on_found: Callable[[], None]) -> None:
        self.text = text
        self.is_found = False
        self._guard = guard
        self._on_found = on_found
        self._is_watching = False

    def watch(self, process: Subprocess) -> None:
        """Begin to search the output of a process that has just been spawned."""
        if self._is_watching:
            return
        self._is_watching = True

        for dispatcher in process.dispatchers.values():
            if isinstance(dispatcher, POutputDispatcher):
                if dispatcher.normallog is None:  # its log file is NONE
                    dispatcher.childlog = dispatcher.normallog = loggers.getLogger()
                dispatcher.normallog.handlers.insert(0, self._handler())

    def _handler(self) -> loggers.Handler:
        search = TextSearch(self.text)
        decoder = codecs.getincrementaldecoder("utf-8")("replace")

        def receive(output: bytes) -> None:
            if not self.is_found and search.finds(decoder.decode(output)):
                self.is_found = True
                self._on_found()

        return _Receiver(self._guard.wrap(receive, None))


class _Receiver(loggers.Handler):
    """A handler for Supervisor's logger that stores nothing."""

    def __init__(self, receive: Callable[[bytes], None]) -> None:
        super().__init__()
        self._receive = receive

    def emit(self, record: loggers.LogRecord) -> None:
        self._receive(record.msg)

    def reopen(self) -> None:
        """Supervisor calls this to rotate the logs."""

    def remove(self) -> None:
        """Supervisor calls this to clear the logs."""

    def close(self) -> None:
        """There is no stream to close."""
