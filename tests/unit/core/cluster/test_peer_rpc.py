"""Tests that calls between peers run at most once and have one result (semantics, section 4)."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.cluster.peer_rpc import (
    MANY_CALLS,
    REMEMBERED_MAX,
    RETRY_S,
    SLOW_RETRY_S,
    TIMEOUT_S,
    PeerCalls,
)
from supvisors.core.protocol.inputs import CallReceived
from supvisors.core.protocol.messages import Call, CallResult, Vote
from supvisors.core.protocol.outputs import (
    Output,
    RunLocal,
    SendCall,
    SendCallResult,
    SendHeartbeat,
)
from supvisors.core.state.address import Address
from supvisors.domain.model import AddressState
from tests.support.core.stage import of, shared_of, stage
from tests.support.messages import assert_mentions

BETA = Address("beta", 1, state=AddressState.RUNNING, incarnation="b")
CALL = Call("beta-b-1", "stop", "shop:web", "", None, "a", 7, TIMEOUT_S)


class Made:
    """The `PeerCalls` of alpha, with incarnation `a`, which sent heartbeat 7 at time 100."""

    def __init__(self) -> None:
        shared = shared_of("beta")
        self.outbox = shared.outbox
        self.local = shared.addresses.local
        self.clock = shared.clock
        self.local.state = AddressState.RUNNING
        self.calls = PeerCalls(shared, "a")
        self.at(100.0).heartbeat(7)
        self.accepted: list[Call] = []
        self.outcomes: list[CallResult] = []

    def at(self, now: float) -> PeerCalls:
        self.clock.advance(now)
        return self.calls

    def outputs(self) -> list[Output]:
        return [
            o for o in self.outbox.drain() if isinstance(o, SendCall | RunLocal | SendCallResult)
        ]

    def ask(self, address: Address, now: float = 100.0) -> str:
        self.at(now).call(address, "stop", "shop:web", "", self.outcomes.append)
        (output,) = self.outputs()
        assert isinstance(output, SendCall | RunLocal)
        return output.call.call_id if isinstance(output, SendCall) else output.call_id

    def asked(self, call: Call, now: float = 101.0, obeys: Vote | None = None) -> list[Output]:
        if self.at(now).accept(BETA, call, obeys):
            self.accepted.append(call)
        return self.outputs()


def test_local_call_goes_to_the_local_supervisord() -> None:
    made = Made()
    number = made.ask(made.local)
    made.calls.done(CallResult(number))
    assert made.outcomes == [CallResult(number)]


def test_call_to_a_peer_carries_the_master_vote_incarnation_and_timeout() -> None:
    made = Made()
    made.calls.call(BETA, "start", "shop:web", "-x", made.outcomes.append, Vote(3, "m", "b"))
    (output,) = made.outputs()
    assert output == SendCall(
        "beta", Call("alpha-a-1", "start", "shop:web", "-x", Vote(3, "m", "b"), "b", 0, TIMEOUT_S)
    )


def test_each_call_has_one_outcome() -> None:
    made = Made()
    first = made.ask(BETA)
    second = made.ask(BETA)
    assert first != second
    made.at(101.0).handle_result(BETA, CallResult(first, "FAILED", "why"))
    made.at(101.0).handle_result(BETA, CallResult(first))
    made.at(100.0 + TIMEOUT_S).expire()
    assert [(a.call_id, a.fault) for a in made.outcomes] == [(first, "FAILED"), (second, "FAILED")]
    assert "may or may not" in made.outcomes[1].text
    made.at(106.0).handle_result(BETA, CallResult(second))
    assert len(made.outcomes) == 2
    assert made.calls.due_s is None


def test_response_from_the_wrong_peer_is_ignored() -> None:
    made = Made()
    number = made.ask(BETA)
    made.at(101.0).handle_result(Address("gamma", 2), CallResult(number))
    assert made.outcomes == []
    made.at(101.0).handle_result(BETA, CallResult(number))
    assert made.outcomes == [CallResult(number)]


def test_call_without_a_response_is_retried_with_the_same_id() -> None:
    """The peer may have just restarted, or its response may have been lost."""
    made = Made()
    number = made.ask(BETA)
    for now in (100.0 + RETRY_S, 100.0 + 2 * RETRY_S):
        assert made.calls.due_s == now
        made.at(now).expire()
        assert [o.call.call_id for o in made.outputs() if isinstance(o, SendCall)] == [number]
    made.at(101.1).handle_result(BETA, CallResult(number))
    assert (made.outcomes, made.calls.due_s) == ([CallResult(number)], None)


def test_duplicate_call_is_executed_once_and_gets_the_cached_result() -> None:
    made = Made()
    assert (made.asked(CALL), made.accepted) == ([], [CALL])
    assert made.asked(CALL) == []
    made.calls.done(CallResult("beta-b-1", "NOT_RUNNING", "shop:web"))
    answer = SendCallResult("beta", CallResult("beta-b-1", "NOT_RUNNING", "shop:web"))
    assert made.outputs() == [answer]
    assert (made.asked(CALL), made.accepted) == ([answer], [CALL])


GAMMAS = Vote(3, "gamma", "c")
REFUSED = [
    (replace(CALL, agent_boot="an earlier one"), 101.0, None, "its agent has restarted"),
    (replace(CALL, heartbeat=6), 101.0, None, "after its deadline"),
    (CALL, 100.1 + TIMEOUT_S, None, "after its deadline"),
    (replace(CALL, leader=Vote(2, "beta", "b")), 101.0, GAMMAS, "its master is gamma (epoch 3)"),
    (replace(CALL, leader=Vote(4, "beta", "b")), 101.0, GAMMAS, "its master is gamma (epoch 3)"),
    (replace(CALL, leader=Vote(4, "beta", "b")), 101.0, None, "it has no master"),
]


@pytest.mark.parametrize(("call", "now", "obeys", "why"), REFUSED)
def test_stale_call_or_call_from_the_wrong_master_is_rejected_as_retryable(
    call: Call, now: float, obeys: Vote | None, why: str
) -> None:
    made = Made()
    (output,) = made.asked(call, now, obeys)
    assert made.accepted == []
    assert isinstance(output, SendCallResult)
    assert output.answer.fault == "FAILED"
    assert output.answer.text.startswith("alpha rejected the command")
    assert why in output.answer.text
    assert output.answer.not_yet


def test_call_from_the_current_master_is_accepted() -> None:
    assert Made().at(101.0).accept(BETA, replace(CALL, leader=GAMMAS), GAMMAS)


def test_temporarily_rejected_call_is_retried_until_the_deadline() -> None:
    made = Made()
    beta = Address("beta", 1, state=AddressState.RUNNING, incarnation="b")
    first = made.ask(beta)
    made.at(100.1).handle_result(beta, CallResult(first, "FAILED", "not now", not_yet=True))
    assert made.outcomes == []
    beta.incarnation = "its next one"
    made.at(100.1 + RETRY_S).expire()
    (output,) = made.outputs()
    assert isinstance(output, SendCall)
    assert output.call.call_id != first
    assert output.call.agent_boot == "its next one"
    last = CallResult(output.call.call_id, "FAILED", "not now", not_yet=True)
    made.at(100.0 + TIMEOUT_S).handle_result(beta, last)
    assert made.outcomes == [last]


def test_rejected_call_is_retried_at_once_and_then_less_often() -> None:
    made = Made()
    call_id = made.ask(BETA)
    pauses_s = []
    for _ in range(6):
        made.calls.handle_result(BETA, CallResult(call_id, "FAILED", "not now", not_yet=True))
        due_s = made.calls.due_s
        assert due_s is not None
        pauses_s.append(due_s - made.clock.now)
        made.at(due_s).expire()
        (output,) = made.outputs()
        assert isinstance(output, SendCall)
        call_id = output.call.call_id
    assert pauses_s == [1 / 32, 1 / 16, 1 / 8, 1 / 4, RETRY_S, RETRY_S]


def test_call_from_a_host_that_is_not_running_is_rejected() -> None:
    made = Made()
    assert not made.at(101.0).accept(replace_state(AddressState.SILENT), CALL, None)
    (output,) = made.outputs()
    assert isinstance(output, SendCallResult)
    assert output.answer.fault == "FAILED"
    assert_mentions(output.answer.text, "beta", "RUNNING")


def replace_state(state: AddressState) -> Address:
    return Address("beta", 1, state=state, incarnation="b")


def test_cache_of_call_results_is_bounded() -> None:
    made = Made()
    for number in range(REMEMBERED_MAX + 5):
        made.asked(replace(CALL, call_id=str(number), heartbeat=6))
    assert len(made.calls._results) == REMEMBERED_MAX


@pytest.mark.parametrize("runs", [True, False])
def test_core_executes_calls_only_from_running_peers(runs: bool) -> None:
    cluster = stage("beta")
    if not runs:
        cluster.peers["beta"].heartbeats = False
        cluster.seconds(6)
    heartbeat = of(SendHeartbeat, cluster.seconds(1))[-1].heartbeat.number
    cluster.handle_input(CallReceived("beta", replace(CALL, agent_boot="1", heartbeat=heartbeat)))
    assert bool(of(RunLocal, cluster.outputs)) == runs
    assert bool(of(SendCallResult, cluster.outputs)) != runs


def test_calls_are_retried_less_often_while_many_are_pending() -> None:
    made = Made()
    beta = Address("beta", 1, state=AddressState.RUNNING, incarnation="b")
    for _ in range(2 * MANY_CALLS):
        made.ask(beta)
    made.outbox.drain()
    for tenth in range(1, round(10 * SLOW_RETRY_S)):
        made.at(100 + tenth / 10).expire()
    assert len(of(SendCall, made.outbox.drain())) == MANY_CALLS  # the first ones, once
