"""Compares the database of `examples/auditor.py` with the logs of the supervisords."""

from __future__ import annotations

import re
import sqlite3
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

#: A line with which Supervisor logs a transition. It logs none for STOPPING.
LINE = re.compile(
    r"^\S+ \S+ (?:INFO|WARN) (spawned|success|exited|stopped|gave up): '?([\w-]+)", re.M
)
#: The line of each state that always has one.
LINES = {"STARTING": "spawned", "EXITED": "exited", "BACKOFF": "exited", "FATAL": "gave up"}
#: The last event of a supervisord, which its agent cannot publish because it has exited.
AGENT_EXIT = ("supvisors", "stopped")

#: A host, a process name, and the kind of a line.
Transition = tuple[str, str, str]


class Row(NamedTuple):
    """One event in the database."""

    id: str
    host: str
    process: str
    state: str


def logged(logs: Mapping[str, str]) -> Counter[Transition]:
    """Count the transitions in the supervisord log of each host."""
    lines = ((host, name, kind) for host, text in logs.items() for kind, name in LINE.findall(text))
    return Counter(line for line in lines if line[1:] != AGENT_EXIT)


def recorded(rows: Iterable[Row]) -> Counter[Transition]:
    """Count the rows by the line that Supervisor can log for them."""
    found: Counter[Transition] = Counter()
    states: dict[tuple[str, str], str] = {}
    for row in rows:
        key = row.host, row.process.partition(":")[2]
        kind = "success" if row.state == "RUNNING" else LINES.get(row.state)
        if (states.get(key), row.state) == ("STOPPING", "STOPPED"):
            kind = "stopped"
        states[key] = row.state
        if kind and (key[1], kind) != AGENT_EXIT:
            found[*key, kind] += 1
    return found


@dataclass(frozen=True)
class Audit:
    """The logs and the database at one moment.

    Attributes:
        missed: by host, the number of events whose loss was announced.
        gaps: the number of other announced gaps.
    """

    logs: Mapping[str, str]
    rows: list[Row]
    missed: Counter[str]
    gaps: int

    @classmethod
    def read(cls, logs: Mapping[str, Path], database: Path) -> Audit:
        with closing(sqlite3.connect(database)) as connection:
            events = connection.execute("SELECT id, host, process, state FROM events").fetchall()
            gaps = connection.execute("SELECT host, count FROM gaps").fetchall()
        missed = sum((Counter({host: count}) for host, count in gaps if host), Counter[str]())
        texts = {host: path.read_text() for host, path in logs.items()}
        return cls(texts, [Row(*row) for row in events], missed, sum(not host for host, _ in gaps))

    def failures(self, before: Audit) -> list[str]:
        """Return how the rows since an earlier moment differ from the logs."""
        lines = logged(self.logs) - logged(before.logs)
        rows = recorded(self.rows) - recorded(before.rows)
        missed = self.missed - before.missed
        found = []
        if repeated := [name for name, n in Counter(row.id for row in self.rows).items() if n > 1]:
            found.append(f"the auditor has {repeated} twice")
        # If a process exits just after its `startsecs`, it becomes RUNNING without a line.
        if surplus := [each for each in rows - lines if each[2] != "success"]:
            found.append(f"the auditor has rows without a log line: {surplus}")
        absent = lines - rows
        if Counter(host for host, _, _ in absent.elements()) - missed:
            found.append(
                f"the auditor lacks {dict(absent)}, but only {dict(missed)} were announced"
            )
        if self.gaps > before.gaps and not missed:
            found.append("the auditor received a gap although no event is missing")
        return found

    def summary(self, before: Audit) -> str:
        """Return the counts since an earlier moment."""
        lines = (logged(self.logs) - logged(before.logs)).total()
        matching = (recorded(self.rows) - recorded(before.rows)) & (
            logged(self.logs) - logged(before.logs)
        )
        return (
            f"The auditor wrote {len(self.rows) - len(before.rows)} events. They include "
            f"{matching.total()} of the {lines} transitions in the logs, and "
            f"{(self.missed - before.missed).total()} events were announced as missed."
        )
