"""Reads `expected_failures.toml`, the list of tests that fail because of a known issue."""

from __future__ import annotations

import tomllib
from pathlib import Path
from typing import Final

import pytest

FILE: Final = Path(__file__).with_suffix(".toml")
KNOWN_ISSUES: Final = "docs/guarantees.md"


class WrongOutcomeError(Exception):
    """A scenario reached its final check, and the cluster did the wrong thing.

    This is the only error that counts as an expected failure. It is deliberately not an
    `AssertionError`, so that a failed precondition or a timeout still fails the test run.
    """


def live_failures() -> dict[str, str]:
    """Return the names of the live tests that must fail, each with its anchor in `KNOWN_ISSUES`."""
    entries: dict[str, str] = tomllib.loads(FILE.read_text()).get("live", {})
    return entries


def mark_live_test(item: pytest.Item) -> None:
    """Mark a live test as a strict expected failure if the file lists it."""
    if anchor := live_failures().get(item.name):
        reason = f"{KNOWN_ISSUES}#{anchor}"
        item.add_marker(pytest.mark.xfail(reason=reason, raises=WrongOutcomeError, strict=True))
