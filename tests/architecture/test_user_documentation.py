"""The first pages of the user documentation need few new terms."""

from __future__ import annotations

import re
from typing import Final

import pytest

from tests.support.tree import ROOT

FIRST_PAGES: Final = (
    "README.md",
    "docs/tutorial.md",
    "docs/failover.md",
    "docs/deploy.md",
    "docs/one-host.md",
    "docs/applications.md",
    "docs/health-checks.md",
    "docs/scheduled-jobs.md",
    "docs/self-fencing.md",
    "docs/maintenance.md",
)
#: Terms that only advanced setups need, and other words for a host.
ADVANCED: Final = re.compile(
    r"\b(?:director|member|voter|tap|epoch|digest|node|peer)s?\b|--address", re.IGNORECASE
)


@pytest.mark.parametrize("page", [*FIRST_PAGES, "docs/concepts.md"])
def test_first_pages_use_no_advanced_terms(page: str) -> None:
    assert ADVANCED.findall((ROOT / page).read_text()) == []
