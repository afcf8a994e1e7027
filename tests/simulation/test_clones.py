"""A name stays with its running supervisord, and passes to another machine only when it should."""

from __future__ import annotations

from typing import Final

import pytest

from supvisors.core.cluster.identity import NameHolders
from supvisors.core.protocol.inputs import MasterRequest, NameMessageReceived
from supvisors.core.protocol.messages import NameClaim
from supvisors.core.protocol.records import Machine
from supvisors.domain.model import AddressState, Topology
from tests.support.core.commands import command_for
from tests.support.sim.clone_world import DIRECTORS, MESH, NATS, STAR, CloneWorld, agent_of, runs_db
from tests.support.sim.faults import Fault
from tests.support.sim.generator import TOPOLOGIES, find_world
from tests.support.sim.host import Host
from tests.support.sim.runs import run_world

CLONE_IP: Final = "10.0.0.99"
LONG: Final = pytest.mark.long("soak")


def names_both(host: Host, original: Host) -> bool:
    """Return whether one warning of a host has the IP addresses of the original and its clone."""
    warnings = agent_of(host).view.warnings
    return any(f"{original.ip}," in line and CLONE_IP in line for line in warnings)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("topology", "host", "has_disk", "is_subscribed"),
    [
        (NATS, "delta", True, True),
        (MESH, "alpha", True, False),
        pytest.param(NATS, "alpha", True, True, marks=LONG),
        pytest.param(NATS, "alpha", False, True, marks=LONG),
        pytest.param(STAR, "delta", True, False, marks=LONG),
        pytest.param(STAR, "alpha", True, True, marks=LONG),
        pytest.param(MESH, "gamma", False, True, marks=LONG),
        pytest.param(MESH, "alpha", False, False, marks=LONG),
    ],
)
def test_a_clone_is_rejected_while_the_agent_is_down_and_the_directors_restart(
    topology: Topology, host: str, has_disk: bool, is_subscribed: bool
) -> None:
    cluster = CloneWorld(topology, host)
    cluster.original.stop_agent()
    cluster.inject(Fault(0.0, "restart other agents", (host,), 1.0))
    cluster.pass_time(1.0)
    clone = cluster.clone(has_disk=has_disk, is_subscribed=is_subscribed)
    cluster.pass_time(30.0)
    assert names_both(clone.host, cluster.original)
    assert names_both(cluster.hosts["beta"], cluster.original)
    assert cluster.original.ip in cluster.replace_host()

    cluster.original.start_agent()
    cluster.pass_time(4.0)
    assert cluster.state() is AddressState.RUNNING
    assert runs_db(cluster.original)
    assert not runs_db(clone.host)
    assert len(cluster.history.runs) == 1
    assert host == "delta" or names_both(cluster.original, cluster.original)


@pytest.mark.slow
@pytest.mark.parametrize("topology", [NATS, pytest.param(MESH, marks=LONG)])
def test_rebooting_host_does_not_lose_its_name_to_a_cloned_machine(topology: Topology) -> None:
    cluster = CloneWorld(topology, "delta" if topology is NATS else "gamma")
    clone = cluster.clone()
    cluster.pass_time(6.0)
    cluster.original.reboot(15.0)
    cluster.pass_time(4.0)
    clone.host.stop_agent()
    clone.host.start_agent()
    cluster.pass_time(18.0)
    assert runs_db(cluster.original)
    assert not runs_db(clone.host)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("topology", "host"),
    [(NATS, "delta"), pytest.param(MESH, "alpha", marks=LONG), (STAR, "gamma")],
)
def test_a_clone_replaces_a_dead_host_only_on_command(topology: Topology, host: str) -> None:
    cluster = CloneWorld(topology, host)
    clone = cluster.clone()
    cluster.pass_time(6.0)
    assert "still running" in cluster.replace_host()
    cluster.original.lose_power()
    cluster.pass_time(15.0)
    assert not runs_db(clone.host)
    assert f"cluster replace {host}" in agent_of(clone.host).view.warnings[0]

    clone.may_join = True
    assert cluster.replace_host() == ""
    cluster.pass_time(8.0)
    assert runs_db(clone.host)
    assert agent_of(cluster.hosts["beta"]).view.warnings == ()
    assert agent_of(clone.host).view.warnings == ()


@LONG
def test_cloned_machine_can_replace_a_dead_host_under_a_newly_promoted_master() -> None:
    cluster = CloneWorld(NATS, "delta", has_roster=True)
    clone = cluster.clone()
    cluster.pass_time(6.0)
    assert cluster.command("beta", "promote", "omega", 5.0) == ""
    for name in DIRECTORS[:2]:
        assert cluster.command("omega", "demote", name, 5.0) == ""
    cluster.hosts["gamma"].stop_agent()
    cluster.pass_time(3.0)
    cluster.hosts["gamma"].start_agent()
    cluster.pass_time(4.0)
    assert agent_of(cluster.hosts["gamma"]).core.statuses().master == "omega"
    cluster.original.lose_power()
    cluster.pass_time(9.0)
    assert not runs_db(clone.host)

    clone.may_join = True
    assert cluster.replace_host("omega") == ""
    cluster.pass_time(10.0)
    assert runs_db(clone.host)


@pytest.mark.slow
def test_another_machine_does_not_take_the_name_of_a_silent_nats_member() -> None:
    cluster = CloneWorld(NATS, "delta")
    cluster.original.freeze()
    clone = cluster.clone()
    cluster.pass_time(15.0)
    assert not runs_db(clone.host)
    cluster.original.thaw()
    cluster.pass_time(5.0)
    assert cluster.state() is AddressState.RUNNING
    assert runs_db(cluster.original)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("topology", "host"),
    [(NATS, "delta"), (MESH, "alpha"), pytest.param(NATS, "alpha", marks=LONG)],
)
def test_a_host_that_boots_with_a_new_ip_address_rejoins_by_itself(
    topology: Topology, host: str
) -> None:
    cluster = CloneWorld(topology, host)
    cluster.original.lose_power()
    cluster.original.ip = "10.0.0.50"
    cluster.original.start_supervisord()
    cluster.pass_time(18.0)
    assert runs_db(cluster.original)
    assert agent_of(cluster.hosts["beta"]).view.warnings == ()


@pytest.mark.slow
@pytest.mark.parametrize("pause_s", [0.0, 0.7, 2.5, 4.0, 6.0, 20.0])
@pytest.mark.parametrize("topology", [MESH, STAR, NATS])
def test_a_cluster_that_is_restored_on_new_machines_needs_no_operator(
    topology: Topology, pause_s: float
) -> None:
    cluster = CloneWorld(topology, "gamma")
    hosts = [cluster.hosts[name] for name in DIRECTORS]
    for host in hosts:
        host.lose_power()
    for number, host in enumerate(hosts):
        cluster.pass_time(pause_s)
        host.ip = f"10.0.1.{number}"
        host.hardware = f"aa:0{number}"
        host.start_supervisord()
    cluster.pass_time(25.0)
    assert runs_db(cluster.original)
    assert not any(agent_of(host).core.own_name.is_suspended for host in hosts)


@pytest.mark.slow
@pytest.mark.parametrize("topology", [MESH, NATS])
def test_directors_move_one_by_one_to_clones_that_are_already_running(topology: Topology) -> None:
    cluster = CloneWorld(topology, "gamma")
    clones = {name: cluster.clones.boot(name) for name in DIRECTORS}
    for number, clone in enumerate(clones.values()):
        clone.may_join = True
        clone.host.ip = f"10.0.1.{number}"
        clone.host.hardware = f"aa:0{number}"
    cluster.pass_time(10.0)
    current = {name: cluster.hosts[name] for name in DIRECTORS}
    for name, clone in clones.items():
        current.pop(name).lose_power()
        cluster.pass_time(15.0)
        request = MasterRequest(0, command_for("replace_address", (name,)), wait=False)
        agent_of(next(iter(current.values()))).handle_input(request)
        current[name] = clone.host
        cluster.pass_time(25.0)
    assert runs_db(current["gamma"])
    assert all(agent_of(host).core.statuses().master for host in current.values())


@pytest.mark.slow
def test_suspended_director_grants_no_name_whose_holder_sends_heartbeats(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A firewall blocks the liveness probes, so the heartbeats are the only sign of life."""
    cluster = CloneWorld(NATS, "gamma")
    clone = cluster.clone()
    cluster.pass_time(10.0)
    monkeypatch.setattr(NameHolders, "handle_probe_response", lambda _self, _name: None)
    agent = agent_of(clone.host)
    core = agent.core
    other = Machine("another run", "10.0.0.98", 65001, "aa:98")
    for _ in range(20):
        agent.handle_input(NameMessageReceived("beta", NameClaim(other)))
        cluster.pass_time(1.0)
        assert core.own_name.is_suspended
        assert not core.own_name.admits("beta", other)


@pytest.mark.slow
def test_clone_of_a_fenced_host_does_not_lead_without_a_table() -> None:
    cluster = CloneWorld(MESH, "alpha", quorum=1)
    cluster.inject(Fault(0.0, "fence", ("beta", "alpha")))
    cluster.pass_time(5.0)
    assert cluster.state() is AddressState.ISOLATED
    clone = cluster.clone(has_disk=False)
    cluster.pass_time(90.0)
    assert agent_of(clone.host).view.master is None
    assert not runs_db(clone.host)


@pytest.mark.slow
def test_a_host_is_probed_at_its_new_ip_address_after_the_directors_restart() -> None:
    cluster = CloneWorld(NATS, "delta")
    cluster.original.ip = "10.0.0.50"
    cluster.pass_time(2.0)
    cluster.original.stop_agent()
    cluster.inject(Fault(0.0, "restart other agents", ("delta",), 1.0))
    cluster.pass_time(30.0)
    warnings = agent_of(cluster.hosts["beta"]).view.warnings
    assert any("its supervisord is alive" in line for line in warnings), warnings


@LONG
@pytest.mark.parametrize("world", TOPOLOGIES)
def test_randomly_cloned_host_is_rejected_and_violates_no_property(world: str) -> None:
    simulation = find_world(world, lambda each: each.plan.cloned and not each.plan.is_storm)
    outcome = run_world(simulation)
    assert not outcome.failures, outcome
    assert simulation.clones.random is not None
    assert simulation.clones.random.has_been_rejected
