"""When a process counts as healthy for a rolling update."""

from __future__ import annotations

import pytest
from supervisor.states import ProcessStates

from supvisors.plugin.control.process_health import ProcessHealth


def crashed(run_s: int) -> ProcessHealth:
    """Return a process that crashed, and is RUNNING again at time 0."""
    health = ProcessHealth()
    health.record(ProcessStates.RUNNING, -run_s)
    facts = {"code": 1, "run_time_ms": run_s * 1000}
    health.record(ProcessStates.EXITED, 0, expected=False, will_restart=True, exit_facts=facts)
    health.record(ProcessStates.RUNNING, 0)
    return health


@pytest.mark.parametrize(("run_s", "recovery_s"), [(15, 30), (86_400, 120)])
def test_process_recovers_after_twice_the_duration_of_its_crashed_run_up_to_a_limit(
    run_s: int, recovery_s: int
) -> None:
    health = crashed(run_s)
    assert (health.crashes, health.healthy_since_s) == (1, 0)
    assert not health.has_recovered(recovery_s - 1)
    assert health.has_recovered(recovery_s)


@pytest.mark.parametrize(("stopped_s", "has_recovered"), [(5, False), (40, True)])
def test_stopped_process_counts_as_recovered_only_if_it_recovered_before_the_stop(
    stopped_s: int, has_recovered: bool
) -> None:
    health = crashed(15)
    health.record(ProcessStates.STOPPING, stopped_s)
    assert health.has_recovered(1000) == has_recovered


def test_the_crash_of_a_process_that_has_left_the_host_is_remembered_for_two_minutes() -> None:
    health = ProcessHealth()
    assert not health.has_crashed_lately(0)
    health.record(ProcessStates.EXITED, 10, expected=False)
    assert health.has_crashed_lately(129)
    assert not health.has_crashed_lately(130)


def test_a_crash_from_which_the_process_has_recovered_is_not_remembered() -> None:
    assert not crashed(15).has_crashed_lately(30)


def test_a_job_recovers_when_it_succeeds() -> None:
    health = crashed(15)
    health.record(ProcessStates.EXITED, 1)
    assert health.has_recovered(1)


def test_a_restart_after_an_expected_exit_keeps_the_healthy_time() -> None:
    health = ProcessHealth()
    health.record(ProcessStates.RUNNING, 0)
    health.record(ProcessStates.EXITED, 3, will_restart=True)
    health.record(ProcessStates.RUNNING, 4)
    assert (health.crashes, health.healthy_since_s) == (0, 0)


def test_a_failed_start_is_forgiven_when_a_retry_succeeds() -> None:
    health = ProcessHealth()
    health.record(ProcessStates.BACKOFF, 0)
    assert not health.has_recovered(1)
    health.record(ProcessStates.RUNNING, 2)
    assert health.has_recovered(2)
    assert health.crashes == 0
