"""Supervisords that live without their agents: nothing of them is taken for lost."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.cluster.reachability import ONE_AGAINST_TWO_S
from supvisors.core.inputs import ProbeReport
from supvisors.core.messages import Away, Fence, HostLost, Vote
from supvisors.core.outputs import AppendRecord, MonitorProbes, ProbeTarget, SendHeartbeat
from supvisors.model import AddressState as A
from supvisors.model import ProcessState as S
from tests.core.stage import LOCAL, Stage, changed, of, stage
from tests.core.taps import tap


def witnessed(*names: str) -> Stage:
    """Return alpha, who leads; `web` runs on gamma, and every supervisord has a witness."""
    it = stage("beta", *names, "gamma")
    for name, peer in it.peers.items():
        peer.heartbeat = replace(peer.heartbeat, witness=f"secret of {name}")
    it.turn(changed(it.peers["gamma"], "web", S.RUNNING, wall_ns=5))
    it.seconds(2)
    return it


def fall_silent(it: Stage, name: str) -> None:
    """Let an agent end without a word, and nobody else hear it."""
    it.peers[name].heartbeats = False
    it.forget()


def lost(it: Stage) -> list[str]:
    records = [output.record for output in of(AppendRecord, it.outputs)]
    return [record.address for record in records if isinstance(record, HostLost)]


def test_the_master_holds_a_connection_to_each_and_asks_who_is_not_heard() -> None:
    it = witnessed()
    held = ProbeTarget("beta", "secret of beta"), ProbeTarget("gamma", "secret of gamma")
    assert of(MonitorProbes, it.outputs)[-1] == MonitorProbes(held)
    fall_silent(it, "gamma")
    it.seconds(3)
    assert of(MonitorProbes, it.outputs) == [MonitorProbes((held[0], replace(held[1], ask=True)))]


def third_in_line() -> Stage:
    """Return alpha as the last of the list: beta leads, and gamma comes next."""
    it = stage("beta", "gamma", met=False, is_last=True)
    vote = Vote(2, "beta", "1")
    for name, peer in it.peers.items():
        peer.heartbeat = replace(peer.heartbeat, witness=f"secret of {name}", vote=vote, obeyed=2)
    it.peers["beta"].heartbeat = replace(
        it.peers["beta"].heartbeat, leads=True, heard=("gamma", LOCAL)
    )
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    for peer in it.peers.values():
        it.turn(peer.fetched())
    it.seconds(2)
    assert it.core.view().master == "beta"
    return it


def test_who_neither_leads_nor_comes_next_attends_nobody() -> None:
    it = third_in_line()
    assert of(MonitorProbes, it.outputs) == []
    it.peers["gamma"].heartbeats = False
    it.seconds(6)
    assert of(MonitorProbes, it.outputs)[-1].held, "nobody comes before it any more"


def test_a_host_whose_witness_answers_is_silent_and_not_lost() -> None:
    it = witnessed()
    fall_silent(it, "gamma")
    for _ in range(30):
        it.seconds(1)
        it.turn(ProbeReport("gamma", "lives", "1", "stopped"))
    assert it.state("gamma") is A.SILENT
    assert lost(it) == []
    assert (it.process().state, it.process().addresses) == (S.RUNNING, ("gamma",))


def test_a_witness_that_falls_silent_is_judged_by_the_limit() -> None:
    it = witnessed()
    fall_silent(it, "gamma")
    for _ in range(10):
        it.seconds(1)
        it.turn(ProbeReport("gamma", "lives", "1", "stopped"))
    it.seconds(4)
    assert lost(it) == []
    it.seconds(2)
    assert lost(it) == ["gamma"]
    assert it.process().state is S.FATAL


def test_a_supervisord_that_dies_without_its_agent_is_lost_at_once() -> None:
    it = witnessed()
    fall_silent(it, "gamma")
    for _ in range(10):
        it.seconds(1)
        it.turn(ProbeReport("gamma", "lives", "1", "stopped"))
    it.turn(ProbeReport("gamma", "gone"))
    assert lost(it) == ["gamma"]


def test_a_host_without_power_is_lost_at_the_inactivity_limit() -> None:
    it = witnessed()
    fall_silent(it, "gamma")
    it.seconds(4)
    assert lost(it) == []
    it.seconds(1)
    assert lost(it) == ["gamma"]


def test_the_next_in_line_tells_the_master_of_a_witness_before_any_verdict() -> None:
    it = third_in_line()
    fall_silent(it, "gamma")
    it.seconds(3)
    assert ProbeTarget("gamma", "secret of gamma", ask=True) in [
        held for output in of(MonitorProbes, it.outputs) for held in output.held
    ]
    it.turn(ProbeReport("gamma", "lives", "1", "stopped"))
    assert of(SendHeartbeat, it.seconds(1))[-1].heartbeat.away == (Away("gamma", "stopped"),)


@pytest.mark.parametrize("goes_on", [False, True])
def test_a_witness_that_only_a_peer_reaches_counts_for_a_time(goes_on: bool) -> None:
    """The agent of gamma is down, and so is the line between gamma and the master."""
    it = witnessed()
    fall_silent(it, "gamma")
    beta = it.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, away=(Away("gamma", "stopped"),))
    it.seconds(30)
    assert lost(it) == []
    assert any("but its supervisord is alive" in each for each in it.core.view().warnings)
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
        master.heartbeat = replace(master.heartbeat, heard=(LOCAL,))
        it.seconds(1)
        it.turn(ProbeReport("gamma", "gone"))
    elif cause == "agent is orphaned":
        it.turn(gamma.ticked(1, orphaned=True))
    else:
        it.turn(gamma.ticked(1, leaving="supervisord"))
    it.seconds(3)
    assert it.state("gamma") is A.ISOLATING
