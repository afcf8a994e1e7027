"""Every promise in `docs/guarantees.md` names checks, and the checks that pages cite exist."""

from __future__ import annotations

import re

import pytest

from tests.support.tree import ROOT

TESTS = ROOT / "tests"
PAGE = (ROOT / "docs" / "guarantees.md").read_text()
EVIDENCE = (ROOT / "docs" / "internals" / "evidence.md").read_text()


@pytest.mark.parametrize("page", ["internals/evidence.md", "internals/releasing.md"])
def test_tests_named_as_evidence_exist(page: str) -> None:
    sources = (path.read_text() for path in TESTS.rglob("test_*.py"))
    defined = {name for text in sources for name in re.findall(r"def (test_\w+)\(", text)}
    named = set(re.findall(r"`(test_\w+)`", (ROOT / "docs" / page).read_text()))
    assert named
    assert named - defined == set()


def test_golden_case_files_named_as_evidence_exist() -> None:
    named = set(re.findall(r"`(\w+\.txt)`", EVIDENCE))
    assert named
    assert named - {path.name for path in (TESTS / "simulation/golden/cases").iterdir()} == set()


def test_every_documented_guarantee_names_a_test() -> None:
    _, _, promises = PAGE.partition("## Assumptions")
    promises, _, _ = promises.partition("\n## Known issues\n")
    sections = promises.split("\n## ")[1:]
    assert sections
    for section in sections:
        heading = section.partition("\n")[0]
        checks = EVIDENCE.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
        assert re.search(r"`test_\w+`", checks), heading
