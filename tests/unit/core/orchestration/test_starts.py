"""Starts in progress: order, waits, failures and timeouts."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.cluster.peer_rpc import TIMEOUT_S
from supvisors.core.protocol.outputs import Publish, SendCall
from supvisors.domain.model import ApplicationState, ApplicationStatus
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import (
    ApplicationRule,
    ProcessRule,
    StartingFailureStrategy,
    StartingStrategy,
)
from supvisors.domain.runs import BY_AUTORESTART, BY_COMMAND
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL
from tests.support.messages import assert_mentions

#: The states of a program that keeps exiting before startsecs.
GIVEN_UP = (S.STARTING, S.BACKOFF, S.FATAL)


def shop(**numbers: int) -> ManagedCluster:
    return ManagedCluster(ranks(**numbers))


def test_start_sequences_run_in_order_and_equal_sequences_run_together() -> None:
    cluster = shop(db=1, web=2, cache=2, tool=0)
    assert cluster.pending() == ["start shop:db at alpha"]
    cluster.execute_first()
    assert cluster.pending() == ["start shop:cache at alpha", "start shop:web at alpha"]
    cluster.execute_all()
    assert cluster.application("shop").state is ApplicationState.RUNNING
    assert cluster.status("shop:tool").state is S.STOPPED


def test_applications_start_in_the_order_of_their_start_sequence() -> None:
    rules = {**ranks(web=1), "base:db": ProcessRule(start_sequence=9)}
    cluster = ManagedCluster(rules, {"shop": ApplicationRule(2), "base": ApplicationRule(1)})
    assert cluster.execute_all() == ["start base:db at alpha", "start shop:web at alpha"]


@pytest.mark.slow
def test_later_programs_wait_until_the_init_job_has_exited() -> None:
    rules = {"shop:loader": ProcessRule(start_sequence=1, wait_exit=True), **ranks(web=2)}
    cluster = ManagedCluster(rules)
    cluster.execute_all()
    cluster.seconds(1000)
    assert cluster.done[-1].words == "start shop:loader at alpha"
    cluster.report_states("shop:loader", LOCAL, S.EXITED)
    assert cluster.pending() == ["start shop:web at alpha"]


def test_later_programs_do_not_start_if_an_operator_stops_the_init_job() -> None:
    loader = ProcessRule(required=True, start_sequence=1, wait_exit=True)
    cluster = ManagedCluster({"shop:loader": loader, **ranks(web=2)})
    assert cluster.execute_all() == ["start shop:loader at alpha"]
    cluster.report_states("shop:loader", LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert cluster.run_for(10) == []


def test_application_state_does_not_flap_during_a_start() -> None:
    cluster = shop(db=1, web=2)
    cluster.execute_all()
    bodies = [o.body for o in cluster.outputs if isinstance(o, Publish)]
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
def test_failed_required_process_triggers_the_starting_failure_strategy(
    strategy: StartingFailureStrategy, after: list[str]
) -> None:
    rules = ranks(db=1, web=2, late=3)
    only = replace(rules["shop:web"], addresses=(LOCAL,))
    rules["shop:web"] = replace(only, starting_failure_strategy=strategy)
    cluster = ManagedCluster(rules)
    cluster.answers["shop:web"] = (S.STARTING, S.BACKOFF, S.FATAL)
    assert cluster.execute_all() == ["start shop:db at alpha", "start shop:web at alpha", *after]
    assert cluster.supvisors == "OPERATION"


def test_an_optional_process_that_fails_blocks_nothing() -> None:
    rules = {"shop:db": ProcessRule(start_sequence=1, addresses=(LOCAL,)), **ranks(web=2)}
    cluster = ManagedCluster(rules)
    cluster.answers["shop:db"] = (S.STARTING, S.BACKOFF, S.FATAL)
    assert cluster.execute_all() == ["start shop:db at alpha", "start shop:web at alpha"]
    assert cluster.application("shop").minor_failure


def test_unconfirmed_start_is_declared_fatal_with_a_reason() -> None:
    cluster = shop(db=1)
    cluster.mute.add("shop:db")
    cluster.execute_all()
    cluster.seconds(60)
    assert cluster.status("shop:db").state is S.FATAL
    assert "alpha has not confirmed its start" in cluster.why("shop:db").decided
    cluster.report_states("shop:db", LOCAL, S.STARTING)
    assert (cluster.status("shop:db").state, cluster.why("shop:db").decided) == (S.STARTING, "")


def test_a_start_lasts_as_long_as_its_supervisord_retries() -> None:
    cluster = shop(db=1)
    cluster.answers["shop:db"] = (S.STARTING,)
    cluster.execute_all()
    for _ in range(5):
        cluster.seconds(15)
        cluster.report_states("shop:db", LOCAL, S.BACKOFF, S.STARTING)
    assert cluster.supvisors == "DEPLOYMENT"
    assert cluster.status("shop:db").state is S.STARTING  # the reported state is not overridden


def test_start_moves_to_another_host_when_its_host_is_lost() -> None:
    rules = {"shop:web": ProcessRule(start_sequence=1, addresses=("beta", "gamma"))}
    cluster = ManagedCluster(rules)
    cluster.answers["shop:web"] = (S.STARTING,)
    assert cluster.execute_all() == ["start shop:web at beta"]
    cluster.answers.clear()
    cluster.lose("beta")
    assert cluster.execute_all() == ["start shop:web at gamma"]
    assert cluster.where("shop:web") == ("gamma",)


def moving() -> ManagedCluster:
    """Return a cluster with a pending start of `shop:web` on beta; gamma is allowed too."""
    cluster = ManagedCluster(
        {"shop:web": ProcessRule(start_sequence=1, addresses=("beta", "gamma"))}
    )
    assert cluster.pending() == ["start shop:web at beta"]
    return cluster


def test_start_without_a_response_is_retried_on_the_same_host() -> None:
    cluster = moving()
    cluster.drop_commands()
    assert cluster.run_for(2 * TIMEOUT_S) == ["start shop:web at beta"]
    assert cluster.where("shop:web") == ("beta",)


def test_start_is_not_repeated_if_only_its_response_was_lost() -> None:
    cluster = moving()
    cluster.execute_without_response()
    assert cluster.run_for(60) == []
    assert cluster.where("shop:web") == ("beta",)


def test_start_moves_to_another_host_when_supervisord_shuts_down() -> None:
    cluster = moving()
    cluster.deliver("beta", cluster.taps["beta"].leaving("shutdown"))
    assert cluster.run_for(2) == [
        "start shop:web at beta",
        "cancel shop:web at beta",
        "start shop:web at gamma",
    ]


def test_start_is_not_placed_on_a_host_whose_agent_is_leaving() -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule(addresses=("beta", "gamma"))})
    cluster.peers["beta"].heartbeats = False
    cluster.handle_input(
        cluster.peers["beta"].ticked(round(cluster.now * 1000), leaving="agent", grace_s=15)
    )
    cluster.ask_master("start_process", "shop:web")
    assert cluster.execute_all() == ["start shop:web at gamma"]


def test_pending_starts_count_towards_the_loading_of_a_host() -> None:
    rules = {f"shop:w{n}": ProcessRule(start_sequence=1, expected_loading=40) for n in range(5)}
    cluster = ManagedCluster(
        rules, {"shop": ApplicationRule(1, starting_strategy=StartingStrategy.CONFIG)}
    )
    places = [sent.rpartition(" ")[2] for sent in cluster.pending()]
    assert places == ["alpha", "alpha", "beta", "beta", "gamma"]


def test_unschedulable_process_is_fatal_with_a_reason_for_each_host() -> None:
    cluster = ManagedCluster({"shop:web_7": ProcessRule(start_sequence=1, addresses=("@",))})
    assert cluster.pending() == []
    assert cluster.status("shop:web_7").state is S.FATAL
    why = cluster.why("shop:web_7")
    assert why.slots[0].reason == "no_host_fits"
    assert_mentions(why.decided, "alpha", "@", "none")


def test_program_with_instances_each_starts_on_every_host_without_a_conflict() -> None:
    cluster = ManagedCluster({"shop:agent": ProcessRule(start_sequence=1, single=False)})
    assert cluster.execute_all() == [
        f"start shop:agent at {name}" for name in ("alpha", "beta", "gamma")
    ]
    assert cluster.core.view().conflicts == ()


def test_start_command_carries_its_cause() -> None:
    cluster = shop(db=1)
    cluster.execute_all()
    assert cluster.done[0].cause.text == "started automatically with shop"
    assert cluster.why("shop:db").transitions[-1].why == cluster.done[0].cause.text


def test_process_stopped_while_it_is_starting_ends_up_stopped() -> None:
    cluster = shop(db=1, web=2)
    cluster.answers["shop:db"] = (S.STARTING,)
    cluster.set_intent("stopped", "shop:db")
    cluster.execute_all()
    assert cluster.where("shop:db") == ()
    assert [sent.action for sent in cluster.done if sent.namespec == "shop:db"] == ["start", "stop"]


def test_stale_stopped_event_does_not_fail_a_pending_start() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2))
    cluster.report_states("shop:db", LOCAL, S.STOPPED)  # a late event from an earlier run
    assert cluster.supvisors == "DEPLOYMENT"
    assert cluster.status("shop:db").state is S.STOPPED
    assert cluster.execute_all() == ["start shop:db at alpha", "start shop:web at alpha"]


@pytest.mark.parametrize("fault", ["BAD_NAME", "NO_FILE", "NOT_EXECUTABLE"])
def test_rejected_start_is_tried_on_the_next_host(fault: str) -> None:
    cluster = shop(web=1)
    cluster.refuses = {f"shop:web at {name}": fault for name in (LOCAL, "beta")}
    assert cluster.execute_all() == [
        f"start shop:web at {name}" for name in (LOCAL, "beta", "gamma")
    ]
    assert cluster.where("shop:web") == ("gamma",)
    other = shop(web=1)
    other.refuses = {"shop:web": fault}
    assert len(other.execute_all()) == 3
    assert other.status("shop:web").state is S.FATAL
    why = other.why("shop:web")
    assert why.slots[0].reason == "start_failed"
    assert_mentions(why.decided, "alpha, beta, gamma", "shop:web refused")


def test_start_that_ends_in_fatal_is_tried_once_on_each_host() -> None:
    cluster = shop(web=1, late=2)
    cluster.answers = {f"shop:web at {name}": GIVEN_UP for name in (LOCAL, "beta")}
    starts = [f"start shop:web at {name}" for name in (LOCAL, "beta", "gamma")]
    assert cluster.execute_all() == [*starts, "start shop:late at alpha"]
    assert cluster.where("shop:web") == ("gamma",)
    other = shop(web=1, late=2)
    other.answers = {"shop:web": GIVEN_UP}
    assert other.execute_all() == starts
    assert other.why("shop:web").decided == "it does not start on alpha, beta, gamma"


def test_start_in_backoff_is_left_to_supervisord_until_it_is_fatal() -> None:
    cluster = shop(web=1)
    cluster.answers = {f"shop:web at {LOCAL}": (S.BACKOFF,)}
    assert cluster.execute_all() == ["start shop:web at alpha"]
    cluster.report_states("shop:web", LOCAL, S.STARTING, S.BACKOFF, S.STARTING)
    assert cluster.execute_all() == []
    cluster.report_states("shop:web", LOCAL, S.BACKOFF, S.FATAL)
    assert cluster.execute_all() == ["start shop:web at beta"]


def test_init_job_that_ran_and_failed_is_not_tried_on_another_host() -> None:
    cluster = ManagedCluster({"shop:loader": ProcessRule(start_sequence=1, wait_exit=True)})
    cluster.execute_all()
    cluster.report_states("shop:loader", LOCAL, S.EXITED, expected=False, again=True)
    cluster.report_states("shop:loader", LOCAL, *GIVEN_UP, cause=BY_AUTORESTART)
    assert cluster.execute_all() == []
    assert cluster.status("shop:loader").state is S.FATAL


def test_lost_stop_command_is_not_resent_after_the_process_exits_and_restarts() -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule(start_sequence=1, addresses=("beta",))})
    cluster.execute_all()
    cluster.ask_master("restart_process", "shop:web")
    cluster.drop_commands()
    cluster.report_states("shop:web", "beta", S.EXITED)
    assert cluster.execute_all() == ["start shop:web at beta"]
    cluster.forget()
    cluster.seconds(TIMEOUT_S)
    assert [each.call.action for each in cluster.outputs if isinstance(each, SendCall)] == []
