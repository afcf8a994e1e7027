"""The web UI shows the progress of an update, and its result."""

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
command = sleep {}
startsecs = 0
failover = together
"""


def test_banner_and_application_follow_an_update(context: BrowserContext, tmp_path: Path) -> None:
    with managed(tmp_path, RULES, OPTIONS, PROGRAMS + BLOG.format(1000)) as cluster:
        tab = Tab(context, Shop(cluster).admin, "application?name=blog")
        for conf in (Path(host.conf) for host in cluster.by_name.values()):
            conf.write_text(conf.read_text().replace(BLOG.format(1000), BLOG.format(2000)))

        cluster.by_name["alpha"].rpc().supvisors.begin_deployment("", "", 1, 300, 3)
        for text in "to stay up for 3 s.", "Update 1 of blog succeeded.":
            expect(tab.page.locator(".banner")).to_contain_text(text, timeout=30_000)
            expect(tab.main.locator(".deployments")).to_contain_text(text)
        assert tab.inspect("application-deployment") == []
