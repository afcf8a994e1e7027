"""Keeps the last ten minutes of host and process statistics.

The local host is always sampled. Other hosts and processes are sampled only for ten minutes after a
client has requested their history, to avoid load in large clusters.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Final

from supvisors.api.results import StatisticsHistoryBody
from supvisors.web.agent_link import AgentLink
from supvisors.web.problems import HttpError

PERIOD_S: Final = 5
RETENTION_S: Final = 600
#: The maximum number of series. The least recently requested one is evicted.
SERIES_MAX: Final = 64


@dataclass
class _Series:
    requested_s: float = 0.0
    #: Pairs of a `time.monotonic` value and a sample.
    samples: deque[tuple[float, Any]] = field(
        default_factory=lambda: deque(maxlen=RETENTION_S // PERIOD_S)
    )

    def recent(self) -> list[Any]:
        return [sample for at_s, sample in self.samples if time.monotonic() < at_s + RETENTION_S]


class StatisticsHistory:
    """Series of samples by address and namespec. The namespec is '' for the host itself.

    Args:
        local: returns the name of this host, or '' while it is unknown.
    """

    def __init__(self, agent: AgentLink, local: Callable[[], str]) -> None:
        self._agent = agent
        self._local = local
        self._series: dict[tuple[str, str], _Series] = {}

    async def run(self) -> None:
        """Collect samples until the task is cancelled."""
        while True:
            if self._local():
                self._track(self._local(), "")
            oldest_s = time.monotonic() - RETENTION_S
            self._series = {
                k: each for k, each in self._series.items() if each.requested_s > oldest_s
            }
            queries = {(address, bool(name)) for address, name in self._series}
            await asyncio.gather(asyncio.sleep(PERIOD_S), *(self._sample(*q) for q in queries))

    async def history(self, address: str, namespec: str) -> StatisticsHistoryBody:
        """Return the samples. Raise `HttpError` if there are none and sampling fails."""
        series = {name: self._track(address, name) for name in ("", namespec)}
        empty = (name for name, each in series.items() if not each.recent())
        for problem in await asyncio.gather(*(self._sample(address, bool(n)) for n in empty)):
            if problem is not None:
                for name in (name for name, each in series.items() if not each.samples):
                    self._series.pop((address, name), None)  # stop sampling it
                raise problem
        return StatisticsHistoryBody(
            host=series[""].recent(), process=series[namespec].recent() if namespec else []
        )

    def _track(self, address: str, namespec: str) -> _Series:
        series = self._series.pop((address, namespec), None) or _Series()
        series.requested_s = time.monotonic()
        if len(self._series) >= SERIES_MAX:
            del self._series[next(key for key in self._series if key != (self._local(), ""))]
        self._series[address, namespec] = series
        return series

    async def _sample(self, address: str, of_processes: bool) -> HttpError | None:
        method = "get_process_statistics" if of_processes else "get_host_statistics"
        try:
            found = await self._agent.query(method, address)
        except HttpError as problem:
            return problem  # the timestamps of the samples show the gap
        now = time.monotonic()
        for sample in found if of_processes else [found]:
            series = self._series.get((address, sample.get("namespec", "")))
            if series is not None and (not series.samples or now > series.samples[-1][0] + 1):
                series.samples.append((now, sample))
        return None
