"""Commands that wait for a start finish at READY, and fail at LATE."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.protocol.inputs import DirectCommand
from supvisors.core.reconciler.status import START_TIMEOUT_S
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import (
    Check,
    CheckKind,
    ProcessRule,
    RunningFailureStrategy,
    StartingFailureStrategy,
)
from supvisors.domain.runs import CheckOutcome
from tests.support.core.commands import command_for, preview
from tests.support.core.readiness import REASON, checked, started
from tests.support.messages import assert_mentions

CHECK = Check(CheckKind.TCP, "127.0.0.1:5432")
DB = ProcessRule(required=True, start_sequence=1, readiness=CHECK)
WEB = ProcessRule(start_sequence=2)


def test_why_and_plans_name_the_check_that_a_start_sequence_waits_for() -> None:
    cluster = started(db=DB, web=WEB)
    checked(cluster, "shop:db", "alpha", CheckOutcome.PENDING)
    assert cluster.commands() == ["start shop:db at alpha"]
    why = cluster.nodes["beta"].core.why("shop:db")
    assert why is not None
    for text in (why.slots[0].text, cluster.view("beta").plans[0].why):
        assert REASON in text
        assert text.count("tcp 127.0.0.1:5432") == 1
    checked(cluster, "shop:db", "alpha", CheckOutcome.PASSED)
    assert cluster.commands() == ["start shop:web at alpha"]


@pytest.mark.parametrize("action", ["stop_process", "restart_process", "rolling_restart"])
def test_rolling_restart_stays_ended_after_a_command_for_the_late_program(
    action: str,
) -> None:
    cluster = started(db=DB, web=WEB)
    checked(cluster, "shop:db", "alpha", CheckOutcome.PASSED)
    cluster.request("beta", "rolling_restart", "shop:db", "shop:web")
    cluster.seconds(2)
    checked(cluster, "shop:db", "alpha", CheckOutcome.LATE)
    (response,) = cluster.responses("beta")
    assert "shop:web: it was not restarted" in response.text
    cluster.commands()
    cluster.request("beta", action, "shop:db")
    cluster.seconds(2)
    if action != "stop_process":
        checked(cluster, "shop:db", "alpha", CheckOutcome.PASSED)
    commands = cluster.commands()
    assert commands
    assert not any("shop:web" in command for command in commands)


def test_program_that_a_failed_rolling_restart_has_skipped_satisfies_a_later_start() -> None:
    cluster = started(db=DB, web=replace(WEB, requires=("shop:db",)))
    for _ in range(2):  # the operator tries again
        checked(cluster, "shop:db", "alpha", CheckOutcome.PASSED)
        cluster.request("beta", "rolling_restart", "shop:db", "shop:web")
        cluster.seconds(2)
        cluster.request("beta", "restart_sequence")
        cluster.seconds(2)
        checked(cluster, "shop:db", "alpha", CheckOutcome.LATE)

        _, (shop,) = cluster.nodes["alpha"].core.snapshot()
        (web,) = (slot for slot in shop.slots if slot.namespec == "shop:web")
        assert web.run is not None
        assert web.run.skipped_for == "shop:db"
        assert web.run.generation == web.desired.start.timestamp


def test_drain_moves_a_program_that_a_failed_rolling_restart_has_skipped() -> None:
    cluster = started(db=replace(DB, required=False, addresses=("gamma",)), web=WEB)
    checked(cluster, "shop:db", "gamma", CheckOutcome.PASSED)
    cluster.request("beta", "rolling_restart", "shop:db", "shop:web")
    cluster.seconds(2)
    checked(cluster, "shop:db", "gamma", CheckOutcome.LATE)
    cluster.commands()
    cluster.request("beta", "drain", "alpha")
    cluster.seconds(2)
    assert cluster.commands() == ["stop shop:web at alpha", "start shop:web at beta"]


def test_why_reports_a_failed_liveness_check_of_a_program_that_has_started() -> None:
    cluster = started(db=ProcessRule(start_sequence=1, liveness=CHECK))
    checked(cluster, "shop:db", "alpha", CheckOutcome.FAILED)
    why = cluster.nodes["beta"].core.why("shop:db")
    assert why is not None
    assert f"is now UNHEALTHY ({REASON})" in why.slots[0].text
    assert "left running" in why.slots[0].hint


@pytest.mark.parametrize("outcome", [CheckOutcome.PASSED, CheckOutcome.LATE])
@pytest.mark.parametrize("action", ["start_process", "restart_process", None])
def test_start_waits_for_the_result_of_the_check(action: str | None, outcome: CheckOutcome) -> None:
    cluster = started(db=replace(DB, start_sequence=0, addresses=("beta", "gamma")))
    if action is None:
        cluster.handle_input("beta", DirectCommand(1, ("shop:db",)))
    else:
        cluster.request("beta", action, "shop:db")
    cluster.seconds(3)
    assert cluster.responses("beta") == []
    checked(cluster, "shop:db", "beta", outcome)
    (response,) = cluster.responses("beta")
    if outcome is CheckOutcome.PASSED:
        assert response.fault == ""
    else:
        assert response.fault == "ABNORMAL_TERMINATION"
        assert "shop:db" in response.text
        assert_mentions(response.text, "readiness", "tcp 127.0.0.1:5432", "within 60 s")
        assert response.text.count("tcp 127.0.0.1:5432") == 1
    assert cluster.commands() == ["start shop:db at beta"]


def test_new_master_does_not_resume_a_rolling_restart_that_ended_at_a_late_replica() -> None:
    cluster = started(web=replace(DB, single=False, addresses=("beta", "gamma")))
    for host in ("beta", "gamma"):
        checked(cluster, "shop:web", host, CheckOutcome.PASSED)
    cluster.commands()
    cluster.request("gamma", "rolling_restart", "shop:web")
    cluster.seconds(2)
    checked(cluster, "shop:web", "beta", CheckOutcome.LATE)
    assert [each.fault for each in cluster.responses("gamma")] == ["ABNORMAL_TERMINATION"]
    cluster.nodes["alpha"].is_up = False
    checked(cluster, "shop:web", "beta", CheckOutcome.PASSED)
    cluster.seconds(15)
    assert cluster.view("gamma").master in ("beta", "gamma")
    assert cluster.commands() == ["stop shop:web at beta", "start shop:web at beta"]


def test_master_does_not_interfere_with_a_liveness_restart() -> None:
    cluster = started(db=replace(DB, liveness=CHECK), web=WEB)
    checked(cluster, "shop:db", "alpha", CheckOutcome.PASSED)
    cluster.commands()
    checked(cluster, "shop:db", "alpha", CheckOutcome.FAILED)
    runs = cluster.nodes["alpha"].tap.runs
    run = runs.run("shop:db")
    assert run is not None
    assert runs.health.restart_unhealthy("shop:db", run.execution_id)
    for state in (S.STOPPING, S.STOPPED, S.STARTING, S.RUNNING):
        cluster.report_states("shop:db", "alpha", state)
        cluster.seconds(2)
        view = cluster.view("beta")
        assert (view.plans, view.intents) == ((), ())
    assert cluster.commands() == []
    assert cluster.where("shop:db") == ["alpha"]
    checked(cluster, "shop:db", "alpha", CheckOutcome.PASSED)
    why = cluster.nodes["beta"].core.why("shop:db")
    assert why is not None
    assert_mentions(why.slots[0].text, "health checks", "once on alpha")


def test_dry_run_assumes_that_a_pending_check_passes() -> None:
    cluster = started(db=DB, web=replace(WEB, start_sequence=0))
    core = cluster.nodes["alpha"].core
    outcome = preview(core, command_for("start_process", ("shop:web",)))
    assert [(each.action, each.namespec) for each in outcome.commands] == [("start", "shop:web")]
    assert outcome.problems == ()


@pytest.mark.slow
@pytest.mark.parametrize("is_crashing", [True, False])
def test_missing_replica_is_a_failure_if_the_other_replica_never_becomes_ready(
    is_crashing: bool,
) -> None:
    cluster = started(web=replace(DB, single=False, addresses=("beta", "gamma")))
    cluster.report_states("shop:web", "beta", S.EXITED, expected=False)
    if is_crashing:  # so its host never finds it LATE
        cluster.report_states("shop:web", "gamma", S.EXITED, expected=False, again=True)
        cluster.report_states("shop:web", "gamma", S.STARTING, S.RUNNING)
    else:
        checked(cluster, "shop:web", "gamma", CheckOutcome.LATE)
    cluster.seconds(int(START_TIMEOUT_S + CHECK.within_s) + 5)
    (application,) = cluster.view("alpha").applications
    assert application.major_failure


def test_warning_blames_the_start_strategy_if_a_service_crashes_before_it_is_ready() -> None:
    service = replace(
        DB,
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
        starting_failure_strategy=StartingFailureStrategy.STOP,
        addresses=("alpha",),
    )
    cluster = started(db=service)
    for _attempt in range(2):
        cluster.report_states("shop:db", "alpha", S.EXITED, expected=False)
        cluster.seconds(3)
    (warning,) = (each for each in cluster.view("alpha").warnings if each.startswith("shop:db"))
    assert "not restarted because it never became ready" in warning
