"""Tests that a host is not declared lost while its supervisord responds to liveness probes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.cluster.reachability import ONE_AGAINST_TWO_S
from supvisors.core.protocol.inputs import ProbeReport
from supvisors.core.protocol.messages import AbsentPeer, Fence, HostLost, Vote
from supvisors.core.protocol.outputs import AppendRecord, MonitorProbes, ProbeTarget, SendHeartbeat
from supvisors.domain.model import AddressState as A
from supvisors.domain.model import ProcessState as S
from tests.support.core.notices import warned
from tests.support.core.stage import LOCAL, Stage, changed, of, stage
from tests.support.core.taps import tap


def with_probes(*names: str) -> Stage:
    """Return the master alpha, with `web` on gamma and a probe secret for every peer."""
    it = stage("beta", *names, "gamma")
    for name, peer in it.peers.items():
        peer.heartbeat = replace(peer.heartbeat, probe_secret=f"secret of {name}")
    it.handle_input(changed(it.peers["gamma"], "web", S.RUNNING, wall_ns=5))
    it.seconds(2)
    return it


def fall_silent(it: Stage, name: str) -> None:
    """Stop a peer's heartbeats without a leave notice, and clear the outputs."""
    it.peers[name].heartbeats = False
    it.forget()


def lost(it: Stage) -> list[str]:
    records = [output.record for output in of(AppendRecord, it.outputs)]
    return [record.address for record in records if isinstance(record, HostLost)]


def test_master_connects_to_all_probe_ports_and_probes_only_unreachable_hosts() -> None:
    it = with_probes()
    held = ProbeTarget("beta", "secret of beta"), ProbeTarget("gamma", "secret of gamma")
    assert of(MonitorProbes, it.outputs)[-1] == MonitorProbes(held)
    fall_silent(it, "gamma")
    it.seconds(3)
    assert of(MonitorProbes, it.outputs) == [MonitorProbes((held[0], replace(held[1], ask=True)))]


def third_in_line() -> Stage:
    """Return alpha as the last listed host; beta is the master and gamma its successor."""
    it = stage("beta", "gamma", met=False, is_last=True)
    vote = Vote(2, "beta", "1")
    for name, peer in it.peers.items():
        peer.heartbeat = replace(
            peer.heartbeat, probe_secret=f"secret of {name}", vote=vote, followed_epoch=2
        )
    it.peers["beta"].heartbeat = replace(
        it.peers["beta"].heartbeat, leads=True, reachable=("gamma", LOCAL)
    )
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    for peer in it.peers.values():
        it.handle_input(peer.fetched())
    it.seconds(2)
    assert it.core.view().master == "beta"
    return it


def test_only_the_master_and_its_successor_monitor_liveness_probes() -> None:
    it = third_in_line()
    assert of(MonitorProbes, it.outputs) == []
    it.peers["gamma"].heartbeats = False
    it.seconds(6)
    assert of(MonitorProbes, it.outputs)[-1].targets, "nobody comes before it any more"


def test_host_that_responds_to_probes_is_silent_but_not_lost() -> None:
    it = with_probes()
    fall_silent(it, "gamma")
    for _ in range(30):
        it.seconds(1)
        it.handle_input(ProbeReport("gamma", "lives", "1", "stopped"))
    assert it.state("gamma") is A.SILENT
    assert lost(it) == []
    assert (it.process().state, it.process().addresses) == (S.RUNNING, ("gamma",))


def test_host_that_stops_responding_to_probes_is_lost_after_the_inactivity_limit() -> None:
    it = with_probes()
    fall_silent(it, "gamma")
    for _ in range(10):
        it.seconds(1)
        it.handle_input(ProbeReport("gamma", "lives", "1", "stopped"))
    it.seconds(4)
    assert lost(it) == []
    it.seconds(2)
    assert lost(it) == ["gamma"]
    assert it.process().state is S.FATAL


def test_a_supervisord_that_dies_without_its_agent_is_lost_at_once() -> None:
    it = with_probes()
    fall_silent(it, "gamma")
    for _ in range(10):
        it.seconds(1)
        it.handle_input(ProbeReport("gamma", "lives", "1", "stopped"))
    it.handle_input(ProbeReport("gamma", "gone"))
    assert lost(it) == ["gamma"]


def test_a_host_without_power_is_lost_at_the_inactivity_limit() -> None:
    it = with_probes()
    fall_silent(it, "gamma")
    it.seconds(4)
    assert lost(it) == []
    it.seconds(1)
    assert lost(it) == ["gamma"]


def test_successor_reports_probe_results_to_the_master_before_the_host_is_silent() -> None:
    it = third_in_line()
    fall_silent(it, "gamma")
    it.seconds(3)
    assert ProbeTarget("gamma", "secret of gamma", ask=True) in [
        held for output in of(MonitorProbes, it.outputs) for held in output.targets
    ]
    it.handle_input(ProbeReport("gamma", "lives", "1", "stopped"))
    assert of(SendHeartbeat, it.seconds(1))[-1].heartbeat.away == (AbsentPeer("gamma", "stopped"),)


@pytest.mark.parametrize("goes_on", [False, True])
def test_probe_result_from_a_single_peer_delays_the_loss_for_a_limited_time(goes_on: bool) -> None:
    """The agent on gamma is down, and so is the link between gamma and the master."""
    it = with_probes()
    fall_silent(it, "gamma")
    beta = it.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, away=(AbsentPeer("gamma", "stopped"),))
    it.seconds(30)
    assert lost(it) == []
    assert warned(it.core.view(), "agent_down")
    beta.heartbeat = replace(beta.heartbeat, away=beta.heartbeat.away if goes_on else ())
    it.seconds(int(ONE_AGAINST_TWO_S) if goes_on else 1)
    assert lost(it) == ["gamma"]


@pytest.mark.parametrize("cause", ["supervisord died", "agent is orphaned", "host left"])
def test_follower_applies_an_early_automatic_fence_once_the_host_is_silent(cause: str) -> None:
    it = third_in_line()
    master = it.peers["beta"]
    gamma = it.peers["gamma"]
    master.heartbeat = replace(
        master.heartbeat, fences=(Fence("gamma", 0, True, "beta", auto=True),)
    )
    it.seconds(1)
    assert it.state("gamma") is A.RUNNING
    fall_silent(it, "gamma")
    if cause == "supervisord died":
        master.heartbeat = replace(master.heartbeat, reachable=(LOCAL,))
        it.seconds(1)
        it.handle_input(ProbeReport("gamma", "gone"))
    elif cause == "agent is orphaned":
        it.handle_input(gamma.ticked(1, orphaned=True))
    else:
        it.handle_input(gamma.ticked(1, leaving="supervisord"))
    it.seconds(3)
    assert it.state("gamma") is A.ISOLATING
