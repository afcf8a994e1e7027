"""Remembers the processes that an update or a reload ended, so that they start again.

Must not touch: how it is started (`deployment.py`); what ran on a host that was lost
(`host_return.py`).
Invariants: whatever is heard of a process since its group went ends its wait, as any start does.
Tests: tests/core/orchestration/test_update_recovery.py, tests/sim/,
tests/live/test_control_groups.py.

Supervisor stops a group to remove it, and comes back from a reload with programs that have done
nothing yet. Every agent takes note of what was interrupted by that, so that the next master finds
it. What had failed there begins anew too: an operator has looked after it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from typing import Final

from supvisors.core.orchestration.rollout import ApplicationMembers
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.model import (
    BY_COMMAND,
    BY_LOCAL_COMMAND,
    BY_RELOAD,
    PRESENT_STATES,
    ProcessInfo,
    ProcessState,
)

#: How long a group that is removed may take to come back, until its processes go elsewhere.
COMES_BACK_S: Final = 3.0

_STOPS: Final = frozenset({BY_COMMAND, BY_LOCAL_COMMAND, BY_RELOAD})


@dataclass(frozen=True, slots=True)
class InterruptedRun:
    """A process that was interrupted.

    Attributes:
        address: where it ran.
        at_s: when its group went, on the clock of the core.
    """

    address: Address
    at_s: float


class UpdateRecovery:
    """The processes that wait for their next start.

    Args:
        begin_anew: is told of those of which it does not matter any more what became of them.
    """

    def __init__(self, shared: Shared, begin_anew: Callable[[Iterable[str]], None]) -> None:
        self._clock = shared.clock
        self._processes = shared.processes
        self._begin_anew = begin_anew
        self._ended: dict[str, InterruptedRun] = {}
        self._loaded: set[str] = set()

    def replaced(self, address: Address, group: str | None) -> None:
        """An address is about to tell a group anew, or that it is gone; None for all groups."""
        members = [p for p in self._processes.known_to(address) if group in (None, p.group)]
        ended = [p.namespec for p in members if p.managed and self._is_ended(p, address)]
        self._loaded -= {p.namespec for p in members if p.newest is address}
        self._note_ended(address, ended)

    def rebooted(self, address: Address, is_by_hand: Callable[[Process], bool]) -> None:
        """An address has another supervisord, and nobody has declared it lost meanwhile."""
        ran = (p for p in self._processes.known_to(address) if p.awake == [address])
        ended = [p.namespec for p in ran if p.managed and p.rule.single and is_by_hand(p)]
        self._note_ended(address, ended)

    def _note_ended(self, address: Address, ended: list[str]) -> None:
        self._ended.update((name, InterruptedRun(address, self._clock.now)) for name in ended)
        self._begin_anew(ended)

    def changed(self, process: Process, info: ProcessInfo) -> None:
        """Somebody has seen to a process since."""
        self._ended.pop(process.namespec, None)
        self._loaded.discard(process.namespec)
        has_ended = info.state is ProcessState.EXITED and info.expected
        if process.rule.wait_exit and has_ended and self._ended:
            self._loaded.add(process.namespec)

    def prune(self) -> None:
        """Forget what runs again, or what somebody has seen to."""
        if self._ended:
            over = [name for name, ended in self._ended.items() if self._is_over(name, ended)]
            for name in over:
                del self._ended[name]
        else:
            self._loaded.clear()

    @property
    def is_due(self) -> bool:
        """Whether anything waits."""
        return self._ended != {}

    @property
    def names(self) -> Collection[str]:
        """The namespecs of those that wait."""
        return self._ended.keys()

    def home(self, namespec: str) -> Address | None:
        """Return where a process ran that was interrupted; None for any other."""
        ended = self._ended.get(namespec)
        return ended.address if ended is not None else None

    def complete(
        self, due: ApplicationMembers, is_free: Callable[[Process], bool]
    ) -> ApplicationMembers:
        """Return what is to be started, with all that belongs to it, and without what has to wait.

        An application of which nothing runs any more starts as a whole, with the loaders that have
        not done their work since.

        Args:
            due: by application, with those that were interrupted.
            is_free: tells whether a process may be started.
        """
        if not self._ended:
            return due
        whole = {}
        for group, (rule, processes) in due.items():
            members = self._processes.members(group)
            if any(self._is_awaited(member) for member in members):
                continue
            is_down = not any(member.alive for member in members)
            if is_down and any(process.namespec in self._ended for process in processes):
                ranked = [m for m in members if m.rule.start_sequence > 0 and is_free(m)]
                rest = (member for member in ranked if member.namespec not in self._loaded)
                processes = list(dict.fromkeys([*processes, *rest]))
            whole[group] = rule, processes
        return whole

    def _is_awaited(self, process: Process) -> bool:
        """Tell whether the group of a process that was interrupted may still come back."""
        ended = self._ended.get(process.namespec)
        if ended is None or ended.address in process.infos:
            return False
        return self._clock.now < ended.at_s + COMES_BACK_S

    def _is_ended(self, process: Process, address: Address) -> bool:
        """Tell whether this address had the last word on a process, and did not end it well."""
        info = process.infos.get(address)
        if info is None or any(other is not address for other in process.alive):
            return False
        if process.history:
            return process.history[-1].address == address.name and _is_interrupted(info)
        return process.newest is address and _is_interrupted(info)

    def _is_over(self, name: str, ended: InterruptedRun) -> bool:
        process = self._processes.find(name)
        if process is None:
            return self._clock.now >= ended.at_s + COMES_BACK_S
        info = process.infos.get(ended.address)
        return bool(process.present) or (info is not None and info.event_ns > 0)


def _is_interrupted(info: ProcessInfo) -> bool:
    if info.state in (ProcessState.STOPPING, ProcessState.STOPPED):
        return info.cause in _STOPS
    if info.state is ProcessState.EXITED:
        return info.again or not info.expected
    return info.state is ProcessState.FATAL or info.state in PRESENT_STATES
