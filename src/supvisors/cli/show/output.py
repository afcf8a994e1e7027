"""Standard output that cannot be written, or is not there; terminals that texts must not steer.

Invariants: output that cannot be written is told on standard error with its cause, and is a
failure; a reader that leaves is none (`until_reader_leaves`). Nothing but our own colours steers a
terminal.
"""

from __future__ import annotations

import io
import os
import sys
from typing import Any, Final

from supvisors.cli.errors import CommandError
from supvisors.shared.plain_text import printable_lines

_STDOUT: Final = 1
_STDERR: Final = 2


class _Output(io.FileIO):
    """Standard output, whose errors say that they are its own."""

    def write(self, data: Any, /) -> int:
        try:
            return super().write(data)
        except BrokenPipeError:
            raise
        except OSError as error:
            # what is still buffered would fail again when the interpreter ends
            os.dup2(os.open(os.devnull, os.O_WRONLY), _STDOUT)
            problem = f"cannot write to standard output ({error.strerror})"
            raise CommandError(problem, "free some disk space, or redirect it elsewhere") from error


class _Stream(io.TextIOWrapper):
    """A standard stream, which shows a terminal signs in the place of control characters."""

    def write(self, text: str, /) -> int:
        return super().write(printable_lines(text) if self.isatty() else text)

    @property
    def rich_proxied_file(self) -> _Coloured:
        """Where rich writes: it asks a stream for this name. `EventConsole` sees to its texts."""
        return _Coloured(self)


class _Coloured:
    """The same stream for texts that have been seen to, with colours around them."""

    def __init__(self, stream: _Stream) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        return io.TextIOWrapper.write(self._stream, text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


def prepare() -> None:
    """Let what goes wrong with the standard streams be told, and nothing steer a terminal.

    Raises:
        CommandError: standard output is closed; nothing was done yet.
    """
    is_closed = sys.stdout is None
    _fill_closed()
    if is_closed:
        raise CommandError("standard output is closed", "to discard the output, use '> /dev/null'")
    if isinstance(stderr := sys.stderr, io.TextIOWrapper):
        sys.stderr = _stream_like(stderr, io.FileIO(_STDERR, "w", closefd=False))
    if isinstance(stdout := sys.stdout, io.TextIOWrapper):
        sys.stdout = _stream_like(stdout, _Output(_STDOUT, "w", closefd=False))


def _stream_like(stream: io.TextIOWrapper, file: io.FileIO) -> _Stream:
    return _Stream(
        io.BufferedWriter(file),
        encoding=stream.encoding,
        errors="backslashreplace",  # a locale may lack a character
        # With PYTHONUNBUFFERED, Python sets `write_through` instead of `line_buffering`, and
        # that alone would leave the text in the `BufferedWriter`.
        line_buffering=stream.line_buffering or stream.write_through,
        write_through=stream.write_through,
    )


def _fill_closed() -> None:
    """Open the standard streams that are closed, so that nothing else gets their numbers."""
    while (descriptor := os.open(os.devnull, os.O_RDWR)) <= _STDERR:
        os.set_inheritable(descriptor, True)
    os.close(descriptor)
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        if getattr(sys, name) is None:
            mode = "w" if number else "r"
            setattr(sys, name, open(number, mode, encoding="utf-8", closefd=False))  # noqa: SIM115
