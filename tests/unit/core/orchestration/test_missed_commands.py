"""Tests that a stop or drain issued while a host is unreachable applies when it reconnects."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import BY_AUTORESTART, BY_AUTOSTART, BY_COMMAND, ProcessCause
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import LOCAL

ON_BETA = ProcessRule(start_sequence=1, addresses=("beta",))
ON_ALL = ProcessRule(start_sequence=1, single=False)


@pytest.mark.parametrize("action", ["stop", "stop_application"])
def test_missed_stop_is_applied_when_the_host_reconnects(action: str) -> None:
    cluster = ManagedCluster({"shop:web": ON_BETA})
    cluster.execute_all()
    cluster.lose("beta")
    if action == "stop":
        cluster.set_intent("stopped", "shop:web")
    else:
        cluster.ask_master("stop_application", "shop")
    assert cluster.execute_all() == []
    cluster.reconnect("beta")
    assert cluster.run_for(2) == ["stop shop:web at beta"]
    assert cluster.done[-1].cause.text.startswith("an operator stopped shop")
    assert cluster.done[-1].cause.details.endswith(" request alpha#1")
    assert cluster.run_for(20) == []


def started_after_the_stop(cause: ProcessCause) -> ManagedCluster:
    """Return a cluster where beta has reconnected, with a run that began after a missed stop."""
    cluster = ManagedCluster({"shop:web": ON_BETA})
    cluster.execute_all()
    cluster.lose("beta")
    cluster.set_intent("stopped", "shop:web")
    cluster.seconds(1)
    tap = cluster.taps["beta"]
    tap.change("shop", "web", S.EXITED, expected=False, again=cause == BY_AUTORESTART)
    tap.change("shop", "web", S.RUNNING, wall_ns=round(cluster.now * 1e9), cause=cause)
    cluster.reconnect("beta")
    return cluster


def test_manual_start_after_a_missed_stop_keeps_running() -> None:
    assert started_after_the_stop(BY_COMMAND).run_for(20) == []


@pytest.mark.parametrize("cause", [BY_AUTOSTART, BY_AUTORESTART])
def test_automatic_start_after_a_missed_stop_is_stopped(cause: ProcessCause) -> None:
    assert started_after_the_stop(cause).run_for(20) == ["stop shop:web at beta"]


def test_supervisorctl_stop_affects_only_its_own_host() -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule(start_sequence=1)})
    cluster.execute_all()
    cluster.report_states("shop:web", "beta", S.STARTING, S.RUNNING)
    cluster.seconds(2)
    cluster.report_states("shop:web", LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert cluster.run_for(20) == []
    assert cluster.where("shop:web") == ("beta",)


def test_pending_stop_is_not_sent_twice() -> None:
    cluster = ManagedCluster({"shop:web": ON_BETA})
    cluster.execute_all()
    cluster.set_intent("stopped", "shop:web")
    cluster.seconds(3)
    assert cluster.execute_all() == ["stop shop:web at beta"]
    assert cluster.run_for(20) == []


def test_missed_stop_of_a_replica_is_applied_when_its_host_reconnects() -> None:
    cluster = ManagedCluster({"shop:web": ON_ALL})
    cluster.execute_all()
    cluster.lose("beta")
    cluster.set_intent("stopped", "shop:web")
    assert set(cluster.execute_all()) == {f"stop shop:web at {LOCAL}", "stop shop:web at gamma"}
    cluster.reconnect("beta")
    assert cluster.run_for(20) == ["stop shop:web at beta"]


def test_missed_drain_moves_the_programs_that_can_run_elsewhere() -> None:
    cluster = ManagedCluster(
        {"shop:web": replace(ON_BETA, addresses=("beta", "gamma")), "shop:db": ON_BETA}
    )
    cluster.execute_all()
    cluster.lose("beta")
    cluster.ask_master("drain", "beta")
    cluster.reconnect("beta")
    assert cluster.run_for(3) == ["stop shop:web at beta", "start shop:web at gamma"]
    assert cluster.run_for(20) == []


def test_manual_start_on_a_drained_host_keeps_running() -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule(start_sequence=1)})
    cluster.execute_all()
    cluster.ask_master("drain", "beta")
    cluster.seconds(1)
    cluster.report_states("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    cluster.report_states("shop:web", "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    assert cluster.run_for(20) == []
