"""The warning about a process that crashes again and again."""

from __future__ import annotations

import pytest

from supvisors.core.protocol.inputs import LocalTick
from supvisors.core.state import crash_loop
from supvisors.domain.model import ExitFacts
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import CauseCode, ProcessCause
from tests.support.core.diagnosis import WEB, shop, warnings
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import LOCAL
from tests.support.core.steps import crash

TOOL = "tool:tool"


def loops(cluster: ManagedCluster) -> list[str]:
    return [each for each in warnings(cluster) if "crash loop" in each]


@pytest.mark.parametrize(("name", "address"), [(WEB, LOCAL), (TOOL, LOCAL), (TOOL, "beta")])
def test_warns_from_the_third_crash_until_the_process_stays_up(name: str, address: str) -> None:
    cluster = shop()
    crash(cluster, name, address, 2.5, times=2)
    assert not loops(cluster)
    crash(cluster, name, address, 2.5)
    (warning,) = warnings(cluster)
    assert warning.startswith(f"{name} is in a crash loop on {address}: exit code 1 after 2.5 s")
    cluster.seconds(8)
    assert loops(cluster)
    cluster.seconds(3)
    assert not loops(cluster)
    crash(cluster, name, address, 11)
    assert not loops(cluster), "a single crash after the recovery is not a loop"


@pytest.mark.parametrize("step_s", [25, 90])
def test_backward_clock_step_does_not_revive_the_warning(step_s: int) -> None:
    cluster = shop()
    cluster.seconds(100)
    crash(cluster, TOOL, LOCAL, 2.5, times=3)
    cluster.seconds(30)
    wall_ms = round(1000 * (cluster.now - step_s))
    cluster.core.handle(cluster.now, LocalTick(LOCAL, wall_ms, wall_ms))
    assert not loops(cluster)


def test_long_run_before_a_loop_does_not_prolong_the_warning() -> None:
    cluster = shop()
    crash(cluster, TOOL, LOCAL, 110)
    crash(cluster, TOOL, LOCAL, 1.5, times=2)
    assert loops(cluster)
    cluster.seconds(11)
    assert not loops(cluster)


def test_the_warning_lasts_between_the_crashes_of_a_slow_loop() -> None:
    cluster = shop()
    crash(cluster, TOOL, LOCAL, 30, times=3)
    cluster.seconds(45)
    assert loops(cluster)
    cluster.seconds(20)
    assert not loops(cluster)


def test_healthy_replicas_do_not_hide_a_crash_loop() -> None:
    cluster = shop()
    for _ in range(3):
        crash(cluster, TOOL, "beta", 1)
        crash(cluster, TOOL, LOCAL, 1, expected=True)
    (warning,) = loops(cluster)
    assert "on beta" in warning


@pytest.mark.parametrize(("run_s", "expected"), [(1, True), (3600, False)])
def test_expected_exits_and_rare_crashes_are_no_loop(run_s: float, expected: bool) -> None:
    cluster = shop()
    crash(cluster, TOOL, LOCAL, run_s, times=5, expected=expected)
    assert not loops(cluster)


def test_warns_about_failed_starts_until_supervisor_gives_up() -> None:
    cluster = shop()
    cluster.report_states(TOOL, LOCAL, *[S.STARTING, S.BACKOFF] * 3)
    cluster.seconds(20)
    assert loops(cluster)
    cluster.report_states(TOOL, LOCAL, S.FATAL)
    (warning,) = warnings(cluster)
    assert "FATAL" in warning


def test_a_stop_or_the_loss_of_the_host_ends_the_warning() -> None:
    cluster = shop()
    crash(cluster, TOOL, LOCAL, 60, times=3)
    crash(cluster, TOOL, "beta", 60, times=3)
    cluster.report_states(TOOL, LOCAL, S.STOPPING, S.STOPPED, S.STARTING, S.RUNNING)
    assert len(loops(cluster)) == 1
    cluster.lose("beta")
    assert not loops(cluster)


def test_a_process_that_returns_from_another_host_leaves_its_old_crashes_behind() -> None:
    cluster = shop()
    crash(cluster, TOOL, LOCAL, 50, times=2)
    cluster.report_states(TOOL, LOCAL, S.EXITED, expected=False)
    failover = ProcessCause(CauseCode.RECOVERY, previous_address="beta")
    cluster.report_states(TOOL, LOCAL, S.STARTING, S.RUNNING, cause=failover)
    assert not loops(cluster)
    crash(cluster, TOOL, LOCAL, 1, times=3)
    assert loops(cluster)


@pytest.mark.parametrize(("run_s", "is_looping"), [(2, True), (60, False)])
def test_a_loop_spans_hosts_unless_the_process_recovered_between_them(
    run_s: int, is_looping: bool
) -> None:
    cluster = shop()
    for host, next_host in (LOCAL, "beta"), ("beta", LOCAL):
        crash(cluster, TOOL, host, run_s)
        crash(cluster, TOOL, host, 2)
        cluster.report_states(TOOL, host, S.EXITED, expected=False)
        failover = ProcessCause(CauseCode.RECOVERY, previous_address=host)
        cluster.report_states(TOOL, next_host, S.STARTING, S.RUNNING, cause=failover)
    assert bool(loops(cluster)) == is_looping


@pytest.mark.parametrize(
    ("code", "restarts", "is_looping"), [(1, 50, True), (1, 1, False), (0, 50, False)]
)
def test_a_snapshot_reveals_a_crash_loop(code: int, restarts: int, is_looping: bool) -> None:
    facts = ExitFacts(code=code, run_time_ms=2500)
    info = ProcessInfo("tool", "tool", S.RUNNING, exit=facts, restarts=restarts)
    crashes = crash_loop.after_snapshot(crash_loop.NO_CRASHES, info, LOCAL)
    assert crash_loop.is_looping(crashes, info, LOCAL, 1) == is_looping
