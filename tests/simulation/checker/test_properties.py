"""Each check rejects a wrong history, and accepts the similar history that is right."""

from __future__ import annotations

from typing import Final

import pytest

from supvisors.domain.rules import (
    ApplicationRule,
    ConciliationStrategy,
    Distribution,
    StartingFailureStrategy,
)
from tests.support.checker.builder import HOSTS, Builder, rule, with_rule
from tests.support.checker.check import check
from tests.support.checker.history import (
    NEVER,
    Action,
    Ending,
    FaultKind,
    Interval,
    Origin,
    Result,
    RulesChange,
)

DB: Final = "shop:db"
WEB: Final = "shop:web"
JOB: Final = "shop:migrate"
STOPPED: Final = Ending.STOPPED_BY_AGENT
DOWN: Final = "availability/down"
INIT_JOB: Final = rule(1, "CONTINUE", required=True, wait_exit=True)


def shop() -> Builder:
    """Return a history with an init job and a server, in which the job has completed."""
    history = Builder({JOB: INIT_JOB, DB: rule(2)})
    history.run(JOB, "alpha", 1, 5, Ending.COMPLETED)
    return history


# --- cause ------------------------------------------------------------------------------------


def test_program_with_start_sequence_0_may_start_only_on_request() -> None:
    history = Builder({DB: rule(0)})
    history.run(DB, "alpha", 50)
    assert history.violations() == {"cause/start"}
    history.command(Action.START, 49.9, DB)
    assert history.violations() == set()


@pytest.mark.parametrize(
    ("strategy", "violations"), [("RESTART_PROCESS", set()), ("CONTINUE", {"cause/start"})]
)
def test_start_after_a_crash_is_allowed_only_with_a_restart_strategy(
    strategy: str, violations: set[str]
) -> None:
    history = Builder({DB: rule(1, strategy)})
    history.run(DB, "alpha", 1, 50, Ending.CRASHED)
    history.run(DB, "beta", 51)
    assert history.violations() == violations


@pytest.mark.parametrize(("host", "start_s", "violations"), [("alpha", 201, 0), ("beta", 110, 1)])
def test_program_with_strategy_continue_must_wait_for_its_lost_host(
    host: str, start_s: float, violations: int
) -> None:
    history = Builder({DB: rule(1, "CONTINUE")})
    history.run(DB, "alpha", 1, 100, Ending.POWER_LOST)
    history.take_down("alpha", 100, 200)
    history.run(DB, host, start_s)
    assert len(history.violations()) == violations


def crash_loop(pauses_s: list[float], restart_limit: int | None = None) -> Builder:
    """Return a history in which a service crashes a few times, with a pause after each crash."""
    history = Builder({DB: rule(restart_limit=restart_limit)})
    start_s = 1.0
    for pause_s in pauses_s:
        history.run(DB, "alpha", start_s, start_s + 5, Ending.CRASHED)
        start_s += 5 + pause_s
    history.run(DB, "alpha", start_s)
    return history


@pytest.mark.parametrize(("last_s", "violations"), [(30, set()), (16, {"cause/back-off"})])
def test_retry_must_wait_for_the_back_off(last_s: float, violations: set[str]) -> None:
    assert crash_loop([0.1, 1, 2, 4, 8, 16, 30, last_s]).violations() == violations


@pytest.mark.parametrize(("is_new", "violations"), [(True, set()), (False, {"cause/back-off"})])
def test_only_a_host_that_the_earlier_passes_have_missed_needs_no_back_off(
    is_new: bool, violations: set[str]
) -> None:
    history = Builder({DB: rule()})
    history.break_down(DB, end_s=102)
    earlier = ("alpha", "beta") if is_new else HOSTS
    for pass_s in (1, 10, 20, 30, 50):
        for index, host in enumerate(earlier):
            history.run(DB, host, pass_s + index, pass_s + index + 0.9, Ending.START_FAILED)

    history.run(DB, "alpha", 100, 100.9, Ending.START_FAILED)
    history.run(DB, "gamma", 101, 101.9, Ending.START_FAILED)
    history.run(DB, "alpha", 102)
    assert history.violations() == violations


def moved_during_back_off() -> Builder:
    """Return a history in which a shop moves to beta a second after a crash of its database."""
    colocated = ApplicationRule(1, distribution=Distribution.SINGLE_INSTANCE)
    history = with_rule(Builder({DB: rule(), WEB: rule()}), colocated)
    for start_s in (1, 10, 20, 35):
        history.run(DB, "alpha", start_s, start_s + 5, Ending.CRASHED)
    history.run(DB, "beta", 41)
    history.run(WEB, "beta", 41)
    return history


@pytest.mark.parametrize(("is_unhealthy", "is_early"), [(True, False), (False, True)])
def test_retry_needs_no_back_off_if_its_application_moves_for_an_unhealthy_program(
    is_unhealthy: bool, is_early: bool
) -> None:
    history = moved_during_back_off()
    web = history.run(WEB, "alpha", 1, 40.5, Ending.CRASHED)
    if is_unhealthy:
        web.health_restarts.append(Interval(40.2))

    assert ("cause/back-off" in history.violations()) == is_early


@pytest.mark.parametrize(("is_hung", "is_early"), [(True, False), (False, True)])
def test_retry_needs_no_back_off_if_its_application_moves_for_a_program_left_unhealthy(
    is_hung: bool, is_early: bool
) -> None:
    history = moved_during_back_off()
    web = history.run(WEB, "alpha", 1, 40.5, Ending.STOPPED_BY_AGENT)
    web.health_restarts = [Interval(at_s, at_s + 1) for at_s in (10, 20, 30)]
    web.respawns_s = [11, 21, 31]
    if is_hung:
        web.lapses.append(Interval(39))

    assert ("cause/back-off" in history.violations()) == is_early


@pytest.mark.parametrize(("limit", "violations"), [(3, set()), (2, {"cause/restart-limit"})])
def test_retry_must_respect_the_restart_limit(limit: int, violations: set[str]) -> None:
    assert crash_loop([0.1, 1, 2], restart_limit=limit).violations() == violations


@pytest.mark.parametrize(
    ("stop_s", "violations"), [(0, set()), (200, {"cause/stop", "no-harm/interrupted"})]
)
def test_new_rules_must_not_apply_to_an_old_failure(stop_s: float, violations: set[str]) -> None:
    history = Builder({DB: rule(1, "CONTINUE"), WEB: rule()})
    history.run(DB, "alpha", 1, 50, Ending.CRASHED)
    history.history.rules_changes.append(RulesChange(199, {DB: rule(1, "RESTART_APPLICATION")}))
    if stop_s:
        history.run(WEB, "alpha", 1, stop_s + 1, STOPPED)
    history.run(WEB, "alpha", stop_s + 2)
    history.run(DB, "alpha", 202)
    assert history.violations() == violations


def test_old_restart_command_does_not_excuse_a_second_restart() -> None:
    history = Builder({DB: rule()})
    history.command(Action.RESTART, 50, DB)
    history.run(DB, "alpha", 1, 51.5, STOPPED)
    history.run(DB, "alpha", 52, 100, STOPPED)
    history.run(DB, "alpha", 101)
    assert history.violations() == {"cause/stop"}


def test_start_does_not_time_out_because_of_a_fault_that_is_over() -> None:
    history = Builder({JOB: INIT_JOB})
    history.fault(FaultKind.AGENT_DOWN, "alpha", 0, 0.5)
    history.run(JOB, "alpha", 1, 10, STOPPED)
    assert "cause/stop" in history.violations()


def test_stopping_an_application_for_a_host_wrongly_declared_lost_is_a_violation() -> None:
    history = Builder({DB: rule(1, "STOP_APPLICATION"), WEB: rule()})
    history.run(DB, "alpha", 1)
    history.fault(FaultKind.AGENT_DOWN, "alpha", 100, 120)
    history.declare_lost("alpha", 105)
    history.run(WEB, "beta", 1, 107, STOPPED)
    assert "cause/stop" in history.violations()


def test_autostart_of_a_program_with_failover_is_a_violation() -> None:
    history = Builder({DB: rule(has_failover=True)})
    history.run(DB, "alpha", 1, origin=Origin.AUTOSTART)
    assert history.violations() == {"cause/outside-rules"}


def test_agent_leaves_unmanaged_programs_and_forbidden_hosts_alone() -> None:
    history = Builder({DB: rule(addresses=("alpha",))})
    history.run(DB, "alpha", 1)
    history.run("yard:gate", "alpha", 1, 51.5, STOPPED, Origin.AUTOSTART)
    assert history.violations() == {"cause/outside-rules"}
    history.command(Action.STOP, 50, "yard:gate")
    assert history.violations() == set()
    history.run(DB, "beta", 60)
    assert "cause/outside-rules" in history.violations()


@pytest.mark.parametrize(("host", "is_allowed"), [("beta", False), ("gamma", True)])
def test_agent_starts_a_program_only_on_the_host_that_its_index_selects(
    host: str, is_allowed: bool
) -> None:
    labels = {"beta": ("gpu",), "gamma": ("gpu",)}
    history = Builder({DB: rule(addresses=("#", "@gpu"))}, labels=labels, indexes={DB: 3})
    history.run(DB, host, 1)
    assert ("cause/outside-rules" not in history.violations()) == is_allowed


# --- one copy ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("strategy", "violations"), [("USER", set()), ("SENICIDE", {"one-copy/unresolved"})]
)
def test_conflict_lasts_only_if_an_operator_must_decide(
    strategy: str, violations: set[str]
) -> None:
    history = Builder({DB: rule()}, conciliation=ConciliationStrategy[strategy])
    history.run(DB, "alpha", 1)
    history.run(DB, "beta", 50, origin=Origin.SUPERVISORCTL)
    assert history.violations() == violations


def test_replicas_are_no_duplicates_and_each_host_needs_one() -> None:
    history = Builder({DB: rule(single=False)})
    history.run(DB, "alpha", 1)
    history.run(DB, "beta", 1)
    assert history.violations() == {"convergence/never-started", DOWN}
    history.run(DB, "gamma", 1)
    assert history.violations() == set()


# --- stop holds -------------------------------------------------------------------------------


def test_stop_holds_until_a_later_start() -> None:
    history = Builder({DB: rule()})
    history.command(Action.STOP, 50, DB)
    history.run(DB, "alpha", 1, 51.5, STOPPED)
    assert history.violations() == set()
    history.run(DB, "beta", 100)
    assert history.violations() == {"stop-holds/started", "stop-holds/still-running"}
    history.command(Action.START, 99.9, DB)
    assert history.violations() == set()


def test_failed_stop_may_or_may_not_take_effect() -> None:
    for end_s in (51.5, float("inf")):
        history = Builder({DB: rule()})
        history.command(Action.STOP, 50, DB, result=Result.FAILED)
        history.run(DB, "alpha", 1, end_s, STOPPED if end_s < 60 else None)
        assert history.violations() == set()


def test_surplus_process_must_stop_and_stay_down_until_the_count_is_raised() -> None:
    def scaled_down(end_s: float | None) -> Builder:
        history = Builder({DB: rule()})
        history.command(Action.SCALE, 50, DB)
        if end_s is None:
            history.run(DB, "alpha", 1)
        else:
            history.run(DB, "alpha", 1, end_s, Ending.STOPPED_BY_AGENT)
        return history

    assert scaled_down(None).violations() == {"stop-holds/still-running"}
    history = scaled_down(52)
    assert history.violations() == set()
    history.run(DB, "alpha", 101)
    assert "stop-holds/surplus" in history.violations()
    history = scaled_down(52)
    history.command(Action.SCALE, 100, DB)
    history.history.commands[-1].count = 1
    assert "convergence/not-restarted" in history.violations()
    history.run(DB, "alpha", 101)
    assert history.violations() == set()


def test_scale_that_releases_no_process_does_not_justify_a_restart() -> None:
    history = Builder({DB: rule(1, "CONTINUE")})
    for at_s, count in ((50, 0), (100, 1), (300, 1)):
        history.command(Action.SCALE, at_s, DB)
        history.history.commands[-1].count = count
    history.run(DB, "alpha", 1, 52, Ending.STOPPED_BY_AGENT)
    history.run(DB, "alpha", 101, 200, Ending.CRASHED)
    history.run(DB, "alpha", 301)
    assert history.violations() == {"cause/start"}


def test_surplus_process_does_not_excuse_a_program_that_requires_its_application() -> None:
    history = Builder({DB: rule(), "shop:spare": rule(), "front:web": rule(requires=("shop",))})
    history.command(Action.SCALE, 0.5, "shop:spare")
    history.run(DB, "alpha", 1)
    assert "availability/down" in history.violations()


def test_disabled_program_keeps_running_but_is_not_started() -> None:
    history = Builder({DB: rule()})
    history.command(Action.DISABLE, 50, DB)
    history.run(DB, "alpha", 1, 100, Ending.CRASHED)
    assert history.violations() == set()
    history.run(DB, "alpha", 101)
    assert history.violations() == {"stop-holds/disabled"}


# --- jobs -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("runs", "violations"), [(1, {"job-once/not-run"}), (2, set()), (3, {"job-once/repeated"})]
)
def test_job_runs_once_for_each_request(runs: int, violations: set[str]) -> None:
    history = Builder({JOB: rule(0)})
    history.command(Action.START, 50, JOB)
    history.command(Action.START, 100, JOB)
    for number in range(1, runs + 1):
        history.run(JOB, "alpha", 50 * number + 0.1, 50 * number + 5, Ending.COMPLETED)
    assert history.violations() == violations


def test_starting_a_running_application_does_not_repeat_its_init_job() -> None:
    history = shop()
    history.run(DB, "beta", 6)
    history.command(Action.START_APPLICATION, 50, "shop")
    history.run(JOB, "alpha", 50.1, 55, Ending.COMPLETED)
    assert history.violations() == {"job-once/repeated"}


def test_failover_of_a_whole_application_runs_its_init_job_once() -> None:
    history = shop()
    history.run(DB, "alpha", 6, 100, Ending.POWER_LOST)
    history.take_down("alpha", 100)
    history.run(DB, "beta", 120)
    assert history.violations() == {"job-once/skipped-in-failover"}
    history.run(JOB, "beta", 106, 110, Ending.COMPLETED)
    assert history.violations() == set()
    history.run(JOB, "beta", 112, 116, Ending.COMPLETED)
    assert history.violations() == {"job-once/repeated"}


@pytest.mark.parametrize(("web_end_s", "is_skipped"), [(100.0, True), (105.0, False)])
def test_replacements_during_a_shutdown_need_no_init_job_while_a_program_is_alive(
    web_end_s: float, is_skipped: bool
) -> None:
    history = Builder({JOB: INIT_JOB, DB: rule(2), WEB: rule(3)})
    history.run(JOB, "alpha", 1, 5, Ending.COMPLETED)
    history.run(DB, "alpha", 6, 100, Ending.SHUT_DOWN)
    history.run(WEB, "alpha", 8, web_end_s, Ending.SHUT_DOWN).stopping_s = 99
    history.fault(FaultKind.AGENT_DOWN, "alpha", 99, web_end_s)
    history.take_down("alpha", web_end_s, ending=Ending.SHUT_DOWN)
    history.run(DB, "beta", 102)
    history.run(WEB, "beta", 106)

    assert ("job-once/skipped-in-failover" in history.violations()) == is_skipped


# --- order ------------------------------------------------------------------------------------


@pytest.mark.parametrize(("start_s", "violations"), [(3, {"order/start"}), (6, set())])
def test_program_waits_for_the_init_job(start_s: float, violations: set[str]) -> None:
    history = shop()
    history.run(DB, "beta", start_s)
    assert history.violations() == violations


def test_failed_required_program_blocks_later_ones() -> None:
    history = Builder({JOB: INIT_JOB, DB: rule(2)})
    history.run(JOB, "alpha", 1, 5, Ending.CRASHED)
    assert history.violations() == set()
    history.run(DB, "beta", 6)
    assert history.violations() == {"order/start"}


def test_restart_of_an_application_repeats_the_init_job_first() -> None:
    history = shop()
    history.command(Action.RESTART_APPLICATION, 50, "shop")
    history.run(DB, "beta", 6, 51.5, STOPPED)
    history.run(DB, "beta", 60)
    assert history.violations() == {"order/start", "job-once/not-run"}
    history.run(JOB, "alpha", 52, 58, Ending.COMPLETED)
    assert history.violations() == set()


@pytest.mark.parametrize(("end_s", "violations"), [(51.5, {"order/stop"}), (53, set())])
def test_application_stops_in_reverse_order(end_s: float, violations: set[str]) -> None:
    history = Builder({DB: rule(1), WEB: rule(2)})
    history.command(Action.STOP_APPLICATION, 50, "shop")
    history.run(DB, "alpha", 1, end_s, STOPPED)
    history.run(WEB, "alpha", 3, 51.5, STOPPED)
    assert history.violations() == violations


@pytest.mark.parametrize(("end_s", "violations"), [(53, {"order/rolling"}), (55, set())])
def test_rolling_restart_waits_until_the_previous_copy_runs(
    end_s: float, violations: set[str]
) -> None:
    history = Builder({DB: rule(), WEB: rule()})
    history.command(Action.ROLLING_RESTART, 50, DB, WEB)
    history.run(DB, "alpha", 1, 51.5, STOPPED)
    history.run(DB, "alpha", 52)
    history.run(WEB, "alpha", 1, end_s, STOPPED)
    history.run(WEB, "alpha", 56)
    assert history.violations() == violations


# --- commands ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("result", "until_s", "violations"),
    [
        (Result.SUCCEEDED, 60, set()),
        (Result.SUCCEEDED, 52.5, {"commands/false-success"}),
        (Result.FAILED, 60, {"commands/false-failure"}),
        (Result.DISCONNECTED, 60, set()),
        (Result.PENDING, 60, {"commands/unanswered"}),
    ],
)
def test_reported_result_of_a_restart_must_match_what_happened(
    result: Result, until_s: float, violations: set[str]
) -> None:
    history = Builder({DB: rule()})
    history.command(Action.RESTART, 50, DB, result=result, until_s=until_s)
    history.run(DB, "alpha", 1, 51.5, STOPPED)
    history.run(DB, "alpha", 52)
    assert history.violations() == violations


@pytest.mark.parametrize(
    ("is_stopped", "violation"),
    [(False, "commands/restart-unfinished"), (True, "commands/left-down")],
)
def test_accepted_restart_command_must_finish(is_stopped: bool, violation: str) -> None:
    history = Builder({DB: rule()})
    history.command(Action.RESTART, 50, DB)
    if is_stopped:
        history.run(DB, "alpha", 1, 51.5, STOPPED)
    else:
        history.run(DB, "alpha", 1)
    assert history.violations() == ({violation, DOWN} if is_stopped else {violation})


@pytest.mark.parametrize(
    ("hosts", "violations"),
    [(("alpha", "beta"), {"commands/drain-unfinished"}), (("alpha",), set())],
)
def test_drain_moves_what_fits_elsewhere(hosts: tuple[str, ...], violations: set[str]) -> None:
    history = Builder({DB: rule(addresses=hosts)})
    history.command(Action.DRAIN, 50, "alpha")
    history.run(DB, "alpha", 1)
    assert history.violations() == violations


def test_nothing_is_placed_on_a_drained_host() -> None:
    history = Builder({DB: rule()})
    history.command(Action.DRAIN, 50, "beta")
    history.command(Action.UNDRAIN, 200, "beta")
    history.run(DB, "alpha", 1, 100, Ending.CRASHED)
    history.run(DB, "beta", 101)
    assert history.violations() == {"commands/drain-ignored"}


def test_reporting_failure_for_a_restart_that_succeeded_without_faults_is_a_violation() -> None:
    history = Builder({DB: rule()})
    history.command(Action.RESTART, 50, DB, result=Result.FAILED, until_s=53.01)
    history.run(DB, "alpha", 1, 51.5, STOPPED)
    history.run(DB, "alpha", 52)
    assert history.violations() == {"commands/false-failure"}


@pytest.mark.parametrize(("until_s", "violations"), [(52, {"commands/false-success"}), (56, set())])
def test_application_counts_as_started_once_its_required_programs_have_started(
    until_s: float, violations: set[str]
) -> None:
    history = Builder({JOB: INIT_JOB}, {"shop": 0})
    history.command(Action.START_APPLICATION, 50, "shop", until_s=until_s)
    history.run(JOB, "alpha", 50.1, 55, Ending.COMPLETED)
    assert history.violations() == violations


# --- convergence ------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("strategy", "back_s", "violations"),
    [
        ("RESTART_PROCESS", float("inf"), {"convergence/not-failed-over", DOWN}),
        ("CONTINUE", float("inf"), set()),
        ("CONTINUE", 200, {"convergence/not-failed-over"}),
    ],
)
def test_program_of_a_lost_host_runs_again(
    strategy: str, back_s: float, violations: set[str]
) -> None:
    history = Builder({DB: rule(1, strategy)})
    history.run(DB, "alpha", 1, 100, Ending.POWER_LOST)
    history.take_down("alpha", 100, back_s)
    assert history.violations() == violations


@pytest.mark.parametrize(
    ("loading", "violations"), [(40, {"convergence/never-started", DOWN}), (41, set())]
)
def test_program_is_required_to_run_only_if_a_host_has_capacity_for_it(
    loading: int, violations: set[str]
) -> None:
    alpha = ("alpha",)
    history = Builder(
        {
            DB: rule(addresses=alpha, expected_loading=60),
            WEB: rule(addresses=alpha, expected_loading=loading),
        }
    )
    history.run(DB, "alpha", 1)
    assert history.violations() == violations


@pytest.mark.parametrize("strategy", ["STOP_APPLICATION", "RESTART_APPLICATION"])
def test_application_wide_failure_strategy_must_stop_the_other_programs(strategy: str) -> None:
    history = Builder({DB: rule(1, strategy), WEB: rule()})
    history.run(DB, "alpha", 1, 50, Ending.CRASHED)
    history.run(WEB, "alpha", 1)
    assert "convergence/strategy-ignored" in history.violations()


def test_program_starts_again_after_an_update() -> None:
    history = Builder({DB: rule(1, "CONTINUE")})
    history.run(DB, "alpha", 1, 50, Ending.UPDATED)
    history.reinstall("alpha", 50, 50, Ending.UPDATED)
    assert history.violations() == {"convergence/down-after-update"}


def test_missing_start_is_pending_until_the_deadline_and_a_late_start_is_a_violation() -> None:
    history = Builder({DB: rule(1, "CONTINUE")})
    history.fault(FaultKind.AGENT_DOWN, "alpha", 0, 100)
    settle_s = history.history.configuration.deadlines.settle_s
    for now_s, is_open in ((99 + settle_s, True), (101 + settle_s, False)):
        (violation,) = check(history.history, now_s).violations
        assert violation.is_open is is_open
    history.run(DB, "alpha", 101 + settle_s)
    assert history.violations() == {"convergence/unsettled"}


@pytest.mark.parametrize(
    ("is_required", "pause_s", "violations"),
    [(False, 1.0, set()), (False, 0.1, {"order/start"}), (True, 1.0, {"order/start"})],
)
def test_later_program_need_not_wait_for_an_optional_init_job_after_its_back_off(
    is_required: bool, pause_s: float, violations: set[str]
) -> None:
    history = Builder({JOB: rule(required=is_required, wait_exit=True), DB: rule(2)})
    history.run(JOB, "alpha", 1, 5, Ending.CRASHED)
    history.run(JOB, "beta", 5 + pause_s, 20, Ending.COMPLETED)
    history.run(DB, "alpha", 10)
    assert history.violations() == violations


# --- availability -----------------------------------------------------------------------------


@pytest.mark.parametrize(("moved_s", "violations"), [(101, set()), (601, {DOWN})])
def test_service_must_move_while_its_host_is_shut_down(
    moved_s: float, violations: set[str]
) -> None:
    history = Builder({DB: rule()})
    history.run(DB, "alpha", 1, 100, Ending.SHUT_DOWN)
    history.take_down("alpha", 100, 600, Ending.SHUT_DOWN)
    history.run(DB, "beta", moved_s)
    assert history.violations() == violations


@pytest.mark.parametrize(("worker_host", "is_repeated"), [("alpha", False), ("gamma", True)])
def test_init_job_may_run_again_if_the_only_process_left_is_stopping_for_a_shutdown(
    worker_host: str, is_repeated: bool
) -> None:
    history = Builder({JOB: INIT_JOB, DB: rule(2), WEB: rule(2)})
    history.run(JOB, "alpha", 1, 5, Ending.COMPLETED)
    history.run(DB, "alpha", 6, 100, Ending.SHUT_DOWN)
    if worker_host == "alpha":
        history.run(WEB, "alpha", 6, 200, Ending.SHUT_DOWN).stopping_s = 99
    else:
        history.run(WEB, worker_host, 6)
    history.take_down("alpha", 200, NEVER, Ending.SHUT_DOWN)

    history.run(JOB, "beta", 101, 105, Ending.COMPLETED)
    history.run(DB, "beta", 106)
    assert ("job-once/repeated" in history.violations()) == is_repeated


def test_service_that_an_operator_has_stopped_may_stay_down() -> None:
    history = Builder({DB: rule()})
    history.run(DB, "alpha", 1, 100, Ending.SHUT_DOWN)
    history.take_down("alpha", 100, NEVER, Ending.SHUT_DOWN)
    assert history.violations() == {DOWN}
    history.command(Action.STOP, 130, DB, host="beta")
    assert history.violations() == set()


def test_service_may_stay_down_without_a_quorum() -> None:
    history = Builder({DB: rule()})
    history.run(DB, "alpha", 1, 100, Ending.POWER_LOST)
    history.take_down("alpha", 100, 600)
    history.take_down("beta", 100, 600)
    history.run(DB, "beta", 605)
    assert history.violations() == set()


@pytest.mark.parametrize(("sick", "violations"), [(("alpha",), {DOWN}), (HOSTS, set())])
def test_service_must_leave_a_sick_host_if_it_can_work_elsewhere(
    sick: tuple[str, ...], violations: set[str]
) -> None:
    history = Builder({DB: rule()})
    history.run(DB, "alpha", 1)  # `autorestart` continues this run
    history.break_down(DB, *sick, start_s=100)
    assert history.violations() == violations


@pytest.mark.parametrize(("host", "violations"), [("alpha", {DOWN}), ("beta", set())])
def test_service_that_crashes_on_a_sick_host_must_be_retried_on_another(
    host: str, violations: set[str]
) -> None:
    history = Builder({DB: rule()})
    history.break_down(DB, "alpha", start_s=100)
    history.run(DB, "alpha", 1, 110, Ending.CRASHED)
    history.run(DB, host, 111)
    assert history.violations() == violations


@pytest.mark.parametrize(("limit", "violations"), [(None, {DOWN}), (5, set())])
def test_service_must_return_after_an_outage_unless_it_has_a_restart_limit(
    limit: int | None, violations: set[str]
) -> None:
    history = Builder({DB: rule(restart_limit=limit)})
    history.break_down(DB, end_s=200)
    for number in range(6):
        history.run(DB, "alpha", 20 * number + 1, 20 * number + 3, Ending.CRASHED)
    assert history.violations() == violations
    history.run(DB, "alpha", 210)
    assert history.violations() == ({"cause/restart-limit"} if limit else set())


@pytest.mark.parametrize(
    ("old_s", "new_s", "violations"),
    [
        (122, NEVER, set()),
        (NEVER, 160, {"cause/stop"}),
        (NEVER, NEVER, {"availability/several-copies", "one-copy/unresolved"}),
    ],
)
def test_replaced_copy_must_stop_when_its_host_returns(
    old_s: float, new_s: float, violations: set[str]
) -> None:
    history = Builder({DB: rule(), WEB: rule()})
    history.run(WEB, "gamma", 1)  # otherwise a restart of the application could explain a stop
    history.fault(FaultKind.UNREACHABLE, "alpha", 100, 120)
    history.declare_lost("alpha", 105)
    for host, start_s, end_s in (("alpha", 1, old_s), ("beta", 106, new_s)):
        history.run(DB, host, start_s, end_s, STOPPED if end_s < NEVER else None)
    assert history.violations() == violations


# --- restarts of a whole application ----------------------------------------------------------


@pytest.mark.parametrize(
    ("db_s", "violations"), [(3, set()), (5, {"order/start"}), (9, {"order/start"})]
)
@pytest.mark.parametrize("program", [WEB, "office:desk"])
def test_program_earlier_in_the_sequence_must_start_first_even_if_it_is_optional(
    program: str, db_s: float, violations: set[str]
) -> None:
    history = Builder({DB: rule(1), program: rule(2)}, sequences={"office": 2})
    history.run(DB, "beta", db_s)
    history.run(program, "alpha", 5)
    assert history.violations() == violations


@pytest.mark.parametrize(
    ("db_s", "web_s", "violations"),
    [
        (111, 113, set()),
        (106, 113, {"order/start"}),
        (108, 113, {"order/start"}),
        (111, 111, {"order/start"}),
    ],
)
def test_failover_of_a_whole_application_is_ordered(
    db_s: float, web_s: float, violations: set[str]
) -> None:
    history = Builder({JOB: INIT_JOB, DB: rule(2), WEB: rule(3)})
    history.run(JOB, "alpha", 1, 5, Ending.COMPLETED)
    history.run(DB, "alpha", 6, 100, Ending.POWER_LOST)
    history.run(WEB, "alpha", 8, 100, Ending.POWER_LOST)
    history.take_down("alpha", 100)
    history.run(JOB, "beta", 106, 110, Ending.COMPLETED)
    history.run(DB, "beta", db_s)
    history.run(WEB, "beta", web_s)
    assert history.violations() == violations


def test_failed_init_job_blocks_the_failover_of_its_application() -> None:
    history = shop()
    history.run(DB, "alpha", 6, 100, Ending.POWER_LOST)
    history.take_down("alpha", 100)
    history.run(JOB, "beta", 106, 110, Ending.CRASHED)
    assert history.violations() == set()


def test_failover_skips_an_optional_init_job_whose_host_is_away() -> None:
    history = Builder({JOB: rule(1, wait_exit=True, addresses=("gamma",)), DB: rule(2)})
    history.run(JOB, "gamma", 1, 5, Ending.COMPLETED)
    history.run(DB, "alpha", 6, 100, Ending.POWER_LOST)
    history.take_down("alpha", 100, 110)
    history.fault(FaultKind.AGENT_DOWN, "gamma", 95, 130)
    history.run(DB, "alpha", 112)
    history.run(JOB, "gamma", 131, 135, Ending.COMPLETED)
    assert history.violations() == set()


def test_starting_a_stopped_application_repeats_its_init_job() -> None:
    history = shop()
    history.command(Action.STOP_APPLICATION, 50, "shop")
    history.run(DB, "beta", 6, 51.5, STOPPED)
    history.command(Action.START_APPLICATION, 100, "shop")
    history.run(DB, "beta", 106)
    assert history.violations() == {"order/start", "job-once/not-run"}
    history.run(JOB, "alpha", 100.1, 105, Ending.COMPLETED)
    assert history.violations() == set()


def test_starting_an_idle_application_may_restart_a_crashed_sequence_0_program() -> None:
    history = Builder({DB: rule(0, "CONTINUE")})
    history.command(Action.START, 10, DB)
    history.run(DB, "alpha", 10.1, 50, Ending.CRASHED)
    history.command(Action.START_APPLICATION, 100, "shop")
    history.run(DB, "alpha", 100.1)
    assert history.violations() == set()


@pytest.mark.parametrize(
    ("end_s", "ending", "violations"),
    [
        (50.2, Ending.COMPLETED, set()),
        (20, Ending.COMPLETED, {"job-once/repeated"}),
        (20, Ending.STOPPED_BY_SUPERVISORCTL, {"stop-holds/started", "stop-holds/still-running"}),
    ],
)
def test_restart_of_an_application_includes_sequence_0_only_if_it_runs(
    end_s: float, ending: Ending, violations: set[str]
) -> None:
    history = Builder({DB: rule(0)})
    history.command(Action.START, 10, DB)
    history.run(DB, "alpha", 10.1, end_s, ending)
    history.command(Action.RESTART_APPLICATION, 50, "shop")
    history.run(DB, "alpha", 52)
    assert history.violations() == violations


@pytest.mark.parametrize("kind", [FaultKind.HOST_DOWN, FaultKind.ORPHANED])
@pytest.mark.parametrize(("gap_s", "violations"), [(0, set()), (100, {"job-once/repeated"})])
def test_idle_application_starts_again_only_if_all_directors_restart_together(
    kind: FaultKind, gap_s: float, violations: set[str]
) -> None:
    history = Builder({JOB: rule(1, "CONTINUE")})
    history.run(JOB, "alpha", 1, 5, Ending.COMPLETED)
    for number, host in enumerate(HOSTS):
        history.fault(kind, host, 100 + number * gap_s, 110 + number * gap_s)
    history.run(JOB, "alpha", 115 + 2 * gap_s, 120 + 2 * gap_s, Ending.COMPLETED)
    assert history.violations() == violations


def test_init_job_may_run_again_after_a_starting_failure_stopped_its_application() -> None:
    stop = StartingFailureStrategy.STOP
    db = rule(2, required=True, starting_failure_strategy=stop, addresses=("beta",))
    history = Builder({JOB: INIT_JOB, DB: db})
    history.run(JOB, "alpha", 1, 5, Ending.COMPLETED)
    history.run(DB, "beta", 6, 10, Ending.START_FAILED)
    history.command(Action.START, 50, DB)
    history.run(JOB, "alpha", 50.1, 55, Ending.COMPLETED)
    history.run(DB, "beta", 56)
    assert history.violations() == set()


def test_crash_of_a_process_awaiting_a_rolling_restart_need_not_restart_its_application() -> None:
    history = Builder({DB: rule(1, "RESTART_APPLICATION"), WEB: rule()})
    history.command(Action.ROLLING_RESTART, 50, DB, WEB)
    history.run(WEB, "beta", 1, 51.5, STOPPED)
    history.run(WEB, "beta", 52)
    history.run(DB, "alpha", 1, 52.5, Ending.CRASHED)
    history.run(DB, "alpha", 53)
    assert history.violations() == set()


def test_application_starts_again_when_the_partitioned_host_that_stopped_it_returns() -> None:
    history = Builder({DB: rule(1, "STOP_APPLICATION"), WEB: rule()})
    history.run(DB, "alpha", 1)
    history.fault(FaultKind.UNREACHABLE, "alpha", 100, 120)
    history.declare_lost("alpha", 105)
    history.run(WEB, "beta", 1, 107, STOPPED)
    assert history.violations() == {"convergence/not-restarted", DOWN}
    history.run(WEB, "beta", 125)
    assert history.violations() == set()


# --- several events in one run ----------------------------------------------------------------


def test_program_that_survived_one_partition_may_fail_over_again_in_the_next() -> None:
    history = Builder({DB: rule()}, conciliation=ConciliationStrategy.INFANTICIDE)
    history.run(DB, "alpha", 1)
    for at_s in (100, 200):
        history.fault(FaultKind.UNREACHABLE, "alpha", at_s, at_s + 20)
        history.declare_lost("alpha", at_s + 5)
        history.run(DB, "beta", at_s + 6, at_s + 25, STOPPED)
    assert history.violations() == set()


def test_program_with_strategy_continue_stays_down_if_its_host_returns_only_briefly() -> None:
    history = Builder({DB: rule(1, "CONTINUE")})
    history.run(DB, "alpha", 1, 100, Ending.POWER_LOST)
    history.take_down("alpha", 100, 110)
    history.take_down("alpha", 110.5)
    assert history.violations() == set()


def test_program_with_strategy_continue_stays_down_if_its_host_is_lost_during_a_reload() -> None:
    history = Builder({DB: rule(1, "CONTINUE")})
    history.run(DB, "alpha", 1, 100, Ending.UPDATED)
    history.fault(FaultKind.AGENT_DOWN, "alpha", 98, 101)
    history.take_down("alpha", 101)
    assert history.violations() == set()


def test_drain_does_not_stop_a_program_that_has_no_other_host() -> None:
    history = Builder({DB: rule(addresses=("alpha",))})
    history.command(Action.DRAIN, 50, "alpha")
    history.run(DB, "alpha", 1, 51.5, STOPPED)
    assert history.violations() == {"cause/stop"}


def test_enable_does_not_end_a_stop() -> None:
    history = Builder({DB: rule()})
    history.command(Action.STOP, 40, DB)
    history.run(DB, "alpha", 1, 41.5, STOPPED)
    history.command(Action.ENABLE, 50, DB)
    history.run(DB, "alpha", 50.1)
    assert "stop-holds/started" in history.violations()


def test_enable_does_not_repeat_a_job() -> None:
    history = Builder({JOB: INIT_JOB})
    history.run(JOB, "alpha", 1, 5, Ending.COMPLETED)
    history.command(Action.DISABLE, 40, JOB)
    history.command(Action.ENABLE, 50, JOB)
    history.run(JOB, "alpha", 50.1, 55, Ending.COMPLETED)
    assert history.violations() == {"job-once/repeated"}


@pytest.mark.parametrize(("db_s", "violations"), [(100.1, set()), (105, {"order/start"})])
def test_start_of_a_stopped_application_must_follow_the_sequence_while_it_is_pending(
    db_s: float, violations: set[str]
) -> None:
    history = Builder({DB: rule(1), WEB: rule(2)})
    history.command(Action.STOP_APPLICATION, 50, "shop")
    history.run(DB, "alpha", 1, 53, STOPPED)
    history.run(WEB, "alpha", 3, 51.5, STOPPED)
    history.command(Action.START_APPLICATION, 100, "shop", until_s=110)
    history.run(DB, "alpha", db_s)
    history.run(WEB, "alpha", 102)
    assert history.violations() == violations


def test_low_quorum_does_not_excuse_a_stop_unless_a_host_was_declared_lost() -> None:
    history = Builder({DB: rule(1, "STOP_APPLICATION"), WEB: rule()}, quorum=1)
    history.fault(FaultKind.UNREACHABLE, "gamma", 0.5, 3)
    history.run(DB, "alpha", 5)
    history.run(WEB, "alpha", 5, 200, STOPPED)
    assert "cause/stop" in history.violations()


@pytest.mark.parametrize(("until_s", "violations"), [(60, set()), (52, {"commands/false-success"})])
def test_drain_succeeds_only_when_the_program_runs_elsewhere(
    until_s: float, violations: set[str]
) -> None:
    history = Builder({DB: rule()})
    history.command(Action.DRAIN, 50, "alpha", until_s=until_s)
    history.run(DB, "alpha", 1, 51.5, STOPPED)
    history.run(DB, "beta", 51.6)
    assert history.violations() == violations


def test_returning_program_needs_no_init_job_if_its_application_runs_again() -> None:
    history = Builder({JOB: INIT_JOB, DB: rule(2, "CONTINUE"), WEB: rule(0)})
    history.run(JOB, "beta", 1, 5, Ending.COMPLETED)
    history.run(DB, "alpha", 6, 100, Ending.POWER_LOST)
    history.take_down("alpha", 100, 200)
    history.run(WEB, "beta", 250, origin=Origin.SUPERVISORCTL)
    history.run(DB, "alpha", 260)
    assert history.violations() == set()


def test_later_program_need_not_wait_for_an_earlier_one_that_no_longer_fits_on_a_host() -> None:
    large = rule(addresses=("alpha",), expected_loading=60)
    history = Builder({DB: large, WEB: rule(2), "office:desk": large})
    history.run(WEB, "alpha", 5)
    history.run("office:desk", "alpha", 5.01, 50, Ending.COMPLETED)
    history.run(DB, "alpha", 51)
    assert history.violations() == set()


@pytest.mark.parametrize(
    ("ending", "is_owed"), [(Ending.SHUT_DOWN, False), (Ending.POWER_LOST, True)]
)
def test_service_waits_for_a_vanished_host_only_after_a_shutdown_broke_the_quorum(
    ending: Ending, is_owed: bool
) -> None:
    history = Builder({"shop:web": rule()}, quorum=None)
    history.run("shop:web", "alpha", 1, 50, Ending.POWER_LOST)
    history.take_down("beta", 30, 100, ending)
    history.take_down("gamma", 40, 100, ending)
    history.take_down("alpha", 50)
    assert ("availability/down" in history.violations()) == is_owed
