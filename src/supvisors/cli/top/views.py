"""The views: a filter, a selection, and a window of rows.

Invariants: the selection is a row and never a position. It stays on the screen until the user
leaves it, even when it is gone or the filter no longer takes it.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from supvisors.cli.show.console import BAD, QUIET
from supvisors.cli.top import tables
from supvisors.cli.top.cluster_model import ClusterModel
from supvisors.cli.top.tables import Row, Subject, ViewTable
from supvisors.cli.top.text import BOLD, CHOSEN, Line, fit, plain, width_of


@dataclass(frozen=True, slots=True)
class RowFilter:
    """A row is shown when it has all words of `text`, and is wrong if that is asked for."""

    text: str = ""
    only_wrong: bool = False

    def apply(self, table: ViewTable[Row], rows: Sequence[Row]) -> list[Row]:
        if self.only_wrong:
            wrong = table.wrong()
            rows = [row for row in rows if row in wrong]
        for word in self.text.casefold().split():
            rows = [row for row in rows if word in table.words(row)]
        return list(rows)


class ScreenView(ABC):
    """One of the seven views. A move counts in the rows that were shown last.

    Attributes:
        counts: how many rows the filter takes, and how many there are.
    """

    def __init__(self, title: str) -> None:
        self.title = title
        self.filter = RowFilter()
        self.counts = (0, 0)
        self._rows: list[Any] = []
        self._selected: Any = None
        self._index = 0
        self._top = 0
        self._has_moved = False

    @property
    @abstractmethod
    def subject(self) -> Subject | None: ...

    @abstractmethod
    def lines(self, width: int, height: int) -> list[Line]: ...

    def position_text(self) -> str:
        return ""

    def move(self, step: int) -> None:
        if self._rows:
            begin = -1 if self._selected is None else self._index
            self._index = max(0, min(len(self._rows) - 1, begin + step))
            self._selected = self._rows[self._index]
            self._has_moved = True

    def set_filter(self, row_filter: RowFilter) -> None:
        """Take another filter, and begin at the top with no selection."""
        self.filter = row_filter
        self._selected = None
        self._index = 0
        self._top = 0


class TableView(ScreenView):
    """One table. Rows that come and go above the selection do not move it on a full screen."""

    def __init__(self, table: ViewTable[Any]) -> None:
        super().__init__(table.title)
        self._table = table

    @property
    def subject(self) -> Subject | None:
        return None if self._selected is None else self._table.subject(self._selected)

    def position_text(self) -> str:
        return "" if self._selected is None else f"row {self._index + 1:,}"

    def lines(self, width: int, height: int) -> list[Line]:
        self._load()
        table = self._table
        room = max(1, height - 1)
        least = max(0, self._index - room + 1)
        top = 0 if len(self._rows) <= room else max(least, min(self._top, self._index))
        if self._has_moved:  # a message that takes room for a while does not scroll for good
            self._top = top
            self._has_moved = False
        window = self._rows[top : top + room]
        lines = [_row_line(table, row, width, row == self._selected) for row in window]
        heading = (("  ", ""), *table.heading(width - 2))
        return [heading, *(lines or [_empty_line(table, self.counts[1])])]

    def _load(self) -> None:
        every = self._table.rows()
        before = self._rows
        self._rows = self.filter.apply(self._table, every)
        self.counts = len(self._rows), len(every)
        if self._selected is not None:
            if self._selected not in self._rows:
                after = {row: number + 1 for number, row in enumerate(self._rows)}
                places = (after[row] for row in reversed(before[: self._index]) if row in after)
                self._rows.insert(next(places, 0), self._selected)
            index = self._rows.index(self._selected)
            self._top = self._top + index - self._index
            self._index = index


class TimelineView(TableView):
    """The timeline, which stands still while a row is selected."""

    def position_text(self) -> str:
        return "" if self._selected is None else "paused; Esc resumes"

    def _load(self) -> None:
        if self._selected is None:
            super()._load()


class Overview(ScreenView):
    """Four tables that share one screen. A row is the number of its table, and its row there."""

    def __init__(self, site: ClusterModel) -> None:
        super().__init__("Overview")
        self._tables: list[ViewTable[Any]] = [
            tables.ProblemRows(site),
            tables.HostRows(site),
            tables.ApplicationRows(site),
            tables.TimelineRows(site),
        ]
        self._titles = [*(table.title for table in self._tables[:-1]), "Recent events"]

    @property
    def subject(self) -> Subject | None:
        if self._selected is None:
            return None
        number, row = self._selected
        return self._tables[int(number)].subject(row)

    def lines(self, width: int, height: int) -> list[Line]:
        every = [table.rows() for table in self._tables]
        taken = list(map(self.filter.apply, self._tables, every))
        self.counts = sum(map(len, taken)), sum(map(len, every))
        if self._selected is not None and self._selected[1] not in taken[self._selected[0]]:
            taken[self._selected[0]].append(self._selected[1])
        shares = _shares([len(rows) for rows in taken], height - len(taken))
        windows = [self._window(n, rows, shares[n]) for n, rows in enumerate(taken)]
        self._rows = [(n, row) for n, window in enumerate(windows) for row in window]
        if self._selected is not None:
            self._index = self._rows.index(self._selected)
        lines: list[Line] = []
        for n, (table, window) in enumerate(zip(self._tables, windows, strict=True)):
            part = f" · {len(window)} of {len(taken[n]):,}" if len(window) < len(taken[n]) else ""
            title = ((self._titles[n], BAD if n == 0 and every[n] else BOLD), (f"{part} ", QUIET))
            shown = [_row_line(table, row, width, (n, row) == self._selected) for row in window]
            lines.append(_rule(title, table, width))
            lines += shown or [_empty_line(table, len(every[n]))]
        return lines

    def _window(self, number: int, rows: list[Any], share: int) -> list[Any]:
        """Return the rows of one table to show; the selected one keeps its place among them."""
        table = self._tables[number]
        if isinstance(table, tables.HostRows | tables.ApplicationRows):
            wrong = table.wrong()
            rows = sorted(rows, key=lambda row: row not in wrong)
        if self._selected is None or self._selected[0] != number:
            return rows[:share]
        before = [row for n, row in self._rows if n == number]
        window = [row for row in rows[:share] if row != self._selected[1]][: share - 1]
        window.insert(before.index(self._selected[1]), self._selected[1])
        return window


def views_of(site: ClusterModel) -> dict[str, ScreenView]:
    """Return the views in their order, by the key that follows `g`."""
    return {
        "o": Overview(site),
        "h": TableView(tables.HostRows(site)),
        "a": TableView(tables.ApplicationRows(site)),
        "p": TableView(tables.ProcessRows(site)),
        "t": TimelineView(tables.TimelineRows(site)),
        "l": TableView(tables.PlanRows(site)),
        "c": TableView(tables.ConflictRows(site)),
    }


def _shares(wanted: Sequence[int], room: int) -> list[int]:
    """Deal lines out in turn; the first table gets two at each turn."""
    shares = [1] * len(wanted)
    for number in [0, *range(len(wanted))] * room:
        if shares[number] < wanted[number] and sum(shares) < room:
            shares[number] += 1
    return shares


def _rule(title: Line, table: ViewTable[Any], width: int) -> Line:
    """Return the line above a part of the overview; it names the columns that hold numbers."""
    heading = table.heading(width - 2)
    rule = ""
    for number in range(2, len(heading) - 1):
        begin = width_of(heading[:number]) + 1 - width_of(title)
        rule = f"{rule.ljust(begin, '─')} {heading[number][0].strip()} "
    return (*title, (rule.ljust(width - width_of(title), "─"), QUIET))


def _row_line(table: ViewTable[Row], row: Row, width: int, is_selected: bool) -> Line:
    line = table.line(row, width - 2)
    if is_selected:
        return tuple((text, CHOSEN) for text, _ in fit((("▸ ", ""), *line), width))
    is_old = not table.site.is_live or (table.needs_summary and table.site.summary_problem)
    return (("  ", ""), *((text, QUIET if is_old else style) for text, style in line))


def _empty_line(table: ViewTable[Any], hidden_count: int) -> Line:
    return plain(f"  {'No rows match the filter' if hidden_count else table.empty_text()}")
