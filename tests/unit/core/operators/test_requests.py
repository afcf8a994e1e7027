"""Tests that the master executes an operator's request or rejects it with a reason."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from supvisors.core.protocol.outputs import CompleteRequest, SendCall
from supvisors.domain.model import ApplicationState
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL, of
from tests.support.messages import assert_mentions


@pytest.fixture
def cluster() -> ManagedCluster:
    """Return shop with db and web, in this order, both RUNNING on alpha."""
    made = ManagedCluster(ranks(db=1, web=2))
    made.execute_all()
    made.forget()
    return made


def answered(cluster: ManagedCluster, request: int) -> CompleteRequest:
    response = cluster.response(request)
    assert response is not None, "it still waits"
    return response


def test_an_application_stops_in_reverse_and_stays_stopped(cluster: ManagedCluster) -> None:
    request = cluster.ask_master("stop_application", "shop")
    assert cluster.application("shop").state is ApplicationState.STOPPING
    assert cluster.response(request) is None
    assert cluster.execute_all() == ["stop shop:web at alpha", "stop shop:db at alpha"]
    assert answered(cluster, request).fault == ""
    assert cluster.application("shop").state is ApplicationState.STOPPED
    assert [i.wanted for i in cluster.core.view().intents] == ["stopped", "stopped"]


def test_start_clears_the_stopped_intents(cluster: ManagedCluster) -> None:
    cluster.ask_master("stop_application", "shop")
    cluster.execute_all()
    request = cluster.ask_master("start_application", "shop")
    assert cluster.execute_all() == ["start shop:db at alpha", "start shop:web at alpha"]
    assert answered(cluster, request).fault == ""
    assert [i.wanted for i in cluster.core.view().intents] == ["started", "started"]


def test_application_restart_stops_in_reverse_order_and_starts_in_order(
    cluster: ManagedCluster,
) -> None:
    request = cluster.ask_master("restart_application", "shop")
    assert cluster.execute_all() == [
        "stop shop:web at alpha",
        "stop shop:db at alpha",
        "start shop:db at alpha",
        "start shop:web at alpha",
    ]
    assert answered(cluster, request).fault == ""


def test_request_without_wait_completes_before_it_is_executed(cluster: ManagedCluster) -> None:
    request = cluster.ask_master("restart_process", "shop:web", wait=False)
    assert answered(cluster, request).fault == ""
    assert cluster.execute_all() == ["stop shop:web at alpha", "start shop:web at alpha"]


def test_failed_start_is_reported_to_the_waiting_caller(cluster: ManagedCluster) -> None:
    cluster.answers["shop:web"] = (S.STARTING, S.BACKOFF, S.FATAL)
    request = cluster.ask_master("restart_process", "shop:web")
    cluster.execute_all()
    response = answered(cluster, request)
    assert response.fault == "ABNORMAL_TERMINATION"
    assert_mentions(response.text, "shop:web", "not start", "alpha, beta, gamma", "Hint: ")


def test_strategy_in_the_request_overrides_the_rules(cluster: ManagedCluster) -> None:
    cluster.report_states("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    cluster.core.handle(cluster.now, cluster.taps[LOCAL].heartbeat())
    rules = {n: replace(r, expected_loading=10) for n, r in ranks(db=1, web=1).items()}
    other = ManagedCluster(rules)
    other.execute_all()
    other.ask_master("stop_application", "shop")
    other.execute_all()
    other.ask_master("start_application", "shop", strategy="LESS_LOADED")
    assert other.execute_all() == ["start shop:db at alpha", "start shop:web at beta"]


REJECTIONS: list[tuple[str, str, str, str]] = [
    ("start_application", "shop", "ALREADY_STARTED", "is already running"),
    ("start_process", "shop:web", "ALREADY_STARTED", "is already running"),
    ("start_process", "shop:gone", "BAD_NAME", "no host has a process named"),
    ("rolling_restart", "shop:tool", "NOT_RUNNING", "none of shop:tool is running"),
    ("conciliate", "", "FAILED", "there is no conflict to resolve"),
]


@pytest.mark.parametrize(("action", "name", "fault", "text"), REJECTIONS)
def test_impossible_request_is_rejected_with_a_fault(
    action: str, name: str, fault: str, text: str
) -> None:
    cluster = ManagedCluster(ranks(db=1, web=2, tool=0))
    cluster.execute_all()
    names = (name,) if name else ()
    response = answered(
        cluster, cluster.ask_master(action, *names, strategy="STOP" if not name else "")
    )
    assert response.fault == fault
    assert text in response.text
    assert cluster.pending() == []


def test_overlapping_start_requests_both_succeed_and_start_each_program_once() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2))
    requests = [
        cluster.ask_master("start_application", "shop"),
        cluster.ask_master("start_process", "shop:web"),
    ]
    assert cluster.execute_all() == ["start shop:db at alpha", "start shop:web at alpha"]
    assert [answered(cluster, request).fault for request in requests] == ["", ""]


def test_stop_request_cancels_a_start_in_progress() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2))
    cluster.execute_first()  # db runs, and the start of web is pending
    stop = cluster.ask_master("stop_application", "shop")
    cluster.execute_all()
    cluster.seconds(1)
    cluster.execute_all()
    assert answered(cluster, stop).fault == ""
    assert cluster.where("shop:db") == ()
    assert cluster.where("shop:web") == ()
    cluster.seconds(60)
    assert cluster.pending() == []


def test_lost_start_command_is_not_repeated_after_a_stop() -> None:
    cluster = ManagedCluster({"shop:db": ProcessRule(start_sequence=1, addresses=("beta",))})
    cluster.drop_commands()
    cluster.ask_master("stop_application", "shop")
    cluster.forget()
    cluster.seconds(3)
    assert {each.call.action for each in of(SendCall, cluster.outputs)} == {"stop"}


def test_unschedulable_start_is_rejected_with_a_reason_for_each_host(
    cluster: ManagedCluster,
) -> None:
    cluster.report_states("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    for name in ("alpha", "beta", "gamma"):
        cluster.set_intent("drained", name)
    response = answered(cluster, cluster.ask_master("start_process", "shop:web"))
    assert response.fault == "FAILED"
    assert_mentions(response.text, "alpha is drained", "beta is drained", "gamma is drained")


def test_restart_of_a_disabled_program_is_rejected_until_it_is_enabled(
    cluster: ManagedCluster,
) -> None:
    cluster.set_intent("disabled", "shop:web")
    response = answered(cluster, cluster.ask_master("restart_process", "shop:web"))
    assert "'supvisors enable shop:web' first" in response.text
    cluster.set_intent("auto", "shop:web")
    cluster.ask_master("restart_process", "shop:web")
    assert cluster.execute_all() == ["stop shop:web at alpha", "start shop:web at alpha"]


def test_without_a_quorum_restarts_are_rejected_but_stops_work() -> None:
    cluster = ManagedCluster(ranks(db=1), quorum=3)
    cluster.execute_all()
    cluster.lose("gamma")
    assert "no master" in answered(cluster, cluster.ask_master("restart_process", "shop:db")).text
    cluster.set_intent("stopped", "shop:db")
    assert cluster.execute_all() == ["stop shop:db at alpha"]


# --- several at a time -------------------------------------------------------------------------


def rolling() -> ManagedCluster:
    rules = {f"shop:w{n}": ProcessRule(start_sequence=1, expected_loading=40) for n in range(4)}
    cluster = ManagedCluster(rules)
    cluster.execute_all()
    cluster.done.clear()
    return cluster


def test_rolling_restart_proceeds_in_batches_and_keeps_each_placement() -> None:
    cluster = rolling()
    request = cluster.ask_master("rolling_restart", "shop:w0", "shop:w1", "shop:w2", k=2)
    assert cluster.execute_all() == [
        "stop shop:w0 at alpha",
        "stop shop:w1 at alpha",
        "start shop:w0 at alpha",
        "start shop:w1 at alpha",
        "stop shop:w2 at beta",
        "start shop:w2 at beta",
    ]
    assert answered(cluster, request).fault == ""


def test_rolling_restart_is_rejected_while_a_restart_has_yet_to_stop_the_program(
    cluster: ManagedCluster,
) -> None:
    restart = cluster.ask_master("restart_application", "shop")
    rolling = answered(cluster, cluster.ask_master("rolling_restart", "shop:db"))
    assert rolling.fault == "FAILED"
    assert rolling.text.startswith("shop:db is already being restarted: an operator ")
    assert cluster.execute_all() == [
        "stop shop:web at alpha",
        "stop shop:db at alpha",
        "start shop:db at alpha",
        "start shop:web at alpha",
    ]
    assert answered(cluster, restart).fault == ""
    cluster.ask_master("rolling_restart", "shop:db")
    assert cluster.execute_all() == ["stop shop:db at alpha", "start shop:db at alpha"]


def test_a_rolling_restart_ends_at_the_first_failure() -> None:
    cluster = rolling()
    cluster.answers["shop:w0"] = (S.STARTING, S.BACKOFF, S.FATAL)
    request = cluster.ask_master("rolling_restart", "shop:w0", "shop:w1", "shop:w2")
    assert cluster.execute_all() == ["stop shop:w0 at alpha", "start shop:w0 at alpha"]
    assert answered(cluster, request).fault == "ABNORMAL_TERMINATION"


def test_rolling_restart_fails_if_a_later_one_takes_over_and_skips_its_program() -> None:
    cluster = rolling()
    first = cluster.ask_master("rolling_restart", "shop:w0", "shop:w2")
    cluster.answers["shop:w1"] = (S.STARTING, S.BACKOFF, S.FATAL)
    cluster.ask_master("rolling_restart", "shop:w1", "shop:w2")
    assert "stop shop:w2 at beta" not in cluster.execute_all()
    assert "shop:w2" in answered(cluster, first).text


def test_failed_stop_in_a_rolling_restart_leaves_no_other_program_down() -> None:
    cluster = rolling()
    cluster.refuses["shop:w0"] = "FAILED"
    request = cluster.ask_master("rolling_restart", "shop:w0", "shop:w1", "shop:w2", k=2)
    assert cluster.execute_all() == [
        "stop shop:w0 at alpha",
        "stop shop:w1 at alpha",
        "start shop:w1 at alpha",
        "stop shop:w2 at beta",
        "start shop:w2 at beta",
    ]
    assert set(cluster.run_for(25)) == {"stop shop:w0 at alpha"}
    assert answered(cluster, request).fault == "ABNORMAL_TERMINATION"


@pytest.mark.parametrize("action", ["rolling_restart", "restart_process"])
def test_restart_continues_if_only_the_response_to_the_stop_was_lost(
    action: str,
) -> None:
    cluster = rolling()
    request = cluster.ask_master(action, "shop:w2")
    cluster.execute_without_response()
    assert cluster.execute_all() == ["start shop:w2 at beta"]
    assert answered(cluster, request).fault == ""


def test_lost_stop_command_is_retried_without_waiting_for_stopwaitsecs() -> None:
    cluster = ManagedCluster(
        {"shop:db": ProcessRule(start_sequence=1, addresses=("beta",))}, waits=True
    )
    known = cluster.peers["beta"].tap.known
    info = known["shop", "db"]
    known["shop", "db"] = replace(info, timing=replace(info.timing, stopwaitsecs=600))
    cluster.meet()
    cluster.run_for(3)
    request = cluster.ask_master("restart_application", "shop")
    for _ in range(11):
        cluster.drop_commands()
        cluster.seconds(1)
    assert cluster.run_for(7)[-2:] == ["stop shop:db at beta", "start shop:db at beta"]
    assert answered(cluster, request).fault == ""


def test_restart_resends_a_lost_stop_command() -> None:
    cluster = rolling()
    request = cluster.ask_master("rolling_restart", "shop:w2")
    cluster.drop_commands()
    assert cluster.run_for(7) == ["stop shop:w2 at beta", "start shop:w2 at beta"]
    assert answered(cluster, request).fault == ""


@pytest.mark.parametrize(
    "words",
    [
        ("rolling_restart", "shop:db", "office:mail"),
        ("restart_process", "shop:db", "office:mail"),
        ("drain", "alpha"),
    ],
)
def test_stopping_one_application_during_a_restart_or_drain_leaves_the_others_running(
    words: tuple[Any, ...],
) -> None:
    cluster = ManagedCluster(
        {name: ProcessRule(start_sequence=1) for name in ("office:mail", "shop:db")}
    )
    cluster.execute_all()
    restart = cluster.ask_master(*words, k=2 if words[0] == "rolling_restart" else 0)
    stop = cluster.ask_master("stop_application", "shop")
    cluster.run_for(10)
    assert cluster.where("shop:db") == ()
    assert cluster.where("office:mail") != ()
    assert answered(cluster, stop).fault == ""
    overridden = "shop:db: it was stopped (an operator stopped shop)"
    assert answered(cluster, restart).text == ("" if words[0] == "drain" else overridden)


def test_drain_moves_programs_one_at_a_time() -> None:
    cluster = rolling()
    request = cluster.ask_master("drain", "alpha")
    assert cluster.execute_all() == [
        "stop shop:w0 at alpha",
        "start shop:w0 at gamma",
        "stop shop:w1 at alpha",
        "start shop:w1 at gamma",
    ]
    assert answered(cluster, request).fault == ""
    cluster.set_intent("auto", "alpha")
    assert cluster.why("shop:w0").places[0] == ("alpha", "")


def test_drain_reports_programs_that_cannot_run_elsewhere(cluster: ManagedCluster) -> None:
    for name in ("beta", "gamma"):
        cluster.set_intent("drained", name)
    request = cluster.ask_master("drain", "alpha")
    assert cluster.execute_all() == []
    assert "shop:web: it keeps running on alpha" in answered(cluster, request).text
    assert cluster.where("shop:web") == ("alpha",)


# --- requests that are already satisfied -------------------------------------------------------


def loaded() -> ManagedCluster:
    """Return shop with a completed init job, and db and web RUNNING."""
    rules = ranks(load=1, db=2, web=3)
    rules["shop:load"] = replace(rules["shop:load"], wait_exit=True)
    cluster = ManagedCluster(rules)
    cluster.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    cluster.execute_all()
    return cluster


def test_start_of_a_running_application_does_not_rerun_its_init_job() -> None:
    cluster = loaded()
    response = answered(cluster, cluster.ask_master("start_application", "shop"))
    assert (response.fault, response.text) == ("ALREADY_STARTED", "shop is already running")
    assert cluster.pending() == []


def test_start_of_a_partly_running_application_starts_only_the_missing_programs() -> None:
    cluster = loaded()
    cluster.report_states("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    cluster.ask_master("start_application", "shop")
    assert cluster.execute_all() == ["start shop:web at alpha"]


def test_start_reruns_an_init_job_that_failed_or_whose_application_was_stopped() -> None:
    cluster = loaded()
    cluster.report_states("shop:load", LOCAL, S.STARTING, S.RUNNING)
    cluster.report_states("shop:load", LOCAL, S.EXITED, expected=False)
    cluster.ask_master("start_application", "shop")
    assert cluster.execute_all() == ["start shop:load at alpha"]
    cluster.ask_master("stop_application", "shop")
    cluster.execute_all()
    cluster.ask_master("start_application", "shop")
    assert cluster.execute_all()[0] == "start shop:load at alpha"


def test_stop_records_an_intent_for_programs_that_are_already_down() -> None:
    cluster = ManagedCluster(ranks(tool=0, web=1))
    cluster.answers["shop:web"] = (S.STARTING, S.BACKOFF, S.FATAL)
    cluster.execute_all()
    response = answered(cluster, cluster.ask_master("stop_application", "shop"))
    assert response.fault == ""
    assert [i.wanted for i in cluster.core.view().intents] == ["stopped", "stopped"]


def test_stop_of_a_lost_program_prevents_its_repair() -> None:
    rule = ProcessRule(
        start_sequence=1,
        addresses=("beta",),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    )
    cluster = ManagedCluster({"shop:web": rule})
    assert cluster.execute_all() == ["start shop:web at beta"]
    cluster.lose("beta")
    assert answered(cluster, cluster.ask_master("stop_process", "shop:web")).fault == ""
    assert cluster.why("shop:web").wanted is not None
    cluster.peers["beta"].heartbeats = True
    cluster.seconds(10)
    assert cluster.pending() == []


# --- many copies -------------------------------------------------------------------------------


def copies(managed: bool) -> ManagedCluster:
    """Return `tool:tool`, RUNNING on all three hosts."""
    rules = {"tool:tool": ProcessRule(start_sequence=1, single=False)} if managed else {}
    cluster = ManagedCluster(rules, plain=() if managed else ("tool:tool",))
    cluster.execute_all()
    if not managed:
        for name in HOSTS:
            cluster.report_states("tool:tool", name, S.STARTING, S.RUNNING)
    assert cluster.where("tool:tool") == HOSTS
    return cluster


HOSTS = (LOCAL, "beta", "gamma")


@pytest.mark.parametrize("managed", [True, False])
def test_a_restart_starts_each_copy_again(managed: bool) -> None:
    cluster = copies(managed)
    request = cluster.ask_master("restart_process", "tool:tool")
    stops, starts = (
        [f"{action} tool:tool at {name}" for name in HOSTS] for action in ("stop", "start")
    )
    assert cluster.execute_all() == [*stops, *starts]
    assert answered(cluster, request).fault == ""


@pytest.mark.parametrize("managed", [True, False])
def test_batch_size_of_a_rolling_restart_counts_each_copy_of_a_program(managed: bool) -> None:
    cluster = copies(managed)
    request = cluster.ask_master("rolling_restart", "tool:tool", k=2)
    assert cluster.execute_all() == [
        "stop tool:tool at alpha",
        "stop tool:tool at beta",
        "start tool:tool at alpha",
        "start tool:tool at beta",
        "stop tool:tool at gamma",
        "start tool:tool at gamma",
    ]
    assert answered(cluster, request).fault == ""


def test_rolling_restart_leaves_no_copy_down_when_one_copy_fails_to_stop() -> None:
    cluster = copies(True)
    cluster.refuses["tool:tool at alpha"] = "FAILED"
    cluster.ask_master("rolling_restart", "tool:tool", k=2)
    assert cluster.execute_all()[2] == "start tool:tool at beta"
    assert cluster.where("tool:tool") == HOSTS


def test_application_restart_includes_running_on_demand_programs() -> None:
    cluster = ManagedCluster(
        {**ranks(web=1), "shop:tool": ProcessRule(), "shop:spare": ProcessRule()}
    )
    cluster.execute_all()
    cluster.ask_master("start_process", "shop:tool")
    cluster.execute_all()
    cluster.ask_master("restart_application", "shop")
    assert cluster.execute_all() == [
        "stop shop:web at alpha",
        "stop shop:tool at alpha",
        "start shop:web at alpha",
        "start shop:tool at alpha",
    ]


def test_drain_also_moves_a_program_whose_start_is_still_pending() -> None:
    cluster = ManagedCluster(ranks(web=1))
    assert cluster.pending() == ["start shop:web at alpha"]
    request = cluster.ask_master("drain", "alpha")
    cluster.run_for(2)
    assert (answered(cluster, request).fault, cluster.where("shop:web")) == ("", ("beta",))


@pytest.mark.parametrize(
    ("action", "name"),
    [
        ("restart_process", "shop:db"),
        ("rolling_restart", "shop:db"),
        ("restart_application", "shop"),
    ],
)
def test_restart_fails_if_a_later_stop_overrides_it(
    cluster: ManagedCluster, action: str, name: str
) -> None:
    """Regression test: the master received a stop 20 ms after the restart had begun."""
    request = cluster.ask_master(action, name)
    cluster.set_intent("stopped", "shop:db")
    cluster.run_for(2)
    assert cluster.where("shop:db") == ()
    assert "shop:db: it was stopped (an operator stopped shop" in str(cluster.response(request))


def test_start_on_a_forbidden_host_does_not_suggest_a_move_there() -> None:
    cluster = ManagedCluster({"shop:db": ProcessRule(start_sequence=1, addresses=("beta",))})
    cluster.execute_all()
    response = answered(cluster, cluster.ask_master("start_process", "shop:db", address="gamma"))
    assert "cannot run on gamma" in response.text
