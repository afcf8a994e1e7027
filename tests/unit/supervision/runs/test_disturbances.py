"""A host reports which failures directly follow an operator's action."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.domain.runs import (
    CheckOutcome,
    Disturbance,
    Instruction,
    Instructions,
    Phase,
    Run,
    RunCommand,
)
from supvisors.supervision.runs.disturbances import SETTLE_S
from supvisors.supervision.runs.tracker import MASTER_WAIT_S, RunTracker

DB = "shop:db"
WEB = "shop:web"
JOB = "shop:report"
SERVICE = Instruction(
    "", is_service=True, is_sequenced=True, keeps_running=True, counts_failures=True
)


class Shop:
    """The tracker of a host on which a database, a web server and a job have run for an hour."""

    def __init__(self) -> None:
        self.now_s = 0.0
        self.runs = RunTracker("boot", int, monotonic_s=lambda: self.now_s)
        self.instructions = {name: replace(SERVICE, namespec=name) for name in (DB, WEB, JOB)}
        self.instruct(JOB, is_scheduled=True)
        for name in self.instructions:
            self.start(name)
        self.now_s += 3600

    def instruct(self, name: str, silent_ms: int = 0, **fields: object) -> None:
        self.instructions[name] = replace(self.instructions[name], **fields)  # type: ignore[arg-type]
        programs = tuple(self.instructions.values())
        self.runs.instruct(Instructions(programs=programs, silent_ms=silent_ms))

    def run(self, name: str) -> Run:
        run = self.runs.run(name)
        assert run is not None
        return run

    def start(self, name: str, *, works: bool = True) -> None:
        self.now_s += 1
        self.runs.gone(name)
        command = RunCommand("boot", self.runs.programs.get(name).highest_run_id + 1)
        if last := self.runs.run(name):
            command = replace(command, disturbance=last.disturbance)
        assert self.runs.start_by_command(name, command) is None
        self.runs.spawned(name)
        if works:
            self.runs.running(name)

    def crash_after(self, delay_s: float) -> Disturbance:
        """Let the web server crash, and return what its host reports about the cause."""
        self.now_s += delay_s
        self.runs.exited(WEB, is_expected=False, autorestarts=False)
        return self.run(WEB).disturbance


@pytest.fixture
def shop() -> Shop:
    return Shop()


def test_restart_explains_failures_until_the_service_has_worked_again(shop: Shop) -> None:
    shop.runs.stop_locally(WEB)
    for _ in range(5):
        shop.start(WEB)
        assert shop.crash_after(SETTLE_S - 1) is Disturbance.RESTART

    shop.start(WEB)
    assert shop.crash_after(SETTLE_S) is Disturbance.NONE


def test_restart_of_a_service_that_never_worked_explains_nothing(shop: Shop) -> None:
    shop.crash_after(0)
    shop.start(WEB, works=False)
    shop.runs.stop_locally(WEB)
    shop.start(WEB)
    assert shop.crash_after(1) is Disturbance.NONE


@pytest.mark.parametrize("kind", [Disturbance.SIGNAL, Disturbance.STOP])
@pytest.mark.parametrize(("delay_s", "is_direct"), [(SETTLE_S - 1, True), (SETTLE_S + 1, False)])
def test_action_on_another_service_explains_only_a_failure_directly_after_it(
    shop: Shop, kind: Disturbance, delay_s: float, is_direct: bool
) -> None:
    shop.runs.record_operator_action(DB, kind)
    assert shop.crash_after(delay_s) is (kind if is_direct else Disturbance.NONE)


def test_stop_on_another_host_explains_a_failure(shop: Shop) -> None:
    shop.instruct(DB, assigned_to="beta", is_stopped_elsewhere=True)
    assert shop.crash_after(5) is Disturbance.STOP


def test_stops_of_a_job_and_by_the_master_explain_nothing(shop: Shop) -> None:
    shop.runs.stop_locally(JOB)
    shop.runs.stop_by_command(DB)
    assert shop.crash_after(1) is Disturbance.NONE


@pytest.mark.parametrize("is_required", [True, False])
def test_only_a_required_program_that_stays_stopped_explains_a_late_failure(
    shop: Shop, is_required: bool
) -> None:
    shop.instruct(DB, is_required=is_required)
    shop.runs.stop_locally(DB)
    assert shop.crash_after(3600) is (Disturbance.STOP if is_required else Disturbance.NONE)


def test_process_that_passes_no_liveness_check_has_not_worked_again(shop: Shop) -> None:
    shop.instruct(WEB, has_checks=True)
    shop.runs.stop_locally(WEB)
    shop.start(WEB)

    shop.now_s += 2 * SETTLE_S
    execution = shop.run(WEB).execution_id
    shop.runs.health.record_check(WEB, execution, CheckOutcome.FAILED)
    assert shop.runs.health.restart_unhealthy(WEB, execution, has_worked=False)
    shop.runs.reaped(WEB)
    assert shop.run(WEB).disturbance is Disturbance.RESTART


def test_restart_without_a_master_explains_a_failure_too(shop: Shop) -> None:
    shop.runs.stop_locally(WEB)
    shop.runs.gone(WEB)
    shop.now_s += 1
    assert shop.runs.start_manually(WEB) is None
    assert shop.crash_after(1) is Disturbance.RESTART


@pytest.mark.parametrize(
    ("failures", "startretries", "gives_up"),
    [(3, 10_000, False), (4, 10_000, True), (9, 10, False)],
)
def test_endless_retries_go_to_the_master_after_the_default_number(
    shop: Shop, failures: int, startretries: int, gives_up: bool
) -> None:
    assert shop.runs.hand_over_retries(WEB, failures, startretries) is gives_up


def test_host_keeps_or_resumes_endless_retries_without_a_master(shop: Shop) -> None:
    shop.crash_after(0)
    shop.start(WEB, works=False)
    assert shop.runs.hand_over_retries(WEB, 4, 10_000)
    shop.runs.gave_up(WEB)
    assert not shop.runs.respawn(WEB)
    assert shop.run(WEB).phase is Phase.START_FAILED

    shop.instruct(WEB, silent_ms=1)
    shop.now_s += MASTER_WAIT_S
    assert shop.runs.respawn(WEB)
    assert not shop.runs.hand_over_retries(WEB, 4, 10_000)
