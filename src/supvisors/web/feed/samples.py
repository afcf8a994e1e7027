"""Keeps the last ten minutes of host and process statistics.

All hosts and processes are sampled at a low rate, up to fixed limits, so that a chart has data as
soon as it is opened. The local host, and anything that a client has requested in the last ten
minutes, is sampled at the full rate.
"""

from __future__ import annotations

import asyncio
import itertools
import time
from collections import deque
from typing import Any, Final

from supvisors.api.results import StatisticsHistoryBody
from supvisors.domain.model import AddressState
from supvisors.web.agent_link import AgentLink
from supvisors.web.feed.feed import Feed
from supvisors.web.problems import HttpError

PERIOD_S: Final = 5
RETENTION_S: Final = 600
#: The maximum number of requested series. The least recently requested one is dropped.
REQUESTED_MAX: Final = 64
#: The other series are sampled once in this many periods, and only within these limits.
BACKGROUND_PERIODS: Final = 6
BACKGROUND_HOSTS_MAX: Final = 50
BACKGROUND_SERIES_MAX: Final = 1000

#: An address, and a namespec or '' for the host itself.
_Key = tuple[str, str]


class StatisticsHistory:
    """Series of samples by address and namespec. The namespec is '' for the host itself."""

    def __init__(self, agent: AgentLink, feed: Feed) -> None:
        self._agent = agent
        self._feed = feed
        #: Pairs of a `time.monotonic` value and a sample, the oldest first.
        self._series: dict[_Key, deque[tuple[float, Any]]] = {}
        #: The `time.monotonic` value of the last request for a series, the least recent first.
        self._requested: dict[_Key, float] = {}

    async def run(self) -> None:
        """Collect samples until the task is cancelled."""
        for number in itertools.count():
            if self._feed.summary.address:
                self._request((self._feed.summary.address, ""))
            self._expire()
            # Each period samples a different subset of the hosts, which spreads the queries.
            due = self._background_hosts()[number % BACKGROUND_PERIODS :: BACKGROUND_PERIODS]
            queries = {(address, bool(name)) for address, name in self._requested}
            queries.update(itertools.product(due, (False, True)))
            sampling = (self._sample(*query, keeps_all=query[0] in due) for query in queries)
            await asyncio.gather(asyncio.sleep(PERIOD_S), *sampling)

    async def history(self, address: str, namespec: str) -> StatisticsHistoryBody:
        """Return the samples. Raise `HttpError` if there are none and sampling fails."""
        keys = {(address, ""), (address, namespec)}
        for key in keys:
            self._request(key)
        empty = [key for key in keys if key not in self._series]
        for problem in await asyncio.gather(*(self._sample(a, bool(n)) for a, n in empty)):
            if problem is not None:
                for key in (key for key in keys if key not in self._series):
                    self._requested.pop(key, None)  # stop sampling it
                raise problem
        return StatisticsHistoryBody(
            host=self._samples((address, "")),
            process=self._samples((address, namespec)) if namespec else [],
        )

    def _samples(self, key: _Key) -> list[Any]:
        return [sample for _, sample in self._series.get(key, ())]

    def _background_hosts(self) -> list[str]:
        addresses = self._feed.cluster.addresses
        running = (name for name, each in addresses.items() if each.state is AddressState.RUNNING)
        return list(itertools.islice(running, BACKGROUND_HOSTS_MAX))

    def _request(self, key: _Key) -> None:
        self._requested.pop(key, None)
        if len(self._requested) >= REQUESTED_MAX:
            local = self._feed.summary.address, ""
            dropped = next(each for each in self._requested if each != local)
            del self._requested[dropped]
            self._series.pop(dropped, None)  # only the requested series may be long
        self._requested[key] = time.monotonic()

    def _expire(self) -> None:
        oldest_s = time.monotonic() - RETENTION_S
        self._requested = {key: at_s for key, at_s in self._requested.items() if at_s > oldest_s}
        for series in self._series.values():
            while series and series[0][0] <= oldest_s:
                series.popleft()
        self._series = {key: series for key, series in self._series.items() if series}

    async def _sample(
        self, address: str, of_processes: bool, *, keeps_all: bool = False
    ) -> HttpError | None:
        """Query a host, and keep the requested samples, or with `keeps_all` as many as fit."""
        method = "get_process_statistics" if of_processes else "get_host_statistics"
        try:
            found = await self._agent.query(method, address)
        except HttpError as problem:
            return problem  # the timestamps of the samples show the gap
        now = time.monotonic()
        samples = found if of_processes else [found]
        for sample in samples:
            key = address, sample.get("namespec", "")
            has_room = not of_processes or len(self._series) < BACKGROUND_SERIES_MAX
            if key in self._requested or (keeps_all and (has_room or key in self._series)):
                series = self._series.setdefault(key, deque())
                if not series or now > series[-1][0] + 1:
                    series.append((now, sample))
        return None
