"""The installation page, and its sections about uv."""

from __future__ import annotations

from tests.support.debian.pages import sections
from tests.support.docs.pages import chapter, read

#: test_going_back.py runs this part of the page.
GOING_BACK = chapter("install.md", "Go back to plain Supervisor")
PAGE = sections(read("install.md").replace(GOING_BACK, ""))
#: test_uv.py runs these sections.
UV = "Install with uv"
UV_TAKE_OVER = "Take over from an existing Supervisor"
UV_NEW = "Set up a host without Supervisor"
REMOVE_UV = "Remove a uv installation"
