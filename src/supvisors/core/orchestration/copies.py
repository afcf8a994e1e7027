"""One copy on each address (`instances = each`): who lacks one, and gets it.

Must not touch: single processes; copies that have failed (`repair.py`), or that a plan concerns.
Invariants: a copy is started where the rule wants it, its host runs and is not drained, and no
operator stopped it there; a start that did nothing is not tried again there until its host changes.
Tests: tests/core/orchestration/test_copies.py, tests/sim/, tests/live/test_control_copies.py.

Hosts come late, come back, are undrained, added or replaced, and nobody tells the master that a
copy is due. So each tick looks at the programs that lack one. Every agent looks whose copies lack,
so that all of them show the same failures.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Final

from supvisors.core.cluster.intents import Intents, copy_name
from supvisors.core.messages import Vote
from supvisors.core.orchestration.placement import Placer, allowed
from supvisors.core.orchestration.plan import Plan, start_steps
from supvisors.core.orchestration.plan_executor import PlanExecutor
from supvisors.core.orchestration.plan_log import PlanLog
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process import Process
from supvisors.core.state.process_index import ProcessIndex
from supvisors.model import (
    BY_COMMAND,
    BY_LOCAL_COMMAND,
    BY_RELOAD,
    BY_SHUTDOWN,
    PRESENT_STATES,
    AddressState,
    ProcessInfo,
    ProcessState,
)

#: How long a copy lacks before its application fails: the master may be about to start it.
LACKS_S: Final = 3.0
_LEAVING: Final = frozenset({BY_SHUTDOWN, BY_RELOAD})


class Copies:
    """The programs of which every address has a copy.

    Args:
        leader: the mastership by which orders are given.
        new_id: returns the identity of a plan.
    """

    def __init__(
        self,
        shared: Shared,
        intents: Intents,
        plans: PlanLog,
        placer: Placer,
        executor: PlanExecutor,
        leader: Callable[[], Vote | None],
        new_id: Callable[[], str],
    ) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._processes = shared.processes
        self._intents = intents
        self._plans = plans
        self._placer = placer
        self._executor = executor
        self._publisher = shared.publisher
        self._leader = leader
        self._new_id = new_id
        #: what the host said of the copy when its start was tried
        self._tried: dict[tuple[str, Address], ProcessInfo] = {}
        self._since_s: dict[str, float] = {}
        self._incomplete = ProcessIndex(shared.processes, self._absent)

    # --- as anybody ------------------------------------------------------------------------

    def lacking(self, process: Process) -> list[Address]:
        """Return where the rule wants a copy of a process that runs, and there is none.

        Returns:
            the addresses that run and are not drained, ascending.
        """
        return list(filter(self._is_ready, self._absent(process)))

    def _absent(self, process: Process) -> list[Address]:
        """Return what `lacking` does, whatever the states of the addresses are."""
        rule = process.rule
        if rule.single or not process.managed or rule.start_sequence <= 0 or rule.wait_exit:
            return []
        absent = [a for a in self._addresses.of(process.absent) if not _is_well(process.infos[a])]
        if not absent:
            return []
        named = set(allowed(rule, process.name, self._addresses.names))
        return [address for address in absent if address.name in named]

    def _lacking(self) -> dict[Process, list[Address]]:
        """Return `lacking` of every process that lacks a copy."""
        found = self._incomplete.answers().items()
        return {p: ready for p, absent in found if (ready := list(filter(self._is_ready, absent)))}

    def publish_lacking(self) -> None:
        """Let applications fail that have lacked a copy for some time."""
        lacking = [
            process
            for process in self._lacking()
            if process.awake and not self._plans.covers(process.namespec)
        ]
        self._since_s = {
            p.namespec: self._since_s.get(p.namespec, self._clock.now) for p in lacking
        }
        self._publisher.lacking(
            process
            for process in lacking
            if self._clock.now - self._since_s[process.namespec] >= LACKS_S
        )

    def _is_ready(self, address: Address) -> bool:
        return address.state is AddressState.RUNNING and not self._intents.is_drained(address.name)

    # --- as the master ---------------------------------------------------------------------

    def reset(self) -> None:
        """Another master, or another term of ours, tries anew."""
        self._tried.clear()

    def start_lacking(self) -> None:
        """Start the copies that lack."""
        due: dict[str, dict[str, tuple[Address, ...]]] = {}
        before = self._tried
        tried = {key: info for key, info in before.items() if self._executor.plan_for(key[0])}
        for process, lacking in self._lacking().items():
            name = process.namespec
            if self._executor.plan_for(name) is not None:
                continue
            where = {address: process.infos[address] for address in self._due(process, lacking)}
            tried |= {(name, address): info for address, info in where.items()}
            # by identity: after a run and an update a host says the same as before them
            if new := tuple(a for a, info in where.items() if before.get((name, a)) is not info):
                due.setdefault(process.group, {})[name] = new
        self._tried = tried
        for group, wanted in due.items():
            members = [p for p in self._processes.members(group) if p.namespec in wanted]
            steps = deque(replace(step, where=wanted) for step in start_steps(members))
            # of no application: a copy that fails on one host shall not stop the others
            plan = Plan(self._new_id(), steps, f"every address has a copy: start of {group}")
            self._executor.begin(plan)

    def _due(self, process: Process, lacking: list[Address]) -> Iterator[Address]:
        """Yield where a copy can be started that shall run."""
        if not self._shall_run(process):
            return
        refused = self._placer.place(None, process).refused
        for address in lacking:
            if address not in refused and self._obeys(address) and self._may(process, address):
                yield address

    def _shall_run(self, process: Process) -> bool:
        """Tell whether a process runs by its rules, or by the word of an operator to the master.

        It may run nowhere since operators stopped it, copy by copy.
        """
        name = process.namespec
        if self._intents.is_held(name) or not (process.awake or self._intents.held_copies(name)):
            return False
        by_itself = self._processes.rule_of(process.group).start_sequence > 0
        return by_itself or self._intents.wanted(name) == "started"

    def _may(self, process: Process, address: Address) -> bool:
        """Tell whether a copy never ran, or was stopped for a reason that is over."""
        info = process.infos[address]
        if info.state is not ProcessState.STOPPED or not info.event_ns:
            return info.state is ProcessState.STOPPED
        if info.cause not in (BY_COMMAND, BY_LOCAL_COMMAND):
            return process.awake != []
        # an operator's stop may be heard before its intent
        intent = self._intents.get("process", copy_name(process.namespec, address.name))
        return intent is not None and intent.stamp >= info.event_ns

    def _obeys(self, address: Address) -> bool:
        vote = address.beat.vote if address.beat is not None else None
        return address is self._local or vote == self._leader()


def _is_well(info: ProcessInfo) -> bool:
    """Tell whether a copy is there, has ended as it should or for a moment, or leaves."""
    has_ended = info.state is ProcessState.EXITED and (info.expected or info.again)
    return info.state in PRESENT_STATES or has_ended or info.cause in _LEAVING


def copies_of(process: Process) -> list[Address] | list[None]:
    """Return the addresses whose copies restart by themselves; None for one that may move."""
    return [None] if process.managed and process.rule.single else list(process.alive)


def homes_of(
    processes: Iterable[Process], placer: Placer, addresses: AddressTable
) -> dict[str, tuple[Address, ...]]:
    """Return where those start again that run on many hosts, by namespec.

    That is where they run, and of a managed one also where a copy lacks.
    """
    homes = {}
    for process in processes:
        if process.alive and copies_of(process) != [None]:
            refused = placer.place(None, process).refused
            lacks = [a for a in addresses if process.managed and a not in refused]
            homes[process.namespec] = tuple(sorted({*process.alive, *lacks}))
    return homes
