"""Tests that large starts are throttled without delaying other commands."""

from __future__ import annotations

import pytest

from supvisors.core.cluster.peer_rpc import LOAD_PER_ADDRESS
from supvisors.core.protocol.inputs import MasterRequest
from supvisors.core.reconciler.model import PENDING_MAX, PENDING_RESERVE
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from tests.support.core.commands import command_for
from tests.support.core.managed import ManagedCluster

PEERS = tuple(f"h{number}" for number in range(9))


def make_cluster(host_count: int, rule: ProcessRule) -> tuple[ManagedCluster, list[str]]:
    """Return a cluster where shop runs and the 200 programs of big are spread over hosts."""
    big = {f"big:p{number:03}": [PEERS[number % host_count]] for number in range(200)}
    rules = dict.fromkeys(big, rule) | {f"shop:w{n}": ProcessRule(start_sequence=1) for n in (1, 2)}
    cluster = ManagedCluster(rules, {"big": ApplicationRule(0)}, peers=PEERS, only=big)
    cluster.execute_all()
    return cluster, list(big)


@pytest.mark.slow
def test_pending_commands_are_limited_and_every_process_is_started() -> None:
    cluster, big = make_cluster(len(PEERS), ProcessRule(start_sequence=1))
    cluster.ask_master("start_application", "big")
    assert len(cluster.pending()) == PENDING_MAX
    assert [order.split()[1] for order in cluster.execute_all()] == big
    assert cluster.core.view().plans == ()


@pytest.mark.parametrize("host_count", [1, PENDING_MAX // LOAD_PER_ADDRESS + 1])
def test_unresponsive_hosts_do_not_delay_stops_on_other_hosts(host_count: int) -> None:
    cluster, big = make_cluster(host_count, ProcessRule(start_sequence=1))
    cluster.mute.update(big)
    cluster.ask_master("start_application", "big")
    cluster.run_for(1)
    cluster.ask_master("stop_application", "shop")
    assert cluster.execute_all() == ["stop shop:w1 at alpha", "stop shop:w2 at alpha"]


@pytest.mark.slow
@pytest.mark.parametrize("host_count", [1, len(PEERS)])
def test_failovers_do_not_wait_behind_a_mass_start(host_count: int) -> None:
    hosts = PEERS[:host_count]
    big = {f"big:p{number:03}": [hosts[number % host_count]] for number in range(200)}
    service = ProcessRule(
        start_sequence=1,
        addresses=("doomed", PEERS[0]),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    )
    services = [f"app{number}:web" for number in range(3 * PENDING_RESERVE)]
    rules = dict.fromkeys(big, ProcessRule(start_sequence=1)) | dict.fromkeys(services, service)
    cluster = ManagedCluster(rules, {"big": ApplicationRule(0)}, peers=(*PEERS, "doomed"), only=big)
    cluster.execute_all()
    cluster.mute.update(big)
    cluster.ask_master("start_application", "big")
    cluster.lose("doomed")
    assert sorted(cluster.execute_all()) == sorted(
        f"start {name} at {PEERS[0]}" for name in services
    )


def test_command_for_many_applications_is_evaluated_in_several_iterations() -> None:
    names = [f"app{n}:p{k}" for n in range(40) for k in range(10)]
    cluster = ManagedCluster(dict.fromkeys(names, ProcessRule(start_sequence=1)))
    cluster.run_for(2)

    # The core gets no `Wake` in between, so this is the work of one iteration.
    cluster.core.handle(cluster.now, MasterRequest(1, command_for("stop_all_applications"), True))
    assert 0 < len(cluster.core.view().plans) < 30
    assert cluster.core.deadline() == cluster.now
