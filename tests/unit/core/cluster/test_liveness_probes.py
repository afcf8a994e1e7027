"""Tests that a host is not declared lost while its supervisord responds to liveness probes."""

from __future__ import annotations

from dataclasses import replace
from typing import Literal

import pytest

from supvisors.core.cluster.reachability import ONE_AGAINST_TWO_S
from supvisors.core.protocol.inputs import OtherVersionReceived, ProbeReport
from supvisors.core.protocol.messages import AbsentPeer, Fence, HostLost, Vote
from supvisors.core.protocol.outputs import AppendRecord, MonitorProbes, ProbeTarget, SendHeartbeat
from supvisors.domain.model import AddressState as A
from supvisors.domain.model import ProcessState as S
from tests.support.core.notices import warned
from tests.support.core.stage import LOCAL, Stage, changed, of, stage
from tests.support.core.taps import tap


def with_probes(*names: str) -> Stage:
    """Return the master alpha, with `web` on gamma and a probe secret for every peer."""
    cluster = stage("beta", *names, "gamma")
    for name, peer in cluster.peers.items():
        peer.heartbeat = replace(peer.heartbeat, probe_secret=f"secret of {name}")
    cluster.handle_input(changed(cluster.peers["gamma"], "web", S.RUNNING, wall_ns=5))
    cluster.seconds(2)
    return cluster


def fall_silent(cluster: Stage, name: str) -> None:
    """Stop a peer's heartbeats without a leave notice, and clear the outputs."""
    cluster.peers[name].heartbeats = False
    cluster.forget()


def lost(cluster: Stage) -> list[str]:
    records = [output.record for output in of(AppendRecord, cluster.outputs)]
    return [record.address for record in records if isinstance(record, HostLost)]


def test_master_connects_to_all_probe_ports_and_probes_only_unreachable_hosts() -> None:
    cluster = with_probes()
    held = ProbeTarget("beta", "secret of beta"), ProbeTarget("gamma", "secret of gamma")
    assert of(MonitorProbes, cluster.outputs)[-1] == MonitorProbes(held)
    fall_silent(cluster, "gamma")
    cluster.seconds(3)
    assert of(MonitorProbes, cluster.outputs) == [
        MonitorProbes((held[0], replace(held[1], ask=True)))
    ]


@pytest.mark.parametrize("answer", ["silent", "gone"])
def test_host_of_another_bus_version_is_lost_only_after_its_messages_end(
    answer: Literal["silent", "gone"],
) -> None:
    """Its supervisord has restarted with a new secret, or has its probe on another port."""
    cluster = with_probes()
    fall_silent(cluster, "gamma")
    for _ in range(60):
        cluster.handle_input(OtherVersionReceived("gamma"))
        cluster.handle_input(ProbeReport("gamma", answer))
        cluster.seconds(1)
    assert lost(cluster) == []
    notices = cluster.core.view().notices
    assert ["bus version" in each.title for each in notices if each.code == "agent_down"] == [True]

    cluster.seconds(15)
    assert lost(cluster) == ["gamma"]


def third_in_line() -> Stage:
    """Return alpha as the last listed host; beta is the master and gamma its successor."""
    cluster = stage("beta", "gamma", met=False, is_last=True)
    vote = Vote(2, "beta", "1")
    for name, peer in cluster.peers.items():
        peer.heartbeat = replace(
            peer.heartbeat, probe_secret=f"secret of {name}", vote=vote, followed_epoch=2
        )
    cluster.peers["beta"].heartbeat = replace(
        cluster.peers["beta"].heartbeat, leads=True, reachable=("gamma", LOCAL)
    )
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    for peer in cluster.peers.values():
        cluster.handle_input(peer.fetched())
    cluster.seconds(2)
    assert cluster.core.view().master == "beta"
    return cluster


def test_only_the_master_and_its_successor_monitor_liveness_probes() -> None:
    cluster = third_in_line()
    assert of(MonitorProbes, cluster.outputs) == []
    cluster.peers["gamma"].heartbeats = False
    cluster.seconds(6)
    assert of(MonitorProbes, cluster.outputs)[-1].targets, "nobody comes before it any more"


def test_host_that_responds_to_probes_is_silent_but_not_lost() -> None:
    cluster = with_probes()
    fall_silent(cluster, "gamma")
    for _ in range(30):
        cluster.seconds(1)
        cluster.handle_input(ProbeReport("gamma", "lives", "1", "stopped"))
    assert cluster.state("gamma") is A.SILENT
    assert lost(cluster) == []
    assert (cluster.process().state, cluster.process().addresses) == (S.RUNNING, ("gamma",))


def test_host_that_stops_responding_to_probes_is_lost_after_the_inactivity_limit() -> None:
    cluster = with_probes()
    fall_silent(cluster, "gamma")
    for _ in range(10):
        cluster.seconds(1)
        cluster.handle_input(ProbeReport("gamma", "lives", "1", "stopped"))
    cluster.seconds(4)
    assert lost(cluster) == []
    cluster.seconds(2)
    assert lost(cluster) == ["gamma"]
    assert cluster.process().state is S.FATAL


def test_a_supervisord_that_dies_without_its_agent_is_lost_at_once() -> None:
    cluster = with_probes()
    fall_silent(cluster, "gamma")
    for _ in range(10):
        cluster.seconds(1)
        cluster.handle_input(ProbeReport("gamma", "lives", "1", "stopped"))
    cluster.handle_input(ProbeReport("gamma", "gone"))
    assert lost(cluster) == ["gamma"]


def test_a_host_without_power_is_lost_at_the_inactivity_limit() -> None:
    cluster = with_probes()
    fall_silent(cluster, "gamma")
    cluster.seconds(4)
    assert lost(cluster) == []
    cluster.seconds(1)
    assert lost(cluster) == ["gamma"]


def test_successor_reports_probe_results_to_the_master_before_the_host_is_silent() -> None:
    cluster = third_in_line()
    fall_silent(cluster, "gamma")
    cluster.seconds(3)
    assert ProbeTarget("gamma", "secret of gamma", ask=True) in [
        held for output in of(MonitorProbes, cluster.outputs) for held in output.targets
    ]
    cluster.handle_input(ProbeReport("gamma", "lives", "1", "stopped"))
    assert of(SendHeartbeat, cluster.seconds(1))[-1].heartbeat.away == (
        AbsentPeer("gamma", "stopped"),
    )


@pytest.mark.parametrize("goes_on", [False, True])
def test_probe_result_from_a_single_peer_delays_the_loss_for_a_limited_time(goes_on: bool) -> None:
    """The agent on gamma is down, and so is the link between gamma and the master."""
    cluster = with_probes()
    fall_silent(cluster, "gamma")
    beta = cluster.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, away=(AbsentPeer("gamma", "stopped"),))
    cluster.seconds(30)
    assert lost(cluster) == []
    assert warned(cluster.core.view(), "agent_down")
    beta.heartbeat = replace(beta.heartbeat, away=beta.heartbeat.away if goes_on else ())
    cluster.seconds(int(ONE_AGAINST_TWO_S) if goes_on else 1)
    assert lost(cluster) == ["gamma"]


@pytest.mark.parametrize("cause", ["supervisord died", "agent is orphaned", "host left"])
def test_follower_applies_an_early_automatic_fence_once_the_host_is_silent(cause: str) -> None:
    cluster = third_in_line()
    master = cluster.peers["beta"]
    gamma = cluster.peers["gamma"]
    master.heartbeat = replace(
        master.heartbeat, fences=(Fence("gamma", 0, True, "beta", auto=True),)
    )
    cluster.seconds(1)
    assert cluster.state("gamma") is A.RUNNING
    fall_silent(cluster, "gamma")
    if cause == "supervisord died":
        master.heartbeat = replace(master.heartbeat, reachable=(LOCAL,))
        cluster.seconds(1)
        cluster.handle_input(ProbeReport("gamma", "gone"))
    elif cause == "agent is orphaned":
        cluster.handle_input(gamma.ticked(1, orphaned=True))
    else:
        cluster.handle_input(gamma.ticked(1, leaving="supervisord"))
    cluster.seconds(3)
    assert cluster.state("gamma") is A.ISOLATING
