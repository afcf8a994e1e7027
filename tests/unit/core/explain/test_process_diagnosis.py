"""Tests the warnings about processes that have failed, are missing or run more than once."""

from __future__ import annotations

import pytest

from supvisors.core import Policy
from supvisors.domain.model import ProcessState as S
from supvisors.domain.notice import format_duration
from supvisors.domain.rules import (
    ApplicationRule,
    ConciliationStrategy,
    ProcessRule,
    RunningFailureStrategy,
)
from supvisors.domain.runs import BY_COMMAND
from tests.support.core.diagnosis import WEB, shop, warnings
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.notices import assert_only_warning, assert_warns
from tests.support.core.stage import LOCAL

DB = "shop:db"


def test_warns_about_a_crashed_program_until_it_runs_again() -> None:
    cluster = shop()
    cluster.report_states(WEB, LOCAL, S.EXITED, expected=False)
    assert_only_warning(
        cluster.core.view(),
        "process_down",
        "EXITED for 0 s",
        "on alpha",
        "not restarted",
        "CONTINUE (the default)",
        "'supvisors start shop:web'",
    )
    cluster.ask_master("start_process", WEB)
    cluster.execute_all()
    assert warnings(cluster) == []


def test_warns_about_an_unmanaged_program_that_is_fatal() -> None:
    cluster = shop()
    cluster.report_states("tool:tool", LOCAL, S.STARTING, S.BACKOFF, S.FATAL)
    assert_only_warning(
        cluster.core.view(), "process_down", "tool:tool", "FATAL for 0 s", "gave up", "on alpha"
    )


def test_no_warning_when_an_unmanaged_program_exits() -> None:
    cluster = shop()
    cluster.report_states("tool:tool", LOCAL, S.STARTING, S.RUNNING, S.EXITED, expected=False)
    assert warnings(cluster) == []


def test_warning_names_the_host_on_which_a_copy_is_fatal() -> None:
    cluster = shop()
    cluster.report_states("tool:tool", LOCAL, S.STARTING, S.RUNNING)
    cluster.report_states("tool:tool", "beta", S.STARTING, S.BACKOFF, S.FATAL)
    assert_only_warning(
        cluster.core.view(), "copy_failed", "tool:tool", "FATAL on beta", " 0 s", "gave up"
    )


def test_no_warning_for_a_program_that_is_fatal_on_one_host_but_runs_on_another() -> None:
    cluster = shop()
    cluster.report_states(WEB, "beta", S.STARTING, S.BACKOFF, S.FATAL)
    assert warnings(cluster) == []


def test_warns_about_a_program_that_was_lost_with_its_host() -> None:
    cluster = shop(addresses=("beta",))
    cluster.lose("beta")
    (warning,) = warnings(cluster, WEB)
    assert "shop:web is FATAL" in warning
    assert_warns(
        cluster.core.view(),
        "process_down",
        "beta was lost",
        "not moved",
        "CONTINUE (the default)",
        "beta back",
    )


def test_warns_when_no_host_can_run_a_process() -> None:
    cluster = ManagedCluster(ranks(web=1), {"shop": ApplicationRule(0)}, only={WEB: ("beta",)})
    cluster.set_intent("drained", "beta")
    cluster.ask_master("start_application", "shop")
    cluster.execute_all()
    cluster.seconds(5)
    (warning,) = warnings(cluster, WEB)
    assert "no host can run it" in warning
    assert "beta is drained" in warning


def test_warns_about_a_stopped_required_program_only_while_its_application_runs() -> None:
    cluster = shop()
    cluster.set_intent("stopped", WEB)
    cluster.report_states(WEB, LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert_only_warning(
        cluster.core.view(), "process_down", "operator on alpha", "'supvisors start shop:web'"
    )
    cluster.set_intent("disabled", WEB)
    assert "'supvisors enable shop:web'" in warnings(cluster)[0]
    cluster.set_intent("stopped", DB)
    cluster.report_states(DB, LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert warnings(cluster) == [], "all of it is stopped on purpose"


def test_warns_when_a_program_runs_although_it_is_recorded_as_stopped() -> None:
    cluster = shop(required=False)
    cluster.set_intent("stopped", WEB)
    cluster.seconds(1)
    assert_only_warning(cluster.core.view(), "still_running", "operator", "shop:web on alpha.")
    cluster.execute_all()
    assert warnings(cluster) == []


def test_no_warning_when_an_operator_stops_an_optional_program() -> None:
    cluster = shop(required=False)
    cluster.report_states(WEB, LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert cluster.application("shop").minor_failure
    assert warnings(cluster) == []


def test_warning_names_the_failure_strategy_that_stopped_a_program() -> None:
    cluster = shop(running_failure_strategy=RunningFailureStrategy.STOP_APPLICATION)
    cluster.report_states(WEB, LOCAL, S.EXITED, expected=False)
    cluster.execute_all()
    assert [each.split(":")[1].split()[0] for each in warnings(cluster)] == ["web", "db"]
    assert "STOP_APPLICATION" in warnings(cluster, DB)[0]


def test_no_warning_for_a_program_that_was_never_requested() -> None:
    cluster = ManagedCluster(ranks(web=1), {"shop": ApplicationRule(0)}, plain=("tool:tool",))
    assert warnings(cluster) == []


def test_no_warning_while_a_start_is_in_progress() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2))
    assert cluster.pending() == ["start shop:db at alpha"]
    assert warnings(cluster) == []


def test_no_warning_for_a_completed_init_job() -> None:
    cluster = ManagedCluster({WEB: ProcessRule(required=True, start_sequence=1, wait_exit=True)})
    cluster.answers[WEB] = (S.STARTING, S.RUNNING, S.EXITED)
    cluster.execute_all()
    assert warnings(cluster) == []


def test_warns_about_duplicate_copies_and_names_the_oldest() -> None:
    rules = ranks(web=1)
    cluster = ManagedCluster(rules, policy=Policy(conciliation=ConciliationStrategy.USER))
    cluster.execute_all()
    cluster.report_states(WEB, "beta", S.STARTING, S.RUNNING)
    assert_only_warning(
        cluster.core.view(),
        "conflict",
        "alpha and beta",
        " 0 s",
        "--keep HOST shop:web'",
        "oldest",
        "alpha",
        "'supvisors status --conflicts'",
    )
    cluster.report_states(WEB, "beta", S.STOPPING, S.STOPPED)
    assert warnings(cluster) == []


def test_warns_about_a_missing_replica_unless_its_host_is_drained() -> None:
    cluster = ManagedCluster({WEB: ProcessRule(required=True, start_sequence=1, single=False)})
    cluster.execute_all()
    assert warnings(cluster) == []
    cluster.report_states(WEB, "beta", S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert_only_warning(
        cluster.core.view(),
        "copy_missing",
        "stopped on beta",
        BY_COMMAND.text,
        "'supvisors start shop:web --host beta'",
    )
    cluster.set_intent("drained", "beta")
    assert warnings(cluster) == []


@pytest.mark.parametrize(
    ("seconds", "words"),
    [(-1, "0 s"), (119, "119 s"), (120, "2 min"), (7200, "2 h"), (172_800, "2 days")],
)
def test_format_duration_chooses_a_suitable_unit(seconds: float, words: str) -> None:
    assert format_duration(seconds) == words


def test_warns_when_a_program_is_removed_from_its_only_allowed_host() -> None:
    cluster = shop(addresses=("beta",), required=False)
    cluster.update("beta", ["db"])
    cluster.run_for(5)  # the update could still add it again
    (warning,) = warnings(cluster, WEB)
    assert "is FATAL" in warning
    assert "beta does not have the program" in warning


def test_warning_names_the_lost_host_and_not_the_replicas_that_were_stopped() -> None:
    cluster = ManagedCluster({WEB: ProcessRule(start_sequence=1, single=False)})
    cluster.execute_all()
    for host in (LOCAL, "beta"):
        cluster.ask_master("stop_process", WEB, address=host)
        cluster.execute_all()
    cluster.lose("gamma")
    (warning,) = warnings(cluster, WEB)
    assert "its host gamma was lost" in warning
