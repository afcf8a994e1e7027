"""Tests the alarms that each host derives from the health status, on real cores."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.explain.health import assess_health
from supvisors.domain.model import ProcessRule
from supvisors.domain.model import ProcessState as S
from supvisors.domain.runs import CheckOutcome
from tests.support.core.alarms import Watched, watched
from tests.support.core.executing import ExecutingCluster
from tests.support.core.health import CASES, CHECKED, OPTIONAL, REQUIRED, WEB
from tests.support.core.readiness import checked


@pytest.mark.parametrize("name", CASES)
def test_every_host_raises_the_health_status_and_a_stop_clears_it(name: str) -> None:
    case = CASES[name]
    it = watched(case.web, case.db)
    for step in case.steps:
        step(it.cluster)
        it.cluster.seconds(3)
    it.seconds(3)
    level = case.levels[1].upper()
    expected = [level, "HEALTHY"] if level in ("DEGRADED", "DOWN") else []
    assert it.states() == expected[:1]
    it.cluster.request("beta", "stop_application", "shop")
    it.seconds(4)
    assert it.states() == expected


def test_restart_with_supervisorctl_raises_no_alarm() -> None:
    it = watched()
    it.cluster.report_states(WEB, "gamma", S.STOPPING, S.STOPPED)
    it.seconds(1)
    it.cluster.report_states(WEB, "gamma", S.STARTING, S.RUNNING)
    it.seconds(3)
    assert it.states() == []


def test_alarm_lasts_until_the_started_application_is_ready() -> None:
    it = watched(CHECKED)
    checked(it.cluster, WEB, "gamma", CheckOutcome.PASSED)
    it.cluster.report_states(WEB, "gamma", S.EXITED, expected=False)
    it.seconds(3)
    it.cluster.request("alpha", "start_process", WEB)
    checked(it.cluster, WEB, "gamma", CheckOutcome.PENDING)
    it.seconds(3)
    assert it.states() == ["DOWN"]
    checked(it.cluster, WEB, "gamma", CheckOutcome.PASSED)
    it.seconds(3)
    assert it.states() == ["DOWN", "HEALTHY"]


@pytest.mark.parametrize("host", ["alpha", "gamma"])
@pytest.mark.parametrize("has_failed", [False, True])
def test_restart_of_an_agent_changes_no_alarm(host: str, has_failed: bool) -> None:
    it = watched()
    if has_failed:
        it.cluster.report_states(WEB, "gamma", S.EXITED, expected=False)
    it.seconds(3)
    it.restart_agent(host)
    for _ in range(3):  # the new agent has not reached its peers yet
        it.assess()
    it.seconds(15)
    assert it.states() == ["DOWN"] * has_failed


def test_failure_of_the_agent_program_raises_no_alarm() -> None:
    agent = "supvisors:supvisors"
    it = Watched(ExecutingCluster("alpha", rules={agent: ProcessRule()}))
    it.cluster.report_states(agent, "alpha", S.STARTING, S.BACKOFF, S.FATAL)
    it.seconds(3)
    assert assess_health(it.cluster.view("alpha")).applications == {"supvisors": "Down"}
    assert it.states() == []


def test_host_without_a_quorum_raises_an_alarm_for_unreachable_processes() -> None:
    it = watched(OPTIONAL)
    for host in ("beta", "gamma"):
        it.cluster.nodes[host].is_up = False
    it.seconds(20)
    assert it.states() == ["DEGRADED"]


def test_agent_that_starts_while_a_host_is_lost_raises_the_alarm() -> None:
    it = watched(replace(REQUIRED, addresses=("gamma",)))
    it.cluster.nodes["gamma"].is_up = False
    it.cluster.seconds(20)
    it.restart_agent("beta")
    it.seconds(30)
    assert it.states() == ["DOWN"]
