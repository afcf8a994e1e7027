"""The invariants of clusters with directors and members, in addition to those of `watch.py`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from supvisors.core.inputs import CallReceived, HeartbeatReceived, Input, NatsLink
from supvisors.core.messages import HostLost, Vote
from supvisors.core.outputs import (
    AppendRecord,
    Output,
    Publish,
    RunLocal,
    SendCall,
    SendHeartbeat,
)
from supvisors.model import AddressState, AddressStatus
from tests.sim.faults import Plan
from tests.sim.host import Agent, Host
from tests.sim.invariant import InvariantError
from tests.sim.nats_servers import NatsServers
from tests.sim.network_conditions import NetworkConditions
from tests.sim.operators import Operators
from tests.sim.scheduler import Scheduler
from tests.sim.storage import Decision
from tests.sim.watch import Watch, is_own_decision


@dataclass
class _Seen:
    """The observations of one agent.

    Attributes:
        linked_s: since when it has had a NATS connection, by its clock; None while it has none.
        silent_s: since when it shows each address as SILENT.
        left: the addresses that have reported the exit or the death of their supervisord.
        taken: the mastership of the last command that it accepted.
    """

    linked_s: float | None = None
    silent_s: dict[str, float] = field(default_factory=dict)
    left: set[str] = field(default_factory=set)
    taken: Vote | None = None


class StarWatch(Watch):
    """Checks the invariants after every loop iteration of directors and members.

    Attributes:
        nats: the NATS servers, or None in a star.
    """

    def __init__(
        self,
        plan: Plan,
        scheduler: Scheduler,
        conditions: NetworkConditions,
        hosts: Mapping[str, Host],
        operators: Operators,
        nats: NatsServers | None,
    ) -> None:
        super().__init__(plan, scheduler, conditions, hosts)
        self._operators = operators
        self.nats = nats
        self._seen: dict[str, _Seen] = {}
        self._losses: set[HostLost] = set()

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None:
        seen = self._seen.get(agent.boot) or self._seen.setdefault(agent.boot, _Seen())
        if isinstance(input_, HeartbeatReceived) and (
            input_.heartbeat.leaving == "supervisord" or input_.heartbeat.orphaned
        ):
            seen.left.add(input_.address)
        if isinstance(input_, NatsLink) and input_.is_up:
            seen.linked_s = agent.host.monotonic_s
        super().after(agent, input_, outputs)
        for output in outputs:
            if isinstance(output, RunLocal) and isinstance(input_, CallReceived):
                self._takes(agent, seen, input_, output)
            if agent.host.setting.is_member:
                self._only_follows(agent, output)
            if self.nats is not None:
                self._check_nats_output(self.nats, agent, seen, output)
        if isinstance(input_, NatsLink) and not input_.is_up:
            # not earlier, because this iteration has also decided on the preceding inputs
            seen.linked_s = None

    def _takes(self, agent: Agent, seen: _Seen, asked: CallReceived, order: RunLocal) -> None:
        leader = asked.call.leader
        if leader is None or order.call_id != asked.call.call_id:
            return
        before = seen.taken
        seen.taken = leader
        if before is None or before == leader:
            return
        # directors that all restart, and cannot reach this host, may reuse a number
        former = self._hosts[before.address].agent
        is_gone = former is None or former.boot != before.boot
        if leader.epoch < before.epoch or (leader.epoch == before.epoch and not is_gone):
            what = f"{agent.host.address} took an order of {before}, and now one of {leader}"
            raise InvariantError("a host takes the orders of one master", what)

    def _only_follows(self, member: Agent, output: Output) -> None:
        match output:
            case SendHeartbeat(heartbeat) if heartbeat.leads:
                raise InvariantError("a member only follows", f"{member.host.address} leads")
            case AppendRecord(HostLost() as lost):
                raise InvariantError("a member only follows", f"{member.host.address} said {lost}")

    # --- NATS mode -------------------------------------------------------------------------

    def _check_nats_output(
        self, nats: NatsServers, agent: Agent, seen: _Seen, output: Output
    ) -> None:
        match output:
            case SendHeartbeat(heartbeat) if heartbeat.leads:
                self._holds(nats, agent, "says that it leads")
            case SendCall(call=call) if call.leader is not None:
                self._holds(nats, agent, f"orders {call.action} {call.namespec}")
            case RunLocal(action="start" | "stop") if agent.boot in output.call_id:
                if self._needs_master(agent, output):
                    self._holds(nats, agent, f"orders {output.action} {output.namespec} of itself")
            case Publish(AddressStatus() as status):
                self._shows(agent, seen, status)
            case AppendRecord(HostLost() as lost) if lost not in self._losses:
                self._losses.add(lost)  # a new master repeats the declarations of the previous one
                self._declares(nats, agent, seen, lost)

    def _needs_master(self, agent: Agent, command: RunLocal) -> bool:
        supervisord = agent.host.supervisord
        is_ending = supervisord is not None and supervisord.is_dead and supervisord.leaving
        return not (
            (is_ending and command.action == "stop")  # the agent finishes an interrupted shutdown
            or is_own_decision(agent, command)
            or (
                command.run is None
                and self._operators.is_executing_directly(agent, command.namespec)
            )
        )

    def _is_durable(self, agent: Agent, decision: Decision) -> bool:
        """With NATS, nothing is decided without a server, because JetStream must store it."""
        if self.nats is None:
            return super()._is_durable(agent, decision)
        return decision in self.nats.table.decisions

    def _holds(self, nats: NatsServers, agent: Agent, deed: str) -> None:
        """Only one agent can be the last writer of the lease, so two never pass at once."""
        if nats.bucket.holder != agent.boot:
            what = f"{agent.host.address} {deed}, and the key is {nats.bucket.value}"
            raise InvariantError("one director holds the lease", what)

    def _shows(self, agent: Agent, seen: _Seen, status: AddressStatus) -> None:
        name = status.address_name
        if status.state is not AddressState.SILENT:
            seen.silent_s.pop(name, None)
        elif name not in seen.silent_s:
            seen.silent_s[name] = self._scheduler.now_s
            if name not in seen.left and name != agent.host.address:
                self._may_judge(agent, seen, f"shows {name} SILENT")

    def _may_judge(self, agent: Agent, seen: _Seen, deed: str) -> None:
        limit_s = self._plan.limits.inactivity_s - 1e-6
        if seen.linked_s is None or agent.host.monotonic_s < seen.linked_s + limit_s:
            what = f"{agent.host.address} {deed}, and has a server since {seen.linked_s}"
            raise InvariantError("nobody is judged while the hub is away or just back", what)

    def _declares(self, nats: NatsServers, agent: Agent, seen: _Seen, lost: HostLost) -> None:
        is_follower = agent.core.statuses().master != agent.host.address  # it testifies
        if is_follower or lost.left or lost.address not in seen.silent_s:
            return
        deed = f"declares {lost.address} lost"
        self._holds(nats, agent, deed)
        self._may_judge(agent, seen, deed)
        verdict_s = seen.silent_s[lost.address]
        sent_s = nats.bucket.accepted_s[agent.boot]
        if sent_s < verdict_s:
            what = f"{agent.host.address} {deed}: SILENT at {verdict_s:.2f}, renewed {sent_s:.2f}"
            raise InvariantError("a loss needs a renewal after the verdict", what)

    def sample(self) -> None:
        """Do nothing: members do not vote, and `StarWorld` checks that all follow one master."""
