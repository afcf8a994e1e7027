"""Prints tables, and formats the states and dates in them.

Cells are never truncated, and they are wrapped only on a terminal. Every plain string cell passes
through `printable`, so a name cannot inject escape sequences.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

from rich.console import Console, RenderableType
from rich.segment import Segment, Segments
from rich.text import Text

from supvisors.cli.show.console import BAD, BUSY, QUIET, STYLES, EventConsole
from supvisors.text.plain_text import printable

if TYPE_CHECKING:
    from supvisors.api.results import CopyBody, StateBody

#: The width used if the output is not a terminal, so that nothing is wrapped.
UNBOUNDED_WIDTH: Final = 10_000
MS_PER_S: Final = 1000
#: The number of spaces between two columns.
_GAP: Final = 2
#: The titles of the numeric columns, which are right-aligned.
_RIGHT_ALIGNED: Final = frozenset(
    {"RESERVED", "PID", "UPTIME", "RESTARTS", "START", "STOP", "CPU", "MEMORY", "CHILDREN"}
)


def open_console() -> Console:
    """Return a console for printing tables on standard output."""
    console = EventConsole()
    if not console.is_terminal:
        console.width = UNBOUNDED_WIDTH
    return console


def print_table(
    console: Console,
    titles: Iterable[str],
    rows: Iterable[tuple[str | Text, ...]],
    *,
    is_first: bool = False,
) -> None:
    """Print an empty line and a table. Print nothing if there are no rows.

    Args:
        rows: a row may have fewer cells than there are titles, but not more.
        is_first: omit the empty line, because the table is the first output.
    """
    head = [Text(title, QUIET) for title in titles]
    body = [[Text(printable(c)) if isinstance(c, str) else c for c in row] for row in rows]
    if not body:
        return
    if not is_first:
        console.print()
    lines = [head, *(row + [Text()] * (len(head) - len(row)) for row in body)]
    widths = [max(cell.cell_len for cell in column) for column in zip(*lines, strict=True)]
    is_flat = all(cell.plain.isprintable() for line in body for cell in line)
    if is_flat and sum(widths) + _GAP * (len(widths) - 1) <= console.width:
        console.print(Segments(_aligned(console, lines, widths)))
    else:
        console.print(_wrapped(head, body), soft_wrap=False)


def _aligned(console: Console, lines: list[list[Text]], widths: list[int]) -> Iterator[Segment]:
    """Render a table that needs no wrapping.

    Rich's `Table` is seven times slower: it takes 9 s for 30,000 rows.
    """
    are_right = [title.plain in _RIGHT_ALIGNED for title in lines[0]]
    for line in lines:
        blanks = 0
        for cell, width, is_right in zip(line, widths, are_right, strict=True):
            spare = width - cell.cell_len
            blanks += spare if is_right else 0
            if cell.plain:
                yield Segment(" " * blanks)
                if cell.spans:
                    yield from cell.render(console)
                else:
                    yield Segment(cell.plain, console.get_style(cell.style))
                blanks = 0
            blanks += _GAP + (0 if is_right else spare)
        yield Segment.line()


def _wrapped(head: list[Text], body: list[list[Text]]) -> RenderableType:
    from rich.table import Table  # imported late, because most tables need no wrapping

    table = Table(box=None, pad_edge=False, header_style=QUIET, padding=(0, _GAP, 0, 0))
    for title in head:
        justify: Any = "right" if title.plain in _RIGHT_ALIGNED else "left"
        table.add_column(title, overflow="fold", justify=justify)
    for row in body:
        table.add_row(*row)
    return table


def state_text(body: StateBody | CopyBody, is_bad: bool = False) -> Text:
    """Return the `statename` of a status in its colour, or in red if `is_bad` is set."""
    name = body["statename"]
    return Text(name, BAD if is_bad else STYLES.get(name, BUSY))


def date_text(date_ms: int) -> str:
    """Format POSIX milliseconds as local time with its UTC offset; return '' for 0.

    The format is ISO 8601, so the result is a valid value for `--since`.
    """
    if not date_ms:
        return ""
    date = datetime.fromtimestamp(date_ms // MS_PER_S, tz=UTC).astimezone()
    return date.replace(microsecond=date_ms % MS_PER_S * 1000).isoformat(" ", "milliseconds")
