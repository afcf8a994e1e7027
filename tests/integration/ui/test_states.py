"""The one state that the web UI shows for an application, and the cluster's state in its header."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import BrowserContext, expect

from supvisors.core.protocol.outputs import Publish
from supvisors.domain.model import (
    ApplicationState,
    ApplicationStatus,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
    SupvisorsStatus,
)
from tests.support.ui.browser import Tab
from tests.support.ui.large import tick
from tests.support.web.synthetic import SyntheticAgent, synthetic

pytestmark = pytest.mark.needs("chromium", "npm")

SECOND_STATE = re.compile("STARTING|STOPPED|minor failure|Healthy")


@pytest.fixture
def agent() -> Iterator[SyntheticAgent]:
    with synthetic() as made:
        tick(made, range(2))
        yield made


def test_every_view_shows_one_state_for_an_application(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    agent.publish(
        Publish(ApplicationStatus("shop", ApplicationState.STARTING, minor_failure=True)),
        Publish(ProcessStatus("shop", "web", ProcessState.RUNNING, True, 1, ("alpha",))),
        Publish(ApplicationStatus("blog", ApplicationState.STOPPED)),
        Publish(ProcessStatus("blog", "web", ProcessState.STOPPED, True, 1, ())),
    )
    agent.report(application_health={"shop": "Degraded", "blog": "Healthy"})

    tab = Tab(context, agent.caller, "applications")
    for name, state in (("shop", "Degraded"), ("blog", "Stopped")):
        places = {
            "applications": tab.row(name),
            f"application?name={name}": tab.main.locator(".application-summary"),
            "overview?by=application": tab.main.locator(".map-head", has_text=name),
        }
        for link, place in places.items():
            tab.go(link)
            expect(place).to_contain_text(state)
            expect(place).not_to_contain_text(SECOND_STATE)
        tab.go(f"applications?state={state}")
        expect(tab.grid("Applications").get_by_role("link")).to_have_text([name])


def test_header_names_the_cluster_state_only_if_it_is_unusual(
    context: BrowserContext, agent: SyntheticAgent
) -> None:
    tab = Tab(context, agent.caller, "overview")
    for usual in (SupvisorsState.DEPLOYMENT, SupvisorsState.OPERATION):
        agent.publish(Publish(SupvisorsStatus(SupvisorsState.CONCILIATION)))
        expect(tab.header).to_contain_text("CONCILIATION")
        agent.publish(Publish(SupvisorsStatus(usual)))
        expect(tab.header).not_to_contain_text(re.compile(f"CONCILIATION|{usual.name}"))

    agent.report(master="", quorum=False, cluster_health="Down")
    expect(tab.header).to_contain_text(re.compile("Down.*no master"))
