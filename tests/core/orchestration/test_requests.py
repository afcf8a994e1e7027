"""What operators ask the master for: taken whole, or refused with the reason."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from supvisors.core.messages import RequestAction
from supvisors.core.outputs import CompleteRequest, SendCall
from supvisors.model import ApplicationState, ProcessRule, RunningFailureStrategy
from supvisors.model import ProcessState as S
from tests.core.managed import Managed, ranks
from tests.core.stage import LOCAL, of


@pytest.fixture
def it() -> Managed:
    """Return shop with db and web, in this order, both RUNNING on alpha."""
    made = Managed(ranks(db=1, web=2))
    made.obey()
    made.forget()
    return made


def answered(it: Managed, request: int) -> CompleteRequest:
    response = it.response(request)
    assert response is not None, "it still waits"
    return response


def test_an_application_stops_in_reverse_and_stays_stopped(it: Managed) -> None:
    request = it.ask_master("stop_application", "shop")
    assert it.application("shop").state is ApplicationState.STOPPING
    assert it.response(request) is None
    assert it.obey() == ["stop shop:web at alpha", "stop shop:db at alpha"]
    assert answered(it, request).fault == ""
    assert it.application("shop").state is ApplicationState.STOPPED
    assert [i.wanted for i in it.core.view().intents] == ["stopped", "stopped"]


def test_a_start_ends_the_wishes_that_forbid_it(it: Managed) -> None:
    it.ask_master("stop_application", "shop")
    it.obey()
    request = it.ask_master("start_application", "shop")
    assert it.obey() == ["start shop:db at alpha", "start shop:web at alpha"]
    assert answered(it, request).fault == ""
    assert [i.wanted for i in it.core.view().intents] == ["started", "started"]


def test_an_application_restarts(it: Managed) -> None:
    request = it.ask_master("restart_application", "shop")
    assert it.obey() == [
        "stop shop:web at alpha",
        "stop shop:db at alpha",
        "start shop:db at alpha",
        "start shop:web at alpha",
    ]
    assert answered(it, request).fault == ""


def test_without_wait_the_answer_comes_when_it_is_taken(it: Managed) -> None:
    request = it.ask_master("restart_process", "shop:web", wait=False)
    assert answered(it, request).fault == ""
    assert it.obey() == ["stop shop:web at alpha", "start shop:web at alpha"]


def test_a_start_that_fails_is_told_to_who_waits(it: Managed) -> None:
    it.answers["shop:web"] = (S.STARTING, S.BACKOFF, S.FATAL)
    request = it.ask_master("restart_process", "shop:web")
    it.obey()
    response = answered(it, request)
    assert response.fault == "ABNORMAL_TERMINATION"
    assert response.text.startswith("shop:web: it does not start on alpha, beta, gamma. Hint: ")


def test_a_strategy_of_the_request_goes_before_the_rules(it: Managed) -> None:
    it.tell("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    it.core.handle(it.now, it.taps[LOCAL].heartbeat())
    rules = {n: replace(r, expected_loading=10) for n, r in ranks(db=1, web=1).items()}
    other = Managed(rules)
    other.obey()
    other.ask_master("stop_application", "shop")
    other.obey()
    other.ask_master("start_application", "shop", strategy="LESS_LOADED")
    assert other.obey() == ["start shop:db at alpha", "start shop:web at beta"]


REFUSALS: list[tuple[RequestAction, str, str, str]] = [
    ("start_application", "shop", "ALREADY_STARTED", "is already running"),
    ("start_process", "shop:web", "ALREADY_STARTED", "is already running"),
    ("start_process", "shop:gone", "BAD_NAME", "no host has a process named"),
    ("rolling_restart", "shop:tool", "NOT_RUNNING", "none of shop:tool is running"),
    ("conciliate", "", "FAILED", "there is no conflict to resolve"),
]


@pytest.mark.parametrize(("verb", "name", "fault", "text"), REFUSALS)
def test_what_is_refused(verb: RequestAction, name: str, fault: str, text: str) -> None:
    it = Managed(ranks(db=1, web=2, tool=0))
    it.obey()
    names = (name,) if name else ()
    response = answered(it, it.ask_master(verb, *names, strategy="STOP" if not name else ""))
    assert response.fault == fault
    assert text in response.text
    assert it.pending() == []


def test_a_second_start_joins_the_first() -> None:
    it = Managed(ranks(db=1, web=2))
    requests = [
        it.ask_master("start_application", "shop"),
        it.ask_master("start_process", "shop:web"),
    ]
    assert it.obey() == ["start shop:db at alpha", "start shop:web at alpha"]
    assert [answered(it, request).fault for request in requests] == ["", ""]


def test_a_stop_ends_the_start_under_way() -> None:
    it = Managed(ranks(db=1, web=2))
    it.obey_first()  # db runs, web is ordered
    stop = it.ask_master("stop_application", "shop")
    it.obey()
    it.seconds(1)
    it.obey()
    assert answered(it, stop).fault == ""
    assert it.where("shop:db") == ()
    assert it.where("shop:web") == ()
    it.seconds(60)
    assert it.pending() == []


def test_a_start_that_was_lost_is_not_repeated_after_a_stop() -> None:
    it = Managed({"shop:db": ProcessRule(start_sequence=1, addresses=("beta",))})
    it.drop_orders()
    it.ask_master("stop_application", "shop")
    it.forget()
    it.seconds(3)
    assert {each.call.verb for each in of(SendCall, it.outputs)} == {"stop"}


def test_where_nothing_fits_a_start_is_refused_and_each_address_says_why(it: Managed) -> None:
    it.tell("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    for name in ("alpha", "beta", "gamma"):
        it.wish("drained", name)
    response = answered(it, it.ask_master("start_process", "shop:web"))
    assert response.fault == "FAILED"
    assert "alpha is drained; beta is drained; gamma is drained" in response.text


def test_what_is_disabled_is_refused_until_it_is_enabled(it: Managed) -> None:
    it.wish("disabled", "shop:web")
    response = answered(it, it.ask_master("restart_process", "shop:web"))
    assert "'supvisors enable shop:web' first" in response.text
    it.wish("auto", "shop:web")
    it.ask_master("restart_process", "shop:web")
    assert it.obey() == ["stop shop:web at alpha", "start shop:web at alpha"]


def test_without_a_quorum_nothing_is_started_and_stops_go_on() -> None:
    it = Managed(ranks(db=1), quorum=3)
    it.obey()
    it.lose("gamma")
    assert "no master" in answered(it, it.ask_master("restart_process", "shop:db")).text
    it.wish("stopped", "shop:db")
    assert it.obey() == ["stop shop:db at alpha"]


# --- several at a time -------------------------------------------------------------------------


def rolling() -> Managed:
    rules = {f"shop:w{n}": ProcessRule(start_sequence=1, expected_loading=40) for n in range(4)}
    it = Managed(rules)
    it.obey()
    it.done.clear()
    return it


def test_a_rolling_restart_has_so_many_down_at_a_time_each_where_it_was() -> None:
    it = rolling()
    request = it.ask_master("rolling_restart", "shop:w0", "shop:w1", "shop:w2", k=2)
    assert it.obey() == [
        "stop shop:w0 at alpha",
        "stop shop:w1 at alpha",
        "start shop:w0 at alpha",
        "start shop:w1 at alpha",
        "stop shop:w2 at beta",
        "start shop:w2 at beta",
    ]
    assert answered(it, request).fault == ""


def test_a_rolling_restart_ends_at_the_first_failure() -> None:
    it = rolling()
    it.answers["shop:w0"] = (S.STARTING, S.BACKOFF, S.FATAL)
    request = it.ask_master("rolling_restart", "shop:w0", "shop:w1", "shop:w2")
    assert it.obey() == ["stop shop:w0 at alpha", "start shop:w0 at alpha"]
    assert answered(it, request).fault == "ABNORMAL_TERMINATION"


def test_a_stop_that_fails_leaves_nothing_down_that_was_stopped_beside_it() -> None:
    it = rolling()
    it.refuses["shop:w0"] = "FAILED"
    request = it.ask_master("rolling_restart", "shop:w0", "shop:w1", "shop:w2", k=2)
    assert it.obey() == [
        "stop shop:w0 at alpha",
        "stop shop:w1 at alpha",
        "start shop:w1 at alpha",
        "stop shop:w2 at beta",
        "start shop:w2 at beta",
    ]
    assert set(it.live(25)) == {"stop shop:w0 at alpha"}
    assert answered(it, request).fault == "ABNORMAL_TERMINATION"


@pytest.mark.parametrize("verb", ["rolling_restart", "restart_process"])
def test_a_stop_that_is_done_without_an_answer_is_followed_by_its_start(
    verb: RequestAction,
) -> None:
    it = rolling()
    request = it.ask_master(verb, "shop:w2")
    it.obey_unanswered()
    assert it.obey() == ["start shop:w2 at beta"]
    assert answered(it, request).fault == ""


def test_a_stop_that_is_lost_is_not_waited_for_as_long_as_a_stop_may_take() -> None:
    it = Managed({"shop:db": ProcessRule(start_sequence=1, addresses=("beta",))}, waits=True)
    known = it.peers["beta"].tap.known
    info = known["shop", "db"]
    known["shop", "db"] = replace(info, timing=replace(info.timing, stopwaitsecs=600))
    it.meet()
    it.live(3)
    request = it.ask_master("restart_application", "shop")
    for _ in range(11):
        it.drop_orders()
        it.seconds(1)
    assert it.live(7)[-2:] == ["stop shop:db at beta", "start shop:db at beta"]
    assert answered(it, request).fault == ""


def test_a_restart_orders_a_stop_that_is_lost_once_more() -> None:
    it = rolling()
    request = it.ask_master("rolling_restart", "shop:w2")
    it.drop_orders()
    assert it.live(7) == ["stop shop:w2 at beta", "start shop:w2 at beta"]
    assert answered(it, request).fault == ""


@pytest.mark.parametrize(
    "words",
    [
        ("rolling_restart", "shop:db", "office:mail"),
        ("restart_process", "shop:db", "office:mail"),
        ("drain", "alpha"),
    ],
)
def test_a_stop_of_one_application_leaves_no_other_one_down(words: tuple[Any, ...]) -> None:
    it = Managed({name: ProcessRule(start_sequence=1) for name in ("office:mail", "shop:db")})
    it.obey()
    restart = it.ask_master(*words, k=2)
    stop = it.ask_master("stop_application", "shop")
    it.live(10)
    assert it.where("shop:db") == ()
    assert it.where("office:mail") != ()
    assert answered(it, stop).fault == ""
    overridden = "shop:db: it was stopped (operator alpha#2: stop_application shop)"
    assert answered(it, restart).text == ("" if words[0] == "drain" else overridden)


def test_a_drain_moves_one_after_the_other() -> None:
    it = rolling()
    request = it.ask_master("drain", "alpha")
    assert it.obey() == [
        "stop shop:w0 at alpha",
        "start shop:w0 at gamma",
        "stop shop:w1 at alpha",
        "start shop:w1 at gamma",
    ]
    assert answered(it, request).fault == ""
    it.wish("auto", "alpha")
    assert it.why("shop:w0").places[0] == ("alpha", "")


def test_what_fits_nowhere_else_stays_and_the_drain_says_so(it: Managed) -> None:
    for name in ("beta", "gamma"):
        it.wish("drained", name)
    request = it.ask_master("drain", "alpha")
    assert it.obey() == []
    assert "shop:web: it keeps running on alpha" in answered(it, request).text
    assert it.where("shop:web") == ("alpha",)


# --- what is so already ------------------------------------------------------------------------


def loaded() -> Managed:
    """Return shop, whose loader has done its work for web and db, both RUNNING."""
    rules = ranks(load=1, db=2, web=3)
    rules["shop:load"] = replace(rules["shop:load"], wait_exit=True)
    it = Managed(rules)
    it.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    it.obey()
    return it


def test_a_start_of_what_runs_does_not_load_again() -> None:
    it = loaded()
    response = answered(it, it.ask_master("start_application", "shop"))
    assert (response.fault, response.text) == ("ALREADY_STARTED", "shop is already running")
    assert it.pending() == []


def test_a_start_of_what_runs_in_part_starts_the_rest_alone() -> None:
    it = loaded()
    it.tell("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    it.ask_master("start_application", "shop")
    assert it.obey() == ["start shop:web at alpha"]


def test_a_loader_that_failed_or_whose_application_is_down_loads() -> None:
    it = loaded()
    it.tell("shop:load", LOCAL, S.STARTING, S.RUNNING)
    it.tell("shop:load", LOCAL, S.EXITED, expected=False)
    it.ask_master("start_application", "shop")
    assert it.obey() == ["start shop:load at alpha"]
    it.ask_master("stop_application", "shop")
    it.obey()
    it.ask_master("start_application", "shop")
    assert it.obey()[0] == "start shop:load at alpha"


def test_what_is_down_is_held_down_by_a_stop() -> None:
    it = Managed(ranks(tool=0, web=1))
    it.answers["shop:web"] = (S.STARTING, S.BACKOFF, S.FATAL)
    it.obey()
    response = answered(it, it.ask_master("stop_application", "shop"))
    assert response.fault == ""
    assert [i.wanted for i in it.core.view().intents] == ["stopped", "stopped"]


def test_what_was_lost_is_held_down_by_a_stop_and_not_repaired() -> None:
    rule = ProcessRule(
        start_sequence=1,
        addresses=("beta",),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    )
    it = Managed({"shop:web": rule})
    assert it.obey() == ["start shop:web at beta"]
    it.lose("beta")
    assert answered(it, it.ask_master("stop_process", "shop:web")).fault == ""
    assert it.why("shop:web").wanted is not None
    it.peers["beta"].heartbeats = True
    it.seconds(10)
    assert it.pending() == []


# --- many copies -------------------------------------------------------------------------------


def copies(managed: bool) -> Managed:
    """Return `tool:tool`, RUNNING on all three hosts."""
    rules = {"tool:tool": ProcessRule(start_sequence=1, single=False)} if managed else {}
    it = Managed(rules, plain=() if managed else ("tool:tool",))
    it.obey()
    if not managed:
        for name in HOSTS:
            it.tell("tool:tool", name, S.STARTING, S.RUNNING)
    assert it.where("tool:tool") == HOSTS
    return it


HOSTS = (LOCAL, "beta", "gamma")


@pytest.mark.parametrize("managed", [True, False])
def test_a_restart_starts_each_copy_again(managed: bool) -> None:
    it = copies(managed)
    request = it.ask_master("restart_process", "tool:tool")
    stops, starts = (
        [f"{verb} tool:tool at {name}" for name in HOSTS] for verb in ("stop", "start")
    )
    assert it.obey() == [*stops, *starts]
    assert answered(it, request).fault == ""


@pytest.mark.parametrize("managed", [True, False])
def test_a_rolling_restart_counts_copies(managed: bool) -> None:
    it = copies(managed)
    request = it.ask_master("rolling_restart", "tool:tool", k=2)
    assert it.obey() == [
        "stop tool:tool at alpha",
        "stop tool:tool at beta",
        "start tool:tool at alpha",
        "start tool:tool at beta",
        "stop tool:tool at gamma",
        "start tool:tool at gamma",
    ]
    assert answered(it, request).fault == ""


def test_a_copy_that_does_not_stop_leaves_no_other_one_down() -> None:
    it = copies(True)
    it.refuses["tool:tool at alpha"] = "FAILED"
    it.ask_master("rolling_restart", "tool:tool", k=2)
    assert it.obey()[2] == "start tool:tool at beta"
    assert it.where("tool:tool") == HOSTS


def test_what_runs_without_a_rank_restarts_with_its_application() -> None:
    it = Managed({**ranks(web=1), "shop:tool": ProcessRule(), "shop:spare": ProcessRule()})
    it.obey()
    it.ask_master("start_process", "shop:tool")
    it.obey()
    it.ask_master("restart_application", "shop")
    assert it.obey() == [
        "stop shop:web at alpha",
        "stop shop:tool at alpha",
        "start shop:web at alpha",
        "start shop:tool at alpha",
    ]


def test_a_drain_does_not_overlook_a_start_that_is_on_its_way() -> None:
    it = Managed(ranks(web=1))
    assert it.pending() == ["start shop:web at alpha"]
    request = it.ask_master("drain", "alpha")
    it.live(2)
    assert (answered(it, request).fault, it.where("shop:web")) == ("", ("beta",))


@pytest.mark.parametrize(
    ("verb", "name"),
    [
        ("restart_process", "shop:db"),
        ("rolling_restart", "shop:db"),
        ("restart_application", "shop"),
    ],
)
def test_a_restart_that_a_stop_crosses_is_no_success(
    it: Managed, verb: RequestAction, name: str
) -> None:
    """`make chaos` found it: the master heard of a stop 20 ms after the restart had begun."""
    request = it.ask_master(verb, name)
    it.wish("stopped", "shop:db")
    it.live(2)
    assert it.where("shop:db") == ()
    assert "shop:db: it was stopped (operator alpha#2" in str(it.response(request))


def test_start_on_a_forbidden_host_does_not_suggest_a_move_there() -> None:
    it = Managed({"shop:db": ProcessRule(start_sequence=1, addresses=("beta",))})
    it.obey()
    response = answered(it, it.ask_master("start_process", "shop:db", address="gamma"))
    assert "cannot run on gamma" in response.text
