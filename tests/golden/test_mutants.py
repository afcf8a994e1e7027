"""Checks that the golden files notice a fault in each rule of `reconcile()`."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.golden.files import PATHS, read_case
from tests.golden.mutants import MUTANTS, Mutant, StaleMutantError, load
from tests.golden.steps import Reconcile, describe


def differs(function: Reconcile, path: Path) -> bool:
    case = read_case(path)
    return list(describe(case.dump, function)) != case.expected


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: f"{mutant.module}-{mutant.case}")
def test_golden_files_detect_each_deliberately_injected_bug(mutant: Mutant) -> None:
    function = load(mutant)
    paths = sorted(PATHS, key=lambda path: path.stem != mutant.case)
    assert any(differs(function, path) for path in paths), f"no golden file catches {mutant}"


def test_no_golden_file_catches_a_harmless_change() -> None:
    function = load(Mutant("observe", "", "_ENDING: Final = 3", "_ENDING: Final = 3.0"))
    assert [path.stem for path in PATHS if differs(function, path)] == []


def test_a_mutant_that_does_not_match_the_source_is_an_error() -> None:
    with pytest.raises(StaleMutantError, match=r"occurs 0 times in observe\.py"):
        load(Mutant("observe", "", "no such code", ""))
