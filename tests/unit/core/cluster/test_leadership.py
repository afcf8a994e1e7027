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
    it = stage("beta", met=False)
    beta = it.peers["beta"]
    beta.heartbeat = replace(
        beta.heartbeat, vote=Vote(7, "beta", "1"), leads=True, followed_epoch=7, state=state
    )
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    it.handle_input(beta.fetched())
    return it


def test_first_listed_host_becomes_master_once_all_vote_for_it() -> None:
    it = stage("beta", "gamma", met=False)
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    for peer in it.peers.values():
        it.handle_input(peer.fetched())
    it.seconds(1)
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.vote == Vote(1, LOCAL, "1")
    assert it.core.view().master is None
    for peer in it.peers.values():
        peer.heartbeat = replace(peer.heartbeat, vote=Vote(1, LOCAL, "1"))
    it.forget()
    it.seconds(2)
    assert it.core.view().master == LOCAL
    assert states(it.outputs) == ["DEPLOYMENT", "OPERATION"]
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.leads


def test_no_vote_is_cast_while_waiting_for_a_host_at_startup() -> None:
    it = stage("beta", "gamma", limits=PeerLimits(synchro_timeout_s=4.0), met=False)
    it.peers["gamma"].heartbeats = False
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    it.handle_input(it.peers["beta"].fetched())
    it.seconds(1)
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.vote is None
    assert it.core.view().warnings[0] == "no master: waiting for gamma"
    it.seconds(3)
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.vote == Vote(1, LOCAL, "1")


def test_follower_passes_through_deployment_to_reach_the_masters_operation_state() -> None:
    it = follower()
    assert it.core.view().master == "beta"
    assert states(it.outputs) == ["INITIALIZATION", "DEPLOYMENT", "OPERATION"]


def test_follower_stays_in_initialization_as_long_as_its_master_does() -> None:
    it = follower(SupvisorsState.INITIALIZATION)
    assert it.core.view().master == "beta"
    assert states(it.outputs) == ["INITIALIZATION"]
    it.peers["beta"].heartbeat = replace(
        it.peers["beta"].heartbeat, state=SupvisorsState.DEPLOYMENT
    )
    it.seconds(1)
    assert states(it.outputs) == ["INITIALIZATION", "DEPLOYMENT"]


def test_loss_of_the_master_leads_through_initialization_to_a_new_master() -> None:
    it = follower()
    it.peers["beta"].heartbeats = False
    it.forget()
    it.seconds(6)
    assert states(it.outputs) == ["INITIALIZATION", "DEPLOYMENT", "OPERATION"]
    assert it.core.view().master == LOCAL
    assert it.core.view().epoch == 8


def test_master_follows_a_master_of_a_higher_epoch_without_changing_state() -> None:
    it = stage("beta", "gamma")
    it.elect("beta", 2)
    it.seconds(1)
    assert it.core.view().master == "beta"
    assert states(it.outputs) == []


@pytest.mark.parametrize("leads", [True, False])
def test_peer_cannot_become_master_by_claiming_it(leads: bool) -> None:
    it = stage("beta", "gamma")
    gamma = it.peers["gamma"]
    gamma.heartbeat = replace(
        gamma.heartbeat, vote=Vote(9, "gamma", "1"), leads=leads, followed_epoch=9
    )
    for _ in range(8):
        it.seconds(1)
        assert it.core.view().master == LOCAL
        its = of(SendHeartbeat, it.outputs)[-1].heartbeat.vote
        it.peers["beta"].heartbeat = replace(
            it.peers["beta"].heartbeat, vote=its, followed_epoch=its.epoch
        )
    assert states(it.outputs) == []


def test_host_without_a_quorum_steps_down_and_starts_no_new_epoch() -> None:
    it = stage("beta", "gamma")
    for peer in it.peers.values():
        peer.heartbeats = False
    it.seconds(30)
    assert states(it.outputs) == ["INITIALIZATION"]
    assert (it.core.view().master, it.core.view().epoch) == (None, 0)
    beta = it.peers["beta"]
    beta.heartbeats = True
    beta.heartbeat = replace(
        beta.heartbeat, vote=Vote(2, "gamma", "1"), followed_epoch=2, follows=True
    )
    it.seconds(1)
    it.handle_input(beta.fetched())
    it.seconds(3)
    sent = of(SendHeartbeat, it.outputs)[-1].heartbeat
    assert (sent.vote, sent.leads) == (Vote(2, "gamma", "1"), False), "it follows whom they have"


def test_master_stays_when_an_agent_that_is_needed_for_the_quorum_restarts() -> None:
    it = stage("beta", "gamma")
    it.peers["gamma"].heartbeats = False
    it.seconds(8)
    beta = it.peers["beta"]
    voted = beta.heartbeat
    beta.boot = "2"
    beta.number = 0
    beta.heartbeat = replace(voted, vote=None, followed_epoch=0, reachable=())
    it.seconds(1)
    beta.heartbeat = voted
    it.seconds(8)
    assert it.core.view().master == LOCAL
    assert states(it.outputs) == []
    beta.boot = "3"
    beta.number = 0
    beta.heartbeat = replace(voted, reachable=())  # it never receives our heartbeats
    it.seconds(3)
    assert states(it.outputs) == ["INITIALIZATION"]


def two_masters(*followers: str) -> Stage:
    """Return the master alpha (quorum 1) as it meets the master beta and its followers."""
    names = ("beta", "gamma", "delta")
    it = stage(*names, quorum=1)
    for name, peer in it.peers.items():
        theirs = Vote(7, "beta", "1") if name in ("beta", *followers) else Vote(1, LOCAL, "1")
        peer.heartbeat = replace(
            peer.heartbeat, vote=theirs, leads=name == "beta", followed_epoch=theirs.epoch
        )
    it.forget()
    return it


def test_first_listed_of_two_masters_stays_if_they_have_equally_many_followers() -> None:
    it = two_masters("gamma")
    it.seconds(3)
    assert it.core.view().master == LOCAL
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.vote == Vote(8, LOCAL, "1")
    assert states(it.outputs) == []


def test_master_with_more_followers_stays_when_two_masters_meet() -> None:
    it = two_masters("gamma", "delta")
    it.seconds(5)
    assert it.core.view().master == "beta"
    assert max(sent.heartbeat.vote.epoch for sent in of(SendHeartbeat, it.outputs)) == 7
    assert states(it.outputs) == []


def test_mastership_ends_when_the_masters_agent_restarts() -> None:
    it = follower()
    beta = it.peers["beta"]
    beta.boot = "2"
    beta.number = 0
    beta.heartbeat = replace(beta.heartbeat, vote=None, leads=False, followed_epoch=0, reachable=())
    it.seconds(1)
    assert it.core.view().master == LOCAL
    assert it.core.view().epoch == 8


def test_vote_is_cast_even_if_the_address_lists_differ_in_order() -> None:
    it = stage("beta", met=False)
    digests = replace(it.peers["beta"].heartbeat.digests, addresses="another order")
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, digests=digests)
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    it.handle_input(it.peers["beta"].fetched())
    it.seconds(1)
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.vote == Vote(1, LOCAL, "1")


def test_single_host_has_no_master_before_it_is_started() -> None:
    it = Stage(Core([LOCAL], LOCAL), {})
    assert it.core.view().master is None


def test_vote_for_an_unknown_host_is_ignored() -> None:
    it = stage("beta", "gamma", met=False)
    it.handle_input(tap(LOCAL).loaded())
    beta = it.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(5, "nobody", "x"), follows=True)
    it.seconds(1)
    it.handle_input(beta.fetched())
    it.seconds(2)
    assert it.core.view().master is None
