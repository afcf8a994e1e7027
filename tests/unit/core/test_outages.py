"""An outage raises an alarm even if the cluster is repairing it, and maintenance raises none."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.explain.health import MASTER_WAIT_S, assess_health
from supvisors.core.operators.command import Command
from supvisors.core.protocol.inputs import MasterRequest
from supvisors.core.protocol.outputs import Publish
from supvisors.domain.model import ApplicationStatus, ExitFacts, HealthLevel
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import CheckOutcome, Phase, UpdateStage
from tests.support.core.alarms import Watched, watched
from tests.support.core.commands import command_for
from tests.support.core.executing import ExecutingCluster
from tests.support.core.health import CHECKED, DB, MOVING, REQUIRED, WEB, agreed
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.readiness import checked
from tests.support.core.shop import Shop

SERVICE = replace(MOVING, readiness=CHECKED.readiness)
KILLED = ExitFacts(signal=9, run_time_ms=500_000)
REQUIRED_POOL = '<program pattern="^worker"><required>true</required></program>'
POOL = "worker_0 worker_1 worker_2"


def exits(cluster: ExecutingCluster, facts: ExitFacts, *, again: bool) -> None:
    tap = cluster.nodes["gamma"].tap
    change = tap.change(
        "shop",
        "web",
        S.EXITED,
        wall_ns=tap.wall_ns() + tap.seq,
        expected=facts.code in (0, 2),
        again=again,
        exit_facts=facts,
    )
    cluster.handle_input("gamma", change)


def ready_service() -> Watched:
    alarms = watched(SERVICE)
    checked(alarms.cluster, WEB, "gamma", CheckOutcome.PASSED)
    return alarms


@pytest.mark.slow
@pytest.mark.parametrize("by_supervisor", [True, False])
def test_crashed_service_is_down_until_it_is_ready_again(by_supervisor: bool) -> None:
    alarms = ready_service()
    exits(alarms.cluster, KILLED, again=by_supervisor)
    if by_supervisor:
        alarms.cluster.report_states(WEB, "gamma", S.STARTING, S.RUNNING)
    alarms.seconds(20)
    assert alarms.states() == ["DOWN"]
    (problem,) = agreed(alarms.cluster)["problems"]
    assert (problem["cause"], problem["subject"]) == ("process_failed", f"process:{WEB}")
    checked(alarms.cluster, WEB, "gamma", CheckOutcome.LATE)
    alarms.seconds(3)
    assert alarms.states() == ["DOWN"]
    assert [each["cause"] for each in agreed(alarms.cluster)["problems"]] == ["unhealthy"]
    checked(alarms.cluster, WEB, "gamma", CheckOutcome.PASSED)
    alarms.seconds(3)
    assert alarms.states() == ["DOWN", "HEALTHY"]


@pytest.mark.parametrize(
    ("rule", "code", "states"), [(MOVING, 0, []), (MOVING, 2, []), (SERVICE, 0, ["DOWN"])]
)
def test_restart_after_an_expected_exit_raises_an_alarm_only_for_a_server(
    rule: ProcessRule, code: int, states: list[str]
) -> None:
    alarms = ready_service() if rule.readiness else watched(rule)
    exits(alarms.cluster, ExitFacts(code=code, run_time_ms=5000), again=True)
    tap = alarms.cluster.nodes["gamma"].tap
    change = tap.change("shop", "web", S.STARTING, wall_ns=tap.wall_ns() + tap.seq, restarts=1)
    alarms.cluster.handle_input("gamma", change)
    alarms.seconds(8)
    assert alarms.states() == states


def test_service_is_down_until_it_is_ready_after_a_quick_reboot_of_its_host() -> None:
    alarms = watched(replace(SERVICE, addresses=("gamma",)))
    checked(alarms.cluster, WEB, "gamma", CheckOutcome.PASSED)
    alarms.cluster.nodes["gamma"].tap.reboot("second")
    alarms.restart_agent("gamma")
    alarms.seconds(20)
    assert alarms.states() == ["DOWN"]


def test_service_stays_down_between_the_return_of_its_host_and_its_start() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2), only={DB: ["beta"], WEB: ["beta"]})
    cluster.execute_all()
    cluster.lose("beta")
    assert assess_health(cluster.core.view()).applications["shop"] == "Down"

    cluster.come_back("beta")
    assert cluster.pending()
    while cluster.pending():
        assert assess_health(cluster.core.view()).applications["shop"] == "Down"
        cluster.execute_first()

    assert health_after(cluster, 2) == "Healthy"


def test_start_of_one_replica_on_a_host_that_has_returned_is_no_outage() -> None:
    cluster = ManagedCluster({WEB: ProcessRule(required=True, start_sequence=1, single=False)})
    cluster.execute_all()
    cluster.lose("beta")

    cluster.come_back("beta")

    assert cluster.pending() == ["start shop:web at beta"]
    assert assess_health(cluster.core.view()).applications["shop"] == "Progressing"


@pytest.mark.slow
@pytest.mark.parametrize("action", ["restart", "reload"])
def test_crash_from_which_a_service_has_recovered_raises_no_later_alarm(action: str) -> None:
    alarms = ready_service()
    exits(alarms.cluster, KILLED, again=True)
    alarms.cluster.report_states(WEB, "gamma", S.STARTING, S.RUNNING)
    checked(alarms.cluster, WEB, "gamma", CheckOutcome.PASSED)
    alarms.seconds(70)
    if action == "restart":
        alarms.cluster.request("alpha", "restart_process", WEB)
    else:
        checked(alarms.cluster, WEB, "gamma", CheckOutcome.WITHDRAWN)
    alarms.seconds(8)
    assert assess_health(alarms.cluster.view("beta")).applications["shop"] == "Progressing"
    assert alarms.states() == []


def test_stop_for_an_update_is_no_outage_before_the_control_loop_has_evaluated_it() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2), is_batched=True)
    cluster.execute_all()
    assert cluster.where(WEB) == ("alpha",)
    tap = cluster.taps["alpha"]
    tap.runs.programs.end(tap.runs.programs.get(WEB), Phase.STOPPED_BY_UPDATE)
    for state in (S.STOPPING, S.STOPPED):
        change = tap.change("shop", "web", state, wall_ns=tap.wall_ns() + tap.seq)
        cluster.core.handle(cluster.now, change)  # without the wake-up that follows
    assert assess_health(cluster.core.view()).applications["shop"] in ("Healthy", "Progressing")


def replaced_service(rule: ProcessRule) -> ManagedCluster:
    """Return a cluster in which an update has restarted a service that was ready, on alpha."""
    cluster = ManagedCluster({WEB: replace(rule, addresses=("alpha", "beta"))})
    cluster.execute_all()
    report_check(cluster, CheckOutcome.PASSED)
    cluster.update("alpha", ["web"])
    cluster.execute_all()
    return cluster


def report_check(cluster: ManagedCluster, outcome: CheckOutcome) -> None:
    tap = cluster.taps["alpha"]
    run = tap.runs.run(WEB)
    assert run is not None
    tap.runs.health.record_check(WEB, run.execution_id, outcome, "")
    record = tap.changed_reports()
    assert record is not None
    cluster.deliver("alpha", record)


def health_after(cluster: ManagedCluster, seconds: int) -> HealthLevel:
    cluster.run_for(seconds)
    return assess_health(cluster.core.brief_view()).applications["shop"]


def test_only_copy_is_down_if_it_is_not_ready_10_s_after_an_update() -> None:
    cluster = replaced_service(SERVICE)
    assert health_after(cluster, 6) == "Progressing"
    assert health_after(cluster, 6) == "Down"
    report_check(cluster, CheckOutcome.PASSED)
    assert health_after(cluster, 1) == "Healthy"
    report_check(cluster, CheckOutcome.WITHDRAWN)
    assert health_after(cluster, 1) == "Progressing"


def test_only_copy_is_down_if_it_waits_10_s_for_the_migration_of_an_update() -> None:
    migrate = "shop:migrate"
    job = replace(REQUIRED, addresses=("alpha",), wait_exit=True)
    web = replace(SERVICE, addresses=("alpha",), start_sequence=2)
    cluster = ManagedCluster({migrate: job, WEB: web})
    cluster.answers[migrate] = (S.STARTING, S.RUNNING, S.EXITED)
    cluster.execute_all()
    report_check(cluster, CheckOutcome.PASSED)

    cluster.answers[migrate] = (S.STARTING, S.RUNNING)
    runs = cluster.taps["alpha"].runs
    runs.outdate_completion(migrate)
    runs.programs.set_stages(dict.fromkeys((migrate, WEB), UpdateStage.TRIAL))
    cluster.update("alpha", ["migrate", "web"])
    cluster.execute_all()

    assert cluster.where(WEB) == ()
    assert health_after(cluster, 6) == "Progressing"
    assert health_after(cluster, 6) == "Down"


def test_slow_start_after_an_update_is_no_outage_while_another_replica_is_ready() -> None:
    cluster = replaced_service(replace(SERVICE, single=False))
    assert health_after(cluster, 20) == "Progressing"


@pytest.mark.slow
def test_slow_first_start_and_slow_restart_by_an_operator_raise_no_alarm() -> None:
    alarms = watched(SERVICE)
    alarms.seconds(15)
    checked(alarms.cluster, WEB, "gamma", CheckOutcome.PASSED)
    alarms.cluster.request("alpha", "restart_process", WEB)
    alarms.seconds(15)
    assert alarms.states() == []


def test_stop_by_an_operator_ends_the_outage_of_an_update() -> None:
    cluster = replaced_service(SERVICE)
    assert health_after(cluster, 12) == "Down"
    cluster.handle_input(MasterRequest(1, command_for("stop_application", ("shop",))))
    cluster.execute_all()
    assert health_after(cluster, 12) == "Healthy"


@pytest.mark.parametrize(("is_required", "level"), [(True, "Down"), (False, "Degraded")])
def test_release_that_crashes_at_its_start_is_down_while_supervisor_retries(
    is_required: bool, level: str
) -> None:
    cluster = ManagedCluster({DB: REQUIRED, WEB: replace(MOVING, required=is_required)})
    cluster.execute_all()
    cluster.answers[WEB] = (S.STARTING,)
    cluster.update("gamma", ["db", "web"])
    cluster.run_for(2)
    seen = [assess_health(cluster.core.view()).applications["shop"]]
    for state in (S.BACKOFF, S.STARTING, S.RUNNING):
        cluster.report_states(WEB, "gamma", state)
        seen.append(assess_health(cluster.core.view()).applications["shop"])
    assert seen == ["Progressing", level, level, "Healthy"]


def test_alarm_waits_for_the_masters_table_only_for_a_limited_time() -> None:
    alarms = watched(REQUIRED)
    alarms.cluster.report_states(WEB, "gamma", S.EXITED, expected=False)
    view = replace(alarms.cluster.view("gamma"), master=None, is_current=False)
    watch = alarms.watches["gamma"]
    began_s = alarms.cluster.now
    raised = [watch.assess(began_s + second, view, ()) for second in range(1, 10)]
    first = next(second for second, each in enumerate(raised, 1) if each)
    assert MASTER_WAIT_S <= first <= MASTER_WAIT_S + 2


def test_agent_that_starts_without_a_quorum_raises_the_alarm() -> None:
    alarms = watched(REQUIRED)
    for host in ("alpha", "beta"):
        alarms.cluster.nodes[host].is_up = False
    alarms.cluster.report_states(WEB, "gamma", S.EXITED, expected=False)
    alarms.restart_agent("gamma")
    alarms.seconds(30)
    assert alarms.states() == ["DOWN"]


@pytest.mark.slow
def test_restart_does_not_revive_the_crash_loop_of_a_former_host() -> None:
    alarms = watched(replace(MOVING, start_sequence=2), db=replace(CHECKED, addresses=("alpha",)))
    cluster = alarms.cluster
    checked(cluster, DB, "alpha", CheckOutcome.PASSED)
    while cluster.where(WEB) == ["gamma"]:
        exits(cluster, ExitFacts(code=1, run_time_ms=3000), again=False)
        alarms.seconds(3)
    alarms.seconds(30)
    before = list(alarms.states())
    assert cluster.where(WEB) == ["beta"]
    cluster.request("alpha", "restart_application", "shop")
    alarms.seconds(8)
    assert assess_health(cluster.view("beta")).applications["shop"] is HealthLevel.PROGRESSING
    assert alarms.states() == before


def published(shop: Shop) -> list[ApplicationStatus]:
    bodies = (each.body for each in shop.outputs if isinstance(each, Publish))
    return [each for each in bodies if isinstance(each, ApplicationStatus)]


@pytest.mark.parametrize(
    ("failover", "request_"),
    [
        ("spread", command_for("rolling_restart", tuple(f"shop:{name}" for name in POOL.split()))),
        (
            "together",
            command_for("rolling_restart", tuple(f"shop:{name}" for name in POOL.split())),
        ),
        ("spread", command_for("drain", ("beta",))),
    ],
)
def test_replacing_the_workers_of_a_pool_in_turn_is_no_major_failure(
    failover: str, request_: Command
) -> None:
    shop = Shop(POOL, REQUIRED_POOL, failover=failover).started()
    shop.forget()
    shop.handle_input(MasterRequest(1, request_))
    shop.run_for(5)
    assert len(shop.path("worker_0")) == 2
    assert published(shop)
    assert not any(each.major_failure for each in published(shop))


@pytest.mark.slow
def test_spread_pool_has_a_major_failure_only_once_none_of_its_workers_is_ready() -> None:
    shop = Shop(f"{POOL} web", REQUIRED_POOL, failover="spread").started()
    for name in POOL.split():
        assert not published(shop)[-1].major_failure
        shop.breaks(name)
        shop.run_for(5)
        assert published(shop)[-1].minor_failure or published(shop)[-1].major_failure
    assert published(shop)[-1].major_failure


@pytest.mark.slow
def test_return_to_a_former_host_does_not_revive_its_crash_loop() -> None:
    alarms = watched(MOVING)
    cluster = alarms.cluster
    while cluster.where(WEB) == ["gamma"]:
        exits(cluster, ExitFacts(code=1, run_time_ms=3000), again=False)
        alarms.seconds(3)
    alarms.seconds(30)
    before = list(alarms.states())
    cluster.request("alpha", "drain", "beta")
    alarms.seconds(5)
    assert (cluster.where(WEB), alarms.states()) == (["gamma"], before)
