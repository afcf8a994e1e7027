"""Under `failover`, a host suspends its programs before they are replaced, and only then.

`Guards.check_one_copy` fails any simulation in which two copies work at the same time.
"""

from __future__ import annotations

from functools import partial

import pytest

from supvisors.core.explain.health import assess_health, group_problems
from supvisors.core.orchestration.revocations import RECONNECT_WAIT_S
from supvisors.core.outbox import Outbox
from supvisors.core.protocol.outputs import LogEntry, Output, Publish
from supvisors.domain.model import HealthLevel, ProcessStatus, Topology
from tests.support.checker.history import Action, Ending
from tests.support.sim.faults import Fault
from tests.support.sim.runs import run_world
from tests.support.sim.self_fence import MESH, NATS, STAR, cluster
from tests.support.sim.world import World

pytestmark = pytest.mark.slow
FAULT_S = 30.0
DIRECTORS = ("alpha", "beta", "gamma")


def shop(topology: Topology, host: str, *faults: Fault) -> World:
    """Return a cluster whose master is alpha, and whose program has the default `self_fence`."""
    return cluster(topology, host, *faults, is_fenced=False, has_failover=True)


def hosts_of_runs(world: World) -> list[str]:
    outcome = run_world(world)
    assert not outcome.failures, outcome
    return [run.host for run in world.history.runs]


@pytest.mark.parametrize(
    ("topology", "host"), [(MESH, "alpha"), (MESH, "gamma"), (STAR, "delta"), (NATS, "delta")]
)
def test_a_host_that_is_cut_off_suspends_its_copy_and_never_continues_it(
    topology: Topology, host: str
) -> None:
    world = shop(topology, host, Fault(FAULT_S, "cut off", (host,), 25.0))
    assert len(hosts_of_runs(world)) == 2

    old, new = world.history.runs
    ((where, suspended_s),) = world.guards.suspensions
    assert (where, old.ending) == (host, Ending.STOPPED_BY_AGENT)
    assert suspended_s < new.start_s
    assert old.end_s - old.stopping_s < 1  # its stop would take 9 s


@pytest.fixture
def outputs(monkeypatch: pytest.MonkeyPatch) -> list[Output]:
    """Collect the outputs of all agents."""
    emitted: list[Output] = []
    drain = Outbox.drain

    def record(outbox: Outbox) -> list[Output]:
        drained = drain(outbox)
        emitted.extend(drained)
        return drained

    monkeypatch.setattr(Outbox, "drain", record)
    return emitted


def test_clients_are_told_when_a_suspension_begins_and_ends(outputs: list[Output]) -> None:
    world = shop(MESH, "gamma", *(Fault(FAULT_S, "cut off", (name,), 20.0) for name in DIRECTORS))
    world.scheduler.schedule(FAULT_S, outputs.clear)
    assert hosts_of_runs(world) == ["gamma"]

    statuses = (o for o in outputs if isinstance(o, Publish) and isinstance(o.body, ProcessStatus))
    facts = [each.facts for each in statuses if each.facts is not None]
    assert (facts[0].cause, facts[-1].cause) == ("suspended", "automatic")
    assert facts[0].reason == "it is suspended, because too few directors acknowledge gamma"


def test_a_replaced_copy_that_returns_is_no_conflict(outputs: list[Output]) -> None:
    world = shop(MESH, "gamma", Fault(FAULT_S, "cut off", ("gamma",), 25.0))
    assert hosts_of_runs(world) == ["gamma", "beta"]
    codes = {each.code for each in outputs if isinstance(each, LogEntry)}
    assert "suspended_programs_ended" in codes
    assert "conflict_detected" not in codes


def test_a_manual_duplicate_that_returns_does_not_keep_its_host_suspended() -> None:
    world = shop(MESH, "gamma", Fault(FAULT_S, "cut off", ("beta",), 25.0))
    (name,) = world.workload.process_rules
    start = partial(world.operators.issue, "beta", Action.START_HERE, name)
    world.scheduler.schedule(FAULT_S - 10, start)

    assert hosts_of_runs(world) == ["gamma", "beta"]
    assert world.history.runs[1].ending is Ending.STOPPED_BY_AGENT
    assert world.history.runs[1].end_s < FAULT_S + 30


def test_a_replaced_copy_does_not_continue_even_if_its_replacement_is_lost() -> None:
    cut = Fault(FAULT_S, "cut off", ("gamma",), 25.0)
    world = shop(MESH, "gamma", cut, Fault(FAULT_S + 15, "lose power", ("beta",), 90.0))
    assert hosts_of_runs(world)[:2] == ["gamma", "beta"]
    assert world.history.runs[0].ending is Ending.STOPPED_BY_AGENT


@pytest.mark.parametrize("host", ["alpha", "gamma"])
def test_a_power_cut_costs_no_more_time_than_without_fencing(host: str) -> None:
    world = shop(MESH, host, Fault(FAULT_S, "lose power", (host,), 25.0))
    unfenced = cluster(MESH, host, *world.plan.faults, is_fenced=False)
    assert hosts_of_runs(world) == hosts_of_runs(unfenced)
    assert world.history.runs[1].start_s < unfenced.history.runs[1].start_s + 0.3


@pytest.mark.parametrize(
    ("topology", "faults"),
    [
        (MESH, [("lose power", "alpha")]),
        (MESH, [("cut", "alpha", "gamma")]),
        (MESH, [("kill agent", name) for name in DIRECTORS]),
        (MESH, [("freeze supervisord", "gamma")]),
        (MESH, [("shut down", "alpha"), ("shut down", "beta")]),
        (NATS, [("all servers down",)]),
    ],
)
def test_nothing_is_suspended_that_no_majority_can_replace(
    topology: Topology, faults: list[tuple[str, ...]]
) -> None:
    world = shop(topology, "gamma", *(Fault(FAULT_S, k, tuple(who), 25.0) for k, *who in faults))
    assert hosts_of_runs(world) == ["gamma"]
    assert not world.guards.suspensions


@pytest.mark.parametrize(("late_s", "copies"), [(20.0, 1), (RECONNECT_WAIT_S + 15, 2)])
def test_after_an_outage_of_the_network_the_master_waits_for_the_last_port(
    late_s: float, copies: int
) -> None:
    outage = Fault(FAULT_S, "cut", ("alpha", "beta"), 20.0)
    world = shop(MESH, "gamma", outage, Fault(FAULT_S, "cut off", ("gamma",), 20.0 + late_s))
    assert len(hosts_of_runs(world)) == copies
    assert [host for host, _ in world.guards.suspensions] == ["gamma"]


def test_an_outage_of_the_bus_alone_adds_no_wait_for_the_network() -> None:
    outage = Fault(FAULT_S, "all servers down", (), 8.0)
    world = shop(NATS, "gamma", outage, Fault(FAULT_S, "lose power", ("gamma",), 70.0))
    assert len(hosts_of_runs(world)) == 2
    assert world.history.runs[1].start_s < FAULT_S + RECONNECT_WAIT_S


def test_standbys_that_return_do_not_replace_a_host_with_a_standing_permit() -> None:
    world = shop(
        MESH,
        "gamma",
        Fault(FAULT_S, "shut down", ("alpha",), 20.0),
        Fault(FAULT_S + 5, "shut down", ("beta",), 15.0),
        Fault(FAULT_S + 10, "cut off", ("gamma",), 70.0),
    )
    shown = []

    def look() -> None:
        for name in "alpha", "beta":
            agent = world.hosts[name].agent
            assert agent is not None
            view = agent.view
            has_warning = any("--confirm-off gamma" in each.hint for each in view.notices)
            shown.append((has_warning, assess_health(view).applications["shop"]))

    world.scheduler.schedule(FAULT_S + 70, look)
    assert hosts_of_runs(world) == ["gamma"]
    assert shown == [(True, HealthLevel.DOWN)] * 2
    assert not world.guards.suspensions
    assert not any(host.standing_permits for host in world.hosts.values())


@pytest.mark.parametrize("topology", [STAR, NATS])
def test_a_single_director_replaces_no_member_that_has_merely_vanished(topology: Topology) -> None:
    cut = Fault(FAULT_S, "cut off", ("delta",), 40.0)
    world = cluster(topology, "delta", cut, is_fenced=False, has_failover=True, director_count=1)
    hints: list[str] = []

    def look() -> None:
        agent = world.hosts["alpha"].agent
        assert agent is not None
        (problem,) = group_problems(agent.view)
        hints.extend(each.reason for each in problem.processes)

    world.scheduler.schedule(FAULT_S + 30, look)
    assert hosts_of_runs(world) == ["delta"]
    assert any("--confirm-off delta" in each for each in hints)
    assert not world.guards.suspensions


@pytest.mark.parametrize(("kind", "has_failover"), [("shut down", True), ("lose power", False)])
def test_a_single_director_replaces_a_member_that_has_shut_down_or_needs_no_fencing(
    kind: str, has_failover: bool
) -> None:
    fault = Fault(FAULT_S, kind, ("delta",), 40.0)
    world = cluster(
        STAR, "delta", fault, is_fenced=False, has_failover=has_failover, director_count=1
    )
    assert hosts_of_runs(world) == ["delta", "alpha"]


def test_after_a_shutdown_of_all_hosts_any_majority_starts_the_program() -> None:
    standbys = (Fault(FAULT_S, "shut down", (name,), 20.0) for name in ("alpha", "beta"))
    world = shop(MESH, "gamma", Fault(FAULT_S, "shut down", ("gamma",), 90.0), *standbys)
    assert len(hosts_of_runs(world)) == 2

    old, new = world.history.runs
    assert old.end_s - old.stopping_s == pytest.approx(9.0)
    assert new.start_s < FAULT_S + 90.0


@pytest.mark.parametrize("beta_down_s", [18.0, 20.5])
def test_a_program_is_not_healthy_between_a_cold_start_and_its_own_start(
    beta_down_s: float,
) -> None:
    """A hook would report that the outage is over."""
    standbys = (
        Fault(FAULT_S, "shut down", (name,), down_s)
        for name, down_s in (("alpha", 20.0), ("beta", beta_down_s))
    )
    world = shop(MESH, "gamma", Fault(FAULT_S, "shut down", ("gamma",), 90.0), *standbys)
    levels = set()

    def look() -> None:
        for agent in filter(None, (host.agent for host in world.hosts.values())):
            if agent.view.master is not None and len(world.history.runs) == 1:
                levels.add(assess_health(agent.view).applications["shop"])

    for step in range(600, 900):
        world.scheduler.schedule(FAULT_S + step / 20, look)
    assert len(hosts_of_runs(world)) == 2
    assert levels
    assert HealthLevel.HEALTHY not in levels


def test_a_firewall_that_drops_only_the_acknowledgements_suspends_nothing() -> None:
    world = shop(MESH, "gamma", Fault(FAULT_S, "lose power", ("alpha",), 25.0))
    world.guards.blocked.add("beta")
    assert hosts_of_runs(world) == ["gamma"]
    assert not world.guards.suspensions


@pytest.mark.parametrize("topology", [STAR, NATS])
@pytest.mark.parametrize("director", ["alpha", "beta"])
def test_a_broken_link_suspends_nothing_while_a_director_is_down(
    topology: Topology, director: str
) -> None:
    down = Fault(FAULT_S, "lose power", ("gamma",), 60.0)
    world = shop(topology, "delta", down, Fault(FAULT_S + 15, "cut", (director, "delta"), 30.0))
    assert hosts_of_runs(world) == ["delta"]
    assert not world.guards.suspensions


def test_a_member_that_reaches_only_a_director_in_the_minority_is_suspended_and_replaced() -> None:
    links = [(near, far) for near in ("gamma", "delta") for far in ("alpha", "beta")]
    world = shop(STAR, "delta", *(Fault(FAULT_S, "cut", link, 25.0) for link in links))
    assert hosts_of_runs(world) == ["delta", "beta"]
    assert dict(world.guards.suspensions)["delta"] < world.history.runs[1].start_s


def test_with_nats_a_member_stays_protected_although_its_link_to_a_director_is_broken() -> None:
    """The bus does not use that link, so the silent guard looks like one behind a firewall."""
    world = shop(NATS, "delta", Fault(FAULT_S, "cut", ("beta", "delta"), 30.0))
    protected: list[object] = []

    def look() -> None:
        guard = world.hosts["delta"].guard
        assert guard is not None
        protected.extend(guard.protected_runs())

    world.scheduler.schedule(FAULT_S + 25, look)
    assert hosts_of_runs(world) == ["delta"]
    assert protected


def test_the_orderly_shutdown_of_the_only_relay_leaves_a_standing_permit() -> None:
    cut = Fault(FAULT_S, "cut", ("alpha", "gamma"), 45.0)
    world = shop(MESH, "gamma", cut, Fault(FAULT_S + 15, "shut down", ("beta",), 30.0))
    assert hosts_of_runs(world) == ["gamma"]
    assert not world.guards.suspensions
