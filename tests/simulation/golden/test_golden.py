"""Compares the results of `reconcile()` with the golden files.

To add a case, write a sentence, an empty line and a dump into a new file in `cases/`. Then run
`pytest tests/simulation/golden --rewrite`, and check every line that it has recorded.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.agent.dump import write_dump
from supvisors.core.reconciler.model import StayReason
from tests.simulation.golden.files import PATHS, SEPARATOR, read_case
from tests.simulation.golden.steps import UNSETTLED, describe, step


@pytest.mark.parametrize("path", PATHS, ids=lambda path: path.stem)
def test_reconcile_output_matches_the_golden_file(path: Path, pytestconfig: pytest.Config) -> None:
    case = read_case(path)
    input_text = write_dump(case.dump)
    actual = list(describe(case.dump))
    assert UNSETTLED not in actual
    if pytestconfig.getoption("rewrite"):
        steps = "\n".join(actual)
        path.write_text(f"{case.description}\n\n{input_text}{SEPARATOR}{steps}\n", encoding="utf-8")
    else:
        assert input_text == case.input_text, "the input has an unknown key or a default value"
        assert actual == case.expected, case.description


@pytest.mark.parametrize("reason", StayReason)
def test_each_reason_to_stay_is_reached_by_the_case_with_its_name(reason: StayReason) -> None:
    (path,) = (each for each in PATHS if each.stem == f"stay_{reason}")
    results, _ = step(read_case(path).dump)
    stays = [outcome.stay for result in results for outcome in result.outcomes]
    assert reason in {stay.reason for stay in stays if stay is not None}
