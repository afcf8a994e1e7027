"""The timeline's incidents and the tables' layout on three real hosts. The tests run in order."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator

import pytest
from playwright.sync_api import BrowserContext, expect

from tests.support.cli.harness import run
from tests.support.live.harness import wait_for
from tests.support.ui.browser import Tab
from tests.support.ui.shop import Shop
from tests.support.ui.showcase import showcase

pytestmark = pytest.mark.needs("chromium", "npm")

EDGES = """(row) => [...row.children].map((cell) => cell.getBoundingClientRect())
    .map(({ left, right }) => [Math.round(left), Math.round(right)])"""
OVERFLOW_OF_A_LONG_NAME = """(cell) => {
    cell.querySelector("a").textContent = "example:example_web";
    return cell.scrollWidth - cell.clientWidth;
}"""


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    with showcase(tmp_path_factory.mktemp("showcase")) as running:
        yield running


def test_names_fit_beside_the_detail_panel(context: BrowserContext, shop: Shop) -> None:
    tab = Tab(context, shop.admin, "processes?show=process:shop:database")
    name = tab.main.locator("[role=gridcell].col-name").first
    for width_px in (1100, 1280, 1366, 1440, 1920):
        tab.page.set_viewport_size({"width": width_px, "height": 800})
        assert name.evaluate(OVERFLOW_OF_A_LONG_NAME) == 0, width_px


def test_titles_line_up_with_their_columns_on_a_phone(context: BrowserContext, shop: Shop) -> None:
    tab = Tab(context, shop.admin, "overview")
    tab.page.set_viewport_size({"width": 390, "height": 844})
    for view in ("Hosts", "Applications", "Processes"):
        tab.go(view.lower())
        rows = tab.grid(view).get_by_role("row")
        assert rows.nth(0).evaluate(EDGES) == rows.nth(1).evaluate(EDGES), view


def test_failover_is_one_row_whose_duration_covers_the_outage(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.admin, "timeline")
    expect(tab.header).to_contain_text("Healthy")
    shop.gate.touch()
    shop.cluster.kill_host("beta")
    killed_s = time.monotonic()
    incident = tab.main.get_by_role("gridcell", name=re.compile("^beta stopped responding"))
    expect(incident).to_contain_text("shop:database moved to gamma; shop is down now")
    shortest_s = time.monotonic() - killed_s
    shop.gate.unlink()
    summary = re.compile(r"responding; shop moved to gamma; down for up to ([\d.]+)")
    expect(incident).to_contain_text(summary)
    found = summary.search(incident.inner_text())
    assert found is not None
    assert shortest_s <= float(found[1]) <= time.monotonic() - killed_s + 5

    # The command line has the same incident, also on a host without an HTTP server.
    assert found[0] in run("history", "-c", shop.conf).stdout
    wait_for(lambda: summary.search(run("history", "-c", shop.supervisords["alpha"].conf).stdout))

    timeline = tab.grid("Timeline")
    expect(timeline).not_to_contain_text("is no longer Down")
    incident.get_by_text("entries").click()
    expect(timeline).to_contain_text("is no longer Down")
    assert tab.inspect("incident") == []
    tab.keys("Enter")
    expect(timeline).not_to_contain_text("is no longer Down")
    tab.main.get_by_label("Search").fill("no longer")
    expect(timeline.get_by_role("row")).to_contain_text([found[0], "is no longer Down"])

    shop.http_host.supervisord.ctl("restart", "supvisors:supvisors")
    later = Tab(context, shop.admin, "timeline?wrong=1")
    expect(later.grid("Timeline")).to_contain_text(found[0])


def test_internal_entries_of_a_reboot_are_hidden(context: BrowserContext, shop: Shop) -> None:
    tab = Tab(context, shop.admin, "timeline?kind=all")
    tab.page.set_viewport_size({"width": 1280, "height": 2400})
    shop.cluster.start("beta")
    timeline = tab.grid("Timeline")
    for text in ("CHECKING", "supvisors:supvisors"):
        expect(timeline).to_contain_text(text)
    tab.go("timeline")
    timeline.get_by_role("gridcell", name="beta is back").get_by_text("entries").click()
    expect(timeline).not_to_contain_text(re.compile("CHECKING|supvisors:supvisors"))
