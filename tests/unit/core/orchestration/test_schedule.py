"""A scheduled job beside a service. The wall clock begins at a full minute."""

from __future__ import annotations

import pytest

from supvisors.core.explain.health import assess_health, group_problems
from supvisors.domain.model import HealthLevel
from supvisors.domain.model import ProcessState as S
from supvisors.rules import parse_rules
from tests.support.core.commands import command_for, preview
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import history_codes
from tests.support.messages import assert_mentions

JOB = "shop:report"
START = f"start {JOB} at beta"
MOVE = ["stop shop:web at beta", "start shop:web at gamma"]
RULES = b"""<root><application name="shop">
  <failover>together</failover><addresses>beta, gamma</addresses>
  <program name="report"><schedule>* * * * *</schedule></program>
</application></root>"""
SPREAD = RULES.replace(b"together", b"spread")
REQUIRED_WEB = RULES.replace(
    b"</application>", b'<program name="web"><required>true</required></program></application>'
)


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


def test_a_failed_run_ranks_after_a_process_that_is_down() -> None:
    cluster = shop(RULES)
    cluster.run_for(5)
    assert cluster.run_for(55) == [START]
    cluster.report_states(JOB, "beta", S.EXITED, expected=False)
    cluster.run_for(1)
    cluster.report_states("shop:web", "beta", S.EXITED, expected=False)
    subjects = [each.subject for each in group_problems(cluster.core.view())]
    assert subjects[:2] == ["process:shop:web", f"process:{JOB}"]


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
    ("suspend", "resume", "name", "pause_s"),
    [
        ("stop_application", "start_application", "shop", 660),
        ("stop_application", "restart_application", "shop", 660),
        ("stop_process", "start_process", "shop:web", 660),
        ("disable", "enable", JOB, 120),
    ],
)
@pytest.mark.slow
def test_a_job_resumes_at_its_next_time_after_a_long_stop_or_disable(
    cluster: ManagedCluster, suspend: str, resume: str, name: str, pause_s: int
) -> None:
    cluster.ask_master(suspend, name)
    assert START not in cluster.run_for(pause_s)
    request = cluster.ask_master(resume, name)
    assert START not in cluster.run_for(5)
    assert (response := cluster.response(request)) is not None
    assert not response.fault
    assert cluster.run_for(55) == [START]
    assert cluster.core.view().warnings == ()


def assert_succeeded(cluster: ManagedCluster, request: int) -> None:
    assert (response := cluster.response(request)) is not None
    assert not response.fault, response.text


def succeed(cluster: ManagedCluster, action: str, name: str) -> list[str]:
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
    assert cluster.run_for(60) == []
    assert cluster.response(request) is None
    assert_mentions(cluster.why("shop:web").slots[0].hint, f"supvisors stop {JOB}")
    cluster.report_states(JOB, "beta", S.EXITED)
    assert cluster.run_for(60) == [*MOVE, f"start {JOB} at gamma"]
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


def test_warns_about_a_killed_run_until_a_run_succeeds(cluster: ManagedCluster) -> None:
    cluster.run_for(60)
    succeed(cluster, "stop_application", "shop")
    assert succeed(cluster, "start_application", "shop") == ["start shop:web at beta"]
    (warning,) = cluster.core.view().warnings
    assert_mentions(warning, "was stopped on beta", f"supvisors start {JOB}")

    assert cluster.run_for(55) == [START]
    cluster.report_states(JOB, "beta", S.EXITED)
    cluster.run_for(2)
    assert cluster.core.view().warnings == ()


def test_warns_while_a_run_continues_past_the_next_due_time(cluster: ManagedCluster) -> None:
    cluster.run_for(110)
    assert cluster.core.view().warnings == ()
    cluster.run_for(10)
    (warning,) = cluster.core.view().warnings
    assert_mentions(warning, f"{JOB} is still running", f"supvisors restart {JOB}")
    assert level(cluster) is HealthLevel.DEGRADED

    assert START in succeed(cluster, "restart_process", JOB)  # as the hint suggests
    assert warning not in cluster.core.view().warnings
    cluster.report_states(JOB, "beta", S.EXITED)
    cluster.run_for(2)
    assert cluster.core.view().warnings == ()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("stop", "start"),
    [
        (("stop_application", "shop"), ("start_application", "shop")),
        (("stop_process", "shop:web"), ("start_process", "shop:web")),
        (("stop_process", JOB), ("start_application", "shop")),
        (("stop_process", JOB), ("start_process", JOB)),
    ],
)
def test_the_due_times_of_a_short_stop_are_made_up_by_one_run(
    cluster: ManagedCluster, stop: tuple[str, str], start: tuple[str, str]
) -> None:
    cluster.ask_master(*stop)
    assert START not in cluster.run_for(130)
    cluster.ask_master(*start)
    assert cluster.run_for(5).count(START) == 1
    assert cluster.core.view().warnings == ()
    cluster.report_states(JOB, "beta", S.EXITED)
    assert cluster.run_for(30) == []


def test_a_run_that_a_short_stop_finds_waiting_is_made_up() -> None:
    cluster = shop(RULES.replace(b"<schedule>", b"<requires>:web</requires><schedule>"))
    cluster.answers["shop:web"] = (S.STARTING,)
    assert START not in cluster.run_for(65)
    del cluster.answers["shop:web"]
    succeed(cluster, "stop_application", "shop")
    cluster.ask_master("start_application", "shop")
    assert cluster.run_for(5) == ["start shop:web at beta", START]


def test_a_program_that_is_still_starting_does_not_delay_a_job() -> None:
    cluster = shop(REQUIRED_WEB)
    cluster.answers["shop:web"] = (S.STARTING,)
    assert cluster.run_for(62) == ["start shop:web at beta", START]


def test_a_run_that_is_made_up_follows_the_required_programs() -> None:
    cluster = shop(REQUIRED_WEB)
    cluster.run_for(5)
    cluster.ask_master("stop_application", "shop")
    cluster.run_for(70)
    cluster.answers["shop:web"] = (S.STARTING,)
    cluster.ask_master("start_application", "shop")
    assert cluster.run_for(10) == ["start shop:web at beta"]
    cluster.report_states("shop:web", "beta", S.RUNNING)
    assert cluster.run_for(3) == [START]


def test_a_job_that_is_due_during_a_failover_runs_in_the_next_home(cluster: ManagedCluster) -> None:
    cluster.run_for(45)
    cluster.answers["shop:web"] = (S.STARTING,)
    cluster.lose("beta")
    assert cluster.run_for(8) == ["start shop:web at gamma", f"start {JOB} at gamma"]


@pytest.mark.slow
def test_with_spread_the_hosts_take_turns_until_a_run_succeeds() -> None:
    cluster = shop(SPREAD.replace(b"beta, gamma", b"*"), ("report",))
    cluster.run_for(5)
    hosts = []
    for expected in (False, False, True, True):
        (command,) = cluster.run_for(60)
        hosts.append(command.split()[-1])
        cluster.report_states(JOB, hosts[-1], S.EXITED, expected=expected)
    assert len(set(hosts[:3])) == 3
    assert hosts[3] == hosts[2]


def test_with_spread_a_failed_job_stays_on_the_only_host_that_is_left() -> None:
    cluster = shop(SPREAD, ("report",))
    cluster.lose("gamma")
    assert cluster.run_for(60) == [START]
    cluster.report_states(JOB, "beta", S.EXITED, expected=False)
    assert cluster.run_for(60) == [START]


@pytest.mark.parametrize("rules", [RULES, SPREAD], ids=["together", "spread"])
def test_a_drain_names_the_running_job_and_ends_with_its_stop(rules: bytes) -> None:
    cluster = shop(rules)
    cluster.run_for(65)
    (host,) = cluster.where(JOB)
    request = cluster.ask_master("drain", host)
    cluster.run_for(5)
    waits = [wait for plan in cluster.core.view().plans for wait in plan.waits]
    assert_mentions("".join(waits), f"{JOB} is still running on {host}", f"supvisors stop {JOB}")

    succeed(cluster, "stop_process", JOB)
    assert_succeeded(cluster, request)
    assert cluster.where("shop:web") not in ((), (host,))
    assert succeed(cluster, "start_application", "shop") == []
    assert cluster.core.view().jobs[0].next_s


@pytest.mark.parametrize("event", ["loss", "crash", "move"])
def test_an_application_leaves_its_job_on_a_drained_host_if_it_must(
    cluster: ManagedCluster, event: str
) -> None:
    cluster.run_for(60)
    cluster.ask_master("drain", "beta")
    assert cluster.run_for(5) == []
    if event == "loss":
        cluster.lose("beta")
    elif event == "crash":
        cluster.report_states("shop:web", "beta", S.EXITED, expected=False)
    else:
        cluster.ask_master("move", "shop:web", address="gamma")
    assert "start shop:web at gamma" in cluster.run_for(5)


@pytest.mark.parametrize("expected_moves", [True, False], ids=["working", "crash loop"])
def test_only_the_crash_of_a_working_program_ends_the_wait_of_a_drain(expected_moves: bool) -> None:
    cluster = shop(RULES, ("web", "mailer", "report"))
    cluster.run_for(60)
    for _ in range(0 if expected_moves else 2):
        cluster.report_states("shop:mailer", "beta", S.EXITED, expected=False)
        cluster.run_for(3)
    cluster.run_for(2)
    cluster.ask_master("drain", "beta")
    assert cluster.run_for(3) == []
    cluster.report_states("shop:mailer", "beta", S.EXITED, expected=False)
    assert ("start shop:web at gamma" in cluster.run_for(10)) is expected_moves


def test_the_preview_of_a_drain_shows_the_move_after_the_job(cluster: ManagedCluster) -> None:
    cluster.run_for(60)
    plan = preview(cluster.core, command_for("drain", ("beta",)))
    assert [f"{each.action} {each.namespec} at {each.address}" for each in plan.commands] == MOVE
    assert not plan.down


def test_a_drain_does_not_wait_for_a_job_on_another_drained_host() -> None:
    cluster = shop(RULES.replace(b"beta, gamma", b"beta, gamma, alpha"))
    cluster.run_for(65)
    cluster.ask_master("move", "shop:web", address="gamma")
    cluster.run_for(3)
    cluster.ask_master("drain", "beta")
    cluster.ask_master("drain", "gamma")
    assert cluster.run_for(3) == ["stop shop:web at gamma", "start shop:web at alpha"]


def test_supervisorctl_start_resumes_a_stopped_job_without_running_it(
    cluster: ManagedCluster,
) -> None:
    succeed(cluster, "stop_process", JOB)
    request = cluster.ask_master("start_process", JOB, is_from_supervisorctl=True)
    assert cluster.run_for(10) == []
    assert_succeeded(cluster, request)
    assert cluster.run_for(50) == [START]
