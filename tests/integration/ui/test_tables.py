"""Uses the tables of the web UI, and checks the effect of their actions at the supervisords."""

from __future__ import annotations

import pytest
from playwright.sync_api import BrowserContext, expect

from tests.support.live.harness import wait_for
from tests.support.ui.browser import Tab, finish
from tests.support.ui.shop import Shop

pytestmark = [pytest.mark.needs("chromium", "npm"), pytest.mark.long("live-long")]

#: Records each moment at which the head of the detail panel and the table of copies disagree.
RECORD_CONTRADICTIONS = """(panel) => {
    window.contradictions = [];
    new MutationObserver(() => {
        const head = panel.querySelector(".head").textContent;
        const host = /RUNNING.*?, on (beta|gamma)/.exec(head)?.[1] ?? "";
        const running = [...panel.querySelectorAll("[role=row]")]
            .filter((row) => row.textContent.includes("RUNNING"))
            .map((row) => row.firstChild.textContent);
        if (running.join() !== host) contradictions.push(`${head} / ${running}`);
    }).observe(panel, { subtree: true, childList: true, characterData: true });
}"""


def test_rows_are_sorted_and_acted_on(context: BrowserContext, shop: Shop) -> None:
    tab = Tab(context, shop.admin, "processes")
    expect(tab.row("shop:db")).to_contain_text("1/1")
    expect(tab.row("shop:db")).to_contain_text("B")
    tab.main.get_by_label("Search").fill(":")  # every process, including the agent
    tab.button("Memory").click()
    tab.page.mouse.move(0, 0)
    expect(tab.grid("Processes").get_by_role("row").nth(1)).to_contain_text("supvisors:supvisors")
    expect(tab.button("Start process shop:db")).to_be_disabled()
    for name in ("shop:web_9", "shop:web_10"):
        tab.main.get_by_label(f"Select {name}").click()
    assert tab.inspect("tables-1") == []
    colour = "(button) => getComputedStyle(button).color"
    assert len({tab.button(f"{v} selected").evaluate(colour) for v in ("Restart", "Stop")}) == 2
    tab.button("Stop selected").click()
    tab.button("Stop 2 processes").click()
    expect(tab.dialog).to_contain_text("2 done")
    assert not shop.pids("shop:web_9", "shop:web_10")
    tab.button("Close").click()
    expect(tab.row("shop:web_9")).to_contain_text("0/0")
    tab.go("processes?show=process:shop:db&tab=copies")
    tab.button("Move the copy on beta").click()
    tab.dialog.get_by_label("Target host").select_option("gamma")
    tab.detail.evaluate(RECORD_CONTRADICTIONS)
    tab.button("Move shop:db").click()
    finish(tab, "Move shop:db")
    assert shop.places("shop:db") == ["gamma"]
    expect(tab.grid("Copies").get_by_role("row", name="gamma")).to_contain_text("RUNNING")
    assert tab.page.evaluate("contradictions") == []
    assert tab.inspect("tables-2") == []


def test_a_process_starts_on_the_serving_host_and_the_log_level_applies_to_any_host(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.admin, "processes?show=process:tool:idle")
    tab.button("More actions").click()
    tab.button("Start on gamma").click()
    tab.button("Start tool:idle on gamma").click()
    finish(tab, "Start tool:idle on gamma")
    assert shop.places("tool:idle") == ["gamma"]
    tab.go("hosts?show=host:beta")
    tab.button("Set log level").click()
    tab.dialog.get_by_label("Level").select_option("warn")
    tab.button("Set the log level of beta").click()
    finish(tab, "Set the log level of beta")
    wait_for(lambda: "log level changed level=warn" in shop.supervisords["beta"].agent_log())
    tab.wait_consistent(shop.conf)
