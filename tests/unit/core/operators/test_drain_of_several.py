"""Hosts that are drained or undrained together."""

from __future__ import annotations

from supvisors.domain.rules import ProcessRule
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import LOCAL

HOSTS = (LOCAL, "beta", "gamma")


def running_on_alpha() -> ManagedCluster:
    cluster = ManagedCluster({"shop:db": ProcessRule(start_sequence=1)})
    assert cluster.execute_all() == [f"start shop:db at {LOCAL}"]
    return cluster


def codes(cluster: ManagedCluster) -> list[str]:
    return [each.code for each in cluster.core.view().notices]


def test_a_program_moves_once_when_its_host_and_its_first_standby_are_drained() -> None:
    cluster = running_on_alpha()
    cluster.ask_master("drain", LOCAL, "beta")
    assert cluster.execute_all() == [f"stop shop:db at {LOCAL}", "start shop:db at gamma"]
    assert "all_hosts_drained" not in codes(cluster)


def test_drain_of_all_hosts_is_reported_and_its_end_interrupts_nothing() -> None:
    cluster = running_on_alpha()
    cluster.ask_master("drain", *HOSTS)
    assert cluster.execute_all() == []
    assert "all_hosts_drained" in codes(cluster)

    cluster.ask_master("undrain", *reversed(HOSTS))
    assert cluster.execute_all() == []
    assert "all_hosts_drained" not in codes(cluster)
