"""The tables of the views: their rows, which of them are wrong, and how one reads.

Invariants: the width of a column depends on the terminal alone. A row that is gone still has a
line.
"""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections.abc import Collection, Sequence
from typing import ClassVar, Final, Generic, TypeVar

from supvisors.api.results import PlanBody
from supvisors.cli.show.console import BAD, BUSY, QUIET
from supvisors.cli.top.cluster_model import ClusterModel
from supvisors.cli.top.text import (
    LAST_KNOWN,
    Line,
    Span,
    age_text,
    cell,
    natural_key,
    state_span,
    time_text,
)
from supvisors.cli.top.timeline import TimelineEntry, exit_text
from supvisors.model import ProcessFacts

Row = TypeVar("Row")
#: What a row is about: `host`, `application` or `process` and its name; or `text` and a text.
Subject = tuple[str, str]
#: A title, the width at 80 cells, and the width from 160 cells on. The last column takes the rest.
Column = tuple[str, int, int]

NAME: Final = ("Name", 23, 44)
STATE: Final = ("State", 12, 14)
GONE: Final = ("— removed", QUIET)
_BAR_CELLS: Final = 10


class ViewTable(ABC, Generic[Row]):
    """One kind of rows. Only the rows on the screen are ever made into lines."""

    title: ClassVar[str]
    columns: ClassVar[tuple[Column, ...]]
    when_empty: ClassVar[str] = "None"
    #: Its rows come from the board, wholly or in part.
    needs_summary: ClassVar[bool] = False

    def __init__(self, site: ClusterModel) -> None:
        self.site = site

    @abstractmethod
    def rows(self) -> Sequence[Row]: ...

    @abstractmethod
    def cells(self, row: Row) -> Line: ...

    @abstractmethod
    def subject(self, row: Row) -> Subject: ...

    def wrong(self) -> Collection[Row]:
        return set(self.rows())

    def words(self, row: Row) -> str:
        """Return the text that a filter searches."""
        return " ".join(text for text, _ in self.cells(row)).casefold()

    def heading(self, width: int) -> Line:
        return self._laid_out(tuple((title, QUIET) for title, _, _ in self.columns), width)

    def line(self, row: Row, width: int) -> Line:
        return self._laid_out(self.cells(row), width)

    def empty_text(self) -> str:
        """Return what stands in the place of no rows; it claims no more than is known."""
        if self.needs_summary and self.site.summary_problem:
            return f"Not available: {self.site.summary_problem}"
        return self.when_empty if self.site.is_live else f"{self.when_empty} ({LAST_KNOWN})"

    def _laid_out(self, cells: Line, width: int) -> Line:
        share = min(1.0, max(-0.3, (width - 78) / 80))
        fixed = [
            cell(text, narrow + int((wide - narrow) * share), style)
            for (text, style), (_, narrow, wide) in zip(cells, self.columns[:-1], strict=False)
        ]
        return (*fixed, *cells[len(fixed) :])


class HostRows(ViewTable[str]):
    """The addresses."""

    title = "Hosts"
    columns = (NAME, STATE, ("Loading", 18, 20), ("Processes", 10, 12), ("Notes", 0, 0))

    def rows(self) -> Sequence[str]:
        return sorted(self.site.cluster.addresses, key=natural_key)

    def wrong(self) -> Collection[str]:
        return self.site.silent - set(self.site.board["absent"])

    def subject(self, row: str) -> Subject:
        return "host", row

    def cells(self, row: str) -> Line:
        site = self.site
        if (host := site.cluster.addresses.get(row)) is None:
            return (row, ""), GONE
        bar = "█" * round(host.loading * _BAR_CELLS / 100)
        notes = {
            LAST_KNOWN: row in site.silent or not site.is_live,
            "★ master": row == site.board["master"],
            "drained": site.wanted.get(("address", row)) == "drained",
            "fenced": row in site.board["fenced"],
            "absent": row in site.board["absent"],
        }
        return (
            (row, ""),
            state_span(host.state),
            (f"{bar:░<{_BAR_CELLS}} {host.loading:3} %", ""),
            (f"{site.index.on_host[row]:,}", ""),
            (", ".join(note for note, holds in notes.items() if holds), BUSY),
        )


class ApplicationRows(ViewTable[str]):
    """The applications."""

    title = "Applications"
    columns = (NAME, STATE, ("Running", 18, 20), ("Failure", 0, 0))

    def rows(self) -> Sequence[str]:
        known = self.site.cluster.applications
        return [name for name in self.site.index.groups if name in known]

    def wrong(self) -> Collection[str]:
        known = self.site.cluster.applications
        return {name for name, each in known.items() if each.major_failure or each.minor_failure}

    def subject(self, row: str) -> Subject:
        return "application", row

    def cells(self, row: str) -> Line:
        if (status := self.site.cluster.applications.get(row)) is None:
            return (row, ""), GONE
        index = self.site.index
        minor = "minor failure" if status.minor_failure else ""
        return (
            (row, ""),
            state_span(status.state),
            (f"{index.running_in_group[row]:,} of {index.in_group[row]:,}", ""),
            ("major failure", BAD) if status.major_failure else (minor, BUSY),
        )


class ProcessRows(ViewTable[str]):
    """The processes."""

    title = "Processes"
    columns: ClassVar[tuple[Column, ...]] = (
        NAME,
        STATE,
        ("Hosts", 12, 32),
        ("Since", 12, 13),
        ("Restarts", 10, 11),
        ("Last exit", 0, 0),
    )

    def rows(self) -> Sequence[str]:
        return self.site.index.names

    def wrong(self) -> Collection[str]:
        return {*self.site.index.failed, *self.site.warnings, *self.site.board["conflicts"]}

    def words(self, row: str) -> str:
        return self.site.index.words.get(row, row)

    def subject(self, row: str) -> Subject:
        return "process", row

    def cells(self, row: str) -> Line:
        site = self.site
        if (status := site.cluster.processes.get(row)) is None:
            return (row, ""), GONE
        facts = site.cluster.facts.get(row, ProcessFacts())
        date_s = status.last_event_time_s
        state = state_span(status.state, status.expected_exit)
        since: Span = (age_text(time.time() - date_s) if date_s else "—", "")
        if not (site.is_live and site.silent.isdisjoint(status.addresses)):
            state = (state[0], QUIET)
            since = (LAST_KNOWN, BUSY)
        return (
            (row, ""),
            state,
            (self._places(status.addresses), ""),
            since,
            (f"{facts.restarts:,}", "" if facts.restarts else QUIET),
            (exit_text(facts), ""),
        )

    def _places(self, addresses: Sequence[str]) -> str:
        first, *others = addresses or ["—"]
        return f"{first} +{len(others)}" if others else first


class ConflictRows(ProcessRows):
    """The processes that run more often than their rules want."""

    title = "Conflicts"
    columns = (NAME, STATE, ("Hosts", 30, 60), ("Since", 0, 0))
    when_empty = "No conflicts"
    needs_summary = True

    def rows(self) -> Sequence[str]:
        return sorted(self.site.board["conflicts"], key=natural_key)

    def cells(self, row: str) -> Line:
        return super().cells(row)[: len(self.columns)]

    def _places(self, addresses: Sequence[str]) -> str:
        return ", ".join(addresses)


class PlanRows(ViewTable[str]):
    """The plans under way, by their ids."""

    title = "Plans"
    columns = (("Plan", 20, 40), ("In progress", 22, 50), ("Waiting", 9, 10), ("Reason", 0, 0))
    when_empty = "No starts or stops in progress"
    needs_summary = True

    def rows(self) -> Sequence[str]:
        return [plan["plan_id"] for plan in self.site.board["plans"]]

    def wrong(self) -> Collection[str]:
        return ()

    def subject(self, row: str) -> Subject:
        plan = self._plan(row)
        if plan is not None and plan["application_name"]:
            return "application", plan["application_name"]
        return "text", " · ".join(text for text, _ in self.cells(row))

    def cells(self, row: str) -> Line:
        if (plan := self._plan(row)) is None:
            return (("— finished", QUIET),)
        return (
            (f"◐ {plan['verb']} {plan['application_name']}", BUSY),
            (", ".join(plan["active"]), ""),
            (f"{len(plan['waiting']):,}", ""),
            (plan["why"], ""),
        )

    def _plan(self, row: str) -> PlanBody | None:
        return next((plan for plan in self.site.board["plans"] if plan["plan_id"] == row), None)


class TimelineRows(ViewTable[TimelineEntry]):
    """The timeline, the newest first."""

    title = "Timeline"
    columns = (("Time", 10, 10), NAME, ("Event", 0, 0))
    when_empty = "No events"

    def rows(self) -> Sequence[TimelineEntry]:
        return self.site.timeline.newest_first()

    def wrong(self) -> Collection[TimelineEntry]:
        return {entry for entry in self.rows() if entry.is_wrong}

    def words(self, row: TimelineEntry) -> str:
        return row.words.casefold()

    def subject(self, row: TimelineEntry) -> Subject:
        is_process = row.name in self.site.cluster.processes
        return ("process", row.name) if is_process else ("text", row.words)

    def cells(self, row: TimelineEntry) -> Line:
        what = (f"{row.what[0]:10}  ", row.what[1])
        return (time_text(row.date_ms), QUIET), (row.name, ""), what, (row.why, QUIET)


#: The table that has the row of a subject, by its kind.
TABLE_OF: Final[dict[str, type[ViewTable[str]]]] = {
    "host": HostRows,
    "application": ApplicationRows,
    "process": ProcessRows,
}


class ProblemRows(ViewTable[Subject]):
    """All that is wrong: hosts, warnings that have no other row, processes, applications."""

    title = "Problems"
    columns = (NAME, STATE, ("Reason", 0, 0))

    def rows(self) -> Sequence[Subject]:
        hosts, processes, applications = map(self._wrong, ("host", "process", "application"))
        told = {self.site.warnings.get(name) for _, name in (*hosts, *processes)}
        texts = [("text", text) for text in self.site.board["warnings"] if text not in told]
        return [*hosts, *texts, *processes, *applications]

    def subject(self, row: Subject) -> Subject:
        return row

    def cells(self, row: Subject) -> Line:
        kind, name = row
        if kind == "text":
            is_over = name not in self.site.board["warnings"]
            return ((f"— resolved: {name}", QUIET) if is_over else (f"▲ {name}", BUSY),)
        cells = TABLE_OF[kind](self.site).cells(name)
        why = self.site.warnings.get(name, "").removeprefix(f"{name} ")
        if not why and (facts := self.site.cluster.facts.get(name)) is not None:
            why = " · ".join(filter(None, (exit_text(facts), facts.reason)))
        return (*cells[:2], *([(why, "")] if why and kind != "application" else cells[2:][-1:]))

    def line(self, row: Subject, width: int) -> Line:
        return self.cells(row) if row[0] == "text" else super().line(row, width)

    def empty_text(self) -> str:
        if not self.site.is_live:
            return "The current state is unknown; there were no problems at the last update"
        if self.site.summary_problem:
            return "No failures reported; warnings are not available"
        return "No problems"

    def _wrong(self, kind: str) -> list[Subject]:
        table = TABLE_OF[kind](self.site)
        wrong = table.wrong()
        return [(kind, name) for name in table.rows() if name in wrong] if wrong else []
