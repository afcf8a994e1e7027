"""The agent's structured log, with one line for each entry.

A line looks like `2026-01-31T12:00:00.123Z info address state changed address=alpha to=RUNNING`. It
has the time in UTC, the level, a fixed message, and `name=value` pairs. A value with spaces, quotes
or `=` is quoted as a JSON string. Non-printable characters are escaped, so an entry never spans
several lines.
"""

from __future__ import annotations

import errno
import logging
import logging.handlers
import os
import sys
import time
from collections.abc import Callable, Iterable
from contextlib import nullcontext, suppress
from functools import partial
from io import TextIOWrapper
from typing import Final

from supvisors.daemon.disk_worker import DiskWorker
from supvisors.domain.notice import Notice
from supvisors.text.plain_text import json_text, printable

LEVELS = {
    "critical": logging.CRITICAL,
    "error": logging.ERROR,
    "warn": logging.WARNING,
    "info": logging.INFO,
    "debug": logging.DEBUG,
}
_NAMES = {number: name for name, number in LEVELS.items()}

#: The permissions of a new log file.
_MODE: Final = 0o640
#: The errors caused by a full or faulty disk, or by a change of the agent's user. Any other failure
#: to open the log is a configuration error.
_RETRIED_ERRORS: Final = (errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EIO, errno.EACCES)

Facts = Iterable[tuple[str, object]]


class Log:
    """Writes log lines to standard output and, after `to_file`, also to a file."""

    def __init__(self) -> None:
        self._level = logging.NOTSET
        self._stdout = _formatted(logging.StreamHandler(sys.stdout))
        self._file: _RotatingFileHandler | None = None
        self._workers: dict[logging.Handler, DiskWorker] = {}

    def use_threads(self) -> None:
        """Write in threads from now on, because the disk or the reader of stdout may hang."""
        self._workers = {each: DiskWorker("log") for each in (self._stdout, self._file) if each}

    def _run(self, handler: logging.Handler, operation: Callable[[], object]) -> None:
        if handler in self._workers:
            self._workers[handler].run(operation)
        else:
            operation()

    def to_file(self, path: str, max_bytes: int, backups: int) -> None:
        """Also write to `path`, rotating through `backups` + 1 files of at most `max_bytes` each.

        If `max_bytes` is 0, the file is never rotated.

        Raises:
            OSError: the file cannot be opened for writing. A full, read-only or failing disk is not
                an error here, nor is a missing permission; see `warnings`.
        """
        self._file = _RotatingFileHandler(path, max_bytes, backups)
        _formatted(self._file)

    def reopen(self) -> None:
        """Reopen the log file, if there is one, after a tool such as logrotate has renamed it.

        If that fails, the error is logged and the previous file remains in use.
        """
        if self._file is not None:
            self._run(self._file, partial(self._reopen, self._file))

    def _reopen(self, file: _RotatingFileHandler) -> None:
        path = file.baseFilename
        try:
            file.reopen()
        except OSError as error:
            fix = (
                f"let user {os.geteuid()} write to the log file (logrotate: 'create'), then send "
                "SIGUSR2"
            )
            facts = ("file", path), ("why", error.strerror), ("fix", fix)
            self.write("error", "cannot reopen the log file, keeping the previous one", facts)
        else:
            self.write("info", "log file reopened", [("file", path)])

    def retry(self) -> None:
        """Try to write to the file again after a failure, even if there is no new line."""
        if self._file is not None and self._file.error is not None:
            self._run(self._file, self._file.recover)

    def warnings(self) -> list[Notice]:
        """Return why the file cannot be written, if that is so."""
        if self._file is None or (error := self._file.error) is None:
            return []
        return [
            Notice(
                "log_not_written",
                f"the log file {self._file.baseFilename} cannot be written ({error.strerror})",
                "free some disk space, or make the file writable; the agent keeps retrying",
            )
        ]

    def set_level(self, level: str) -> None:
        """Write lines of `level` (a key of `LEVELS`) and above."""
        self._level = LEVELS[level]

    def write(self, level: str, reason: str, facts: Facts = ()) -> None:
        """Write one line."""
        number = LEVELS[level]
        if number >= self._level:
            record = logging.makeLogRecord({"levelno": number, "msg": line(reason, facts)})
            for handler in filter(None, (self._stdout, self._file)):
                self._run(handler, partial(handler.handle, record))

    def close(self) -> None:
        """Close the log file."""
        if self._file is not None:
            self._run(self._file, self._file.close)

    def exception(self, reason: str, facts: Facts = ()) -> None:
        """Write one line with the traceback of the exception being handled, on one line."""
        _, error, _ = sys.exc_info()
        trace = logging.Formatter().formatException(sys.exc_info())
        self.write("critical", reason, [*facts, ("error", repr(error)), ("traceback", trace)])


def line(reason: str, facts: Facts) -> str:
    """Format a log message and its facts as one line: `reason name=value …`.

    Facts whose value is None or '' are left out.
    """
    pairs = (f"{name}={_value(value)}" for name, value in facts if value not in (None, ""))
    return " ".join([printable(reason), *pairs])


def _value(value: object) -> str:
    text = str(value)
    is_plain = text and text.isprintable() and not any(c in text for c in ' "=')
    return text if is_plain else json_text(text)


class _Formatter(logging.Formatter):
    converter = staticmethod(time.gmtime)

    def format(self, record: logging.LogRecord) -> str:
        stamp = self.formatTime(record, "%Y-%m-%dT%H:%M:%S")
        level = _NAMES[record.levelno]
        return f"{stamp}.{int(record.msecs):03d}Z {level} {record.getMessage()}"


class _RotatingFileHandler(logging.handlers.RotatingFileHandler):
    """A log file that counts the lines that it cannot write, and logs the count afterwards."""

    def __init__(self, path: str, max_bytes: int, backups: int) -> None:
        super().__init__(
            path, maxBytes=max_bytes, backupCount=backups, encoding="utf-8", delay=True
        )
        self.error: OSError | None = None
        self._lost_count = 0
        try:
            self.stream = self._open()
        except OSError as error:
            if error.errno not in _RETRIED_ERRORS:
                raise
            self.error = error

    def emit(self, record: logging.LogRecord) -> None:
        self.recover()
        if self.error is None:
            super().emit(record)
        if self.error is not None:
            self._lost_count += 1

    def recover(self) -> None:
        """After a failure, try to write a line with the number of lost lines."""
        assert self.lock is not None
        with self.lock:
            if self.error is None:
                return
            facts = [("lost_lines", self._lost_count), ("why", self.error.strerror)]
            text = line("the log file can be written again", facts)
            record = logging.makeLogRecord({"levelno": logging.WARNING, "msg": text})
            try:
                if self.stream is None:
                    self.stream = self._open()
                self.stream.write(f"\n{self.format(record)}\n")  # the last line may be incomplete
                self.stream.flush()
            except OSError:
                self.handleError(record)
            else:
                self.error = None
                self._lost_count = 0

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802
        error = sys.exception()
        if not isinstance(error, OSError):
            super().handleError(record)
            return
        self.error = error
        if self.stream is not None:
            with suppress(OSError):  # closing discards the text that is still buffered
                self.stream.close()
        self.stream = None  # the base class reopens the file then

    def doRollover(self) -> None:  # noqa: N802
        if self.backupCount == 0 and self.stream is not None:
            # Without backups, truncate the file, as Supervisor does.
            os.ftruncate(self.stream.fileno(), 0)
        super().doRollover()

    def reopen(self) -> None:
        stream = self._open()
        with self.lock or nullcontext():
            previous = self.stream
            self.stream = stream
        if previous is not None:
            with suppress(OSError):  # its buffer cannot be written to a full disk
                previous.close()

    def _open(self) -> TextIOWrapper:
        return open(_opened(self.baseFilename), "a", encoding=self.encoding)


def _opened(path: str) -> int:
    """Open a log file for appending, and return the descriptor. A new file gets mode 0640.

    Raises:
        OSError: the file cannot be opened, is a pipe without a reader, or is another user's link.
    """
    flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC
    try:
        descriptor = os.open(path, flags | os.O_EXCL, _MODE)
        os.fchmod(descriptor, _MODE)  # whatever the umask is
    except FileExistsError:
        if os.lstat(path).st_uid not in (0, os.geteuid()):
            flags |= os.O_NOFOLLOW
        descriptor = os.open(path, flags, _MODE)
    os.set_blocking(descriptor, True)
    return descriptor


def _formatted(handler: logging.Handler) -> logging.Handler:
    handler.setFormatter(_Formatter())
    return handler
