"""The page of an application shows its ready standbys, and why other hosts are none."""

from __future__ import annotations

from pathlib import Path

import pytest
from playwright.sync_api import BrowserContext, expect

from tests.support.live.managed import managed
from tests.support.ui.browser import Tab
from tests.support.ui.shop import OPTIONS, PROGRAMS, RULES, Shop

pytestmark = pytest.mark.needs("chromium", "npm")

BLOG = """
[program:blog]
command = sleep 1000
startsecs = 0
failover = together
"""


def test_standbys_of_an_application_follow_a_drain(context: BrowserContext, tmp_path: Path) -> None:
    with managed(tmp_path, RULES, OPTIONS, PROGRAMS + BLOG) as cluster:
        shop = Shop(cluster)
        tab = Tab(context, shop.admin, "application?name=blog")
        standbys = tab.main.locator(".standbys")
        expect(standbys).to_have_text("Ready standbys: beta, gamma")

        shop.admin.post("addresses/gamma/drain")
        expect(standbys).to_have_text("Ready standbys: beta (gamma is drained)")
        assert tab.inspect("application-standbys") == []
