"""The checker notices starts that ignore readiness or `requires`, and wrong health restarts."""

from __future__ import annotations

import pytest

from supvisors.domain.rules import Check, CheckKind
from tests.support.checker.builder import Builder, rule
from tests.support.checker.history import NEVER, Action, Ending, FaultKind, Interval

DB = "shop:db"
WEB = "shop:web"
CHECK = Check(CheckKind.TCP, "127.0.0.1:80", within_s=20)
STOPPED = Ending.STOPPED_BY_AGENT


@pytest.mark.parametrize(
    ("passed_s", "late_s", "expected"),
    [(24, NEVER, set()), (26, NEVER, {"order/start"}), (NEVER, 21, set())],
)
def test_later_sequence_waits_until_a_program_is_ready_or_late(
    passed_s: float, late_s: float, expected: set[str]
) -> None:
    history = Builder({DB: rule(1, readiness=CHECK), WEB: rule(2)})
    run = history.run(DB, "alpha", 1)
    run.passed_s = passed_s
    run.late_s = late_s
    history.break_down(DB, end_s=passed_s)
    history.run(WEB, "beta", 25)
    assert history.violations() == expected


@pytest.mark.parametrize("entry", ["shop", DB])
@pytest.mark.parametrize(
    ("passed_s", "start_s", "expected"),
    [
        (10, 11, set()),
        (10, 9, {"order/requires"}),
        (10, 40, {"order/requires"}),
        (10, NEVER, {"convergence/still-blocked", "availability/down"}),
        (NEVER, NEVER, set()),
    ],
)
def test_program_starts_when_its_entry_is_met_and_only_then(
    entry: str, passed_s: float, start_s: float, expected: set[str]
) -> None:
    history = Builder({DB: rule(readiness=CHECK), "mail:queue": rule(requires=(entry,))})
    run = history.run(DB, "alpha", 1)
    run.passed_s = passed_s
    run.lapses.append(Interval(30, 50))
    history.break_down(DB, end_s=passed_s)
    if start_s < NEVER:
        history.run("mail:queue", "beta", start_s)
    assert history.violations() == expected


@pytest.mark.parametrize("is_early", [False, True])
@pytest.mark.parametrize("kind", ["rolling", "drain"])
def test_next_program_is_replaced_only_when_the_previous_is_ready(
    kind: str, is_early: bool
) -> None:
    history = Builder({DB: rule(readiness=CHECK), WEB: rule(), "shop:cache": rule()})
    history.run("shop:cache", "gamma", 1)
    history.run(DB, "alpha", 1, 52, STOPPED).passed_s = 3
    history.run(WEB, "alpha", 1, 61, STOPPED)
    if kind == "drain":
        history.command(Action.DRAIN, 50, "alpha")
    else:
        history.command(Action.ROLLING_RESTART, 50, DB, WEB)
    history.run(DB, "beta", 53).passed_s = 65 if is_early else 59
    history.run(WEB, "beta", 66)
    assert history.violations() == ({f"order/{kind}"} if is_early else set())


@pytest.mark.parametrize(
    ("action", "late_s", "has_cause"),
    [(Action.DRAIN, 119, True), (Action.DRAIN, NEVER, False), (Action.RESTART, 119, False)],
)
def test_only_a_late_run_that_a_drain_has_moved_may_be_stopped_for_another_host(
    action: Action, late_s: float, has_cause: bool
) -> None:
    history = Builder({DB: rule(readiness=CHECK), WEB: rule()})
    history.run(WEB, "gamma", 1)
    history.run(DB, "alpha", 1, 52, STOPPED).passed_s = 3
    history.command(action, 50, "alpha" if action is Action.DRAIN else DB)
    arrival = history.run(DB, "beta", 53, 120, STOPPED)
    arrival.passed_s = NEVER
    arrival.late_s = late_s
    history.run(DB, "gamma", 121).passed_s = 125
    assert ("cause/stop" not in history.violations()) == has_cause


def test_late_run_may_not_be_stopped_after_a_move_away_from_a_dead_supervisord() -> None:
    history = Builder({DB: rule(readiness=CHECK), WEB: rule()})
    history.run(WEB, "gamma", 1)
    history.run(DB, "alpha", 1, 52, STOPPED).passed_s = 3
    history.fault(FaultKind.ORPHANED, "alpha", 50, 60)
    arrival = history.run(DB, "beta", 53, 120, STOPPED)
    arrival.passed_s = NEVER
    arrival.late_s = 119
    history.run(DB, "gamma", 121).passed_s = 125
    assert "cause/stop" in history.violations()


@pytest.mark.parametrize(("sixth_s", "expected"), [(611, set()), (603, {"health/restart-limit"})])
def test_host_restarts_at_most_five_times_in_ten_minutes(sixth_s: int, expected: set[str]) -> None:
    history = Builder({DB: rule(liveness=CHECK)})
    restarts = [Interval(at_s, at_s + 1) for at_s in (10, 20, 30, 40, 50, sixth_s)]
    history.run(DB, "alpha", 1).health_restarts = restarts
    assert history.violations() == expected


@pytest.mark.parametrize("action", [Action.STOP, Action.DISABLE])
@pytest.mark.parametrize(("spawn_s", "expected"), [(NEVER, set()), (55, {"health/after-stop"})])
def test_stop_wins_over_a_health_restart(
    action: Action, spawn_s: float, expected: set[str]
) -> None:
    history = Builder({DB: rule(liveness=CHECK)})
    ending = STOPPED if action is Action.STOP else Ending.CRASHED
    history.run(DB, "alpha", 1, 58, ending).health_restarts = [Interval(48, spawn_s)]
    history.command(action, 50, DB)
    assert history.violations() == expected


@pytest.mark.parametrize(("store_s", "expected"), [(1, {"order/start"}), (48, set())])
def test_optional_program_is_passed_over_only_while_it_is_blocked(
    store_s: float, expected: set[str]
) -> None:
    history = Builder({"base:store": rule(), DB: rule(1, requires=("base",)), WEB: rule(2)})
    history.run("base:store", "gamma", store_s)
    history.run(WEB, "beta", 10)
    history.run(DB, "alpha", 50)
    assert history.violations() == expected


@pytest.mark.parametrize(("db_end_s", "expected"), [(52, {"order/stop"}), (55, set())])
@pytest.mark.parametrize("dependent", [WEB, "mail:queue"])
def test_dependent_stops_first_if_the_stop_sequences_are_equal(
    dependent: str, db_end_s: float, expected: set[str]
) -> None:
    history = Builder({DB: rule(), dependent: rule(requires=(DB,))})
    history.run(DB, "alpha", 1, db_end_s, STOPPED)
    history.run(dependent, "beta", 3, 53, STOPPED)
    history.command(Action.STOP_APPLICATION, 50, *history.history.configuration.applications)
    history.history.commands[0].is_for_all = True
    assert history.violations() == expected
