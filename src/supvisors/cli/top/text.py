"""Styled lines of text, and the formatting of states, ages and times.

`fit` and `wrap` return only printable characters. Text is never interpreted as Rich markup.
"""

from __future__ import annotations

import re
import time
from enum import IntEnum
from functools import lru_cache
from typing import Final

from rich.cells import cell_len, chop_cells, set_cell_size

from supvisors.cli.show.console import BAD, BUSY, GOOD, QUIET
from supvisors.domain.notice import format_duration
from supvisors.text.plain_text import printable

#: A text and its Rich style.
Span = tuple[str, str]
Line = tuple[Span, ...]

BOLD: Final = "bold"
SELECTED: Final = "reverse"
LAST_KNOWN: Final = "last known"
_FAILED: Final = ("✕", BAD)
_SYMBOLS: Final = {
    **dict.fromkeys(("RUNNING", "OPERATION"), ("●", GOOD)),
    **dict.fromkeys(("STOPPED", "EXITED", "SHUTDOWN"), ("■", QUIET)),
    **dict.fromkeys(("FATAL", "SILENT", "ISOLATED"), _FAILED),
    "UNKNOWN": ("?", BUSY),
}
_LEVELS: Final = {
    "Healthy": ("●", GOOD),
    "Progressing": ("◐", BUSY),
    "Degraded": ("▲", BUSY),
    "Down": _FAILED,
}
_DAY_S: Final = 86_400
_NUMBER: Final = re.compile(r"[0-9]+")


def plain(text: str, style: str = "") -> Line:
    """Return a line with a single style."""
    return ((text, style),)


def width_of(line: Line) -> int:
    """Return the width of a line in terminal cells."""
    return sum(cell_len(printable(text)) for text, _ in line)


@lru_cache(maxsize=1024)
def fit(line: Line, width: int) -> Line:
    """Pad or truncate a line to `width` and make it printable. An ellipsis marks truncation."""
    if width <= 0:
        return ()
    is_truncated = width_of(line) > width
    spans = []
    left = width - is_truncated
    for raw, style in line:
        text = printable(raw)
        size = cell_len(text)
        spans.append((text if size <= left else set_cell_size(text, left), style))
        left -= min(size, left)
    return (*spans, ("…" if is_truncated else " " * left, ""))


def justify(left: Line, right: Line, width: int) -> Line:
    """Join a left-aligned and a right-aligned part, truncating the left one if necessary."""
    return (*fit(left, width - width_of(right) - 1), (" ", ""), *right)


def cell(text: str, width: int, style: str = "") -> Span:
    """Return a table cell with a trailing space.

    Long text is shortened in the middle, because names often differ only in a number at the end.
    """
    text = printable(text)
    text_width = width - 1
    if cell_len(text) > text_width:
        end = set_cell_size(text[::-1], text_width // 2)[::-1]
        text = f"{set_cell_size(text, text_width - text_width // 2 - 1)}…{end}"
    return set_cell_size(text, width), style


@lru_cache(maxsize=2048)
def wrap(text: str, width: int, style: str = "") -> tuple[Line, ...]:
    """Wrap a text into lines, breaking at spaces where possible."""
    lines = [""]
    width = max(2, width)
    for word in re.findall(r" *[^ ]+", printable(text)):
        if cell_len(lines[-1]) + cell_len(word) <= width:
            lines[-1] += word
        else:
            lines = [*filter(None, lines), *chop_cells(word.lstrip(), width)]
    return tuple(plain(line, style) for line in lines)


def state_span(state: IntEnum, is_expected: bool = True) -> Span:
    """Format a state as a symbol and a name, so that it is readable without colour."""
    symbol, style = _SYMBOLS.get(state.name, ("◐", BUSY)) if is_expected else _FAILED
    return f"{symbol} {state.name}", style


def level_span(level: str) -> Span:
    """Format a health status, such as Degraded, as a symbol and a name."""
    symbol, style = _LEVELS.get(level, ("?", BUSY))
    return f"{symbol} {level}", style


def size_text(size_bytes: float) -> str:
    """Format a size in at most 6 cells, with the decimal units of `supvisors stats`."""
    for unit in ("kB", "MB", "GB"):
        size_bytes /= 1000
        if round(size_bytes) < 1000:
            return f"{size_bytes:.{1 if round(size_bytes, 1) < 10 else 0}f} {unit}"
    return f"{size_bytes / 1000:.1f} TB"


def age_text(age_s: float) -> str:
    """Format an age for a narrow column, such as `5 min` or `3 d`."""
    return format_duration(age_s, rounds_down=True).replace("days", "d")


def time_text(date_ms: int) -> str:
    """Format POSIX milliseconds as the local time, or as the date if over a day has passed."""
    is_old = time.time() - date_ms / 1000 > _DAY_S
    return time.strftime("%b %d" if is_old else "%H:%M:%S", time.localtime(date_ms // 1000))


def natural_key(name: str) -> tuple[str, str]:
    """Return a sort key that puts p9 before p10 and keeps the processes of a group together."""
    return _NUMBER.sub(lambda digits: digits[0].zfill(20), name.casefold()).replace(":", "\0"), name
