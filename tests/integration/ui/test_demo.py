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

from tests.support.cli.harness import COMMAND, run
from tests.support.cli.top.harness import terminal
from tests.support.live.cluster import LONG
from tests.support.live.harness import TIMEOUT_S, wait_for
from tests.support.messages import phrase
from tests.support.tree import ROOT
from tests.support.ui.browser import SMALL_TARGETS, VIEWS, Tab, profile
from tests.support.web.harness import Caller, succeed

pytestmark = pytest.mark.needs("chromium", "npm")

DETAILS = {
    "why": "process:office:printer",
    "facts": "process:shop:database&tab=details",
    "rules": "process:shop:database&tab=rules",
    "statistics": "process:shop:database&tab=statistics",
    "own-timeline": "host:beta&tab=timeline",
    "host": "host:alpha&tab=statistics",
    "cluster": "cluster",
    "what-if": "host:beta&tab=what+if",
}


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
    """The README's first command; with SUPVISORS_LIVE_LONG=1 it runs in a fresh clone."""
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
        made.find("the cluster is Healthy\n.*all demo steps are done.*start office:printer")
        failed = run("start", "office:printer", "-c", made.find(r" -c (\S+)"))
        assert failed.returncode == 1, failed
        port, token = re.findall(r":(\d+)/#token=(.*)", made.link)[0]
        assert Caller(int(port), token).post("programs/office:reports/stop", {}).status == 200
        event_port = int(made.find(r"The event port is (\d+)"))
        assert f"event_port = {event_port}" in Path(made.find(r" -c (\S+)")).read_text()
        yield made
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGINT)
        process.wait(TIMEOUT_S)


def test_demo_ui_shows_what_failed_and_why_programs_crashed_moved_or_stopped(
    context: BrowserContext, demo: RunningDemo
) -> None:
    assert phrase("skips a step", "cli/demo/tour.py") not in demo.output.read_text()
    page = context.new_page()
    page.goto(demo.find(r"opens (file:\S+)\n"), wait_until="commit")

    def read(fragment: str) -> None:
        expect(
            page.get_by_text(re.compile(fragment)).filter(visible=True).first
        ).to_be_in_viewport()

    def click(fragment: str) -> None:
        page.get_by_text(fragment, exact=True).first.click()

    narration = page.get_by_role("region", name="Demo")
    expect(narration).to_contain_text("all demo steps are done")
    narration.get_by_role("button", name="Previous message").click()
    expect(narration).to_contain_text("the cluster is Healthy")
    narration.get_by_role("button", name="Hide the narration").click()
    expect(narration).to_have_count(0)
    # What is wrong?
    read("office:printer is down")
    read("does not start on alpha.*exit code 3")
    click("office:printer")
    read("out of paper")
    # Where does it run?
    click("Processes")
    read("shop:database.*RUNNING.?gamma")
    # Why did it move?
    click("shop:database")
    read("RUNNING on gamma: moved from beta, which stopped responding")
    # Who stopped it?
    click("office:reports")
    read("STOPPED on alpha: .*visitor")
    assert "token" not in page.url


def test_demo_timeline_has_no_row_about_a_gap(context: BrowserContext, demo: RunningDemo) -> None:
    """A gap passes every filter, and this one leaves only a few rows."""
    tab = Tab(context, demo.link, "timeline?process=station:camera&host=beta&state=RUNNING")
    tab.wait_answered()
    expect(tab.grid("Timeline")).to_contain_text(re.compile("RUNNING.*RUNNING"))
    expect(tab.grid("Timeline")).not_to_contain_text("missing")


def test_demo_shop_starts_in_the_order_of_its_requires(
    context: BrowserContext, demo: RunningDemo
) -> None:
    tab = Tab(context, demo.link, "application?name=shop")
    titles = ["loader Step 1", "database Step 2", "web_1 Step 3", "web_2 Step 3"]
    expect(tab.main.locator(".graph-title")).to_have_text(titles)
    expect(tab.main.locator(".graph-edge.requires")).to_have_count(3)
    tab.main.get_by_role("link", name="Processes").click()
    steps = "1shop:loader.*2shop:database.*3shop:web_1.*3shop:web_2"
    expect(tab.grid("Start sequence")).to_contain_text(re.compile(steps))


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
        name: f"settings?show={show}" for name, show in DETAILS.items()
    }
    links |= {"api": "api", "application": "application?name=shop"}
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
    tab.main.get_by_role("button").first.hover()  # only a button under the pointer is animated
    assert tab.page.evaluate(moving)
    tab.page.emulate_media(reduced_motion="reduce")
    assert not tab.page.evaluate(moving)


def test_header_and_filters_take_at_most_a_quarter_of_a_phone(
    browser: Browser, demo: RunningDemo
) -> None:
    with profile(browser, viewport={"width": 390, "height": 844}) as context:
        tab = Tab(context, demo.link, "overview")
        tab.go("logs?of=shop:*")
        log = tab.main.get_by_role("log")
        assert log.evaluate("(log) => log.getBoundingClientRect().top") <= 844 / 4
        for view in ("hosts", "applications", "timeline", "processes?state=FATAL"):
            tab.go(view)
            filters = tab.main.get_by_role("search")
            assert filters.evaluate("(bar) => bar.getBoundingClientRect().bottom") <= 844 / 4, view
        tab.button("Filters").click()
        expect(filters.get_by_label("State")).to_have_value("FATAL")
        expect(filters.get_by_label("State")).to_be_visible()


def test_clicking_a_truncated_name_does_not_scroll_its_cell(
    browser: Browser, demo: RunningDemo
) -> None:
    with profile(browser, viewport={"width": 1000, "height": 800}) as context:
        tab = Tab(context, demo.link, "processes?find=supvisors_http&show=cluster")
        cell = tab.main.get_by_role("gridcell").first
        assert cell.evaluate("(cell) => cell.scrollWidth > cell.clientWidth")
        cell.get_by_role("link").click()
        expect(tab.detail).to_contain_text("supvisors_http")
        expect(cell).to_have_js_property("scrollLeft", 0)


def test_availability_bars_show_how_each_application_fared(
    context: BrowserContext, demo: RunningDemo
) -> None:
    """The shop lost its database for seconds, and the office has a broken printer."""
    tab = Tab(context, demo.link, "applications")
    for name, status in (("office", "(down|degraded)"), ("supvisors_http", "healthy")):
        tab.go(f"applications?find={name}")
        bar = tab.row(name).get_by_role("img", name=re.compile(f"^Last 24 hours: {status} "))
        expect(bar.locator("> *")).to_have_count(48)
        expect(bar.locator("> * > *").last).to_be_visible()
    expect(tab.row("supvisors_http")).to_contain_text("100 %")
    tab.go("application?name=shop")
    expect(tab.main).to_contain_text(re.compile("last 24 hours: degraded [1-9].*healthy"))
    tab.go("application?name=office")
    expect(tab.main).to_contain_text(re.compile("Availability, last 24 hours: down [1-9].*healthy"))
    expect(tab.main.locator(".availability .down").first).to_be_visible()
    expect(tab.main.locator(".availability")).to_have_text(re.compile(r"^\d\d?(\.\d+)? %$"))


@pytest.mark.needs("chromium", "npm", "tmux")
def test_web_ui_top_and_status_show_the_same_copies(
    context: BrowserContext, demo: RunningDemo
) -> None:
    """Cover a finished init job, a stopped and a failed program, and replicas."""
    conf = demo.find(r" -c (\S+)")
    tab = Tab(context, demo.link, "applications")
    with terminal() as top:
        top.run_top("-c", conf)
        top.press("ga")
        for name, copies in {"shop": "3/3", "office": "0/1", "station": "3/3"}.items():
            tab.go("applications")
            expect(tab.row(name).get_by_role("gridcell", name=copies, exact=True)).to_be_visible()
            tab.go(f"application?name={name}")
            expect(tab.main.locator(".start-progress")).to_have_text(f"{copies} running")
            top.wait(f"^  {name} .* {copies} ")
            status = subprocess.check_output([*COMMAND, "status", "-c", conf], text=True)
            assert re.search(rf"^{name} .* {copies}\b", status, re.M), status


def test_success_fades_and_failure_stays(context: BrowserContext, demo: RunningDemo) -> None:
    tab = Tab(context, demo.link, "settings?show=process:office:printer")
    tab.button("Start").click()
    expect(tab.command_result("Start office:printer")).to_contain_text("failed")
    tab.go("settings?show=cluster")
    tab.button("Apply rules").click()
    tab.page.locator("dialog").get_by_role("button", name="Apply rules").click()
    tab.page.mouse.move(0, 0)
    expect(tab.command_result("Apply rules")).to_contain_text("done")
    tab.page.evaluate("document.documentElement.style.setProperty('--fade-after', '0s')")
    expect(tab.command_result("Apply rules")).to_have_count(0)
    expect(tab.command_result("Start office:printer")).to_have_css("opacity", "1")


def test_a_view_from_another_build_is_not_run(context: BrowserContext, demo: RunningDemo) -> None:
    tab = Tab(context, demo.link, "settings")
    tab.page.evaluate("supvisorsBuild = 'before the upgrade'")
    tab.go("application?name=shop")
    expect(tab.main.get_by_role("alert")).to_contain_text("Supvisors was upgraded")
    tab.button("Reload").click()
    expect(tab.main).to_contain_text("shop")


def test_links_to_former_views_lead_to_one_of_the_tabs(
    context: BrowserContext, demo: RunningDemo
) -> None:
    tab = Tab(context, demo.link)
    tabs = tab.header.get_by_role("navigation").get_by_role("link")
    expect(tabs).to_have_text("Overview Hosts Applications Processes Timeline Logs".split())
    icon = tab.page.locator("link[rel=icon]").evaluate("(link) => link.href")
    assert context.request.get(icon).headers["content-type"].startswith("image/svg+xml")
    for link, title in (("plans", "Timeline"), ("conflicts", "Overview"), ("what-if", "Hosts")):
        tab.go(link)
        expect(tab.header.locator("[aria-current=page]")).to_have_text(title)


def test_a_visitor_may_shut_the_demo_down(context: BrowserContext, demo: RunningDemo) -> None:
    tab = Tab(context, demo.link, "overview?show=cluster")
    tab.button("Shut down cluster").click()
    tab.page.keyboard.type("shut down cluster of alpha")
    tab.dialog.get_by_role("button", name="Shut down cluster").click()
    assert demo.process.wait(TIMEOUT_S) == 0, demo.output.read_text()
    assert not Path(demo.find(r" -c (\S+)")).parents[1].exists()
