"""Derives from the injected faults when information had certainly spread through the cluster.

The checker cannot know what an agent knew. It knows when an agent *had to* know: after a calm
period, in which no fault was active and the cluster had had time to recover from the last one.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from tests.support.checker.history import NEVER, Fault, FaultKind, History, Run

Period = tuple[float, float]

_HIDES_HOST: Final = (FaultKind.UNREACHABLE, FaultKind.FENCED)


class Timeline:
    """The calm and disturbed periods of a history."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._configuration = history.configuration
        self._deadlines = history.configuration.deadlines
        self._cache: dict[tuple[bool, tuple[str, ...]], list[Period]] = {}

    def calm_after(self, at_s: float, *hosts: str, lasting_s: float = 0.0) -> float:
        """Return by when the master and all live hosts know of something that happened at `at_s`.

        Args:
            hosts: hosts that must be up too. The result is `NEVER` if one of them never is again.
            lasting_s: how much longer the calm period must last.
        """
        length_s = self._deadlines.message_s + lasting_s
        return _end_of_gap(self._periods(hosts, is_global=True), at_s, length_s)

    def delivered(self, at_s: float, sender: str, receiver: str) -> float:
        """Return by when `receiver` has a command that `sender` acknowledged at `at_s`."""
        hosts: tuple[str, ...] = (sender, receiver)
        directors = self._history.directors_at(at_s)
        if not set(hosts) <= set(directors):
            hosts += directors  # members communicate through directors
        periods = self._periods(hosts, is_global=False)
        return _end_of_gap(periods, at_s, self._deadlines.message_s)

    def is_calm(self, start_s: float, end_s: float) -> bool:
        """Return whether no fault disturbed any host in a period."""
        return not _overlaps(self._periods((), is_global=True), start_s, end_s)

    def is_disturbed(self, host: str, start_s: float, end_s: float) -> bool:
        """Return whether a host had a fault in a period, or was recovering from one."""
        return _overlaps(self._periods((host,), is_global=False), start_s, end_s)

    def has_fault(self, host: str, start_s: float, end_s: float) -> bool:
        """Return whether a fault of a host was active in a period, or had only just ended."""
        return any(
            host in fault.hosts
            and fault.start_s <= end_s
            and start_s <= fault.end_s + self._deadlines.message_s
            for fault in self._history.faults
        )

    def is_concurrent(self, run: Run, ended: Run) -> bool:
        """Return whether a run began while one fault still hid the end of a run on another host."""
        return run.host != ended.host and any(
            ended.host in fault.hosts and fault.start_s <= ended.end_s <= run.start_s <= fault.end_s
            for fault in self._history.faults
        )

    def is_partitioned(self, host: str, at_s: float) -> bool:
        """Return whether a master may act as if a host were dead, although it is not.

        That takes both a fault that hides the host and a declaration of its loss. Declaring a
        reachable host lost excuses nothing.
        """
        if self._configuration.allows_two_masters and self._may_have_diverged(at_s):
            return True
        periods = self._periods((host,), is_global=False)
        return any(
            loss.host == host
            and loss.at_s <= at_s <= _end_of_gap(periods, loss.at_s, self._deadlines.message_s)
            and any(host in fault.hosts for fault in self._recent(loss.at_s, _HIDES_HOST))
            for loss in self._history.losses
        )

    def losses_s(self, host: str) -> list[float]:
        """Return when a host was declared lost, except when it was reachable and running."""
        kinds = (*_HIDES_HOST, FaultKind.HOST_DOWN, FaultKind.ORPHANED)
        return [
            loss.at_s
            for loss in self._history.losses
            if loss.host == host and any(host in f.hosts for f in self._recent(loss.at_s, kinds))
        ]

    def faults(self, kind: FaultKind, host: str) -> list[Fault]:
        """Return the faults of one kind that affected a host."""
        return [f for f in self._history.faults if f.kind is kind and host in f.hosts]

    def next_boot(self, host: str, at_s: float) -> float:
        """Return when a host first came up after `at_s`."""
        ends_s = (fault.end_s for fault in self.faults(FaultKind.HOST_DOWN, host))
        return min((end_s for end_s in ends_s if end_s >= at_s), default=NEVER)

    def is_back(self, host: str, at_s: float) -> bool:
        """Return whether a host was ever up for long enough to report after `at_s`."""
        return self.calm_after(at_s, host) < NEVER

    def clock_spread_s(self, at_s: float) -> float:
        """Return by how much two timestamps that were written until `at_s` can be wrong."""
        offsets_s = [offset_s for set_s, offset_s in self._history.clock_offsets if set_s <= at_s]
        return max(offsets_s, default=0.0) - min(offsets_s, default=0.0)

    def may_seem_reversed(self, host: str, first_s: float, second_s: float) -> bool:
        """Return whether clocks may reverse two commands, of which one was on an isolated host."""
        is_close = 0.0 <= second_s - first_s <= self.clock_spread_s(second_s)
        return is_close and self.has_fault(host, first_s, second_s)

    def _may_have_diverged(self, at_s: float) -> bool:
        """Return whether hosts that need no majority may have worked without each other."""
        faults = [
            fault
            for fault in self._history.faults
            if 0.0 < fault.start_s <= at_s <= self.calm_after(fault.start_s)
        ]
        hosts = {host for fault in faults for host in fault.hosts}
        return len(hosts) > 1 or any(fault.kind in _HIDES_HOST for fault in faults)

    def _recent(self, at_s: float, kinds: Iterable[FaultKind]) -> list[Fault]:
        return [
            fault
            for fault in self._history.faults
            if fault.kind in kinds
            and fault.start_s <= at_s <= fault.end_s + self._deadlines.recovery_s
        ]

    def _periods(self, hosts: tuple[str, ...], *, is_global: bool) -> list[Period]:
        """Return the disturbed periods of some hosts, or of all, sorted by their start."""
        if (is_global, hosts) not in self._cache:
            periods = []
            for fault in self._history.faults:
                is_named = any(host in fault.hosts for host in hosts)
                end_s = fault.end_s
                if fault.kind is FaultKind.HOST_DOWN and end_s == NEVER and not is_named:
                    end_s = fault.start_s  # the others must continue without this host
                if is_named or is_global:
                    periods.append((fault.start_s, end_s + self._deadlines.recovery_s))
            self._cache[is_global, hosts] = sorted(periods)
        return self._cache[is_global, hosts]


def _end_of_gap(periods: list[Period], from_s: float, length_s: float) -> float:
    """Return the end of the first stretch of `length_s` that lies outside all periods."""
    for start_s, end_s in periods:
        if start_s >= from_s + length_s:
            break
        from_s = max(from_s, end_s)
    return from_s + length_s


def _overlaps(periods: list[Period], start_s: float, end_s: float) -> bool:
    return any(first_s <= end_s and start_s < last_s for first_s, last_s in periods)
