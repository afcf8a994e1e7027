"""A simulated cluster in which tests clone, replace and disconnect hosts."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from supvisors.core import PeerLimits
from supvisors.core.protocol.inputs import Input, MasterRequest
from supvisors.core.protocol.outputs import CompleteRequest, Output
from supvisors.domain.model import AddressState, ProcessState, Topology
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from tests.support.core.commands import command_for
from tests.support.sim.clones import Clone
from tests.support.sim.faults import NAMES, Plan
from tests.support.sim.host import Agent, Host
from tests.support.sim.liveness import POLL_INTERVAL_S
from tests.support.sim.scripted_world import ScriptedWorld
from tests.support.sim.star_world import StarWorld
from tests.support.sim.workload import Program, Workload

MESH: Final = Topology.MESH
STAR: Final = Topology.STAR
NATS: Final = Topology.NATS
DIRECTORS: Final = NAMES[:3]


class CloneWorld(ScriptedWorld, StarWorld):
    """A running cluster with `shop:db` on one host. Outside a mesh, delta is a member.

    With `has_roster`, omega is a member too, and hosts can be removed, promoted and demoted.
    Tests check it by what the supervisords run. The usual checks assume one machine for each host.
    """

    def __init__(
        self, topology: Topology, host: str, *, has_roster: bool = False, quorum: int | None = None
    ) -> None:
        names: tuple[str, ...] = DIRECTORS if topology is MESH else NAMES[:4]
        names = NAMES if has_roster else names
        lists = dict.fromkeys(names, names)
        plan = Plan(False, lists, dict.fromkeys(names, 0.0), PeerLimits(), (), 0.0)
        plan = replace(plan, topology=topology, directors=DIRECTORS)
        strategy = RunningFailureStrategy.RESTART_PROCESS
        rule = ProcessRule(start_sequence=1, addresses=(host,), running_failure_strategy=strategy)
        workload = Workload(
            programs={("shop", "db"): Program()},
            process_rules={"shop:db": rule},
            application_rules={"shop": ApplicationRule(1)},
            quorum=quorum,
        )
        super().__init__(plan, workload, has_machines=True)
        self.original = self.hosts[host]
        self._responses: list[CompleteRequest] = []
        for each in self.hosts.values():
            each.skew_s = 0.0
            if has_roster:
                each.give_roster(names)
            each.start_supervisord()
        self._every(POLL_INTERVAL_S, self.probes.poll)
        self.pass_time(6.0)
        assert runs_db(self.original)

    def before(self, agent: Agent, input_: Input) -> None:
        pass

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None:
        self._responses += [output for output in outputs if isinstance(output, CompleteRequest)]

    def replace_host(self, at: str = "beta") -> str:
        """Run `cluster replace` for the original; return the error, or '' if it succeeded."""
        return self.command(at, "replace_address", self.original.address)

    def command(
        self, at: str, action: str, name: str, wait_s: float = 1.0, *, waits: bool = False
    ) -> str:
        """Run a command about one host; return the error, or '' if it succeeded."""
        request = command_for(action, (name,))
        agent_of(self.hosts[at]).handle_input(
            MasterRequest(len(self._responses), request, wait=waits)
        )
        self.pass_time(wait_s)
        return self._responses[-1].text if self._responses[-1].fault else ""

    def state(self, at: str = "beta") -> AddressState:
        statuses = agent_of(self.hosts[at]).core.addresses()
        return next(each.state for each in statuses if each.address_name == self.original.address)

    def clone(self, *, has_disk: bool = True, is_subscribed: bool = True) -> Clone:
        name = self.original.address
        return self.clones.boot(name, has_disk=has_disk, is_subscribed=is_subscribed)


def agent_of(host: Host) -> Agent:
    assert host.agent is not None
    return host.agent


def runs_db(host: Host) -> bool:
    incarnation = host.supervisord
    return (
        incarnation is not None
        and incarnation.tap.known["shop", "db"].state is ProcessState.RUNNING
    )
