"""A program that is retried forever causes a bounded number of hook messages."""

from __future__ import annotations

import pytest

from supvisors.domain.model import ApplicationState, ApplicationStatus, HealthState, HealthStatus
from tests.support.web.hooks import CRASH, Receiver

DAY_S = 86_400
RESTART = ("STOPPING", "STOPPED", "STARTING", "RUNNING")


@pytest.mark.parametrize("pause_s", [30, 300, 600])
def test_a_day_of_crashes_sends_few_messages_that_account_for_every_change(pause_s: int) -> None:
    receiver = Receiver()
    receiver.crash(DAY_S // pause_s, pause_s)
    assert len(receiver.sent) <= 22
    assert sum("keeps failing" in each.text for each in receiver.sent) == 1
    receiver.change("web", ["STARTING", "RUNNING"])
    receiver.wait(900)
    assert receiver.sent[-1].subject.state == "RUNNING"
    assert sum(each.count for each in receiver.sent) == 3 * (DAY_S // pause_s) + 2
    assert receiver.backlog.repeats == {}


def test_a_recovery_after_quick_retries_is_reported_within_a_minute() -> None:
    receiver = Receiver()
    receiver.crash(20)
    receiver.change("web", ["STARTING", "RUNNING"])
    receiver.wait(60)
    assert receiver.sent[-1].text.startswith("shop:web is RUNNING [")


def test_a_hook_for_running_alone_gets_every_start_of_a_failing_program_at_once() -> None:
    receiver = Receiver(state="RUNNING")
    receiver.crash(20, pause_s=0)
    assert len(receiver.sent) == 20


def test_a_first_major_failure_is_reported_while_an_optional_program_keeps_failing() -> None:
    receiver = Receiver(on="application")
    for _ in range(20):
        receiver.crash(1)
        receiver.report(ApplicationStatus("shop", ApplicationState.RUNNING, False, True))
    receiver.report(ApplicationStatus("shop", ApplicationState.RUNNING, True, True))
    assert receiver.sent[-1].data["body"]["major_failure"]


def test_a_process_filter_needs_no_group_name() -> None:
    receiver = Receiver(process="db")
    receiver.change("web", ["RUNNING"])
    receiver.change("db", ["RUNNING"])
    assert [each.subject.process for each in receiver.sent] == ["shop:db"]


def test_a_stop_of_a_failing_program_is_reported_at_once() -> None:
    receiver = Receiver()
    receiver.crash(20)
    receiver.change("web", ["STOPPED"])
    assert receiver.sent[-1].subject.state == "STOPPED"
    assert sum(each.count for each in receiver.sent) == 61


def test_a_hook_for_failures_gets_a_summary_and_no_stale_failure_after_a_recovery() -> None:
    receiver = Receiver(state="EXITED")
    receiver.crash(20)
    receiver.change("web", ["STARTING", "RUNNING"])
    receiver.wait(60)
    assert receiver.sent[-1].subject[:2] == ("summary", "RUNNING")
    assert sum(each.count for each in receiver.sent) == 20


def test_restarts_jobs_and_occasional_crashes_are_all_reported() -> None:
    receiver = Receiver()
    for _ in range(20):
        receiver.change("db", RESTART)
        receiver.change("init", CRASH, expected=True)
    receiver.crash(20, pause_s=1000)
    assert len(receiver.sent) == 20 * (4 + 3 + 3)


def test_restarts_of_the_whole_application_are_suppressed_but_another_crash_is_not() -> None:
    receiver = Receiver(process="shop:db")
    for _ in range(DAY_S // 300):
        receiver.change("db", RESTART)
        receiver.crash(1, pause_s=300)
    assert len(receiver.sent) <= 30
    receiver.change("db", CRASH)
    receiver.change("db", CRASH)
    assert [each.subject.state for each in receiver.sent[-4:]] == ["EXITED", *CRASH]


@pytest.mark.parametrize("health", [HealthState.UNHEALTHY, HealthState.READY])
def test_health_restarts_and_expected_exits_of_a_checked_program_count_as_failures(
    health: HealthState,
) -> None:
    receiver = Receiver(on="process, health")
    for _ in range(100):
        receiver.change("web", RESTART if health is HealthState.UNHEALTHY else CRASH, expected=True)
        receiver.report(HealthStatus("shop", "web", "alpha", health))
        receiver.wait(30)
    assert len(receiver.sent) <= 35


def test_a_restarted_server_reports_the_state_that_was_suppressed() -> None:
    receiver = Receiver()
    receiver.crash(20)
    receiver.change("web", ["STARTING", "RUNNING"])
    receiver.restart_server()
    receiver.wait(10)
    assert receiver.sent[-1].subject.state == "RUNNING"
    assert sum(each.count for each in receiver.sent) == 62
