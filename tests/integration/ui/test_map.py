"""What the overview shows for crash loops, floating addresses, jobs, standbys and failovers."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator

import pytest
from playwright.sync_api import BrowserContext, expect

from supvisors.core.protocol.outputs import Publish
from supvisors.domain.model import AddressState, ProcessFacts, ProcessState, ProcessStatus
from tests.support.ui.browser import Tab
from tests.support.ui.large import problem, tick
from tests.support.web.synthetic import SyntheticAgent, synthetic

pytestmark = pytest.mark.needs("chromium", "npm")


@pytest.fixture
def agent() -> Iterator[SyntheticAgent]:
    with synthetic() as made:
        tick(made, range(2))
        yield made


def place(agent: SyntheticAgent, name: str, *hosts: str) -> None:
    state = ProcessState.RUNNING if hosts else ProcessState.STOPPED
    agent.publish(Publish(ProcessStatus("shop", name, state, True, int(time.time()), hosts)))


def test_map_shows_a_crash_loop_an_ip_address_a_failed_job_a_standby_and_a_suspension(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    place(agent, "worker", "alpha")
    place(agent, "floating_address", "alpha")
    place(agent, "report")
    now_ms = int(1000 * time.time())
    job = {"namespec": "shop:report", "result": "failed", "failed": True}
    failure = {"code": "job_failed", "subject": "process:shop:report"}
    agent.report(
        warning_details=[{"id": "1", "code": "crash_loop", "subject": "process:shop:worker"}],
        cluster_health="Degraded",
        floating_addresses={"shop:floating_address": "192.0.2.50"},
        jobs=(job | {"ended_ms": now_ms, "next_ms": now_ms + 60_000},),
        standbys={"shop": {"ready": ["host1"]}},
        problems=[problem("shop:report failed") | failure],
    )

    tab = Tab(context, agent.caller, "overview")
    expect(tab.main.locator(".chip.tone-good")).to_contain_text(["192.0.2.50 running"])
    expect(tab.main.locator(".chip.tone-bad")).to_have_text(
        [re.compile("worker keeps crashing"), re.compile(r"failed \d\d:\d\d · next \d\d:\d\d")]
    )
    expect(tab.main.get_by_role("group", name="host1")).to_contain_text("Standby for shop")
    log = tab.main.get_by_role("link", name="Open its log")
    expect(log).to_have_attribute("href", re.compile(r"logs\?of=shop.+report"))
    assert tab.inspect("map") == []

    address = {"namespec": "shop:floating_address", "address": "alpha"}
    agent.report(suspensions=[address | {"since_ms": now_ms, "why": "too few directors"}])
    expect(tab.main.locator(".chip.tone-bad", has_text="suspended")).to_have_count(1)
    expect(Tab(context, agent.caller, "processes").main).to_contain_text("RUNNING (suspended)")


@pytest.mark.parametrize("width_px", [390, 900])
def test_a_narrow_window_shows_a_pause_and_the_progress_of_an_update(
    context: BrowserContext, agent: SyntheticAgent, width_px: int
) -> None:
    agent.report(
        warning_details=[{"id": "1", "code": "application_paused", "subject": "application:shop"}],
        standbys={"shop": {"ready": ["host1"]}},
        deployments=[{"summary": "update 1 is running", "has_warning": False}],
    )

    tab = Tab(context, agent.caller, "overview")
    tab.page.set_viewport_size({"width": width_px, "height": 844})
    expect(tab.main.get_by_text("Standby for shop (failover paused)")).to_be_visible()
    expect(tab.main.get_by_text("Update 1 is running.")).to_be_in_viewport()


def test_a_failover_shows_each_process_once_and_its_reason_once(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    tick(agent, [1], AddressState.SILENT)
    waiting = {"has_moved": False, "is_moving": True, "address": "", "reason": "it starts soon"}
    lost = []
    for name in ("db", "web"):
        place(agent, name)
        lost.append(waiting | {"namespec": f"shop:{name}"})
    agent.report(problems=[problem("host1 is down") | {"subject": "host:host1", "processes": lost}])

    tab = Tab(context, agent.caller, "overview")
    chips = tab.main.locator(".chip")
    expect(chips).to_have_text(["shop:db waits to move", "shop:web waits to move"])
    expect(tab.main.locator(".affected li")).to_have_text(["shop:db, shop:web — it starts soon"])

    place(agent, "db", "alpha")
    expect(chips).to_have_text(["shop:db running", "shop:web waits to move"])


def test_a_lost_process_stays_on_its_host_before_the_problem_is_reported(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    place(agent, "db", "host1")
    tab = Tab(context, agent.caller, "overview")
    card = tab.main.get_by_role("group", name="host1")
    expect(card).to_contain_text("shop:db running")

    lost = ProcessStatus("shop", "db", ProcessState.FATAL, True, 1, ())
    agent.publish(Publish(lost, facts=ProcessFacts(cause="host_lost")))
    expect(card).to_contain_text("shop:db lost")
