"""Gives every command in every condition of `table.py`, under `together` and under `spread`."""

from __future__ import annotations

import pytest

from tests.simulation.pairs.cells import CELLS, Cell, run_cells
from tests.simulation.pairs.exceptions import EXCUSES, unexcused
from tests.simulation.pairs.table import CONDITIONS, FAILOVERS

pytestmark = [pytest.mark.slow, pytest.mark.forks]


@pytest.mark.parametrize("condition", CONDITIONS)
@pytest.mark.parametrize("failover", FAILOVERS)
def test_each_command_meets_the_three_expectations(failover: str, condition: str) -> None:
    row = (each for each in CELLS if each[:2] == (failover, condition))

    faults = [
        f"{cell}: {each.text}; expected: {each.expectation}"
        for cell, outcome in run_cells(row)
        for each in unexcused(str(cell), outcome.violations)
    ]

    hint = "For the timeline of a cell, run: python -m tests.simulation.pairs CELL"
    assert not faults, "\n".join([*faults, hint])


@pytest.mark.parametrize("failover", FAILOVERS)
def test_good_update_succeeds_on_a_nearly_full_host(failover: str) -> None:
    """A needless rejection changes nothing, so it would meet the three expectations."""
    ((_, outcome),) = run_cells([Cell(failover, "host-nearly-full", "good-update")])

    assert outcome.error == ""


@pytest.mark.parametrize(
    ("condition", "command", "cause"),
    [
        ("standbys-break-web", "move", "shop:web runs on alpha instead of beta, because beta fail"),
        ("host-overbooked", "good-update", "Hint: lower an expected_loading on alpha"),
    ],
)
def test_error_names_one_cause_and_its_fix(condition: str, command: str, cause: str) -> None:
    ((_, outcome),) = run_cells([Cell("together", condition, command)])

    assert cause in outcome.error
    assert outcome.error.count("Hint:") == 1


@pytest.mark.parametrize("index", range(len(EXCUSES)), ids=[each.cells[0] for each in EXCUSES])
def test_exception_is_still_needed(index: int) -> None:
    excuse = EXCUSES[index]

    outcomes = run_cells(each for each in CELLS if excuse.applies_to(str(each)))

    assert any(excuse.covers(str(cell), v) for cell, each in outcomes for v in each.violations)
