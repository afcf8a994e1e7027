"""A scheduled job beside a service. The wall clock begins at a full minute."""

from __future__ import annotations

import pytest

from supvisors.core.explain.health import assess_health
from supvisors.core.protocol.messages import RequestAction
from supvisors.domain.model import HealthLevel
from supvisors.domain.model import ProcessState as S
from supvisors.rules import parse_rules
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import history_codes
from tests.support.messages import assert_mentions

JOB = "shop:report"
START = f"start {JOB} at beta"
RULES = b"""<root><application name="shop">
  <failover>together</failover><addresses>beta, gamma</addresses>
  <program name="report"><schedule>* * * * *</schedule></program>
</application></root>"""


def shop(text: bytes, names: tuple[str, ...] = ("web", "report")) -> ManagedCluster:
    rules, _ = parse_rules(text, "rules.xml", None)
    programs = {f"shop:{name}": rules.process("shop", name) for name in names}
    return ManagedCluster(programs, {"shop": rules.application("shop")})


@pytest.fixture
def cluster() -> ManagedCluster:
    made = shop(RULES)
    assert made.run_for(5) == ["start shop:web at beta"]
    return made


def level(cluster: ManagedCluster) -> HealthLevel:
    return assess_health(cluster.core.view()).applications["shop"]


@pytest.mark.slow
def test_a_failed_run_degrades_until_a_run_succeeds(cluster: ManagedCluster) -> None:
    for _ in range(4):
        assert cluster.run_for(55) == [START]
        cluster.report_states(JOB, "beta", S.EXITED, expected=False)
        assert cluster.run_for(5) == []
    assert_mentions(cluster.why(JOB).slots[0].text, "failed on beta", "next run")
    cluster.ask_master("start_process", JOB)
    assert cluster.run_for(2) == [START]
    assert level(cluster) is HealthLevel.DEGRADED
    cluster.report_states(JOB, "beta", S.EXITED)
    cluster.run_for(2)
    assert (level(cluster), cluster.core.view().warnings) == (HealthLevel.HEALTHY, ())


def test_runs_do_not_overlap(cluster: ManagedCluster) -> None:
    assert cluster.run_for(180) == [START]
    assert cluster.core.view().jobs[0].record.skipped == 2
    assert "job_skipped" in history_codes(cluster.outputs)


def test_a_lost_run_is_not_repeated_and_the_next_follows_the_home(cluster: ManagedCluster) -> None:
    cluster.run_for(60)
    cluster.lose("beta")
    assert cluster.run_for(5) == ["start shop:web at gamma"]
    assert "interrupted on beta" in str(cluster.core.view().warnings)
    assert cluster.run_for(60) == [f"start {JOB} at gamma"]


@pytest.mark.parametrize(
    ("suspend", "resume", "name"),
    [
        ("stop_application", "start_application", "shop"),
        ("stop_application", "restart_application", "shop"),
        ("stop_process", "start_process", "shop:web"),
        ("disable", "enable", JOB),
    ],
)
def test_a_suspended_job_resumes_at_its_next_time(
    cluster: ManagedCluster, suspend: RequestAction, resume: RequestAction, name: str
) -> None:
    cluster.ask_master(suspend, name)
    assert START not in cluster.run_for(120)
    request = cluster.ask_master(resume, name)
    assert START not in cluster.run_for(5)
    assert (response := cluster.response(request)) is not None
    assert not response.fault
    assert cluster.run_for(55) == [START]
    assert cluster.core.view().warnings == ()


def assert_succeeded(cluster: ManagedCluster, request: int) -> None:
    assert (response := cluster.response(request)) is not None
    assert not response.fault, response.text


def succeed(cluster: ManagedCluster, action: RequestAction, name: str) -> list[str]:
    request = cluster.ask_master(action, name)
    commands = cluster.run_for(4)
    assert_succeeded(cluster, request)
    return commands


@pytest.mark.slow
@pytest.mark.parametrize("expected", [True, False])
def test_an_unrelated_command_does_not_end_the_schedule(
    cluster: ManagedCluster, expected: bool
) -> None:
    succeed(cluster, "restart_process", "shop:web")
    for _ in range(3):
        assert cluster.run_for(60) == [START]
        cluster.report_states(JOB, "beta", S.EXITED, expected=expected)


def test_a_restart_of_the_application_leaves_a_run_alone(cluster: ManagedCluster) -> None:
    succeed(cluster, "stop_process", JOB)
    assert succeed(cluster, "start_process", JOB) == [START]
    assert JOB not in str(succeed(cluster, "restart_application", "shop"))


def test_a_drain_waits_for_the_end_of_a_run(cluster: ManagedCluster) -> None:
    cluster.run_for(60)
    request = cluster.ask_master("drain", "beta")
    cluster.run_for(5)
    assert cluster.response(request) is None
    cluster.report_states(JOB, "beta", S.EXITED)
    assert cluster.run_for(60) == [f"start {JOB} at gamma"]
    assert_succeeded(cluster, request)
    cluster.report_states(JOB, "gamma", S.EXITED, expected=False)
    cluster.run_for(2)
    assert level(cluster) is HealthLevel.DEGRADED


@pytest.mark.parametrize("names", [("report",), ("web", "report")])
def test_a_start_of_the_application_resumes_a_stopped_job(names: tuple[str, ...]) -> None:
    cluster = shop(RULES, names)
    cluster.run_for(5)
    succeed(cluster, "stop_process", JOB)
    assert succeed(cluster, "start_application", "shop") == []
    assert cluster.run_for(55) == [START]


def test_the_requirement_of_a_job_does_not_block_its_application() -> None:
    cluster = shop(RULES.replace(b"<schedule>", b"<requires>db</requires><schedule>"))
    cluster.run_for(5)
    succeed(cluster, "stop_application", "shop")
    assert succeed(cluster, "start_application", "shop") == ["start shop:web at beta"]


def test_a_start_that_was_lost_with_its_host_is_not_repeated(cluster: ManagedCluster) -> None:
    cluster.seconds(60)
    assert START in cluster.pending()
    cluster.drop_commands()
    cluster.lose("beta")
    assert [each for each in cluster.run_for(5) if "gamma" in each] == ["start shop:web at gamma"]
