"""The timeline of `top`: recent process events, cluster events and lost-event markers.

Memory use is bounded. Process events have a separate limit, so a flood of them cannot evict the
other entries.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Final

from supvisors.api.results import HistoryEntryBody
from supvisors.cli.show.console import BAD, BUSY
from supvisors.cli.top.text import Span, state_span
from supvisors.daemon.clock import wall_clock_ms
from supvisors.domain.model import SKIPPED_EVENT, ProcessFacts, ProcessState, namespec
from supvisors.wire.sync.outputs import Event, Gap, Missed

ENTRIES_MAX: Final = 2_000
_EXIT_STATES: Final = (ProcessState.EXITED, ProcessState.BACKOFF, ProcessState.FATAL)


@dataclass(frozen=True, slots=True, eq=False)
class TimelineEntry:
    """One row of the timeline. Entries compare by identity, so equal-looking rows stay distinct."""

    date_ms: int
    name: str
    what: Span
    why: str = ""
    is_problem: bool = False

    @property
    def search_text(self) -> str:
        return f"{self.name} {self.what[0]} {self.why}"


class Timeline:
    """Stores up to `ENTRIES_MAX` process events, and as many other entries."""

    def __init__(self) -> None:
        self._events: deque[TimelineEntry] = deque(maxlen=ENTRIES_MAX)
        self._others: deque[TimelineEntry] = deque(maxlen=ENTRIES_MAX)
        self._last_batch: set[tuple[object, ...]] = set()

    def newest_first(self) -> list[TimelineEntry]:
        return sorted([*self._others, *self._events], key=attrgetter("date_ms"))[::-1]

    def add_event(self, event: Event) -> None:
        body = event.body
        facts = event.facts or ProcessFacts()
        exit_reason = exit_text(facts) if body.state in _EXIT_STATES else ""
        why = " · ".join(filter(None, (f"on {body.address}", exit_reason or facts.reason)))
        name = namespec(body.group, body.name)
        state = state_span(body.state, body.expected)
        self._events.append(
            TimelineEntry(event.t, name, state, why, has_failed(body.state, body.expected))
        )

    def add_history(self, batch: Sequence[HistoryEntryBody]) -> None:
        """Add polled cluster events, such as elections, except repeats of the previous poll."""
        for entry in batch:
            # The process events already show each crash.
            if entry["kind"] != "crash" and tuple(entry.values()) not in self._last_batch:
                is_problem = entry["failure"]
                name = entry["who"] or "Supvisors"
                what = (entry["what"], BAD if is_problem else "")
                self._others.append(
                    TimelineEntry(entry["date_ms"], name, what, entry["why"], is_problem)
                )
        self._last_batch = {tuple(entry.values()) for entry in batch}

    def add_notice(self, text: str, date_ms: int | None) -> None:
        date_ms = date_ms or wall_clock_ms()
        self._others.append(TimelineEntry(date_ms, "—", (text, BUSY), is_problem=True))


def has_failed(state: ProcessState, is_expected: bool) -> bool:
    """Return whether a process is FATAL, in BACKOFF or UNKNOWN, or has exited unexpectedly."""
    failed = (ProcessState.FATAL, ProcessState.BACKOFF, ProcessState.UNKNOWN)
    return state in failed or not is_expected


def exit_text(facts: ProcessFacts) -> str:
    """Describe how the process last exited or failed to spawn; return '' if it has not."""
    if facts.signal is not None:
        return f"signal {facts.signal}"
    return facts.spawn_error if facts.exit_code is None else f"exit {facts.exit_code}"


def gap_text(gap: Gap | Missed) -> str:
    """Return a message that describes the lost events."""
    count = f"{gap.last - gap.first + 1:,}" if gap.last else "some"
    if isinstance(gap, Missed) and gap.last == SKIPPED_EVENT:
        return f"gap: events from {gap.address} may have been lost before its supervisord restarted"
    if isinstance(gap, Missed):
        return f"gap: {count} event(s) from {gap.address} were lost"
    action = "were not received" if gap.last else "may be missing"
    return f"gap: {count} '{gap.header}' message(s) {action}"
