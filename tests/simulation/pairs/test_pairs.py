"""Gives every command in every condition of `table.py`, under `together` and under `spread`."""

from __future__ import annotations

import pytest

from tests.simulation.pairs.cells import CELLS, Cell, run_cell
from tests.simulation.pairs.exceptions import EXCUSES, Excuse, unexcused

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("cell", CELLS, ids=str)
def test_command_meets_the_three_expectations(cell: Cell) -> None:
    outcome = run_cell(cell)

    faults = unexcused(str(cell), outcome.violations)
    lines = [f"{each.text}, but {each.expectation}" for each in faults]
    replay = f"To replay it: python -m tests.simulation.pairs {cell}"
    assert not faults, "\n".join([*lines, replay, *outcome.timeline])


@pytest.mark.parametrize("excuse", EXCUSES, ids=lambda excuse: excuse.cells[0])
def test_exception_is_still_needed(excuse: Excuse) -> None:
    cells = (each for each in CELLS if excuse.applies_to(str(each)))

    assert any(excuse.covers(str(c), each) for c in cells for each in run_cell(c).violations)
