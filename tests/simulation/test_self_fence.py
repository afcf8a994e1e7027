"""A self-fenced program never runs twice in a simulated cluster, and needs no exemption."""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import Final

import pytest

from supvisors.core import PeerLimits
from supvisors.core.cluster.peer_rpc import PeerCalls
from supvisors.core.orchestration.host_leases import HostLeases
from supvisors.domain.model import ApplicationRule, ProcessRule, RunningFailureStrategy, Topology
from tests.support.checker.history import Ending, Run
from tests.support.sim.faults import NAMES, Fault, Plan
from tests.support.sim.runs import run_world
from tests.support.sim.star_world import StarWorld
from tests.support.sim.workload import Program, Workload
from tests.support.sim.world import World

pytestmark = pytest.mark.also_in("soak")

MESH: Final = Topology.MESH
STAR: Final = Topology.STAR
NATS: Final = Topology.NATS
LONG: Final = pytest.mark.long("soak")
#: The shortest time that `supvisors check` accepts with the default options.
SELF_FENCE_S: Final = {MESH: 16, STAR: 16, NATS: 26}


def cluster(
    topology: Topology,
    host: str,
    *faults: Fault,
    is_fenced: bool = True,
    seed: int = 1,
    is_fast: bool = False,
) -> World:
    """Return a cluster whose first master is alpha, and in which a program starts on `host`.

    Outside a mesh, delta is a member. The program takes nearly all of its `stopwaitsecs` to stop.
    """
    directors = NAMES[:3]
    names = directors if topology is MESH else NAMES[:4]
    heal_s = 1.0 + max(fault.at_s + fault.for_s for fault in faults) if faults else 0.0
    starts_s = dict.fromkeys(names, 0.0)
    tick_s, fence_s = (0.25, 4) if is_fast else (1.0, SELF_FENCE_S[topology])
    plan = Plan(False, dict.fromkeys(names, names), starts_s, PeerLimits(tick_s), faults, heal_s)
    rule = ProcessRule(
        start_sequence=1,
        addresses=(host, *(name for name in reversed(names) if name != host)),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
        self_fence=fence_s if is_fenced else 0,
    )
    workload = Workload(
        programs={("shop", "db"): Program(autorestart="always", stop_time_s=(9.0, 9.0))},
        process_rules={"shop:db": rule},
        application_rules={"shop": ApplicationRule(1)},
    )
    if topology is MESH:
        return World(seed, plans=lambda _rng: plan, workload=workload)
    plan = replace(plan, topology=topology, directors=directors)
    return StarWorld(seed, plans=lambda _rng: plan, workload=workload)


def endings(world: World) -> list[tuple[str, Ending | None]]:
    """Run a simulation that must need no exemption; return the host and the end of each run."""
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert not outcome.exemptions
    return [(run.host, run.ending) for run in world.history.runs]


@pytest.mark.parametrize(
    ("topology", "host", "kind"),
    [
        pytest.param(MESH, "gamma", "cut off", marks=LONG),
        (MESH, "alpha", "cut off"),
        pytest.param(MESH, "gamma", "kill agent", marks=LONG),
        pytest.param(MESH, "alpha", "freeze agent", marks=LONG),
        pytest.param(MESH, "gamma", "lose supervisord", marks=LONG),
        pytest.param(STAR, "delta", "cut off", marks=LONG),
        (NATS, "delta", "cut off"),
        pytest.param(NATS, "alpha", "cut off", marks=LONG),
    ],
)
def test_program_is_fenced_before_it_moves(topology: Topology, host: str, kind: str) -> None:
    faults = [Fault(30.0, kind, (host,), 70.0)]
    if kind == "freeze agent":  # the watchdog replaces the agent, and the partition hides that one
        faults.append(Fault(40.0, "cut off", (host,), 60.0))
    first, second = endings(cluster(topology, host, *faults))
    assert first == (host, Ending.FENCED)
    assert second[0] != host


@pytest.mark.parametrize(
    ("topology", "host"),
    [
        (MESH, "gamma"),
        pytest.param(STAR, "delta", marks=LONG),
        pytest.param(NATS, "delta", marks=LONG),
    ],
)
def test_program_survives_a_change_of_master(topology: Topology, host: str) -> None:
    world = cluster(topology, host, Fault(30.0, "lose power", ("alpha",), 40.0))
    assert endings(world) == [(host, None)]


@LONG
def test_master_that_is_elected_during_the_partition_waits_for_the_whole_lease() -> None:
    partition = Fault(30.0, "cut off", ("gamma",), 90.0)
    world = cluster(MESH, "gamma", partition, Fault(36.0, "restart all agents", (), 1.0))
    assert endings(world) == [("gamma", Ending.FENCED), ("beta", None)]


def deposed_master() -> World:
    """Return a star whose master keeps its member, but loses the other directors."""
    cuts = [("alpha", "beta"), ("alpha", "gamma"), ("delta", "beta"), ("delta", "gamma")]
    return cluster(STAR, "delta", *(Fault(30.0, "cut", pair, 70.0) for pair in cuts))


def test_master_without_a_majority_renews_no_lease() -> None:
    assert endings(deposed_master()) == [("delta", Ending.FENCED), ("gamma", None)]


def first_runs(*, is_fenced: bool = True) -> list[Run]:
    """Return the runs of the first seconds of a cluster without faults."""
    world = cluster(MESH, "alpha", is_fenced=is_fenced)
    for host in world.hosts.values():
        host.start_supervisord()
    world.scheduler.run(10.0)
    return world.history.runs


def test_no_lease_is_renewed_without_acknowledgements(monkeypatch: pytest.MonkeyPatch) -> None:
    """The master still receives the voters' heartbeats, so it does not step down."""
    assert len(first_runs()) == 1
    monkeypatch.setattr(HostLeases, "_acknowledge", lambda *_: None)
    assert first_runs() == []


def test_cluster_without_self_fence_sends_nothing_about_leases(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delattr(HostLeases, "_begin_round")
    monkeypatch.delattr(PeerCalls, "renew")
    assert [run.host for run in first_runs(is_fenced=False)] == ["alpha"]


@LONG
@pytest.mark.parametrize("seed", range(10))
@pytest.mark.parametrize("topology", Topology)
def test_overlapping_faults_never_give_two_copies(topology: Topology, seed: int) -> None:
    rng = Random(seed)
    names = NAMES[: 3 if topology is MESH else 4]
    host = rng.choice(names)
    faults = [Fault(30.0, "cut off", (host,), rng.uniform(10.0, 70.0))]
    for _ in range(5):
        kind = rng.choice(["cut off", "cut", "cut one way", "kill agent", "lose power"])
        hosts = tuple(rng.sample(names, 2 if kind in ("cut", "cut one way") else 1))
        faults.append(Fault(rng.uniform(25.0, 90.0), kind, hosts, rng.uniform(1.0, 50.0)))
    outcome = run_world(cluster(topology, host, *faults, seed=seed))
    assert not outcome.failures, outcome
