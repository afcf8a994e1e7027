"""With `tick_period = 0.25`, a failover is fast, and happens only if a host has failed."""

from __future__ import annotations

import pytest

from tests.support.sim.faults import Fault
from tests.support.sim.self_fence import MESH, cluster, endings

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("host", ["alpha", "gamma"])
def test_failover_after_a_power_cut(host: str) -> None:
    fault = Fault(10.0, "lose power", (host,), 4.0)
    world = cluster(MESH, host, fault, is_fenced=False, is_fast=True)
    assert len(endings(world)) == 2
    assert world.history.runs[1].start_s < fault.at_s + 1.75


def test_lowest_self_fence_outlasts_a_change_of_master() -> None:
    fault = Fault(10.0, "lose power", ("alpha",), 4.0)
    assert endings(cluster(MESH, "beta", fault, is_fast=True, self_fence_s=2)) == [("beta", None)]


def test_self_fence_of_4_s_outlasts_an_agent_restart_and_a_change_of_master() -> None:
    faults = Fault(10.0, "lose power", ("alpha",), 4.0), Fault(20.0, "restart agent", ("beta",), 2)
    assert endings(cluster(MESH, "beta", *faults, is_fast=True, self_fence_s=4)) == [("beta", None)]


def test_host_that_is_the_last_to_reconnect_after_a_network_outage_is_not_lost() -> None:
    faults = Fault(10.0, "cut off", ("alpha",), 5.0), Fault(10.0, "cut off", ("gamma",), 8.0)
    world = cluster(MESH, "gamma", *faults, is_fenced=False, is_fast=True)
    assert endings(world) == [("gamma", None)]
