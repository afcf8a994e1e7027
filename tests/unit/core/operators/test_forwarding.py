"""Tests requests that are forwarded to the master or to another host."""

from __future__ import annotations

from dataclasses import replace

import msgspec
import pytest

from supvisors.core.cluster.peer_rpc import TIMEOUT_S
from supvisors.core.operators.waiting import LIMIT_S, NO_MASTER_LIMIT_S
from supvisors.core.protocol.inputs import (
    CallReceived,
    CallResultReceived,
    MasterRequest,
    RemoteQuery,
)
from supvisors.core.protocol.messages import Call, CallResult, Vote
from supvisors.core.protocol.outputs import (
    CompleteRequest,
    PersistDesiredState,
    SendCall,
    SendCallResult,
)
from supvisors.core.protocol.records import DesiredState
from tests.support.core.commands import command_for
from tests.support.core.stage import LOCAL, Stage, of, stage
from tests.support.messages import assert_mentions

START = command_for("start_application", ("shop",))


def follower() -> Stage:
    """Return alpha as a follower of beta."""
    cluster = stage("beta", "gamma")
    vote = Vote(2, "beta", "1")
    for peer in cluster.peers.values():
        peer.heartbeat = replace(
            peer.heartbeat, vote=vote, leads=peer.name == "beta", followed_epoch=2
        )
    cluster.seconds(1)
    cluster.forget()
    return cluster


def asked(cluster: Stage) -> tuple[str, Call]:
    (ask,) = of(SendCall, cluster.outputs)
    return ask.address, ask.call


def ask_master(cluster: Stage, *, wait: bool = True) -> str:
    cluster.handle_input(MasterRequest(7, START, wait))
    address, call = asked(cluster)
    assert (address, call.action, call.leader) == ("beta", "request", None)
    assert call.request == msgspec.structs.replace(START, by="alpha#7")
    return call.call_id


@pytest.mark.parametrize("wait", [True, False])
def test_rejection_by_the_master_is_returned_to_the_caller(wait: bool) -> None:
    cluster = follower()
    call_id = ask_master(cluster, wait=wait)
    cluster.handle_input(CallResultReceived("beta", CallResult(call_id, "FAILED", "no quorum")))
    assert of(CompleteRequest, cluster.outputs) == [CompleteRequest(7, "FAILED", "no quorum")]


def test_request_without_wait_completes_when_the_master_accepts_it() -> None:
    cluster = follower()
    cluster.handle_input(CallResultReceived("beta", CallResult(ask_master(cluster, wait=False))))
    assert of(CompleteRequest, cluster.outputs) == [CompleteRequest(7)]


def test_waiting_request_fails_when_there_is_no_master_for_too_long() -> None:
    cluster = follower()
    cluster.handle_input(CallResultReceived("beta", CallResult(ask_master(cluster), result="5")))
    for peer in cluster.peers.values():
        peer.heartbeats = False
    cluster.seconds(round(NO_MASTER_LIMIT_S) - 1)
    assert of(CompleteRequest, cluster.outputs) == []
    cluster.seconds(10)
    (response,) = of(CompleteRequest, cluster.outputs)
    assert response.fault == "FAILED"
    assert_mentions(response.text, "no master", " 60 s")


@pytest.mark.slow
def test_forwarded_request_times_out() -> None:
    cluster = follower()
    call_id = ask_master(cluster)
    cluster.handle_input(CallResultReceived("beta", CallResult(call_id, result="5")))
    cluster.seconds(round(LIMIT_S) + 1)
    (response,) = of(CompleteRequest, cluster.outputs)
    assert "has not finished after" in response.text


def test_request_fails_immediately_without_a_master() -> None:
    cluster = stage("beta", met=False)
    cluster.handle_input(MasterRequest(7, START))
    (response,) = of(CompleteRequest, cluster.outputs)
    assert (response.fault, response.text[:9]) == ("FAILED", "no master")


def test_follower_rejects_a_forwarded_request() -> None:
    cluster = follower()
    heartbeat = cluster.core.handle(cluster.now, cluster.peers["gamma"].ticked(1))
    assert heartbeat is not None
    number = max(0, cluster.core._coordinator.heartbeats.next_number - 1)  # our last heartbeat
    call = Call("c1", "request", "", "", None, "1", number, TIMEOUT_S, request=START)
    cluster.handle_input(CallReceived("gamma", call))
    (reply,) = of(SendCallResult, cluster.outputs)
    assert reply.answer.fault == "FAILED"
    assert "is not the master" in reply.answer.text


# --- desired state -----------------------------------------------------------------------------


def test_disable_completes_only_after_it_is_saved_locally_and_by_the_master() -> None:
    cluster = follower()
    cluster.handle_input(MasterRequest(7, command_for("disable", ("shop:web",))))
    (saved,) = of(PersistDesiredState, cluster.outputs)
    assert [(each.name, each.is_disabled) for each in saved.records] == [("shop:web", True)]
    address, call = asked(cluster)
    assert (address, call.request) == ("beta", command_for("disable", ("shop:web",), by="alpha#7"))
    assert of(CompleteRequest, cluster.outputs) == []
    cluster.handle_input(CallResultReceived("beta", CallResult(call.call_id)))
    assert of(CompleteRequest, cluster.outputs) == [CompleteRequest(7)]


@pytest.mark.parametrize("is_saved", [True, False])
def test_master_confirms_a_request_only_after_it_is_committed(is_saved: bool) -> None:
    cluster = stage("beta", "gamma")
    for peer in cluster.peers.values():
        peer.saves = is_saved
    number = cluster.core._coordinator.heartbeats.next_number - 1
    request = command_for("disable", ("shop:web",))
    call = Call("c1", "request", "", "", None, "1", number, TIMEOUT_S, request=request)
    cluster.handle_input(CallReceived("beta", call))
    assert len(of(SendCallResult, cluster.outputs)) == is_saved
    assert (DesiredState("shop:web").key in cluster.core.table.stored) == is_saved
    cluster.seconds(TIMEOUT_S - 1)
    (reply,) = of(SendCallResult, cluster.outputs)
    assert reply.answer.fault == ("" if is_saved else "FAILED")


# --- remote queries ----------------------------------------------------------------------------


def test_remote_query_is_sent_to_the_named_host() -> None:
    cluster = follower()
    cluster.handle_input(RemoteQuery(7, "tail", "gamma", "shop:web", "stdout 100"))
    address, call = asked(cluster)
    assert (address, call.action, call.namespec, call.argument) == (
        "gamma",
        "tail",
        "shop:web",
        "stdout 100",
    )
    cluster.handle_input(CallResultReceived("gamma", CallResult(call.call_id, result="the end")))
    assert of(CompleteRequest, cluster.outputs) == [CompleteRequest(7, result="the end")]


def test_remote_query_to_a_silent_host_fails() -> None:
    cluster = follower()
    cluster.peers["gamma"].heartbeats = False
    cluster.seconds(6)
    cluster.forget()
    cluster.handle_input(RemoteQuery(7, "tail", "gamma", "shop:web", "stdout 100"))
    (response,) = of(CompleteRequest, cluster.outputs)
    assert response.text == "gamma is SILENT and cannot be queried"
    assert of(SendCall, cluster.outputs) == []
    assert cluster.core.view().local == LOCAL
