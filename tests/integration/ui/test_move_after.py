"""The overview shows the wait of a failing service, and its buttons end or prolong that wait."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from playwright.sync_api import BrowserContext, expect

from tests.support.live.harness import wait_for
from tests.support.live.managed import crash, managed, programs, wait_copies
from tests.support.ui.browser import Tab, finish
from tests.support.ui.shop import OPTIONS, Shop

pytestmark = pytest.mark.needs("chromium", "npm")

RULES = '<root><application name="shop"><failover>together</failover></application></root>'
PROGRAMS = programs(
    {"shop": ("web",)},
    {"web": "sh -c 'test -e %(here)s/broken && exit 1; exec sleep 1000'"},
    {"web": "startsecs = 1\nstartretries = 0"},
)


def confirm(tab: Tab, label: str) -> None:
    tab.button(label).click()
    tab.dialog.get_by_role("button", name=label).click()
    finish(tab, label)
    tab.page.mouse.move(0, 0)


def test_problem_shows_the_wait_and_offers_a_pause_and_a_move(
    tmp_path: Path, context: BrowserContext
) -> None:
    with managed(tmp_path, RULES, OPTIONS, PROGRAMS) as cluster:
        shop = Shop(cluster, "shop:web")
        alpha = shop.supervisords["alpha"]
        wait_for(lambda: alpha.info("shop:web")["statename"] == "RUNNING", cluster.logs)
        tab = Tab(context, shop.admin, "overview")

        (alpha.directory / "broken").touch()
        crash(cluster, "shop:web", "alpha")
        countdown = re.compile(r"failing on alpha for \d+ s\. In about 5 min, shop tries beta")
        expect(tab.main).to_contain_text(countdown)

        confirm(tab, "Pause shop")
        expect(tab.main).to_contain_text("paused")
        assert shop.admin.post("resume", {"applications": "shop"}).status == 200

        confirm(tab, "Move shop to beta")
        wait_copies(cluster, "shop:web", ["beta"])
