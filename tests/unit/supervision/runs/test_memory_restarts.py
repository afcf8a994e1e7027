"""A restart for `memory_limit` is no failure, if the process had worked."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.domain.runs import CheckOutcome, Instruction, Phase
from supvisors.supervision.runs.health import MEMORY_RESTART_DELAY_S
from tests.support.run_tracker import CHECKED, DB, Host

SERVICE = replace(CHECKED, is_service=True, counts_failures=True)


def become_ready(host: Host) -> None:
    host.runs.running(DB)
    assert host.record(CheckOutcome.PASSED) == "READY"


def respawn(host: Host) -> None:
    host.runs.reaped(DB)
    assert host.runs.respawn(DB)
    host.runs.spawned(DB)


@pytest.mark.parametrize(
    "instruction",
    [CHECKED, SERVICE, replace(SERVICE, reports_crashes=True)],
    ids=["without failover", "service", "with restart_limit"],
)
def test_process_is_restarted_in_place_each_time(instruction: Instruction) -> None:
    host = Host(instruction)
    for _ in range(10):
        become_ready(host)
        assert host.record(CheckOutcome.OVER_LIMIT) == "UNHEALTHY"
        assert not host.restart()

        host.now_s += MEMORY_RESTART_DELAY_S
        assert host.restart()
        respawn(host)
        assert (host.run.failures, host.run.is_failing) == (0, False)

    assert (host.run.phase, host.run.health_restarts) == (Phase.RUNNING, 10)
    assert host.run.is_memory_restart


def test_process_that_has_never_been_ready_has_failed() -> None:
    host = Host(SERVICE)
    host.runs.running(DB)
    host.record(CheckOutcome.LATE)
    host.record(CheckOutcome.OVER_LIMIT)
    assert host.restart()
    assert (host.run.failures, host.run.is_failing, host.run.is_memory_restart) == (1, True, False)


def test_scheduled_job_is_not_repeated() -> None:
    host = Host(replace(CHECKED, is_scheduled=True))
    become_ready(host)
    host.record(CheckOutcome.OVER_LIMIT)
    host.now_s += MEMORY_RESTART_DELAY_S
    assert host.restart()
    assert host.run.phase is Phase.CRASHED


@pytest.mark.parametrize("failure", ["crash", "hang"])
def test_failure_lasts_until_the_next_process_is_ready(failure: str) -> None:
    host = Host(SERVICE)
    become_ready(host)
    if failure == "crash":
        assert host.runs.exited(DB, is_expected=False, autorestarts=True)
    else:
        host.record(CheckOutcome.FAILED)
        assert host.run.is_failing
        assert host.restart()

    respawn(host)
    host.runs.running(DB)
    assert host.run.is_failing
    host.record(CheckOutcome.PASSED)
    assert not host.run.is_failing


def test_expected_exit_is_no_failure() -> None:
    host = Host(SERVICE)
    become_ready(host)
    assert host.runs.exited(DB, is_expected=True, autorestarts=True)
    assert not host.run.is_failing
