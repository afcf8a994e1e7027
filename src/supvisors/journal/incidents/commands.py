"""Finds the operator's command that has caused a process event.

An event has no command ID. But a process follows only one command at a time, so the targets of the
commands and the times of their plans identify it.
"""

from __future__ import annotations

import math
from bisect import bisect_right, insort
from collections import defaultdict
from operator import attrgetter
from typing import Final

from supvisors.domain.model import application_of
from supvisors.journal.incidents.model import EARLY_MS, Entry, Incident

#: A command that is in progress may be followed by some that start and stop nothing, like a pause.
_RECENT_MAX: Final = 4
_BEGAN: Final = attrgetter("began_ms")


class CommandIndex:
    """The incidents of commands, by the processes and applications to which they apply."""

    def __init__(self) -> None:
        #: The oldest first.
        self._by_target = defaultdict[str, list[Incident]](list)
        self._known: set[tuple[str, Incident]] = set()
        #: When the plan of each has ended, or when it was given if it has no plan.
        self._finished_ms: dict[Incident, float] = {}

    def add(self, command: Incident, entry: Entry) -> None:
        """Note an intent of a command, or the beginning or end of its plan."""
        if entry.code == "intent_received":
            self._finished_ms.setdefault(command, entry.date_ms)
        else:
            self._finished_ms[command] = math.inf if entry.code == "plan_began" else entry.date_ms

        # A command has one incident for each application.
        for target in entry.targets or (entry.who, entry.application):
            if application_of(target) == command.subject and (target, command) not in self._known:
                self._known.add((target, command))
                insort(self._by_target[target], command, key=_BEGAN)

    def cause_of(self, event: Entry) -> Incident | None:
        """Return the command for an event's process that is closest in time, if one is close."""
        at_ms = event.date_ms
        candidates: list[Incident] = []

        # Of equally close commands, prefer one that names the process, and then the latest.
        for target in (event.who, event.application):
            commands = self._by_target[target]
            begun = bisect_right(commands, at_ms, key=_BEGAN)
            candidates += reversed(commands[max(0, begun - _RECENT_MAX) : begun + 1])

        def distance_ms(command: Incident) -> float:
            return max(0, command.began_ms - at_ms, at_ms - self._finished_ms[command])

        close = (c for c in candidates if c.began_ms - EARLY_MS <= at_ms <= c.ended_ms + EARLY_MS)
        return min(close, key=distance_ms, default=None)
