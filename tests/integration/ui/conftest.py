"""Fixtures for the tests of the web UI."""

from __future__ import annotations

from tests.support.ui.fixtures import browser, context, shop

__all__ = ["browser", "context", "shop"]
