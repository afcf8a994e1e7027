"""The Reason column shows sentences, and the details name the strategy and the request."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import BrowserContext, expect

from tests.support.live.managed import crash, managed, wait_copies
from tests.support.ui.browser import Tab
from tests.support.ui.shop import OPTIONS, PROGRAMS, RULES, Shop

pytestmark = pytest.mark.needs("chromium", "npm")

DB = "shop:db"
TECHNICAL = re.compile(r"RESTART_PROCESS|INFANTICIDE|_strategy|\w#\w")
WITHOUT_FAILOVER = """<application name="tool">
<program name="idle"><addresses>beta</addresses></program></application>"""


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    """Three hosts that resolve conflicts. The tests share them, and must run in order."""
    rules = RULES.replace("</root>", f"{WITHOUT_FAILOVER}</root>")
    options = f"{OPTIONS}\nconciliation_strategy = INFANTICIDE"
    programs = PROGRAMS.replace("[program:db]", "[program:db]\nautorestart = false")
    with managed(tmp_path_factory.mktemp("shop"), rules, options, programs) as cluster:
        yield Shop(cluster)


@pytest.fixture
def tab(context: BrowserContext, shop: Shop) -> Tab:
    return Tab(context, shop.admin, "processes")


def expect_reason(tab: Tab, namespec: str, sentence: str) -> None:
    expect(tab.row(namespec)).to_contain_text(sentence)
    expect(tab.row(namespec)).not_to_contain_text(TECHNICAL)


def why(shop: Shop, namespec: str) -> str:
    return str(shop.admin.get(f"processes/{namespec}/why").json)


def test_reason_of_a_fatal_program_is_its_failure(tab: Tab, shop: Shop) -> None:
    expect_reason(tab, DB, "Started automatically with shop")
    shop.admin.post("processes/tool:crash/start")
    expect(tab.row("tool:crash")).to_contain_text("FATAL")
    expect_reason(tab, "tool:crash", "Failed to start: it exited too quickly, with exit code 3")


def test_reason_of_a_command_names_the_operator(tab: Tab, shop: Shop) -> None:
    for action, done in (("stop", "stopped"), ("start", "started"), ("restart", "restarted")):
        request = shop.admin.post(f"processes/{DB}/{action}").json["request"]
        expect_reason(tab, DB, f"An operator (eve by http) {done} {DB}")
        assert f"request {request}" in why(shop, DB)
    tab.go("timeline")
    expect(tab.main).to_contain_text(f"n operator (eve by http) restarted {DB}")
    expect(tab.main).not_to_contain_text(TECHNICAL)


def test_reason_after_a_crash(tab: Tab, shop: Shop) -> None:
    crash(shop.cluster, DB, "beta")
    expect_reason(tab, DB, f"Restarted after {DB} failed on beta")
    assert "'details': 'RESTART_PROCESS'" in why(shop, DB)
    tab.row(DB).get_by_role("link").first.click()
    expect(tab.page.get_by_text("Last decision")).to_be_visible()
    expect(tab.page.get_by_text("it was started on beta")).to_be_visible()


def test_reason_after_a_conflict(tab: Tab, shop: Shop) -> None:
    wait_copies(shop.cluster, DB, ["beta"])
    shop.supervisords["gamma"].rpc().supervisor.startProcess(DB, False)
    tab.go("timeline")
    expect(tab.main).to_contain_text(f"ore than one host ran {DB}")
    expect(tab.main).not_to_contain_text(TECHNICAL)
    wait_copies(shop.cluster, DB, ["beta"])
    assert "'details': 'INFANTICIDE'" in why(shop, DB)


def test_reason_after_a_drain(tab: Tab, shop: Shop) -> None:
    assert shop.admin.post("addresses/beta/drain").status == 200
    expect_reason(tab, DB, "Moved from beta, which an operator (eve by http) drained")
    assert shop.admin.post("addresses/beta/undrain").status == 200


def test_reason_after_a_shutdown(tab: Tab, shop: Shop) -> None:
    shop.supervisords["alpha"].rpc().supervisor.shutdown()
    expect_reason(tab, "shop:web_9", "Moved from alpha, which was shut down")


def test_reason_after_the_loss_of_a_host(tab: Tab, shop: Shop) -> None:
    shop.cluster.kill_host("alpha")
    shop.cluster.start("alpha")
    shop.cluster.wait_operation()
    assert shop.admin.post(f"processes/{DB}/move", {"address": "beta"}).status == 200
    expect_reason(tab, DB, f"An operator (eve by http) moved {DB} to beta")
    assert shop.admin.post("processes/tool:idle/start").status == 200
    wait_copies(shop.cluster, "tool:idle", ["beta"])
    shop.cluster.kill_host("beta")
    expect_reason(tab, DB, "Moved from beta, which stopped responding")
    tab.page.set_viewport_size({"width": 1440, "height": 800})
    cell = tab.row(DB).locator(".col-reason")
    assert cell.evaluate("(cell) => cell.scrollWidth - cell.clientWidth") == 0
    assert "'details': 'RESTART_PROCESS'" in why(shop, DB)

    for view in ("overview", "application?name=tool", "application?name=tool&section=processes"):
        tab.go(view)
        expect(tab.main).to_contain_text("not moved because it has no failover rule")
        expect(tab.main).not_to_contain_text(TECHNICAL)
    assert "'details': 'running_failure_strategy is CONTINUE" in why(shop, "tool:idle")
