"""The web UI of a large cluster: virtual scrolling, filters, and stability during updates."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise

import pytest
from msgspec import structs
from playwright.sync_api import Browser, BrowserContext, expect

from supvisors.api.roles import Role
from supvisors.core.protocol.outputs import Publish
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    HealthState,
    HealthStatus,
    ProcessState,
)
from supvisors.publisher import publisher
from supvisors.storage.tokens import TokenStore, new_token
from tests.support.cli.top.large_cluster import process as running
from tests.support.live.harness import wait_for
from tests.support.ui.browser import ARTEFACTS, Tab, profile
from tests.support.ui.large import change, fill, problem, status_of, tick
from tests.support.web.synthetic import SyntheticAgent, synthetic

pytestmark = pytest.mark.needs("chromium", "npm")

FATAL = ProcessState.FATAL
RUNNING = ProcessState.RUNNING
STOPPED = ProcessState.STOPPED


@pytest.fixture(scope="module")
def agent() -> Iterator[SyntheticAgent]:
    with synthetic() as made:
        fill(made)
        yield made


def names(tab: Tab) -> list[str]:
    return [row[0] for row in tab.rows("Processes")]


def test_only_visible_rows_render_and_filters_count_hidden_rows(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    tab = Tab(context, agent.caller, "processes")
    expect(tab.grid("Processes")).to_have_attribute("aria-rowcount", "10001")
    assert names(tab)[:12] == [f"app0:p{number}" for number in range(12)]
    assert len(names(tab)) < 40
    tab.keys("j", "End")
    expect(tab.row("app99:p9999")).to_be_in_viewport(ratio=1)
    expect(tab.row("app99:p9999")).to_have_attribute("aria-rowindex", "10001")
    tab.main.get_by_label("Host").select_option("host7")
    tab.main.get_by_label("Search").fill("APP3")
    expect(tab.main).to_contain_text("5 of 10,000 · 9,995 hidden")
    context.grant_permissions(["clipboard-read", "clipboard-write"])
    tab.button("Copy").click()
    expect(tab.header).to_contain_text("5 rows copied")
    assert tab.page.evaluate("navigator.clipboard.readText()").startswith(
        "app3:p307\tRUNNING\thost7"
    )
    other = Tab(context, tab.page.url)
    expect(other.main).to_contain_text("9,995 hidden")
    other.main.get_by_role("link", name="Clear filter").click()
    expect(other.main).to_contain_text("10,000 of 10,000")


def test_rows_stay_under_the_pointer_and_actions_keep_their_target(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    token, record = new_token("bob", Role.OPERATE, 0)
    TokenStore(str(agent.directory)).add(record)
    change(agent, [20, 30, 40], FATAL)
    tab = Tab(context, f"{agent.caller.url}/#token={token}", "processes?wrong=1")
    expect(tab.main).to_contain_text("3 of 10,000")
    tab.row("app0:p30").hover()
    change(agent, [20], RUNNING)
    change(agent, [10, 11], FATAL)
    expect(tab.main).to_contain_text("5 out of order")
    assert names(tab) == [f"app0:p{number}" for number in (20, 30, 40, 10, 11)]
    expect(tab.row("app0:p20")).to_contain_text("RUNNING")
    tab.page.mouse.down()
    tab.page.mouse.up()
    tab.button("More actions").click()
    tab.button("Disable").click()
    place = tab.button("Disable app0:p30").bounding_box()
    change(agent, [10, 11, 30, 40], RUNNING)
    expect(tab.main).to_contain_text("No processes match the filter")
    assert tab.button("Disable app0:p30").bounding_box() == place
    tab.button("Disable app0:p30").click()
    expect(tab.command_result("Disable app0:p30")).to_contain_text("rejected")
    assert "namespec=app0:p30" in "".join(log.read_text() for log in agent.directory.glob("http.*"))


def test_filter_and_repair_follow_the_problems_that_the_server_reports(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    token, record = new_token("carol", Role.OPERATE, 0)
    TokenStore(str(agent.directory)).add(record)
    lost = {"namespec": "app3:p307", "has_moved": False, "address": "host7", "reason": "unknown"}
    enable = {"label": "Enable it", "command": "enable", "params": {"namespec": "app3:p307"}}
    down = problem("host7 is down") | {"processes": [lost]}
    before = agent.summary
    agent.report(
        application_health={"app3": "Degraded", "app4": "Down", "app5": "Healthy"},
        problems=[down | {"actions": [enable]}],
    )
    tab = Tab(context, f"{agent.caller.url}/#token={token}", "overview")
    tab.button("Enable it").click()
    expect(tab.dialog.get_by_role("button", name="Enable it")).to_be_enabled()
    agent.report(problems=[down])
    expect(tab.dialog).to_contain_text("Unavailable: this action no longer applies")
    tab.keys("Escape")
    tab.main.get_by_role("link", name="1 of 3 applications healthy").click()
    expect(tab.main).to_contain_text("2 of 100")
    tab.go("processes?wrong=1")
    expect(tab.grid("Processes").get_by_role("link")).to_have_text(["app3:p307"])
    agent.report(application_health=before.application_health, problems=before.problems)


def test_only_problems_selects_by_the_subject_of_a_warning_not_its_text(
    context: BrowserContext,
) -> None:
    with synthetic() as agent:
        agent.summary = structs.replace(
            agent.summary,
            warnings=("shop:db is only the first word",),
            warning_details=[{"id": "a", "code": "b", "subject": "process:shop:web"}],
        )
        agent.start_http_server()
        tab = Tab(context, agent.caller, "processes?wrong=1")
        agent.publish(running("shop:db"), running("shop:web"))
        expect(tab.grid("Processes").get_by_role("link")).to_have_text(["shop:web"])


def test_stop_plan_is_not_shown_as_a_start(context: BrowserContext) -> None:
    plan = {
        "plan_id": "alpha#1",
        "cause": "stop_application",
        "address": "",
        "verb": "stop",
        "application_name": "shop",
        "active": ["shop:web"],
        "waiting": ["shop:db"],
        "why": "a command",
    }
    with synthetic() as agent:
        agent.summary = structs.replace(agent.summary, plans=(plan,))
        agent.start_http_server()  # a new server requests the cluster summary
        tab = Tab(context, agent.caller, "timeline")
        expect(tab.main).to_contain_text(re.compile("now: stop shop:web .* · waiting: shop:db"))


@pytest.mark.long("live-long")
def test_overview_of_300_hosts_keeps_its_layout_during_updates(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    tab = Tab(context, agent.caller, "overview")
    wrong = tab.main.get_by_label("Problems")
    tiles = tab.main.get_by_role("group", name="Map")
    expect(wrong).to_have_text("No problems")
    expect(tiles.get_by_role("link")).to_have_count(300)
    expect(tiles.get_by_role("link", name="host299")).to_be_in_viewport(ratio=1)
    change(agent, [500, 600, 700], FATAL)
    expect(tiles.get_by_label("Not running").get_by_role("link")).to_have_count(3)
    agent.report(cluster_health="Degraded")
    expect(wrong).to_contain_text("This host does not know the cause")
    titles = [f"{name} has failed" for name in ("app5:p500", "app6:p600", "app7:p700")]
    agent.report(problems=[problem(title) for title in titles])
    link = wrong.get_by_role("link", name="app7:p700")
    link.hover()
    place = link.bounding_box()
    change(agent, [500], RUNNING)
    tick(agent, [77], AddressState.SILENT)
    longer = problem(titles[1], "a long reason " * 30)
    agent.report(problems=[problem("host77 is down"), longer, problem(titles[2])])
    expect(wrong).to_contain_text("host77 is down")
    assert link.bounding_box() == place
    expect(wrong.get_by_role("listitem").first).to_have_css("text-decoration-line", "line-through")
    expect(tiles.get_by_role("link", name="host77 SILENT")).to_have_text("✕")
    assert tab.inspect("300-hosts") == []
    change(agent, [600, 700], RUNNING)
    tick(agent, [77])
    agent.report(cluster_health="Healthy", problems=[])


@pytest.mark.long("live-long")
def test_map_shows_1000_hosts_without_scrolling(browser: Browser) -> None:
    hosts = [AddressStatus(f"host{n}", AddressState.RUNNING, 1, 1, 0) for n in range(1000)]
    with synthetic() as agent, profile(browser, viewport={"width": 1440, "height": 900}) as context:
        agent.publish(*map(Publish, hosts))
        agent.start_http_server()
        tab = Tab(context, agent.caller, "overview")
        expect(tab.main.get_by_role("link", name="host999 RUNNING")).to_be_in_viewport(ratio=1)
        tab.page.screenshot(path=ARTEFACTS / "1000-hosts.png")


def test_updates_and_snapshots_keep_scroll_position_and_focus(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    tab = Tab(context, agent.caller, "processes?state=RUNNING")
    tab.grid("Processes").evaluate("(grid) => grid.scrollTo(0, 5000 * 32)")
    tab.row("app50:p5005").click()
    tab.main.get_by_label("Search").click()
    link = tab.page.url
    place = tab.row("app50:p5005").bounding_box()
    change(agent, range(100), STOPPED)
    expect(tab.main).to_contain_text("100 hidden")
    agent.start_http_server()
    change(agent, range(50), RUNNING)
    expect(tab.main).to_contain_text("50 hidden")
    assert (tab.page.url, tab.row("app50:p5005").bounding_box()) == (link, place)
    expect(tab.row("app50:p5005")).to_have_attribute("aria-selected", "true")
    expect(tab.main.get_by_label("Search")).to_be_focused()


def test_recent_events_keep_updating_when_the_list_is_full(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    tab = Tab(context, agent.caller, "overview")
    tab.wait_answered()
    for turn in ("first", "second", "third"):
        change(agent, range(60), RUNNING, turn)
        expect(tab.grid("Recent events")).to_contain_text(turn)


def test_aria_live_announcements_are_rate_limited(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    tab = Tab(context, agent.caller, "settings")
    tab.page.locator("[aria-live=polite]").evaluate(
        """(region) => {
            window.said = [];
            new MutationObserver(() => said.push(performance.now()))
                .observe(region, { subtree: true, childList: true, characterData: true });
        }"""
    )
    for count in range(1, 9):
        agent.report(cluster_health="Degraded", problems=[problem(str(n)) for n in range(count)])
        expect(tab.page).to_have_title(re.compile(f"^Degraded: {count} problem"))
    expect(tab.page.locator("[aria-live=polite]")).to_have_text("Degraded: 8 problems")
    assert all(later - at_ms > 4900 for at_ms, later in pairwise(tab.page.evaluate("said")))


@pytest.mark.long("live-long")
def test_busy_timeline_shows_newest_events_first_and_marks_gaps(
    browser: Browser, agent: SyntheticAgent
) -> None:
    for first in range(0, 6000, 500):
        change(agent, range(first, first + 500), RUNNING)
    agent.lose(7)
    change(agent, [9000], FATAL, "the newest")
    agent.start_http_server()  # all of it is in the past for this one
    with profile(browser, timezone_id="Asia/Kathmandu") as context:
        context.clock.set_system_time(time.time() - 86_400)  # the clock of the reader is wrong
        tab = Tab(context, agent.caller, "timeline")
        expect(tab.grid("Timeline")).to_contain_text(
            re.compile("Reason[^a-z]*app90:p9000.*the newest.*7 events missing")
        )
        date = tab.grid("Timeline").locator("time").first
        local = date.inner_text()[-8:]
        utc = str(date.get_attribute("title"))[11:19]
        assert (int(local[3:5]) - int(utc[3:5])) % 60 == 45
        chart = tab.main.get_by_role("img", name="Entries over time")
        box = chart.locator(".u-over").bounding_box()  # the area between the axes
        assert box is not None
        for share, button in ((0.25, tab.page.mouse.down), (0.5, tab.page.mouse.up)):
            tab.page.mouse.move(box["x"] + share * box["width"], box["y"] + 9)
            button()
        expect(tab.page).to_have_url(re.compile(r"span=1(79|80)\d{4}&until="))
        expect(tab.main).to_contain_text("No events in this period")
        tab.main.get_by_role("link", name="Now").click()
        expect(tab.grid("Timeline")).to_contain_text("the newest")
        tab.go("settings")
        tab.main.get_by_label("Time zone").select_option("utc")
        tab.go("timeline?state=FATAL")
        expect(date).to_contain_text(f"{utc}Z")


def test_old_statuses_are_shown_as_lagging(
    context: BrowserContext, agent: SyntheticAgent, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A server that has fallen behind its agent forwards statuses with old timestamps."""
    tab = Tab(context, agent.caller, "timeline")
    monkeypatch.setattr(publisher, "wall_clock_ms", lambda: int(time.time() - 610) * 1000)

    def shows_lag() -> bool:
        tick(agent, [0])
        return "behind by 10 min" in tab.header.inner_text()

    wait_for(shows_lag, tab.header.inner_text, every_s=0.1)
    monkeypatch.undo()
    tab.wait_live()


def test_health_is_shown_from_the_snapshot_and_from_later_messages(context: BrowserContext) -> None:
    with synthetic() as agent:
        tick(agent, [0])
        agent.publish(Publish(status_of(0, RUNNING)))
        late = HealthStatus("app0", "p0", "alpha", HealthState.LATE, "no answer")
        agent.publish(Publish(late))
        agent.start_http_server()
        tab = Tab(context, agent.caller, "processes")
        expect(tab.row("app0:p0")).to_contain_text(re.compile(r"RUNNING \(late\).*no answer"))
        agent.publish(Publish(replace(late, state=HealthState.WAITING)))
        expect(tab.row("app0:p0")).to_contain_text("RUNNING (waiting)")
        agent.publish(Publish(late.cleared()))
        expect(tab.row("app0:p0")).not_to_contain_text(re.compile("waiting|no answer"))


def test_map_and_table_show_a_program_of_supvisors_only_if_it_has_failed(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    own = replace(status_of(0, FATAL), application_name="supvisors_http", process_name="http")
    agent.publish(Publish(own))
    tab = Tab(context, agent.caller, "overview?by=application")
    shown = tab.main.get_by_role("group", name="Map").get_by_role("link", name="supvisors_http")
    expect(shown.first).to_be_visible()
    table = Tab(context, agent.caller, "processes?sort=-name")
    expect(table.row("supvisors_http:http")).to_be_visible()
    agent.publish(Publish(replace(own, state=RUNNING, addresses=("alpha",))))
    expect(shown).to_have_count(0)
    expect(table.row("supvisors_http:http")).to_have_count(0)
    agent.publish(Publish(own, gone=True))
