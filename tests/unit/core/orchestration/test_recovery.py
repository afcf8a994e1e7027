"""Tests what commands, `why`, `what-if` and the warnings say while a service recovers.

The golden cases test the decisions of the reconciler.
"""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from supvisors.core.explain.dry_run import DryRunOutcome, try_loss
from supvisors.core.protocol.messages import RequestAction
from supvisors.domain.model import (
    ApplicationRule,
    Distribution,
    ProcessRule,
    RunningFailureStrategy,
)
from supvisors.domain.model import ProcessState as S
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster
from tests.support.core.notices import warned
from tests.support.core.stage import history_codes

WEB = "shop:web"
SERVICE = ProcessRule(
    required=True,
    start_sequence=1,
    addresses=("beta", "gamma"),
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
)
CONTINUE = replace(SERVICE, running_failure_strategy=RunningFailureStrategy.CONTINUE)


def never_starting() -> ManagedCluster:
    it = ManagedCluster({WEB: SERVICE})
    it.refuses = {WEB: "NO_FILE"}
    assert it.execute_all() == [f"start {WEB} at beta", f"start {WEB} at gamma"]
    return it


def shut_down(it: ManagedCluster, host: str, *running: str) -> None:
    it.deliver(host, it.taps[host].leaving("shutdown"))
    for namespec in running:
        it.report_states(namespec, host, S.STOPPING, S.STOPPED)


def test_service_that_never_starts_has_one_lasting_warning() -> None:
    it = never_starting()
    warnings, states, starts = set(), set(), 0
    for _ in range(120):
        it.seconds(1)
        for _ in ("during an attempt", "after it"):
            warnings.add(it.core.view().warnings)
            states.add(it.supvisors)
            starts += len(it.execute_all())
    assert [[each.partition(",")[0] for each in found] for found in warnings] == [
        [f"{WEB} keeps failing"]
    ]
    assert f"({WEB} refused)" in it.core.view().warnings[0]
    assert states == {"OPERATION"}
    assert starts == 2 * len((1, 1, 2, 4, 8, 16, 30, 30))


def logged(it: ManagedCluster, *parts: str) -> list[str]:
    return [each for each in history_codes(it.outputs) if any(part in each for part in parts)]


def test_log_has_one_entry_for_all_retries_and_one_for_the_recovery() -> None:
    it = never_starting()
    it.run_for(120)
    it.refuses = {}
    it.run_for(30)
    assert logged(it, "retries", "process_fatal") == [
        "retries_began",
        "retries_ended",
    ]


def test_log_reports_repeated_crashes() -> None:
    it = ManagedCluster({WEB: SERVICE})
    for _ in range(2):
        it.execute_all()
        it.report_states(WEB, "beta", S.EXITED, expected=False)
    assert logged(it, "retries") == ["retries_began"]


def test_log_does_not_report_a_shutdown_as_a_loss() -> None:
    it = ManagedCluster({WEB: SERVICE})
    it.handle_input(it.peers["gamma"].ticked(1, leaving="supervisord"))
    it.lose("gamma")
    assert logged(it, "host_lost", "host_shut_down") == ["host_shut_down"]


def test_log_does_not_report_a_start_as_finished_if_a_failover_continues_it() -> None:
    it = ManagedCluster({WEB: SERVICE, "shop:db": replace(SERVICE, start_sequence=2)})
    it.execute_all()
    it.forget()
    shut_down(it, "beta", "shop:db", WEB)
    assert logged(it, "plan_ended") == []
    it.execute_all()
    assert logged(it, "plan_ended") != []


def test_why_gives_the_last_error_and_the_time_of_the_next_attempt() -> None:
    it = never_starting()
    it.run_for(20)
    decided = it.why(WEB).decided
    assert f"({WEB} refused)" in decided
    (wait_s,) = map(int, re.findall(r"the next attempt is due in (\d+) s", decided))
    assert it.run_for(wait_s - 1) == []
    assert it.run_for(1) != []


def test_service_starts_by_itself_when_the_fault_has_gone() -> None:
    it = never_starting()
    it.run_for(120)
    it.refuses = {}
    assert len(it.run_for(30)) == 1
    assert (it.status(WEB).state, it.core.view().warnings) == (S.RUNNING, ())


def test_waiting_start_fails_after_one_pass_and_says_that_the_cluster_keeps_trying() -> None:
    it = never_starting()
    it.run_for(20)
    request = it.ask_master("start_process", WEB)
    assert len(it.execute_all()) == 2
    response = it.response(request)
    assert response is not None
    assert response.fault
    assert "The cluster keeps trying" in response.text


def test_stop_during_a_back_off_holds() -> None:
    it = never_starting()
    it.run_for(20)
    it.ask_master("stop_process", WEB)
    it.refuses = {}
    assert it.run_for(90) == []
    assert it.core.view().warnings == ()


def test_what_if_does_not_promise_that_a_failing_service_starts() -> None:
    it = never_starting()
    it.run_for(20)
    assert try_loss(it.core.view(), it.core.snapshot, "beta") == DryRunOutcome()


def test_service_moves_when_its_end_in_a_shutdown_is_reported() -> None:
    it = ManagedCluster({WEB: SERVICE})
    it.execute_all()
    shut_down(it, "beta")
    assert it.execute_all() == []
    it.report_states(WEB, "beta", S.STOPPING, S.STOPPED)
    assert it.execute_all() == [f"start {WEB} at gamma"]
    assert "host beta was shut down" in it.why(WEB).slots[0].text


@pytest.mark.parametrize("distribution", [Distribution.ALL_INSTANCES, Distribution.SINGLE_INSTANCE])
@pytest.mark.parametrize("action", ["drain", "move"])
def test_operator_moves_a_program_off_a_host_that_is_shut_down(
    action: RequestAction, distribution: Distribution
) -> None:
    application = ApplicationRule(1, distribution=distribution)
    it = ManagedCluster({WEB: CONTINUE}, {"shop": application})
    it.execute_all()
    shut_down(it, "beta", WEB)
    it.lose("beta")
    assert it.execute_all() == []
    if action == "drain":
        request = it.ask_master(action, "beta")
    else:
        request = it.ask_master(action, WEB, address="gamma")
    assert it.run_for(2) == [f"start {WEB} at gamma"], it.response(request)
    response = it.response(request)
    assert response is not None
    assert not response.fault


def test_program_on_a_host_that_new_rules_exclude_keeps_running_with_a_warning() -> None:
    it = ManagedCluster({WEB: SERVICE})
    it.execute_all()
    it.apply_rules(
        FixedRules({WEB: replace(SERVICE, addresses=("gamma",))}, {"shop": ApplicationRule(1)})
    )
    assert it.run_for(3) == []
    (warning,) = map(str, warned(it.core.view(), subject=f"process:{WEB}"))
    assert warning.startswith(f"{WEB} runs on beta, which its rule does not allow")
    it.ask_master("restart_process", WEB)
    assert it.run_for(3) == [f"stop {WEB} at beta", f"start {WEB} at gamma"]
    assert not warned(it.core.view(), subject=f"process:{WEB}")


def moved_during_first_start(rule: ProcessRule, refused: str) -> ManagedCluster:
    """Return a cluster in which `shop` has left beta, and its database is still starting."""
    shop = ApplicationRule(1, distribution=Distribution.SINGLE_INSTANCE)
    rules = {"shop:db": SERVICE, WEB: rule, "batch:report": SERVICE}
    it = ManagedCluster(rules, {"shop": shop, "batch": ApplicationRule(2)})
    it.refuses = {refused: "NO_FILE"}
    it.answers = {"shop:db": (S.STARTING,)}
    assert "start shop:db at gamma" in it.run_for(2)
    return it


@pytest.mark.parametrize("strategy", ["RESTART_PROCESS", "RESTART_APPLICATION"])
def test_later_application_waits_for_one_that_starts_in_a_second_home(strategy: str) -> None:
    rule = replace(SERVICE, running_failure_strategy=RunningFailureStrategy[strategy])
    it = moved_during_first_start(rule, f"{WEB} at beta")
    assert not it.where("batch:report")
    it.report_states("shop:db", "gamma", S.RUNNING)
    assert it.run_for(1) == ["start batch:report at beta"]


def test_later_application_does_not_wait_for_one_that_has_failed_in_every_home() -> None:
    assert moved_during_first_start(SERVICE, WEB).where("batch:report")
