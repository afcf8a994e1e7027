"""Stops and drains that an operator has ordered while a host was out of reach, and are due now.

Must not touch: what somebody started after the order; stops by Supervisor's own commands, which
concern one supervisord alone; programs that are disabled, which run on.
Invariants: an order that is on its way has its time; a host that is not heard is not asked; what
runs on a drained host and fits nowhere else stays.
Tests: tests/core/orchestration/test_deferred_stops.py, tests/sim/, tests/chaos/.

The operator was told that it is done: what ran there was lost with its host, or nobody here knew of
it. So the master looks at every tick whether it runs after all.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from typing import Final

from supvisors.core.cluster.intent_scope import said_ms
from supvisors.core.cluster.intents import Intents, copy_name
from supvisors.core.messages import Intent
from supvisors.core.orchestration.placement import Placer
from supvisors.core.orchestration.plan import Plan, Step
from supvisors.core.orchestration.plan_executor import PlanExecutor
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.core.state.process_index import ProcessIndex
from supvisors.model import BY_AUTOSTART, BY_COMMAND, AddressState

#: So long an order may be on its way.
ON_ITS_WAY_S: Final = 5.0
#: How far two clocks are taken to be apart where nothing says it.
SKEW_MS: Final = 1000


class DeferredStops:
    """The copies that run although an operator stopped them, or drained their host.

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
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._intents = intents
        self._placer = placer
        self._executor = executor
        self._new_id = new_id
        self._since_s: dict[tuple[str, Address], float] = {}
        self._unwanted = ProcessIndex(shared.processes, self._is_unwanted)

    def enforce(self) -> None:
        """Stop, or move, what has run on for some time."""
        left = {
            (process.namespec, address): intent
            for process in self._unwanted
            if process.present and self._executor.plan_for(process.namespec) is None
            for address, intent in self._left(process)
        }
        self._since_s = {copy: self._since_s.get(copy, self._clock.now) for copy in left}
        for (name, address), intent in left.items():
            is_soon = self._clock.now - self._since_s[name, address] < ON_ITS_WAY_S
            if is_soon or self._executor.plan_for(name) is not None:  # another copy comes first
                continue
            why = f"{intent.why}, when {address.name} was out of reach"
            steps = deque([Step("stop", (name,), where={name: (address,)})])
            if intent.kind == "address":
                steps.append(Step("start", (name,)))
            self._executor.begin(Plan(self._new_id(), steps, why))

    def _is_unwanted(self, process: Process) -> bool:
        """Tell whether a process runs where an operator has stopped it, or drained the host."""
        if not process.rule.single and not self._intents.may_be_held(process.namespec):
            return False
        return any(
            self._stop(process, address) is not None
            or (process.rule.single and self._intents.is_drained(address.name))
            for address in process.awake
        )

    def _left(self, process: Process) -> Iterator[tuple[Address, Intent]]:
        """Yield where a process runs though an operator has ended that since, and the intent."""
        for address in process.awake:
            intent = self._intent(process, address)
            if intent is None or address.state is not AddressState.RUNNING:
                continue
            info = process.infos[address]
            is_unasked = intent.kind == "process" and info.cause == BY_AUTOSTART
            # a stop that was written again has the date of the start, by the clock of its master
            until_ms = said_ms(intent, self._addresses) + (SKEW_MS if intent.begun else 0)
            if is_unasked or address.here_ms(info.event_ns) < until_ms:
                yield address, intent

    def _intent(self, process: Process, address: Address) -> Intent | None:
        """Return by which intent a process shall not run on an address, None for none."""
        name = process.namespec
        if (stop := self._stop(process, address)) is not None:
            return stop
        if not self._intents.is_drained(address.name) or not process.rule.single:
            return None
        if self._intents.is_held(name) or self._placer.place(None, process).address is None:
            return None
        return self._intents.get("address", address.name)

    def _stop(self, process: Process, address: Address) -> Intent | None:
        """Return the order of an operator that stops a process on an address, None for none."""
        name = process.namespec
        for register in (name, copy_name(name, address.name)):
            intent = self._intents.get("process", register)
            if intent is not None and intent.wanted == "stopped" and intent.why != BY_COMMAND:
                return intent
        return None
