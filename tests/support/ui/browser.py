"""Drives a real Chromium. A script error or a CSP violation in any tab fails the test."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from playwright.sync_api import Browser, BrowserContext, Locator, Page, expect, sync_playwright

from tests.support.cli.harness import run
from tests.support.live.cluster import LONG
from tests.support.live.harness import TIMEOUT_S, wait_for
from tests.support.runner.requirements import AXE, REQUIREMENTS
from tests.support.tree import ROOT
from tests.support.web.harness import Caller

ARTEFACTS = ROOT / "build" / "screenshots"
VIEWS = "overview hosts applications processes timeline settings".split()
#: The tables list these only while they have a problem.
OWN = re.compile(r"supvisors(_http)?(:|$)")
VIOLATIONS = """addEventListener("securitypolicyviolation",
    (event) => reportError(new Error(`CSP: ${event.violatedDirective} ${event.blockedURI}`)))"""
#: Messages of success would fade before a test on a busy machine has read them.
NO_FADING = """addEventListener("DOMContentLoaded",
    () => document.documentElement.style.setProperty("--fade-after", "3600s"))"""
SMALL_TARGETS = """[...document.querySelectorAll(
        "button, .button, input, select, nav a, [role=rowgroup] > *")]
    .filter((each) => each.offsetWidth && Math.min(each.offsetWidth, each.offsetHeight) < 44)
    .map((each) => `too small for a finger: ${each.outerHTML}`)"""
ROWS = """(grids) => grids.flatMap((grid) => [...grid.querySelectorAll("[role=rowgroup] > *")])
    .map((row) => [...row.children].map((cell) => cell.textContent))"""


@contextmanager
def chromium(*, is_whole: bool = LONG) -> Iterator[Browser]:
    """Launch Debian's Chromium. Its headless shell has the same engine at a third of the cost."""
    whole, shell = map(shutil.which, ("chromium", "chromium-headless-shell"))
    path = (is_whole and whole) or shell or whole
    assert path, f"Chromium was not found: {REQUIREMENTS['chromium'].fix}"
    expect.set_options(timeout=1000 * TIMEOUT_S)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=path, args=["--disable-gpu"])


@contextmanager
def profile(browser: Browser, **options: Any) -> Iterator[BrowserContext]:
    """Yield a browser context with its own storage, as one user would have."""
    faults: list[str] = []
    options = {"viewport": {"width": 1280, "height": 800}, **options}
    with browser.new_context(**options) as context:
        context.set_default_timeout(1000 * TIMEOUT_S)
        context.add_init_script(VIOLATIONS)
        context.add_init_script(NO_FADING)
        context.on("weberror", lambda each: faults.append(f"{each.error} {each.error.stack}"))
        yield context
        for page in context.pages:
            page.evaluate("0")  # its last errors arrive
    assert not faults, faults


class Tab:
    """A browser tab, with locators for the parts of the web UI."""

    def __init__(self, context: BrowserContext, target: Caller | str, view: str = "") -> None:
        if isinstance(target, Caller):
            target = f"{target.url}/#token={target.token}" if target.token else target.url
        self.page: Page = context.new_page()
        self.header = self.page.get_by_role("banner")
        self.main = self.page.get_by_role("main")
        self.detail = self.page.get_by_role("complementary")
        self.dialog = self.page.get_by_role("dialog")
        self.page.goto(target)
        self.page.evaluate("window.isFirstLoad = true")
        if view:
            self.wait_live()
            self.go(view)

    def go(self, view: str) -> None:
        """Follow a link, and wait until it is painted."""
        self.page.evaluate("(view) => { location.hash = `/${view}` }", view)
        self.painted()

    def painted(self) -> None:
        self.page.evaluate(
            """new Promise((done) => setTimeout(() =>
                requestAnimationFrame(() => requestAnimationFrame(done))))"""
        )

    def wait_live(self) -> None:
        expect(self.header).to_contain_text("● live")

    def button(self, name: str) -> Locator:
        return self.page.get_by_role("button", name=name, exact=True)

    def grid(self, name: str) -> Locator:
        return self.page.get_by_role("grid", name=name, exact=True)

    def row(self, name: str) -> Locator:
        return self.main.get_by_role("row").filter(has=self.page.get_by_text(name, exact=True))

    def rows(self, grid: str) -> list[list[str]]:
        found: list[list[str]] = self.grid(grid).evaluate_all(ROWS)
        return found

    def command_result(self, title: str) -> Locator:
        """Return the progress or the outcome of the last command with this title."""
        return self.page.get_by_role("listitem").filter(has=self.button(f"Close: {title}")).first

    def keys(self, *keys: str) -> None:
        for key in keys:
            self.page.keyboard.press(key)

    def wait_answered(self) -> None:
        for waiting in ("Loading…", "Reading the journal…"):
            expect(self.page.locator("body")).not_to_contain_text(waiting)
        self.painted()

    def wait_consistent(self, conf: Path) -> None:
        """Wait until the UI agrees with `supvisors status`, and check that it was not reloaded."""
        self.wait_live()
        self.page.mouse.move(0, 0)
        wait_for(
            lambda: self._shown() == _expected_from_status(conf),
            lambda: f"{self._shown()}\n{_expected_from_status(conf)}",
            every_s=0.5,
        )
        assert self.page.evaluate("window.isFirstLoad"), "the page was loaded again"

    def _shown(self) -> dict[str, Any]:
        shown: dict[str, Any] = {"cluster": self.page.locator(".cluster").text_content()}
        shown["cluster"] = shown["cluster"].replace("✕ no master", " master ").lstrip("◐■? ")
        for view in ("Hosts", "Applications", "Processes"):
            self.go(view.lower())
            rows = self.rows(view)
            shown[view] = {
                row[0]: row[1]
                if view == "Applications"
                else row[1][2:].removesuffix(", last known")
                for row in rows
                if not OWN.match(row[0])
            }
        rows = [row for row in rows if not OWN.match(row[0])]
        places = {row[0]: row[2].replace(" (last known)", "") for row in rows if row[2] != "—"}
        return shown | {"places": {name: set(on.split(", ")) for name, on in places.items()}}

    def inspect(self, name: str) -> list[str]:
        """Save a screenshot, and return the axe violations and any horizontal overflow."""
        self.page.screenshot(path=ARTEFACTS / f"{name}.png", caret="initial")
        if not self.page.evaluate("'axe' in window"):
            self.page.evaluate(AXE.read_text())
        found = self.page.evaluate(
            """async () => {
                const options = { preload: false, resultTypes: ["violations"] };
                const { violations } = await axe.run(options);
                const boxes = document.querySelectorAll("html, main, .box, .scroll, dialog");
                return [
                    ...violations.flatMap(({ id, nodes }) => nodes.map((n) => `${id} ${n.html}`)),
                    ...[...boxes].filter((box) => box.scrollWidth > box.clientWidth + 1)
                        .map((box) => `too wide: ${box.tagName} ${box.className}`),
                ];
            }"""
        )
        return [f"{name}: {each}" for each in found]


def _expected_from_status(conf: Path) -> dict[str, Any]:
    status = json.loads(run("status", "--json", "-c", conf).stdout)
    for key in ("applications", "processes"):
        status[key] = [each for each in status[key] if not OWN.match(each["application_name"])]
    hosts = {each["address_name"]: each["statename"] for each in status["addresses"]}
    named = {f"{p['application_name']}:{p['process_name']}": p for p in status["processes"]}
    count = f"{list(hosts.values()).count('RUNNING')}/{len(hosts)} hosts"
    state = status["supvisors"]["statename"]
    unusual_state = "" if state in ("OPERATION", "DEPLOYMENT") else f"{state} "
    applications = {}
    for body in status["applications"]:
        health = status["application_health"][body["application_name"]]
        is_stopped = (health, body["statename"]) == ("Healthy", "STOPPED")
        applications[body["application_name"]] = "Stopped" if is_stopped else health
    return {
        "cluster": f"{unusual_state}master {status['master']}{count}",
        "Hosts": hosts,
        "Applications": applications,
        "Processes": {name: body["statename"] for name, body in named.items()},
        "places": {name: set(p["addresses"]) for name, p in named.items() if p["addresses"]},
    }


def finish(tab: Tab, title: str, word: str = "done") -> None:
    """Wait for the outcome of a command, and dismiss it."""
    expect(tab.command_result(title)).to_be_visible()
    expect(tab.command_result(title)).not_to_contain_text("in progress")
    assert f" {word}" in tab.command_result(title).inner_text()
    tab.button(f"Close: {title}").click()
