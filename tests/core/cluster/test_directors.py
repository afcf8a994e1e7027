"""Only directors lead and give orders; of the others counts what they say of themselves."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.cluster.reachability import ONE_AGAINST_TWO_S
from supvisors.core.inputs import CallReceived, PastReceived
from supvisors.core.messages import (
    Absence,
    Call,
    CallResult,
    Fence,
    HostLost,
    Past,
    PastEvent,
    Request,
    RpcAction,
    Vote,
)
from supvisors.core.outputs import FetchStream, RunLocal, SendCall, SendCallResult
from supvisors.core.records import Cause, DesiredState
from supvisors.model import ProcessEvent
from supvisors.model import ProcessState as S
from tests.core.managed import Managed, ranks
from tests.core.stage import LOCAL, of

OTHERS = ("beta", "gamma")


def site(*directors: str, waits: bool = False) -> Managed:
    """Return three hosts of which these are directors, with `shop:web` on alpha."""
    it = Managed(ranks(web=1), directors=directors, waits=waits)
    if not waits:
        assert it.obey() == ["start shop:web at alpha"]
    return it


def call(it: Managed, verb: RpcAction, **fields: object) -> Call:
    """Return a call that comes in time."""
    number = it.core._coordinator.heartbeats.next_number - 1
    made = Call(f"gamma-{verb}", verb, "shop:web", "", None, "1", number, 5)
    return replace(made, **fields)  # type: ignore[arg-type]


@pytest.mark.parametrize("verb", ["start", "stop", "restart", "shutdown", "tail", "desired"])
def test_whoever_is_no_director_gives_no_order(verb: RpcAction) -> None:
    it = site(LOCAL, "beta")
    it.forget()
    asked = call(it, verb)
    it.turn(CallReceived("gamma", asked))
    assert of(RunLocal, it.outputs) == []
    why = (
        "alpha accepts commands only from the directors (alpha, beta), the hosts listed in the "
        "'directors' option"
    )
    assert of(SendCallResult, it.outputs) == [
        SendCallResult("gamma", CallResult(asked.call_id, "FAILED", why))
    ]
    it.forget()
    it.turn(CallReceived("beta", replace(asked, call_id="beta-1")))
    assert of(RunLocal, it.outputs) or of(SendCallResult, it.outputs)[0].answer.fault == ""


def test_nor_has_it_the_master_do_anything() -> None:
    it = site(LOCAL, "beta")
    request = Request("stop_application", ("shop",), by="gamma#1")
    it.turn(CallReceived("gamma", call(it, "request", namespec="", request=request)))
    assert it.pending() == []


def test_its_claim_of_mastership_and_its_end_of_everything_move_nobody() -> None:
    it = site(LOCAL, "beta")
    gamma = it.peers["gamma"]
    claim = Vote(9, "gamma", "1")
    gamma.heartbeat = replace(gamma.heartbeat, leads=True, vote=claim, obeyed=9)
    it.seconds(3)
    assert it.core.view().master == LOCAL
    it.lose("gamma")
    assert (it.core.view().master, it.supvisors) == (LOCAL, "OPERATION")


def test_what_it_says_of_others_does_not_count() -> None:
    it = site(LOCAL, "beta")
    gamma = it.peers["gamma"]
    gamma.heartbeat = replace(
        gamma.heartbeat,
        fences=(Fence("beta", 1, fenced=True),),
        absences=(Absence("beta", absent=True, stamp=10**9, by="gamma"),),
    )
    it.seconds(2)
    disable = DesiredState("shop:web", disable=Cause(10**9))
    it.turn(gamma.got(disable))
    it.turn(gamma.fetched(desired=(disable,)))
    it.turn(gamma.got(HostLost("beta", "1", 10**6, 1, ())))
    it.seconds(1)
    assert it.state("beta").name == "RUNNING"
    assert "disabled" not in [i.wanted for i in it.core.view().intents]
    assert it.status("shop:web").state is S.RUNNING


def test_what_it_says_of_itself_does() -> None:
    it = site(LOCAL, "beta")
    it.tell("shop:web", "gamma", S.STARTING, S.RUNNING)
    assert it.where("shop:web") == (LOCAL, "gamma")


def test_without_a_director_nobody_leads() -> None:
    it = site("beta", waits=True)
    it.peers["beta"].heartbeats = False
    it.seconds(1)
    it.turn(it.peers["gamma"].fetched())
    it.seconds(20)
    assert it.core.view().master is None
    found = [line for line in it.core.view().warnings if "directors" in line]
    assert found == [
        "no master: this host cannot reach any of the directors (beta), the hosts that can become "
        "master. Hint: check those hosts and the "
        "network"
    ]


def test_an_operator_is_told_where_to_order() -> None:
    it = site("beta", waits=True)
    request = it.ask_master("start_application", "shop")
    response = it.response(request)
    assert response is not None
    assert response.text == (
        "alpha is not a director (a host listed in the 'directors' option), so it cannot send "
        "commands to other hosts. Hint: run the command on one "
        "of beta"
    )
    assert of(SendCall, it.outputs) == []


@pytest.mark.parametrize(("directors", "through"), [(("beta",), set()), (OTHERS, {"gamma"})])
def test_nobody_is_heard_through_it(directors: tuple[str, ...], through: set[str]) -> None:
    """It could tell of beta what it likes."""
    it = site(LOCAL, *directors)
    gamma = it.peers["gamma"]
    gamma.heartbeat = replace(gamma.heartbeat, heard=(LOCAL, "beta"))
    it.peers["beta"].heartbeats = False
    it.seconds(10)
    assert it.state("beta").name == "RUNNING"
    assert {fetch.via for fetch in of(FetchStream, it.outputs) if fetch.via} == through


@pytest.mark.parametrize(("directors", "state"), [((), "SILENT"), (("gamma",), "RUNNING")])
def test_members_alone_keep_no_dead_host_alive(directors: tuple[str, ...], state: str) -> None:
    it = Managed(ranks(web=1), peers=(*OTHERS, "delta"), directors=(LOCAL, *directors))
    it.obey()
    for name in ("gamma", "delta"):
        it.peers[name].heartbeat = replace(it.peers[name].heartbeat, heard=(LOCAL, "beta"))
    it.peers["beta"].heartbeats = False
    it.seconds(int(ONE_AGAINST_TWO_S) + 10)
    assert it.state("beta").name == state


def test_it_tells_nothing_of_the_past_of_others() -> None:
    it = site(LOCAL, "beta")
    body = ProcessEvent("shop", "web", S.RUNNING, True, 1, 7, "beta")
    told = PastReceived("gamma", Past(1, "beta", (("b1", 2**62),), (PastEvent(1, body),)))
    assert it.core._coordinator.directors.filter(told) == PastReceived("gamma", Past(1, "beta"))
    for right in (
        replace(told, address="beta"),
        PastReceived("gamma", Past(1, "gamma", (("b1", 3),))),
    ):
        assert it.core._coordinator.directors.filter(right) == right
