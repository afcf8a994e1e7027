"""A host counts the failures of a service, and judges each exit by its circumstances."""

from __future__ import annotations

from dataclasses import replace
from typing import Literal

import pytest

from supvisors.domain.runs import (
    HOST_FAILURES_MAX,
    STABLE_S,
    GroupRule,
    Instruction,
    Instructions,
    Phase,
    RunCommand,
)
from tests.support.run_tracker import CHECKED, DB, Host

SERVICE = replace(CHECKED, counts_failures=True, is_sequenced=True, keeps_running=True)


def crash(host: Host) -> bool:
    """Crash a process that has `autorestart`; return whether its host restarts it."""
    is_restarted = host.runs.exited(DB, is_expected=False, autorestarts=True, error="exit code 3")
    if is_restarted:
        assert host.runs.respawn(DB)
        host.runs.spawned(DB)
    return is_restarted


def restart_when_due(host: Host) -> float:
    """Let the process become UNHEALTHY, and carry out its restart; return the delay."""
    delay_s = host.fail()
    assert delay_s is not None
    host.now_s += delay_s
    assert host.restart()
    if host.runs.health.is_restarting(DB):
        host.runs.reaped(DB)
        assert host.runs.respawn(DB)
        host.runs.spawned(DB)
    return delay_s


def lose_master(host: Host, silent_ms: int = 1) -> None:
    host.runs.instruct(Instructions(programs=(SERVICE,), rules_digest="first", silent_ms=silent_ms))


def test_third_crash_of_a_service_is_left_to_the_master() -> None:
    host = Host(SERVICE)
    assert [crash(host) for _ in range(3)] == [True, True, False]
    assert (host.run.phase, host.run.failures, host.run.error) == (Phase.CRASHED, 3, "exit code 3")


@pytest.mark.parametrize("allowance_s", [60, 2 * STABLE_S])
def test_service_leaves_its_host_if_a_restarted_process_never_works(allowance_s: float) -> None:
    host = Host(SERVICE)
    restart_when_due(host)
    host.now_s += allowance_s
    delay_s = host.fail()
    assert delay_s is not None
    host.now_s += delay_s
    assert host.runs.health.restart_unhealthy(DB, host.run.execution_id, has_worked=False)
    assert (host.run.phase, host.run.failures) == (Phase.CRASHED, HOST_FAILURES_MAX)


def test_failed_check_restarts_nothing_during_a_pause() -> None:
    host = Host(replace(SERVICE, is_paused=True))
    assert host.fail() is None
    assert not host.restart()


def test_other_programs_are_restarted_without_a_limit() -> None:
    host = Host(CHECKED)
    assert all(crash(host) for _ in range(10))


def test_host_without_a_master_keeps_restarting_a_service() -> None:
    host = Host(SERVICE)
    lose_master(host)
    assert all(crash(host) for _ in range(10))
    host.instruct(SERVICE)
    assert not crash(host)


def test_ten_minutes_of_uptime_reset_the_count() -> None:
    host = Host(SERVICE)
    assert crash(host)
    assert crash(host)
    host.now_s += STABLE_S
    assert [crash(host) for _ in range(3)] == [True, True, False]


def test_crashes_are_not_in_a_row_if_a_worker_has_exited_normally_between_them() -> None:
    host = Host(SERVICE)
    for _ in range(2 * HOST_FAILURES_MAX):
        assert crash(host)
        assert host.runs.exited(DB, is_expected=True, autorestarts=True)
        assert host.runs.respawn(DB)
        host.runs.spawned(DB)


@pytest.mark.parametrize("is_stopped", [False, True])
def test_standby_repeats_an_init_job_only_for_a_stopped_application(is_stopped: bool) -> None:
    job = Instruction("shop:migrate", assigned_to="beta", is_sequenced=True)
    web = replace(job, namespec="shop:web", is_service=True, keeps_running=True)
    programs = (job, replace(web, is_stopped_elsewhere=is_stopped))
    runs = Host(SERVICE).runs
    runs.instruct(
        Instructions(
            programs=programs, group_rules=(GroupRule("shop", is_pattern=False, has_failover=True),)
        )
    )
    assert runs.failover.is_skipped_by_group_start(job.namespec) != is_stopped


def test_health_restarts_and_crashes_share_the_count() -> None:
    host = Host(SERVICE)
    assert restart_when_due(host) == 0
    assert crash(host)
    assert restart_when_due(host) == 2
    assert (host.run.phase, host.run.was_unhealthy) == (Phase.CRASHED, True)


def test_service_that_was_unhealthy_here_before_keeps_running_for_ten_minutes() -> None:
    host = Host(SERVICE)
    host.runs.stop_by_command(DB)
    host.runs.gone(DB)
    assert host.runs.start_by_command(DB, RunCommand("now", 9, failures=HOST_FAILURES_MAX)) is None
    host.runs.spawned(DB)
    assert host.fail() == 600
    assert not host.restart()


def test_service_that_supervisor_gives_up_leaves_the_host_at_once() -> None:
    host = Host(SERVICE)
    assert crash(host)
    host.runs.gave_up(DB, "exited too quickly")
    assert (host.run.phase, host.run.failures) == (Phase.CRASHED, HOST_FAILURES_MAX)


@pytest.mark.parametrize(
    ("keeps_running", "phase"), [(True, Phase.CRASHED), (False, Phase.COMPLETED)]
)
def test_expected_exit_fails_a_program_that_is_meant_to_keep_running(
    keeps_running: bool, phase: Phase
) -> None:
    host = Host(replace(SERVICE, keeps_running=keeps_running))
    assert not host.runs.exited(DB, is_expected=True, autorestarts=False)
    assert host.run.phase is phase


def test_expected_exit_that_supervisor_restarts_is_not_counted() -> None:
    """Workers exit like this after a number of tasks."""
    host = Host(SERVICE)
    assert host.runs.exited(DB, is_expected=True, autorestarts=True)
    assert host.run.failures == 0


@pytest.mark.parametrize(
    ("mode", "is_sequenced", "is_expected", "phase"),
    [
        ("shutdown", True, True, Phase.SUPERVISORD_EXITED),
        ("shutdown", True, False, Phase.SUPERVISORD_EXITED),
        ("shutdown", False, False, Phase.SUPERVISORD_EXITED),
        ("shutdown", False, True, Phase.COMPLETED),
        ("reload", True, True, Phase.COMPLETED),
    ],
)
def test_exit_during_a_shutdown_completes_only_a_program_without_start_sequence(
    mode: Literal["shutdown", "reload"], is_sequenced: bool, is_expected: bool, phase: Phase
) -> None:
    host = Host(replace(CHECKED, is_sequenced=is_sequenced))
    host.runs.running(DB)
    host.runs.leave(mode)
    host.runs.exited(DB, is_expected=is_expected, autorestarts=False)
    assert host.run.phase is phase


def test_local_stop_records_how_long_the_host_had_been_out_of_contact() -> None:
    host = Host(SERVICE)
    lose_master(host, silent_ms=5000)
    host.now_s += 2
    lose_master(host)  # from an agent that has restarted
    host.runs.stop_locally(DB)
    assert host.run.silent_ms == 7000
