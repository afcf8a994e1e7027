"""The log viewer with a program on three hosts, and after a failover. The tests run in order."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import BrowserContext, expect

from tests.support.ui.browser import Tab
from tests.support.ui.shop import Shop
from tests.support.ui.station import station

pytestmark = pytest.mark.needs("chromium", "npm")


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    with station(tmp_path_factory.mktemp("station")) as running:
        yield running


def test_all_copies_are_followed_and_keep_their_hosts_under_any_filter(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.admin, "logs?of=camera:camera")
    log = tab.main.get_by_role("log")
    expect(log.get_by_role("paragraph")).to_have_count(6)

    tab.main.get_by_label("Channel").select_option("stdout")
    tab.main.get_by_label("Level").select_option("error")
    expect(log.get_by_role("paragraph")).to_have_text(["TypeError: dark"] * 3)
    expect(tab.main).to_contain_text("3 without a level hidden · from alpha, beta, gamma")
    for host in shop.cluster.names:
        expect(log.get_by_text(host, exact=True)).to_be_visible()


def test_search_finds_what_is_shown_without_the_server_and_stays_in_the_url(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.admin, "logs?of=camera:camera")
    lines = tab.main.get_by_role("log").get_by_role("paragraph")
    expect(lines).to_have_count(6)
    tab.main.get_by_label("Search the output").fill("dark")
    expect(lines).to_have_count(3)

    http = shop.http_host.supervisord
    http.ctl("stop", "supvisors_http:supvisors_http")
    expect(tab.page).to_have_title(re.compile("^Not live"))
    tab.main.get_by_label("Search the output").fill("cannot be read")
    expect(tab.main).to_contain_text("No line matches.")
    tab.main.get_by_label("Search the output").fill('host="beta"')
    expect(lines).to_have_text(['host="beta"'])

    http.ctl("start", "supvisors_http:supvisors_http")
    shop.admin.wait_ready()
    tab.page.reload()
    expect(lines).to_have_text(['host="beta"'])


def test_output_of_the_former_host_stays_when_its_log_was_deleted(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.admin, "logs?of=shop:db")
    log = tab.main.get_by_role("log")
    expect(log).to_contain_text("open at beta")
    shop.cluster.kill_host("beta")
    expect(log).to_contain_text("open at alpha")
    shop.cluster.start("beta")

    tab.main.get_by_label("Host").select_option("beta")
    expect(log).to_contain_text(re.compile("open at beta.*has since been deleted"))
    expect(log).not_to_contain_text("open at alpha")
