"""The composition of plans, repairs and operators' commands, and the order in which they act.

Must not touch: the rules of the parts; the election; membership.
Invariants: only the master acts by itself, and only while its supervisord stays; when it leads no
more the next master goes on with its plans, and nobody is told that they are over.
Tests: tests/core/orchestration/test_deployment.py, tests/stories/, tests/sim/.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.intent_exchange import IntentExchange
from supvisors.core.cluster.intents import Intents
from supvisors.core.cluster.system_state import ENDING, StateTrigger
from supvisors.core.inputs import DirectCommand, MasterRequest, RemoteQuery, RulesRead, SetIntent
from supvisors.core.messages import Call, CallResult, Ending, HostLost, Request, Vote
from supvisors.core.operators.direct_commands import DirectCommands
from supvisors.core.operators.forwarding import RequestForwarder
from supvisors.core.operators.rules_reload import RulesReload
from supvisors.core.orchestration.broken_restarts import BrokenRestarts
from supvisors.core.orchestration.copies import Copies
from supvisors.core.orchestration.deferred_stops import DeferredStops
from supvisors.core.orchestration.deployment import Deployment
from supvisors.core.orchestration.host_return import HostReturns
from supvisors.core.orchestration.orphans import OrphanedPrograms
from supvisors.core.orchestration.placement import Placer
from supvisors.core.orchestration.plan_executor import PlanExecutor
from supvisors.core.orchestration.plan_log import PlanLog
from supvisors.core.orchestration.prerequisites import what_keeps
from supvisors.core.orchestration.process_watch import ProcessWatch
from supvisors.core.orchestration.repair import Repair
from supvisors.core.orchestration.requests import Requests
from supvisors.core.orchestration.system_stop import SystemStop
from supvisors.core.orchestration.vanished_runs import VanishedRuns
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.core.view import Why
from supvisors.model import ConciliationStrategy, ExtraArgs, StartingStrategy, SupvisorsState

_ORDERED: Final = {
    "restart": StateTrigger.RESTART_ORDERED,
    "shutdown": StateTrigger.SHUTDOWN_ORDERED,
}
_WORKING: Final = frozenset({SupvisorsState.OPERATION, SupvisorsState.CONCILIATION})


@dataclass(frozen=True, slots=True)
class Policy:
    """The options of `[supvisors]` by which processes are started and conflicts are resolved.

    Attributes:
        extra_args: the hosts that may add arguments to programs whose rules do not say that.
    """

    starting: StartingStrategy = StartingStrategy.CONFIG
    conciliation: ConciliationStrategy = ConciliationStrategy.USER
    extra_args: ExtraArgs = ExtraArgs.ALL


class Orchestrator:
    """The parts of the core that act on processes.

    Attributes:
        intents, plans: what is wanted, and what the master does about it.
        intent_exchange: the way of intents from peers, and to members.
        process_watch: the observer of every change of a process.
        copies: the programs of which every address has one.
        orphans: the programs that outlived a supervisord.
        ending: the operator's request by which everything ends, None without one: ours as the
            master, else what the master says.
    """

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        intents: Intents,
        policy: Policy,
        rules_digest: str,
    ) -> None:
        detector, calls, leadership = (
            coordinator.detector,
            coordinator.calls,
            coordinator.leadership,
        )
        self._local, self._processes = shared.addresses.local, shared.processes
        self._publisher = shared.publisher
        self._membership, self._enrolment = coordinator.membership, coordinator.enrolment
        self._leadership, self._policy = leadership, policy
        self.intents, self.plans = intents, PlanLog(shared)
        self.intent_exchange = IntentExchange(shared, coordinator.directors, intents, calls)
        self._placer = Placer(shared, self.intents, policy.starting)
        self._executor = PlanExecutor(
            shared, self.intents, self.plans, calls, self._placer, detector, self._leader
        )
        self._vanished_runs = VanishedRuns(shared, self.intents, detector)
        self._broken_restarts = BrokenRestarts(shared, self.intents, self.plans)
        self._deployment = Deployment(
            shared, self.intents, self._executor, self._vanished_runs, self._leader, calls.new_id
        )
        self._system_stop = SystemStop(shared, self._executor, calls, self._leader)
        self._repair = Repair(
            shared,
            self.intents,
            self.plans,
            self._executor,
            detector,
            calls.new_id,
            self._deployment.leave_alone,
        )
        self._returns = HostReturns(
            shared, self.intents, self._placer, self._executor, calls.new_id
        )
        self.copies = Copies(
            shared,
            self.intents,
            self.plans,
            self._placer,
            self._executor,
            self._leader,
            calls.new_id,
        )
        self.orphans = OrphanedPrograms(shared, self.intents, self._executor, self._repair, calls)
        self._deferred_stops = DeferredStops(
            shared, self.intents, self._placer, self._executor, calls.new_id
        )
        self._requests = Requests(
            shared, self.intents, self._placer, self._executor, self._repair, self._vanished_runs
        )
        self._reload = RulesReload(shared, calls, leadership, rules_digest)
        self._forwarder = RequestForwarder(
            shared, self.intents, self.plans, calls, self._execute, self._master, self._reload
        )
        self._direct_commands = DirectCommands(
            shared, calls, self.intents, self.plans, self._forwarder
        )
        self.process_watch = ProcessWatch(
            shared,
            self.intents,
            self.plans,
            self._repair,
            self._deployment.recovery,
            self._executor,
        )
        self._addresses = shared.addresses
        self.ending: Ending | None = None
        self._led: Vote | None = None
        self._state = SupvisorsState.INITIALIZATION
        self._may_act = True
        self._acts = self._repairs = False
        self._seen = self._news

    @property
    def due_s(self) -> float | None:
        """When a turn is wanted, None for never."""
        dues = [
            self._direct_commands.due_s,
            self._forwarder.due_s,
            self.plans.due_s,
            self._reload.due_s,
        ]
        if self._acts:
            dues.append(self._executor.due_s)
        if self._repairs:
            dues += [self._repair.due_s, self.orphans.due_s]
        return min((at_s for at_s in dues if at_s is not None), default=None)

    @property
    def is_stirred(self) -> bool:
        """Whether a change of a process has given the master something to do."""
        return self._led is not None and self._news != self._seen

    @property
    def _news(self) -> tuple[int, int, bool]:
        return self._executor.ended_count, self._repair.failure_count, self._repair.has_conflicts

    def host_lost(self, address: Address, lost: HostLost, processes: list[Process]) -> None:
        """Take note of a lost host, and of the processes that changed with it."""
        self._returns.lost(address, lost)
        for process in processes:
            self._repair.lost(address, process)

    # --- operators -------------------------------------------------------------------------

    def take(
        self, wanted: DirectCommand | MasterRequest | SetIntent | RemoteQuery | RulesRead
    ) -> None:
        """Take what an operator wants."""
        match wanted:
            case DirectCommand():
                self._direct_commands.take(wanted)
            case MasterRequest():
                self._forwarder.forward(wanted)
            case SetIntent():
                self._forwarder.set_intent(wanted)
            case RemoteQuery():
                self._forwarder.query(wanted)
            case RulesRead():
                self._reload.put_in_force(wanted)

    def serve(self, call: Call) -> None:
        """Do a call of a peer that was accepted."""
        if not self.intent_exchange.take_call(call):
            self._forwarder.serve(call)

    def respond(self) -> None:
        """Respond to operators whose orders have come to their end."""
        self.intent_exchange.send()
        self.plans.flush()
        self._direct_commands.respond()
        self._forwarder.respond()

    def why(self, namespec: str) -> Why | None:
        """Return all that is known of a process, None when nobody knows it."""
        process = self._processes.find(namespec)
        if process is None or process.status is None:
            return None
        refused = self._placer.place(None, process).refused
        newest = process.newest_info
        rule = self._processes.rule_of(process.group)
        awaited = what_keeps(process, self._processes.members(process.group), self.intents)
        waits = awaited.words if awaited is not None and rule.start_sequence > 0 else ""
        return Why(
            process.status,
            process.managed,
            process.rule,
            rule,
            self.intents.get("process", namespec),
            process.decision or waits,
            tuple((a.name, refused.get(a, "")) for a in self._addresses),
            newest.restarts if newest is not None else 0,
            process.history,
            awaited,
        )

    # --- the master's part -----------------------------------------------------------------

    def advance(
        self, state: SupvisorsState, *, may_act: bool, stays: bool, is_tick: bool
    ) -> StateTrigger | None:
        """Do what the master does by itself; return what this means for the Supvisors state.

        Args:
            state: the Supvisors state.
            may_act: no other master has been met that may stay in our place.
            stays: our supervisord does not leave.
            is_tick: the local address beats: what nothing told us is looked for.
        """
        self._reload.advance()
        self._state, self._may_act = state, may_act
        self._seen, self._repairs = self._news, False
        self._take_office()
        self._returns.prune()
        self._deployment.recovery.prune()
        if is_tick:
            self.copies.publish_lacking()
            self._broken_restarts.detect(follows=self._master() not in (None, self._local))
            self._publisher.recount_loaders()
        self._acts = self._leader() is not None and stays
        if not self._acts:
            return None
        self.intent_exchange.adopt()
        self._executor.advance()
        if state in ENDING:
            if self.ending is None:  # the master before said so, and no operator
                return StateTrigger.CALLED_OFF
            if may_act:
                self._system_stop.advance(self.ending)
            return None
        if self.ending is not None:
            return _ORDERED[self.ending.verb]
        if state is SupvisorsState.DEPLOYMENT:
            is_done = self._deployment.start(may_act=may_act)
            return StateTrigger.STARTS_DONE if is_done else None
        return self._work(may_act, is_tick) if state in _WORKING else None

    def _work(self, may_act: bool, is_tick: bool) -> StateTrigger:
        if may_act:
            self._returns.advance()  # where it ran, before anybody looks for a place
        if is_tick:
            self._vanished_runs.detect(self._broken_restarts.processes)
        if is_tick or self._deployment.is_starting:
            self._deployment.start(may_act=may_act)
        if may_act:
            if is_tick:
                self.copies.start_lacking()
                self._deferred_stops.enforce()
            self._repairs = True
            self.orphans.move_due(self._membership.orphaned)
            self._repair.advance(self._policy.conciliation)
        return StateTrigger.CONFLICTS if self._repair.has_conflicts else StateTrigger.CONFLICTS_OVER

    def _take_office(self) -> None:
        """When mastership changes: take over what was under way, and show whose plans count now."""
        led, master = self._leader(), self._leadership.master
        is_new = led != self._led
        if master is not None and master is not self._local and master.beat is not None:
            self.ending = master.beat.ending
        if is_new:
            if self._led is None and self._state not in ENDING:
                self.ending = None  # who began meanwhile does not end it all once more
            self._led = led
            self._executor.drop()
            self._deployment.reset()
            self._vanished_runs.reset()
            self._repair.reset()
            if self.ending is not None:
                self._system_stop.step_down(self.ending)
            self._system_stop.reset()
            self._returns.reset()
            self.copies.reset()
            self.plans.forget_local()
        vote = self._leadership.vote
        # who tells of a plan leads; that it does may come here later than the plan
        is_followed = vote is not None and (led is not None or vote.address != self._local.name)
        shown = self._addresses.get(vote.address) if vote is not None else None
        self.plans.heed(shown if is_followed else None, vote.boot if vote else "")
        if is_new and led is not None:
            self._executor.take_over(self.plans.left)

    def _leader(self) -> Vote | None:
        return self._leadership.vote if self._leadership.leads else None

    def _master(self) -> Address | None:
        return self._leadership.master

    def _execute(self, request: Request, plan_id: str) -> CallResult:
        if self._state in ENDING or self.ending is not None:
            return CallResult(
                plan_id,
                "SHUTDOWN_STATE",
                "the cluster is shutting down or restarting and accepts no more commands",
            )
        if request.verb == "restart" or request.verb == "shutdown":
            if self._state is SupvisorsState.INITIALIZATION:
                return CallResult(
                    plan_id, "FAILED", "the cluster is still initialising. Hint: try again"
                )
            self.ending = Ending(request.verb, plan_id, request.by)
            return CallResult(plan_id)
        if self._membership.is_cut_off:
            return CallResult(plan_id, "FAILED", "no NATS server responds. Hint: try again")
        if request.verb == "add_address" or request.verb == "remove_address":
            why_not = self._enrolment.take(request)
            return CallResult(plan_id, "FAILED" if why_not else "", why_not)
        return self._requests.take(request, plan_id, may_act=self._may_act)
