"""A simulated cluster in which tests write to the assignment table."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core import PeerLimits
from supvisors.core.protocol.inputs import (
    Input,
    Wake,
)
from supvisors.core.protocol.outputs import Output
from supvisors.core.protocol.records import ApplicationRecord
from supvisors.domain.model import Topology
from tests.support.sim.faults import NAMES, Plan
from tests.support.sim.host import Agent
from tests.support.sim.scripted_world import ScriptedWorld
from tests.support.sim.star_world import StarWorld
from tests.support.sim.storage import Stream
from tests.support.sim.workload import Program, Workload

SITE = Workload(programs={("shop", "web"): Program(autostart=1.0)})
FIRST = ApplicationRecord("first")
SECOND = ApplicationRecord("second")


class TableWorld(ScriptedWorld, StarWorld):
    """A cluster that has a master, and no faults except those that a test injects."""

    timeout_s = 60.0

    def __init__(
        self,
        count: int = 3,
        stream: Stream | None = None,
        quorum: int | None = None,
        *,
        names: tuple[str, ...] = (),
        workload: Workload = SITE,
    ) -> None:
        names = names or NAMES[:count]
        plan = Plan(False, dict.fromkeys(names, names), {}, PeerLimits(), (), 1e6)
        if stream is not None:
            plan = replace(plan, topology=Topology.NATS, directors=names)
        super().__init__(plan, replace(workload, quorum=quorum))
        self.nats.table = stream or self.nats.table
        self.outputs: list[Output] = []
        self.start(*names)
        self.wait(lambda: self.masters() != [])
        self.pass_time(2.0)

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None:
        super().after(agent, input_, outputs)
        self.outputs += outputs

    def masters(self) -> list[Agent]:
        agents = [host.agent for host in self.hosts.values() if host.agent is not None]
        return [agent for agent in agents if agent.core.table.is_writable]

    @property
    def master(self) -> Agent:
        self.wait(lambda: len(self.masters()) == 1)
        return self.masters()[0]

    def shut_down(self, name: str) -> None:
        self.hosts[name].stop_supervisord("shutdown", spare_agent=False)
        self.pass_time(5.0)

    def write(self, *records: ApplicationRecord, at: Agent | None = None) -> Agent:
        master = at or self.master
        for record in records:
            master.core.table.write(record)
        master.handle_input(Wake())
        return master

    def commit(self, *records: ApplicationRecord, at: Agent | None = None) -> None:
        master = self.write(*records, at=at)
        self.wait(lambda: master.core.table.is_committed(records[-1].key))
        assert master.core.table.is_writable

    def codes(self, name: str) -> set[str]:
        return {each.code for each in self.agent(name).view.notices}

    def warnings(self, name: str) -> str:
        return " ".join(self.agent(name).view.warnings)


def has(agent: Agent, *records: ApplicationRecord) -> bool:
    return all(agent.core.table.stored.get(record.key) == record for record in records)
