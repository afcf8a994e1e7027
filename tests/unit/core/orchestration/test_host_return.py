"""Tests that the programs of a lost host start again when that host returns."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import BY_COMMAND, BY_SHUTDOWN
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import LOCAL

F = RunningFailureStrategy
ON_BETA = ProcessRule(start_sequence=2, addresses=("beta",))


@pytest.mark.parametrize(
    ("strategy", "at_loss", "at_return"),
    [
        (F.CONTINUE, [], ["start shop:web at beta"]),
        (F.RESTART_PROCESS, [], ["start shop:web at beta"]),
        (
            F.STOP_APPLICATION,
            ["stop shop:db at alpha"],
            ["start shop:db at alpha", "start shop:web at beta"],
        ),
        (
            F.RESTART_APPLICATION,
            ["stop shop:db at alpha", "start shop:db at alpha"],
            ["start shop:web at beta"],
        ),
    ],
)
def test_program_starts_when_its_lost_host_returns_with_any_failure_strategy(
    strategy: F, at_loss: list[str], at_return: list[str]
) -> None:
    web = replace(ON_BETA, running_failure_strategy=strategy)
    cluster = ManagedCluster({"shop:db": ProcessRule(start_sequence=1), "shop:web": web})
    cluster.execute_all()
    cluster.lose("beta")
    assert cluster.execute_all() == at_loss
    cluster.come_back("beta")
    assert cluster.execute_all() == at_return
    cluster.seconds(30)
    assert cluster.pending() == []


def test_program_starts_on_the_returning_host_even_if_it_once_ran_elsewhere() -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule(start_sequence=1)})
    cluster.execute_all()
    cluster.report_states("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    cluster.report_states("shop:web", "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    cluster.lose("beta")
    cluster.come_back("beta")
    assert cluster.execute_all() == ["start shop:web at beta"]


def test_manually_started_on_demand_program_starts_when_its_host_returns() -> None:
    cluster = ManagedCluster({"shop:web": replace(ON_BETA, start_sequence=0)})
    cluster.ask_master("start_process", "shop:web")
    assert cluster.execute_all() == ["start shop:web at beta"]
    cluster.lose("beta")
    cluster.come_back("beta")
    assert cluster.execute_all() == ["start shop:web at beta"]


@pytest.mark.slow
def test_program_that_failed_over_and_exited_is_not_started_when_its_old_host_returns() -> None:
    rule = ProcessRule(
        start_sequence=1, addresses=("beta", "gamma"), running_failure_strategy=F.RESTART_PROCESS
    )
    cluster = ManagedCluster({"shop:web": rule})
    cluster.execute_all()
    cluster.lose("beta")
    assert cluster.execute_all() == ["start shop:web at gamma"]
    cluster.seconds(1)
    cluster.report_states("shop:web", "gamma", S.EXITED)
    cluster.come_back("beta")
    assert cluster.pending() == []


def test_stopped_program_stays_stopped_when_its_host_returns() -> None:
    cluster = ManagedCluster({"shop:web": ON_BETA, "shop:db": ON_BETA})
    cluster.execute_all()
    cluster.ask_master("stop_application", "shop")
    cluster.execute_all()
    cluster.ask_master("start_process", "shop:web")
    cluster.execute_all()
    cluster.lose("beta")
    cluster.set_intent("stopped", "shop:web")
    cluster.come_back("beta")
    assert cluster.pending() == []


def test_program_that_crashed_before_the_loss_is_not_started_when_its_host_returns() -> None:
    cluster = ManagedCluster({"shop:web": ON_BETA})
    cluster.execute_all()
    cluster.report_states("shop:web", "beta", S.EXITED, expected=False)
    cluster.lose("beta")
    cluster.come_back("beta")
    assert cluster.pending() == []


def test_failed_start_on_a_returning_host_is_not_retried() -> None:
    cluster = ManagedCluster({"shop:web": ON_BETA})
    cluster.execute_all()
    cluster.lose("beta")
    cluster.come_back("beta")
    cluster.answers["shop:web"] = (S.STARTING, S.BACKOFF, S.FATAL)
    assert cluster.execute_all() == ["start shop:web at beta"]
    cluster.seconds(100)
    assert cluster.pending() == []


def test_reconnected_host_keeps_its_running_programs() -> None:
    cluster = ManagedCluster({"shop:web": ON_BETA})
    cluster.execute_all()
    cluster.lose("beta")
    cluster.peers["beta"].heartbeats = True
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["beta"].fetched())
    cluster.seconds(5)
    assert (cluster.pending(), cluster.where("shop:web")) == ([], ("beta",))


def test_returning_drained_host_starts_nothing_until_it_is_undrained() -> None:
    cluster = ManagedCluster({"shop:web": ON_BETA})
    cluster.execute_all()
    cluster.lose("beta")
    cluster.set_intent("drained", "beta")
    cluster.come_back("beta")
    assert cluster.pending() == []
    cluster.set_intent("auto", "beta")
    cluster.seconds(2)
    assert cluster.execute_all() == ["start shop:web at beta"]


def test_program_stopped_by_a_host_shutdown_starts_when_the_host_returns() -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule(start_sequence=1)})
    cluster.execute_all()
    cluster.report_states("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    cluster.report_states("shop:web", "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    cluster.deliver("beta", cluster.taps["beta"].leaving("shutdown"))
    cluster.report_states("shop:web", "beta", S.STOPPING, S.STOPPED, cause=BY_SHUTDOWN)
    cluster.lose("beta")
    cluster.come_back("beta")
    assert cluster.execute_all() == ["start shop:web at beta"]


def test_lost_replica_starts_when_its_host_returns() -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule(start_sequence=1, single=False)})
    assert len(cluster.execute_all()) == 3
    cluster.lose("gamma")
    cluster.come_back("gamma")
    assert cluster.execute_all() == ["start shop:web at gamma"]
