"""Semantics, section 4: the master that is obeyed, and what the Supvisors state follows."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core import Core, PeerLimits
from supvisors.core.messages import Vote
from supvisors.core.outputs import Output, Publish, SendHeartbeat
from supvisors.model import SupvisorsState, SupvisorsStatus
from tests.core.stage import LOCAL, Stage, of, stage
from tests.core.taps import tap


def states(outputs: list[Output]) -> list[str]:
    bodies = [output.body for output in outputs if isinstance(output, Publish)]
    return [body.state.name for body in bodies if isinstance(body, SupvisorsStatus)]


def follower(state: SupvisorsState = SupvisorsState.OPERATION) -> Stage:
    """Return alpha that joins beta, which leads in epoch 7."""
    it = stage("beta", met=False)
    beta = it.peers["beta"]
    beta.heartbeat = replace(
        beta.heartbeat, vote=Vote(7, "beta", "1"), leads=True, obeyed=7, state=state
    )
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    it.turn(beta.fetched())
    return it


def test_the_first_of_the_list_leads_once_all_vote_for_it() -> None:
    it = stage("beta", "gamma", met=False)
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    for peer in it.peers.values():
        it.turn(peer.fetched())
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


def test_nobody_is_elected_while_somebody_is_waited_for() -> None:
    it = stage("beta", "gamma", limits=PeerLimits(synchro_timeout_s=4.0), met=False)
    it.peers["gamma"].heartbeats = False
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    it.turn(it.peers["beta"].fetched())
    it.seconds(1)
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.vote is None
    assert it.core.view().warnings[0] == "no master: waiting for gamma"
    it.seconds(3)
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.vote == Vote(1, LOCAL, "1")


def test_a_follower_shows_its_masters_state_by_the_masters_way() -> None:
    it = follower()
    assert it.core.view().master == "beta"
    assert states(it.outputs) == ["INITIALIZATION", "DEPLOYMENT", "OPERATION"]


def test_a_follower_waits_with_its_master() -> None:
    it = follower(SupvisorsState.INITIALIZATION)
    assert it.core.view().master == "beta"
    assert states(it.outputs) == ["INITIALIZATION"]
    it.peers["beta"].heartbeat = replace(
        it.peers["beta"].heartbeat, state=SupvisorsState.DEPLOYMENT
    )
    it.seconds(1)
    assert states(it.outputs) == ["INITIALIZATION", "DEPLOYMENT"]


def test_the_loss_of_the_master_leads_through_initialization_to_the_next() -> None:
    it = follower()
    it.peers["beta"].heartbeats = False
    it.forget()
    it.seconds(6)
    assert states(it.outputs) == ["INITIALIZATION", "DEPLOYMENT", "OPERATION"]
    assert it.core.view().master == LOCAL
    assert it.core.view().epoch == 8


def test_a_master_that_meets_one_of_a_higher_epoch_follows_it_without_a_flap() -> None:
    it = stage("beta", "gamma")
    it.elect("beta", 2)
    it.seconds(1)
    assert it.core.view().master == "beta"
    assert states(it.outputs) == []


@pytest.mark.parametrize("leads", [True, False])
def test_nobody_becomes_master_by_its_own_word(leads: bool) -> None:
    it = stage("beta", "gamma")
    gamma = it.peers["gamma"]
    gamma.heartbeat = replace(gamma.heartbeat, vote=Vote(9, "gamma", "1"), leads=leads, obeyed=9)
    for _ in range(8):
        it.seconds(1)
        assert it.core.view().master == LOCAL
        its = of(SendHeartbeat, it.outputs)[-1].heartbeat.vote
        it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, vote=its, obeyed=its.epoch)
    assert states(it.outputs) == []


def test_who_is_alone_leads_no_more_and_begins_no_epoch() -> None:
    it = stage("beta", "gamma")
    for peer in it.peers.values():
        peer.heartbeats = False
    it.seconds(30)
    assert states(it.outputs) == ["INITIALIZATION"]
    assert (it.core.view().master, it.core.view().epoch) == (None, 0)
    beta = it.peers["beta"]
    beta.heartbeats = True
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(2, "gamma", "1"), obeyed=2, follows=True)
    it.seconds(1)
    it.turn(beta.fetched())
    it.seconds(3)
    said = of(SendHeartbeat, it.outputs)[-1].heartbeat
    assert (said.vote, said.leads) == (Vote(2, "gamma", "1"), False), "it follows whom they have"


def test_the_restart_of_an_agent_that_the_quorum_needs_unseats_nobody() -> None:
    it = stage("beta", "gamma")
    it.peers["gamma"].heartbeats = False
    it.seconds(8)
    beta = it.peers["beta"]
    voted = beta.heartbeat
    beta.boot = "2"
    beta.number = 0
    beta.heartbeat = replace(voted, vote=None, obeyed=0, heard=())
    it.seconds(1)
    beta.heartbeat = voted
    it.seconds(8)
    assert it.core.view().master == LOCAL
    assert states(it.outputs) == []
    beta.boot = "3"
    beta.number = 0
    beta.heartbeat = replace(voted, heard=())  # it never hears us
    it.seconds(3)
    assert states(it.outputs) == ["INITIALIZATION"]


def two_masters(*followers: str) -> Stage:
    """Return alpha that led alone, as a quorum of 1 lets it, and meets beta with its followers."""
    names = ("beta", "gamma", "delta")
    it = stage(*names, quorum=1)
    for name, peer in it.peers.items():
        theirs = Vote(7, "beta", "1") if name in ("beta", *followers) else Vote(1, LOCAL, "1")
        peer.heartbeat = replace(
            peer.heartbeat, vote=theirs, leads=name == "beta", obeyed=theirs.epoch
        )
    it.forget()
    return it


def test_of_two_masters_that_meet_the_first_stays_where_as_many_follow() -> None:
    it = two_masters("gamma")
    it.seconds(3)
    assert it.core.view().master == LOCAL
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.vote == Vote(8, LOCAL, "1")
    assert states(it.outputs) == []


def test_of_two_masters_that_meet_the_one_that_more_follow_stays() -> None:
    it = two_masters("gamma", "delta")
    it.seconds(5)
    assert it.core.view().master == "beta"
    assert max(said.heartbeat.vote.epoch for said in of(SendHeartbeat, it.outputs)) == 7
    assert states(it.outputs) == []


def test_mastership_ends_with_the_agent_that_had_it() -> None:
    it = follower()
    beta = it.peers["beta"]
    beta.boot = "2"
    beta.number = 0
    beta.heartbeat = replace(beta.heartbeat, vote=None, leads=False, obeyed=0, heard=())
    it.seconds(1)
    assert it.core.view().master == LOCAL
    assert it.core.view().epoch == 8


def test_lists_of_another_order_still_give_one_master() -> None:
    it = stage("beta", met=False)
    digests = replace(it.peers["beta"].heartbeat.digests, addresses="another order")
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, digests=digests)
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    it.turn(it.peers["beta"].fetched())
    it.seconds(1)
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.vote == Vote(1, LOCAL, "1")


def test_an_agent_alone_leads_at_once() -> None:
    it = Stage(Core([LOCAL], LOCAL), {})
    assert it.core.view().master is None


def test_a_vote_for_an_address_that_nobody_knows_does_no_harm() -> None:
    it = stage("beta", "gamma", met=False)
    it.turn(tap(LOCAL).loaded())
    beta = it.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(5, "nobody", "x"), follows=True)
    it.seconds(1)
    it.turn(beta.fetched())
    it.seconds(2)
    assert it.core.view().master is None
