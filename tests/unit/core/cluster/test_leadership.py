"""Tests the choice of the master and the Supvisors state (semantics, section 4)."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core import Core, PeerLimits
from supvisors.core.protocol.messages import Vote
from supvisors.core.protocol.outputs import Output, Publish, SendHeartbeat
from supvisors.domain.model import SupvisorsState, SupvisorsStatus
from tests.support.core.stage import LOCAL, Stage, of, stage
from tests.support.core.taps import tap


def states(outputs: list[Output]) -> list[str]:
    bodies = [output.body for output in outputs if isinstance(output, Publish)]
    return [body.state.name for body in bodies if isinstance(body, SupvisorsStatus)]


def follower(state: SupvisorsState = SupvisorsState.OPERATION) -> Stage:
    """Return alpha after it has joined beta, the master in epoch 7."""
    cluster = stage("beta", met=False)
    beta = cluster.peers["beta"]
    beta.heartbeat = replace(
        beta.heartbeat, vote=Vote(7, "beta", "1"), leads=True, followed_epoch=7, state=state
    )
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    cluster.handle_input(beta.fetched())
    return cluster


def test_first_listed_host_becomes_master_once_all_vote_for_it() -> None:
    cluster = stage("beta", "gamma", met=False)
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    for peer in cluster.peers.values():
        cluster.handle_input(peer.fetched())
    cluster.seconds(1)
    assert of(SendHeartbeat, cluster.outputs)[-1].heartbeat.vote == Vote(1, LOCAL, "1")
    assert cluster.core.view().master is None
    for peer in cluster.peers.values():
        peer.heartbeat = replace(peer.heartbeat, vote=Vote(1, LOCAL, "1"))
    cluster.forget()
    cluster.seconds(2)
    assert cluster.core.view().master == LOCAL
    assert states(cluster.outputs) == ["DEPLOYMENT", "OPERATION"]
    assert of(SendHeartbeat, cluster.outputs)[-1].heartbeat.leads


def test_no_vote_is_cast_while_waiting_for_a_host_at_startup() -> None:
    cluster = stage("beta", "gamma", limits=PeerLimits(synchro_timeout_s=4.0), met=False)
    cluster.peers["gamma"].heartbeats = False
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["beta"].fetched())
    cluster.seconds(1)
    assert of(SendHeartbeat, cluster.outputs)[-1].heartbeat.vote is None
    assert cluster.core.view().warnings[0] == "no master: waiting for gamma"
    cluster.seconds(3)
    assert of(SendHeartbeat, cluster.outputs)[-1].heartbeat.vote == Vote(1, LOCAL, "1")


def test_follower_passes_through_deployment_to_reach_the_masters_operation_state() -> None:
    cluster = follower()
    assert cluster.core.view().master == "beta"
    assert states(cluster.outputs) == ["INITIALIZATION", "DEPLOYMENT", "OPERATION"]


def test_follower_stays_in_initialization_as_long_as_its_master_does() -> None:
    cluster = follower(SupvisorsState.INITIALIZATION)
    assert cluster.core.view().master == "beta"
    assert states(cluster.outputs) == ["INITIALIZATION"]
    cluster.peers["beta"].heartbeat = replace(
        cluster.peers["beta"].heartbeat, state=SupvisorsState.DEPLOYMENT
    )
    cluster.seconds(1)
    assert states(cluster.outputs) == ["INITIALIZATION", "DEPLOYMENT"]


def test_loss_of_the_master_leads_through_initialization_to_a_new_master() -> None:
    cluster = follower()
    cluster.peers["beta"].heartbeats = False
    cluster.forget()
    cluster.seconds(6)
    assert states(cluster.outputs) == ["INITIALIZATION", "DEPLOYMENT", "OPERATION"]
    assert cluster.core.view().master == LOCAL
    assert cluster.core.view().epoch == 8


def test_master_follows_a_master_of_a_higher_epoch_without_changing_state() -> None:
    cluster = stage("beta", "gamma")
    cluster.elect("beta", 2)
    cluster.seconds(1)
    assert cluster.core.view().master == "beta"
    assert states(cluster.outputs) == []


@pytest.mark.parametrize("leads", [True, False])
def test_peer_cannot_become_master_by_claiming_it(leads: bool) -> None:
    cluster = stage("beta", "gamma")
    gamma = cluster.peers["gamma"]
    gamma.heartbeat = replace(
        gamma.heartbeat, vote=Vote(9, "gamma", "1"), leads=leads, followed_epoch=9
    )
    for _ in range(8):
        cluster.seconds(1)
        assert cluster.core.view().master == LOCAL
        its = of(SendHeartbeat, cluster.outputs)[-1].heartbeat.vote
        cluster.peers["beta"].heartbeat = replace(
            cluster.peers["beta"].heartbeat, vote=its, followed_epoch=its.epoch
        )
    assert states(cluster.outputs) == []


def test_host_without_a_quorum_steps_down_and_starts_no_new_epoch() -> None:
    cluster = stage("beta", "gamma")
    for peer in cluster.peers.values():
        peer.heartbeats = False
    cluster.seconds(30)
    assert states(cluster.outputs) == ["INITIALIZATION"]
    assert (cluster.core.view().master, cluster.core.view().epoch) == (None, 0)
    beta = cluster.peers["beta"]
    beta.heartbeats = True
    beta.heartbeat = replace(
        beta.heartbeat, vote=Vote(2, "gamma", "1"), followed_epoch=2, follows=True
    )
    cluster.seconds(1)
    cluster.handle_input(beta.fetched())
    cluster.seconds(3)
    sent = of(SendHeartbeat, cluster.outputs)[-1].heartbeat
    assert (sent.vote, sent.leads) == (Vote(2, "gamma", "1"), False), "it follows whom they have"


def test_master_stays_when_an_agent_that_is_needed_for_the_quorum_restarts() -> None:
    cluster = stage("beta", "gamma")
    cluster.peers["gamma"].heartbeats = False
    cluster.seconds(8)
    beta = cluster.peers["beta"]
    voted = beta.heartbeat
    beta.boot = "2"
    beta.number = 0
    beta.heartbeat = replace(voted, vote=None, followed_epoch=0, reachable=())
    cluster.seconds(1)
    beta.heartbeat = voted
    cluster.seconds(8)
    assert cluster.core.view().master == LOCAL
    assert states(cluster.outputs) == []
    beta.boot = "3"
    beta.number = 0
    beta.heartbeat = replace(voted, reachable=())  # it never receives our heartbeats
    cluster.seconds(3)
    assert states(cluster.outputs) == ["INITIALIZATION"]


def two_masters(*followers: str) -> Stage:
    """Return the master alpha (quorum 1) as it meets the master beta and its followers."""
    names = ("beta", "gamma", "delta")
    cluster = stage(*names, quorum=1)
    for name, peer in cluster.peers.items():
        theirs = Vote(7, "beta", "1") if name in ("beta", *followers) else Vote(1, LOCAL, "1")
        peer.heartbeat = replace(
            peer.heartbeat, vote=theirs, leads=name == "beta", followed_epoch=theirs.epoch
        )
    cluster.forget()
    return cluster


def test_first_listed_of_two_masters_stays_if_they_have_equally_many_followers() -> None:
    cluster = two_masters("gamma")
    cluster.seconds(3)
    assert cluster.core.view().master == LOCAL
    assert of(SendHeartbeat, cluster.outputs)[-1].heartbeat.vote == Vote(8, LOCAL, "1")
    assert states(cluster.outputs) == []


def test_master_with_more_followers_stays_when_two_masters_meet() -> None:
    cluster = two_masters("gamma", "delta")
    cluster.seconds(5)
    assert cluster.core.view().master == "beta"
    assert max(sent.heartbeat.vote.epoch for sent in of(SendHeartbeat, cluster.outputs)) == 7
    assert states(cluster.outputs) == []


def test_mastership_ends_when_the_masters_agent_restarts() -> None:
    cluster = follower()
    beta = cluster.peers["beta"]
    beta.boot = "2"
    beta.number = 0
    beta.heartbeat = replace(beta.heartbeat, vote=None, leads=False, followed_epoch=0, reachable=())
    cluster.seconds(1)
    assert cluster.core.view().master == LOCAL
    assert cluster.core.view().epoch == 8


def test_vote_is_cast_even_if_the_address_lists_differ_in_order() -> None:
    cluster = stage("beta", met=False)
    digests = replace(cluster.peers["beta"].heartbeat.digests, addresses="another order")
    cluster.peers["beta"].heartbeat = replace(cluster.peers["beta"].heartbeat, digests=digests)
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["beta"].fetched())
    cluster.seconds(1)
    assert of(SendHeartbeat, cluster.outputs)[-1].heartbeat.vote == Vote(1, LOCAL, "1")


def test_single_host_has_no_master_before_it_is_started() -> None:
    cluster = Stage(Core([LOCAL], LOCAL), {})
    assert cluster.core.view().master is None


def test_vote_for_an_unknown_host_is_ignored() -> None:
    cluster = stage("beta", "gamma", met=False)
    cluster.handle_input(tap(LOCAL).loaded())
    beta = cluster.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(5, "nobody", "x"), follows=True)
    cluster.seconds(1)
    cluster.handle_input(beta.fetched())
    cluster.seconds(2)
    assert cluster.core.view().master is None
