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
    SetIntent,
)
from supvisors.core.messages import (
    Call,
    CallResult,
    Intent,
    PlanRemainder,
    PlanStatus,
    RemainingStep,
    Request,
    Vote,
)
from supvisors.core.operators.forwarding import LIMIT_S, UNLED_S
from supvisors.core.outputs import CompleteRequest, PersistIntents, SendCall, SendCallResult
from tests.core.managed import Managed, ranks
from tests.core.stage import LOCAL, Stage, of, stage

START = Request("start_application", ("shop",))


def follower() -> Stage:
    """Return alpha that follows beta."""
    it = stage("beta", "gamma")
    vote = Vote(2, "beta", "1")
    for peer in it.peers.values():
        peer.beat = replace(peer.beat, vote=vote, leads=peer.name == "beta", obeyed=2)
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


def test_who_waits_is_answered_when_the_plan_is_over() -> None:
    it = follower()
    plan_id = ask_master(it)
    it.turn(CallResultReceived("beta", CallResult(plan_id)))
    it.turn(it.peers["beta"].got(PlanStatus(plan_id, "start", "shop")))
    assert of(CompleteRequest, it.outputs) == []
    over = PlanStatus(plan_id, "start", "shop", over=True, fault="ABNORMAL_TERMINATION", text="web")
    it.turn(it.peers["beta"].got(over))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7, "ABNORMAL_TERMINATION", "web")]


def test_the_plan_may_be_over_before_the_answer_comes() -> None:
    it = follower()
    plan_id = ask_master(it)
    it.turn(it.peers["beta"].got(PlanStatus(plan_id, "start", "shop", over=True)))
    it.turn(CallResultReceived("beta", CallResult(plan_id)))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7)]


@pytest.mark.parametrize("wait", [True, False])
def test_a_refusal_of_the_master_is_the_answer(wait: bool) -> None:
    it = follower()
    plan_id = ask_master(it, wait=wait)
    it.turn(CallResultReceived("beta", CallResult(plan_id, "FAILED", "no quorum")))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7, "FAILED", "no quorum")]


def test_who_does_not_wait_is_answered_when_it_is_taken() -> None:
    it = follower()
    it.turn(CallResultReceived("beta", CallResult(ask_master(it, wait=False))))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7)]


def test_who_waits_hears_of_the_next_master_how_it_ended() -> None:
    it = follower()
    plan_id = ask_master(it)
    it.turn(CallResultReceived("beta", CallResult(plan_id)))
    plan = PlanStatus(
        plan_id, "start", "shop", rest=PlanRemainder((RemainingStep("start", ("shop:web",), 1),))
    )
    it.turn(it.peers["beta"].got(plan))
    it.peers["beta"].beats = False
    it.turn(it.peers["gamma"].got(plan))
    for peer in it.peers.values():
        vote = Vote(3, "gamma", "1")
        peer.beat = replace(peer.beat, vote=vote, leads=peer.name == "gamma", obeyed=3)
    it.seconds(round(UNLED_S) + 5)
    assert of(CompleteRequest, it.outputs) == []
    it.turn(it.peers["gamma"].got(replace(plan, over=True, rest=None)))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7)]


def test_when_nobody_goes_on_with_it_who_waits_is_told() -> None:
    it = follower()
    it.turn(CallResultReceived("beta", CallResult(ask_master(it))))
    it.peers["beta"].beats = False
    it.seconds(round(UNLED_S) + 6)
    (response,) = of(CompleteRequest, it.outputs)
    assert response.fault == "FAILED"
    assert ("beta stopped being the master while executing the command") in response.text


def test_nobody_waits_for_ever() -> None:
    it = follower()
    plan_id = ask_master(it)
    it.turn(CallResultReceived("beta", CallResult(plan_id)))
    it.turn(it.peers["beta"].got(PlanStatus(plan_id, "start", "shop")))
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
    beat = it.core.handle(it.now, it.peers["gamma"].ticked(1))
    assert beat is not None
    number = max(0, it.core._coordinator.heartbeats.next_number - 1)  # what gamma heard of us last
    call = Call("c1", "request", "", "", None, "1", number, TIMEOUT_S, request=START)
    it.turn(CallReceived("gamma", call))
    (reply,) = of(SendCallResult, it.outputs)
    assert reply.answer.fault == "FAILED"
    assert "is not the master" in reply.answer.text


# --- registers ---------------------------------------------------------------------------------


def test_a_wish_is_kept_here_and_at_the_master_before_it_is_answered() -> None:
    it = follower()
    it.turn(SetIntent(7, "process", ("shop:web",), "disabled"))
    assert len(of(PersistIntents, it.outputs)) == 1
    address, call = asked(it)
    assert (address, call.verb, [i.wanted for i in call.intents]) == (
        "beta",
        "intend",
        ["disabled"],
    )
    assert [i.why for i in call.intents] == ["operator alpha#7: disable"]
    assert of(CompleteRequest, it.outputs) == []
    it.turn(CallResultReceived("beta", CallResult(call.call_id)))
    assert of(CompleteRequest, it.outputs) == [CompleteRequest(7)]


def test_the_master_keeps_what_it_is_told_before_it_answers() -> None:
    it = stage("beta")
    number = it.core._coordinator.heartbeats.next_number - 1
    intents = (Intent("process", "shop:web", "stopped", 9, "beta"),)
    call = Call("c1", "intend", "", "", None, "1", number, TIMEOUT_S, intents=intents)
    outputs = it.turn(CallReceived("beta", call))
    kinds = [
        type(output) for output in outputs if isinstance(output, PersistIntents | SendCallResult)
    ]
    assert kinds == [PersistIntents, SendCallResult]
    assert it.core.view().intents == intents


def test_a_stop_that_crosses_the_end_of_a_start_holds() -> None:
    """Beta knew of no run to stop, and the master wrote `started` before it heard of the stop."""
    it = Managed(ranks(web=1))
    it.obey()
    (started,) = it.core.view().intents
    stop = Intent("process", "shop:web", "stopped", started.stamp - 1, "beta", "operator beta#1")
    it.seconds(1)
    number = it.core._coordinator.heartbeats.next_number - 1
    call = Call("c1", "intend", "", "", None, "1", number, TIMEOUT_S, intents=(stop,))
    it.turn(CallReceived("beta", call))
    assert it.live(10) == ["stop shop:web at alpha"]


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
    it.peers["gamma"].beats = False
    it.seconds(6)
    it.forget()
    it.turn(RemoteQuery(7, "tail", "gamma", "shop:web", "stdout 100"))
    (response,) = of(CompleteRequest, it.outputs)
    assert response.text == "gamma is SILENT and cannot be queried"
    assert of(SendCall, it.outputs) == []
    assert it.core.view().local == LOCAL
