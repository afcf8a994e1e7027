"""The checker notices a split application, a wrong host for LOCAL, and an ignored SHUTDOWN."""

from __future__ import annotations

import pytest

from supvisors.domain.rules import ApplicationRule, Distribution, StartingStrategy
from tests.support.checker.builder import Builder, rule, with_rule
from tests.support.checker.history import Action, Ending, Section

DB = "shop:db"
WEB = "shop:web"


@pytest.mark.parametrize(
    ("distribution", "host", "expected"),
    [
        ("SINGLE_INSTANCE", "alpha", set()),
        ("SINGLE_INSTANCE", "beta", {"placement/split"}),
        ("SINGLE_NODE", "beta", set()),
        ("SINGLE_NODE", "gamma", {"placement/split"}),
    ],
)
def test_colocated_programs_start_in_one_place(
    distribution: str, host: str, expected: set[str]
) -> None:
    history = Builder({DB: rule(1), WEB: rule(2)}, nodes={"alpha": "one", "beta": "one"})
    with_rule(history, ApplicationRule(1, distribution=Distribution(distribution)))
    history.run(DB, "alpha", 1)
    history.run(WEB, host, 5)
    assert history.violations() == expected


@pytest.mark.parametrize(
    ("required", "stop_wait_s", "ending", "is_split"),
    [
        (False, 60.0, Ending.SHUT_DOWN, False),
        (True, 60.0, Ending.SHUT_DOWN, True),
        (False, 10.0, Ending.SHUT_DOWN, True),
        (False, 60.0, Ending.UPDATED, True),
    ],
)
def test_only_a_busy_optional_worker_may_stay_behind_and_only_in_a_shutdown(
    required: bool, stop_wait_s: float, ending: Ending, is_split: bool
) -> None:
    history = Builder(
        {DB: rule(1), WEB: rule(1, has_failover=True, required=required)},
        sections={WEB: Section(WEB, stop_wait_s=stop_wait_s)},
    )
    with_rule(history, ApplicationRule(1, distribution=Distribution.SINGLE_INSTANCE))
    history.run(WEB, "alpha", 1, 50, ending).stopping_s = 10
    history.run(DB, "beta", 20)
    assert ("placement/split" in history.violations()) == is_split


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ("beta", "beta", set()),
        ("alpha", "alpha", {"placement/not-local"}),
        ("beta", "alpha", {"placement/not-local"}),
    ],
)
def test_local_starts_on_the_operators_host_and_recovers_there(
    first: str, second: str, expected: set[str]
) -> None:
    history = Builder({DB: rule()})
    with_rule(history, ApplicationRule(0, starting_strategy=StartingStrategy.LOCAL))
    history.command(Action.START_APPLICATION, 50, "shop", host="beta")
    history.run(DB, first, 50.5, 200, Ending.CRASHED)
    history.run(DB, second, 201)
    assert history.violations() == expected


def test_a_crash_with_shutdown_must_end_the_cluster() -> None:
    history = Builder({DB: rule(1, "SHUTDOWN")})
    history.run(DB, "alpha", 1, 200, Ending.CRASHED)
    assert history.violations() == {"convergence/strategy-ignored"}


@pytest.mark.parametrize(("allowed", "is_owed"), [(("alpha",), False), (("alpha", "beta"), True)])
def test_colocated_service_must_move_only_to_a_host_that_all_rules_allow(
    allowed: tuple[str, ...], is_owed: bool
) -> None:
    history = Builder({DB: rule(), WEB: rule(required=True, addresses=allowed)})
    with_rule(history, ApplicationRule(1, distribution=Distribution.SINGLE_INSTANCE))
    history.break_down(WEB, "alpha")
    history.run(DB, "alpha", 1)
    history.run(WEB, "alpha", 1, 2, Ending.START_FAILED)
    assert ("availability/down" in history.violations()) is is_owed
