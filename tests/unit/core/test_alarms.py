"""Tests the alarms that each host derives from the health status, on real cores."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.explain.health import AlarmWatch, assess_health
from supvisors.domain.model import AlarmStatus, ProcessRule
from supvisors.domain.model import ProcessState as S
from supvisors.domain.runs import CheckOutcome
from tests.support.core.executing import ExecutingCluster
from tests.unit.core.orchestration.test_readiness import checked, started
from tests.unit.core.test_health import CASES, CHECKED, ELSEWHERE, OPTIONAL, REQUIRED, WEB


class Watched:
    """Assesses each live host once a second, as its agent does, and records the changes."""

    def __init__(self, cluster: ExecutingCluster) -> None:
        self.cluster = cluster
        self.watches = {name: AlarmWatch() for name in cluster.nodes}
        self._raised: dict[str, tuple[AlarmStatus, ...]] = dict.fromkeys(cluster.nodes, ())
        self._states: dict[str, list[str]] = {name: [] for name in cluster.nodes}
        self.seconds(2)

    def assess(self) -> None:
        for name, node in self.cluster.nodes.items():
            if not (node.is_up and node.core.is_confirmed):
                continue
            view = node.core.brief_view()
            raised = self.watches[name].assess(self.cluster.now, view, self._raised[name])
            if raised is not None and raised != self._raised[name]:
                self._raised[name] = raised
                self._states[name].append(raised[0].state.name if raised else "HEALTHY")

    def restart_agent(self, host: str) -> None:
        self.cluster.start(host)
        self.watches[host] = AlarmWatch()

    def seconds(self, count: int) -> None:
        for _ in range(count):
            self.cluster.seconds(1)
            self.assess()

    def states(self) -> list[str]:
        """Return the alarm states so far, after checking that all live hosts had the same."""
        first, *others = (self._states[n] for n, node in self.cluster.nodes.items() if node.is_up)
        assert others == [first] * len(others)
        return first


def watched(web: ProcessRule = REQUIRED, db: ProcessRule = ELSEWHERE) -> Watched:
    return Watched(started(db=db, web=web))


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
