"""The tables of the views. Each one lists its rows, finds those with a problem, and formats them.

Column widths depend only on the terminal width and on whether health checks are in use, so the
layout stays stable. A row can still be formatted after its subject has been removed, because it may
be selected.
"""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections.abc import Collection, Sequence
from typing import ClassVar, Final, Generic, TypeVar

from supvisors.api.results import PlanBody
from supvisors.cli.show.console import BAD, BUSY, QUIET
from supvisors.cli.show.health import copies_text, health_text, suspended_text
from supvisors.cli.top.cluster_model import ClusterModel
from supvisors.cli.top.text import (
    LAST_KNOWN,
    Line,
    Span,
    age_text,
    cell,
    level_span,
    natural_key,
    size_text,
    state_span,
    time_text,
)
from supvisors.cli.top.timeline import TimelineEntry, exit_text
from supvisors.domain.model import FAILED_HEALTH, ApplicationStatus, HealthLevel, ProcessFacts

Row = TypeVar("Row")
#: The subject of a row: `host`, `application` or `process` with a name, or `text` with a message.
Subject = tuple[str, str]
#: A column's title, its width on a terminal of 80 cells, and its width on one of 160 or more. The
#: last column takes the remaining space. Any other column with a narrow width of 0 is shown only
#: on a wide terminal.
Column = tuple[str, int, int]
#: The value by which a row is sorted, or None if it is unknown.
Rank = float | str | tuple[object, ...] | None

NAME: Final = ("Name", 23, 44)
STATE: Final = ("State", 12, 14)
CPU: Final = ("CPU%", 5, 8)
MEMORY: Final = ("Memory", 7, 10)
LAST_EXIT: Final = ("Last exit", 0, 0)
#: The columns of the process tables that change while any process has a health state.
_WITH_HEALTH: Final[dict[Column, Column]] = {
    STATE: ("State", 23, 24),
    LAST_EXIT: ("Health or last exit", 0, 0),
}
REMOVED: Final = ("— removed", QUIET)
#: The columns that are first sorted in descending order.
LARGEST_FIRST: Final = frozenset({"CPU%", "Memory", "Reserved", "Processes", "Restarts", "Health"})
_UNKNOWN: Final = ("—", QUIET)
_WIDE_CELLS: Final = 110
_SEVERITY: Final = {level.value: rank for rank, level in enumerate(HealthLevel)}


class ViewTable(ABC, Generic[Row]):
    """The base class of the tables. For speed, only the visible rows are formatted."""

    title: ClassVar[str]
    columns: ClassVar[tuple[Column, ...]]
    when_empty: ClassVar[str] = "None"
    #: Whether the rows depend on the cluster summary.
    needs_summary: ClassVar[bool] = False
    shows_health: ClassVar[bool] = False
    #: The titles of the columns that `rank` knows.
    sortable: ClassVar[tuple[str, ...]] = ()

    def __init__(self, model: ClusterModel) -> None:
        self.model = model

    @abstractmethod
    def rows(self) -> Sequence[Row]: ...

    @abstractmethod
    def cells(self, row: Row) -> Line: ...

    @abstractmethod
    def subject(self, row: Row) -> Subject: ...

    def rank(self, row: Row, title: str) -> Rank:
        """Return the value of an existing row in one of the `sortable` columns, or None."""
        return None

    def problem_rows(self) -> Collection[Row]:
        """Return the rows that have a problem. By default, all rows do."""
        return set(self.rows())

    def search_text(self, row: Row) -> str:
        """Return the text that a filter searches."""
        return " ".join(text for text, _ in self.cells(row)).casefold()

    def heading(self, width: int) -> Line:
        return self._laid_out(tuple((title, QUIET) for title, _, _ in self._layout()), width)

    def line(self, row: Row, width: int) -> Line:
        return self._laid_out(self.cells(row), width)

    def empty_text(self) -> str:
        """Return the text for an empty table, noting if the data is stale or unavailable."""
        if self.needs_summary and self.model.summary_problem:
            return f"Not available: {self.model.summary_problem}"
        return self.when_empty if self.model.is_live else f"{self.when_empty} ({LAST_KNOWN})"

    def _layout(self) -> tuple[Column, ...]:
        if self.shows_health and self.model.cluster.health:
            return tuple(_WITH_HEALTH.get(column, column) for column in self.columns)
        return self.columns

    def _laid_out(self, cells: Line, width: int) -> Line:
        share = min(1.0, max(-0.3, (width - 78) / 80))
        fixed = [
            cell(text, narrow + int((wide - narrow) * share) if narrow else wide, style)
            if narrow or width >= _WIDE_CELLS
            else ("", "")
            for (text, style), (_, narrow, wide) in zip(cells, self._layout()[:-1], strict=False)
        ]
        return (*fixed, *cells[len(fixed) :])


def failure_span(status: ApplicationStatus) -> Span:
    """Format the failure flags of an application; the text is empty if it has none."""
    minor = "minor failure" if status.minor_failure else ""
    return ("major failure", BAD) if status.major_failure else (minor, BUSY)


def _usage_cells(usage: tuple[float, int] | None) -> Line:
    if usage is None:
        return _UNKNOWN, _UNKNOWN
    cpu_percent, memory_bytes = usage
    cpu = f"{cpu_percent:.1f}"[:4].rstrip(".")
    return (f"{cpu:>4}", ""), (f"{size_text(memory_bytes):>6}", "")


def _usage_rank(usage: tuple[float, int] | None, title: str) -> Rank:
    return None if usage is None else usage[title == MEMORY[0]]


class HostRows(ViewTable[str]):
    """The table of hosts in `supvisors top`."""

    title = "Hosts"
    columns = (
        NAME,
        STATE,
        ("Reserved", 13, 15),
        ("Processes", 0, 12),
        CPU,
        MEMORY,
        ("Notes", 0, 0),
    )
    sortable = ("CPU%", "Memory", "State", "Reserved", "Processes")

    def rank(self, row: str, title: str) -> Rank:
        host = self.model.cluster.addresses[row]
        match title:
            case "State":
                return row not in self.model.down_hosts, host.state.name
            case "Reserved":
                return host.loading
            case "Processes":
                return self.model.index.on_host[row]
        return self._percentages(row, is_shown=False)[title == MEMORY[0]]

    def search_text(self, row: str) -> str:
        state = self.model.cluster.addresses[row].state.name
        return f"{row} {state} {self._notes(row)}".casefold()

    def rows(self) -> Sequence[str]:
        return sorted(self.model.cluster.addresses, key=natural_key)

    def problem_rows(self) -> Collection[str]:
        return self.model.down_hosts - set(self.model.summary["absent"])

    def subject(self, row: str) -> Subject:
        return "host", row

    def cells(self, row: str) -> Line:
        model = self.model
        if (host := model.cluster.addresses.get(row)) is None:
            return (row, ""), REMOVED
        cpu, memory = self._percentages(row, is_shown=True)
        return (
            (row, ""),
            state_span(host.state),
            (f"{host.loading:3} %", ""),
            (f"{model.index.on_host[row]:,}", ""),
            _UNKNOWN if cpu is None else (f"{cpu:4.0f}", ""),
            _UNKNOWN if memory is None else (f"{memory:4.0f} %", ""),
            (self._notes(row), BUSY),
        )

    def _percentages(self, row: str, *, is_shown: bool) -> tuple[float | None, float | None]:
        """Return the CPU and memory use of a host; each is None if it is unknown."""
        model = self.model
        is_reachable = model.is_live and row not in model.down_hosts
        sample = model.agent.usage.host(row, is_shown=is_shown) if is_reachable else None
        if sample is None:
            return None, None
        total_bytes = sample["memory_total_bytes"]
        return (
            None if "cpu_percent" in sample["unavailable"] else sample["cpu_percent"],
            100 * sample["memory_used_bytes"] / total_bytes if total_bytes else None,
        )

    def _notes(self, row: str) -> str:
        model = self.model
        notes = {
            LAST_KNOWN: row in model.down_hosts or not model.is_live,
            "★ master": row == model.summary["master"],
            "drained": model.intents.get(("address", row)) == "drained",
            "fenced": row in model.summary["fenced"],
            "absent": row in model.summary["absent"],
        }
        return ", ".join(note for note, applies in notes.items() if applies)


class ApplicationRows(ViewTable[str]):
    """The table of applications in `supvisors top`."""

    title = "Applications"
    columns = (NAME, STATE, ("Health", 15, 17), ("Copies", 16, 20), CPU, MEMORY, ("", 0, 0))
    sortable = ("CPU%", "Memory", "Health", "State")

    def rank(self, row: str, title: str) -> Rank:
        match title:
            case "Health":
                return _SEVERITY.get(self.model.health_level(row))
            case "State":
                return self.model.cluster.applications[row].state.name
        return _usage_rank(
            self.model.usage_of(self.model.index.in_group[row], is_shown=False), title
        )

    def search_text(self, row: str) -> str:
        status = self.model.cluster.applications[row]
        words = (row, status.state.name, self.model.health_level(row), failure_span(status)[0])
        return " ".join(words).casefold()

    def rows(self) -> Sequence[str]:
        known = self.model.cluster.applications
        return [name for name in self.model.index.groups if name in known]

    def problem_rows(self) -> Collection[str]:
        known = self.model.cluster.applications
        failing = (HealthLevel.DEGRADED, HealthLevel.DOWN)
        return {
            name
            for name, each in known.items()
            if each.major_failure or each.minor_failure or self.model.health_level(name) in failing
        }

    def subject(self, row: str) -> Subject:
        return "application", row

    def cells(self, row: str) -> Line:
        if (status := self.model.cluster.applications.get(row)) is None:
            return (row, ""), REMOVED
        names = self.model.index.in_group.get(row, ())
        copies = copies_text(self.model.summary["application_copies"].get(row))
        is_known = copies and not self.model.summary_problem
        level = self.model.health_level(row)
        return (
            (row, ""),
            state_span(status.state),
            level_span(level) if level else failure_span(status),
            (copies.plain, str(copies.style)) if is_known else _UNKNOWN,
            *_usage_cells(self.model.usage_of(names, is_shown=True)),
        )


class ProcessRows(ViewTable[str]):
    """The table of processes in `supvisors top`."""

    title = "Processes"
    columns: ClassVar[tuple[Column, ...]] = (
        NAME,
        STATE,
        ("Hosts", 11, 28),
        ("Since", 11, 12),
        CPU,
        MEMORY,
        ("Restarts", 0, 10),
        LAST_EXIT,
    )
    shows_health = True
    sortable: ClassVar[tuple[str, ...]] = ("CPU%", "Memory", "State", "Hosts", "Since", "Restarts")

    def rank(self, row: str, title: str) -> Rank:
        model = self.model
        status = model.cluster.processes[row]
        match title:
            case "State":
                return row not in model.index.failed, status.state.name
            case "Hosts":
                return natural_key(status.addresses[0]) if status.addresses else None
            case "Since":
                return -status.last_event_time_s or None
            case "Restarts":
                return model.cluster.facts[row].restarts if row in model.cluster.facts else 0
        return _usage_rank(model.usage_of((row,), is_shown=False), title)

    def rows(self) -> Sequence[str]:
        return self.model.index.names

    def problem_rows(self) -> Collection[str]:
        model = self.model
        failed_checks = (
            name
            for name, by_host in model.cluster.health.items()
            if any(each.state in FAILED_HEALTH for each in by_host.values())
        )
        warned = (name for kind, name in model.warnings if kind == "process")
        return {*model.index.failed, *failed_checks, *warned, *model.summary["conflicts"]}

    def search_text(self, row: str) -> str:
        text = self.model.index.search_text.get(row, row)
        health = self.model.health_of(row)
        return text if health is None else f"{text} {health.state.name.casefold()}"

    def subject(self, row: str) -> Subject:
        return "process", row

    def cells(self, row: str) -> Line:
        model = self.model
        if (status := model.cluster.processes.get(row)) is None:
            return (row, ""), REMOVED
        facts = model.cluster.facts.get(row, ProcessFacts())
        date_s = status.last_event_time_s
        state = state_span(status.state, status.expected_exit)
        remark = exit_text(facts)
        if why := model.suspension_of(row):
            text = suspended_text(status.state.name)
            state = f"✕ {text.plain}", str(text.style)
            remark = why
        elif (health := model.health_of(row)) is not None:
            text = health_text(status.state.name, health.state.name)
            state = (
                f"{'✕' if health.state in FAILED_HEALTH else '◐'} {text.plain}",
                str(text.style),
            )
            remark = health.reason
        since: Span = (age_text(time.time() - date_s) if date_s else "—", "")
        if not (model.is_live and model.down_hosts.isdisjoint(status.addresses)):
            state = (state[0], QUIET)
            since = (LAST_KNOWN, BUSY)
        return (
            (row, ""),
            state,
            (self._format_hosts(status.addresses), ""),
            since,
            *_usage_cells(model.usage_of((row,), is_shown=True)),
            (f"{facts.restarts:,}", "" if facts.restarts else QUIET),
            (remark, ""),
        )

    def _format_hosts(self, addresses: Sequence[str]) -> str:
        first, *others = addresses or ["—"]
        return f"{first} +{len(others)}" if others else first


class ConflictRows(ProcessRows):
    """The processes that have more running copies than their rules allow."""

    title = "Conflicts"
    columns = (NAME, STATE, ("Hosts", 30, 60), ("Since", 0, 0))
    sortable = ()
    when_empty = "No conflicts"
    needs_summary = True

    def rows(self) -> Sequence[str]:
        return sorted(self.model.summary["conflicts"], key=natural_key)

    def cells(self, row: str) -> Line:
        return super().cells(row)[: len(self.columns)]

    def _format_hosts(self, addresses: Sequence[str]) -> str:
        return ", ".join(addresses)


class PlanRows(ViewTable[str]):
    """A table with one row for each start or stop sequence (plan) in progress, keyed by its ID."""

    title = "Plans"
    columns = (("Plan", 20, 40), ("In progress", 22, 50), ("Waiting", 9, 10), ("Reason", 0, 0))
    when_empty = "No starts or stops in progress"
    needs_summary = True

    def rows(self) -> Sequence[str]:
        return [plan["plan_id"] for plan in self.model.summary["plans"]]

    def problem_rows(self) -> Collection[str]:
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
        return next((plan for plan in self.model.summary["plans"] if plan["plan_id"] == row), None)


class TimelineRows(ViewTable[TimelineEntry]):
    """The table of recent events in `supvisors top`, newest first."""

    title = "Timeline"
    columns = (("Time", 10, 10), NAME, ("Event", 0, 0))
    when_empty = "No events"

    def rows(self) -> Sequence[TimelineEntry]:
        return self.model.timeline.newest_first()

    def problem_rows(self) -> Collection[TimelineEntry]:
        return {entry for entry in self.rows() if entry.is_problem}

    def search_text(self, row: TimelineEntry) -> str:
        return row.search_text.casefold()

    def subject(self, row: TimelineEntry) -> Subject:
        is_process = row.name in self.model.cluster.processes
        return ("process", row.name) if is_process else ("text", row.search_text)

    def cells(self, row: TimelineEntry) -> Line:
        what = (f"{row.what[0]:10}  ", row.what[1])
        return (time_text(row.date_ms), QUIET), (row.name, ""), what, (row.why, QUIET)


#: The table for each kind of subject.
TABLE_OF: Final[dict[str, type[ViewTable[str]]]] = {
    "host": HostRows,
    "application": ApplicationRows,
    "process": ProcessRows,
}


class ProblemRows(ViewTable[Subject]):
    """The table of current problems: hosts, then other warnings, processes and applications."""

    title = "Problems"
    columns = (NAME, STATE, ("Reason", 0, 0))
    shows_health = True

    def rows(self) -> Sequence[Subject]:
        hosts, processes, applications = map(
            self._problems_of_kind, ("host", "process", "application")
        )
        shown_warnings = {self._warning(row) for row in (*hosts, *processes)}
        texts = [
            ("text", text) for text in self.model.summary["warnings"] if text not in shown_warnings
        ]
        return [*hosts, *texts, *processes, *applications]

    def subject(self, row: Subject) -> Subject:
        return row

    def cells(self, row: Subject) -> Line:
        kind, name = row
        if kind == "text":
            is_resolved = name not in self.model.summary["warnings"]
            return ((f"— resolved: {name}", QUIET) if is_resolved else (f"▲ {name}", BUSY),)
        cells = TABLE_OF[kind](self.model).cells(name)
        why = self._warning(row).removeprefix(f"{name} ")
        if not why and (health := self.model.health_of(name)) is not None:
            why = health.reason
        if not why and (facts := self.model.cluster.facts.get(name)) is not None:
            why = " · ".join(filter(None, (exit_text(facts), facts.reason)))
        name_and_state = cells[:2]
        if kind == "application":
            status = self.model.cluster.applications.get(name)
            failure = failure_span(status) if status is not None else ("", "")
            return (*name_and_state, *((failure,) if failure[0] else cells[2:3]))
        if why:
            return (*name_and_state, (why, ""))
        # Use the row's last column as the reason. A removed row has no further columns.
        return (*name_and_state, *cells[2:][-1:])

    def line(self, row: Subject, width: int) -> Line:
        return self.cells(row) if row[0] == "text" else super().line(row, width)

    def empty_text(self) -> str:
        if not self.model.is_live:
            return "The current state is unknown; there were no problems at the last update"
        if self.model.summary_problem:
            return "No failures reported; warnings are not available"
        return "No problems"

    def _warning(self, row: Subject) -> str:
        return self.model.warnings.get(row, [""])[0]

    def _problems_of_kind(self, kind: str) -> list[Subject]:
        table = TABLE_OF[kind](self.model)
        problem_rows = table.problem_rows()
        return (
            [(kind, name) for name in table.rows() if name in problem_rows] if problem_rows else []
        )
