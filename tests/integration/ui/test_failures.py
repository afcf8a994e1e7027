"""Hosts, agents, HTTP servers and links fail while the web UI is open, and the UI recovers."""

from __future__ import annotations

import re
import signal
import socket
from dataclasses import replace
from pathlib import Path

import pytest
from playwright.sync_api import BrowserContext, expect

from tests.support.cli.harness import run
from tests.support.live.managed import wait_copies
from tests.support.live.netkeys import make_keys
from tests.support.live.netns import net_cluster
from tests.support.ui.browser import Tab
from tests.support.ui.shop import OPTIONS, PROGRAMS, RULES, Shop, cable

pytestmark = pytest.mark.needs("chromium", "npm")


def expect_stale(tab: Tab, fragment: str) -> None:
    expect(tab.header).to_contain_text(fragment)
    expect(tab.header).to_contain_text("Showing the last known state")
    expect(tab.page).to_have_title(re.compile("^Not live"))
    hatch = "getComputedStyle(document.querySelector('main').parentNode, '::after').backgroundImage"
    assert "gradient" in tab.page.evaluate(hatch)


# A browser opens at most six HTTP connections to one server, so seven tabs exceed that limit.
@pytest.mark.parametrize("count", [7, pytest.param(14, marks=pytest.mark.long("live-long"))])
def test_many_open_browser_tabs_all_receive_live_updates(
    context: BrowserContext, shop: Shop, count: int
) -> None:
    shop.supervisords["beta"].ctl("stop", "tool:idle")  # the previous case has started it
    tabs = [Tab(context, f"{shop.admin.url}/#/processes") for _ in range(count)]
    for tab in tabs:
        expect(tab.row("tool:idle")).to_contain_text("STOPPED")
    shop.supervisords["beta"].rpc().supervisor.startProcess("tool:idle")
    for tab in tabs:
        expect(tab.row("tool:idle")).to_contain_text("RUNNINGbeta")


def test_rows_of_a_silent_host_are_marked_as_last_known(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.admin, "processes")
    expect(tab.header).to_contain_text("data from gamma")
    shop.supervisords["beta"].ctl("stop", "supvisors:supvisors")
    expect(tab.row("shop:db")).to_contain_text("? RUNNING, last known")
    expect(tab.row("ntp:ntp")).to_contain_text("● RUNNINGbeta (last known), alpha, gamma")
    assert tab.inspect("silent-host") == []
    tab.go("applications")
    expect(tab.row("shop")).to_contain_text("? 1 last known")
    tab.wait_consistent(shop.conf)
    shop.supervisords["beta"].ctl("start", "supvisors:supvisors")
    expect(tab.row("shop:db")).to_contain_text("● RUNNINGbeta")


def test_ui_follows_the_loss_and_return_of_a_host(context: BrowserContext, shop: Shop) -> None:
    tab = Tab(context, shop.admin, "overview?show=process:shop:db")
    pinned = Tab(context, shop.admin, "overview?show=process:shop:db&on=beta")
    merged = Tab(context, shop.admin, "logs?of=shop:*")
    for each in (tab, pinned, merged):
        expect(each.page.get_by_role("log")).to_contain_text("open at beta")
    shop.cluster.kill_host("beta")
    expect(tab.main.get_by_label("Problems")).to_contain_text("beta is down")
    expect(tab.main.get_by_label("Map")).to_contain_text("SILENTlast seen")
    for each in (tab, merged):
        lines = each.page.get_by_role("log").get_by_role("paragraph")
        expect(lines).to_contain_text(["open at beta", "moved from beta to gamma", "open at gamma"])
    expect(merged.main.get_by_title("stdout of shop:db on gamma").last).to_have_text("dbgammaout")
    merged.go("timeline?state=FATAL&host=beta")
    expect(merged.row("shop:db")).to_contain_text("FATALhost beta stopped responding")
    merged.page.close()
    expect(pinned.page.get_by_role("log")).to_contain_text(re.compile("cannot be read: .*beta"))
    assert tab.inspect("lost-host") == []
    tab.wait_consistent(shop.conf)
    shop.cluster.start("beta")
    expect(pinned.page.get_by_role("log")).to_contain_text("stdout log can be read again")
    expect(tab.header).to_contain_text("3/3 hosts")
    tab.wait_consistent(shop.conf)


def test_ui_is_stale_while_the_agent_is_frozen_or_stopped(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.admin, "timeline?show=process:shop:web_9")
    tab.button("Stop").click()
    shop.cluster.signal_agent("gamma", signal.SIGSTOP)
    expect_stale(tab, "The agent on gamma is not responding")
    shop.cluster.signal_agent("gamma", signal.SIGCONT)
    tab.wait_live()
    shop.http_host.supervisord.ctl("stop", "supvisors:supvisors")
    expect_stale(tab, "no agent for")
    expect(tab.button("Stop shop:web_9")).to_be_disabled()
    late = Tab(context, shop.admin)
    expect(late.header).to_contain_text("The agent is not responding")
    shop.supervisords["alpha"].ctl("stop", "ntp")
    shop.http_host.supervisord.ctl("start", "supvisors:supvisors")
    expect(tab.header).to_contain_text("The agent on gamma was restarted")
    tab.main.get_by_label("Search").fill("ntp")
    expect(tab.grid("Timeline")).to_contain_text("STOPPED on alpha")
    tab.wait_consistent(shop.conf)
    late.wait_consistent(shop.conf)


def test_command_is_not_repeated_when_the_http_server_dies(
    context: BrowserContext, shop: Shop
) -> None:
    shop.cluster.wait_operation()
    shop.cluster.wait_agreement()
    link = run("ui", "--no-browser", "-c", shop.conf).stdout.strip()
    tab = Tab(context, link, "application?name=shop")
    shop.gate.touch()
    tab.button("Restart").click()
    tab.button("Restart shop").click()
    expect(tab.command_result("Restart shop")).to_contain_text("now: start shop:loader")
    shop.http_host.kill()
    expect(tab.command_result("Restart shop")).to_contain_text("outcome unknown")
    expect(tab.header).to_contain_text("Your session or token is no longer valid")
    shop.gate.unlink()
    wait_copies(shop.cluster, "shop:web_10", ["alpha"])
    tab.wait_consistent(shop.conf)
    assert run("history", "-v", "-c", shop.conf).stdout.count("requested restart_programs") == 1


def test_ui_catches_up_after_the_browser_was_disconnected(
    context: BrowserContext, shop: Shop
) -> None:
    with cable(shop.http_host.port) as (port, is_plugged):
        caller = replace(shop.admin, port=port)
        tab = Tab(context, caller, "timeline?process=ntp:ntp&show=process:shop:db")
        tab.wait_answered()
        lines = tab.page.get_by_role("log").get_by_text("open at").count()
        is_plugged.clear()
        expect_stale(tab, "No updates for")
        shop.supervisords["beta"].ctl("stop", "ntp")
        expect_stale(tab, "Disconnected for")
        expect(tab.detail).to_contain_text("Unavailable: not connected")
        assert tab.inspect("cut-off") == []
        tab.button("Retry now").click()
        is_plugged.set()
        expect(tab.grid("Timeline").get_by_text("STOPPED on beta")).to_have_count(1)
        expect(tab.page.get_by_role("log")).to_contain_text("can be read again")
        assert tab.page.get_by_role("log").get_by_text("open at").count() == lines
        tab.wait_consistent(shop.conf)


def test_ui_handles_a_removed_group_and_the_loss_of_the_master(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.admin, "processes?show=process:tool:idle")
    tab.button("More actions").click()
    tab.button("Disable").click()
    for host in shop.supervisords.values():
        host.rpc().supervisor.stopProcessGroup("tool")
        host.rpc().supervisor.removeProcessGroup("tool")
    expect(tab.detail).to_contain_text("no host has this process")
    expect(tab.button("Disable tool:idle")).to_be_disabled()
    shop.cluster.kill_host("alpha")
    expect(tab.header).to_contain_text("master beta")
    tab.wait_consistent(shop.conf)


@pytest.mark.needs("netns")
def test_ui_shows_that_its_host_is_partitioned(context: BrowserContext, tmp_path: Path) -> None:
    (tmp_path / "keys").mkdir()
    (tmp_path / "rules.xml").write_text(RULES)
    keys = make_keys(tmp_path / "keys")
    names = ("alpha", "beta", "gamma")
    options = f"{OPTIONS}\nrules_file = {tmp_path}/rules.xml"
    with net_cluster(tmp_path, keys, names, options=options, programs=PROGRAMS) as hosts:
        shop = Shop(hosts)
        with cable(shop.http_host.port, lambda: hosts.net.inside("gamma", socket.socket)) as (
            port,
            _,
        ):
            tab = Tab(context, replace(shop.admin, port=port), "overview")
            hosts.net.partition(["gamma"], ["alpha", "beta"])
            expect(tab.header).to_contain_text("no master1/3 hosts")
            expect(tab.main.get_by_label("Problems")).to_contain_text("quorum")
            shop.supervisords["beta"].ctl("stop", "shop:db")
            tab.wait_consistent(shop.conf)
            expect(tab.row("shop:db")).to_contain_text("last known")
            hosts.net.heal()
            expect(tab.row("shop:db")).to_contain_text("STOPPED")
            tab.wait_consistent(shop.conf)
