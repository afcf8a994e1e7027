"""The health of a run follows its process, the rules and the results of the checks."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from supvisors.domain.runs import (
    CheckOutcome,
    HealthState,
    Instruction,
    Phase,
)
from supvisors.supervision.run_json import report_to_json, run_from_json
from supvisors.supervision.runs.tracker import RunTracker
from tests.support.run_tracker import CHECKED, DB, Host


def test_process_is_ready_only_when_it_is_running_and_has_passed() -> None:
    passes_first = Host()
    assert passes_first.record(CheckOutcome.PASSED) == "WAITING"
    assert passes_first.record(CheckOutcome.LATE) == "WAITING"
    passes_first.runs.running(DB)
    assert (passes_first.run.health, passes_first.run.health_reason) == (HealthState.READY, "")

    runs_first = Host()
    runs_first.runs.running(DB)
    assert runs_first.record(CheckOutcome.FAILED) == "WAITING"
    assert runs_first.record(CheckOutcome.LATE) == "LATE"
    assert runs_first.record(CheckOutcome.PENDING) == "LATE"
    assert runs_first.record(CheckOutcome.FAILED) == "UNHEALTHY"
    assert runs_first.record(CheckOutcome.RECOVERED) == "LATE"
    assert runs_first.record(CheckOutcome.PASSED) == "READY"
    runs_first.runs.stop_locally(DB)
    assert runs_first.record(CheckOutcome.PASSED) == "NONE"


def test_unhealthy_process_does_not_become_ready_by_passing_its_readiness_check() -> None:
    host = Host()
    host.runs.running(DB)
    assert host.record(CheckOutcome.LATE) == "LATE"
    assert host.record(CheckOutcome.FAILED) == "UNHEALTHY"
    assert host.record(CheckOutcome.PASSED) == "UNHEALTHY"
    assert host.run.awaits_readiness


def test_result_for_an_earlier_process_of_the_run_is_ignored() -> None:
    host = Host()
    host.runs.running(DB)
    earlier = host.run.execution_id
    assert host.record(CheckOutcome.PASSED) == "READY"
    assert host.runs.exited(DB, is_expected=False, autorestarts=True)
    assert host.record(CheckOutcome.PASSED) == "NONE"
    assert host.runs.respawn(DB)
    host.runs.spawned(DB)
    host.runs.running(DB)
    assert host.record(CheckOutcome.PASSED, earlier) == "WAITING"


@pytest.mark.parametrize("known", [None, Instruction("other:program")])
def test_process_that_started_before_its_instruction_must_pass(known: Instruction | None) -> None:
    host = Host(known)
    host.runs.running(DB)
    host.instruct(CHECKED)
    assert host.run.health is HealthState.WAITING


@pytest.mark.parametrize(
    ("before", "after", "health"),
    [
        (Instruction(DB), CHECKED, HealthState.READY),
        (CHECKED, replace(CHECKED, readiness="notify"), HealthState.READY),
        (CHECKED, replace(CHECKED, readiness=""), HealthState.READY),
        (CHECKED, CHECKED, HealthState.WAITING),
        (CHECKED, Instruction(DB), HealthState.NONE),
    ],
)
def test_reload_counts_a_running_process_as_passed_if_its_check_has_changed(
    before: Instruction, after: Instruction, health: HealthState
) -> None:
    host = Host(before)
    host.runs.running(DB)
    host.instruct(after, "second")
    assert host.run.health is health


def test_process_that_starts_after_a_reload_of_supervisord_must_pass_a_new_check() -> None:
    host = Host(Instruction(DB))
    host.runs.leave("reload")
    host.runs.stop_locally(DB)
    host.runs.gone(DB)
    host.runs.reloaded()
    assert host.runs.autostart(DB) is None
    host.runs.spawned(DB)
    host.runs.running(DB)
    host.instruct(CHECKED, "second")
    assert (host.run.health, host.run.awaits_readiness) == (HealthState.WAITING, True)


def test_unhealthy_process_is_restarted_five_times_in_ten_minutes() -> None:
    host = Host()
    for delay_s in (0, 1, 2, 4, 8, 585):
        assert host.fail() == delay_s
        assert not delay_s or not host.restart()
        host.now_s += delay_s
        assert host.restart()
        assert not host.restart()
        assert host.runs.respawn(DB)
        host.runs.spawned(DB)
    assert (host.run.run_id, host.run.health_restarts) == (2, 6)


def test_new_rules_do_not_stop_a_process_that_has_used_up_its_restarts() -> None:
    host = Host()
    for delay_s in (0, 1, 2, 4, 8):
        host.fail()
        host.now_s += delay_s
        assert host.restart()
        assert host.runs.respawn(DB)
        host.runs.spawned(DB)
    host.fail()
    host.instruct(replace(CHECKED, counts_failures=True), "second")
    assert not host.restart()
    host.now_s += 600
    assert host.restart()


def test_stop_shutdown_and_disable_cancel_a_restart() -> None:
    hosts = stopped, leaving, disabled = Host(), Host(), Host()
    for host in hosts:
        host.fail()
        assert host.restart()
    stopped.runs.stop_locally(DB)
    assert leaving.runs.leave("shutdown") == []
    disabled.instruct(replace(CHECKED, is_disabled=True))
    assert [host.runs.respawn(DB) for host in hosts] == [False] * 3
    phases = [Phase.STOPPED_LOCALLY, Phase.SUPERVISORD_EXITED, Phase.CRASHED]
    assert [host.run.phase for host in hosts] == phases


def test_disabled_program_is_not_restarted() -> None:
    host = Host()
    host.instruct(replace(CHECKED, is_disabled=True))
    assert host.fail() is None
    assert not host.restart()


def test_failure_strategy_turns_the_restart_into_a_crash_that_counts_for_the_limit() -> None:
    host = Host(replace(CHECKED, reports_crashes=True))
    host.fail()
    assert host.restart()
    assert (host.run.phase, host.runs.health.is_restarting(DB)) == (Phase.CRASHED, False)
    host.runs.gone(DB)
    assert host.runs.start_manually(DB) is None
    host.runs.spawned(DB)
    assert (host.fail(), host.run.health_restarts) == (1, 1)


def test_adopted_process_stays_ready_even_if_the_instructions_come_later() -> None:
    host = Host()
    host.record(CheckOutcome.PASSED)
    saved = json.loads(json.dumps(report_to_json(host.runs.programs.report(DB))))
    host.runs = RunTracker("next", lambda: 5)
    host.runs.adopt(DB, run_from_json(saved["run"]))
    host.runs.running(DB)
    host.instruct(CHECKED)
    assert host.run.health is HealthState.READY
