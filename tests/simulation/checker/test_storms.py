"""In a storm, the checker rejects only a history that breaks what must always hold."""

from __future__ import annotations

from typing import Final

import pytest

from tests.support.checker.builder import Builder, rule
from tests.support.checker.history import Action, Ending, Interval, Result

DB: Final = "shop:db"


def in_storm() -> Builder:
    history = Builder({DB: rule()})
    history.history.storms.append(Interval(0.0))
    return history


@pytest.mark.parametrize(
    ("storm", "violations"),
    [
        (Interval(40, 60), set()),
        (Interval(10, 40), {"cause/stop"}),
        (Interval(60), {"cause/stop"}),
    ],
)
def test_stop_needs_a_cause_only_outside_a_storm(storm: Interval, violations: set[str]) -> None:
    history = Builder({DB: rule()})
    history.history.storms.append(storm)
    history.run(DB, "alpha", 1, 50, Ending.STOPPED_BY_AGENT)
    history.run(DB, "alpha", 51)
    assert history.violations() == violations


def test_storm_excuses_no_second_copy() -> None:
    history = in_storm()
    history.run(DB, "alpha", 1)
    history.run(DB, "beta", 50, 55, Ending.STOPPED_BY_AGENT)
    assert history.violations() == {"one-copy/duplicate"}


def test_storm_excuses_no_start_of_a_stopped_program() -> None:
    history = in_storm()
    history.run(DB, "alpha", 1, 21, Ending.STOPPED_BY_AGENT)
    history.command(Action.STOP, 20, DB)
    history.run(DB, "beta", 50, 55, Ending.STOPPED_BY_AGENT)
    assert history.violations() == {"stop-holds/started"}


def test_storm_excuses_no_service_that_stays_down() -> None:
    history = in_storm()
    history.run(DB, "alpha", 1, 50, Ending.CRASHED)
    assert history.violations() == {"availability/down"}


@pytest.mark.parametrize(
    ("result", "violation"),
    [(Result.PENDING, "commands/unanswered"), (Result.SUCCEEDED, "commands/restart-unfinished")],
)
def test_storm_excuses_no_command_that_never_finishes(result: Result, violation: str) -> None:
    history = in_storm()
    history.run(DB, "alpha", 1)
    history.command(Action.RESTART, 20, DB, result=result)
    assert history.violations() == {violation}
