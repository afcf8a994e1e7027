"""Tests that disabled programs are never started, and so never stopped for a restart."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.protocol.messages import RequestAction
from supvisors.domain.model import ProcessRule, RunningFailureStrategy, StartingFailureStrategy
from supvisors.domain.model import ProcessState as S
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.notices import warned
from tests.support.core.stage import LOCAL

F = RunningFailureStrategy


def shop(*disabled: str, **changes: object) -> ManagedCluster:
    """Return shop with db and web RUNNING on alpha, and then disable the given programs."""
    rules = {name: replace(rule, **changes) for name, rule in ranks(db=1, web=2).items()}  # type: ignore[arg-type]
    it = ManagedCluster(rules)
    it.execute_all()
    if disabled:
        it.set_intent("disabled", *disabled)
    return it


def fault_and_text(it: ManagedCluster, request: int) -> tuple[str, str]:
    response = it.response(request)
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
    action: RequestAction, name: str, commands: list[str]
) -> None:
    it = shop("shop:db")
    request = it.ask_master(action, name)
    assert it.execute_all() == commands
    fault, text = fault_and_text(it, request)
    assert fault == "ABNORMAL_TERMINATION"
    assert (
        "shop:db was left running on alpha because it is disabled and could not be started again. "
        "Hint: "
        "run 'supvisors enable shop:db' first" in text
    )
    assert it.where("shop:db") == (LOCAL,)


@pytest.mark.parametrize("action", ["restart_process", "rolling_restart"])
def test_restart_of_several_programs_skips_and_reports_the_disabled_one(
    action: RequestAction,
) -> None:
    it = shop("shop:db")
    request = it.ask_master(action, "shop:db", "shop:web")
    assert it.execute_all() == ["stop shop:web at alpha", "start shop:web at alpha"]
    fault, text = fault_and_text(it, request)
    assert fault == "ABNORMAL_TERMINATION"
    assert text.startswith("shop:db was left running on alpha because it is disabled")


def test_drain_leaves_a_disabled_replica_running() -> None:
    it = ManagedCluster({"shop:each": ProcessRule(start_sequence=1, single=False)})
    it.execute_all()
    it.set_intent("disabled", "shop:each")
    request = it.ask_master("drain", LOCAL)
    assert it.execute_all() == []
    assert "shop:each was left running on alpha" in fault_and_text(it, request)[1]


def test_application_restart_after_a_crash_skips_the_disabled_program() -> None:
    it = shop("shop:db", running_failure_strategy=F.RESTART_APPLICATION)
    it.report_states("shop:web", LOCAL, S.EXITED, expected=False)
    assert it.execute_all() == ["start shop:web at alpha"]
    assert it.where("shop:db") == (LOCAL,)


def test_application_start_skips_a_disabled_optional_program() -> None:
    it = shop(required=False)
    it.ask_master("stop_application", "shop")
    it.execute_all()
    it.set_intent("disabled", "shop:db")
    request = it.ask_master("start_application", "shop")
    assert it.execute_all() == ["start shop:web at alpha"]
    assert fault_and_text(it, request) == ("", "")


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
    it = shop(starting_failure_strategy=strategy)
    it.ask_master("stop_application", "shop")
    it.execute_all()
    it.set_intent("disabled", "shop:db")
    request = it.ask_master("start_application", "shop")
    assert it.execute_all() == commands
    fault, text = fault_and_text(it, request)
    assert fault == "ABNORMAL_TERMINATION"
    assert ("shop:db is disabled. Hint: run 'supvisors enable shop:db' first") in text


def test_earlier_run_of_a_disabled_init_job_does_not_satisfy_a_new_start() -> None:
    rules = ranks(load=1, web=2)
    it = ManagedCluster(rules | {"shop:load": replace(rules["shop:load"], wait_exit=True)})
    it.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    it.execute_all()
    it.ask_master("stop_application", "shop")
    it.execute_all()
    it.set_intent("disabled", "shop:load")
    it.seconds(5)
    request = it.ask_master("start_application", "shop")
    assert "shop:load is disabled" in fault_and_text(it, request)[1]
    it.seconds(3)
    it.set_intent("auto", "shop:load")
    it.seconds(3)
    assert it.execute_all() == ["start shop:load at alpha", "start shop:web at alpha"]


def test_automatic_start_pauses_at_a_disabled_program_until_it_is_enabled() -> None:
    it = ManagedCluster(ranks(base=1, db=2, web=3), waits=True)
    it.set_intent("disabled", "shop:db")
    it.meet()
    assert it.execute_all() == ["start shop:base at alpha"]
    it.seconds(30)
    assert it.pending() == []
    assert it.supvisors == "OPERATION"
    found = [str(each) for each in warned(it.core.view(), subject="process:shop:web")]
    assert len(found) == 1
    assert found[0].startswith("shop:web is STOPPED: it waits for shop:db, which is disabled")
    why = it.core.why("shop:web")
    assert why is not None
    assert why.decided.startswith("it waits for shop:db, which is disabled")
    it.set_intent("auto", "shop:db")
    it.seconds(2)
    assert it.execute_all() == ["start shop:db at alpha", "start shop:web at alpha"]


def test_crashed_program_starts_when_it_is_enabled() -> None:
    it = shop("shop:web")
    it.report_states("shop:web", LOCAL, S.EXITED, expected=False)
    assert it.run_for(5) == []
    it.set_intent("auto", "shop:web")
    assert it.run_for(5) == ["start shop:web at alpha"]
    it.report_states("shop:web", LOCAL, S.EXITED, expected=False)
    assert it.run_for(5) == []  # CONTINUE


def test_stopped_program_stays_stopped_when_it_is_enabled() -> None:
    it = shop("shop:web")
    it.set_intent("stopped", "shop:web")
    it.execute_all()
    it.set_intent("auto", "shop:web")
    assert it.run_for(5) == []


def test_enable_does_not_start_a_completed_job_or_an_on_demand_program() -> None:
    rules = ranks(load=1, web=2, tool=0)
    rules["shop:load"] = replace(rules["shop:load"], wait_exit=True)
    it = ManagedCluster(rules)
    it.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    it.execute_all()
    it.ask_master("start_process", "shop:tool")
    it.execute_all()
    it.set_intent("stopped", "shop:tool")
    it.execute_all()
    it.set_intent("disabled", "shop:load", "shop:tool")
    it.set_intent("auto", "shop:load", "shop:tool")
    assert it.run_for(5) == []


def test_fully_disabled_application_is_not_started_and_causes_no_warning() -> None:
    it = ManagedCluster(ranks(db=1), waits=True)
    it.set_intent("disabled", "shop:db")
    it.meet()
    it.seconds(5)
    assert (it.execute_all(), it.core.view().warnings) == ([], ())
    assert it.core.view().plans == ()
    assert it.supvisors == "OPERATION"


def test_restart_stops_nothing_if_a_disabled_required_program_is_down() -> None:
    it = shop()
    it.report_states("shop:db", LOCAL, S.STOPPING, S.STOPPED)
    it.set_intent("disabled", "shop:db")
    request = it.ask_master("restart_application", "shop")
    assert it.execute_all() == []
    assert fault_and_text(it, request) == (
        "FAILED",
        "shop:db is disabled. Hint: run 'supvisors enable shop:db' first; nothing of shop was "
        "stopped",
    )
    assert it.where("shop:web") == (LOCAL,)


@pytest.mark.parametrize("strategy", ["RESTART", "RUNNING_FAILURE"])
def test_conciliation_keeps_one_copy_of_a_disabled_program(strategy: str) -> None:
    it = shop(running_failure_strategy=F.RESTART_PROCESS)
    it.report_states("shop:web", "beta", S.STARTING, S.RUNNING)
    it.set_intent("disabled", "shop:web")
    it.ask_master("conciliate", strategy=strategy)
    assert it.execute_all() == ["stop shop:web at beta"]
    it.seconds(5)
    assert it.where("shop:web") == (LOCAL,)
