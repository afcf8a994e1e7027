"""Checks that `expected_failures.toml` agrees with the tests and with the known issues page."""

from __future__ import annotations

import re

from tests.support.expected_failures import KNOWN_ISSUES, live_failures
from tests.support.tree import ROOT


def scenario_names() -> set[str]:
    files = (ROOT / "tests/integration/orchestration").glob("test_*.py")
    return {name for file in files for name in re.findall(r"(?m)^def (test_\w+)", file.read_text())}


def known_issues() -> dict[str, str]:
    """Return the text under each heading of the page, by the heading's anchor."""
    sections = re.split(r"(?m)^#+ ", (ROOT / KNOWN_ISSUES).read_text())[1:]
    return {
        re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-"): text
        for heading, _, text in (section.partition("\n") for section in sections)
    }


def test_every_expected_live_failure_names_an_existing_test() -> None:
    assert live_failures().keys() - scenario_names() == set()


def test_known_issues_page_names_exactly_the_expected_live_failures() -> None:
    documented = {
        name: anchor
        for anchor, text in known_issues().items()
        for name in re.findall(r"`(test_\w+)`", text)
    }
    assert documented == live_failures()
