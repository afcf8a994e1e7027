"""The invariants of clusters with directors and members, in addition to those of `watch.py`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from supvisors.core.protocol.inputs import CallReceived, HeartbeatReceived, Input, NatsLink
from supvisors.core.protocol.messages import HostLost, Vote
from supvisors.core.protocol.outputs import (
    AppendRecord,
    Output,
    Publish,
    RunLocal,
    SendCall,
    SendHeartbeat,
)
from supvisors.domain.model import AddressState, AddressStatus
from tests.support.sim.faults import Plan
from tests.support.sim.host import Agent, Host
from tests.support.sim.invariant import InvariantError
from tests.support.sim.nats_servers import NatsServers
from tests.support.sim.network_conditions import NetworkConditions
from tests.support.sim.operators import Operators
from tests.support.sim.scheduler import Scheduler
from tests.support.sim.storage import Decision
from tests.support.sim.watch import Watch, is_own_decision


@dataclass
class _Seen:
    """The observations of one agent.

    Attributes:
        linked_s: since when it has had a NATS connection, by its clock; None while it has none.
        silent_s: since when it shows each address as SILENT.
        left: the addresses that have reported the exit or the death of their supervisord.
        accepted: the mastership of the last command that it accepted.
    """

    linked_s: float | None = None
    silent_s: dict[str, float] = field(default_factory=dict)
    left: set[str] = field(default_factory=set)
    accepted: Vote | None = None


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
                self._check_accepted_command(agent, seen, input_, output)
            if agent.host.setting.is_member:
                self._check_member_only_follows(agent, output)
            if self.nats is not None:
                self._check_nats_output(self.nats, agent, seen, output)
        if isinstance(input_, NatsLink) and not input_.is_up:
            # not earlier, because this iteration has also decided on the preceding inputs
            seen.linked_s = None

    def _check_accepted_command(
        self, agent: Agent, seen: _Seen, asked: CallReceived, command: RunLocal
    ) -> None:
        leader = asked.call.leader
        if leader is None or command.call_id != asked.call.call_id:
            return
        before = seen.accepted
        seen.accepted = leader
        if before is None or before == leader:
            return
        # directors that all restart, and cannot reach this host, may reuse a number
        former = self._hosts[before.address].agent
        is_gone = former is None or former.boot != before.boot
        if leader.epoch < before.epoch or (leader.epoch == before.epoch and not is_gone):
            what = f"{agent.host.address} accepted a command of {before}, then of {leader}"
            raise InvariantError("a host accepts commands from one master", what)

    def _check_member_only_follows(self, member: Agent, output: Output) -> None:
        match output:
            case SendHeartbeat(heartbeat) if heartbeat.leads:
                raise InvariantError("a member only follows", f"{member.host.address} leads")
            case AppendRecord(HostLost() as lost):
                raise InvariantError(
                    "a member only follows", f"{member.host.address} declared {lost}"
                )

    # --- NATS mode -------------------------------------------------------------------------

    def _check_nats_output(
        self, nats: NatsServers, agent: Agent, seen: _Seen, output: Output
    ) -> None:
        match output:
            case SendHeartbeat(heartbeat) if heartbeat.leads:
                self._check_holds_lease(nats, agent, "claims to be the master")
            case SendCall(call=call) if call.leader is not None:
                self._check_holds_lease(nats, agent, f"sends {call.action} {call.namespec}")
            case RunLocal(action="start" | "stop") if agent.boot in output.call_id:
                if self._needs_master(agent, output):
                    self._check_holds_lease(
                        nats, agent, f"runs {output.action} {output.namespec} locally"
                    )
            case Publish(AddressStatus() as status):
                self._check_shown_states(agent, seen, status)
            case AppendRecord(HostLost() as lost) if lost not in self._losses:
                self._losses.add(lost)  # a new master repeats the declarations of the previous one
                self._check_declared_loss(nats, agent, seen, lost)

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

    def _check_holds_lease(self, nats: NatsServers, agent: Agent, action: str) -> None:
        """Only one agent can be the last writer of the lease, so two never pass at once."""
        if nats.bucket.holder != agent.boot:
            what = f"{agent.host.address} {action}, and the key is {nats.bucket.value}"
            raise InvariantError("one director holds the lease", what)

    def _check_shown_states(self, agent: Agent, seen: _Seen, status: AddressStatus) -> None:
        name = status.address_name
        if status.state is not AddressState.SILENT:
            seen.silent_s.pop(name, None)
        elif name not in seen.silent_s:
            seen.silent_s[name] = self._scheduler.now_s
            if name not in seen.left and name != agent.host.address:
                self._check_may_mark_failed(agent, seen, f"shows {name} SILENT")

    def _check_may_mark_failed(self, agent: Agent, seen: _Seen, action: str) -> None:
        limit_s = self._plan.limits.inactivity_s - 1e-6
        if seen.linked_s is None or agent.host.monotonic_s < seen.linked_s + limit_s:
            what = f"{agent.host.address} {action}, and has a server since {seen.linked_s}"
            raise InvariantError(
                "no host is marked failed during or just after a NATS outage", what
            )

    def _check_declared_loss(
        self, nats: NatsServers, agent: Agent, seen: _Seen, lost: HostLost
    ) -> None:
        is_follower = agent.core.statuses().master != agent.host.address  # it only reports the loss
        if is_follower or lost.left or lost.address not in seen.silent_s:
            return
        action = f"declares {lost.address} lost"
        self._check_holds_lease(nats, agent, action)
        self._check_may_mark_failed(agent, seen, action)
        silent_since_s = seen.silent_s[lost.address]
        sent_s = nats.bucket.accepted_s[agent.boot]
        if sent_s < silent_since_s:
            times = f"SILENT at {silent_since_s:.2f}, renewed {sent_s:.2f}"
            what = f"{agent.host.address} {action}: {times}"
            raise InvariantError("a loss needs a renewal after the host became SILENT", what)

    def sample(self) -> None:
        """Do nothing: members do not vote, and `StarWorld` checks that all follow one master."""
