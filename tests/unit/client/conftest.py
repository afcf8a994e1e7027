"""Fixtures for the tests of the Python client."""

from __future__ import annotations

from tests.support.client.fixtures import context, listen, make_agent, publisher

__all__ = ["context", "listen", "make_agent", "publisher"]
