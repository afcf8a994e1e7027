"""A member's own stops and starts of a service that the master restarts or moves."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.domain.runs import GroupRule, Instruction, Instructions, RunCommand
from supvisors.supervision.runs.conditions import Rejection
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
