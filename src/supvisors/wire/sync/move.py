"""Finds a client's place in a journal that its cursor does not refer to.

Journals number their records differently, but each has the events of one host in the same order.
The highest event numbers therefore give the place, host by host. They cover only the latest runs of
each supervisord, so the journal's index is needed to recognise the earlier runs.
"""

from __future__ import annotations

from itertools import takewhile

from supvisors.wire.dialect2 import LOST_SUFFIX, Boot, Boots, Source
from supvisors.wire.sync.outputs import ProcessRecord
from supvisors.wire.sync.watermarks import HighWatermarks


class Move:
    """Decides which records of another journal precede a client's cursor.

    Args:
        boots: the index of that journal.
        high: the events that the client has.
        t: the time of the cursor as Unix time in ms, or 0 if it is unknown.

    Attributes:
        has_common_boot: whether the client and the journal know the same run of any supervisord.
        is_uncertain: whether events may be missing that no event number reveals.
        unknown: the last event before the cursor of each host that the client does not know.
    """

    def __init__(self, boots: Boots, high: HighWatermarks, t: int) -> None:
        self.t = t
        self.has_common_boot = False
        self.is_uncertain = False
        self.unknown: list[Source] = []
        self._high = high
        #: By address: the last record of the runs that precede the cursor, and the other runs.
        self._past: dict[str, int] = {}
        self._later: dict[str, list[Boot]] = {}
        #: The hosts whose runs in the journal all precede those that the client knows. The
        #: publisher was off, and has yet to fetch their events.
        self._behind: set[str] = set()
        for address, runs in sorted(boots.items()):
            count = self._count_past(address, runs)
            self._past[address] = max((run.record for run in runs[:count]), default=0)
            self._later[address] = runs[count:]

    @property
    def is_behind(self) -> bool:
        """Whether the publisher has not reached the client's place for some host."""
        return bool(self._behind)

    def is_past(self, event: ProcessRecord) -> bool:
        """Return whether an event belongs to a run that precedes the cursor."""
        address, boot, _ = event.id
        if event.record is not None and event.record <= self._past.get(address, 0):
            return True
        # The publication time of a fetched event is too late, so use the time on its host.
        if event.body.now_s > self.t // 1000:
            self._behind.discard(address)
        return self.is_past_run(address, boot)

    def is_past_run(self, address: str, boot: str) -> bool:
        """Return whether the publisher is still catching up with runs that the client has left."""
        if boot in self._high.boots(address):
            self._behind.discard(address)
        return address in self._behind

    def pop_runs_before(self, address: str, boot: str | None) -> list[Source]:
        """Return and forget the last event of each run before `boot`, or of all runs for None."""
        runs = self._later.get(address, [])
        passed = list(takewhile(lambda run: run.id != boot, runs))
        del runs[: len(passed)]
        return [(address, run.id, run.last) for run in passed]

    def end_replay(self) -> list[Source]:
        """Return the last event of each run that the replay has not passed."""
        self._past.clear()
        return [last for address in self._later for last in self.pop_runs_before(address, None)]

    def _count_past(self, address: str, runs: list[Boot]) -> int:
        known = self._high.boots(address)
        common = [index for index, run in enumerate(runs) if run.id in known]
        if common:
            self.has_common_boot = True
            return common[-1]
        count = len(list(takewhile(lambda run: run.t <= self.t, runs)))
        if not known and count:
            self.unknown.append((address, runs[count - 1].id, runs[count - 1].last))
        elif known and not address.endswith(LOST_SUFFIX):
            if count < len(runs):
                self.is_uncertain = True
            else:
                self._behind.add(address)
        return count
