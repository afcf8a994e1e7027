"""The pages that a new user reads leave out large clusters and the ways of classic Supvisors."""

from __future__ import annotations

import re

import pytest

from tests.support.debian.pages import sections
from tests.support.tree import ROOT

GUIDES_TABLE = sections((ROOT / "README.md").read_text())["Guides"]
BASIC_GUIDES = sorted({"README.md", *re.findall(r"\]\(([\w/-]+\.md)\)", GUIDES_TABLE)})
OPTION_REFERENCES = ("docs/options.md", "docs/program-options.md")

LARGE_CLUSTER_TERM = r"(?i)\b(directors?|members?|consoles?|stars?|nats)\b"
CLASSIC_OPTIONS = (
    "distributed",
    "distribution",
    "identifiers",
    "loading",
    "operational_status",
    "reference",
    "rules_file",
    "rules_files",
)


def lines_with(pattern: str, page: str) -> list[str]:
    return [line for line in (ROOT / page).read_text().splitlines() if re.search(pattern, line)]


def test_basic_guides_are_found_in_the_table_of_the_readme() -> None:
    names = ("tutorial", "install", "failover", "operations", "web-ui", "troubleshooting")
    assert {f"docs/{name}.md" for name in names} <= set(BASIC_GUIDES)


@pytest.mark.parametrize("page", BASIC_GUIDES)
def test_basic_guide_uses_no_term_of_large_clusters(page: str) -> None:
    assert lines_with(LARGE_CLUSTER_TERM, page) == []


@pytest.mark.parametrize("page", BASIC_GUIDES)
def test_basic_guide_orders_starts_without_sequence_numbers(page: str) -> None:
    assert lines_with(r"\b(start|stop)_sequence\b", page) == []


@pytest.mark.parametrize("name", CLASSIC_OPTIONS)
def test_classic_option_is_described_only_in_the_reference_for_migration(name: str) -> None:
    mention = rf"`{name}( =.*)?`|^{name} *="
    pages = (*BASIC_GUIDES, *OPTION_REFERENCES)
    assert [(page, line) for page in pages for line in lines_with(mention, page)] == []
    assert lines_with(mention, "docs/classic-supvisors.md")
