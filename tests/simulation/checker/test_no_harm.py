"""The checker notices when the fault of one program interrupts another without need."""

from __future__ import annotations

import pytest

from supvisors.domain.rules import ApplicationRule, Distribution
from tests.support.checker.builder import HOSTS, Builder, rule, with_rule
from tests.support.checker.history import Action, Ending, Section

WEB = "shop:web"
WORKER = "shop:worker"


def shop(*, required: bool) -> Builder:
    """Return a colocated application whose worker works nowhere."""
    history = Builder({WEB: rule(), WORKER: rule(required=required, infers_required=True)})
    history.break_down(WORKER)
    return with_rule(history, ApplicationRule(1, distribution=Distribution.SINGLE_INSTANCE))


def moving(moves: int, *, required: bool = True, stay_s: float = 50.0) -> Builder:
    """Return a history in which each crash of the worker takes both programs to the next host."""
    history = shop(required=required)
    at_s = 1.0
    for index in range(moves):
        history.run(WORKER, HOSTS[index % 3], at_s, at_s + stay_s - 3, Ending.CRASHED)
        history.run(WEB, HOSTS[index % 3], at_s, at_s + stay_s - 1, Ending.STOPPED_BY_AGENT)
        at_s += stay_s
    history.run(WEB, HOSTS[moves % 3], at_s)
    return history


def test_move_for_a_side_program_is_rejected() -> None:
    assert "no-harm/interrupted" in moving(1, required=False).violations()


def test_required_program_may_try_each_other_host_once_and_return() -> None:
    assert moving(3).violations() == set()


def test_second_pass_over_the_hosts_is_rejected() -> None:
    assert moving(4).violations() == {"no-harm/repeated"}


def test_second_pass_is_accepted_after_ten_minutes() -> None:
    assert moving(4, stay_s=210.0).violations() == set()


def test_second_pass_is_accepted_after_a_start_by_an_operator() -> None:
    history = moving(4)
    history.command(Action.START, 160.0, WORKER)
    assert history.violations() == set()


@pytest.mark.parametrize(("crash_s", "is_harm"), [(120.0, False), (170.0, True)])
def test_side_program_may_reject_a_standby_only_until_it_has_worked_there(
    crash_s: float, is_harm: bool
) -> None:
    history = shop(required=False)
    for program in (WEB, WORKER):
        history.run(program, "alpha", 1.0, 100.0, Ending.POWER_LOST)
    history.take_down("alpha", 100.0)
    history.declare_lost("alpha", 105.0)
    history.run(WORKER, "beta", 106.0, crash_s, Ending.CRASHED)
    history.run(WEB, "beta", 106.0, crash_s + 2, Ending.STOPPED_BY_AGENT)
    history.run(WEB, "gamma", crash_s + 3)
    assert ("no-harm/interrupted" in history.violations()) is is_harm
    assert is_harm or history.violations() == set()


def test_side_program_that_was_already_failing_may_not_reject_a_standby() -> None:
    history = shop(required=False)
    history.run(WORKER, "alpha", 1.0, 80.0, Ending.START_FAILED)
    history.run(WEB, "alpha", 1.0, 100.0, Ending.POWER_LOST)
    history.take_down("alpha", 100.0)
    history.declare_lost("alpha", 105.0)
    history.run(WORKER, "beta", 106.0, 110.0, Ending.START_FAILED)
    history.run(WEB, "beta", 106.0, 112.0, Ending.STOPPED_BY_AGENT)
    history.run(WEB, "gamma", 113.0)
    assert "no-harm/interrupted" in history.violations()


def test_move_for_a_required_program_that_has_long_recovered_is_rejected() -> None:
    history = shop(required=True)
    history.run(WORKER, "alpha", 1.0, 50.0, Ending.CRASHED)
    history.run(WORKER, "alpha", 51.0)
    history.run(WEB, "alpha", 1.0, 200.0, Ending.STOPPED_BY_AGENT)
    assert "no-harm/interrupted" in history.violations()


@pytest.mark.parametrize(("restart_s", "is_late"), [(111.0, False), (401.0, True)])
def test_service_may_not_wait_for_the_slow_stop_of_an_unrelated_worker(
    restart_s: float, is_late: bool
) -> None:
    sections = {WORKER: Section("worker", stop_wait_s=600.0)}
    history = Builder({WEB: rule(), WORKER: rule()}, sections=sections)
    history.command(Action.STOP, 100.0, WORKER)
    history.run(WORKER, "alpha", 1.0, 400.0, Ending.STOPPED_BY_AGENT).stopping_s = 100.1
    history.run(WEB, "alpha", 1.0, 110.0, Ending.CRASHED)
    history.run(WEB, "alpha", restart_s)
    assert history.violations() == ({"availability/down"} if is_late else set())


@pytest.mark.parametrize(("restart_s", "is_late"), [(401.0, False), (700.0, True)])
def test_restart_of_the_cluster_may_wait_for_an_earlier_slow_stop_but_no_longer(
    restart_s: float, is_late: bool
) -> None:
    sections = {WORKER: Section("worker", stop_wait_s=600.0)}
    history = Builder({"yard:gate": rule(), WORKER: rule()}, sections=sections)
    history.command(Action.STOP, 10.0, WORKER)
    history.run(WORKER, "alpha", 1.0, 400.0, Ending.STOPPED_BY_AGENT).stopping_s = 10.1
    history.command(Action.END_CLUSTER, 50.0)
    history.run("yard:gate", "beta", 1.0, 52.0, Ending.STOPPED_BY_AGENT)
    history.run("yard:gate", "beta", restart_s)
    assert ("availability/down" in history.violations()) == is_late


@pytest.mark.parametrize(("worker_host", "is_late"), [("alpha", False), ("beta", True)])
def test_update_may_wait_only_for_a_slow_stop_on_its_own_host(
    worker_host: str, is_late: bool
) -> None:
    sections = {WORKER: Section("worker", stop_wait_s=600.0)}
    history = Builder({WEB: rule(), WORKER: rule()}, sections=sections)
    history.command(Action.STOP, 10.0, WORKER)
    history.run(WORKER, worker_host, 1.0, 400.0, Ending.STOPPED_BY_AGENT).stopping_s = 10.1
    history.run(WEB, "alpha", 1.0, 50.0, Ending.UPDATED)
    history.reinstall("alpha", 400.0, 400.5, Ending.UPDATED)
    history.run(WEB, "alpha", 401.0)
    assert ("availability/down" in history.violations()) == is_late
