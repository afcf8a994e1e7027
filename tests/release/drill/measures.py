"""Computes the outage, the overlap and the failures of one event from recorded observations."""

from __future__ import annotations

import itertools
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

#: The service is available if it has responded for this long, with no gap above GAP_S_MAX.
STEADY_S = 3.0
GAP_S_MAX = 1.5
#: During a longer outage, the health must not be Healthy throughout.
HEALTHY_OUTAGE_S_MAX = 10.0
#: No alarm panel may be green for longer during one outage.
GREEN_OUTAGE_S_MAX = 15.0


class Copy(NamedTuple):
    """One copy of a program: a process that supervisord spawned, together with its children."""

    program: str
    host: str
    process_group: int


def duplicated(copies: Iterable[Copy]) -> list[str]:
    """Return the programs that have more than one copy."""
    counts = Counter(copy.program for copy in copies)
    return sorted(program for program, count in counts.items() if count > 1)


@dataclass(frozen=True)
class Observations:
    """The observations of one period, in the order of their monotonic times.

    Attributes:
        responses_s: the times at which the client received a correct response.
        copies: samples of the process tables of all hosts.
        health: samples of the service's health status, from every host that responded.
        green: samples of the hosts whose alarm panels were green.
    """

    begin_s: float
    end_s: float
    responses_s: Sequence[float]
    copies: Sequence[tuple[float, frozenset[Copy]]]
    health: Sequence[tuple[float, str]]
    green: Sequence[tuple[float, frozenset[str]]] = ()

    def _gaps(self, since_s: float) -> list[tuple[float, float]]:
        responses_s = (time_s for time_s in self.responses_s if time_s > since_s)
        return list(itertools.pairwise([since_s, *responses_s, self.end_s]))

    def outage_s(self) -> float:
        """Return the longest time without a response."""
        return max(end_s - begin_s for begin_s, end_s in self._gaps(self.begin_s))

    def overlap_s(self) -> float:
        """Return the total time during which any program had two copies."""
        samples = itertools.pairwise([*self.copies, (self.end_s, frozenset[Copy]())])
        return sum(end_s - begin_s for (begin_s, now), (end_s, _) in samples if duplicated(now))

    def green_s(self, *, is_hang: bool = False) -> float:
        """Return the longest time for which one host's panel was green during one outage.

        Args:
            is_hang: count only from the moment at which the status showed the failed check.
        """
        failed = (time_s for time_s, status in self.health if status != "Healthy")
        since_s = next(failed, self.begin_s) if is_hang else self.begin_s
        totals_s = [0.0]
        for begin_s, end_s in self._gaps(since_s):
            if end_s - begin_s > GAP_S_MAX:
                samples = [each for each in self.green if begin_s <= each[0] <= end_s]
                by_host: defaultdict[str, float] = defaultdict(float)
                for (time_s, hosts), (next_s, _) in itertools.pairwise(samples):
                    for host in hosts:
                        by_host[host] += next_s - time_s
                totals_s += by_host.values()
        return max(totals_s)

    def restarts(self, faulty: Collection[str]) -> list[str]:
        """Return the program of each copy that appeared in the period, except the faulty ones."""
        new = {copy for _, copies in self.copies for copy in copies} - self.copies[0][1]
        return sorted(copy.program for copy in new if copy.program not in faulty)

    def is_available(self) -> bool:
        """Return whether the service responded steadily at the end of the period."""
        gaps = self._gaps(self.end_s - STEADY_S)
        return all(end_s - begin_s <= GAP_S_MAX for begin_s, end_s in gaps)

    def failures(self, *, is_hang: bool = False) -> list[str]:
        """Return the reasons why the event has failed, or an empty list."""
        found = []
        if not self.is_available():
            found.append("the service did not return")
        if programs := duplicated(self.copies[-1][1]):
            found.append(f"two copies remain of {', '.join(programs)}")
        for begin_s, end_s in self._gaps(self.begin_s):
            if end_s - begin_s > HEALTHY_OUTAGE_S_MAX:
                shown = {status for time_s, status in self.health if begin_s < time_s < end_s}
                if shown == {"Healthy"}:
                    found.append(f"Healthy throughout an outage of {end_s - begin_s:.0f} s")
        if (green_s := self.green_s(is_hang=is_hang)) > GREEN_OUTAGE_S_MAX:
            found.append(f"a panel was green for {green_s:.0f} s of an outage")
        return found
