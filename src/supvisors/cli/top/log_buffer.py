"""Holds the latest output lines of a process, with notes about gaps and log rotation.

The number and the length of the lines are limited, so memory use is bounded. A truncated line is
followed by a note.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from supvisors.cli.show.console import BUSY
from supvisors.cli.top.text import Span

LINES_MAX: Final = 1_000
LINE_LENGTH_MAX: Final = 1_000


class LogBuffer:
    """Splits text, which arrives in chunks of any size, into lines."""

    def __init__(self) -> None:
        self._lines: deque[Span] = deque(maxlen=LINES_MAX)
        self._partial = ""
        self._length = 0

    def lines(self) -> list[Span]:
        """Return all lines, including an unfinished last line."""
        return [*self._lines, *(self._partial_lines() if self._partial else ())]

    def write(self, text: str) -> None:
        for number, part in enumerate(text.split("\n")):
            if number:
                self._end_line()
            self._partial = (self._partial + part)[:LINE_LENGTH_MAX]
            self._length += len(part)

    def note(self, text: str) -> None:
        if self._partial:
            self._end_line()
        self._lines.append(note_span(text))

    def _partial_lines(self) -> list[Span]:
        lines = [(self._partial.removesuffix("\r").expandtabs(), "")]
        if dropped_count := self._length - len(self._partial):
            lines.append(note_span(f"line truncated, {dropped_count:,} more characters"))
        return lines

    def _end_line(self) -> None:
        self._lines += self._partial_lines()
        self._partial = ""
        self._length = 0


def note_span(text: str) -> Span:
    """Format a note so that it stands out from the program's own output."""
    return f"— {text} —", BUSY
