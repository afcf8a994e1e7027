"""The user documentation stays short, and its first pages need few new terms."""

from __future__ import annotations

import re
from typing import Final

import pytest

from tests.support.tree import ROOT

WORDS_MAX: Final = 43_000
GENERATED: Final = ("commands.md", "options.md")
FIRST_PAGES: Final = ("README.md", "docs/tutorial.md", "docs/failover.md", "docs/deploy.md")
#: Terms that only advanced setups need, and other words for a host.
ADVANCED: Final = re.compile(
    r"\b(?:director|member|voter|tap|epoch|digest|node|peer)s?\b|--address", re.IGNORECASE
)


def test_hand_written_pages_stay_within_the_word_limit() -> None:
    pages = (page for page in (ROOT / "docs").glob("*.md") if page.name not in GENERATED)
    assert sum(len(page.read_text().split()) for page in pages) <= WORDS_MAX


@pytest.mark.parametrize("page", [*FIRST_PAGES, "docs/concepts.md"])
def test_first_pages_use_no_advanced_terms(page: str) -> None:
    assert ADVANCED.findall((ROOT / page).read_text()) == []
