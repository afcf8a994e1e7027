"""Tests that disabled programs are never started, and so never stopped for a restart."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy, StartingFailureStrategy
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.notices import warned
from tests.support.core.stage import LOCAL
from tests.support.messages import assert_mentions

F = RunningFailureStrategy


def shop(*disabled: str, **changes: object) -> ManagedCluster:
    """Return shop with db and web RUNNING on alpha, and then disable the given programs."""
    rules = {name: replace(rule, **changes) for name, rule in ranks(db=1, web=2).items()}  # type: ignore[arg-type]
    cluster = ManagedCluster(rules)
    cluster.execute_all()
    if disabled:
        cluster.set_intent("disabled", *disabled)
    return cluster


def fault_and_text(cluster: ManagedCluster, request: int) -> tuple[str, str]:
    response = cluster.response(request)
    assert response is not None, "it still waits"
    return response.fault, response.text


@pytest.mark.parametrize(
    ("action", "name", "commands"),
    [
        ("restart_application", "shop", ["stop shop:web at alpha", "start shop:web at alpha"]),
        ("drain", LOCAL, ["stop shop:web at alpha", "start shop:web at beta"]),
    ],
)
def test_restart_or_drain_leaves_a_disabled_program_running_and_reports_it(
    action: str, name: str, commands: list[str]
) -> None:
    cluster = shop("shop:db")
    request = cluster.ask_master(action, name)
    assert cluster.execute_all() == commands
    fault, text = fault_and_text(cluster, request)
    assert fault == "ABNORMAL_TERMINATION"
    assert_mentions(text, "shop:db", "running on alpha", "'supvisors enable shop:db'")
    assert cluster.where("shop:db") == (LOCAL,)


@pytest.mark.parametrize("action", ["restart_process", "rolling_restart"])
def test_restart_of_several_programs_skips_and_reports_the_disabled_one(
    action: str,
) -> None:
    cluster = shop("shop:db")
    request = cluster.ask_master(action, "shop:db", "shop:web")
    assert cluster.execute_all() == ["stop shop:web at alpha", "start shop:web at alpha"]
    fault, text = fault_and_text(cluster, request)
    assert fault == "ABNORMAL_TERMINATION"
    assert_mentions(text, "shop:db", "running on alpha", "disabled")


def test_drain_leaves_a_disabled_replica_running() -> None:
    cluster = ManagedCluster({"shop:each": ProcessRule(start_sequence=1, single=False)})
    cluster.execute_all()
    cluster.set_intent("disabled", "shop:each")
    request = cluster.ask_master("drain", LOCAL)
    assert cluster.execute_all() == []
    assert fault_and_text(cluster, request) == ("", "")
    assert LOCAL in cluster.where("shop:each")


def test_application_restart_after_a_crash_skips_the_disabled_program() -> None:
    cluster = shop("shop:db", running_failure_strategy=F.RESTART_APPLICATION)
    cluster.report_states("shop:web", LOCAL, S.EXITED, expected=False)
    assert cluster.execute_all() == ["start shop:web at alpha"]
    assert cluster.where("shop:db") == (LOCAL,)


def test_application_start_skips_a_disabled_optional_program() -> None:
    cluster = shop(required=False)
    cluster.ask_master("stop_application", "shop")
    cluster.execute_all()
    cluster.set_intent("disabled", "shop:db")
    request = cluster.ask_master("start_application", "shop")
    assert cluster.execute_all() == ["start shop:web at alpha"]
    assert fault_and_text(cluster, request) == ("", "")


@pytest.mark.parametrize(
    ("strategy", "commands"),
    [
        (StartingFailureStrategy.ABORT, []),
        (StartingFailureStrategy.STOP, []),
        (StartingFailureStrategy.CONTINUE, ["start shop:web at alpha"]),
    ],
)
def test_disabled_required_program_triggers_the_starting_failure_strategy(
    strategy: StartingFailureStrategy, commands: list[str]
) -> None:
    cluster = shop(starting_failure_strategy=strategy)
    cluster.ask_master("stop_application", "shop")
    cluster.execute_all()
    cluster.set_intent("disabled", "shop:db")
    request = cluster.ask_master("start_application", "shop")
    assert cluster.execute_all() == commands
    fault, text = fault_and_text(cluster, request)
    assert fault == "ABNORMAL_TERMINATION"
    assert_mentions(text, "disabled", "'supvisors enable shop:db'")


def test_earlier_run_of_a_disabled_init_job_does_not_satisfy_a_new_start() -> None:
    rules = ranks(load=1, web=2)
    cluster = ManagedCluster(rules | {"shop:load": replace(rules["shop:load"], wait_exit=True)})
    cluster.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    cluster.execute_all()
    cluster.ask_master("stop_application", "shop")
    cluster.execute_all()
    cluster.set_intent("disabled", "shop:load")
    cluster.seconds(5)
    request = cluster.ask_master("start_application", "shop")
    assert "shop:load is disabled" in fault_and_text(cluster, request)[1]
    cluster.seconds(3)
    cluster.set_intent("auto", "shop:load")
    cluster.seconds(3)
    assert cluster.execute_all() == ["start shop:load at alpha", "start shop:web at alpha"]


def test_automatic_start_pauses_at_a_disabled_program_until_it_is_enabled() -> None:
    cluster = ManagedCluster(ranks(base=1, db=2, web=3), waits=True)
    cluster.set_intent("disabled", "shop:db")
    cluster.meet()
    assert cluster.execute_all() == ["start shop:base at alpha"]
    cluster.seconds(30)
    assert cluster.pending() == []
    assert cluster.supvisors == "OPERATION"
    found = [str(each) for each in warned(cluster.core.view(), subject="process:shop:web")]
    assert len(found) == 1
    assert_mentions(found[0], "shop:web", "STOPPED", "shop:db", "disabled")
    why = cluster.core.why("shop:web")
    assert why is not None
    assert why.decided.startswith("it waits for shop:db, which is disabled")
    cluster.set_intent("auto", "shop:db")
    cluster.seconds(2)
    assert cluster.execute_all() == ["start shop:db at alpha", "start shop:web at alpha"]


def test_crashed_program_starts_when_it_is_enabled() -> None:
    cluster = shop("shop:web")
    cluster.report_states("shop:web", LOCAL, S.EXITED, expected=False)
    assert cluster.run_for(5) == []
    cluster.set_intent("auto", "shop:web")
    assert cluster.run_for(5) == ["start shop:web at alpha"]
    cluster.report_states("shop:web", LOCAL, S.EXITED, expected=False)
    assert cluster.run_for(5) == []  # CONTINUE


def test_stopped_program_stays_stopped_when_it_is_enabled() -> None:
    cluster = shop("shop:web")
    cluster.set_intent("stopped", "shop:web")
    cluster.execute_all()
    cluster.set_intent("auto", "shop:web")
    assert cluster.run_for(5) == []


def test_enable_does_not_start_a_completed_job_or_an_on_demand_program() -> None:
    rules = ranks(load=1, web=2, tool=0)
    rules["shop:load"] = replace(rules["shop:load"], wait_exit=True)
    cluster = ManagedCluster(rules)
    cluster.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    cluster.execute_all()
    cluster.ask_master("start_process", "shop:tool")
    cluster.execute_all()
    cluster.set_intent("stopped", "shop:tool")
    cluster.execute_all()
    cluster.set_intent("disabled", "shop:load", "shop:tool")
    cluster.set_intent("auto", "shop:load", "shop:tool")
    assert cluster.run_for(5) == []


def test_fully_disabled_application_is_not_started_and_causes_no_warning() -> None:
    cluster = ManagedCluster(ranks(db=1), waits=True)
    cluster.set_intent("disabled", "shop:db")
    cluster.meet()
    cluster.seconds(5)
    assert (cluster.execute_all(), cluster.core.view().warnings) == ([], ())
    assert cluster.core.view().plans == ()
    assert cluster.supvisors == "OPERATION"


def test_restart_stops_nothing_if_a_disabled_required_program_is_down() -> None:
    cluster = shop()
    cluster.report_states("shop:db", LOCAL, S.STOPPING, S.STOPPED)
    cluster.set_intent("disabled", "shop:db")
    request = cluster.ask_master("restart_application", "shop")
    assert cluster.execute_all() == []
    fault, text = fault_and_text(cluster, request)
    assert fault == "FAILED"
    assert_mentions(text, "'supvisors enable shop:db'", "nothing", "stopped")
    assert cluster.where("shop:web") == (LOCAL,)


@pytest.mark.parametrize("strategy", ["RESTART", "RUNNING_FAILURE"])
def test_conciliation_keeps_one_copy_of_a_disabled_program(strategy: str) -> None:
    cluster = shop(running_failure_strategy=F.RESTART_PROCESS)
    cluster.report_states("shop:web", "beta", S.STARTING, S.RUNNING)
    cluster.set_intent("disabled", "shop:web")
    cluster.ask_master("conciliate", strategy=strategy)
    assert cluster.execute_all() == ["stop shop:web at beta"]
    cluster.seconds(5)
    assert cluster.where("shop:web") == (LOCAL,)
