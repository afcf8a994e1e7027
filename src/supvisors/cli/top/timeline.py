"""The last process events, history entries and gaps, by date.

Invariants: memory is bounded; a flood of events pushes out no history entry and no gap.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Final

from supvisors.api.results import HistoryEntryBody
from supvisors.cli.show.console import BAD, BUSY
from supvisors.cli.top.text import Span, state_span
from supvisors.model import ProcessFacts, ProcessState, namespec
from supvisors.wire.sync.outputs import Event, Gap, Missed

ENTRIES_MAX: Final = 2_000
_ENDS: Final = (ProcessState.EXITED, ProcessState.BACKOFF, ProcessState.FATAL)


@dataclass(frozen=True, slots=True, eq=False)
class TimelineEntry:
    """One row of the timeline. Two that read alike are still two."""

    date_ms: int
    name: str
    what: Span
    why: str = ""
    is_wrong: bool = False

    @property
    def words(self) -> str:
        return f"{self.name} {self.what[0]} {self.why}"


class Timeline:
    """Keeps `ENTRIES_MAX` events, and as many other entries."""

    def __init__(self) -> None:
        self._events: deque[TimelineEntry] = deque(maxlen=ENTRIES_MAX)
        self._others: deque[TimelineEntry] = deque(maxlen=ENTRIES_MAX)
        self._last_batch: set[tuple[object, ...]] = set()

    def newest_first(self) -> list[TimelineEntry]:
        return sorted([*self._others, *self._events], key=attrgetter("date_ms"))[::-1]

    def add_event(self, event: Event) -> None:
        body = event.body
        facts = event.facts or ProcessFacts()
        ended = exit_text(facts) if body.state in _ENDS else ""
        why = " · ".join(filter(None, (f"on {body.address}", ended or facts.reason)))
        name = namespec(body.group, body.name)
        state = state_span(body.state, body.expected)
        self._events.append(
            TimelineEntry(event.t, name, state, why, has_failed(body.state, body.expected))
        )

    def add_history(self, batch: Sequence[HistoryEntryBody]) -> None:
        """Take the entries that the batch before did not have."""
        for entry in batch:
            if tuple(entry.values()) not in self._last_batch:
                is_wrong = entry.get("failure", False)  # an agent that was not restarted lacks it
                name = entry["who"] or "Supvisors"
                what = (entry["what"], BAD if is_wrong else "")
                self._others.append(
                    TimelineEntry(entry["date_ms"], name, what, entry["why"], is_wrong)
                )
        self._last_batch = {tuple(entry.values()) for entry in batch}

    def add_notice(self, text: str, date_ms: int | None) -> None:
        date_ms = date_ms or time.time_ns() // 1_000_000
        self._others.append(TimelineEntry(date_ms, "—", (text, BUSY), is_wrong=True))


def has_failed(state: ProcessState, is_expected: bool) -> bool:
    """Tell whether a process in this state is wrong by itself."""
    failed = (ProcessState.FATAL, ProcessState.BACKOFF, ProcessState.UNKNOWN)
    return state in failed or not is_expected


def exit_text(facts: ProcessFacts) -> str:
    """Return how the last run ended, '' when none did."""
    if facts.signal is not None:
        return f"signal {facts.signal}"
    return facts.spawn_error if facts.exit_code is None else f"exit {facts.exit_code}"


def gap_text(gap: Gap | Missed) -> str:
    """Return what is missing."""
    count = f"{gap.last - gap.first + 1:,}" if gap.last else "some"
    if isinstance(gap, Missed):
        return f"gap: {count} event(s) from {gap.address} were lost"
    verb = "were not received" if gap.last else "may be missing"
    return f"gap: {count} '{gap.header}' message(s) {verb}"
