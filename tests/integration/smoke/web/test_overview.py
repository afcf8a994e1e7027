"""After a host is killed, the first screen explains the damage, and its buttons repair it.

The same steps run in Chromium and in Firefox. They read only what is on the screen without
scrolling, and act only with the mouse and the keyboard.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, BrowserContext, ViewportSize, expect

from tests.support.live.harness import wait_for
from tests.support.live.managed import copies, managed, wait_copies
from tests.support.ui.browser import Tab, profile
from tests.support.ui.firefox import firefox
from tests.support.ui.shop import OPTIONS, PROGRAMS, Shop

#: Everything starts on beta. The database fails over to gamma, and the web servers do not.
RULES = """<root><application name="shop"><start_sequence>1</start_sequence>
<program name="db"><start_sequence>1</start_sequence><required>true</required>
<addresses>beta, gamma</addresses>
<running_failure_strategy>RESTART_PROCESS</running_failure_strategy></program>
<program pattern="web_"><start_sequence>2</start_sequence><addresses>beta, alpha</addresses>
<running_failure_strategy>CONTINUE</running_failure_strategy></program>
</application></root>"""
WEB_SERVERS = ("shop:web_9", "shop:web_10")
DESKTOP: ViewportSize = {"width": 1280, "height": 720}
PHONE: ViewportSize = {"width": 390, "height": 844}

HEALTH = "[aria-label='Cluster health']"
PROBLEMS = "[aria-label=Problems]"
#: Returns the text and the centre of each element whose top and bottom are on the screen.
ON_SCREEN = """(selector) => [...document.querySelectorAll(selector)].flatMap((element) => {
    const { left, right, top, bottom } = element.getBoundingClientRect();
    const x = Math.round((left + right) / 2);
    const shows = (y) => element.contains(document.elementFromPoint(x, y));
    if (!shows(top + 2) || !shows(bottom - 2) || element.ariaDisabled === "true") return [];
    return [[element.innerText.replace(/\\s+/g, " ").trim(), x, Math.round((top + bottom) / 2)]];
})"""
RECORD_FLIGHTS = """void (() => {
    const { animate } = Element.prototype;
    window.flights = [];
    Element.prototype.animate = function (frames, options) {
        flights.push(`${this.dataset.cursor} ${this.closest("[role=group]").ariaLabel}`);
        return animate.call(this, frames, options);
    };
})()"""


def chips(card: str) -> str:
    return f"[aria-label=Map] [aria-label='{card}'] .chip"


@dataclass(frozen=True)
class Operator:
    """A person in front of either browser."""

    evaluate: Callable[[str], Any]
    click: Callable[[int, int], None]
    type: Callable[[str], None]

    def texts(self, selector: str) -> list[str]:
        return [text for text, _, _ in self._on_screen(selector)]

    def sees(self, selector: str, pattern: str) -> tuple[int, int]:
        """Wait until a matching element is on the screen, and return its centre."""
        found = wait_for(
            lambda: [
                (x, y) for text, x, y in self._on_screen(selector) if re.search(pattern, text)
            ],
            lambda: f"{pattern} in {self.texts(selector)}\n{self.texts('main')}",
            every_s=0.1,
        )
        return found[0]

    def presses(self, selector: str, label: str) -> None:
        self.click(*self.sees(selector, f"^{re.escape(label)}$"))

    def _on_screen(self, selector: str) -> Any:
        return self.evaluate(f"({ON_SCREEN})({json.dumps(selector)})")


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    with managed(tmp_path, RULES, OPTIONS, PROGRAMS) as cluster:
        yield Shop(cluster)


def lose_a_host(operator: Operator, shop: Shop) -> None:
    operator.sees(HEALTH, "Healthy")
    for name in ("shop:db", *WEB_SERVERS):
        operator.sees(chips("beta"), f"^{name} running")
    assert not [text for text in operator.texts(".chip") if "supvisors" in text]
    operator.evaluate(RECORD_FLIGHTS)
    shop.cluster.kill_host("beta")
    wait_copies(shop.cluster, "shop:db", ["gamma"], "alpha", "gamma")


def read_the_first_screen(operator: Operator) -> None:
    # Is the cluster healthy?
    operator.sees(HEALTH, "Degraded 2 of 3 hosts up")
    operator.sees(f"{PROBLEMS} h3", "^beta is down: 1 process moved")
    # Where does the database run?
    operator.sees(f"{PROBLEMS} li li", "^shop:db moved to gamma")
    # What did not fail over, and why?
    for name in WEB_SERVERS:
        operator.sees(f"{PROBLEMS} li li", f"{name}.*because it has no failover rule")


def read_the_map(operator: Operator) -> None:
    operator.sees(chips("gamma"), "^shop:db running")
    operator.sees(".map-card.lost .chips p", "^1 process moved to gamma")
    assert "process:shop:db gamma" in operator.evaluate("flights")
    for name in WEB_SERVERS:
        operator.sees(chips("beta"), f"^{name} lost")
    for name in ("shop:db", *WEB_SERVERS):
        assert sum(text.startswith(name) for text in operator.texts(".chip")) == 1


def repair_with_buttons(operator: Operator, shop: Shop) -> None:
    for name in WEB_SERVERS:
        operator.presses(f"{PROBLEMS} button", f"Start {name}")
        operator.sees("dialog tr", f"^1 start {name} alpha")
        assert not copies(shop.cluster, name, "alpha", "gamma")
        operator.presses("dialog button", f"Start {name}")
        wait_copies(shop.cluster, name, ["alpha"], "alpha", "gamma")
        operator.sees(chips("alpha"), f"^{name} running")
        operator.sees(f"{PROBLEMS} li li", f"{name}.* moved to alpha")
    operator.presses(f"{PROBLEMS} button", "Mark beta as switched off")
    operator.presses("dialog input", "")
    operator.type("beta")
    operator.presses("dialog button", "Mark beta as switched off")
    operator.sees(HEALTH, "Healthy")
    assert copies(shop.cluster, "shop:db", "alpha", "gamma") == ["gamma"]


@pytest.mark.needs("chromium", "npm")
def test_first_screen_explains_a_lost_host_and_buttons_repair_it(
    browser: Browser, shop: Shop
) -> None:
    with profile(browser, viewport=DESKTOP) as context:
        tab = Tab(context, shop.admin)
        operator = Operator(tab.page.evaluate, tab.page.mouse.click, tab.page.keyboard.type)
        lose_a_host(operator, shop)
        read_the_first_screen(operator)
        read_the_map(operator)
        assert tab.inspect("overview-degraded") == []

        tab.page.set_viewport_size(PHONE)
        read_the_first_screen(operator)
        assert tab.inspect("overview-degraded-phone") == []
        tab.page.set_viewport_size(DESKTOP)

        tab.page.emulate_media(reduced_motion="reduce")
        operator.evaluate("flights.length = 0")
        repair_with_buttons(operator, shop)
        assert operator.evaluate("flights") == []

        operator.presses("main a", "By application")
        expect(tab.page).to_have_url(re.compile("by=application"))
        operator.sees("[aria-label=Map] [aria-label=shop] .health-badge", "Healthy")
        operator.sees(chips("shop"), "db on gamma")

        tab.keys("Tab", "ArrowRight")
        shown = tab.main.get_by_role("group", name="Map")
        expect(shown.get_by_role("link").first).to_be_focused()
        tab.keys("ArrowDown", "Enter")
        expect(tab.page).to_have_url(re.compile("show=process:ntp:ntp"))

        tab.go("applications")
        day = re.compile(r"Last 24 hours: .*degraded .*healthy .*no data for 23 h")
        expect(tab.row("shop").get_by_role("img", name=day)).to_be_visible()


@pytest.mark.long("live-long")
@pytest.mark.needs("chromium", "npm")
def test_console_of_a_star_explains_a_lost_host_and_buttons_repair_it(
    context: BrowserContext, tmp_path: Path
) -> None:
    """gamma, which serves the web UI, is a member, so the problems come from the director alpha."""
    options = "cluster = star\ndirectors = alpha\nconsoles = gamma"
    with managed(tmp_path, RULES, options, PROGRAMS) as cluster:
        shop = Shop(cluster)
        tab = Tab(context, shop.admin)
        operator = Operator(tab.page.evaluate, tab.page.mouse.click, tab.page.keyboard.type)
        lose_a_host(operator, shop)
        read_the_first_screen(operator)
        repair_with_buttons(operator, shop)


@pytest.mark.long("live-long")
@pytest.mark.needs("firefox")
def test_main_flows_work_in_firefox(shop: Shop, tmp_path: Path) -> None:
    with firefox(tmp_path / "firefox") as tab:
        tab.open(f"{shop.admin.url}/#token={shop.admin.token}", DESKTOP)
        operator = Operator(tab.evaluate, tab.click, tab.type)
        lose_a_host(operator, shop)
        read_the_first_screen(operator)
        read_the_map(operator)
        repair_with_buttons(operator, shop)
        operator.presses(chips("gamma"), "shop:db running")
        operator.sees("aside [role=log] p", "open at gamma")
        operator.presses("aside a", "Tail")
        operator.presses("aside [aria-label='Open in the log viewer']", "")
        operator.presses("main input[type=search]", "")
        operator.type("GAMMA")
        operator.sees("main mark", "^gamma$")
        for view, row in (
            ("Hosts", "beta.*SILENT"),
            ("Applications", "shop.*Healthy"),
            ("Timeline", "an operator.* started shop:web_10"),
            ("Processes", "shop:db.*RUNNING.*gamma"),
        ):
            operator.presses("nav a", view)
            operator.sees(f"[aria-label={view}] [role=row]", row)
        operator.presses("main [role=row] a", "shop:db")
        operator.presses("aside button", "Stop")
        operator.presses("button", "Stop shop:db")
        wait_copies(shop.cluster, "shop:db", [], "alpha", "gamma")
