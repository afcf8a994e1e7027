"""The element `move_after`."""

from __future__ import annotations

import pytest

from supvisors.rules.changes import changes
from tests.support.rules.harness import book, errors_of

FAILOVER = "<failover>together</failover>"
CLASSIC = "<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>"


def shop(elements: str) -> str:
    return f'<root><application name="shop">{elements}<program name="db"/></application></root>'


@pytest.mark.parametrize(
    ("elements", "wait_s"),
    [
        (FAILOVER, 300),
        (CLASSIC, 0),
        (f"{FAILOVER}<move_after>0</move_after>", 0),
        (f"{FAILOVER}<move_after>never</move_after>", None),
        (f"{CLASSIC}<move_after>45</move_after>", 45),
    ],
)
def test_all_programs_have_the_value_of_their_application(
    elements: str, wait_s: int | None
) -> None:
    rules = book(shop(elements))
    assert rules.application("shop").move_after == wait_s
    assert [rules.process("shop", name).move_after for name in ("db", "other")] == [wait_s] * 2


@pytest.mark.parametrize("value", ["-1", "5min", "Never", "2.5", "86401", ""])
def test_invalid_value_is_rejected_with_its_line(value: str) -> None:
    (error,) = errors_of(shop(f"{FAILOVER}\n<move_after>{value}</move_after>"))
    assert error.startswith("2: application shop, move_after")
    assert "never or a whole number of seconds from 0 to 86400" in error


def test_preview_shows_a_changed_value() -> None:
    new = book(shop(f"{FAILOVER}<move_after>never</move_after>"))
    assert "~ application shop: move_after default -> never" in changes(book(shop(FAILOVER)), new)


@pytest.mark.parametrize(
    ("element", "change"),
    [
        ("<move_after>300</move_after>", "application shop: move_after default -> 300"),
        (CLASSIC, "running_failure_strategy default -> RESTART_PROCESS"),
    ],
)
def test_writing_a_default_that_then_acts_differently_is_a_change(
    element: str, change: str
) -> None:
    old = book(shop(FAILOVER))
    new = book(shop(FAILOVER + element))
    assert new.digest != old.digest
    assert any(change in line for line in changes(old, new))
