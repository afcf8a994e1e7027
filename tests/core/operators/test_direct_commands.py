"""Operators' orders: where they go, and the one response that each has."""

from __future__ import annotations

import pytest

from supvisors.core.cluster.peer_rpc import TIMEOUT_S
from supvisors.core.inputs import (
    CallResultReceived,
    DirectCommand,
    LocalResult,
    MasterRequest,
    ProcessChanged,
)
from supvisors.core.messages import CallResult, Request
from supvisors.core.operators.waiting import LIMIT_S
from supvisors.core.outputs import CompleteRequest, Output, RunLocal, SendCall
from supvisors.model import ProcessState as S
from tests.core.managed import Managed, ranks
from tests.core.stage import LOCAL, Stage, changed, of, stage
from tests.core.taps import Tap


class Site:
    """Alpha and beta, on both of which web runs."""

    def __init__(self) -> None:
        self.it: Stage = stage("beta")
        self.tap = Tap(LOCAL)
        self.wall_ns = 0
        for state in (S.STARTING, S.RUNNING):
            self.change(state)
            self.beta(state)
        self.it.forget()

    def change(self, state: S, expected: bool = True, again: bool = False) -> list[Output]:
        self.wall_ns += 1
        input_ = self.tap.change(
            "shop", "web", state, wall_ns=self.wall_ns, expected=expected, again=again
        )
        assert isinstance(input_, ProcessChanged)
        return self.it.turn(input_)

    def beta(self, state: S) -> list[Output]:
        self.wall_ns += 1
        return self.it.turn(changed(self.it.peers["beta"], "web", state, wall_ns=self.wall_ns))

    def order(
        self, verb: str, wait: bool, argument: str = ""
    ) -> tuple[list[RunLocal], list[SendCall]]:
        start = DirectCommand(9, ("shop:web",), argument, wait)
        stop = MasterRequest(9, Request("stop_process", ("shop:web",)), wait)
        outputs = self.it.turn(start if verb == "start" else stop)
        return of(RunLocal, outputs), of(SendCall, outputs)

    def responses(self) -> list[CompleteRequest]:
        return of(CompleteRequest, self.it.outputs)

    def stopped_by_both(self, wait: bool) -> None:
        (do,), (ask,) = self.order("stop", wait)
        self.it.turn(LocalResult(do.call_id))
        self.it.turn(CallResultReceived("beta", CallResult(ask.call.call_id)))


def test_a_stop_goes_wherever_the_process_is() -> None:
    (do,), (ask,) = Site().order("stop", wait=False)
    assert (do.verb, do.namespec) == ("stop", "shop:web")
    assert (ask.address, ask.call.verb, ask.call.namespec) == ("beta", "stop", "shop:web")
    assert ask.call.leader is None


def test_a_stop_reaches_what_supervisor_is_about_to_start_again() -> None:
    site = Site()
    site.beta(S.STOPPING)
    site.beta(S.STOPPED)
    site.change(S.EXITED, expected=False, again=True)
    (do,), asks = site.order("stop", wait=False)
    assert (do.verb, do.namespec, asks) == ("stop", "shop:web", [])


def test_without_wait_it_is_answered_when_all_have_taken_it() -> None:
    site = Site()
    (do,), (ask,) = site.order("stop", wait=False)
    site.it.turn(LocalResult(do.call_id))
    assert site.responses() == []
    site.it.turn(CallResultReceived("beta", CallResult(ask.call.call_id)))
    assert site.responses() == [CompleteRequest(9)]


def test_with_wait_it_is_answered_when_it_is_over_everywhere() -> None:
    site = Site()
    site.stopped_by_both(wait=True)
    site.change(S.STOPPING)
    site.beta(S.STOPPING)
    site.change(S.STOPPED)
    assert site.responses() == []
    site.beta(S.STOPPED)
    assert site.responses() == [CompleteRequest(9)]


def test_a_refusal_of_one_is_the_response() -> None:
    site = Site()
    (do,), (ask,) = site.order("stop", wait=True)
    site.it.turn(LocalResult(do.call_id, "FAILED", "shop:web"))
    site.it.turn(CallResultReceived("beta", CallResult(ask.call.call_id)))
    assert site.responses() == [CompleteRequest(9, "FAILED", "shop:web")]


def test_a_peer_that_does_not_answer_is_named() -> None:
    site = Site()
    (do,), _ = site.order("stop", wait=True)
    site.it.turn(LocalResult(do.call_id))
    site.it.seconds(TIMEOUT_S + 1)
    (response,) = site.responses()
    assert response.fault == "FAILED"
    assert "beta did not respond" in response.text


def test_nothing_to_stop() -> None:
    site = Site()
    for each in (site.change, site.beta):
        each(S.STOPPING)
        each(S.STOPPED)
    assert site.order("stop", wait=True) == ([], [])
    (response,) = site.responses()
    assert response == CompleteRequest(9)


def test_a_start_is_local_and_carries_its_arguments() -> None:
    (do,), asks = Site().order("start", wait=True, argument="-v")
    assert (do.verb, do.argument, asks) == ("start", "-v", [])


@pytest.mark.parametrize(
    ("state", "expected", "fault"),
    [
        (S.RUNNING, True, ""),
        (S.EXITED, True, ""),
        (S.FATAL, True, "ABNORMAL_TERMINATION"),
        (S.STOPPED, True, "ABNORMAL_TERMINATION"),
    ],
)
def test_how_a_start_that_is_waited_for_ends(state: S, expected: bool, fault: str) -> None:
    site = Site()
    site.change(S.STOPPING)
    site.change(S.STOPPED)
    (do,), _ = site.order("start", wait=True)
    site.it.turn(LocalResult(do.call_id))
    for under_way in (S.STARTING, S.BACKOFF, S.STARTING):
        site.change(under_way)
    assert site.responses() == []
    site.change(state, expected)
    (response,) = site.responses()
    assert response.fault == fault
    assert bool(response.text) == bool(fault)


def test_nobody_waits_for_ever() -> None:
    site = Site()
    site.stopped_by_both(wait=True)
    site.it.seconds(round(LIMIT_S) + 1)
    (response,) = site.responses()
    assert response.fault == "FAILED"
    assert "timed out after" in response.text


def test_a_process_that_is_removed_meanwhile_has_stopped() -> None:
    site = Site()
    site.stopped_by_both(wait=True)
    site.it.turn(site.tap.remove("shop"))
    site.beta(S.STOPPED)
    assert site.responses() == [CompleteRequest(9)]


def test_a_stop_whose_wish_the_master_does_not_keep_says_so() -> None:
    it = Managed(ranks(web=1))
    it.obey()
    it.elect("beta", 5)
    it.seconds(1)
    it.turn(MasterRequest(50, Request("stop_process", ("shop:web",))))
    it.mute.add("")  # what is asked of the master
    it.obey()
    assert it.response(50) is None
    it.seconds(TIMEOUT_S + 1)
    response = it.response(50)
    assert response is not None
    assert response.fault == "FAILED"
    assert "but the master has not confirmed it" in response.text


def test_a_stop_is_over_when_a_list_shows_the_next_run() -> None:
    site = Site()
    site.stopped_by_both(wait=True)
    site.change(S.STOPPING)
    site.change(S.STOPPED)
    site.beta(S.STOPPING)
    assert site.responses() == []
    beta = site.it.peers["beta"]
    for state in (S.STOPPED, S.STARTING, S.RUNNING):  # nothing of this is heard
        beta.tap.change("shop", "web", state)
    site.it.turn(beta.fetched())
    assert site.responses() == [CompleteRequest(9)]
