"""Starts the programs of a lost host again when that host is back.

Must not touch: what is done when the host is lost (`repair.py`); the verdict (`host_loss.py`).
Invariants: what was started elsewhere meanwhile, or is held by an operator's wish, is not started
by the return of its host; a return starts a process once, where it ran.
Tests: tests/core/orchestration/test_host_return.py, tests/sim/,
tests/live/test_control_failures.py.

A failure strategy says whether something is moved, not whether it shall run. Every agent takes
note of what was lost, so that the next master finds it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final

from supvisors.core.cluster.intents import Intents
from supvisors.core.messages import HostLost
from supvisors.core.orchestration.placement import Placer
from supvisors.core.orchestration.plan import Plan, start_steps
from supvisors.core.orchestration.plan_executor import PlanExecutor
from supvisors.core.orchestration.rollout import Rollout, start_waves
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.mask import Mask
from supvisors.core.state.process import Process
from supvisors.model import (
    BY_RELOAD,
    BY_SHUTDOWN,
    PRESENT_STATES,
    AddressState,
    ApplicationRule,
    ProcessInfo,
    ProcessState,
    RunningFailureStrategy,
)

#: What these stop with a lost process starts with it again.
_WHOLE: Final = frozenset(
    {RunningFailureStrategy.STOP_APPLICATION, RunningFailureStrategy.RESTART_APPLICATION}
)


class HostReturns:
    """The processes that wait for their hosts.

    Args:
        new_id: returns the identity of a plan.
    """

    def __init__(
        self,
        shared: Shared,
        intents: Intents,
        placer: Placer,
        executor: PlanExecutor,
        new_id: Callable[[], str],
    ) -> None:
        self._addresses, self._processes = shared.addresses, shared.processes
        self._changes = shared.processes.follow()
        self._intents = intents
        self._placer = placer
        self._executor = executor
        self._new_id = new_id
        self._waiting: dict[Address, set[str]] = {}
        #: the hosts of `_waiting`, and those of them that were lost since `prune`
        self._hosts = self._new = 0
        self._starts: Rollout | None = None

    # --- as anybody ------------------------------------------------------------------------

    def lost(self, address: Address, lost: HostLost) -> None:
        """Take note of what ran on a host that is lost."""
        ran = (info for info in lost.processes if _ran(info))
        names = {info.namespec for info in ran if not self._has_moved(info, address, lost)}
        self._waiting.setdefault(address, set()).update(names)
        self._hosts |= address.bit
        self._new |= address.bit

    def prune(self) -> None:
        """Forget what runs again, or shall not."""
        changed, whole = self._changes.take(), self._new | self._back
        self._new = 0
        for address in self._addresses.of(self._hosts if changed else whole):
            names = self._waiting[address]
            doubted = names if address.bit & whole else names & changed
            names -= {name for name in doubted if not self._is_waiting(name, address)}
            if not names:
                del self._waiting[address]
                self._hosts &= ~address.bit

    @property
    def _back(self) -> Mask:
        return self._hosts & self._addresses.in_state(AddressState.RUNNING)

    def _has_moved(self, ran: ProcessInfo, address: Address, lost: HostLost) -> bool:
        """Tell whether it ran elsewhere since, as an agent finds it that starts later."""
        process = self._processes.find(ran.namespec)
        if process is None or not process.rule.single:
            return process is None
        # the verdict is dated by a master's clock, which may be behind
        return any(
            info.event_ns > lost.at_ns and _is_later(other, info, address, ran)
            for other, info in process.infos.items()
            if other is not address
        )

    def _is_waiting(self, name: str, address: Address) -> bool:
        process = self._processes.find(name)
        home = address.name
        if process is None or not process.managed or self._intents.is_held_at(name, home):
            return False
        if process.alive if process.rule.single else process.is_alive_at(address):
            return False
        if address.state is not AddressState.RUNNING:
            return True
        info = process.infos.get(address)
        # an event in the life of its next supervisord: somebody has seen to it
        return info is not None and not info.event_ns

    # --- as the master ---------------------------------------------------------------------

    def reset(self) -> None:
        """Another master, or another term of ours, makes its own plans."""
        self._starts = None

    def advance(self) -> None:
        """Start what ran on the hosts that are back."""
        if self._starts is None:
            waves = [
                wave for address in self._addresses.of(self._back) for wave in self._waves(address)
            ]
            self._starts = Rollout(waves, self._begin) if waves else None
        if self._starts is not None and self._starts.go_on():
            self._starts = None

    def _waves(self, address: Address) -> list[list[Plan]]:
        """Return the plans that start what ran on a host, by ranks, and what has none last."""
        home = address.name
        back = [process for process in self._found(address) if self._fits(process, address)]
        applications: dict[str, tuple[ApplicationRule, list[Process]]] = {}
        for process in back:
            if process.awake:  # a copy that fails here shall not stop those of other hosts
                continue
            rule = self._processes.rule_of(process.group)
            applications.setdefault(process.group, (rule, []))[1].append(process)
        for group, (_, members) in applications.items():
            members += self._stopped_with(group, members)
        why = f"{home} is back: start of"
        waves = start_waves(applications, self._new_id, why)
        ranked = {name for wave in waves for plan in wave for name in plan.names}
        rest = [process for process in back if process.namespec not in ranked]
        if steps := start_steps(rest, rest):
            plan = Plan(self._new_id(), deque(steps), f"{why} what ran there")
            waves.append([plan])
        where = {process.namespec: (address,) for process in back}
        for plan in (plan for wave in waves for plan in wave):
            plan.homes = dict.fromkeys(where, home)
            plan.steps = deque(replace(step, where=where) for step in plan.steps)
        return waves

    def _found(self, address: Address) -> Iterator[Process]:
        """Yield what waits for a host, and no plan has to do with."""
        for name in sorted(self._waiting[address]):
            process = self._processes.find(name)
            if process is not None and self._executor.plan_for(name) is None:
                yield process

    def _fits(self, process: Process, home: Address) -> bool:
        return home not in self._placer.place(None, process).refused

    def _stopped_with(self, group: str, back: list[Process]) -> list[Process]:
        """Return what the failure strategy has stopped because of these.

        Loaders are run again only where nothing of the application runs.
        """
        if not any(process.rule.running_failure_strategy in _WHOLE for process in back):
            return []
        members = self._processes.members(group)
        is_down = not any(member.alive for member in members)
        return [
            member
            for member in members
            if member not in back
            and not self._intents.is_held(member.namespec)
            and _is_at_rest(member, is_down)
        ]

    def _begin(self, plan: Plan) -> None:
        if any(self._executor.plan_for(name) is not None for name in plan.names):
            plan.is_over = True  # somebody was faster with some of it: the rest waits on
            return
        for names in self._waiting.values():
            names -= plan.names
        self._executor.begin(plan)


def _ran(info: ProcessInfo) -> bool:
    """Tell whether a process ran on a host until that was lost, or was shut down."""
    if info.state in (ProcessState.STOPPING, ProcessState.STOPPED):
        return info.cause in (BY_SHUTDOWN, BY_RELOAD)
    return info.state in PRESENT_STATES or info.again


def _is_later(other: Address, info: ProcessInfo, lost: Address, ran: ProcessInfo) -> bool:
    """Tell whether one host's word is newer than that of a lost one, whose clock may be unknown."""
    if lost.beat is None:
        return info.event_ns > ran.event_ns
    return other.here_ms(info.event_ns) > lost.here_ms(ran.event_ns)


def _is_at_rest(process: Process, is_down: bool) -> bool:
    state = process.status.state if process.status is not None else None
    if process.rule.wait_exit:
        return is_down and state in (ProcessState.STOPPED, ProcessState.EXITED)
    return state is ProcessState.STOPPED
