"""Styled lines, and the words for states, ages and counts.

Invariants: `fit` and `wrap` give only printable text, and nothing is read as markup.
"""

from __future__ import annotations

import re
import time
from enum import IntEnum
from functools import lru_cache
from typing import Final

from rich.cells import cell_len, chop_cells, set_cell_size

from supvisors.cli.show.console import BAD, BUSY, GOOD, QUIET
from supvisors.shared.plain_text import printable

#: A text with its style, as Rich spells styles.
Span = tuple[str, str]
Line = tuple[Span, ...]

BOLD: Final = "bold"
CHOSEN: Final = "reverse"
LAST_KNOWN: Final = "last known"
_FAILED: Final = ("✕", BAD)
_SHAPES: Final = {
    **dict.fromkeys(("RUNNING", "OPERATION"), ("●", GOOD)),
    **dict.fromkeys(("STOPPED", "EXITED", "SHUTDOWN"), ("■", QUIET)),
    **dict.fromkeys(("FATAL", "SILENT", "ISOLATED"), _FAILED),
    "UNKNOWN": ("?", BUSY),
}
_UNITS_S: Final = (("d", 86_400), ("h", 3_600), ("min", 60))
_NUMBER: Final = re.compile(r"[0-9]+")


def plain(text: str, style: str = "") -> Line:
    """Return a line of one style."""
    return ((text, style),)


def width_of(line: Line) -> int:
    """Return how many cells of a terminal a line takes."""
    return sum(cell_len(printable(text)) for text, _ in line)


@lru_cache(maxsize=1024)
def fit(line: Line, width: int) -> Line:
    """Return a harmless line of exactly this width; an ellipsis marks a cut."""
    if width <= 0:
        return ()
    is_cut = width_of(line) > width
    spans = []
    left = width - is_cut
    for raw, style in line:
        text = printable(raw)
        size = cell_len(text)
        spans.append((text if size <= left else set_cell_size(text, left), style))
        left -= min(size, left)
    return (*spans, ("…" if is_cut else " " * left, ""))


def ends(left: Line, right: Line, width: int) -> Line:
    """Return a line with one part at each end; the left one gives way."""
    return (*fit(left, width - width_of(right) - 1), (" ", ""), *right)


def cell(text: str, width: int, style: str = "") -> Span:
    """Return a cell with a space after it. A long name loses its middle, and keeps its number."""
    text = printable(text)
    room = width - 1
    if cell_len(text) > room:
        end = set_cell_size(text[::-1], room // 2)[::-1]
        text = f"{set_cell_size(text, room - room // 2 - 1)}…{end}"
    return set_cell_size(text, width), style


@lru_cache(maxsize=2048)
def wrap(text: str, width: int, style: str = "") -> tuple[Line, ...]:
    """Return a text in lines, broken at spaces where it has some."""
    lines = [""]
    width = max(2, width)
    for word in re.findall(r" *[^ ]+", printable(text)):
        if cell_len(lines[-1]) + cell_len(word) <= width:
            lines[-1] += word
        else:
            lines = [*filter(None, lines), *chop_cells(word.lstrip(), width)]
    return tuple(plain(line, style) for line in lines)


def state_span(state: IntEnum, is_expected: bool = True) -> Span:
    """Return a state as shape and word, so that it needs no colour."""
    shape, style = _SHAPES.get(state.name, ("◐", BUSY)) if is_expected else _FAILED
    return f"{shape} {state.name}", style


def age_text(age_s: float) -> str:
    """Return a length of time in one unit."""
    for unit, unit_s in _UNITS_S:
        if age_s >= 2 * unit_s:
            return f"{age_s // unit_s:.0f} {unit}"
    return f"{max(0, int(age_s))} s"


def time_text(date_ms: int) -> str:
    """Return the local time of a date; only the day, when it is more than a day ago."""
    is_old = time.time() - date_ms / 1000 > _UNITS_S[0][1]
    return time.strftime("%b %d" if is_old else "%H:%M:%S", time.localtime(date_ms // 1000))


def natural_key(name: str) -> tuple[str, str]:
    """Return the key by which p9 sorts before p10, and a group stays together."""
    return _NUMBER.sub(lambda digits: digits[0].zfill(20), name.casefold()).replace(":", "\0"), name
