"""Fixtures for the tests of the web UI."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, BrowserContext

from tests.support.live.managed import managed
from tests.support.ui.browser import chromium, profile
from tests.support.ui.shop import OPTIONS, PROGRAMS, RULES, Shop


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """A browser for one test file, because Playwright's event loop would disturb other tests."""
    with chromium() as launched:
        yield launched


@pytest.fixture
def context(browser: Browser) -> Iterator[BrowserContext]:
    with profile(browser) as made:
        yield made


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    """Three hosts that the tests of a file share, so those tests must run in order."""
    with managed(tmp_path_factory.mktemp("shop"), RULES, OPTIONS, PROGRAMS) as cluster:
        yield (shop := Shop(cluster))
        assert "Traceback" not in shop.http_host.log() + cluster.logs()
