"""The pages that a new user reads leave out large clusters and the ways of classic Supvisors."""

from __future__ import annotations

import re

import pytest

from tests.support.debian.pages import sections
from tests.support.tree import ROOT

INDEX = sections((ROOT / "docs/index.md").read_text())
BASIC_SECTIONS = ("Documentation", "Set up", "Run applications", "Operate", "Concepts")
LINKED_PAGES = {
    f"docs/{name}"
    for title in BASIC_SECTIONS
    for name in re.findall(r"\]\(([\w-]+\.md)\)", INDEX[title])
}
BASIC_GUIDES = sorted({"README.md", *LINKED_PAGES} - {"docs/migrating.md"})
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


def test_basic_guides_are_found_in_every_section_of_the_index() -> None:
    names = ("one-host", "tutorial", "going-back", "failover", "web-ui", "concepts")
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
    assert lines_with(mention, "docs/classic-options.md")
