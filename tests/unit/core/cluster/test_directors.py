"""Tests that only directors can be master, send commands and report on other hosts."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.cluster.reachability import ONE_AGAINST_ONE_S, ONE_AGAINST_TWO_S
from supvisors.core.protocol.inputs import CallReceived, HistoryReceived
from supvisors.core.protocol.messages import (
    Absence,
    Call,
    CallResult,
    EventHistory,
    Fence,
    HostLost,
    PublishedEvent,
    RpcAction,
    Vote,
)
from supvisors.core.protocol.outputs import FetchStream, RunLocal, SendCall, SendCallResult
from supvisors.core.protocol.records import Cause, DesiredState
from supvisors.domain.model import ProcessEvent
from supvisors.domain.model import ProcessState as S
from tests.support.core.commands import command_for
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL, of
from tests.support.messages import assert_mentions

OTHERS = ("beta", "gamma")


def make_cluster(*directors: str, waits: bool = False) -> ManagedCluster:
    """Return three hosts with the given directors, and `shop:web` on alpha."""
    cluster = ManagedCluster(ranks(web=1), directors=directors, waits=waits)
    if not waits:
        assert cluster.execute_all() == ["start shop:web at alpha"]
    return cluster


def call(cluster: ManagedCluster, action: RpcAction, **fields: object) -> Call:
    """Return a call whose deadline has not passed."""
    number = cluster.core._coordinator.heartbeats.next_number - 1
    made = Call(f"gamma-{action}", action, "shop:web", "", None, "1", number, 5)
    return replace(made, **fields)  # type: ignore[arg-type]


@pytest.mark.parametrize("action", ["start", "stop", "restart", "shutdown", "tail", "desired"])
def test_commands_from_a_non_director_are_rejected(action: RpcAction) -> None:
    cluster = make_cluster(LOCAL, "beta")
    cluster.forget()
    asked = call(cluster, action)
    cluster.handle_input(CallReceived("gamma", asked))
    assert of(RunLocal, cluster.outputs) == []
    why = (
        "alpha accepts commands only from the directors (alpha, beta), the hosts listed in the "
        "'directors' option"
    )
    assert of(SendCallResult, cluster.outputs) == [
        SendCallResult("gamma", CallResult(asked.call_id, "FAILED", why))
    ]
    cluster.forget()
    cluster.handle_input(CallReceived("beta", replace(asked, call_id="beta-1")))
    assert (
        of(RunLocal, cluster.outputs) or of(SendCallResult, cluster.outputs)[0].answer.fault == ""
    )


def test_master_ignores_requests_from_a_non_director() -> None:
    cluster = make_cluster(LOCAL, "beta")
    request = command_for("stop_application", ("shop",), by="gamma#1")
    cluster.handle_input(
        CallReceived("gamma", call(cluster, "request", namespec="", request=request))
    )
    assert cluster.pending() == []


def test_non_director_cannot_claim_mastership() -> None:
    cluster = make_cluster(LOCAL, "beta")
    gamma = cluster.peers["gamma"]
    claim = Vote(9, "gamma", "1")
    gamma.heartbeat = replace(gamma.heartbeat, leads=True, vote=claim, followed_epoch=9)
    cluster.seconds(3)
    assert cluster.core.view().master == LOCAL
    cluster.lose("gamma")
    assert (cluster.core.view().master, cluster.supvisors) == (LOCAL, "OPERATION")


def test_reports_of_a_non_director_about_other_hosts_are_ignored() -> None:
    cluster = make_cluster(LOCAL, "beta")
    gamma = cluster.peers["gamma"]
    gamma.heartbeat = replace(
        gamma.heartbeat,
        fences=(Fence("beta", 1, fenced=True),),
        absences=(Absence("beta", absent=True, stamp=10**9, by="gamma"),),
    )
    cluster.seconds(2)
    disable = DesiredState("shop:web", disable=Cause(10**9))
    cluster.handle_input(gamma.got(disable))
    cluster.handle_input(gamma.fetched(desired=(disable,)))
    cluster.handle_input(gamma.got(HostLost("beta", "1", 10**6, 1, ())))
    cluster.seconds(1)
    assert cluster.state("beta").name == "RUNNING"
    assert "disabled" not in [i.wanted for i in cluster.core.view().intents]
    assert cluster.status("shop:web").state is S.RUNNING


def test_reports_of_a_non_director_about_its_own_processes_are_applied() -> None:
    cluster = make_cluster(LOCAL, "beta")
    cluster.report_states("shop:web", "gamma", S.STARTING, S.RUNNING)
    assert cluster.where("shop:web") == (LOCAL, "gamma")


def test_no_master_is_elected_without_a_reachable_director() -> None:
    cluster = make_cluster("beta", waits=True)
    cluster.peers["beta"].heartbeats = False
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["gamma"].fetched())
    cluster.seconds(20)
    assert cluster.core.view().master is None
    (warning,) = (each for each in cluster.core.view().notices if "directors" in str(each))
    assert warning.code == "directors_unreachable"
    assert "(beta)" in warning.title


def test_command_on_a_non_director_is_rejected_with_the_names_of_the_directors() -> None:
    cluster = make_cluster("beta", waits=True)
    request = cluster.ask_master("start_application", "shop")
    response = cluster.response(request)
    assert response is not None
    assert response.fault == "FAILED"
    assert_mentions(response.text, "alpha", "'directors'", "Hint: ", "beta")
    assert of(SendCall, cluster.outputs) == []


@pytest.mark.parametrize(("directors", "through"), [(("beta",), set()), (OTHERS, {"gamma"})])
def test_only_directors_relay_the_state_of_an_unreachable_host(
    directors: tuple[str, ...], through: set[str]
) -> None:
    """A host that is not a director could otherwise forge the state of beta."""
    cluster = make_cluster(LOCAL, *directors)
    gamma = cluster.peers["gamma"]
    gamma.heartbeat = replace(gamma.heartbeat, reachable=(LOCAL, "beta"))
    cluster.peers["beta"].heartbeats = False
    cluster.seconds(10)
    assert cluster.state("beta").name == "RUNNING"
    assert {fetch.via for fetch in of(FetchStream, cluster.outputs) if fetch.via} == through


@pytest.mark.slow
@pytest.mark.parametrize(("directors", "state"), [((), "SILENT"), (("gamma",), "RUNNING")])
def test_reports_from_members_alone_do_not_keep_an_unreachable_host_alive(
    directors: tuple[str, ...], state: str
) -> None:
    cluster = ManagedCluster(ranks(web=1), peers=(*OTHERS, "delta"), directors=(LOCAL, *directors))
    cluster.execute_all()
    for name in ("gamma", "delta"):
        cluster.peers[name].heartbeat = replace(
            cluster.peers[name].heartbeat, reachable=(LOCAL, "beta")
        )
    cluster.peers["beta"].heartbeats = False
    cluster.seconds(int(ONE_AGAINST_TWO_S) + 10)
    assert cluster.state("beta").name == state


@pytest.mark.slow
@pytest.mark.parametrize(("director", "state"), [("beta", "SILENT"), ("gamma", "RUNNING")])
def test_on_three_hosts_only_a_director_keeps_an_unreachable_host_alive_for_good(
    director: str, state: str
) -> None:
    cluster = ManagedCluster(ranks(web=1), directors=(LOCAL, director))
    cluster.execute_all()
    gamma = cluster.peers["gamma"]
    gamma.heartbeat = replace(gamma.heartbeat, reachable=(LOCAL, "beta"))
    cluster.peers["beta"].heartbeats = False
    cluster.seconds(int(ONE_AGAINST_ONE_S) - 10)
    assert cluster.state("beta").name == "RUNNING"
    cluster.seconds(20)
    assert cluster.state("beta").name == state


def test_event_history_of_other_hosts_is_dropped_if_a_non_director_sends_it() -> None:
    cluster = make_cluster(LOCAL, "beta")
    body = ProcessEvent("shop", "web", S.RUNNING, True, 1, 7, "beta")
    history = HistoryReceived(
        "gamma", EventHistory(1, "beta", (("b1", 2**62),), (PublishedEvent(1, body),))
    )
    assert cluster.core._coordinator.directors.filter(history) == HistoryReceived(
        "gamma", EventHistory(1, "beta")
    )
    for right in (
        replace(history, address="beta"),
        HistoryReceived("gamma", EventHistory(1, "gamma", (("b1", 3),))),
    ):
        assert cluster.core._coordinator.directors.filter(right) == right
