"""Fixtures for the tests of the HTTP server."""

from __future__ import annotations

from tests.support.web.fixtures import fresh, host

__all__ = ["fresh", "host"]
