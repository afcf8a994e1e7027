"""Performs every action of the web UI in a browser, and checks its effect at the supervisords.

The last test shuts the cluster down.
"""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import BrowserContext, expect

from tests.support.cli.harness import run
from tests.support.live.harness import alive, wait_for
from tests.support.live.managed import wait_copies
from tests.support.ui.browser import VIEWS, Tab, finish
from tests.support.ui.shop import RULES, Shop

pytestmark = [
    pytest.mark.needs("chromium", "npm"),
    pytest.mark.timers({"api.table.HEALTHY_TIME_S": 1}),
]

SERVICES = ("shop:db", "shop:web_9", "shop:web_10")


@pytest.fixture
def tab(context: BrowserContext, shop: Shop) -> Tab:
    return Tab(context, shop.admin, "processes")


def confirm(tab: Tab, label: str, name: str, *steps: str) -> None:
    """Press a button, check that the dialog lists these steps, confirm, and wait for success."""
    tab.button(label).click()
    for step in steps:
        expect(tab.dialog.get_by_role("row", name=step, exact=True)).to_be_visible()
    expect(tab.button("Cancel")).to_be_focused()
    tab.button(f"{label} {name}").click()
    finish(tab, f"{label} {name}")


def test_own_processes_are_listed_only_by_a_search(tab: Tab) -> None:
    for view, name in (("processes", "shop:db"), ("applications", "shop")):
        tab.go(view)
        expect(tab.row(name)).to_be_visible()
        assert "supvisors" not in tab.main.get_by_role("grid").inner_text()
        assert "hidden" not in tab.main.inner_text()
        tab.main.get_by_label("Search").fill("supvisors")
        expect(tab.main.get_by_role("grid")).to_contain_text("supvisors_http")
    tab.go("hosts?show=host:beta")
    expect(tab.detail).to_contain_text("shop:db")
    assert "supvisors" not in tab.detail.inner_text()


def test_capacity_is_not_shown_unless_a_rule_reserves_it(tab: Tab) -> None:
    for view in ("overview", "hosts", "hosts?show=host:beta"):
        tab.go(view)
        tab.wait_answered()
        assert not re.search(r"(?i)\bloading|reserved", tab.page.inner_text("body")), view


def test_process_panel_shows_rare_actions_and_tabs_on_request(tab: Tab) -> None:
    tab.row("shop:db").click()
    buttons = tab.detail.locator(".acts").get_by_role("button")
    tabs = tab.detail.get_by_role("navigation").get_by_role("link")
    expect(buttons).to_have_text(["Start", "Restart", "Stop", "More"])
    expect(tabs).to_have_text(["Why", "Tail", "Copies"])
    tab.button("More actions").click()
    expect(buttons).to_contain_text(["Move", "Start on gamma", "Enable", "Disable"])
    tab.button("More tabs").click()
    tabs.get_by_text("Rules").click()
    tab.button("More tabs").click()
    expect(tabs).to_have_text(["Why", "Tail", "Copies", "Rules"])


def test_logs_are_reached_from_the_navigation(tab: Tab) -> None:
    tab.header.get_by_role("link", name="Logs").click()
    tab.button("Choose processes").click()
    tab.dialog.get_by_label("shop:db").check()
    tab.button("Done").click()
    expect(tab.main.get_by_role("log")).to_contain_text("open at beta")


def test_a_process_is_stopped_started_restarted_disabled_and_enabled(tab: Tab, shop: Shop) -> None:
    tab.row("shop:db").click()
    first = shop.pids("shop:db")
    tab.button("Stop").click()
    expect(tab.page.get_by_role("alertdialog")).to_contain_text("shop will be Down or Degraded")
    tab.keys("Enter")  # on Cancel
    expect(tab.button("Stop")).to_be_focused()
    assert shop.pids("shop:db") == first
    confirm(tab, "Stop", "shop:db")
    assert not shop.places("shop:db")
    expect(tab.detail).to_contain_text("eve by http")
    tab.button("More actions").click()
    confirm(tab, "Disable", "shop:db")
    expect(tab.button("Start")).to_have_attribute("title", "the process is disabled")
    assert "disabled" in run("start", "shop:db", "-c", shop.conf).stderr
    for label in ("Enable", "Start"):
        tab.button(label).click()
        expect(tab.command_result(f"{label} shop:db")).to_contain_text("done")
    wait_copies(shop.cluster, "shop:db", ["beta"])
    second = shop.pids("shop:db")
    confirm(tab, "Restart", "shop:db")
    assert shop.pids("shop:db") - second
    tab.wait_consistent(shop.conf)


def test_a_program_is_scaled_down_and_up(tab: Tab, shop: Shop) -> None:
    shop.supervisords["gamma"].rpc().supvisors.scale("shop:web_10", 1)  # it has no numprocs
    tab.row("shop:web_10").click()
    tab.button("More actions").click()
    for count in (0, 1):
        tab.button("Scale").click()
        tab.dialog.get_by_label("Number of processes").select_option(str(count))
        tab.button("Scale shop:web_10").click()
        finish(tab, "Scale shop:web_10")
        assert len(shop.places("shop:web_10")) == count
        expect(tab.detail).to_contain_text(f"{count} of 1")
        expect(tab.row("shop:web_10").get_by_text("scaled down")).to_have_count(1 - count)


def test_accidental_clicks_and_keys_start_nothing(tab: Tab, shop: Shop) -> None:
    tab.row("tool:idle").click()
    tab.button("Start").hover()
    tab.page.mouse.down(click_count=2)  # the first click opened the detail
    tab.page.mouse.up(click_count=2)
    tab.page.keyboard.type("shop")  # without the slash
    expect(tab.button("Start tool:idle")).to_be_visible()
    for _ in range(3):
        tab.page.keyboard.down("Enter")  # on Cancel, and held
    tab.page.keyboard.up("Enter")
    expect(tab.button("Start")).to_be_focused()
    assert not tab.command_result("Start tool:idle").count()
    assert not shop.places("tool:idle")


def test_failure_stays_visible_across_views_until_dismissed(tab: Tab) -> None:
    tab.row("tool:crash").click()
    tab.button("Start").click()
    expect(tab.detail).to_contain_text(
        re.compile("Start tool:crash ✕ failed.*exit code 3.*request")
    )
    tab.go("hosts")
    finish(tab, "Start tool:crash", "failed")
    expect(tab.command_result("Start tool:crash")).to_have_count(0)
    tab.go("processes?state=FATAL")
    tab.row("tool:crash").click()
    expect(tab.detail.get_by_role("log")).to_contain_text("no disk")


def test_application_view_previews_a_stop(tab: Tab) -> None:
    tab.go("applications")
    tab.row("shop").click()
    tab.main.get_by_role("link", name="What if").click()
    tab.button("is stopped").click()
    expect(tab.main.get_by_role("row", name="1 stop shop:web_9 alpha")).to_be_visible()


def test_application_action_shows_its_planned_steps_and_then_its_progress(
    tab: Tab, shop: Shop
) -> None:
    tab.go("application?name=shop")
    tab.main.get_by_role("link", name="Processes").click()
    expect(tab.grid("Start sequence")).to_contain_text(
        re.compile("1shop:loader.*2shop:db.*3shop:web_9.*3shop:web_10")
    )
    confirm(tab, "Stop", "shop", "1 stop shop:web_9 alpha")
    assert not shop.pids(*SERVICES)
    shop.gate.touch()
    tab.button("Start").click()
    expect(tab.dialog.get_by_role("row", name="2 start shop:db beta")).to_be_visible()
    tab.button("Start shop").click()
    progress = "now: start shop:loader (RUNNING) · then: start shop:db"
    expect(tab.command_result("Start shop")).to_contain_text(progress)
    tab.main.get_by_role("link", name="Graph").click()
    node = tab.main.get_by_role("list", name="Start order").get_by_role("link", name="db Step 2")
    expect(node).to_contain_text("Waiting for shop:loader")
    node.press("Enter")
    expect(tab.detail.get_by_role("heading", name="Process shop:db")).to_be_visible()
    tab.keys("Escape")
    expect(node).to_be_focused()
    tab.go("timeline?kind=plan")
    expect(tab.main).to_contain_text(progress)
    shop.gate.unlink()
    finish(tab, "Start shop")
    expect(tab.grid("Timeline")).to_contain_text(re.compile("start finished[^:]*eve by http"))
    tab.go("application?name=shop")
    for label, step in (
        ("Restart", "1 stop shop:web_9 alpha"),
        ("Rolling restart", "2 start shop:db beta"),
    ):
        before = shop.pids(*SERVICES)
        confirm(tab, label, "shop", step)
        assert len(shop.pids(*SERVICES) - before) == 3
    tab.wait_consistent(shop.conf)


def test_an_application_without_a_rule_stops_all_at_once(tab: Tab, shop: Shop) -> None:
    tab.go("application?name=ntp")
    confirm(tab, "Stop", "ntp", "1 stop ntp:ntp alpha", "1 stop ntp:ntp gamma")
    assert not shop.places("ntp")


def test_paused_application_offers_to_resume(tab: Tab, shop: Shop) -> None:
    before = shop.pids(*SERVICES)
    tab.go("application?name=shop")
    tab.button("More actions").click()
    for label in ("Pause", "Resume"):
        tab.button(label).click()
        tab.button(f"{label} shop").click()
        finish(tab, f"{label} shop")
    assert shop.pids(*SERVICES) == before


def test_drain_does_what_the_dry_run_predicted(tab: Tab, shop: Shop) -> None:
    tab.go("hosts?show=host:beta")
    tab.detail.get_by_role("link", name="What if this host fails?").click()
    expect(tab.detail.get_by_role("row", name="1 start shop:db gamma")).to_be_visible()
    tab.button("is drained").click()
    expect(tab.detail.get_by_role("row", name="1 stop shop:db beta")).to_be_visible()
    assert shop.places("shop:db") == ["beta"]
    tab.go("hosts?show=host:beta")
    confirm(tab, "Drain", "beta", "1 stop shop:db beta", "2 start shop:db gamma")
    assert shop.places("shop:db") == ["gamma"]
    expect(tab.row("beta")).to_contain_text("drained")
    tab.button("Undrain").click()
    finish(tab, "Undrain beta")
    expect(tab.row("beta")).not_to_contain_text("drained")
    expect(tab.row("beta")).to_contain_text(re.compile(r"\d+ %\d+ %[\d.]+ \w*B/s"))


def test_conciliation_performs_the_steps_in_the_dialog(tab: Tab, shop: Shop) -> None:
    tab.go("overview")
    expect(tab.button("Keep oldest")).to_have_count(0)
    shop.supervisords["gamma"].rpc().supervisor.startProcess("shop:web_9")
    expect(tab.main.get_by_label("Problems")).to_contain_text(
        re.compile("shop:web_9 .*runs on alpha for .*runs on gamma for")
    )
    expect(tab.main.get_by_title("shop:web_9: conflict")).to_have_count(2)
    tab.button("Keep newest").click()
    expect(tab.dialog.get_by_role("row", name="1 stop shop:web_9 alpha")).to_be_visible()
    shop.supervisords["gamma"].rpc().supervisor.startProcess("shop:web_10")
    expect(tab.dialog).to_contain_text("Unavailable: a new conflict")
    tab.keys("Escape")
    assert tab.inspect("conflict") == []
    tab.button("Keep oldest").click()
    expect(tab.dialog.get_by_role("row", name="1 stop shop:web_9 gamma")).to_be_visible()
    tab.button("Resolve conflicts: keep oldest").click()
    wait_copies(shop.cluster, "shop:web_9", ["alpha"])
    expect(tab.command_result("Resolve conflicts: keep oldest")).to_contain_text(
        "all conflicts are resolved"
    )
    tab.page.mouse.move(0, 0)
    expect(tab.button("Keep oldest")).to_have_count(0)
    shop.supervisords["gamma"].rpc().supervisor.startProcess("shop:web_9")
    tab.button("Keep the copy on alpha").click()
    expect(tab.dialog.get_by_role("row", name="1 stop shop:web_9 gamma")).to_be_visible()
    tab.dialog.get_by_role("button", name="Keep the copy on alpha").click()
    wait_copies(shop.cluster, "shop:web_9", ["alpha"])


def test_fencing_requires_typing_the_host_name(tab: Tab, shop: Shop) -> None:
    tab.go("hosts?show=host:beta")
    tab.button("Fence").click()
    tab.page.keyboard.type("bet")
    tab.button("Fence beta").click(force=True)
    tab.dialog.get_by_role("textbox").fill("beta")
    assert "command=fence" not in shop.http_host.log()
    tab.keys("Enter")
    shop.cluster.wait_address("beta", "ISOLATED", "alpha")
    expect(tab.row("beta")).to_contain_text("ISOLATEDfenced")
    confirm(tab, "Unfence", "beta")
    expect(tab.row("beta")).to_contain_text("RUNNING")
    shop.cluster.wait_operation()
    shop.cluster.wait_agreement()
    tab.wait_consistent(shop.conf)


def test_buttons_are_disabled_by_role_and_show_the_reason(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.http_host.anonymous, "processes?show=process:shop:db")
    expect(tab.detail).to_contain_text("Unavailable: requires the role operate, but you have watch")
    expect(tab.detail).to_contain_text("the output requires the role view")
    tab.keys("x")
    tab.button("Stop").click(force=True)
    assert not tab.button("Cancel").count()
    link = run("ui", "--no-browser", "-c", shop.conf).stdout.strip()
    other = Tab(context, link, "hosts?show=host:beta")
    expect(other.detail).to_contain_text(
        "Fence, Unfence, Set log level unavailable: requires the role admin"
    )
    expect(tab.button("Stop")).to_be_enabled()  # all tabs are signed in
    other.page.goto(link)
    expect(other.header).to_contain_text("was already used")
    assert "#t=" not in other.page.url
    other.go("settings")
    other.button("Sign out").click()
    expect(tab.detail).to_contain_text("the output requires the role view")


def test_keyboard_alone_reaches_all_views_and_stops_a_process(tab: Tab, shop: Shop) -> None:
    tab.keys("?")
    expect(tab.dialog).to_contain_text("show only problems")
    tab.keys("Escape")
    for key, view in zip("ohapts", VIEWS, strict=True):
        tab.keys("g", key)
        expect(tab.page.get_by_role("heading", level=1)).to_have_text(
            view.replace("-", " ").capitalize()
        )
    tab.keys("/", *"web", "Enter", "j", "l")
    expect(tab.detail.get_by_role("log", name="output of shop:web_10")).to_be_visible()
    tab.keys("Escape")
    expect(tab.grid("Processes")).to_be_focused()
    tab.keys("k", "x")
    expect(tab.button("Cancel")).to_be_focused()
    tab.keys("Tab", "Enter")
    expect(tab.command_result("Stop shop:web_9")).to_contain_text("done")
    assert (shop.places("shop:web_9"), shop.places("shop:web_10")) == ([], ["alpha"])
    tab.keys("g", "s")
    tab.main.get_by_label("Single-key shortcuts").select_option("off")
    tab.keys("g", "o", "?")
    assert tab.page.url.endswith("settings")
    assert not tab.dialog.count()


def test_ui_stops_and_starts_all_applications(tab: Tab, shop: Shop) -> None:
    tab.header.get_by_role("link", name="Cluster").click()
    for label, count in (("Stop all applications", 0), ("Start all applications", 1)):
        tab.button(label).click()
        expect(tab.dialog).to_contain_text("shop:web_10")
        tab.dialog.get_by_role("button", name=label).click()
        finish(tab, label)
        assert [len(shop.places(name)) for name in SERVICES] == [count] * len(SERVICES)


def test_ui_applies_rules_and_shows_the_capacity_that_they_reserve(tab: Tab, shop: Shop) -> None:
    reserving = RULES.replace("<required>", "<expected_loading>40</expected_loading><required>")
    (shop.cluster.directory / "rules.xml").write_text(reserving.replace(">3<", ">7<"))
    tab.header.get_by_role("link", name="Cluster").click()
    tab.button("Apply rules").click()
    expect(tab.page.locator("dialog")).to_contain_text("start_sequence 3 -> 7")
    tab.page.locator("dialog").get_by_role("button", name="Apply rules").click()
    finish(tab, "Apply rules")
    tab.go("processes?show=process:shop:web_9&tab=rules")
    expect(tab.detail).to_contain_text("start_sequence7")
    (host,) = shop.places("shop:db")
    tab.go("overview")
    expect(tab.main.get_by_role("group", name=host)).to_contain_text("40 % reserved")
    tab.go("hosts")
    expect(tab.grid("Hosts")).to_contain_text("Reserved capacity")
    tab.row(host).click()
    expect(tab.detail).to_contain_text("reserved capacity 40 %")


@pytest.mark.also_in("live-long")
def test_ui_restarts_and_shuts_down_the_cluster(tab: Tab, shop: Shop) -> None:
    def command_result(label: str) -> None:
        tab.header.get_by_role("link", name="Cluster").click()
        tab.button(label).click()
        tab.page.keyboard.type(f"{label.lower()} of gamma")
        tab.dialog.get_by_role("button", name=label).click()

    before = shop.pids("supvisors:supvisors", "shop:db")
    command_result("Restart cluster")
    wait_for(lambda: not any(map(alive, before)), shop.cluster.logs)
    shop.cluster.wait_operation()
    expect(tab.header).to_contain_text("The agent on gamma was restarted")
    shop.cluster.wait_agreement()
    tab.wait_consistent(shop.conf)
    command_result("Shut down cluster")
    assert [host.wait_ended() for host in shop.supervisords.values()] == [0, 0, 0]
    expect(tab.header).to_contain_text("Disconnected")
