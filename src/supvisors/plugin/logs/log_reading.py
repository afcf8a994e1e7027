"""Read the log of a program piece by piece, across rotations and truncations.

This runs inside supervisord, often as root, while the log directory may belong to the program's
user. A file name therefore proves nothing. `ProgramLog` observes Supervisor's log handler and
remembers each file that it writes by device and inode. It reads such a file as long as supervisord
has it open or nothing else has changed it. Any other file at the log's path, such as the log of an
earlier supervisord, is read only if no other user can have substituted a private file for it.

No descriptor is kept between calls, so readers cannot exhaust supervisord's descriptors or keep
deleted logs on the disk. If a file disappears before it was read, the reader gets a gap.
"""

from __future__ import annotations

import codecs
import errno
import os
import stat
import time
import weakref
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from itertools import zip_longest
from operator import attrgetter
from typing import IO, Final, NamedTuple

from supervisor.loggers import FileHandler

from supvisors.files.path_walk import open_walking
from supvisors.files.reading import UnreadableFileError

#: The number of rotated files that a slow reader can catch up on.
BACKUPS_MAX: Final = 100

_UNTRUSTED: Final = (
    "refusing to read the log, because another user may have replaced it with a link or a "
    "private file. Hint: remove any such link and restart the program, or let only supervisord's "
    "user write to the directories that contain the log"
)
_DELETED: Final = (
    f"{os.strerror(errno.ENOENT)}: the log was deleted. "
    "Hint: send SIGUSR2 to supervisord to recreate it"
)


class LogPiece(NamedTuple):
    """A piece of a log that ends on a whole character, and the position after it.

    Attributes:
        offset: in bytes.
        file_id: identifies the file that `offset` belongs to.
        more: the next piece is already available.
        gap: output between the requested position and this piece may be missing.
    """

    text: str
    offset: int
    file_id: int
    more: bool
    gap: bool


@dataclass(slots=True)
class _LogFile:
    """One file of a log, from its creation or truncation until the next truncation.

    Attributes:
        info: its status when it was last observed.
        is_verified: supervisord wrote it, and was not led to it by another user's link.
        name: its last known path, '' if unknown.
        start: the offset in bytes before which nothing is read.
    """

    id: int
    info: os.stat_result
    is_verified: bool = False
    is_truncated: bool = False
    name: str = ""
    start: int = 0

    def is_unchanged(self, info: os.stat_result) -> bool:
        # Size and time also distinguish a new file that has inherited the inode number.
        fields = attrgetter("st_dev", "st_ino", "st_size", "st_mtime_ns")
        return fields(self.info) == fields(info)


class ProgramLog:
    """Tracks and reads the current and rotated log files of a process's stdout or stderr.

    Args:
        path: the configured log file.
        uid: the program's user, None for supervisord's own.
    """

    def __init__(self, path: str, uid: int | None = None) -> None:
        self.path = path
        self._uid = uid
        self._files: deque[_LogFile] = deque(maxlen=BACKUPS_MAX + 1)
        # Supervisor never closes a handler: it relies on the reference count, which must reach 0.
        self._handler: Callable[[], FileHandler | None] = lambda: None
        self._stream: Callable[[], IO[bytes] | None] = lambda: None

    def watch(self, handler: FileHandler, guard: Callable[..., Callable[[], object]]) -> None:
        """Observe a handler that has just opened the log.

        Args:
            guard: wraps a function so that it never raises, like `Guard.wrap`.
        """
        if handler is self._handler():
            return
        self._handler = weakref.ref(handler)
        _hook(handler, "emit", before=guard(self._before_write, None))
        # `flush` completes each write, and precedes the rollover that the write may cause.
        _hook(handler, "flush", after=guard(self._observe, None))
        _hook(handler, "reopen", before=guard(self._locate, None), after=guard(self._observe, None))
        self._observe()

    def end(self) -> tuple[int, int]:
        """Return the offset in bytes and the file id of the log's end; zeros if there is no log."""
        with suppress(OSError):
            self._refresh()
        return self.observed_end()

    def observed_end(self) -> tuple[int, int]:
        """Return the result of `end` as of the last observation, without a system call."""
        return (self._files[-1].info.st_size, self._files[-1].id) if self._files else (0, 0)

    def read(self, length: int, offset: int, file_id: int) -> LogPiece:
        """Return at most `length` bytes of the log, as text.

        Args:
            offset: in bytes; a negative offset counts from the end.
            file_id: from the previous piece, or 0 for the current file.

        Raises:
            OSError: the log is missing, is not a regular file, or may have been substituted.
        """
        failure: OSError = FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT))
        try:
            self._refresh()
        except OSError as error:
            failure = error  # a file that was rotated away may still be readable

        files = list(self._files)
        ids = [file.id for file in files]
        gap = file_id != 0 and file_id not in ids
        pending = files[ids.index(file_id) :] if file_id in ids else files[-1:]
        rotated = _rotated_names(self.path) if files and not self._is_open(pending[0]) else {}

        for file, newer in zip_longest(pending, pending[1:]):
            try:
                stream, size = self._open(file, rotated)
            except OSError as error:
                failure = error if self._is_open(file) else failure
                gap = True
                continue

            with stream:
                gap = gap or offset > size
                first = 0 if gap else _from_start(offset, size)
                gap = gap or (file_id != 0 and 0 < first < file.start)
                first = max(first, file.start)
                data = os.pread(stream.fileno(), max(0, min(length, size - first)), first)

            end = first + len(data)
            if newer is not None and end >= size:
                return LogPiece(data.decode(errors="replace"), 0, newer.id, more=True, gap=gap)

            decoder = codecs.getincrementaldecoder("utf-8")("replace")
            text = decoder.decode(data)
            unfinished, _ = decoder.getstate()
            return LogPiece(text, end - len(unfinished), file.id, end < size, gap)
        raise failure

    # --- observing supervisord ---------------------------------------------------------------

    def _open_stream(self) -> IO[bytes] | None:
        """Return the stream that supervisord has open for this log, or None."""
        stream = getattr(self._handler(), "stream", None)
        return None if stream is None or stream.closed else stream

    def _is_open(self, file: _LogFile) -> bool:
        stream = self._open_stream()
        return stream is not None and stream is self._stream() and file is self._files[-1]

    def _observe(self) -> _LogFile | None:
        """Record and return the regular file that supervisord has open, if there is one."""
        stream = self._open_stream()
        if stream is None or not stat.S_ISREG((info := os.fstat(stream.fileno())).st_mode):
            return None
        is_new = stream is not self._stream()
        last = self._files[-1] if self._files else None
        is_verified = last and last.is_verified and (not is_new or last.is_unchanged(info))
        file = self._record(info)
        file.is_verified = bool(is_verified)
        if is_new:
            self._stream = weakref.ref(stream)
            self._verify(file)
        return file

    def _before_write(self) -> None:
        # A truncation must be noticed now, because later output could hide it.
        file = self._observe()
        stream = self._open_stream()
        if file is not None and stream is not None and not file.info.st_size:
            # After its own rollover Supervisor does not append, so a truncation leaves zeros.
            file.start = 0 if "a" in stream.mode else stream.tell()

    def _locate(self) -> _LogFile | None:
        """Return the log file that supervisord has open, or None, and update its recorded name.

        logrotate may have renamed the file.
        """
        if (file := self._observe()) is not None:
            with suppress(OSError):
                file.name = os.readlink(self._descriptor_path())
        return file

    def _descriptor_path(self) -> str:
        stream = self._open_stream()
        assert stream is not None, "the caller has found the log open"
        return f"/proc/self/fd/{stream.fileno()}"

    def _verify(self, file: _LogFile) -> None:
        """Mark the file as verified, unless a link has led supervisord to a private file.

        supervisord follows any link when it opens a log, including one made by another user.
        """
        if file.is_verified:
            return
        try:
            stream, facts = open_walking(self.path, self._uid)
        except OSError:
            return
        with stream:
            is_same = os.path.samestat(file.info, os.fstat(stream.fileno()))
        file.is_verified = is_same and not (facts.is_private and facts.is_redirected)
        if facts.is_private:  # another user may have renamed a private file to this name
            file.start = file.info.st_size

    def _record(self, info: os.stat_result) -> _LogFile:
        """Return the `_LogFile` for this status, adding an entry for a new or truncated file."""
        last = self._files[-1] if self._files else None
        if last and os.path.samestat(last.info, info) and info.st_size >= last.info.st_size:
            last.info = info
            return last
        # The inode number is the preferred id because it remains valid when supervisord restarts.
        file_id = info.st_ino
        for file in self._files:
            if file.info.st_ino == info.st_ino:
                file.is_truncated |= file.info.st_dev == info.st_dev
                file_id = time.time_ns()
        self._files.append(_LogFile(file_id, info))
        return self._files[-1]

    # --- reading -----------------------------------------------------------------------------

    def _refresh(self) -> None:
        """Record the current file: the one that supervisord has open, else the one at the path."""
        if (file := self._locate()) is not None:
            self._verify(file)  # the first attempt may have failed for a temporary reason
        elif self._open_stream() is not None:
            raise UnreadableFileError(errno.EINVAL, "not a regular file", self.path)
        else:
            stream, info = self._open_name(self.path, self._files[-1] if self._files else None)
            stream.close()
            if not (self._files and self._files[-1].is_unchanged(info)):
                self._record(info).is_verified = False

    def _open(self, file: _LogFile, rotated: dict[int, str]) -> tuple[IO[bytes], int]:
        """Open a recorded file wherever it is now; return it with its size in bytes."""
        is_open = self._is_open(file)
        if is_open and not file.is_verified:
            raise UnreadableFileError(errno.EPERM, _UNTRUSTED, self.path)
        if is_open and not file.info.st_nlink:
            raise FileNotFoundError(errno.ENOENT, _DELETED, self.path)
        if is_open and file.name:
            return open(self._descriptor_path(), "rb", buffering=0), file.info.st_size

        if file.is_truncated:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), self.path)

        # An unverified file has the name to which a link has led, without that link.
        names = self.path, rotated.get(file.info.st_ino), file.is_verified and file.name
        for name in filter(None, names):
            with suppress(OSError):
                stream, info = self._open_name(str(name), file)
                if os.path.samestat(info, file.info) and info.st_size >= file.info.st_size:
                    return stream, info.st_size
                stream.close()
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), self.path)

    def _open_name(self, name: str, known: _LogFile | None) -> tuple[IO[bytes], os.stat_result]:
        """Open a log file by name, and return the stream and its status.

        Args:
            known: the file that was recorded under this name, if any.

        Raises:
            UnreadableFileError: another user may have substituted a different file.
        """
        stream, facts = open_walking(name, self._uid)
        info = os.fstat(stream.fileno())
        is_known = known is not None and known.is_verified and known.is_unchanged(info)
        is_secret = facts.is_private and info.st_size > 0
        if not is_known and facts.is_exposed and (facts.is_redirected or is_secret):
            stream.close()
            raise UnreadableFileError(errno.EPERM, _UNTRUSTED, name)
        return stream, info


def _from_start(offset: int, size: int) -> int:
    """Convert a negative offset, which counts from the end of a file."""
    return offset + size if offset < 0 else offset


def _rotated_names(path: str) -> dict[int, str]:
    """Return the numbered backups of a log by inode number."""
    names = {}
    for age in range(1, BACKUPS_MAX + 1):
        try:
            names[os.lstat(f"{path}.{age}").st_ino] = f"{path}.{age}"
        except OSError:
            break
    return names


def _hook(
    handler: FileHandler,
    name: str,
    before: Callable[[], object] = lambda: None,
    after: Callable[[], object] = lambda: None,
) -> None:
    """Call `before` and `after` around the handler's method `name`, without a reference cycle."""
    method = getattr(type(handler), name)
    reference = weakref.ref(handler)

    def hooked(*arguments: object) -> None:
        before()
        method(reference(), *arguments)
        after()

    setattr(handler, name, hooked)
