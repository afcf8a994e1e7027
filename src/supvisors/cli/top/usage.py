"""The CPU and memory use of hosts and processes, for the tables of `top`.

A figure is requested when it is drawn. A host is therefore polled only while one of its figures is
on the screen, or while a table is sorted by such figures.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final, Literal, NamedTuple

from supvisors.api.results import HostStatistics, ProcessStatistics
from supvisors.cli.top.poller import Poller
from supvisors.cli.top.port_reader import now_s
from supvisors.client.errors import CommandError
from supvisors.client.methods import CommandMethods

#: How often a host is polled for a figure on the screen, and for one that only sorts a row.
SHOWN_PERIOD_S: Final = 5.0
SORTED_PERIOD_S: Final = 30.0
#: An older figure is not shown. It still sorts its row, which is polled less often.
SHOWN_AGE_MAX_S: Final = 20.0
#: A host is no longer polled if its figures were not needed for this long.
DEMAND_S: Final = 2.0
#: These allow 40 queries per second at most. A host needs up to one step for its measurement.
THREADS: Final = 20
STEP_S: Final = 0.5

#: The kind of figures, and a host.
_Query = tuple[Literal["host", "processes"], str]


class _Reading(NamedTuple):
    requested_s: float
    host: HostStatistics | None = None
    processes: Mapping[str, ProcessStatistics] = {}


_NEVER: Final = _Reading(-math.inf)


class UsageReader:
    """Polls the statistics that were recently needed, in threads.

    Args:
        client: returns a client for the agent; raises `CommandError`.
    """

    def __init__(self, client: Callable[[], CommandMethods]) -> None:
        self._client = client
        self._readings: dict[_Query, _Reading] = {}
        #: When each query was last needed, by whether its figure was on the screen.
        self._needed_s: dict[bool, dict[_Query, float]] = {True: {}, False: {}}
        self._pending: set[_Query] = set()
        self._lock = threading.Lock()
        self._pollers = [Poller(self._poll, STEP_S * n / THREADS) for n in range(THREADS)]

    def host(self, name: str, *, is_shown: bool) -> HostStatistics | None:
        """Return the last figures of a host, or None if they are unknown."""
        return self._reading(("host", name), is_shown=is_shown).host

    def process(
        self, name: str, host: str, changed_s: float, *, is_shown: bool
    ) -> ProcessStatistics | None:
        """Return the last figures of the copy of a process on a host, or None if they are unknown.

        Args:
            changed_s: when the process last changed, by `now_s`. Figures that were requested before
                may belong to an earlier run.
        """
        reading = self._reading(("processes", host), is_shown=is_shown)
        return reading.processes.get(name) if reading.requested_s >= changed_s else None

    def close(self) -> None:
        for poller in self._pollers:
            poller.close()

    def _reading(self, query: _Query, *, is_shown: bool) -> _Reading:
        self._needed_s[is_shown][query] = at_s = now_s()
        reading = self._readings.get(query, _NEVER)
        return _NEVER if is_shown and reading.requested_s < at_s - SHOWN_AGE_MAX_S else reading

    def _next_query(self) -> _Query | None:
        """Return the query that has been due the longest, preferring figures on the screen."""
        at_s = now_s()
        for is_shown, period_s in ((True, SHOWN_PERIOD_S), (False, SORTED_PERIOD_S)):
            waiting = [
                (self._readings.get(query, _NEVER).requested_s, query)
                for query, needed_s in self._needed_s[is_shown].copy().items()
                if needed_s > at_s - DEMAND_S and query not in self._pending
            ]
            if waiting and min(waiting)[0] < at_s - period_s:
                return min(waiting)[1]
        return None

    def _poll(self) -> float:
        with self._lock:
            if (query := self._next_query()) is None:
                return STEP_S
            self._pending.add(query)
        kind, host = query
        reading = _Reading(now_s())
        with suppress(CommandError):  # `supvisors stats` shows the reason
            if kind == "host":
                reading = reading._replace(host=self._client().get_host_statistics(host))
            else:
                samples = self._client().get_process_statistics(host)
                reading = reading._replace(processes={each["namespec"]: each for each in samples})
        self._readings[query] = reading
        self._pending.discard(query)
        return max(0.0, reading.requested_s + STEP_S - now_s())
