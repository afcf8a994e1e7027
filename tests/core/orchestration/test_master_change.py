"""A new master continues from the table. Every host here has a real core."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.outputs import CompleteRequest
from supvisors.model import ProcessRule, RunningFailureStrategy
from supvisors.model import ProcessState as S
from tests.core.obeying import Obeying

LOAD = "shop:load"
WEB = "shop:web"
RULES = {
    LOAD: ProcessRule(required=True, start_sequence=1, wait_exit=True, addresses=("gamma",)),
    WEB: ProcessRule(required=True, start_sequence=2, addresses=("gamma", "beta")),
}


def loading(rules: dict[str, ProcessRule] = RULES) -> Obeying:
    """Return a cluster whose master alpha has started the init job."""
    site = Obeying("alpha", "beta", "gamma", rules=rules)
    site.seconds(2)
    assert site.view("beta").master == "alpha"
    assert [each.split()[1] for each in site.commands()] == [LOAD]
    return site


def running() -> Obeying:
    site = loading()
    site.tell(LOAD, "gamma", S.EXITED)
    assert site.commands() == [f"start {WEB} at gamma"]
    return site


def lose_master(site: Obeying) -> None:
    site.nodes["alpha"].is_up = False
    site.seconds(20)
    assert site.view("gamma").master == "beta"


def test_a_running_init_job_is_waited_for() -> None:
    site = loading()
    lose_master(site)
    assert site.commands() == []
    site.tell(LOAD, "gamma", S.EXITED)
    assert site.commands() == [f"start {WEB} at gamma"]


@pytest.mark.parametrize("is_success", [True, False])
def test_an_init_job_that_ended_without_a_master_counts(is_success: bool) -> None:
    site = loading()
    site.nodes["alpha"].is_up = False
    site.tell(LOAD, "gamma", S.EXITED, expected=is_success)
    lose_master(site)
    assert site.commands() == [f"start {WEB} at gamma"] * is_success


def test_an_init_job_that_was_lost_with_the_master_runs_again_first() -> None:
    site = loading({**RULES, LOAD: replace(RULES[LOAD], addresses=("alpha", "beta"))})
    lose_master(site)
    assert site.commands() == [f"start {LOAD} at beta"]


def test_a_completed_init_job_counts_although_its_host_has_forgotten_it() -> None:
    site = loading({**RULES, WEB: replace(RULES[WEB], addresses=("beta",))})
    site.tell(LOAD, "gamma", S.EXITED)
    assert site.commands() == [f"start {WEB} at beta"]
    site.nodes["gamma"].tap.reboot("b2")
    site.start("gamma")
    site.seconds(5)
    lose_master(site)
    assert site.commands() == []


def test_a_restart_continues_and_its_operator_gets_the_result() -> None:
    site = running()
    site.request("gamma", "restart_application", "shop")
    assert site.commands() == [f"stop {WEB} at gamma", f"start {LOAD} at gamma"]
    lose_master(site)
    assert (site.commands(), site.responses("gamma")) == ([], [])
    site.tell(LOAD, "gamma", S.EXITED)
    assert site.commands() == [f"start {WEB} at gamma"]
    assert site.responses("gamma") == [CompleteRequest(1)]


@pytest.mark.parametrize("how", ["stop_application", "stop_process", "supervisorctl", "crash"])
def test_what_is_down_stays_down(how: str) -> None:
    site = running()
    if how == "supervisorctl":
        site.tell(WEB, "gamma", S.STOPPING, S.STOPPED)
    elif how == "crash":
        site.tell(WEB, "gamma", S.EXITED, expected=False)
    elif how == "stop_process":
        site.request("beta", "stop_process", WEB)
    else:
        site.request("beta", "stop_application", "shop")
    site.commands()
    lose_master(site)
    assert (site.commands(), site.where(WEB)) == ([], [])


def test_a_stop_without_a_master_holds() -> None:
    site = running()
    site.nodes["alpha"].is_up = False
    site.request("beta", "stop_process", WEB)
    assert site.commands() == [f"stop {WEB} at gamma"]
    lose_master(site)
    assert site.commands() == []
    (response,) = site.responses("beta")
    assert "the master has not confirmed it" in response.text


def test_the_restart_limit_outlives_the_master() -> None:
    strategy = RunningFailureStrategy.RESTART_PROCESS
    site = loading({**RULES, WEB: replace(RULES[WEB], running_failure_strategy=strategy)})
    site.tell(LOAD, "gamma", S.EXITED)
    for _ in range(6):
        site.tell(WEB, "gamma", S.EXITED, expected=False)
        site.seconds(9)
    assert site.commands() == [f"start {WEB} at gamma"] * 6
    lose_master(site)
    assert site.commands() == []
