"""What operators want of others than their own supervisord: passed on, waited for, answered."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.cluster.peer_rpc import TIMEOUT_S
from supvisors.core.inputs import (
    CallReceived,
    CallResultReceived,
    MasterRequest,
    RemoteQuery,
)
from supvisors.core.messages import Call, CallResult, Request, Vote
from supvisors.core.operators.waiting import LIMIT_S, NO_MASTER_LIMIT_S
from supvisors.core.outputs import CompleteRequest, PersistDesiredState, SendCall, SendCallResult
from supvisors.core.records import DesiredState
from tests.core.stage import LOCAL, Stage, of, stage

START = Request("start_application", ("shop",))


def follower() -> Stage:
    """Return alpha that follows beta."""
    it = stage("beta", "gamma")
    vote = Vote(2, "beta", "1")
    for peer in it.peers.values():
        peer.heartbeat = replace(peer.heartbeat, vote=vote, leads=peer.name == "beta", obeyed=2)
    it.seconds(1)
    it.forget()
    return it


def asked(it: Stage) -> tuple[str, Call]:
    (ask,) = of(SendCall, it.outputs)
    return ask.address, ask.call


def ask_master(it: Stage, *, wait: bool = True) -> str:
    it.turn(MasterRequest(7, START, wait))
    address, call = asked(it)
    assert (address, call.verb, call.leader) == ("beta", "request", None)
    assert call.request == replace(START, by="alpha#7")
    return call.call_id


@pytest.mark.parametrize("wait", [True, False])
def test_a_refusal_of_the_master_is_the_answer(wait: bool) -> None:
    it = follower()
    call_id = ask_master(it, wait=wait)
    it.turn(CallResultReceived("beta", CallResult(call_id, "FAILED", "no quorum")))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7, "FAILED", "no quorum")]


def test_who_does_not_wait_is_answered_when_it_is_taken() -> None:
    it = follower()
    it.turn(CallResultReceived("beta", CallResult(ask_master(it, wait=False))))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7)]


def test_when_no_master_follows_who_waits_is_told() -> None:
    it = follower()
    it.turn(CallResultReceived("beta", CallResult(ask_master(it), result="5")))
    for peer in it.peers.values():
        peer.heartbeats = False
    it.seconds(round(NO_MASTER_LIMIT_S) - 1)
    assert of(CompleteRequest, it.outputs) == []
    it.seconds(10)
    (response,) = of(CompleteRequest, it.outputs)
    assert response.fault == "FAILED"
    assert "this host has had no master for 60 s" in response.text


def test_nobody_waits_for_ever() -> None:
    it = follower()
    call_id = ask_master(it)
    it.turn(CallResultReceived("beta", CallResult(call_id, result="5")))
    it.seconds(round(LIMIT_S) + 1)
    (response,) = of(CompleteRequest, it.outputs)
    assert "has not finished after" in response.text


def test_without_a_master_the_answer_says_so() -> None:
    it = stage("beta", met=False)
    it.turn(MasterRequest(7, START))
    (response,) = of(CompleteRequest, it.outputs)
    assert (response.fault, response.text[:9]) == ("FAILED", "no master")


def test_who_is_not_the_master_refuses_a_request() -> None:
    it = follower()
    heartbeat = it.core.handle(it.now, it.peers["gamma"].ticked(1))
    assert heartbeat is not None
    number = max(0, it.core._coordinator.heartbeats.next_number - 1)  # what gamma heard of us last
    call = Call("c1", "request", "", "", None, "1", number, TIMEOUT_S, request=START)
    it.turn(CallReceived("gamma", call))
    (reply,) = of(SendCallResult, it.outputs)
    assert reply.answer.fault == "FAILED"
    assert "is not the master" in reply.answer.text


# --- desired state -----------------------------------------------------------------------------


def test_a_disable_is_kept_here_and_at_the_master_before_it_is_answered() -> None:
    it = follower()
    it.turn(MasterRequest(7, Request("disable", ("shop:web",))))
    (saved,) = of(PersistDesiredState, it.outputs)
    assert [(each.name, each.is_disabled) for each in saved.records] == [("shop:web", True)]
    address, call = asked(it)
    assert (address, call.request) == ("beta", Request("disable", ("shop:web",), by="alpha#7"))
    assert of(CompleteRequest, it.outputs) == []
    it.turn(CallResultReceived("beta", CallResult(call.call_id)))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7)]


@pytest.mark.parametrize("is_saved", [True, False])
def test_the_master_answers_only_what_is_committed(is_saved: bool) -> None:
    it = stage("beta", "gamma")
    for peer in it.peers.values():
        peer.saves = is_saved
    number = it.core._coordinator.heartbeats.next_number - 1
    request = Request("disable", ("shop:web",))
    call = Call("c1", "request", "", "", None, "1", number, TIMEOUT_S, request=request)
    it.turn(CallReceived("beta", call))
    assert len(of(SendCallResult, it.outputs)) == is_saved
    assert (DesiredState("shop:web").key in it.core.table.stored) == is_saved
    it.seconds(TIMEOUT_S - 1)
    (reply,) = of(SendCallResult, it.outputs)
    assert reply.answer.fault == ("" if is_saved else "FAILED")


# --- inquiries ---------------------------------------------------------------------------------


def test_an_inquiry_goes_to_its_address() -> None:
    it = follower()
    it.turn(RemoteQuery(7, "tail", "gamma", "shop:web", "stdout 100"))
    address, call = asked(it)
    assert (address, call.verb, call.namespec, call.argument) == (
        "gamma",
        "tail",
        "shop:web",
        "stdout 100",
    )
    it.turn(CallResultReceived("gamma", CallResult(call.call_id, result="the end")))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7, result="the end")]


def test_an_address_that_is_gone_cannot_be_asked() -> None:
    it = follower()
    it.peers["gamma"].heartbeats = False
    it.seconds(6)
    it.forget()
    it.turn(RemoteQuery(7, "tail", "gamma", "shop:web", "stdout 100"))
    (response,) = of(CompleteRequest, it.outputs)
    assert response.text == "gamma is SILENT and cannot be queried"
    assert of(SendCall, it.outputs) == []
    assert it.core.view().local == LOCAL
