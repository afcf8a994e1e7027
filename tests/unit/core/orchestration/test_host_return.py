"""Tests that the programs of a lost host start again when that host returns."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.domain.model import ProcessRule, RunningFailureStrategy
from supvisors.domain.model import ProcessState as S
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
    it = ManagedCluster({"shop:db": ProcessRule(start_sequence=1), "shop:web": web})
    it.execute_all()
    it.lose("beta")
    assert it.execute_all() == at_loss
    it.come_back("beta")
    assert it.execute_all() == at_return
    it.seconds(30)
    assert it.pending() == []


def test_program_starts_on_the_returning_host_even_if_it_once_ran_elsewhere() -> None:
    it = ManagedCluster({"shop:web": ProcessRule(start_sequence=1)})
    it.execute_all()
    it.report_states("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    it.report_states("shop:web", "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.lose("beta")
    it.come_back("beta")
    assert it.execute_all() == ["start shop:web at beta"]


def test_manually_started_on_demand_program_starts_when_its_host_returns() -> None:
    it = ManagedCluster({"shop:web": replace(ON_BETA, start_sequence=0)})
    it.ask_master("start_process", "shop:web")
    assert it.execute_all() == ["start shop:web at beta"]
    it.lose("beta")
    it.come_back("beta")
    assert it.execute_all() == ["start shop:web at beta"]


def test_program_that_failed_over_and_exited_is_not_started_when_its_old_host_returns() -> None:
    rule = ProcessRule(
        start_sequence=1, addresses=("beta", "gamma"), running_failure_strategy=F.RESTART_PROCESS
    )
    it = ManagedCluster({"shop:web": rule})
    it.execute_all()
    it.lose("beta")
    assert it.execute_all() == ["start shop:web at gamma"]
    it.seconds(1)
    it.report_states("shop:web", "gamma", S.EXITED)
    it.come_back("beta")
    assert it.pending() == []


def test_stopped_program_stays_stopped_when_its_host_returns() -> None:
    it = ManagedCluster({"shop:web": ON_BETA, "shop:db": ON_BETA})
    it.execute_all()
    it.ask_master("stop_application", "shop")
    it.execute_all()
    it.ask_master("start_process", "shop:web")
    it.execute_all()
    it.lose("beta")
    it.set_intent("stopped", "shop:web")
    it.come_back("beta")
    assert it.pending() == []


def test_program_that_crashed_before_the_loss_is_not_started_when_its_host_returns() -> None:
    it = ManagedCluster({"shop:web": ON_BETA})
    it.execute_all()
    it.report_states("shop:web", "beta", S.EXITED, expected=False)
    it.lose("beta")
    it.come_back("beta")
    assert it.pending() == []


def test_failed_start_on_a_returning_host_is_not_retried() -> None:
    it = ManagedCluster({"shop:web": ON_BETA})
    it.execute_all()
    it.lose("beta")
    it.come_back("beta")
    it.answers["shop:web"] = (S.STARTING, S.BACKOFF, S.FATAL)
    assert it.execute_all() == ["start shop:web at beta"]
    it.seconds(100)
    assert it.pending() == []


def test_reconnected_host_keeps_its_running_programs() -> None:
    it = ManagedCluster({"shop:web": ON_BETA})
    it.execute_all()
    it.lose("beta")
    it.peers["beta"].heartbeats = True
    it.seconds(1)
    it.handle_input(it.peers["beta"].fetched())
    it.seconds(5)
    assert (it.pending(), it.where("shop:web")) == ([], ("beta",))


def test_returning_drained_host_starts_nothing_until_it_is_undrained() -> None:
    it = ManagedCluster({"shop:web": ON_BETA})
    it.execute_all()
    it.lose("beta")
    it.set_intent("drained", "beta")
    it.come_back("beta")
    assert it.pending() == []
    it.set_intent("auto", "beta")
    it.seconds(2)
    assert it.execute_all() == ["start shop:web at beta"]


def test_program_stopped_by_a_host_shutdown_starts_when_the_host_returns() -> None:
    it = ManagedCluster({"shop:web": ProcessRule(start_sequence=1)})
    it.execute_all()
    it.report_states("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    it.report_states("shop:web", "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.deliver("beta", it.taps["beta"].leaving("shutdown"))
    it.report_states("shop:web", "beta", S.STOPPING, S.STOPPED, cause=BY_SHUTDOWN)
    it.lose("beta")
    it.come_back("beta")
    assert it.execute_all() == ["start shop:web at beta"]


def test_lost_replica_starts_when_its_host_returns() -> None:
    it = ManagedCluster({"shop:web": ProcessRule(start_sequence=1, single=False)})
    assert len(it.execute_all()) == 3
    it.lose("gamma")
    it.come_back("gamma")
    assert it.execute_all() == ["start shop:web at gamma"]
