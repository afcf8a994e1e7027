"""Tests where direct start and stop commands are sent, and that each has one response."""

from __future__ import annotations

import pytest

from supvisors.core.cluster.peer_rpc import TIMEOUT_S
from supvisors.core.operators.waiting import LIMIT_S
from supvisors.core.protocol.inputs import (
    CallResultReceived,
    DirectCommand,
    LocalResult,
    MasterRequest,
    ProcessChanged,
)
from supvisors.core.protocol.messages import CallResult
from supvisors.core.protocol.outputs import CompleteRequest, Output, RunLocal, SendCall
from supvisors.domain.model import ProcessState as S
from tests.support.core.commands import command_for
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL, Stage, changed, of, stage
from tests.support.core.taps import Tap


class TwoHosts:
    """Alpha and beta, on both of which web runs."""

    def __init__(self) -> None:
        self.stage: Stage = stage("beta")
        self.tap = Tap(LOCAL)
        self.wall_ns = 0
        for state in (S.STARTING, S.RUNNING):
            self.change(state)
            self.beta(state)
        self.stage.forget()

    def change(self, state: S, expected: bool = True, again: bool = False) -> list[Output]:
        self.wall_ns += 1
        input_ = self.tap.change(
            "shop", "web", state, wall_ns=self.wall_ns, expected=expected, again=again
        )
        assert isinstance(input_, ProcessChanged)
        return self.stage.handle_input(input_)

    def beta(self, state: S) -> list[Output]:
        self.wall_ns += 1
        return self.stage.handle_input(
            changed(self.stage.peers["beta"], "web", state, wall_ns=self.wall_ns)
        )

    def order(
        self, action: str, wait: bool, argument: str = ""
    ) -> tuple[list[RunLocal], list[SendCall]]:
        start = DirectCommand(9, ("shop:web",), argument, wait)
        stop = MasterRequest(9, command_for("stop_process", ("shop:web",)), wait)
        outputs = self.stage.handle_input(start if action == "start" else stop)
        return of(RunLocal, outputs), of(SendCall, outputs)

    def responses(self) -> list[CompleteRequest]:
        return of(CompleteRequest, self.stage.outputs)

    def stopped_by_both(self, wait: bool) -> None:
        (do,), (ask,) = self.order("stop", wait)
        self.stage.handle_input(LocalResult(do.call_id))
        self.stage.handle_input(CallResultReceived("beta", CallResult(ask.call.call_id)))


def test_stop_is_sent_to_every_host_that_runs_the_process() -> None:
    (do,), (ask,) = TwoHosts().order("stop", wait=False)
    assert (do.action, do.namespec) == ("stop", "shop:web")
    assert (ask.address, ask.call.action, ask.call.namespec) == ("beta", "stop", "shop:web")
    assert ask.call.leader is None


def test_stop_is_sent_for_a_process_awaiting_autorestart() -> None:
    cluster = TwoHosts()
    cluster.beta(S.STOPPING)
    cluster.beta(S.STOPPED)
    cluster.change(S.EXITED, expected=False, again=True)
    (do,), asks = cluster.order("stop", wait=False)
    assert (do.action, do.namespec, asks) == ("stop", "shop:web", [])


def test_stop_without_wait_completes_when_all_hosts_have_accepted_it() -> None:
    cluster = TwoHosts()
    (do,), (ask,) = cluster.order("stop", wait=False)
    cluster.stage.handle_input(LocalResult(do.call_id))
    assert cluster.responses() == []
    cluster.stage.handle_input(CallResultReceived("beta", CallResult(ask.call.call_id)))
    assert cluster.responses() == [CompleteRequest(9)]


def test_stop_with_wait_completes_when_the_process_has_stopped_everywhere() -> None:
    cluster = TwoHosts()
    cluster.stopped_by_both(wait=True)
    cluster.change(S.STOPPING)
    cluster.beta(S.STOPPING)
    cluster.change(S.STOPPED)
    assert cluster.responses() == []
    cluster.beta(S.STOPPED)
    assert cluster.responses() == [CompleteRequest(9)]


def test_error_from_one_host_fails_the_request() -> None:
    cluster = TwoHosts()
    (do,), (ask,) = cluster.order("stop", wait=True)
    cluster.stage.handle_input(LocalResult(do.call_id, "FAILED", "shop:web"))
    cluster.stage.handle_input(CallResultReceived("beta", CallResult(ask.call.call_id)))
    assert cluster.responses() == [CompleteRequest(9, "FAILED", "shop:web")]


def test_timeout_error_names_the_peer_that_did_not_respond() -> None:
    cluster = TwoHosts()
    (do,), _ = cluster.order("stop", wait=True)
    cluster.stage.handle_input(LocalResult(do.call_id))
    cluster.stage.seconds(TIMEOUT_S + 1)
    (response,) = cluster.responses()
    assert response.fault == "FAILED"
    assert "beta did not respond" in response.text


def test_stop_of_a_stopped_process_succeeds_without_commands() -> None:
    cluster = TwoHosts()
    for each in (cluster.change, cluster.beta):
        each(S.STOPPING)
        each(S.STOPPED)
    assert cluster.order("stop", wait=True) == ([], [])
    (response,) = cluster.responses()
    assert response == CompleteRequest(9)


def test_direct_start_runs_on_the_local_host_with_the_given_arguments() -> None:
    (do,), asks = TwoHosts().order("start", wait=True, argument="-v")
    assert (do.action, do.argument, asks) == ("start", "-v", [])


@pytest.mark.parametrize(
    ("state", "expected", "fault"),
    [
        (S.RUNNING, True, ""),
        (S.EXITED, True, ""),
        (S.FATAL, True, "ABNORMAL_TERMINATION"),
        (S.STOPPED, True, "ABNORMAL_TERMINATION"),
    ],
)
def test_start_with_wait_succeeds_or_fails_with_the_final_process_state(
    state: S, expected: bool, fault: str
) -> None:
    cluster = TwoHosts()
    cluster.change(S.STOPPING)
    cluster.change(S.STOPPED)
    (do,), _ = cluster.order("start", wait=True)
    cluster.stage.handle_input(LocalResult(do.call_id))
    for under_way in (S.STARTING, S.BACKOFF, S.STARTING):
        cluster.change(under_way)
    assert cluster.responses() == []
    cluster.change(state, expected)
    (response,) = cluster.responses()
    assert response.fault == fault
    assert bool(response.text) == bool(fault)


@pytest.mark.slow
def test_direct_command_with_wait_times_out() -> None:
    cluster = TwoHosts()
    cluster.stopped_by_both(wait=True)
    cluster.stage.seconds(round(LIMIT_S) + 1)
    (response,) = cluster.responses()
    assert response.fault == "FAILED"
    assert "timed out after" in response.text


def test_pending_stop_counts_a_removed_process_as_stopped() -> None:
    cluster = TwoHosts()
    cluster.stopped_by_both(wait=True)
    cluster.stage.handle_input(cluster.tap.remove("shop"))
    cluster.beta(S.STOPPED)
    assert cluster.responses() == [CompleteRequest(9)]


def test_stop_fails_if_the_master_does_not_confirm_the_intent() -> None:
    cluster = ManagedCluster(ranks(web=1))
    cluster.execute_all()
    cluster.elect("beta", 5)
    cluster.seconds(1)
    cluster.handle_input(MasterRequest(50, command_for("stop_process", ("shop:web",))))
    cluster.mute.add("")  # drop the request to the master
    cluster.execute_all()
    assert cluster.response(50) is None
    cluster.seconds(TIMEOUT_S + 1)
    response = cluster.response(50)
    assert response is not None
    assert response.fault == "FAILED"
    assert "but the master has not confirmed it" in response.text


def test_stop_completes_when_a_snapshot_shows_that_the_process_was_started_again() -> None:
    cluster = TwoHosts()
    cluster.stopped_by_both(wait=True)
    cluster.change(S.STOPPING)
    cluster.change(S.STOPPED)
    cluster.beta(S.STOPPING)
    assert cluster.responses() == []
    beta = cluster.stage.peers["beta"]
    for state in (S.STOPPED, S.STARTING, S.RUNNING):  # none of these events is delivered
        beta.tap.change("shop", "web", state)
    cluster.stage.handle_input(beta.fetched())
    assert cluster.responses() == [CompleteRequest(9)]
