"""A self-fenced program never runs twice in a simulated cluster, and needs no exemption."""

from __future__ import annotations

from random import Random
from typing import Final

import pytest

from supvisors.core.cluster.peer_rpc import PeerCalls
from supvisors.core.orchestration.permits import HostPermits
from supvisors.core.outbox import Outbox
from supvisors.core.protocol.outputs import Output, Publish
from supvisors.domain.model import ProcessStatus, Topology
from tests.support.checker.history import Ending, Run
from tests.support.sim.faults import NAMES, Fault
from tests.support.sim.runs import run_world
from tests.support.sim.self_fence import (
    AUTO_S,
    MESH,
    NATS,
    SELF_FENCE_S,
    STAR,
    cluster,
    endings,
    without_guards,
)
from tests.support.sim.supervisord import Supervisord
from tests.support.sim.world import World

LONG: Final = pytest.mark.long("soak")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("topology", "host", "kind"),
    [
        pytest.param(MESH, "gamma", "cut off", marks=LONG),
        (MESH, "alpha", "cut off"),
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


@pytest.mark.slow
@pytest.mark.parametrize(
    ("topology", "faults"),
    [
        (MESH, [("kill agent", "gamma")]),
        (MESH, [("kill agent", name) for name in NAMES[:3]]),
        (MESH, [("freeze supervisord", "gamma")]),
        (MESH, [("shut down", "alpha"), ("shut down", "beta")]),
        (NATS, [("all servers down",)]),
    ],
)
def test_the_directors_keep_a_program_running_without_a_master(
    topology: Topology, faults: list[tuple[str, ...]]
) -> None:
    world = cluster(topology, "gamma", *(Fault(30.0, k, tuple(who), 30.0) for k, *who in faults))
    assert endings(world) == [("gamma", None)]


@pytest.mark.slow
def test_a_replacement_waits_for_the_acknowledgements_that_have_outlasted_the_agent() -> None:
    faults = Fault(20.0, "kill agent", ("gamma",), 70.0), Fault(45.0, "cut off", ("gamma",), 40.0)
    world = cluster(MESH, "gamma", *faults)
    assert endings(world) == [("gamma", Ending.FENCED), ("beta", None)]
    old, new = world.history.runs
    assert 45.0 < old.stopping_s < old.end_s < new.start_s < 45.0 + SELF_FENCE_S[MESH] * 4 / 3 + 1


@pytest.mark.slow
def test_standbys_that_return_do_not_replace_a_host_with_a_standing_permit() -> None:
    standbys = (Fault(30.0, "shut down", (name,), 20.0) for name in ("alpha", "beta"))
    world = cluster(MESH, "gamma", *standbys, Fault(40.0, "cut off", ("gamma",), 70.0))
    assert endings(world) == [("gamma", None)]


@pytest.mark.slow
def test_a_shutdown_of_all_hosts_leaves_a_program_its_stopwaitsecs() -> None:
    standbys = (Fault(30.0, "shut down", (name,), 20.0) for name in ("alpha", "beta"))
    world = cluster(MESH, "gamma", Fault(30.0, "shut down", ("gamma",), 60.0), *standbys)
    assert len(endings(world)) == 2
    old, _ = world.history.runs
    assert old.end_s - old.stopping_s == pytest.approx(9.0)


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "copies"), [("cut off", 2), ("kill agent", 1)])
def test_a_firewall_that_drops_the_acknowledgements_leaves_the_permit_to_the_master(
    kind: str, copies: int
) -> None:
    world = cluster(MESH, "gamma", Fault(30.0, kind, ("gamma",), 40.0))
    world.guards.blocked.add("gamma")
    assert len(endings(world)) == copies


@pytest.mark.slow
def test_a_host_without_a_guard_is_replaced_when_its_agent_is_down() -> None:
    world = without_guards(cluster(MESH, "gamma", Fault(30.0, "kill agent", ("gamma",), 40.0)))
    assert endings(world) == [("gamma", Ending.FENCED), ("beta", None)]


@pytest.mark.slow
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


@pytest.mark.slow
@pytest.mark.parametrize(
    ("topology", "host"), [(MESH, "gamma"), (MESH, "alpha"), (STAR, "alpha"), (NATS, "delta")]
)
def test_failover_counts_from_the_last_contact_and_ignores_stopwaitsecs(
    topology: Topology, host: str
) -> None:
    world = cluster(topology, host, Fault(30.5, "lose power", (host,), 30.0))
    assert len(endings(world)) == 2
    assert world.history.runs[1].start_s < 30.5 + SELF_FENCE_S[topology] * 4 / 3 + 0.2


@pytest.mark.slow
@pytest.mark.parametrize("topology", [MESH, *(pytest.param(t, marks=LONG) for t in (STAR, NATS))])
@pytest.mark.parametrize("host", ["alpha", "gamma"])
def test_auto_survives_a_killed_agent_and_a_short_outage(topology: Topology, host: str) -> None:
    faults = Fault(20.0, "cut off", (host,), 3.0), Fault(40.0, "kill agent", (host,), 3.0)
    assert endings(cluster(topology, host, *faults, self_fence_s=AUTO_S[topology])) == [
        (host, None)
    ]


@pytest.mark.slow
def test_new_master_waits_for_the_permits_that_only_another_voter_has_confirmed() -> None:
    """Beta's own last confirmation is ten seconds older than alpha's last permit."""
    faults = Fault(20.0, "cut", ("alpha", "beta"), 50.0), Fault(30.0, "cut off", ("alpha",), 40.0)
    world = without_guards(cluster(MESH, "alpha", *faults, self_fence_s=10))
    assert endings(world)[0] == ("alpha", Ending.FENCED)


@LONG
def test_master_that_is_elected_during_the_partition_waits_for_the_whole_permit() -> None:
    partition = Fault(30.0, "cut off", ("gamma",), 90.0)
    world = cluster(MESH, "gamma", partition, Fault(36.0, "restart all agents", (), 1.0))
    assert endings(world) == [("gamma", Ending.FENCED), ("beta", None)]


def deposed_master() -> World:
    """Return a star whose master keeps its member, but loses the other directors."""
    cuts = [("alpha", "beta"), ("alpha", "gamma"), ("delta", "beta"), ("delta", "gamma")]
    return without_guards(cluster(STAR, "delta", *(Fault(30.0, "cut", p, 70.0) for p in cuts)))


@pytest.mark.slow
def test_master_without_a_majority_renews_no_permit() -> None:
    assert endings(deposed_master()) == [("delta", Ending.FENCED), ("gamma", None)]


def first_runs(*, is_fenced: bool = True) -> list[Run]:
    """Return the runs of the first seconds of a cluster without faults."""
    world = cluster(MESH, "alpha", is_fenced=is_fenced)
    for host in world.hosts.values():
        host.start_supervisord()
    world.scheduler.run(10.0)
    return world.history.runs


@pytest.mark.slow
def test_no_permit_is_renewed_without_acknowledgements(monkeypatch: pytest.MonkeyPatch) -> None:
    """The master still receives the voters' heartbeats, so it does not step down."""
    assert len(first_runs()) == 1
    monkeypatch.setattr(HostPermits, "_acknowledge", lambda *_: None)
    assert first_runs() == []


def test_cluster_without_self_fence_sends_nothing_about_permits(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delattr(HostPermits, "_begin_round")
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


@pytest.mark.slow
@pytest.mark.parametrize("late_s", [0.0, 0.5, 1.0, 2.0])
@pytest.mark.parametrize(
    ("topology", "host"), [(MESH, "alpha"), (MESH, "gamma"), (STAR, "delta"), (NATS, "delta")]
)
def test_program_returns_to_its_host_after_the_reboot_of_a_switch(
    topology: Topology, host: str, late_s: float
) -> None:
    names = NAMES[: 3 if topology is MESH else 4]
    faults = (Fault(12.0, "cut off", (name,), 25.0 + late_s * (name == host)) for name in names)
    assert endings(cluster(topology, host, *faults)) == [(host, Ending.FENCED), (host, None)]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["cut off", "kill agent"])
def test_program_is_not_listed_on_two_hosts_when_its_old_host_returns(
    kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    listed: set[tuple[str, ...]] = set()
    emit = Outbox.emit

    def record(outbox: Outbox, output: Output) -> None:
        if isinstance(output, Publish) and isinstance(status := output.body, ProcessStatus):
            listed.update([status.addresses] if status.process_name == "db" else [])
        emit(outbox, output)

    monkeypatch.setattr(Outbox, "emit", record)
    world = without_guards(cluster(MESH, "gamma", Fault(20.0, kind, ("gamma",), 25.0)))
    act = world.hosts["gamma"].when_awake
    world.scheduler.schedule(21.0, lambda: act(lambda each: each.crash(("shop", "db"))))
    assert endings(world)[-1] == ("beta", None)
    assert listed - {()} == {("gamma",), ("beta",)}


def stopped_without_agent(topology: Topology, host: str, kind: str, *, is_restart: bool) -> World:
    """Return a cluster in which an operator uses `supervisorctl` while the host's agent is down."""
    fault = Fault(20.0, kind, (host,), 50.0)
    world = cluster(topology, host, fault, self_fence_s=AUTO_S[topology])
    act = world.hosts[host].when_awake
    world.scheduler.schedule(21.0, lambda: act(lambda each: each.stop_manually(("shop", "db"))))

    def start(supervisord: Supervisord) -> None:
        assert supervisord.runs.failover.withdraw_stop("shop:db")

    if is_restart:
        world.scheduler.schedule(35.0, lambda: act(start))
    return world


@pytest.mark.slow
@pytest.mark.parametrize(
    ("topology", "host"), [(MESH, "alpha"), (MESH, "gamma"), (STAR, "delta"), (NATS, "delta")]
)
@pytest.mark.parametrize("kind", ["kill agent", "restart agent"])
def test_program_that_is_stopped_while_its_agent_is_down_stays_stopped(
    topology: Topology, host: str, kind: str
) -> None:
    world = stopped_without_agent(topology, host, kind, is_restart=False)
    assert endings(world) == [(host, Ending.STOPPED_BY_SUPERVISORCTL)]


@pytest.mark.slow
@pytest.mark.parametrize("host", ["alpha", "gamma"])
def test_master_does_not_loop_if_a_host_dies_during_a_supervisorctl_stop(host: str) -> None:
    world = cluster(MESH, host, Fault(23.0, "lose power", (host,), 30.0))
    act = world.hosts[host].when_awake
    world.scheduler.schedule(21.0, lambda: act(lambda each: each.stop_manually(("shop", "db"))))
    assert endings(world) == [(host, Ending.STOPPED_BY_SUPERVISORCTL)]


@pytest.mark.slow
def test_follower_agrees_with_the_master_after_a_host_has_died_during_a_supervisorctl_stop() -> (
    None
):
    world = cluster(MESH, "gamma", Fault(23.0, "lose power", ("gamma",), 30.0))
    act = world.hosts["gamma"].when_awake
    world.scheduler.schedule(21.0, lambda: act(lambda each: each.stop_manually(("shop", "db"))))
    explanations: dict[str, str] = {}

    def explain() -> None:
        for name in "alpha", "beta":
            agent = world.hosts[name].agent
            assert agent is not None
            why = agent.core.why("shop:db")
            assert why is not None
            explanations[name] = why.slots[0].text

    world.scheduler.schedule(45.0, explain)
    assert endings(world) == [("gamma", Ending.STOPPED_BY_SUPERVISORCTL)]
    assert explanations["beta"] == explanations["alpha"]


@pytest.mark.slow
def test_program_that_is_restarted_while_its_agent_is_down_fails_over() -> None:
    world = stopped_without_agent(MESH, "gamma", "kill agent", is_restart=True)
    run_world(world)  # the checker has no model of a withdrawn stop
    _, second = world.history.runs
    assert (second.host, second.ending) == ("beta", None)
    assert 35.0 < second.start_s < 45.0
