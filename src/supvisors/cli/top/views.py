"""The views of `top`. Each has a filter, a selected row and a scroll position.

The selection refers to a row, not to a position. The selected row stays visible until the user
moves away, even if its subject is removed or no longer matches the filter.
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
from supvisors.cli.top.text import BOLD, SELECTED, Line, fit, plain, width_of


@dataclass(frozen=True, slots=True)
class RowFilter:
    """Matches rows that contain every term of `text` and, with `only_problems`, have a problem."""

    text: str = ""
    only_problems: bool = False

    def apply(self, table: ViewTable[Row], rows: Sequence[Row]) -> list[Row]:
        if self.only_problems:
            problem_rows = table.problem_rows()
            rows = [row for row in rows if row in problem_rows]
        for word in self.text.casefold().split():
            rows = [row for row in rows if word in table.search_text(row)]
        return list(rows)


class ScreenView(ABC):
    """The base class of the views. The selection moves within the most recently drawn rows.

    Attributes:
        counts: the number of rows that match the filter, and the total number of rows.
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

    def order_text(self) -> str:
        return ""

    def sort(self, *, reverses: bool) -> bool:
        """Sort by the next column, or reverse the order. Return whether the view can be sorted."""
        return False

    def move(self, step: int) -> None:
        if self._rows:
            begin = -1 if self._selected is None else self._index
            self._index = max(0, min(len(self._rows) - 1, begin + step))
            self._selected = self._rows[self._index]
            self._has_moved = True

    def set_filter(self, row_filter: RowFilter) -> None:
        """Replace the filter, clear the selection and scroll to the top."""
        self.filter = row_filter
        self._selected = None
        self._index = 0
        self._top = 0


class TableView(ScreenView):
    """A view of one table.

    If the table is taller than the screen, the selected row keeps its position when rows are added
    or removed above it.
    """

    def __init__(self, table: ViewTable[Any]) -> None:
        super().__init__(table.title)
        self._table = table
        #: The title of the column that sorts the rows, or '' for the table's own order.
        self._order = ""
        self._is_reversed = False

    def order_text(self) -> str:
        if not (self._order or self._is_reversed):
            return ""
        return f"  · by {self._order or 'Name'} {'↓' if self._is_descending else '↑'}"

    def sort(self, *, reverses: bool) -> bool:
        orders = ("", *self._table.sortable)
        if not self._table.sortable:
            return False
        self._is_reversed = reverses and not self._is_reversed
        if not reverses:
            self._order = orders[(orders.index(self._order) + 1) % len(orders)]
        self.set_filter(self.filter)
        return True

    @property
    def _is_descending(self) -> bool:
        return (self._order in tables.LARGEST_FIRST) != self._is_reversed

    def _sorted(self, rows: list[Any]) -> list[Any]:
        """Sort the rows. Equal rows stay ordered by name, and those without a value come last."""
        if not self._order:
            return rows[::-1] if self._is_reversed else rows
        ranks: dict[Any, Any] = {row: self._table.rank(row, self._order) for row in rows}
        known = (row for row in rows if ranks[row] is not None)
        unknown = (row for row in rows if ranks[row] is None)
        return [*sorted(known, key=ranks.__getitem__, reverse=self._is_descending), *unknown]

    @property
    def subject(self) -> Subject | None:
        return None if self._selected is None else self._table.subject(self._selected)

    def position_text(self) -> str:
        return "" if self._selected is None else f"row {self._index + 1:,}"

    def lines(self, width: int, height: int) -> list[Line]:
        self._load()
        table = self._table
        available_lines = max(1, height - 1)
        top_min = max(0, self._index - available_lines + 1)
        top = 0 if len(self._rows) <= available_lines else max(top_min, min(self._top, self._index))
        if self._has_moved:  # save only user scrolling, not a shift caused by a message
            self._top = top
            self._has_moved = False
        window = self._rows[top : top + available_lines]
        lines = [_row_line(table, row, width, row == self._selected) for row in window]
        heading = (("  ", ""), *table.heading(width - 2))
        return [heading, *(lines or [_empty_line(table, self.counts[1])])]

    def _load(self) -> None:
        all_rows = self._table.rows()
        before = self._rows
        self._rows = self._sorted(self.filter.apply(self._table, all_rows))
        self.counts = len(self._rows), len(all_rows)
        if self._selected is not None:
            if self._selected not in self._rows:
                after = {row: number + 1 for number, row in enumerate(self._rows)}
                positions = (after[row] for row in reversed(before[: self._index]) if row in after)
                self._rows.insert(next(positions, 0), self._selected)
            index = self._rows.index(self._selected)
            self._top = self._top + index - self._index
            self._index = index


class TimelineView(TableView):
    """The view of the timeline, which is paused while a row is selected."""

    def position_text(self) -> str:
        return "" if self._selected is None else "paused; Esc resumes"

    def _load(self) -> None:
        if self._selected is None:
            super()._load()


class Overview(ScreenView):
    """Four tables on one screen. A row is a pair of the table's index and its row in that table."""

    def __init__(self, model: ClusterModel) -> None:
        super().__init__("Overview")
        self._tables: list[ViewTable[Any]] = [
            tables.ProblemRows(model),
            tables.HostRows(model),
            tables.ApplicationRows(model),
            tables.TimelineRows(model),
        ]
        self._titles = [*(table.title for table in self._tables[:-1]), "Recent events"]

    @property
    def subject(self) -> Subject | None:
        if self._selected is None:
            return None
        number, row = self._selected
        return self._tables[int(number)].subject(row)

    def lines(self, width: int, height: int) -> list[Line]:
        all_rows = [table.rows() for table in self._tables]
        matching = list(map(self.filter.apply, self._tables, all_rows))
        self.counts = sum(map(len, matching)), sum(map(len, all_rows))
        if self._selected is not None and self._selected[1] not in matching[self._selected[0]]:
            matching[self._selected[0]].append(self._selected[1])
        shares = _allocate_lines([len(rows) for rows in matching], height - len(matching))
        windows = [self._window(n, rows, shares[n]) for n, rows in enumerate(matching)]
        self._rows = [(n, row) for n, window in enumerate(windows) for row in window]
        if self._selected is not None:
            self._index = self._rows.index(self._selected)
        lines: list[Line] = []
        for n, (table, window) in enumerate(zip(self._tables, windows, strict=True)):
            part = (
                f" · {len(window)} of {len(matching[n]):,}"
                if len(window) < len(matching[n])
                else ""
            )
            title = (
                (self._titles[n], BAD if n == 0 and all_rows[n] else BOLD),
                (f"{part} ", QUIET),
            )
            shown = [_row_line(table, row, width, (n, row) == self._selected) for row in window]
            lines.append(_separator(title, table, width))
            lines += shown or [_empty_line(table, len(all_rows[n]))]
        return lines

    def _window(self, number: int, rows: list[Any], share: int) -> list[Any]:
        """Return the visible rows of one table, keeping the selected row at its position."""
        table = self._tables[number]
        if isinstance(table, tables.HostRows | tables.ApplicationRows):
            problem_rows = table.problem_rows()
            rows = sorted(rows, key=lambda row: row not in problem_rows)
        if self._selected is None or self._selected[0] != number:
            return rows[:share]
        before = [row for n, row in self._rows if n == number]
        window = [row for row in rows[:share] if row != self._selected[1]][: share - 1]
        window.insert(before.index(self._selected[1]), self._selected[1])
        return window


def views_of(model: ClusterModel) -> dict[str, ScreenView]:
    """Return the screens of `top` in tab order, by shortcut letter (the user types `g` first)."""
    return {
        "o": Overview(model),
        "h": TableView(tables.HostRows(model)),
        "a": TableView(tables.ApplicationRows(model)),
        "p": TableView(tables.ProcessRows(model)),
        "t": TimelineView(tables.TimelineRows(model)),
        "l": TableView(tables.PlanRows(model)),
        "c": TableView(tables.ConflictRows(model)),
    }


def _allocate_lines(row_counts: Sequence[int], available_lines: int) -> list[int]:
    """Return how many screen lines each table gets; the first table gets a double share."""
    shares = [1] * len(row_counts)
    for number in [0, *range(len(row_counts))] * available_lines:
        if shares[number] < row_counts[number] and sum(shares) < available_lines:
            shares[number] += 1
    return shares


def _separator(title: Line, table: ViewTable[Any], width: int) -> Line:
    """Return the separator above an overview table, with its title and middle column headings."""
    heading = table.heading(width - 2)
    rule = ""
    for number in (n for n in range(2, len(heading) - 1) if heading[n][0]):
        begin = width_of(heading[:number]) + 1 - width_of(title)
        rule = f"{rule.ljust(begin, '─')} {heading[number][0].strip()} "
    return (*title, (rule.ljust(width - width_of(title), "─"), QUIET))


def _row_line(table: ViewTable[Row], row: Row, width: int, is_selected: bool) -> Line:
    line = table.line(row, width - 2)
    if is_selected:
        return tuple((text, SELECTED) for text, _ in fit((("▸ ", ""), *line), width))
    is_stale = not table.model.is_live or (table.needs_summary and table.model.summary_problem)
    return (("  ", ""), *((text, QUIET if is_stale else style) for text, style in line))


def _empty_line(table: ViewTable[Any], hidden_count: int) -> Line:
    return plain(f"  {'No rows match the filter' if hidden_count else table.empty_text()}")
