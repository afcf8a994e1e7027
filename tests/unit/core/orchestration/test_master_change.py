"""A new master continues from the table. Every host here has a real core."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.protocol.outputs import CompleteRequest
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from tests.support.core.executing import ExecutingCluster

LOAD = "shop:load"
WEB = "shop:web"
RULES = {
    LOAD: ProcessRule(required=True, start_sequence=1, wait_exit=True, addresses=("gamma",)),
    WEB: ProcessRule(required=True, start_sequence=2, addresses=("gamma", "beta")),
}


def loading(rules: dict[str, ProcessRule] = RULES) -> ExecutingCluster:
    """Return a cluster whose master alpha has started the init job."""
    cluster = ExecutingCluster("alpha", "beta", "gamma", rules=rules)
    cluster.seconds(2)
    assert cluster.view("beta").master == "alpha"
    assert [each.split()[1] for each in cluster.commands()] == [LOAD]
    return cluster


def running() -> ExecutingCluster:
    cluster = loading()
    cluster.report_states(LOAD, "gamma", S.EXITED)
    assert cluster.commands() == [f"start {WEB} at gamma"]
    return cluster


def lose_master(cluster: ExecutingCluster) -> None:
    cluster.nodes["alpha"].is_up = False
    cluster.seconds(20)
    assert cluster.view("gamma").master == "beta"


@pytest.mark.slow
def test_a_running_init_job_is_waited_for() -> None:
    cluster = loading()
    lose_master(cluster)
    assert cluster.commands() == []
    cluster.report_states(LOAD, "gamma", S.EXITED)
    assert cluster.commands() == [f"start {WEB} at gamma"]


@pytest.mark.parametrize("is_success", [True, False])
def test_new_master_uses_the_result_of_an_init_job_that_ended_without_a_master(
    is_success: bool,
) -> None:
    cluster = loading()
    cluster.nodes["alpha"].is_up = False
    cluster.report_states(LOAD, "gamma", S.EXITED, expected=is_success)
    lose_master(cluster)
    assert cluster.commands() == [f"start {WEB} at gamma"] * is_success


def test_an_init_job_that_was_lost_with_the_master_runs_again_first() -> None:
    cluster = loading({**RULES, LOAD: replace(RULES[LOAD], addresses=("alpha", "beta"))})
    lose_master(cluster)
    assert cluster.commands() == [f"start {LOAD} at beta"]


@pytest.mark.slow
def test_completed_init_job_is_not_rerun_after_a_host_reboot_and_a_master_change() -> None:
    cluster = loading({**RULES, WEB: replace(RULES[WEB], addresses=("beta",))})
    cluster.report_states(LOAD, "gamma", S.EXITED)
    assert cluster.commands() == [f"start {WEB} at beta"]
    cluster.nodes["gamma"].tap.reboot("b2")
    cluster.start("gamma")
    cluster.seconds(5)
    lose_master(cluster)
    assert cluster.commands() == []


@pytest.mark.slow
def test_a_restart_continues_and_its_operator_gets_the_result() -> None:
    cluster = running()
    cluster.request("gamma", "restart_application", "shop")
    assert cluster.commands() == [f"stop {WEB} at gamma", f"start {LOAD} at gamma"]
    lose_master(cluster)
    assert (cluster.commands(), cluster.responses("gamma")) == ([], [])
    cluster.report_states(LOAD, "gamma", S.EXITED)
    assert cluster.commands() == [f"start {WEB} at gamma"]
    assert cluster.responses("gamma") == [CompleteRequest(1)]


@pytest.mark.parametrize("how", ["stop_application", "stop_process", "supervisorctl", "crash"])
def test_stopped_or_crashed_program_stays_down_after_a_master_change(how: str) -> None:
    cluster = running()
    if how == "supervisorctl":
        cluster.report_states(WEB, "gamma", S.STOPPING, S.STOPPED)
    elif how == "crash":
        cluster.report_states(WEB, "gamma", S.EXITED, expected=False)
    elif how == "stop_process":
        cluster.request("beta", "stop_process", WEB)
    else:
        cluster.request("beta", "stop_application", "shop")
    cluster.commands()
    lose_master(cluster)
    assert (cluster.commands(), cluster.where(WEB)) == ([], [])


@pytest.mark.slow
def test_stop_issued_without_a_master_still_applies_under_the_next_master() -> None:
    cluster = running()
    cluster.nodes["alpha"].is_up = False
    cluster.request("beta", "stop_process", WEB)
    assert cluster.commands() == [f"stop {WEB} at gamma"]
    lose_master(cluster)
    assert cluster.commands() == []
    (response,) = cluster.responses("beta")
    assert "the master has not confirmed it" in response.text


@pytest.mark.slow
def test_the_restart_limit_outlives_the_master() -> None:
    strategy = RunningFailureStrategy.RESTART_PROCESS
    rule = replace(RULES[WEB], running_failure_strategy=strategy, restart_limit=2)
    cluster = loading({**RULES, WEB: rule})
    cluster.report_states(LOAD, "gamma", S.EXITED)
    for _ in range(3):
        cluster.report_states(WEB, "gamma", S.EXITED, expected=False)
        cluster.seconds(9)
    assert cluster.commands() == [f"start {WEB} at gamma"] * 3
    lose_master(cluster)
    assert cluster.commands() == []
