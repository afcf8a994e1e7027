"""A plan over the loss of its master: what is told of it, and what the next master makes of that.

Must not touch: how a plan goes on (`plan_executor.py`), who leads.
Invariants: what is told is enough to go on with the plan where it stood; the hosts of a loader
report its outcome since its turn came. So it runs once and to its end.
Tests: tests/core/orchestration/test_plan_handover.py, tests/sim/test_workloads.py.

Repairs, the stop of everything and conciliations that only stop are not passed on. Every agent
knows the failures, and the next master makes its own plans.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from supvisors.core.messages import PlanRemainder, PlanStatus, RemainingStep
from supvisors.core.orchestration.plan import Plan, Step
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.history import why
from supvisors.core.state.process import Process
from supvisors.model import AddressState, ProcessState

_ENDED: Final = frozenset({ProcessState.EXITED, ProcessState.FATAL})


class PlanHandover:
    """Turns a plan into a record for the next master, and back."""

    def __init__(self, shared: Shared) -> None:
        self._addresses, self._processes = shared.addresses, shared.processes

    def status_of(self, plan: Plan) -> PlanStatus:
        """Return how far a plan has come, with what the next master needs to go on with it."""
        status = plan.status()
        if plan.subjects or plan.is_final or plan.step is None:
            return status
        if plan.known is None:
            known = tuple(self._known(plan.step))
        else:  # taken over itself, and this is the step that was under way
            known = tuple((*key, at_ns) for key, at_ns in sorted(plan.known.items()))
        rest = PlanRemainder(
            tuple(map(self._left, (plan.step, *plan.steps))),
            known,
            plan.strategy,
            plan.by_hand,
            plan.is_careful,
            plan.is_automatic,
            plan.is_given_up,
            tuple(sorted(plan.homes.items())),
            tuple(plan.faults),
            plan.begun,
        )
        return replace(status, rest=rest)

    def plan_of(self, status: PlanStatus) -> Plan:
        """Return a plan of the master before, which goes on with the step that was under way."""
        rest = status.rest
        assert rest is not None, f"{status.plan_id} is not passed on"
        return Plan(
            status.plan_id,
            deque(map(self._step, rest.steps)),
            status.why,
            status.application,
            rest.strategy,
            by_hand=rest.by_hand,
            is_careful=rest.is_careful,
            is_automatic=rest.is_automatic,
            homes=dict(rest.homes),
            faults=list(rest.faults),
            known={(name, address): at_ns for name, address, at_ns in rest.known},
            begun=rest.begun,
            is_given_up=rest.is_given_up,
            is_parked=True,
        )

    def begun(self, plan: Plan, process: Process) -> Iterator[tuple[Address, bool]]:
        """Yield where a process runs of which the master before has begun the start, or has ended.

        Yields:
            the address, and whether the process is a loader that has ended there.
        """
        is_one = process.rule.single or not process.managed
        for address in sorted(process.infos):
            is_heard = address.state is AddressState.RUNNING
            if address in process.awake and (is_one or is_heard):
                yield address, False
            elif self._has_ended(plan, process, address) and not (is_one and process.awake):
                yield address, True

    def unable(self, process: Process, begun: list[tuple[Address, bool]]) -> dict[Address, str]:
        """Return what became of a start that goes once, on the addresses tried before the last.

        Args:
            begun: as `begun` yields it.
        """
        if not all(has_ended for _, has_ended in begun):
            return {}
        infos = process.infos
        tried = sorted((infos[a].state is ProcessState.EXITED, a) for a, _ in begun)[:-1]
        return {a: f"{a.name} ({why(infos[a])})" for _, a in tried}

    def _has_ended(self, plan: Plan, process: Process, address: Address) -> bool:
        """Tell whether a loader has ended on an address since its turn came, well or not."""
        info = process.infos[address]
        if plan.known is None or not process.rule.wait_exit or address in process.forced:
            return False
        before_ns = plan.known.get((process.namespec, address.name), 0)
        has_ended = info.state in _ENDED and not info.again
        return has_ended and info.event_ns not in (0, before_ns)

    def _known(self, step: Step) -> Iterator[tuple[str, str, int]]:
        for name in step.names if step.verb == "start" else ():
            process = self._processes.find(name)
            if process is not None and process.rule.wait_exit:
                for address, info in sorted(process.infos.items()):
                    if info.event_ns:
                        yield name, address.name, info.event_ns

    def _left(self, step: Step) -> RemainingStep:
        where = (
            (name, tuple(address.name for address in addresses))
            for name, addresses in sorted(step.where.items())
        )
        return RemainingStep(step.verb, step.names, step.rank, tuple(where))

    def _step(self, left: RemainingStep) -> Step:
        where = {
            name: tuple(filter(None, map(self._addresses.get, addresses)))
            for name, addresses in left.where
        }
        return Step(left.verb, left.names, left.rank, where)
