"""A process is judged by the checks of its loaded section, and new checks are tested first."""

from __future__ import annotations

from supvisors.domain.runs import CheckOutcome, HealthState, Instruction
from supvisors.domain.sections import LoadedChecks, Section
from supvisors.supervision.runs.health import CheckEvidence
from supvisors.supervision.runs.tracker import RunTracker
from tests.support.run_tracker import DB, Host


def load(runs: RunTracker, *, is_complete: bool = True, **values: str) -> None:
    options = {name: (value, 1) for name, value in values.items()}
    section = Section("program:db", "store.conf", 1, options)
    runs.load_checks("store", {"db": LoadedChecks(section, is_complete)})


def serving() -> Host:
    host = Host()
    load(host.runs, readiness="tcp=1", liveness="tcp=1")
    host.runs.running(DB)
    assert host.record(CheckOutcome.PASSED) == "READY"
    return host


def test_loaded_checks_apply_to_a_spawn_before_the_first_instruction() -> None:
    runs = RunTracker("now", lambda: 5)
    load(runs, is_complete=False, readiness="notify=true", liveness="watchdog=30")
    assert runs.autostart(DB) is None
    runs.spawned(DB)
    runs.running(DB)

    run = runs.run(DB)
    assert run is not None
    assert run.health is HealthState.WAITING
    instruction = runs.instruction(DB)
    assert (instruction.awaits_notify, instruction.watchdog_s) == (True, 30)
    assert not instruction.is_managed


def test_rules_of_another_release_do_not_judge_a_process() -> None:
    host = Host()
    load(host.runs)
    host.runs.running(DB)
    assert host.run.health is HealthState.NONE
    assert host.runs.health.evidence(DB) == CheckEvidence()

    checked = serving()
    checked.instruct(Instruction(DB, is_managed=True), "without checks")
    assert checked.record(CheckOutcome.FAILED) == "UNHEALTHY"


def test_a_ready_process_has_no_evidence_until_all_its_checks_have_passed() -> None:
    host = serving()
    health = host.runs.health
    assert health.evidence(DB).pending
    health.record_evidence(DB, host.run.execution_id, "liveness")
    assert health.evidence(DB) == CheckEvidence(f"{DB} to pass its liveness check")
    health.record_evidence(DB, host.run.execution_id, "")
    assert health.evidence(DB) == CheckEvidence()

    assert host.runs.exited(DB, is_expected=True, autorestarts=True)
    assert host.runs.respawn(DB)
    host.runs.spawned(DB)
    host.record(CheckOutcome.PASSED)
    assert health.evidence(DB).pending


def test_a_check_on_test_fails_only_in_the_evidence() -> None:
    host = serving()
    health = host.runs.health
    earlier = host.run.execution_id
    health.record_evidence(DB, earlier, "")

    load(host.runs, readiness="tcp=1", liveness="tcp=2")
    health.begin_test(DB)
    health.record_evidence(DB, earlier, "")
    assert health.evidence(DB).pending
    assert host.record(CheckOutcome.FAILED) == "READY"
    assert "a reason" in health.evidence(DB).failure

    tested = host.run.execution_id
    load(host.runs, readiness="tcp=1", liveness="tcp=1")
    health.end_test(DB)
    assert host.record(CheckOutcome.FAILED, tested) == "READY"
    assert host.record(CheckOutcome.FAILED) == "UNHEALTHY"


def test_a_corrected_check_is_tested_without_a_restart() -> None:
    host = serving()
    assert host.fail() == 0

    load(host.runs, readiness="tcp=1", liveness="tcp=2")
    host.runs.health.begin_test(DB)
    assert not host.restart()
    assert not host.runs.health.evidence(DB).failure
    assert host.record(CheckOutcome.RECOVERED) == "READY"
