"""The last lines of the output of one process, with notes on what happened to its log.

Invariants: memory is bounded, whatever a program writes; each cut is said.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from supvisors.cli.show.console import BUSY
from supvisors.cli.top.text import Span

LINES_MAX: Final = 1_000
LINE_LENGTH_MAX: Final = 1_000


class LogBuffer:
    """Takes text in pieces of any size."""

    def __init__(self) -> None:
        self._lines: deque[Span] = deque(maxlen=LINES_MAX)
        self._open = ""
        self._length = 0

    def lines(self) -> list[Span]:
        """Return all lines, with the one that has no end yet."""
        return [*self._lines, *(self._open_lines() if self._open else ())]

    def write(self, text: str) -> None:
        for number, part in enumerate(text.split("\n")):
            if number:
                self._end_line()
            self._open = (self._open + part)[:LINE_LENGTH_MAX]
            self._length += len(part)

    def note(self, text: str) -> None:
        if self._open:
            self._end_line()
        self._lines.append(note_span(text))

    def _open_lines(self) -> list[Span]:
        lines = [(self._open.removesuffix("\r").expandtabs(), "")]
        if cut := self._length - len(self._open):
            lines.append(note_span(f"line truncated, {cut:,} more characters"))
        return lines

    def _end_line(self) -> None:
        self._lines += self._open_lines()
        self._open = ""
        self._length = 0


def note_span(text: str) -> Span:
    """Return a line of ours among those of a program."""
    return f"— {text} —", BUSY
