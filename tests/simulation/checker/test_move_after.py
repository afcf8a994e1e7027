"""The checker notices a failing service that leaves its host too early, or too late."""

from __future__ import annotations

from typing import Final

import pytest

from supvisors.domain.rules import ApplicationRule, Check, CheckKind, Distribution, ProcessRule
from tests.support.checker.builder import Builder, rule, with_rule
from tests.support.checker.history import NEVER, Action, Ending, Interval, Origin

DB: Final = "shop:db"
WEB: Final = "shop:web"
EARLY: Final = "no-harm/moved-early"
DOWN: Final = "availability/down"
STOPPED: Final = Ending.STOPPED_BY_AGENT


def sick_alpha(
    move_after: int | None, moved_s: float = NEVER, web: ProcessRule | None = None
) -> Builder:
    """Return a history in which `db` fails on alpha from 100 s on, until it is moved to beta."""
    rules = {DB: rule(move_after=move_after, required=True)}
    history = Builder({**rules, WEB: web} if web else rules)
    history.break_down(DB, "alpha", start_s=100)
    if moved_s == NEVER:
        history.run(DB, "alpha", 1).crashes_s.append(100)  # `autorestart` continues this run
    else:
        history.run(DB, "alpha", 1, moved_s - 2, Ending.CRASHED).crashes_s.append(100)
        history.run(DB, "beta", moved_s)
    return history


@pytest.mark.parametrize(
    ("move_after", "moved_s", "violations"),
    [
        (0, 110, set()),
        (0, 410, {DOWN}),
        (300, 110, {EARLY}),
        (300, 395, {EARLY}),
        (300, 410, set()),
        (300, 710, {DOWN}),
        (300, NEVER, {DOWN}),
        (None, 710, {EARLY}),
        (None, NEVER, set()),
    ],
)
def test_service_leaves_a_sick_host_soon_after_its_wait_and_not_before(
    move_after: int | None, moved_s: float, violations: set[str]
) -> None:
    assert sick_alpha(move_after, moved_s).violations() == violations


@pytest.mark.parametrize(("move_after", "violations"), [(0, {"cause/back-off"}), (60, set())])
def test_only_the_move_at_the_end_of_a_wait_skips_the_back_off(
    move_after: int, violations: set[str]
) -> None:
    history = Builder({DB: rule(move_after=move_after)})
    history.run(DB, "alpha", 1, 100, Ending.CRASHED)
    for start_s in (101, 122, 143):
        history.run(DB, "alpha", start_s, start_s + 18, Ending.CRASHED)
    history.run(DB, "beta", 161.1)
    assert history.violations() == violations


def test_restart_by_an_operator_does_not_keep_a_service_on_a_sick_host() -> None:
    history = Builder({DB: rule(move_after=60)})
    history.command(Action.RESTART, 100, DB)
    history.break_down(DB, "alpha", start_s=100)
    history.run(DB, "alpha", 1, 101.5, STOPPED)
    history.run(DB, "alpha", 102).crashes_s.append(105)
    assert history.violations() == {DOWN}


@pytest.mark.parametrize(("required", "violations"), [(True, set()), (False, {DOWN})])
def test_service_may_stay_on_a_sick_host_while_a_required_program_is_stopped(
    required: bool, violations: set[str]
) -> None:
    history = sick_alpha(60, web=rule(required=required))
    history.command(Action.STOP, 50, WEB)
    history.run(WEB, "gamma", 1, 51.5, STOPPED)
    assert history.violations() == violations


@pytest.mark.parametrize(("has_crashed", "violations"), [(False, set()), (True, {DOWN})])
def test_process_that_only_misses_its_readiness_deadline_may_stay(
    has_crashed: bool, violations: set[str]
) -> None:
    readiness = Check(CheckKind.TCP, "127.0.0.1:80", within_s=20)
    history = Builder({DB: rule(move_after=60, readiness=readiness)})
    history.break_down(DB, "alpha")
    run = history.run(DB, "alpha", 1)
    run.late_s = 21
    run.crashes_s = [30] if has_crashed else []
    assert history.violations() == violations


def test_service_must_leave_a_drained_host_even_with_never() -> None:
    history = sick_alpha(None)
    history.command(Action.DRAIN, 200, "alpha")
    assert DOWN in history.violations()


def test_service_need_not_wait_on_a_drained_host() -> None:
    history = sick_alpha(None, 201)
    history.command(Action.DRAIN, 200, "alpha")
    assert history.violations() == set()


def test_service_need_not_wait_on_a_host_that_has_lost_its_power() -> None:
    history = sick_alpha(None, 201)
    history.take_down("alpha", 200.5)
    assert history.violations() == set()


@pytest.mark.parametrize(
    ("move_after", "moved_s", "violations"),
    [(300, 10, set()), (300, 310, {DOWN}), (None, 10, {EARLY})],
)
def test_service_that_has_never_worked_on_its_host_waits_only_with_never(
    move_after: int | None, moved_s: float, violations: set[str]
) -> None:
    history = Builder({DB: rule(move_after=move_after)})
    history.break_down(DB, "alpha")
    history.run(DB, "alpha", 1, moved_s - 1, Ending.START_FAILED)
    history.run(DB, "beta", moved_s)
    assert history.violations() == violations


def test_service_waits_on_its_next_host_once_it_has_been_ready_there() -> None:
    history = sick_alpha(300, 410)
    on_beta = history.history.runs[-1]
    on_beta.end_s = 420
    on_beta.ending = Ending.CRASHED
    history.run(DB, "gamma", 425)
    assert history.violations() == {EARLY}


def test_uptime_between_two_failures_does_not_count_for_the_wait() -> None:
    history = Builder({DB: rule(move_after=300)})
    history.run(DB, "alpha", 1, 50, Ending.CRASHED)
    history.run(DB, "alpha", 51, 500, Ending.CRASHED)
    history.run(DB, "beta", 505)
    assert history.violations() == {EARLY}


@pytest.mark.parametrize(("moved_s", "violations"), [(120, {EARLY}), (170, set())])
def test_colocated_application_waits_for_its_required_program(
    moved_s: float, violations: set[str]
) -> None:
    history = sick_alpha(60, moved_s, web=rule(move_after=60))
    with_rule(history, ApplicationRule(1, distribution=Distribution.SINGLE_INSTANCE))
    history.run(WEB, "alpha", 1, moved_s - 0.01, STOPPED)
    history.run(WEB, "beta", moved_s)
    assert history.violations() == violations


@pytest.mark.parametrize(
    ("move_after", "violations"), [(60, {"health/restart-limit"}), (300, set()), (None, set())]
)
def test_hung_service_may_be_restarted_each_time_only_during_its_wait(
    move_after: int | None, violations: set[str]
) -> None:
    liveness = Check(CheckKind.TCP, "127.0.0.1:80")
    history = Builder({DB: rule(move_after=move_after, liveness=liveness)})
    history.break_down(DB, start_s=100, end_s=400)
    run = history.run(DB, "alpha", 1)
    run.lapses = [Interval(at_s, at_s + 15) for at_s in range(100, 400, 20)]
    run.health_restarts = [Interval(each.start_s, each.end_s - 1) for each in run.lapses]
    assert history.violations() == violations


@pytest.mark.parametrize(("web_host", "is_early"), [("beta", False), ("alpha", True)])
def test_program_that_was_started_by_hand_may_leave_at_once_only_to_join_its_application(
    web_host: str, is_early: bool
) -> None:
    history = Builder({DB: rule(0, move_after=300), WEB: rule(move_after=300)})
    with_rule(history, ApplicationRule(1, distribution=Distribution.SINGLE_INSTANCE))
    history.run(WEB, web_host, 1)
    history.run(DB, "alpha", 10, 100, Ending.CRASHED, Origin.SUPERVISORCTL)
    history.run(DB, "beta", 101)
    assert (EARLY in history.violations()) == is_early


def test_brief_second_copy_does_not_hide_the_first_failures_of_a_stay() -> None:
    history = Builder({DB: rule(move_after=60)})
    history.run(DB, "alpha", 1, 107, Ending.CRASHED).crashes_s.append(100)
    history.run(DB, "gamma", 10, 12, Ending.STOPPED_BY_SUPERVISORCTL, Origin.SUPERVISORCTL)
    for start_s, end_s in (107, 114), (115, 121), (123, 131), (135, 144), (152, 161):
        history.run(DB, "alpha", start_s, end_s, Ending.CRASHED)
    history.run(DB, "beta", 161)
    assert "cause/back-off" not in history.violations()
