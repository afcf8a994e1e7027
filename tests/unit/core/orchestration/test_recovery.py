"""Tests what commands, `why`, `what-if` and the warnings say while a service recovers.

The golden cases test the decisions of the reconciler.
"""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from supvisors.core.explain.dry_run import DryRunOutcome, try_loss
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import (
    ApplicationRule,
    Distribution,
    ProcessRule,
    RunningFailureStrategy,
)
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster
from tests.support.core.notices import warned
from tests.support.core.stage import history_codes
from tests.support.messages import assert_mentions

WEB = "shop:web"
SERVICE = ProcessRule(
    required=True,
    start_sequence=1,
    addresses=("beta", "gamma"),
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
)
CONTINUE = replace(SERVICE, running_failure_strategy=RunningFailureStrategy.CONTINUE)


def never_starting() -> ManagedCluster:
    cluster = ManagedCluster({WEB: SERVICE})
    cluster.refuses = {WEB: "NO_FILE"}
    assert cluster.execute_all() == [f"start {WEB} at beta", f"start {WEB} at gamma"]
    return cluster


def shut_down(cluster: ManagedCluster, host: str, *running: str) -> None:
    cluster.deliver(host, cluster.taps[host].leaving("shutdown"))
    for namespec in running:
        cluster.report_states(namespec, host, S.STOPPING, S.STOPPED)


@pytest.mark.slow
def test_service_that_never_starts_has_one_lasting_warning() -> None:
    cluster = never_starting()
    warnings, states, starts = set(), set(), 0
    for _ in range(120):
        cluster.seconds(1)
        for _ in ("during an attempt", "after it"):
            warnings.add(cluster.core.view().warnings)
            states.add(cluster.supvisors)
            starts += len(cluster.execute_all())
    assert [[each.partition(",")[0] for each in found] for found in warnings] == [
        [f"{WEB} keeps failing"]
    ]
    assert f"({WEB} refused)" in cluster.core.view().warnings[0]
    assert states == {"OPERATION"}
    assert starts == 2 * len((1, 1, 2, 4, 8, 16, 30, 30))


def logged(cluster: ManagedCluster, *parts: str) -> list[str]:
    return [each for each in history_codes(cluster.outputs) if any(part in each for part in parts)]


def test_log_has_one_entry_for_all_retries_and_one_for_the_recovery() -> None:
    cluster = never_starting()
    cluster.run_for(120)
    cluster.refuses = {}
    cluster.run_for(30)
    assert logged(cluster, "retries", "process_fatal") == [
        "retries_began",
        "retries_ended",
    ]


def test_log_reports_repeated_crashes() -> None:
    cluster = ManagedCluster({WEB: SERVICE})
    for _ in range(2):
        cluster.execute_all()
        cluster.report_states(WEB, "beta", S.EXITED, expected=False)
    assert logged(cluster, "retries") == ["retries_began"]


def test_log_does_not_report_a_shutdown_as_a_loss() -> None:
    cluster = ManagedCluster({WEB: SERVICE})
    cluster.handle_input(cluster.peers["gamma"].ticked(1, leaving="supervisord"))
    cluster.lose("gamma")
    assert logged(cluster, "host_lost", "host_shut_down") == ["host_shut_down"]


def test_log_does_not_report_a_start_as_finished_if_a_failover_continues_it() -> None:
    cluster = ManagedCluster({WEB: SERVICE, "shop:db": replace(SERVICE, start_sequence=2)})
    cluster.execute_all()
    cluster.forget()
    shut_down(cluster, "beta", "shop:db", WEB)
    assert logged(cluster, "plan_ended") == []
    cluster.execute_all()
    assert logged(cluster, "plan_ended") != []


def test_why_gives_the_last_error_and_the_time_of_the_next_attempt() -> None:
    cluster = never_starting()
    cluster.run_for(20)
    decided = cluster.why(WEB).decided
    assert f"({WEB} refused)" in decided
    (wait_s,) = map(int, re.findall(r"the next attempt is due in (\d+) s", decided))
    assert cluster.run_for(wait_s - 1) == []
    assert cluster.run_for(1) != []


def test_service_starts_by_itself_when_the_fault_has_gone() -> None:
    cluster = never_starting()
    cluster.run_for(120)
    cluster.refuses = {}
    assert len(cluster.run_for(30)) == 1
    assert (cluster.status(WEB).state, cluster.core.view().warnings) == (S.RUNNING, ())


def test_waiting_start_fails_after_one_pass_and_says_that_the_cluster_keeps_trying() -> None:
    cluster = never_starting()
    cluster.run_for(20)
    request = cluster.ask_master("start_process", WEB)
    assert len(cluster.execute_all()) == 2
    response = cluster.response(request)
    assert response is not None
    assert response.fault
    assert "attempt is" in response.text


def test_stop_during_a_back_off_holds() -> None:
    cluster = never_starting()
    cluster.run_for(20)
    cluster.ask_master("stop_process", WEB)
    cluster.refuses = {}
    assert cluster.run_for(90) == []
    assert cluster.core.view().warnings == ()


def test_what_if_does_not_promise_that_a_failing_service_starts() -> None:
    cluster = never_starting()
    cluster.run_for(20)
    assert try_loss(cluster.core.view(), cluster.core.snapshot, "beta") == DryRunOutcome()


def test_service_moves_when_its_end_in_a_shutdown_is_reported() -> None:
    cluster = ManagedCluster({WEB: SERVICE})
    cluster.execute_all()
    shut_down(cluster, "beta")
    assert cluster.execute_all() == []
    cluster.report_states(WEB, "beta", S.STOPPING, S.STOPPED)
    assert cluster.execute_all() == [f"start {WEB} at gamma"]
    assert "host beta was shut down" in cluster.why(WEB).slots[0].text


@pytest.mark.parametrize("distribution", [Distribution.ALL_INSTANCES, Distribution.SINGLE_INSTANCE])
@pytest.mark.parametrize("action", ["drain", "move"])
def test_operator_moves_a_program_off_a_host_that_is_shut_down(
    action: str, distribution: Distribution
) -> None:
    application = ApplicationRule(1, distribution=distribution)
    cluster = ManagedCluster({WEB: CONTINUE}, {"shop": application})
    cluster.execute_all()
    shut_down(cluster, "beta", WEB)
    cluster.lose("beta")
    assert cluster.execute_all() == []
    if action == "drain":
        request = cluster.ask_master(action, "beta")
    else:
        request = cluster.ask_master(action, WEB, address="gamma")
    assert cluster.run_for(2) == [f"start {WEB} at gamma"], cluster.response(request)
    response = cluster.response(request)
    assert response is not None
    assert not response.fault


def test_program_on_a_host_that_new_rules_exclude_keeps_running_with_a_warning() -> None:
    cluster = ManagedCluster({WEB: SERVICE})
    cluster.execute_all()
    cluster.apply_rules(
        FixedRules({WEB: replace(SERVICE, addresses=("gamma",))}, {"shop": ApplicationRule(1)})
    )
    assert cluster.run_for(3) == []
    (warning,) = warned(cluster.core.view(), subject=f"process:{WEB}")
    assert warning.code == "process_misplaced"
    assert_mentions(warning.title, WEB, "beta")
    cluster.ask_master("restart_process", WEB)
    assert cluster.run_for(3) == [f"stop {WEB} at beta", f"start {WEB} at gamma"]
    assert not warned(cluster.core.view(), subject=f"process:{WEB}")


def moved_during_first_start(rule: ProcessRule, refused: str) -> ManagedCluster:
    """Return a cluster in which `shop` has left beta, and its database is still starting."""
    shop = ApplicationRule(1, distribution=Distribution.SINGLE_INSTANCE)
    rules = {"shop:db": SERVICE, WEB: rule, "batch:report": SERVICE}
    cluster = ManagedCluster(rules, {"shop": shop, "batch": ApplicationRule(2)})
    cluster.refuses = {refused: "NO_FILE"}
    cluster.answers = {"shop:db": (S.STARTING,)}
    assert "start shop:db at gamma" in cluster.run_for(2)
    return cluster


@pytest.mark.parametrize("strategy", ["RESTART_PROCESS", "RESTART_APPLICATION"])
def test_later_application_waits_for_one_that_starts_in_a_second_home(strategy: str) -> None:
    rule = replace(SERVICE, running_failure_strategy=RunningFailureStrategy[strategy])
    cluster = moved_during_first_start(rule, f"{WEB} at beta")
    assert not cluster.where("batch:report")
    cluster.report_states("shop:db", "gamma", S.RUNNING)
    assert cluster.run_for(1) == ["start batch:report at beta"]


def test_later_application_does_not_wait_for_one_that_has_failed_in_every_home() -> None:
    assert moved_during_first_start(SERVICE, WEB).where("batch:report")
