"""The installation page, and its sections about uv."""

from __future__ import annotations

from tests.support.debian.pages import sections
from tests.support.tree import ROOT

PAGE = sections((ROOT / "docs" / "install.md").read_text())
#: test_uv.py runs these sections.
UV = "Install with uv"
UV_TAKE_OVER = "Take over from an existing Supervisor"
UV_NEW = "Set up a host without Supervisor"
REMOVE_UV = "Remove a uv installation"
