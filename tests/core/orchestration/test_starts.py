"""Starts in progress: order, waits, failures and timeouts."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.cluster.peer_rpc import TIMEOUT_S
from supvisors.core.outputs import Publish, SendCall
from supvisors.model import (
    BY_AUTORESTART,
    BY_COMMAND,
    AddressMarker,
    ApplicationRule,
    ApplicationState,
    ApplicationStatus,
    ProcessRule,
    StartingFailureStrategy,
    StartingStrategy,
)
from supvisors.model import ProcessState as S
from tests.core.managed import Managed, ranks
from tests.core.stage import LOCAL

#: What becomes of a program that ends too early, again and again.
GIVEN_UP = (S.STARTING, S.BACKOFF, S.FATAL)


def shop(**numbers: int) -> Managed:
    return Managed(ranks(**numbers))


def test_ranks_follow_each_other_and_one_rank_goes_together() -> None:
    it = shop(db=1, web=2, cache=2, tool=0)
    assert it.pending() == ["start shop:db at alpha"]
    it.obey_first()
    assert it.pending() == ["start shop:cache at alpha", "start shop:web at alpha"]
    it.obey()
    assert it.application("shop").state is ApplicationState.RUNNING
    assert it.status("shop:tool").state is S.STOPPED


def test_applications_follow_each_other_by_their_ranks() -> None:
    rules = {**ranks(web=1), "base:db": ProcessRule(start_sequence=9)}
    it = Managed(rules, {"shop": ApplicationRule(2), "base": ApplicationRule(1)})
    assert it.obey() == ["start base:db at alpha", "start shop:web at alpha"]


def test_a_loader_is_waited_for_until_it_has_exited() -> None:
    rules = {"shop:loader": ProcessRule(start_sequence=1, wait_exit=True), **ranks(web=2)}
    it = Managed(rules)
    it.obey()
    it.seconds(1000)
    assert it.done[-1].words == "start shop:loader at alpha"
    it.tell("shop:loader", LOCAL, S.EXITED)
    assert it.pending() == ["start shop:web at alpha"]


def test_what_needs_a_loader_waits_for_another_start_when_an_operator_stops_it() -> None:
    loader = ProcessRule(required=True, start_sequence=1, wait_exit=True)
    it = Managed({"shop:loader": loader, **ranks(web=2)})
    assert it.obey() == ["start shop:loader at alpha"]
    it.tell("shop:loader", LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert it.live(10) == []


def test_the_application_does_not_flap() -> None:
    it = shop(db=1, web=2)
    it.obey()
    bodies = [o.body for o in it.outputs if isinstance(o, Publish)]
    applications = [body for body in bodies if isinstance(body, ApplicationStatus)]
    states = [body.state.name for body in applications]
    assert list(dict.fromkeys(states)) == ["STOPPED", "STARTING", "RUNNING"]
    assert not any(body.major_failure for body in applications)


@pytest.mark.parametrize(
    ("strategy", "after"),
    [
        (StartingFailureStrategy.ABORT, []),
        (StartingFailureStrategy.STOP, ["stop shop:db at alpha"]),
        (StartingFailureStrategy.CONTINUE, ["start shop:late at alpha"]),
    ],
)
def test_what_follows_when_a_required_process_fails(
    strategy: StartingFailureStrategy, after: list[str]
) -> None:
    rules = ranks(db=1, web=2, late=3)
    only = replace(rules["shop:web"], addresses=(LOCAL,))
    rules["shop:web"] = replace(only, starting_failure_strategy=strategy)
    it = Managed(rules)
    it.answers["shop:web"] = (S.STARTING, S.BACKOFF, S.FATAL)
    assert it.obey() == ["start shop:db at alpha", "start shop:web at alpha", *after]
    assert it.supvisors == "OPERATION"


def test_an_optional_process_that_fails_blocks_nothing() -> None:
    rules = {"shop:db": ProcessRule(start_sequence=1, addresses=(LOCAL,)), **ranks(web=2)}
    it = Managed(rules)
    it.answers["shop:db"] = (S.STARTING, S.BACKOFF, S.FATAL)
    assert it.obey() == ["start shop:db at alpha", "start shop:web at alpha"]
    assert it.application("shop").minor_failure


def test_a_start_of_which_nothing_is_heard_is_declared_fatal_with_the_reason() -> None:
    it = shop(db=1)
    it.mute.add("shop:db")
    it.obey()
    it.seconds(60)
    assert it.status("shop:db").state is S.FATAL
    assert "alpha has not confirmed its start" in it.why("shop:db").decided
    it.tell("shop:db", LOCAL, S.STARTING)
    assert (it.status("shop:db").state, it.why("shop:db").decided) == (S.STARTING, "")


def test_a_start_lasts_as_long_as_its_supervisord_retries() -> None:
    it = shop(db=1)
    it.answers["shop:db"] = (S.STARTING,)
    it.obey()
    for _ in range(5):
        it.seconds(15)
        it.tell("shop:db", LOCAL, S.BACKOFF, S.STARTING)
    assert it.supvisors == "DEPLOYMENT"
    assert it.status("shop:db").state is S.STARTING  # it is there, so that is the truth


def test_a_start_whose_host_is_lost_is_placed_anew() -> None:
    rules = {"shop:web": ProcessRule(start_sequence=1, addresses=("beta", "gamma"))}
    it = Managed(rules)
    it.answers["shop:web"] = (S.STARTING,)
    assert it.obey() == ["start shop:web at beta"]
    it.answers.clear()
    it.lose("beta")
    assert it.obey() == ["start shop:web at gamma"]
    assert it.where("shop:web") == ("gamma",)


def moving() -> Managed:
    """Return `shop:web`, which may start on beta and gamma, and was ordered at beta."""
    it = Managed({"shop:web": ProcessRule(start_sequence=1, addresses=("beta", "gamma"))})
    assert it.pending() == ["start shop:web at beta"]
    return it


def test_a_start_without_an_answer_is_repeated_on_the_same_host() -> None:
    it = moving()
    it.drop_orders()
    assert it.live(2 * TIMEOUT_S) == ["start shop:web at beta"]
    assert it.where("shop:web") == ("beta",)


def test_a_start_whose_answer_alone_was_lost_is_not_ordered_again() -> None:
    it = moving()
    it.obey_unanswered()
    assert it.live(60) == []
    assert it.where("shop:web") == ("beta",)


def test_a_supervisord_that_ends_is_no_reason_to_give_up() -> None:
    it = moving()
    it.hear("beta", it.taps["beta"].leaving("shutdown"))
    assert it.live(2) == ["start shop:web at beta", "start shop:web at gamma"]


def test_an_agent_that_said_good_bye_gets_no_start() -> None:
    it = Managed({"shop:web": ProcessRule(addresses=("beta", "gamma"))})
    it.peers["beta"].heartbeats = False
    it.turn(it.peers["beta"].ticked(round(it.now * 1000), leaving="agent", grace_s=15))
    it.ask_master("start_process", "shop:web")
    assert it.obey() == ["start shop:web at gamma"]


def test_what_is_on_its_way_counts_as_loading() -> None:
    rules = {f"shop:w{n}": ProcessRule(start_sequence=1, expected_loading=40) for n in range(5)}
    it = Managed(rules, {"shop": ApplicationRule(1, starting_strategy=StartingStrategy.CONFIG)})
    places = [told.rpartition(" ")[2] for told in it.pending()]
    assert places == ["alpha", "alpha", "beta", "beta", "gamma"]


def test_when_none_fits_the_process_is_fatal_and_each_address_says_why() -> None:
    it = Managed({"shop:web_7": ProcessRule(start_sequence=1, addresses=AddressMarker.OWN_INDEX)})
    assert it.pending() == []
    assert it.status("shop:web_7").state is S.FATAL
    assert "alpha is not among the addresses in its rule" in it.why("shop:web_7").decided


def test_one_for_each_address() -> None:
    it = Managed({"shop:agent": ProcessRule(start_sequence=1, single=False)})
    assert it.obey() == [f"start shop:agent at {name}" for name in ("alpha", "beta", "gamma")]
    assert it.core.view().conflicts == ()


def test_orders_carry_their_cause() -> None:
    it = shop(db=1)
    it.obey()
    assert it.done[0].cause == "automatic start of shop"
    assert it.why("shop:db").transitions[-1].why == it.done[0].cause


def test_a_process_that_an_operator_stops_while_it_starts_does_not_run_in_the_end() -> None:
    it = shop(db=1, web=2)
    it.answers["shop:db"] = (S.STARTING,)
    it.wish("stopped", "shop:db")
    it.obey()
    assert it.where("shop:db") == ()
    assert [told.verb for told in it.done if told.namespec == "shop:db"] == ["start", "stop"]


def test_a_list_from_before_the_order_is_no_failure_of_the_start() -> None:
    it = Managed(ranks(db=1, web=2))
    it.tell("shop:db", LOCAL, S.STOPPED)  # of an earlier life, told late
    assert it.supvisors == "DEPLOYMENT"
    assert it.status("shop:db").state is S.STOPPED
    assert it.obey() == ["start shop:db at alpha", "start shop:web at alpha"]


@pytest.mark.parametrize("fault", ["BAD_NAME", "NO_FILE", "NOT_EXECUTABLE"])
def test_who_cannot_start_it_is_named_and_the_next_address_is_tried(fault: str) -> None:
    it = shop(web=1)
    it.refuses = {f"shop:web at {name}": fault for name in (LOCAL, "beta")}
    assert it.obey() == [f"start shop:web at {name}" for name in (LOCAL, "beta", "gamma")]
    assert it.where("shop:web") == ("gamma",)
    other = shop(web=1)
    other.refuses = {"shop:web": fault}
    assert len(other.obey()) == 3
    assert other.status("shop:web").state is S.FATAL
    assert other.why("shop:web").decided == (
        "it does not start on alpha, beta, gamma (shop:web refused)"
    )


def test_a_start_that_ends_fatal_is_tried_on_each_address_once() -> None:
    it = shop(web=1, late=2)
    it.answers = {f"shop:web at {name}": GIVEN_UP for name in (LOCAL, "beta")}
    starts = [f"start shop:web at {name}" for name in (LOCAL, "beta", "gamma")]
    assert it.obey() == [*starts, "start shop:late at alpha"]
    assert it.where("shop:web") == ("gamma",)
    other = shop(web=1, late=2)
    other.answers = {"shop:web": GIVEN_UP}
    assert other.obey() == starts
    assert other.why("shop:web").decided == "it does not start on alpha, beta, gamma"


def test_what_is_not_spawned_at_once_is_left_to_its_supervisord() -> None:
    it = shop(web=1)
    it.answers = {f"shop:web at {LOCAL}": (S.BACKOFF,)}
    assert it.obey() == ["start shop:web at alpha"]
    it.tell("shop:web", LOCAL, S.STARTING, S.BACKOFF, S.STARTING)
    assert it.obey() == []
    it.tell("shop:web", LOCAL, S.BACKOFF, S.FATAL)
    assert it.obey() == ["start shop:web at beta"]


def test_a_loader_that_fails_at_its_work_is_not_tried_elsewhere() -> None:
    it = Managed({"shop:loader": ProcessRule(start_sequence=1, wait_exit=True)})
    it.obey()
    it.tell("shop:loader", LOCAL, S.EXITED, expected=False, again=True)
    it.tell("shop:loader", LOCAL, *GIVEN_UP, cause=BY_AUTORESTART)
    assert it.obey() == []
    assert it.status("shop:loader").state is S.FATAL


def test_a_stop_that_is_over_is_not_repeated_against_the_next_run() -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1, addresses=("beta",))})
    it.obey()
    it.ask_master("restart_process", "shop:web")
    it.drop_orders()
    it.tell("shop:web", "beta", S.EXITED)
    assert it.obey() == ["start shop:web at beta"]
    it.forget()
    it.seconds(TIMEOUT_S)
    assert [each.call.verb for each in it.outputs if isinstance(each, SendCall)] == []
