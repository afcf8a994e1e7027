"""A member's own stops and starts of a service that the master restarts or moves."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from supvisors.domain.runs import GroupRule, Instruction, Instructions, RunCommand
from supvisors.supervision.runs.conditions import Rejection
from supvisors.supervision.runs.failover import DEPLOYMENT_MAX_S, STOPPING_HOST_WAIT_S
from supvisors.supervision.runs.tracker import RunTracker

WEB = "shop:web"
JOB = "shop:once"


@pytest.fixture
def runs() -> RunTracker:
    """Return the tracker of a member whose job has completed and whose service runs."""
    job = Instruction(JOB, is_managed=True, is_sequenced=True, shares_host=True)
    web = replace(job, namespec=WEB, is_service=True, keeps_running=True)
    rule = GroupRule("shop", is_pattern=False, has_failover=True)
    runs = RunTracker("boot", int)
    runs.instruct(Instructions(programs=(job, web), group_rules=(rule,)))
    for namespec in (JOB, WEB):
        assert runs.start_by_command(namespec, RunCommand("boot", 1)) is None
    runs.exited(JOB, is_expected=True, autorestarts=False)
    runs.gone(JOB)
    return runs


def test_restart_during_a_move_starts_no_job_until_the_service_is_back(runs: RunTracker) -> None:
    runs.stop_by_command(WEB)
    runs.gone(WEB)
    runs.stop_between_runs(WEB, None, is_trusted=True)
    runs.gone(WEB)
    assert runs.failover.why_not_in_place(JOB) is Rejection.NOT_HOME
    assert runs.failover.withdraw_stop(WEB)
    assert runs.failover.why_not_in_place(JOB) is Rejection.NOT_HOME
    assert runs.start_by_command(WEB, RunCommand("boot", 9)) is None
    assert runs.failover.why_not_in_place(JOB) is None


def test_service_can_be_stopped_while_its_restart_waits_for_the_master(runs: RunTracker) -> None:
    runs.stop_locally(WEB)
    runs.gone(WEB)
    assert runs.failover.withdraw_stop(WEB)
    assert runs.is_between_runs(WEB)
    runs.stop_between_runs(WEB, None, is_trusted=True)
    assert runs.local_stops() == {WEB}


def test_crashed_service_cannot_start_in_place_once_a_probe_has_listed_it(runs: RunTracker) -> None:
    runs.conditions.is_connected = lambda: False
    runs.exited(WEB, is_expected=False, autorestarts=False)
    runs.gone(WEB)
    assert runs.failover.why_not_in_place(WEB) is None
    runs.failover.release(WEB)
    runs.stop_between_runs(WEB, None, is_trusted=True)
    assert runs.failover.why_not_in_place(WEB) is Rejection.NOT_HOME
    runs.gone(WEB)
    assert runs.start_by_command(WEB, RunCommand("boot", 9)) is None
    assert runs.failover.why_not_in_place(WEB) is None


def test_listed_service_can_start_in_place_if_its_application_cannot_move(runs: RunTracker) -> None:
    assert runs.start_by_command(JOB, RunCommand("boot", 2)) is None
    runs.conditions.is_connected = lambda: False
    runs.exited(WEB, is_expected=False, autorestarts=False)
    runs.gone(WEB)
    runs.failover.release(WEB)
    assert runs.failover.why_not_in_place(WEB) is None


@pytest.mark.parametrize(
    ("fields", "after_s", "is_restarted"),
    [
        ({}, 300, True),
        ({}, DEPLOYMENT_MAX_S, False),
        ({"is_started_from_other_host": False}, 300, False),
        ({"is_scheduled": True}, 300, False),
    ],
)
def test_start_restarts_only_a_service_that_another_host_has_started_during_a_deployment(
    fields: dict[str, Any], after_s: int, is_restarted: bool
) -> None:
    now_s = 0.0
    runs = RunTracker("boot", int, monotonic_s=lambda: now_s)
    runs.start_by_command(WEB, RunCommand("boot", 1))
    runs.stop_locally(WEB)
    runs.gone(WEB)

    instruction = replace(Instruction(WEB, is_started_from_other_host=True), **fields)
    runs.instruct(Instructions(programs=(instruction,)))
    runs.start_by_command(WEB, RunCommand("boot", 2))
    now_s += after_s
    assert runs.failover.was_started_too_early(WEB) is is_restarted


def test_start_waits_for_the_stopping_host_once_for_each_deployment_of_a_group() -> None:
    now_s = 0.0
    runs = RunTracker("boot", int, monotonic_s=lambda: now_s)
    web = Instruction(WEB, assigned_to="alpha", is_stopped_elsewhere=True, keeps_running=True)
    runs.instruct(Instructions(programs=(web, Instruction(JOB, is_init_job=True))))
    assert [runs.failover.stopping_host(name) for name in (WEB, JOB)] == ["alpha", "alpha"]

    runs.failover.give_up_waiting(JOB)
    assert runs.failover.stopping_host(WEB) == ""
    now_s += STOPPING_HOST_WAIT_S
    assert runs.failover.stopping_host(WEB) == "alpha"


@pytest.mark.parametrize(("home", "is_skipped"), [("", False), ("alpha", True)])
def test_group_start_runs_a_manual_program_only_in_the_home(home: str, is_skipped: bool) -> None:
    runs = RunTracker("boot", int)
    restore = Instruction(JOB, is_service=True, shares_host=True)
    web = replace(restore, namespec=WEB, is_sequenced=True, assigned_to=home)
    runs.instruct(Instructions(programs=(web, restore)))
    assert runs.failover.is_skipped_by_group_start(JOB) is is_skipped
