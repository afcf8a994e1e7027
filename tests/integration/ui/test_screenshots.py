"""Saves every view in `build/screenshots/`, and checks each with axe.

The files are named STATE-WIDTH-THEME-VIEW.png. The degraded cluster is made from the healthy one.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from xmlrpc.client import Fault

import pytest
from playwright.sync_api import Browser, expect

from tests.support.live.managed import wait_copies
from tests.support.ui.browser import SMALL_TARGETS, Tab, profile
from tests.support.ui.shop import Shop
from tests.support.ui.showcase import showcase

pytestmark = [
    pytest.mark.needs("chromium", "npm"),
    pytest.mark.long("live-long"),
    pytest.mark.saturates,
]

LINKS = {
    "overview": "overview",
    "overview-by-application": "overview?by=application",
    "hosts": "hosts",
    "applications": "applications",
    "processes": "processes",
    "timeline": "timeline",
    "settings": "settings",
    "logs-empty": "logs",
    "logs": "logs?of=shop:*,office:printer",
    "application": "application?name=station",
    "application-processes": "application?name=shop&section=processes",
    "process-detail": "processes?show=process:shop:database",
    "process-copies": "processes?show=process:station:camera&tab=copies",
    "process-statistics": "processes?show=process:shop:database&tab=statistics",
    "host-detail": "hosts?show=host:beta",
    "host-what-if": "hosts?show=host:alpha&tab=what+if",
    "cluster-detail": "overview?show=cluster",
    "api": "api",
}
CLIPPED_TITLES = """[...document.querySelectorAll(".data-table [role=columnheader]")]
    .filter((title) => title.scrollWidth > title.clientWidth)
    .map((title) => `clipped title: ${title.textContent}`)"""


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    with showcase(tmp_path_factory.mktemp("showcase")) as running:
        yield running


@pytest.fixture(scope="module", params=["healthy", "degraded"])
def state(request: pytest.FixtureRequest, shop: Shop) -> str:
    if request.param == "degraded":
        with suppress(Fault):  # it exits at once
            shop.supervisords["alpha"].rpc().supervisor.startProcess("office:printer")
        shop.cluster.kill_host("beta")
        wait_copies(shop.cluster, "shop:web_2", ["gamma"], "alpha", "gamma")
    return str(request.param)


@pytest.mark.parametrize("look", ["light", "dark"])
@pytest.mark.parametrize(("width_px", "height_px"), [(1440, 900), (390, 844)])
def test_every_view_is_saved_and_passes_accessibility_checks(
    browser: Browser, shop: Shop, state: str, width_px: int, height_px: int, look: str
) -> None:
    faults = []
    viewport = {"width": width_px, "height": height_px}
    with profile(browser, viewport=viewport, color_scheme=look) as context:
        tab = Tab(context, shop.admin, "overview")
        expect(tab.header).to_contain_text(state.capitalize())

        def inspect(name: str) -> None:
            tab.wait_answered()
            faults.extend(tab.inspect(f"{state}-{width_px}-{look}-{name}"))
            faults.extend(tab.page.evaluate(SMALL_TARGETS) if width_px == 390 else [])
            faults.extend(tab.page.evaluate(CLIPPED_TITLES))

        for name, link in LINKS.items():
            tab.go(link)
            inspect(name)
        tab.go(LINKS["process-detail"])
        for noun in ("actions", "tabs"):
            tab.button(f"More {noun}").click()
        inspect("process-more")
        tab.go("application?name=shop")
        tab.button("Restart").click()
        inspect("dialog")
        tab.keys("Escape", "?")
        inspect("keys")
    assert not faults, "\n".join(faults)
