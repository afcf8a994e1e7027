"""Each exemption applies within its reason, is counted, and excuses nothing else."""

from __future__ import annotations

from typing import Final

import pytest

from supvisors.domain.rules import ConciliationStrategy
from tests.support.checker.builder import Builder, rule
from tests.support.checker.history import (
    Action,
    Deployment,
    Ending,
    FaultKind,
    Load,
    Origin,
    Release,
)
from tests.support.checker.report import Exemption

DB: Final = "shop:db"
STOPPED: Final = Ending.STOPPED_BY_AGENT


def test_duplicate_is_allowed_from_a_manual_start_but_not_from_the_master() -> None:
    history = Builder({DB: rule()})
    history.run(DB, "alpha", 1)
    history.run(DB, "beta", 50, origin=Origin.SUPERVISORCTL)
    assert history.exemptions() == {Exemption.MANUAL_START}
    history = Builder({DB: rule(0)})
    history.run(DB, "beta", 50, origin=Origin.SUPERVISORCTL)
    history.command(Action.START, 60, DB)
    history.run(DB, "alpha", 60.1)
    assert history.violations() == {"one-copy/duplicate"}


def fenced(end_s: float, self_fence: int = 20, fault_s: float = 100) -> Builder:
    history = Builder({DB: rule(self_fence=self_fence)})
    history.run(DB, "alpha", 1, end_s, Ending.FENCED)
    history.fault(FaultKind.UNREACHABLE, "alpha", fault_s, fault_s + 60)
    history.declare_lost("alpha", fault_s + 5)
    history.run(DB, "beta", 140)
    return history


def test_partition_does_not_excuse_a_second_copy_of_a_self_fenced_program() -> None:
    assert fenced(121).exemptions() == set()
    assert fenced(141).violations() == {"one-copy/duplicate"}


def test_self_fencing_stop_is_allowed_only_with_a_self_fence_rule_and_a_fault() -> None:
    assert fenced(121, self_fence=0).violations() == {"cause/stop"}
    assert fenced(121, fault_s=130).violations() == {"cause/stop"}


def replaced(kind: FaultKind, *, is_declared: bool, start_s: float = 106) -> Builder:
    history = Builder({DB: rule()}, conciliation=ConciliationStrategy.USER)
    history.run(DB, "alpha", 1)
    history.fault(kind, "alpha", 100, 120)
    if is_declared:
        history.declare_lost("alpha", 105)
    history.run(DB, "beta", start_s)
    return history


def test_failover_from_a_partitioned_host_is_allowed_once_it_is_declared_lost() -> None:
    assert replaced(FaultKind.UNREACHABLE, is_declared=True).exemptions() == {Exemption.PARTITION}


@pytest.mark.parametrize(
    "history",
    [
        pytest.param(replaced(FaultKind.UNREACHABLE, is_declared=False), id="not declared lost"),
        pytest.param(replaced(FaultKind.AGENT_DOWN, is_declared=True), id="reachable"),
        pytest.param(replaced(FaultKind.UNREACHABLE, is_declared=True, start_s=200), id="back"),
    ],
)
def test_failover_from_a_live_host_is_a_violation_unless_it_is_partitioned_and_lost(
    history: Builder,
) -> None:
    assert "one-copy/duplicate" in history.violations()


@pytest.mark.parametrize(("end_s", "is_in_time"), [(150, True), (300, False)])
def test_host_that_missed_a_stop_must_stop_soon_after_it_returns(
    end_s: float, is_in_time: bool
) -> None:
    history = Builder({DB: rule()})
    history.fault(FaultKind.UNREACHABLE, "beta", 100, 120)
    history.command(Action.STOP, 110, DB, until_s=111)
    history.run(DB, "beta", 1, end_s, STOPPED)
    if is_in_time:
        assert history.exemptions() == {Exemption.PARTITION}
    else:
        assert "stop-holds/still-running" in history.violations()


@pytest.mark.parametrize(
    ("skew_s", "is_partitioned", "is_excused"),
    [(60, True, True), (1, True, False), (60, False, False)],
)
def test_clock_skew_excuses_a_wrong_command_order_only_during_a_partition(
    skew_s: float, is_partitioned: bool, is_excused: bool
) -> None:
    history = Builder({DB: rule(0)})
    history.history.clock_offsets += [(0.0, 0.0), (0.0, skew_s)]
    if is_partitioned:
        history.fault(FaultKind.UNREACHABLE, "beta", 100, 120)
    history.command(Action.START, 105, DB)
    history.run(DB, "alpha", 105.1)
    history.command(Action.STOP, 110, DB, host="beta")
    if is_excused:
        assert history.exemptions() == {Exemption.CLOCK_ORDER}
    else:
        assert history.violations() == {"stop-holds/still-running"}


@pytest.mark.parametrize(("lost_s", "is_excused"), [(10.5, True), (20, False)])
def test_job_runs_again_only_if_its_completion_was_not_reported(
    lost_s: float, is_excused: bool
) -> None:
    history = Builder({DB: rule(wait_exit=True)})
    history.run(DB, "alpha", 1, 10, Ending.COMPLETED)
    history.take_down("alpha", lost_s)
    history.run(DB, "beta", 30, 40, Ending.COMPLETED)
    if is_excused:
        assert history.exemptions() == {Exemption.UNREPORTED_END}
    else:
        assert history.violations() == {"job-once/repeated"}


@pytest.mark.parametrize(("lost_s", "is_excused"), [(2.5, True), (20, False)])
def test_program_with_strategy_continue_may_move_only_if_its_start_was_not_reported(
    lost_s: float, is_excused: bool
) -> None:
    history = Builder({DB: rule(1, "CONTINUE")})
    history.run(DB, "alpha", 1, lost_s, Ending.POWER_LOST)
    history.take_down("alpha", lost_s)
    history.run(DB, "beta", 30)
    if is_excused:
        assert history.exemptions() == {Exemption.UNREPORTED_START}
    else:
        assert history.violations() == {"cause/start"}


def test_program_may_stay_down_after_an_update_that_did_not_finish() -> None:
    history = Builder({DB: rule()})
    history.run(DB, "alpha", 1, 50, Ending.UNFINISHED_UPDATE)
    assert history.exemptions() == {Exemption.UNFINISHED_UPDATE}


@pytest.mark.parametrize(("ending", "is_early"), [(Ending.UPDATED, False), (STOPPED, True)])
def test_only_supervisorctl_update_may_shorten_the_healthy_time(
    ending: Ending, is_early: bool
) -> None:
    history = Builder({DB: rule()})
    history.run(DB, "alpha", 101, 104, ending)
    history.run(DB, "alpha", 106)

    # The deployment loads the release, and the operator loads it again during its trial.
    history.history.loads += [
        Load("alpha", 2, 100, is_by_deployment=True),
        Load("alpha", 2, 105, is_by_deployment=False, confirmed_s=110),
    ]
    deployment = Deployment(
        number=1,
        release=Release(2, 90, (DB,)),
        hosts=("alpha",),
        healthy_time_s=10,
        began_s=99,
        ended_s=111,
        has_succeeded=True,
    )
    history.history.deployments.append(deployment)

    assert ("deployment/too-early" in history.violations()) == is_early


@pytest.mark.parametrize(("host", "is_excused"), [("alpha", True), ("beta", False)])
def test_partition_does_not_excuse_the_host_that_acknowledged_the_stop(
    host: str, is_excused: bool
) -> None:
    history = Builder({DB: rule()})
    history.fault(FaultKind.UNREACHABLE, "beta", 100, 120)
    history.run(DB, "beta", 1, 104, Ending.CRASHED)
    history.command(Action.STOP, 105, DB, host=host)
    history.run(DB, "beta", 115, 125, STOPPED)
    if is_excused:
        assert history.exemptions() == {Exemption.PARTITION}
    else:
        assert history.violations() == {"stop-holds/started"}
