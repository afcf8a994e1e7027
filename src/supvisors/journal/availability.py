"""Counts how long each application has had each health status, over the last 24 hours.

Process events cannot provide this afterwards: they do not show what should have run, and a busy day
has millions of them. So the time is counted as it passes, and the totals are stored in the journal.
Time that was not observed is never attributed to a status.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Mapping
from functools import lru_cache
from operator import add
from typing import Annotated, Final, NamedTuple

import msgspec

from supvisors.core.protocol.outputs import EventOutput, Publish, PublishRemoval
from supvisors.domain.model import ApplicationState, ApplicationStatus, HealthLevel
from supvisors.journal.journal import Journal
from supvisors.journal.records import AVAILABILITY_WINDOW_MS

PERIOD_MS: Final = 1_800_000
#: How often the current period is stored. A killed agent has no data for the time since then.
SAVE_PERIOD_MS: Final = 60_000

_Duration = Annotated[int, msgspec.Meta(ge=0)]


class Durations(NamedTuple):
    """The time that one application has spent in each status during one period, in ms.

    The first four fields are in the order of `HealthLevel`. `stopped_ms` is the time during which
    the application was STOPPED and Healthy, because none of its processes should run.
    """

    healthy_ms: _Duration = 0
    progressing_ms: _Duration = 0
    degraded_ms: _Duration = 0
    down_ms: _Duration = 0
    stopped_ms: _Duration = 0


_FIELD_OF: Final = {level.value: index for index, level in enumerate(HealthLevel)}
_STOPPED_FIELD: Final = len(_FIELD_OF)
_NO_DATA: Final = Durations()


class Availability:
    """The durations of all applications, by period. All times are POSIX ms.

    Args:
        journal: saves the durations across restarts. With None they are held only in memory.
    """

    def __init__(self, journal: Journal | None) -> None:
        self._journal: Journal | None = None
        #: by the start of the period, and by application
        self._periods: dict[int, dict[str, Durations]] = {}
        self._states: dict[str, ApplicationState] = {}
        #: by application: the index of the field of `Durations` to which time is being added
        self._fields: dict[str, int] = {}
        self._counted_ms = 0
        self._valid_until_ms = 0
        self._saved_ms = 0
        self._unsaved: set[int] = set()
        if journal is not None:
            self.attach(journal)

    def attach(self, journal: Journal) -> None:
        """Add the durations that a journal has stored, and save all later ones in it."""
        self._journal = journal
        for start_ms, data in journal.take_availability().items():
            with contextlib.suppress(ValueError, RecursionError):  # the period then has no data
                for name, stored in msgspec.json.decode(data, type=dict[str, Durations]).items():
                    self._add(start_ms, sys.intern(name), stored)

    def track(self, output: EventOutput) -> None:
        """Remember the state of an application if `output` publishes or removes one."""
        match output:
            case Publish(ApplicationStatus(name, state), gone=False):
                self._states[name] = state
            case Publish(ApplicationStatus(name)) | PublishRemoval(ApplicationStatus(name)):
                self._states.pop(name, None)

    def observe(self, now_ms: int, health: Mapping[str, str]) -> None:
        """Count the time from now on for these health statuses. Other applications have no data."""
        self._count(now_ms)
        self._fields = {
            name: _STOPPED_FIELD
            if level == HealthLevel.HEALTHY and self._states[name] is ApplicationState.STOPPED
            else _FIELD_OF[level]
            for name, level in health.items()
            if name in self._states and level in _FIELD_OF
        }

    def tick(self, now_ms: int, valid_ms: int) -> None:
        """Confirm the last observation for another `valid_ms`, and save the durations when due.

        The time during which the agent is suspended therefore has no data.
        """
        self._count(now_ms)
        self._valid_until_ms = now_ms + valid_ms
        if abs(now_ms - self._saved_ms) >= SAVE_PERIOD_MS:
            self.save(now_ms)

    def save(self, now_ms: int) -> None:
        """Store the periods that have changed, and drop those that have expired."""
        self._count(now_ms)
        self._saved_ms = now_ms
        self._periods = {
            start_ms: period
            for start_ms, period in self._periods.items()
            if abs(now_ms - start_ms) < AVAILABILITY_WINDOW_MS
        }
        self._unsaved &= self._periods.keys()
        if self._journal is not None:
            for start_ms in sorted(self._unsaved):
                data = msgspec.json.encode(self._periods[start_ms])
                self._journal.put_availability(start_ms, data)
            self._unsaved.clear()

    def of(self, name: str, now_ms: int) -> dict[int, Durations] | None:
        """Return an application's durations by the start of each period, the oldest first.

        The last period is the current one. The result is None if the application is unknown.
        """
        current_ms = now_ms - now_ms % PERIOD_MS
        if name not in self._states and not any(name in each for each in self._periods.values()):
            return None
        starts = range(current_ms - AVAILABILITY_WINDOW_MS + PERIOD_MS, now_ms + 1, PERIOD_MS)
        found = {each: self._periods.get(each, {}).get(name, _NO_DATA) for each in starts}
        if name in self._fields:  # counting all applications here would make each query slow
            for start_ms, length_ms in self._uncounted(now_ms).items():
                found[start_ms] = _sum(found[start_ms], _only(self._fields[name], length_ms))
        return found

    def _uncounted(self, now_ms: int) -> dict[int, int]:
        """Return the observed time since the last count, by the start of its period."""
        begin_ms = max(self._counted_ms, now_ms - AVAILABILITY_WINDOW_MS + PERIOD_MS)
        end_ms = min(now_ms, self._valid_until_ms)
        if end_ms <= begin_ms:
            return {}
        return {
            start_ms: min(end_ms, start_ms + PERIOD_MS) - max(begin_ms, start_ms)
            for start_ms in range(begin_ms - begin_ms % PERIOD_MS, end_ms, PERIOD_MS)
        }

    def _count(self, now_ms: int) -> None:
        if self._fields:
            for start_ms, length_ms in self._uncounted(now_ms).items():
                self._unsaved.add(start_ms)
                for name, field in self._fields.items():
                    self._add(start_ms, name, _only(field, length_ms))
        self._counted_ms = now_ms

    def _add(self, start_ms: int, name: str, more: Durations) -> None:
        period = self._periods.setdefault(start_ms, {})
        period[name] = _sum(period.get(name, _NO_DATA), more)


@lru_cache(maxsize=8)
def _only(field: int, length_ms: int) -> Durations:
    return Durations(**{Durations._fields[field]: length_ms})


@lru_cache(maxsize=64)
def _sum(first: Durations, second: Durations) -> Durations:
    """Add two values. The cache makes applications with equal durations share one instance."""
    return Durations(*map(add, first, second))
