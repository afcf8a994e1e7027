"""Clones of simulated hosts: machines with the same name and a copy of the disk.

A clone is no part of the checked history, so the checker expects the cluster to behave as if the
clone did not exist. A start that went to a clone would show there as a missing or surplus run.
`Clone` also fails the run as soon as it executes a command, leads or votes.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from functools import partial
from random import Random
from typing import Final

from supvisors.core.protocol.inputs import CallReceived, Input, NatsLink
from supvisors.core.protocol.messages import HistoryQuery
from supvisors.core.protocol.outputs import (
    LeaseOutput,
    Output,
    Publish,
    RunLocal,
    SendHeartbeat,
    SendTableMessage,
    TableStreamOutput,
    WriteLease,
)
from supvisors.core.protocol.records import HostRecord
from supvisors.domain.model import Topology
from tests.support.bus.memory_bus import DeliveryRule, Network, NetworkReceiver, Schedule
from tests.support.sim.faults import Plan
from tests.support.sim.host import Agent, Host, Servers
from tests.support.sim.invariant import InvariantError
from tests.support.sim.liveness import SimulatedProbes
from tests.support.sim.scheduler import Scheduler

#: How long after a fault a host may still be unreachable.
RECOVERY_S: Final = 12.0


class CloneNetwork(Network):
    """A network on which a clone also receives every message for its original, as with NATS."""

    def __init__(self, schedule: Schedule, rule: DeliveryRule) -> None:
        super().__init__(schedule, rule)
        self.to_clones = Network(schedule, rule)

    def carry(self, sender: str, receiver: str, deliver: Callable[[NetworkReceiver], None]) -> None:
        super().carry(sender, receiver, deliver)
        self.to_clones.carry(sender, receiver, deliver)


class _Uplink(Network):
    """The network as a clone sees it.

    Args:
        is_subscribed: its broadcasts arrive. In a mesh or a star, they only do if the address in
            `address_list` leads to the clone.
    """

    def __init__(self, network: CloneNetwork, schedule: Schedule, *, is_subscribed: bool) -> None:
        super().__init__(schedule, lambda _sender, _receiver: ())
        self.wall_ms = network.wall_ms
        self._network = network
        self._is_subscribed = is_subscribed

    def plug(self, address: str, end: NetworkReceiver) -> None:
        self._network.to_clones.plug(address, end)

    def detach(self, address: str) -> None:
        self._network.to_clones.detach(address)

    def carry(self, sender: str, receiver: str, deliver: Callable[[NetworkReceiver], None]) -> None:
        self._network.carry(sender, receiver, deliver)

    def broadcast(
        self, sender: str, receivers: Sequence[str], data: bytes, *, is_short: bool = False
    ) -> None:
        if self._is_subscribed:
            super().broadcast(sender, receivers, data, is_short=is_short)


class Clone:
    """A machine that boots from the disk of a host, and watches what its agents do.

    Attributes:
        host: the machine.
        may_join: a test expects it to take over the name, so nothing that it does is an error.
        has_been_rejected: it knows that the original is running.
    """

    def __init__(
        self, original: Host, network: Network, rng: Random, *, has_disk: bool = True
    ) -> None:
        self._servers: Servers | None = original.setting.servers
        servers = self if self._servers is not None else None
        setting = replace(original.setting, ip="10.0.0.99", servers=servers)
        self.host = host = Host(setting, original.scheduler, rng, network, self)
        host.secret = "secret"
        host.skew_s = original.skew_s
        host.rules_file = original.rules_file
        if has_disk:
            host.disk.synced = host.disk.cached = original.disk.synced
            host.fences = original.fences
            host.desired = original.desired
            host.absences = original.absences
            host.plugin_files = deepcopy(original.plugin_files)
        host.cluster = original.cluster
        host.roster = original.roster
        host.directors = original.directors
        self._has_table = has_disk and not setting.is_member
        self.may_join = False
        self.has_been_rejected = False

    def before(self, agent: Agent, input_: Input) -> None:
        pass

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None:
        objection = agent.core.own_name.objection
        self.has_been_rejected |= objection is not None and objection.decision == "in_use"
        for output in outputs:
            match output:
                case RunLocal() if isinstance(input_, CallReceived):
                    self._fail(f"executes {output}")
                case SendHeartbeat(heartbeat) if heartbeat.leads:
                    self._fail("leads")
                case SendHeartbeat(heartbeat) if heartbeat.vote is not None and self._has_table:
                    self._fail("votes")
                case SendTableMessage() if self._has_table:
                    self._fail("takes part in a commit")

    def _fail(self, action: str) -> None:
        if not self.may_join:
            raise InvariantError(
                "a clone takes no part in the cluster", f"the clone of {self.host.address} {action}"
            )

    # --- NATS, which it reaches through the connection of its original -----------------------

    def connect(self, agent: Agent) -> None:
        agent.later(0.1, partial(agent.handle_input, NatsLink(True, "n1")))

    def lease(self, agent: Agent, operation: LeaseOutput) -> None:
        assert self._servers is not None
        if isinstance(operation, WriteLease):
            self._fail("writes the lease")
        self._servers.lease(agent, operation)

    def table_stream(self, agent: Agent, operation: TableStreamOutput) -> None:
        assert self._servers is not None
        self._fail("uses the table stream")
        self._servers.table_stream(agent, operation)

    def store(self, agent: Agent, event: Publish) -> None:
        pass

    def read_history(self, agent: Agent, wanted: HistoryQuery) -> None:
        pass


class Clones:
    """Starts clones, for a test or as a random fault.

    A random clone boots while the cluster is healthy, and then stays through all later faults. One
    that first appears while its original is unreachable may rightly succeed it, which a history
    with one machine for each host cannot express; `test_clones.py` covers those cases.

    Attributes:
        random: the random clone while it is switched on.
    """

    def __init__(
        self,
        seed: int,
        scheduler: Scheduler,
        network: CloneNetwork,
        hosts: Mapping[str, Host],
        probes: SimulatedProbes,
        plan: Plan,
    ) -> None:
        self._rng = Random(f"clones of {seed}")
        self._scheduler = scheduler
        self._network = network
        self._hosts = hosts
        self._witnesses = probes
        self._plan = plan
        self._original = plan.cloned
        self.random: Clone | None = None

    def boot(self, name: str, *, has_disk: bool = True, is_subscribed: bool = True) -> Clone:
        """Start a clone of a host."""
        uplink = _Uplink(self._network, self._scheduler.schedule, is_subscribed=is_subscribed)
        clone = Clone(self._hosts[name], uplink, self._rng, has_disk=has_disk)
        self._witnesses.clones.append(clone.host)
        clone.host.start_supervisord()
        return clone

    def sample(self) -> None:
        """Start the random clone when it can be, and retract it if a fault comes too early."""
        if not self._original or (self.random is not None and self.random.has_been_rejected):
            return
        is_healthy = self._is_healthy()
        if self.random is None and is_healthy:
            is_subscribed = self._plan.topology is Topology.NATS or self._rng.random() < 0.5
            has_disk = self._rng.random() < 0.8
            self.random = self.boot(self._original, has_disk=has_disk, is_subscribed=is_subscribed)
        elif self.random is not None and not is_healthy:
            self.random.host.lose_power()
            self._witnesses.clones.remove(self.random.host)
            self.random = None

    def _is_healthy(self) -> bool:
        now_s = self._scheduler.now_s
        if any(f.at_s - 1.0 <= now_s <= f.at_s + f.for_s + RECOVERY_S for f in self._plan.faults):
            return False
        original = self._hosts[self._original]
        for host in self._hosts.values():
            agent = host.agent
            if agent is None or host.supervisord is None or host.supervisord.leaving:
                return False
            records = host.disk.synced.table.records
            is_recorded = any(
                isinstance(record, HostRecord) and record.machine == original.machine
                for record in records
            )
            if agent.core.statuses().master is None or not (is_recorded or host.setting.is_member):
                return False
        return True
