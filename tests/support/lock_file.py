"""Reads `requirements.lock`."""

from __future__ import annotations

import re

from tests.support.tree import ROOT


def entries() -> dict[str, str]:
    """Return the lock file's entry for each package, by name."""
    text = (ROOT / "requirements.lock").read_text()
    found = re.split(r"^(?=[a-z])", text, flags=re.M)[1:]
    return {entry.partition("==")[0]: entry for entry in found}
