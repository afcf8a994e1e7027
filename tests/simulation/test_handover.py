"""A master whose supervisord shuts down hands over while its programs are still stopping."""

from __future__ import annotations

import pytest

from tests.support.sim.storage import Stream
from tests.support.sim.table_world import FIRST, TableWorld
from tests.support.sim.workload import Program, Workload

SLOW_TO_STOP = Workload(programs={("shop", "web"): Program(autostart=1.0, stop_time_s=(3.0, 3.0))})


@pytest.fixture(params=["mesh", "nats"])
def cluster(request: pytest.FixtureRequest) -> TableWorld:
    return TableWorld(stream=Stream() if request.param == "nats" else None, workload=SLOW_TO_STOP)


@pytest.mark.parametrize("delay_s", [0.0, 0.2, 0.4])
def test_another_host_is_master_soon_after_a_shutdown_begins(
    cluster: TableWorld, delay_s: float
) -> None:
    cluster.pass_time(delay_s)
    old = cluster.master
    old.host.stop_supervisord("shutdown", spare_agent=False)
    cluster.pass_time(0.3)
    (new,) = cluster.masters()
    assert new is not old
    assert old.view.master == new.host.address
    cluster.commit(FIRST)


def test_master_keeps_its_role_while_it_stops_programs_for_a_reload(cluster: TableWorld) -> None:
    old = cluster.master
    old.host.stop_supervisord("reload", spare_agent=False)
    cluster.pass_time(2.0)
    assert cluster.masters() == [old]


def test_voter_delays_its_exit_only_if_the_quorum_ends_with_it() -> None:
    cluster = TableWorld(workload=SLOW_TO_STOP)
    may_exit = []
    for name, host in cluster.hosts.items():
        host.stop_supervisord("shutdown", spare_agent=False)
        cluster.pass_time(1.0)
        may_exit.append(cluster.agent(name).core.may_exit)
        cluster.pass_time(5.0)
    assert may_exit == [True, False, True]
