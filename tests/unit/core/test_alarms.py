"""Tests the alarms that each host derives from the health status, on real cores."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.explain.health import MASTER_WAIT_S, AlarmWatch, assess_health
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import CheckOutcome
from tests.support.core.alarms import Watched, watched
from tests.support.core.executing import ExecutingCluster
from tests.support.core.health import CASES, CHECKED, OPTIONAL, REQUIRED, WEB
from tests.support.core.readiness import checked


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_every_host_raises_the_health_status_and_a_stop_clears_it(name: str) -> None:
    case = CASES[name]
    watcher = watched(case.web, case.db)
    for step in case.steps:
        step(watcher.cluster)
        watcher.cluster.seconds(3)
    watcher.seconds(3)
    level = case.levels[1].upper()
    expected = [level, "HEALTHY"] if level in ("DEGRADED", "DOWN") else []
    assert watcher.states() == expected[:1]
    watcher.cluster.request("beta", "stop_application", "shop")
    watcher.seconds(4)
    assert watcher.states() == expected


def test_restart_with_supervisorctl_raises_no_alarm() -> None:
    watcher = watched()
    watcher.cluster.report_states(WEB, "gamma", S.STOPPING, S.STOPPED)
    watcher.seconds(1)
    watcher.cluster.report_states(WEB, "gamma", S.STARTING, S.RUNNING)
    watcher.seconds(3)
    assert watcher.states() == []


def test_alarm_lasts_until_the_started_application_is_ready() -> None:
    watcher = watched(CHECKED)
    checked(watcher.cluster, WEB, "gamma", CheckOutcome.PASSED)
    watcher.cluster.report_states(WEB, "gamma", S.EXITED, expected=False)
    watcher.seconds(3)
    watcher.cluster.request("alpha", "start_process", WEB)
    checked(watcher.cluster, WEB, "gamma", CheckOutcome.PENDING)
    watcher.seconds(3)
    assert watcher.states() == ["DOWN"]
    checked(watcher.cluster, WEB, "gamma", CheckOutcome.PASSED)
    watcher.seconds(3)
    assert watcher.states() == ["DOWN", "HEALTHY"]


@pytest.mark.parametrize("host", ["alpha", "gamma"])
@pytest.mark.parametrize("has_failed", [False, True])
def test_restart_of_an_agent_changes_no_alarm(host: str, has_failed: bool) -> None:
    watcher = watched()
    if has_failed:
        watcher.cluster.report_states(WEB, "gamma", S.EXITED, expected=False)
    watcher.seconds(3)
    watcher.restart_agent(host)
    for _ in range(3):  # the new agent has not reached its peers yet
        watcher.assess()
    watcher.seconds(15)
    assert watcher.states() == ["DOWN"] * has_failed


def test_failure_of_the_agent_program_raises_no_alarm() -> None:
    agent = "supvisors:supvisors"
    watcher = Watched(ExecutingCluster("alpha", rules={agent: ProcessRule()}))
    watcher.cluster.report_states(agent, "alpha", S.STARTING, S.BACKOFF, S.FATAL)
    watcher.seconds(3)
    assert assess_health(watcher.cluster.view("alpha")).applications == {"supvisors": "Down"}
    assert watcher.states() == []


def test_host_without_a_quorum_raises_an_alarm_for_unreachable_processes() -> None:
    watcher = watched(OPTIONAL)
    for host in ("beta", "gamma"):
        watcher.cluster.nodes[host].is_up = False
    watcher.seconds(20)
    assert watcher.states() == ["DEGRADED"]


def test_agent_that_starts_while_a_host_is_lost_raises_the_alarm() -> None:
    watcher = watched(replace(REQUIRED, addresses=("gamma",)))
    watcher.cluster.nodes["gamma"].is_up = False
    watcher.cluster.seconds(20)
    watcher.restart_agent("beta")
    watcher.seconds(30)
    assert watcher.states() == ["DOWN"]


def test_member_waits_for_a_director_each_time_that_it_loses_one() -> None:
    cluster = watched().cluster
    cluster.report_states(WEB, "gamma", S.EXITED, expected=False)
    cluster.seconds(1)
    alone = replace(
        cluster.view("beta"), directors=("alpha",), master=None, has_quorum=False, is_current=False
    )
    watch = AlarmWatch()

    for lost_s in (0, 100):
        for second in range(int(MASTER_WAIT_S) + 1):
            assert not watch.assess(lost_s + second, alone, ())
        assert watch.assess(lost_s + MASTER_WAIT_S + 1, alone, ())

        # A director is back, and sends its own alarms.
        assert watch.assess(lost_s + 50, None, ()) is None
