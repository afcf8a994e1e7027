"""A running cluster moves between mesh, star and NATS mode, and no program is touched."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import permutations

import pytest

from supvisors.core.protocol.records import ApplicationRecord
from supvisors.domain.model import AddressState, ProcessState, SupvisorsState, Topology
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from tests.support.bus.memory_bus import DeliveryRule
from tests.support.checker.history import NEVER, Action
from tests.support.sim.faults import NAMES
from tests.support.sim.nats_servers import POLL_INTERVAL_S
from tests.support.sim.star_watch import StarWatch
from tests.support.sim.table_world import FIRST, SECOND, TableWorld, has
from tests.support.sim.workload import Program, Workload

pytestmark = pytest.mark.slow

MESH = Topology.MESH
STAR = Topology.STAR
NATS = Topology.NATS
#: The members are a majority, so that they could form a mesh without any director.
HOSTS = (*NAMES, "kappa", "sigma")
DIRECTORS = HOSTS[:3]
MEMBERS = HOSTS[3:]
#: Longer than `synchro_timeout`, the lease and the failure detection together.
LATE_S = 35.0


def rule(*addresses: str) -> ProcessRule:
    restart = RunningFailureStrategy.RESTART_PROCESS
    return ProcessRule(start_sequence=1, addresses=addresses, running_failure_strategy=restart)


RULES = {
    "shop:db": rule("sigma", "alpha"),
    "shop:web": rule("alpha", "delta"),
    "shop:mail": rule("delta", "beta"),
}
SITE = Workload(
    programs={
        **{("shop", name.partition(":")[2]): Program() for name in RULES},
        ("yard", "gate"): Program(autostart=1.0),
    },
    process_rules=RULES,
    application_rules={"shop": ApplicationRule(start_sequence=1)},
)


class MovingWorld(TableWorld):
    """Begins as a mesh."""

    topology = MESH

    def __init__(self) -> None:
        super().__init__(names=HOSTS, workload=SITE)
        for host in self.hosts.values():
            host.skew_s = 0.0
        self._every(POLL_INTERVAL_S, self.nats.poll)
        self._every(POLL_INTERVAL_S, self.probes.poll)
        self.wait_operation()

    def _make_network(self) -> DeliveryRule:
        direct = super()._make_network()
        return lambda *ends: (self.nats.delays_s if self.topology is NATS else direct)(*ends)

    def wait_operation(self) -> None:
        def operates() -> bool:
            statuses = self.master.core.statuses()
            is_whole = all(each.state is AddressState.RUNNING for each in statuses.addresses)
            return is_whole and statuses.supvisors.state is SupvisorsState.OPERATION

        self.wait(operates)
        self.pass_time(3.0)

    def stop_agents(self, *names: str) -> None:
        for name in names:
            self.hosts[name].stop_agent()
            self.pass_time(0.1)

    def start_agents(self, *names: str) -> None:
        for name in names:
            self.hosts[name].start_agent()

    def configure(self, topology: Topology, directors: Sequence[str] = DIRECTORS) -> None:
        """Stop all agents, and change their configuration."""
        self.stop_agents(*reversed(HOSTS))
        self.topology = topology
        assert isinstance(self.watch, StarWatch)
        self.watch.nats = self.nats if topology is NATS else None
        for name, host in self.hosts.items():
            is_member = topology is not MESH and name not in directors
            host.setting = replace(
                host.setting,
                addresses=(*directors, name) if is_member else HOSTS,
                topology=topology,
                directors=() if topology is MESH else tuple(directors),
                servers=self.watch.nats,
            )

    def move(self, topology: Topology, first: Sequence[str] = ()) -> None:
        """Move the cluster. The agents of `first` start long before the others."""
        self.configure(topology)
        self.start_agents(*first)
        self.pass_time(LATE_S if first else 0.0)
        self.start_agents(*HOSTS)
        self.wait_operation()

    def command(self, action: Action, target: str) -> None:
        self.operators.issue("alpha", action, target)
        self.pass_time(5.0)

    def runs(self) -> list[tuple[str, str, bool]]:
        """Return program and host of every run so far, and whether it is alive."""
        return [(run.program, run.host, run.end_s == NEVER) for run in self.history.runs]


FIRST_HOSTS = {"directors": DIRECTORS, "members": MEMBERS, "one director": ("beta",)}
ALWAYS_RUN = {(MESH, STAR, "directors"), (NATS, MESH, "members")}
MOVES = [
    pytest.param(*move, marks=() if move in ALWAYS_RUN else pytest.mark.long("live-long"))
    for pair in permutations((MESH, STAR, NATS), 2)
    for move in ((*pair, first) for first in FIRST_HOSTS)
]


@pytest.mark.parametrize(("source", "target", "first"), MOVES)
def test_topology_change_affects_no_program_whichever_agents_start_first(
    source: Topology, target: Topology, first: str
) -> None:
    cluster = MovingWorld()
    if source is not MESH:
        cluster.move(source)
    cluster.command(Action.STOP, "shop:mail")
    cluster.command(Action.DRAIN, "sigma")
    cluster.command(Action.UNDRAIN, "sigma")
    cluster.commit(FIRST)
    before = cluster.runs()
    assert ("shop:db", "alpha", True) in before
    assert ("shop:mail", "delta", False) in before
    cluster.move(target, FIRST_HOSTS[first])
    assert cluster.runs() == before
    assert has(cluster.master, FIRST)
    assert cluster.master.view.warnings == ()
    assert cluster.master.view.voters == (HOSTS if target is MESH else DIRECTORS)


def test_first_master_in_nats_mode_waits_for_a_director_with_a_newer_copy() -> None:
    cluster = MovingWorld()
    cluster.stop_agents("gamma")
    cluster.commit(FIRST)
    cluster.configure(NATS)
    cluster.start_agents("gamma")
    cluster.pass_time(LATE_S)
    assert "start the agents of alpha, beta" in cluster.warnings("gamma")
    cluster.start_agents("beta")
    assert has(cluster.master, FIRST)


def test_outdated_table_from_an_earlier_topology_never_replaces_the_current_one() -> None:
    cluster = MovingWorld()
    cluster.move(NATS)
    cluster.stop_agents(*MEMBERS, "alpha", "beta")
    for _ in range(4):  # the stream and this director reach epochs that no other host knows
        cluster.stop_agents("gamma")
        cluster.start_agents("gamma")
        assert cluster.master.host.address == "gamma"
    cluster.configure(MESH)
    cluster.start_agents(*(name for name in HOSTS if name != "gamma"))
    cluster.commit(FIRST)
    cluster.start_agents("gamma")
    cluster.wait(lambda: has(cluster.agent("gamma"), FIRST))
    cluster.commit(SECOND)
    cluster.move(NATS)
    assert has(cluster.master, FIRST, SECOND)
    assert cluster.master.view.warnings == ()


def test_director_without_a_table_does_not_load_an_outdated_nats_stream() -> None:
    cluster = MovingWorld()
    cluster.move(NATS)
    cluster.move(STAR)
    record = ApplicationRecord("in the star")
    cluster.commit(record)
    cluster.configure(NATS, ("delta", "alpha", "beta"))
    cluster.start_agents(*HOSTS)
    assert cluster.master.host.address == "delta"
    assert has(cluster.master, record)


def test_host_turned_member_keeps_a_program_stopped_before_it_reaches_a_director() -> None:
    cluster = MovingWorld()
    cluster.command(Action.STOP, "shop:mail")
    cluster.configure(STAR)
    cluster.start_agents("delta")
    cluster.pass_time(2.0)
    instructions = cluster.hosts["delta"].plugin_files.instructions
    assert instructions is not None
    assert [each.namespec for each in instructions.programs if each.stopped_at] == ["shop:mail"]


@pytest.mark.parametrize("is_killed", [False, True], ids=["stopped", "killed"])
def test_last_report_of_a_member_survives_a_restart_of_all_directors(is_killed: bool) -> None:
    cluster = MovingWorld()
    cluster.move(NATS)

    def shown() -> list[tuple[str, ProcessState, int]]:
        infos = (each.info for each in cluster.master.view.infos if each.address == "sigma")
        return sorted((info.namespec, info.state, info.pid) for info in infos)

    before = shown(), cluster.runs()
    assert len(before[0]) == len(SITE.programs)
    if is_killed:
        cluster.stop_agents("sigma")
        cluster.pass_time(2.0)
    for _ in range(2):
        for name in DIRECTORS:
            (cluster.hosts[name].kill_agent if is_killed else cluster.hosts[name].stop_agent)()
        cluster.stop_agents("sigma")
        cluster.start_agents(*DIRECTORS)
        cluster.pass_time(LATE_S)
        assert (shown(), cluster.runs()) == before
    cluster.hosts["sigma"].lose_power()
    cluster.wait(lambda: ("shop:db", "alpha", True) in cluster.runs())
