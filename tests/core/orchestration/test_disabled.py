"""What is disabled: nobody starts it, so nobody stops it to start it again either."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.messages import RequestAction
from supvisors.model import ProcessRule, RunningFailureStrategy, StartingFailureStrategy
from supvisors.model import ProcessState as S
from tests.core.managed import Managed, ranks
from tests.core.stage import LOCAL

F = RunningFailureStrategy


def shop(*disabled: str, **changes: object) -> Managed:
    """Return shop with db, then web, both RUNNING on alpha, some of them disabled since."""
    rules = {name: replace(rule, **changes) for name, rule in ranks(db=1, web=2).items()}  # type: ignore[arg-type]
    it = Managed(rules)
    it.obey()
    if disabled:
        it.wish("disabled", *disabled)
    return it


def told(it: Managed, request: int) -> tuple[str, str]:
    response = it.response(request)
    assert response is not None, "it still waits"
    return response.fault, response.text


@pytest.mark.parametrize(
    ("verb", "name", "orders"),
    [
        ("restart_application", "shop", ["stop shop:web at alpha", "start shop:web at alpha"]),
        ("drain", LOCAL, ["stop shop:web at alpha", "start shop:web at beta"]),
    ],
)
def test_what_runs_is_left_and_named(verb: RequestAction, name: str, orders: list[str]) -> None:
    it = shop("shop:db")
    request = it.ask_master(verb, name)
    assert it.obey() == orders
    fault, text = told(it, request)
    assert fault == "ABNORMAL_TERMINATION"
    assert (
        "shop:db was left running on alpha because it is disabled and could not be started again. "
        "Hint: "
        "run 'supvisors enable shop:db' first" in text
    )
    assert it.where("shop:db") == (LOCAL,)


@pytest.mark.parametrize("verb", ["restart_process", "rolling_restart"])
def test_a_restart_of_several_leaves_and_names_it_too(verb: RequestAction) -> None:
    it = shop("shop:db")
    request = it.ask_master(verb, "shop:db", "shop:web")
    assert it.obey() == ["stop shop:web at alpha", "start shop:web at alpha"]
    fault, text = told(it, request)
    assert fault == "ABNORMAL_TERMINATION"
    assert text.startswith("shop:db was left running on alpha because it is disabled")


def test_a_drain_leaves_a_disabled_copy_of_each_address() -> None:
    it = Managed({"shop:each": ProcessRule(start_sequence=1, single=False)})
    it.obey()
    it.wish("disabled", "shop:each")
    request = it.ask_master("drain", LOCAL)
    assert it.obey() == []
    assert "shop:each was left running on alpha" in told(it, request)[1]


def test_a_failure_beside_it_restarts_the_others_alone() -> None:
    it = shop("shop:db", running_failure_strategy=F.RESTART_APPLICATION)
    it.tell("shop:web", LOCAL, S.EXITED, expected=False)
    assert it.obey() == ["start shop:web at alpha"]
    assert it.where("shop:db") == (LOCAL,)


def test_what_is_down_and_not_needed_is_left_out_of_a_start() -> None:
    it = shop(required=False)
    it.ask_master("stop_application", "shop")
    it.obey()
    it.wish("disabled", "shop:db")
    request = it.ask_master("start_application", "shop")
    assert it.obey() == ["start shop:web at alpha"]
    assert told(it, request) == ("", "")


@pytest.mark.parametrize(
    ("strategy", "orders"),
    [
        (StartingFailureStrategy.ABORT, []),
        (StartingFailureStrategy.STOP, []),
        (StartingFailureStrategy.CONTINUE, ["start shop:web at alpha"]),
    ],
)
def test_what_follows_a_required_one_is_not_started(
    strategy: StartingFailureStrategy, orders: list[str]
) -> None:
    it = shop(starting_failure_strategy=strategy)
    it.ask_master("stop_application", "shop")
    it.obey()
    it.wish("disabled", "shop:db")
    request = it.ask_master("start_application", "shop")
    assert it.obey() == orders
    fault, text = told(it, request)
    assert fault == "ABNORMAL_TERMINATION"
    assert ("shop:db is disabled. Hint: run 'supvisors enable shop:db' first") in text


def test_an_earlier_run_of_a_disabled_loader_does_not_count_for_a_new_start() -> None:
    rules = ranks(load=1, web=2)
    it = Managed(rules | {"shop:load": replace(rules["shop:load"], wait_exit=True)})
    it.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    it.obey()
    it.ask_master("stop_application", "shop")
    it.obey()
    it.wish("disabled", "shop:load")
    it.seconds(5)
    request = it.ask_master("start_application", "shop")
    assert "shop:load is disabled" in told(it, request)[1]
    it.seconds(3)
    it.wish("auto", "shop:load")
    it.seconds(3)
    assert it.obey() == ["start shop:load at alpha", "start shop:web at alpha"]


def test_an_automatic_start_stops_there_too_until_it_is_enabled() -> None:
    it = Managed(ranks(base=1, db=2, web=3), waits=True)
    it.wish("disabled", "shop:db")
    it.meet()
    assert it.obey() == ["start shop:base at alpha"]
    it.seconds(30)
    assert it.pending() == []
    assert it.supvisors == "OPERATION"
    found = [each for each in it.core.view().warnings if each.startswith("shop:web")]
    assert len(found) == 1
    assert found[0].startswith("shop:web is STOPPED: it waits for shop:db, which is disabled")
    why = it.core.why("shop:web")
    assert why is not None
    assert why.decided.startswith("it waits for shop:db, which is disabled")
    it.wish("auto", "shop:db")
    it.seconds(2)
    assert it.obey() == ["start shop:db at alpha", "start shop:web at alpha"]


def test_what_crashed_starts_when_it_is_enabled() -> None:
    it = shop("shop:web")
    it.tell("shop:web", LOCAL, S.EXITED, expected=False)
    assert it.live(5) == []
    it.wish("auto", "shop:web")
    assert it.live(5) == ["start shop:web at alpha"]
    it.tell("shop:web", LOCAL, S.EXITED, expected=False)
    assert it.live(5) == []  # CONTINUE


def test_what_was_stopped_stays_down_when_it_is_enabled() -> None:
    it = shop("shop:web")
    it.wish("stopped", "shop:web")
    it.obey()
    it.wish("auto", "shop:web")
    assert it.live(5) == []


def test_what_nothing_starts_by_itself_stays_down_when_it_is_enabled() -> None:
    rules = ranks(load=1, web=2, tool=0)
    rules["shop:load"] = replace(rules["shop:load"], wait_exit=True)
    it = Managed(rules)
    it.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    it.obey()
    it.ask_master("start_process", "shop:tool")
    it.obey()
    it.wish("stopped", "shop:tool")
    it.obey()
    it.wish("disabled", "shop:load", "shop:tool")
    it.wish("auto", "shop:load", "shop:tool")
    assert it.live(5) == []


def test_an_application_that_is_disabled_as_a_whole_is_left_alone() -> None:
    it = Managed(ranks(db=1), waits=True)
    it.wish("disabled", "shop:db")
    it.meet()
    it.seconds(5)
    assert (it.obey(), it.core.view().warnings) == ([], ())
    assert it.core.view().plans == ()
    assert it.supvisors == "OPERATION"


def test_a_restart_that_could_not_start_all_again_stops_nothing() -> None:
    it = shop()
    it.tell("shop:db", LOCAL, S.STOPPING, S.STOPPED)
    it.wish("disabled", "shop:db")
    request = it.ask_master("restart_application", "shop")
    assert it.obey() == []
    assert told(it, request) == (
        "FAILED",
        "shop:db is disabled. Hint: run 'supvisors enable shop:db' first; nothing of shop was "
        "stopped",
    )
    assert it.where("shop:web") == (LOCAL,)


@pytest.mark.parametrize("strategy", ["RESTART", "RUNNING_FAILURE"])
def test_of_two_copies_that_nobody_may_start_again_one_stays(strategy: str) -> None:
    it = shop(running_failure_strategy=F.RESTART_PROCESS)
    it.tell("shop:web", "beta", S.STARTING, S.RUNNING)
    it.wish("disabled", "shop:web")
    it.ask_master("conciliate", strategy=strategy)
    assert it.obey() == ["stop shop:web at beta"]
    it.seconds(5)
    assert it.where("shop:web") == (LOCAL,)
