"""Reacts to every change of a process, from any address.

Must not touch: what clients are told of the change (`process_changes.py`).
Invariants: a stop that is neither ours nor supervisord's own counts as an operator's intent. The
agent of the address where it happened writes it.
Tests: tests/core/orchestration/test_process_watch.py, tests/sim/.

Source: semantics, section 4 ("Intent is stored").
"""

from __future__ import annotations

from typing import Final

from supvisors.core.cluster.intent_scope import is_last_word, lift_at, stopped_at
from supvisors.core.cluster.intents import Intents, copy_name
from supvisors.core.inputs import GroupRemoved
from supvisors.core.orchestration.plan_executor import PlanExecutor
from supvisors.core.orchestration.plan_log import PlanLog
from supvisors.core.orchestration.repair import Repair
from supvisors.core.orchestration.update_recovery import UpdateRecovery
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.history import remember
from supvisors.core.state.mask import with_member
from supvisors.core.state.process import Process
from supvisors.model import (
    BY_COMMAND,
    BY_LOCAL_COMMAND,
    PRESENT_STATES,
    ProcessInfo,
    ProcessState,
    namespec,
)

_STOPS: Final = frozenset({ProcessState.STOPPING, ProcessState.STOPPED})
#: What a command of Supervisor begins with.
_BEGINS: Final = frozenset({ProcessState.STARTING, ProcessState.STOPPING})


class ProcessWatch:
    """Looks at every change of every process."""

    def __init__(
        self,
        shared: Shared,
        intents: Intents,
        plans: PlanLog,
        repair: Repair,
        recovery: UpdateRecovery,
        executor: PlanExecutor,
    ) -> None:
        self._addresses, self._local = shared.addresses, shared.addresses.local
        self._intents = intents
        self._plans = plans
        self._repair = repair
        self._recovery = recovery
        self._executor = executor
        self._processes = shared.processes
        #: the address of which the first list is being taken
        self._stranger: Address | None = None

    def changed(
        self, address: Address, process: Process, before: ProcessInfo | None, info: ProcessInfo
    ) -> None:
        """An address told one change of a process."""
        remember(process, address, before, info)
        if address is self._local and process.managed:
            self._heed_operator(process, before, info)
        if address is self._local and info.cause == BY_COMMAND and info.state in _BEGINS:
            self._forget_arguments(process, info)
        if process.rule.wait_exit and info.state is ProcessState.EXITED and info.expected:
            self._plans.note_load(info)
        self._recovery.changed(process, info)
        self._plans.take_back(process)
        self._repair.changed(process, address, info)
        self._executor.changed(address, process)

    def listed(self, address: Address, process: Process) -> None:
        """A list of an address told something new of a process."""
        info = process.infos.get(address)
        if info is None:
            return
        # only what ran can exit; in a first list that was the affair of the masters before
        has_exited = info.state is ProcessState.EXITED and address is not self._stranger
        is_last = process.newest is address or not process.rule.single
        if info.state is ProcessState.RUNNING or (has_exited and is_last):
            # so that its crash is one, though its start was not heard
            process.ran = with_member(process.ran, address.bit, True)
        self._repair.changed(process, address, info)

    def replaced(self, address: Address, group: str | None) -> None:
        """An address is about to tell a group anew, or that it is gone; None for all groups."""
        self._stranger = None
        self._recovery.replaced(address, group)

    def rebooted(self, address: Address) -> None:
        """An address is about to tell the list of another supervisord than before, or its first.

        What the master has started there is seen to by `vanished_runs.py`.
        """
        self._stranger = None if self._processes.known_to(address) else address
        self._recovery.rebooted(address, lambda process: self._is_by_hand(process, address))

    def _is_by_hand(self, process: Process, address: Address) -> bool:
        """Tell whether no register stands for the run on an address: it may be of another copy."""
        intent = self._intents.get("process", process.namespec)
        if intent is None or intent.wanted != "started":
            return True
        return not is_last_word(intent, process, self._addresses, but=address)

    def group_removed(self, removed: GroupRemoved) -> None:
        """The local supervisord stopped some processes only to remove them: that was no wish."""
        names = [namespec(removed.group, name) for name in removed.stopped]
        stopped = {*names, *(copy_name(name, self._local.name) for name in names)}
        for name in sorted(stopped):
            self._intents.take_back(name)

    def _heed_operator(
        self, process: Process, before: ProcessInfo | None, info: ProcessInfo
    ) -> None:
        """Take supervisord's own commands as the intent of an operator.

        Where they count for this host alone, that can be said of its own copy only.
        """
        is_for_copy = info.cause == BY_LOCAL_COMMAND and not process.rule.single
        if info.cause != BY_COMMAND and not is_for_copy:
            return
        was_present = before is not None and before.state in PRESENT_STATES
        is_stop = info.state in _STOPS and was_present
        if is_stop and before is not None and before.state is not ProcessState.STOPPING:
            self._intents.stop_tentatively(stopped_at(process, self._local), info.event_ns)
        elif info.state is ProcessState.STARTING:
            lift_at(process, self._local, self._intents, BY_COMMAND, info.event_ns)

    def _forget_arguments(self, process: Process, info: ProcessInfo) -> None:
        """Supervisor's own commands end a run with extra arguments, and start without any."""
        if all(address is self._local for address in process.alive):
            self._intents.run_with([process.namespec], "", BY_COMMAND, info.event_ns)
