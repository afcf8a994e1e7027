"""Programs that outlived the supervisord of their host: fence, then move.

Must not touch: how a restart is carried out (`repair.py`, `plan_executor.py`); when a host is lost.
Invariants: nothing begins elsewhere before its end there is known; what is not to be moved, and
what has no other place, runs on.
Tests: tests/core/orchestration/test_orphans.py, tests/live/test_orphans_cluster.py.

The agent of that host lives on and does there what its supervisord would. A program that runs is
no outage, so there is time to see whether its supervisord comes back and takes it over.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from supvisors.core.cluster.intents import Intents
from supvisors.core.cluster.peer_rpc import PeerCalls, ignore_result
from supvisors.core.orchestration.plan_executor import PlanExecutor
from supvisors.core.orchestration.repair import Repair
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.mask import Mask
from supvisors.core.state.process import Process
from supvisors.model import BY_SHUTDOWN, RunningFailureStrategy

#: How long a supervisord may take to come back before what should be moved is: whatever starts
#: it again at once, as systemd does, needs less.
PATIENCE_S: Final = 2.0


class OrphanedPrograms:
    """The programs without a supervisord, wherever they run.

    Attributes:
        due_s: when `move_due` is wanted, None for never.
    """

    def __init__(
        self,
        shared: Shared,
        intents: Intents,
        executor: PlanExecutor,
        repair: Repair,
        calls: PeerCalls,
    ) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._intents = intents
        self._executor = executor
        self._repair = repair
        self._calls = calls
        self._since_s: dict[str, float] = {}
        self._moved: set[tuple[str, str]] = set()
        self.due_s: float | None = None

    def move_due(self, hosts: Mask) -> None:
        """As the master: have moved what its rule says, once for each program and host.

        Args:
            hosts: those whose supervisords have died alone.
        """
        orphaned = self._addresses.of(hosts)
        agents = {address.incarnation for address in orphaned}
        self._since_s = {
            agent: self._since_s.get(agent, self._clock.now) for agent in sorted(agents)
        }
        self._moved = {(agent, name) for agent, name in self._moved if agent in agents}
        self.due_s = None
        for address in orphaned:
            due_s = self._since_s[address.incarnation] + PATIENCE_S
            if self._clock.now < due_s:
                self.due_s = due_s if self.due_s is None else min(self.due_s, due_s)
            elif address.beat is not None and address.beat.leaving is None:
                self._move(address)

    def finish(self, local: Address) -> None:
        """Stop what runs here: our supervisord died while it stopped everything."""
        for process in self._processes.known_to(local):
            if local in process.awake:
                name = process.namespec
                self._calls.ask(local, "stop", name, "", ignore_result, cause=BY_SHUTDOWN)

    def _move(self, address: Address) -> None:
        for process in self._processes.known_to(address):
            case = (address.incarnation, process.namespec)
            if address in process.present and case not in self._moved and self._is_to_move(process):
                self._moved.add(case)
                self._repair.outlived(address, process)

    def _is_to_move(self, process: Process) -> bool:
        rule = process.rule
        return (
            process.managed
            and rule.single
            and rule.running_failure_strategy is not RunningFailureStrategy.CONTINUE
            and len(process.awake) == 1
            and not self._intents.is_held(process.namespec)
            and self._executor.plan_for(process.namespec) is None
            and self._executor.has_place(process)
        )

    def warnings(self) -> Iterator[str]:
        """Yield what an operator should do about a supervisord that died alone."""
        for address in self._addresses:
            if address.liveness.is_forsaken:
                yield (
                    f"the supervisord on {address.name} died and its agent is unreachable, so "
                    "programs that it left running may now run on another host too: start "
                    "supervisord there again, and it will adopt them"
                )
            if not address.is_orphaned:
                continue
            known = self._processes.known_to(address)
            names = [p.namespec for p in known if address in p.present and p.managed]
            what = f" (still running: {', '.join(names)})" if names else ""
            yield (
                f"the supervisord on {address.name} died without stopping its programs{what}; "
                "start supervisord there again, and it will adopt them"
            )
