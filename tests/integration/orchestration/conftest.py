"""Fixtures of the orchestration scenarios, and their expected failures."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.integration.orchestration.scenario import Scenario
from tests.support.expected_failures import mark_live_test


def pytest_itemcollected(item: pytest.Item) -> None:
    mark_live_test(item)


@pytest.fixture
def scenario(tmp_path: Path) -> Iterator[Scenario]:
    """A scenario whose cluster the test configures and starts."""
    with ExitStack() as stack:
        yield Scenario(tmp_path, stack)
