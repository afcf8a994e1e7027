"""A new user's first minutes with the demo, and the accessibility of every view."""

from __future__ import annotations

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import pytest
from playwright.sync_api import Browser, BrowserContext, expect

from tests.architecture.tree import ROOT
from tests.live.cluster import LONG
from tests.live.harness import TIMEOUT_S, wait_for
from tests.page.browser import VIEWS, Tab, profile
from tests.web.harness import succeed

pytestmark = pytest.mark.needs("chromium", "npm")

DETAILS = {
    "why": "process:office:printer",
    "facts": "process:shop:database&tab=details",
    "rules": "process:shop:database&tab=rules",
    "statistics": "process:shop:database&tab=statistics",
    "own-timeline": "host:beta&tab=timeline",
    "host": "host:alpha&tab=statistics",
    "site": "site",
    "application": "application:shop",
}
SMALL_TARGETS = """[...document.querySelectorAll(
        "button, .button, input, select, nav a, [role=rowgroup] > *")]
    .filter((each) => each.offsetWidth && Math.min(each.offsetWidth, each.offsetHeight) < 44)
    .map((each) => `too small for a finger: ${each.outerHTML}`)"""


@dataclass(frozen=True)
class RunningDemo:
    process: subprocess.Popen[bytes]
    output: Path

    def find(self, pattern: str) -> str:
        found = wait_for(
            lambda: re.findall(pattern, self.output.read_text()),
            self.output.read_text,
            3 * TIMEOUT_S,
        )
        return str(found[0])

    @property
    def link(self) -> str:
        return self.find(r"(http://\S+)\n")


@pytest.fixture(scope="module")
def demo(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningDemo]:
    """The README's first command; `make test-browser LONG=1` runs it in a fresh clone."""
    directory = tmp_path_factory.mktemp("stranger")
    tree = ROOT
    if LONG:
        succeed("git", "clone", ROOT, tree := directory / "clone")
    command = re.findall(r"```sh\n(.*)", (tree / "README.md").read_text())[0].split()
    variables = {"BROWSER": "echo opens %s", "XDG_CACHE_HOME": str(directory), "MAKEFLAGS": ""}
    with (directory / "output").open("w") as output:
        process = subprocess.Popen(
            [*command, "ARGS=--open --pause 0"],
            cwd=tree,
            env=os.environ | variables,
            stdout=output,
            stderr=output,
            process_group=0,
        )
    try:
        made = RunningDemo(process, directory / "output")
        made.find("all demo steps are done")
        yield made
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGINT)
        process.wait(TIMEOUT_S)


def test_demo_ui_shows_what_failed_and_why_programs_crashed_moved_or_stopped(
    context: BrowserContext, demo: RunningDemo
) -> None:
    assert "skips a step" not in demo.output.read_text()
    assert "Look at 'Problems'" in demo.output.read_text()
    page = context.new_page()
    page.goto(demo.find(r"opens (file:\S+)\n"), wait_until="commit")

    def read(fragment: str) -> None:
        expect(
            page.get_by_text(re.compile(fragment)).filter(visible=True).first
        ).to_be_in_viewport()

    def click(fragment: str) -> None:
        page.get_by_text(fragment, exact=True).first.click()

    # What is wrong?
    read("office:printer is FATAL.*exit code 3")
    click("office:printer")
    read("out of paper")
    # Where does it run?
    click("Processes")
    read("shop:database.*RUNNING.?gamma")
    # Why did it move?
    click("shop:database")
    read("RUNNING on gamma: .*lost with beta")
    # Who stopped it?
    click("office:reports")
    read("STOPPED on alpha: .*ann")
    assert "token" not in page.url


@pytest.mark.parametrize(
    ("width_px", "look"),
    [
        (1280, "light"),
        (360, "dark"),
        pytest.param(1280, "dark", marks=pytest.mark.long("live-long")),
        pytest.param(360, "light", marks=pytest.mark.long("live-long")),
    ],
)
def test_every_view_passes_accessibility_checks_and_fits_the_viewport(
    browser: Browser, demo: RunningDemo, width_px: int, look: str
) -> None:
    links = {view: view for view in VIEWS} | {
        name: f"plans?show={show}" for name, show in DETAILS.items()
    }
    faults = []
    with profile(
        browser, viewport={"width": width_px, "height": 800}, color_scheme=look
    ) as context:
        tab = Tab(context, demo.link, "overview")

        def inspect(name: str) -> None:
            tab.wait_answered()
            faults.extend(tab.inspect(f"{width_px}-{look}-{name}"))
            faults.extend(tab.page.evaluate(SMALL_TARGETS) if width_px == 360 else [])

        for name, link in links.items():
            tab.go(link)
            inspect(name)
        tab.button("Rolling restart").click()
        inspect("dialog")
        tab.keys("Escape", "?")
        inspect("keys")
    assert not faults, "\n".join(faults)


def test_theme_persists_and_animation_can_be_disabled(
    context: BrowserContext, demo: RunningDemo
) -> None:
    tab = Tab(context, demo.link, "settings")
    light = tab.header.evaluate("(header) => getComputedStyle(header).backgroundColor")
    tab.main.get_by_label("Theme").select_option("dark")
    tab.page.reload()
    expect(tab.header).not_to_have_css("background-color", light)
    moving = """[...document.querySelectorAll("*")].map((each) => getComputedStyle(each))
        .some((style) => style.transitionDuration !== "0s" || style.animationName !== "none")"""
    assert tab.page.evaluate(moving)
    tab.page.emulate_media(reduced_motion="reduce")
    assert not tab.page.evaluate(moving)


def test_a_visitor_may_shut_the_demo_down(context: BrowserContext, demo: RunningDemo) -> None:
    tab = Tab(context, demo.link, "overview?show=site")
    tab.button("Shut down cluster").click()
    tab.page.keyboard.type("shut down cluster of alpha")
    tab.dialog.get_by_role("button", name="Shut down cluster").click()
    assert demo.process.wait(TIMEOUT_S) == 0, demo.output.read_text()
    assert not Path(demo.find(r" -c (\S+)")).parents[1].exists()
