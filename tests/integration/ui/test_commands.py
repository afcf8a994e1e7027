"""What the web UI says before and after a command. The tests share a cluster, and run in order."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator

import pytest
from playwright.sync_api import BrowserContext, expect

from tests.support.cli.harness import run
from tests.support.live.harness import wait_for
from tests.support.live.managed import wait_copies
from tests.support.ui.browser import Tab, finish
from tests.support.ui.shop import Shop
from tests.support.ui.station import station

pytestmark = pytest.mark.needs("chromium", "npm")


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    with station(tmp_path_factory.mktemp("station")) as running:
        yield running


def select(tab: Tab, *names: str) -> None:
    for name in names:
        tab.main.get_by_label(f"Select {name}", exact=True).check()


def test_stop_of_a_database_names_the_programs_that_require_it(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.admin, "processes?show=process:shop:db")
    tab.detail.get_by_role("button", name="Stop", exact=True).click()
    expect(tab.page.get_by_role("alertdialog")).to_contain_text("Required by shop:web")
    tab.go("processes")
    tab.button("Stop process shop:db").click()
    expect(tab.dialog).to_contain_text("shop:db is required by shop:web")
    tab.button("Cancel").click()
    select(tab, "shop:db")
    tab.button("Stop selected").click()
    expect(tab.dialog).to_contain_text("Required by shop:web")


def test_selected_programs_start_in_their_order(context: BrowserContext, shop: Shop) -> None:
    names = "shop:web", "shop:db"
    assert run("stop", *names, "-c", shop.conf).returncode == 0
    assert run("start", *names, "-c", shop.conf).returncode == 0
    assert run("stop", *names, "-c", shop.conf).returncode == 0

    tab = Tab(context, shop.admin, "processes?state=STOPPED")
    select(tab, *names)
    tab.button("Start selected").click()
    tab.button("Start 2 processes").click()
    expect(tab.dialog.get_by_role("status")).to_have_text("2 done")
    tab.button("Close").click()
    expect(tab.main.get_by_role("group", name="Bulk actions")).to_be_hidden()


def test_preview_of_a_loss_has_the_programs_that_run_on_every_host(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.admin, "hosts?show=host:alpha&tab=what+if")
    expect(tab.detail).to_contain_text("One copy fewer afterwards: camera:camera")


def test_two_hosts_are_drained_with_one_plan(context: BrowserContext, shop: Shop) -> None:
    tab = Tab(context, shop.admin, "hosts")
    select(tab, "beta", "alpha", "gamma")
    tab.button("Drain selected").click()
    expect(tab.dialog).to_contain_text("no host would be left")
    tab.button("Cancel").click()

    tab.main.get_by_label("Select gamma").uncheck()
    tab.button("Drain selected").click()
    expect(tab.dialog).to_contain_text("startshop:dbgamma")
    tab.button("Drain beta, alpha").click()
    expect(tab.command_result("Drain beta, alpha")).to_contain_text("running there: camera:camera")
    finish(tab, "Drain beta, alpha")
    assert shop.places("shop:web") == ["gamma"]
    assert not shop.supervisords["alpha"].info("shop:db")["start"]


def test_a_pause_is_marked_and_problems_offer_to_resume(
    context: BrowserContext, shop: Shop
) -> None:
    assert run("pause", "shop", "-c", shop.conf).returncode == 0
    tab = Tab(context, shop.admin, "applications")
    expect(tab.row("shop")).to_contain_text("paused")
    for view in ("processes?find=shop:db", "application?name=shop", "overview?by=application"):
        tab.go(view)
        expect(tab.main.locator(".mark", has_text="paused")).to_have_count(1)

    tab.main.get_by_label("Problems").get_by_role("button", name="Resume shop").click()
    tab.dialog.get_by_role("button", name="Resume shop").click()
    finish(tab, "Resume shop")


def test_a_crash_loop_is_shown_on_every_screen_with_a_command(
    context: BrowserContext, shop: Shop
) -> None:
    host = shop.supervisords["alpha"]
    pid = 0
    for _ in range(6):
        pid = wait_for(lambda: {host.info("camera:camera")["pid"]} - {0, pid}).pop()  # noqa: B023
        wait_copies(shop.cluster, "camera:camera", list(shop.cluster.names))
        os.kill(pid, signal.SIGKILL)

    tab = Tab(context, shop.admin, "processes?show=process:camera:camera")
    for place in (tab.row("camera:camera"), tab.detail.locator(".head")):
        expect(place).to_contain_text("✕ RUNNING (crash loop)")
    tab.go("application?name=camera")
    expect(tab.main.locator(".graph-card.fill-bad")).to_contain_text("crash loop")
    tab.go("hosts?show=host:beta")
    expect(tab.grid("Processes on this host")).to_contain_text("● RUNNING")

    tab.go("overview")
    title = "Stop camera:camera on alpha"
    tab.main.get_by_label("Problems").get_by_role("button", name=title).click()
    tab.dialog.get_by_role("button", name=title).click()
    finish(tab, title)
    assert shop.places("camera:camera") == ["beta", "gamma"]


def test_api_page_says_how_to_get_the_token_of_its_curl_command(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.admin, "api")
    tab.main.get_by_text("/api/v1/dependencies").click()
    shown = tab.main.get_by_text("TOKEN=$(supvisors").inner_text()
    arguments = shown.removeprefix("TOKEN=$(supvisors ").removesuffix(")").split()
    token = run(*arguments, "-c", shop.conf).stdout.strip()
    Tab(context, f"{shop.admin.url}/#token={token}").wait_live()
