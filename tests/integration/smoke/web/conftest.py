"""Fixtures for the smoke tests of the HTTP server and the web UI."""

from __future__ import annotations

from tests.support.ui.fixtures import browser, context, shop
from tests.support.web.fixtures import fresh, host

__all__ = ["browser", "context", "fresh", "host", "shop"]
