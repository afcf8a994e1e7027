"""Dry runs: the master's own parts decide on a copy of the state, and no order is performed.

Must not touch: the living core; a dry run knows only a `ClusterView`.
Invariants: every start and stop succeeds, and all take equally long.
Tests: tests/core/test_dry_run.py.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from functools import partial

from supvisors.core.clock import NS_PER_MS, Clock
from supvisors.core.cluster.coordinator import Coordinator, Mastership
from supvisors.core.cluster.failure_detector import FailureDetector
from supvisors.core.cluster.intent_scope import has_loaded
from supvisors.core.cluster.intents import Intents
from supvisors.core.cluster.membership import PeerLimits
from supvisors.core.cluster.roster import Roster
from supvisors.core.inputs import ProcessChanged, ProcessListLoaded
from supvisors.core.messages import CallResult, Digests, HostLost, PlanStatus, Request
from supvisors.core.orchestration.placement import Placer
from supvisors.core.orchestration.plan_executor import PlanExecutor
from supvisors.core.orchestration.plan_log import PlanLog
from supvisors.core.orchestration.repair import Repair
from supvisors.core.orchestration.requests import Requests
from supvisors.core.orchestration.vanished_runs import VanishedRuns
from supvisors.core.orchestrator import Policy
from supvisors.core.outbox import Outbox
from supvisors.core.outputs import AppendRecord, RunLocal, SendCall
from supvisors.core.publication import StatusPublisher
from supvisors.core.rulebook import RuleBook
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address, AddressTrigger
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process import Process
from supvisors.core.state.process_table import ProcessTable
from supvisors.core.view import ClusterView
from supvisors.model import AddressState, ConciliationStrategy, ProcessInfo, ProcessState, namespec


@dataclass(frozen=True, slots=True)
class PlannedOrder:
    """An order that the master would give. Orders of one `step` go out together."""

    step: int
    verb: str
    namespec: str
    address: str


@dataclass(frozen=True, slots=True)
class DryRunOutcome:
    """The end of a dry run.

    Attributes:
        down: namespecs of the processes that run now, and would run nowhere.
        problems: the faults of the plans, in words.
        fault: the name of the master's refusal, whose words are the only problem; '' for none.
    """

    orders: tuple[PlannedOrder, ...] = ()
    down: tuple[str, ...] = ()
    problems: tuple[str, ...] = ()
    fault: str = ""


def try_request(
    view: ClusterView, rules: RuleBook, policy: Policy, request: Request
) -> DryRunOutcome:
    """Return what the master would make of an operator's request."""
    return _Copy(view, rules, policy, frozenset(request.names)).take(request)


def try_stop(view: ClusterView, namespecs: Collection[str]) -> DryRunOutcome:
    """Return the orders of a stop that needs no master: all copies end at once."""
    meant = frozenset(namespecs)
    orders = tuple(
        PlannedOrder(1, "stop", name, address)
        for status in view.processes
        if (name := namespec(status.application_name, status.process_name)) in meant
        for address in status.addresses
    )
    return DryRunOutcome(orders, tuple(sorted({order.namespec for order in orders})))


def try_loss(view: ClusterView, rules: RuleBook, policy: Policy, name: str) -> DryRunOutcome:
    """Return what would follow if a RUNNING address lost its power."""
    there = {
        namespec(status.application_name, status.process_name)
        for status in view.processes
        if name in status.addresses
    }
    return _Copy(view, rules, policy, there).lose(name, _why_no_master(view, name))


def _why_no_master(view: ClusterView, lost: str) -> str:
    left = {a.address_name for a in view.addresses if a.state is AddressState.RUNNING} - {lost}
    voter_count = len(left.intersection(view.voters or left))
    if voter_count < view.quorum and (voter_count or not view.directors):
        return (
            f"no failover, because there would be no quorum: {view.quorum} hosts needed, "
            f"{voter_count} left"
        )
    if view.directors and left.isdisjoint(view.directors):
        return "no failover, because no director (a host that can become master) would be left"
    return ""


class _CertainDetector(FailureDetector):
    """A dry run has no doubt about the host that it takes away."""

    def is_certain(self, peer: Address) -> bool:
        return peer.state is not AddressState.RUNNING

    def unlisted(self) -> Address | None:
        return None


class _Copy:
    """The parts of a master that make and carry out plans, with obedient supervisords.

    Args:
        named: unmanaged processes that matter; the others cannot change any decision.
    """

    def __init__(
        self, view: ClusterView, rules: RuleBook, policy: Policy, named: Collection[str]
    ) -> None:
        addresses = AddressTable([each.address_name for each in view.addresses], view.local)
        processes, outbox, limits = ProcessTable(addresses, rules), Outbox(), PeerLimits()
        intents = Intents(view.local, processes, outbox, policy.extra_args)
        publisher = StatusPublisher(processes, outbox, partial(has_loaded, intents=intents))
        self._shared = shared = Shared(addresses, processes, publisher, outbox, Clock())
        parts = Coordinator(
            shared, "dry", limits, Mastership(), Roster(view.local, Digests()), self._host_lost
        )
        self._calls, self._losses = parts.calls, parts.losses
        detector = _CertainDetector(
            shared, limits, parts.membership, parts.leadership, parts.losses, parts.witnesses
        )
        plans, placer = PlanLog(shared), Placer(shared, intents, policy.starting)
        self._executor = executor = PlanExecutor(
            shared, intents, plans, parts.calls, placer, detector, lambda: None
        )
        executor.is_paced = False
        self._repair = Repair(
            shared, intents, plans, executor, detector, parts.calls.new_id, lambda _names: None
        )
        vanished = VanishedRuns(shared, intents, detector)
        self._requests = Requests(shared, intents, placer, executor, self._repair, vanished)
        self._date_ns = max((each.info.event_ns for each in view.infos), default=0)
        self._fill(view, rules, named)
        intents.merge(view.intents)
        self._running = [p for p in processes if p.present and not p.rule.wait_exit]
        self._problems: list[str] = []

    def _fill(self, view: ClusterView, rules: RuleBook, named: Collection[str]) -> None:
        shared = self._shared
        shared.clock.set_date(self._date_ns // NS_PER_MS)
        infos: dict[str, list[ProcessInfo]] = {name: [] for name in shared.addresses.names}
        for each in view.infos:
            if rules.is_managed(each.info.group) or each.info.namespec in named:
                infos[each.address].append(each.info)
        for status, address in zip(view.addresses, shared.addresses, strict=True):
            shared.addresses.put(address, status.state)
            address.date(status.remote_time_ms, status.local_time_ms)
            address.load(ProcessListLoaded(address.name, "dry", 0, ()))
            shared.processes.replace(address, infos[address.name])
        shared.publisher.processes(list(shared.processes))

    def take(self, request: Request) -> DryRunOutcome:
        taken = self._requests.take(request, self._calls.new_id(), may_act=True)
        if taken.fault:
            return DryRunOutcome(problems=(taken.text,), fault=taken.fault)
        return self._outcome(tuple(self._carry_out()))

    def lose(self, name: str, why_no_master: str) -> DryRunOutcome:
        address = self._shared.addresses[name]
        self._shared.addresses.fire(address, AddressTrigger.INACTIVE)
        self._date_ns += NS_PER_MS
        self._losses.assume(address, self._date_ns)
        if why_no_master:
            self._problems.append(why_no_master)
            return self._outcome(())
        return self._outcome(tuple(self._carry_out()))

    def _host_lost(self, address: Address, _lost: HostLost, processes: list[Process]) -> None:
        for process in processes:
            self._repair.lost(address, process)

    def _outcome(self, orders: tuple[PlannedOrder, ...]) -> DryRunOutcome:
        down = sorted(process.namespec for process in self._running if not process.present)
        return DryRunOutcome(orders, tuple(down), tuple(dict.fromkeys(self._problems)))

    def _carry_out(self) -> Iterator[PlannedOrder]:
        step = 1
        while orders := dict(self._next_orders(step)):
            for call_id, order in orders.items():
                self._calls.done(CallResult(call_id))
                self._obey(order)
                yield order
            step += 1
        if self._executor.due_s is not None:
            self._problems.append(
                "the remaining steps cannot be predicted until a process that is starting or "
                "stopping has finished"
            )

    def _next_orders(self, step: int) -> Iterator[tuple[str, PlannedOrder]]:
        self._executor.advance()
        self._repair.advance(ConciliationStrategy.USER)
        for output in self._shared.outbox.take():
            match output:
                case RunLocal(call_id, verb, name):
                    yield call_id, PlannedOrder(step, verb, name, self._shared.addresses.local.name)
                case SendCall(address, call):
                    yield call.call_id, PlannedOrder(step, call.verb, call.namespec, address)
                case AppendRecord(PlanStatus(over=True, text=text, why=why)) if text:
                    self._problems.append(text if why.startswith("operator") else f"{why}: {text}")

    def _obey(self, order: PlannedOrder) -> None:
        shared = self._shared
        process = shared.processes.find(order.namespec)
        assert process is not None, "nothing is removed during a dry run"
        states = [ProcessState.STOPPING, ProcessState.STOPPED]
        if order.verb == "start":
            states = [ProcessState.STARTING, ProcessState.RUNNING]
            states += [ProcessState.EXITED] if process.rule.wait_exit else []
        for state in states:
            self._date_ns += NS_PER_MS
            change = ProcessChanged(
                order.address, "dry", 0, self._date_ns, process.group, process.name, state
            )
            shared.processes.change(shared.addresses[order.address], change)
            shared.publisher.process(process)
            self._executor.changed(shared.addresses[order.address], process)
