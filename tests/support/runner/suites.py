"""Divides the tests into the main suite (`make test`) and the extra suite (`make test-extra`)."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

from tests.support.tree import ROOT

SUITES = ("main", "extra")

#: All tests in this folder are slow.
INTEGRATION = ROOT / "tests" / "integration"
#: The slow tests of the main suite. `make test` should take about three minutes on two cores.
#: build/test-logs/*/durations.txt shows the time of each file and test.
SMOKE = INTEGRATION / "smoke"

#: The tools that `make test` installs, and the requirements that need no installation.
MAIN_REQUIREMENTS = frozenset(
    {"java", "cpp", "chromium", "npm", "tmux"}
    | {"root", "mount", "open-files", "unlimited-file-size", "ipv6", "time-slices"}
)


def has_only_extra_tests(file: Path) -> bool:
    """Return whether a file's location alone puts all its tests in the extra suite."""
    return file.is_relative_to(INTEGRATION) and not file.is_relative_to(SMOKE)


def suite_of(file: Path, needs: Collection[str], *, is_slow: bool) -> str:
    """Return the suite of a test in this file with these requirements."""
    if is_slow and not file.is_relative_to(SMOKE):
        return "extra"
    return "main" if MAIN_REQUIREMENTS.issuperset(needs) else "extra"
