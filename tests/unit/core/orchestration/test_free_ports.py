"""The starts that must fail if another server has the port of the health check."""

from __future__ import annotations

import pytest

from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import (
    ApplicationRule,
    Distribution,
    ProcessRule,
    RunningFailureStrategy,
)
from tests.support.core.managed import ManagedCluster

WEB = "shop:web"
FAILED_START = (S.STARTING, S.BACKOFF, S.FATAL)


def web_on_beta(
    distribution: Distribution = Distribution.ALL_INSTANCES, *, had_free_port: bool = True
) -> ManagedCluster:
    rule = ProcessRule(
        start_sequence=1,
        addresses=("beta", "gamma", "alpha"),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    )
    cluster = ManagedCluster({WEB: rule}, {"shop": ApplicationRule(1, distribution=distribution)})
    assert cluster.execute_all() == [f"start {WEB} at beta"]

    if had_free_port:
        cluster.taps["beta"].runs.note_free_port(WEB)
        record = cluster.taps["beta"].changed_reports()
        assert record is not None
        cluster.deliver("beta", record)
    cluster.done.clear()
    return cluster


def starts(cluster: ManagedCluster, seconds: int = 5) -> list[tuple[str, bool]]:
    """Return the host of each start, and whether the port had to be free."""
    cluster.run_for(seconds)
    # The master repeats a command until its host has reported the run.
    sent = dict.fromkeys(
        (each.address, each.run) for each in cluster.done if each.action == "start"
    )
    return [(host, run.needs_free_port) for host, run in sent if run is not None]


@pytest.mark.parametrize("had_free_port", [True, False])
def test_drain_and_move_need_a_free_port_if_the_old_host_had_one(had_free_port: bool) -> None:
    cluster = web_on_beta(had_free_port=had_free_port)
    cluster.ask_master("drain", "beta")
    assert starts(cluster) == [("gamma", had_free_port)]

    cluster = web_on_beta(had_free_port=had_free_port)
    cluster.ask_master("move", WEB, address="alpha")
    assert starts(cluster) == [("alpha", had_free_port)]


@pytest.mark.parametrize("distribution", [Distribution.ALL_INSTANCES, Distribution.SINGLE_INSTANCE])
def test_each_next_host_needs_a_free_port_but_the_return_does_not(
    distribution: Distribution,
) -> None:
    cluster = web_on_beta(distribution)
    cluster.answers = {f"{WEB} at {host}": FAILED_START for host in ("alpha", "gamma")}
    cluster.ask_master("drain", "beta")
    assert starts(cluster) == [("gamma", True), ("alpha", True), ("beta", False)]


def test_failover_does_not_need_a_free_port() -> None:
    cluster = web_on_beta()
    cluster.lose("beta")
    assert starts(cluster) == [("gamma", False)]


def test_program_that_cannot_return_does_not_stay_down_for_its_port() -> None:
    cluster = web_on_beta()
    cluster.answers[WEB] = FAILED_START
    cluster.ask_master("drain", "beta")
    assert cluster.execute_first() == f"stop {WEB} at beta"
    cluster.lose("beta")

    needs = [is_needed for _, is_needed in starts(cluster)]
    assert needs[:3] == [True, True, False]
