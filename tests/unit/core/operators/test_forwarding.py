"""Tests requests that are forwarded to the master or to another host."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.cluster.peer_rpc import TIMEOUT_S
from supvisors.core.operators.waiting import LIMIT_S, NO_MASTER_LIMIT_S
from supvisors.core.protocol.inputs import (
    CallReceived,
    CallResultReceived,
    MasterRequest,
    RemoteQuery,
)
from supvisors.core.protocol.messages import Call, CallResult, Request, Vote
from supvisors.core.protocol.outputs import (
    CompleteRequest,
    PersistDesiredState,
    SendCall,
    SendCallResult,
)
from supvisors.core.protocol.records import DesiredState
from tests.support.core.stage import LOCAL, Stage, of, stage

START = Request("start_application", ("shop",))


def follower() -> Stage:
    """Return alpha as a follower of beta."""
    it = stage("beta", "gamma")
    vote = Vote(2, "beta", "1")
    for peer in it.peers.values():
        peer.heartbeat = replace(
            peer.heartbeat, vote=vote, leads=peer.name == "beta", followed_epoch=2
        )
    it.seconds(1)
    it.forget()
    return it


def asked(it: Stage) -> tuple[str, Call]:
    (ask,) = of(SendCall, it.outputs)
    return ask.address, ask.call


def ask_master(it: Stage, *, wait: bool = True) -> str:
    it.handle_input(MasterRequest(7, START, wait))
    address, call = asked(it)
    assert (address, call.action, call.leader) == ("beta", "request", None)
    assert call.request == replace(START, by="alpha#7")
    return call.call_id


@pytest.mark.parametrize("wait", [True, False])
def test_rejection_by_the_master_is_returned_to_the_caller(wait: bool) -> None:
    it = follower()
    call_id = ask_master(it, wait=wait)
    it.handle_input(CallResultReceived("beta", CallResult(call_id, "FAILED", "no quorum")))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7, "FAILED", "no quorum")]


def test_request_without_wait_completes_when_the_master_accepts_it() -> None:
    it = follower()
    it.handle_input(CallResultReceived("beta", CallResult(ask_master(it, wait=False))))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7)]


def test_waiting_request_fails_when_there_is_no_master_for_too_long() -> None:
    it = follower()
    it.handle_input(CallResultReceived("beta", CallResult(ask_master(it), result="5")))
    for peer in it.peers.values():
        peer.heartbeats = False
    it.seconds(round(NO_MASTER_LIMIT_S) - 1)
    assert of(CompleteRequest, it.outputs) == []
    it.seconds(10)
    (response,) = of(CompleteRequest, it.outputs)
    assert response.fault == "FAILED"
    assert "this host has had no master for 60 s" in response.text


def test_forwarded_request_times_out() -> None:
    it = follower()
    call_id = ask_master(it)
    it.handle_input(CallResultReceived("beta", CallResult(call_id, result="5")))
    it.seconds(round(LIMIT_S) + 1)
    (response,) = of(CompleteRequest, it.outputs)
    assert "has not finished after" in response.text


def test_request_fails_immediately_without_a_master() -> None:
    it = stage("beta", met=False)
    it.handle_input(MasterRequest(7, START))
    (response,) = of(CompleteRequest, it.outputs)
    assert (response.fault, response.text[:9]) == ("FAILED", "no master")


def test_follower_rejects_a_forwarded_request() -> None:
    it = follower()
    heartbeat = it.core.handle(it.now, it.peers["gamma"].ticked(1))
    assert heartbeat is not None
    number = max(0, it.core._coordinator.heartbeats.next_number - 1)  # our last heartbeat
    call = Call("c1", "request", "", "", None, "1", number, TIMEOUT_S, request=START)
    it.handle_input(CallReceived("gamma", call))
    (reply,) = of(SendCallResult, it.outputs)
    assert reply.answer.fault == "FAILED"
    assert "is not the master" in reply.answer.text


# --- desired state -----------------------------------------------------------------------------


def test_disable_completes_only_after_it_is_saved_locally_and_by_the_master() -> None:
    it = follower()
    it.handle_input(MasterRequest(7, Request("disable", ("shop:web",))))
    (saved,) = of(PersistDesiredState, it.outputs)
    assert [(each.name, each.is_disabled) for each in saved.records] == [("shop:web", True)]
    address, call = asked(it)
    assert (address, call.request) == ("beta", Request("disable", ("shop:web",), by="alpha#7"))
    assert of(CompleteRequest, it.outputs) == []
    it.handle_input(CallResultReceived("beta", CallResult(call.call_id)))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7)]


@pytest.mark.parametrize("is_saved", [True, False])
def test_master_confirms_a_request_only_after_it_is_committed(is_saved: bool) -> None:
    it = stage("beta", "gamma")
    for peer in it.peers.values():
        peer.saves = is_saved
    number = it.core._coordinator.heartbeats.next_number - 1
    request = Request("disable", ("shop:web",))
    call = Call("c1", "request", "", "", None, "1", number, TIMEOUT_S, request=request)
    it.handle_input(CallReceived("beta", call))
    assert len(of(SendCallResult, it.outputs)) == is_saved
    assert (DesiredState("shop:web").key in it.core.table.stored) == is_saved
    it.seconds(TIMEOUT_S - 1)
    (reply,) = of(SendCallResult, it.outputs)
    assert reply.answer.fault == ("" if is_saved else "FAILED")


# --- remote queries ----------------------------------------------------------------------------


def test_remote_query_is_sent_to_the_named_host() -> None:
    it = follower()
    it.handle_input(RemoteQuery(7, "tail", "gamma", "shop:web", "stdout 100"))
    address, call = asked(it)
    assert (address, call.action, call.namespec, call.argument) == (
        "gamma",
        "tail",
        "shop:web",
        "stdout 100",
    )
    it.handle_input(CallResultReceived("gamma", CallResult(call.call_id, result="the end")))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7, result="the end")]


def test_remote_query_to_a_silent_host_fails() -> None:
    it = follower()
    it.peers["gamma"].heartbeats = False
    it.seconds(6)
    it.forget()
    it.handle_input(RemoteQuery(7, "tail", "gamma", "shop:web", "stdout 100"))
    (response,) = of(CompleteRequest, it.outputs)
    assert response.text == "gamma is SILENT and cannot be queried"
    assert of(SendCall, it.outputs) == []
    assert it.core.view().local == LOCAL
