"""Wraps the standard streams to report write errors and to filter control characters.

A failed write to standard output becomes a `CommandError` that names the cause. A closed pipe is
not a failure; see `suppress_broken_pipe`. The only escape sequences that reach a terminal are those
that Rich adds for our styles.
"""

from __future__ import annotations

import io
import os
import sys
from typing import Any, Final

from supvisors.client.errors import CommandError
from supvisors.text.plain_text import printable_lines

_STDOUT: Final = 1
_STDERR: Final = 2


class _Output(io.FileIO):
    """Standard output. Write errors other than a closed pipe become a `CommandError`."""

    def write(self, data: Any, /) -> int:
        try:
            return super().write(data)
        except OSError as error:
            # Otherwise, flushing the buffered data would fail again when the interpreter exits.
            os.dup2(os.open(os.devnull, os.O_WRONLY), _STDOUT)
            if isinstance(error, BrokenPipeError):
                raise
            problem = f"cannot write to standard output ({error.strerror})"
            raise CommandError(problem, "free some disk space, or redirect it elsewhere") from error


class _FilteredStream(io.TextIOWrapper):
    """A standard stream that replaces control characters with visible symbols on a terminal."""

    def write(self, text: str, /) -> int:
        return super().write(printable_lines(text) if self.isatty() else text)

    @property
    def rich_proxied_file(self) -> _UnfilteredStream:
        """The stream for Rich, which looks up this attribute. `EventConsole` filters its text."""
        return _UnfilteredStream(self)


class _UnfilteredStream:
    """A view of a `_FilteredStream` that bypasses the filter, for already filtered, styled text."""

    def __init__(self, stream: _FilteredStream) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        return io.TextIOWrapper.write(self._stream, text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


def prepare() -> None:
    """Replace standard output and standard error with the wrappers. Call this first.

    Raises:
        CommandError: standard output is closed.
    """
    is_closed = sys.stdout is None
    _reopen_closed_streams()
    if is_closed:
        raise CommandError("standard output is closed", "to discard the output, use '> /dev/null'")
    if isinstance(stderr := sys.stderr, io.TextIOWrapper):
        sys.stderr = _stream_like(stderr, io.FileIO(_STDERR, "w", closefd=False))
    if isinstance(stdout := sys.stdout, io.TextIOWrapper):
        sys.stdout = _stream_like(stdout, _Output(_STDOUT, "w", closefd=False))


def _stream_like(stream: io.TextIOWrapper, file: io.FileIO) -> _FilteredStream:
    return _FilteredStream(
        io.BufferedWriter(file),
        encoding=stream.encoding,
        errors="backslashreplace",  # the locale may be unable to encode a character
        # With PYTHONUNBUFFERED, Python sets `write_through` instead of `line_buffering`, and
        # that alone would leave the text in the `BufferedWriter`.
        line_buffering=stream.line_buffering or stream.write_through,
        write_through=stream.write_through,
    )


def _reopen_closed_streams() -> None:
    """Open /dev/null for each closed standard stream, so that no other file gets its descriptor."""
    while (descriptor := os.open(os.devnull, os.O_RDWR)) <= _STDERR:
        os.set_inheritable(descriptor, True)
    os.close(descriptor)
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        if getattr(sys, name) is None:
            mode = "w" if number else "r"
            setattr(sys, name, open(number, mode, encoding="utf-8", closefd=False))  # noqa: SIM115
