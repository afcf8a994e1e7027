"""Fences and removals that meet a change of master in NATS mode."""

from __future__ import annotations

import pytest

from supvisors.core.protocol.inputs import MasterRequest, SetFence
from supvisors.core.protocol.records import HostRecord
from tests.support.core.commands import command_for
from tests.support.sim.clone_world import DIRECTORS, NATS, CloneWorld, agent_of, runs_db

pytestmark = pytest.mark.slow


def master_of(cluster: CloneWorld, name: str) -> str | None:
    return agent_of(cluster.hosts[name]).core.statuses().master


def test_a_fenced_director_gives_up_the_lease_and_does_not_take_it_again() -> None:
    cluster = CloneWorld(NATS, "delta")
    fenced = master_of(cluster, "delta")
    assert fenced is not None
    others = [name for name in DIRECTORS if name != fenced]
    agent_of(cluster.hosts[others[0]]).handle_input(SetFence(fenced, fenced=True))
    cluster.pass_time(6.0)
    successor = master_of(cluster, "delta")
    assert successor in others
    assert master_of(cluster, fenced) is None

    cluster.hosts[successor].lose_power()
    others.remove(successor)
    cluster.pass_time(13.0)
    assert master_of(cluster, "delta") == others[0]
    assert runs_db(cluster.original)
    assert len(cluster.history.runs) == 1


def test_a_new_master_removes_no_host_before_it_has_loaded_the_table() -> None:
    cluster = CloneWorld(NATS, "alpha", has_roster=True)
    cluster.hosts["delta"].lose_power()
    cluster.pass_time(8.0)
    old = master_of(cluster, "alpha")
    assert old is not None
    cluster.hosts[old].stop_agent()
    others = [name for name in DIRECTORS if name != old]
    while not (masters := [name for name in others if master_of(cluster, name) == name]):
        cluster.pass_time(0.002)
    master = agent_of(cluster.hosts[masters[0]])
    assert not master.core.table.is_writable
    for number in (1, 2):
        master.handle_input(
            MasterRequest(number, command_for("remove_address", ("delta",)), wait=False)
        )
        cluster.pass_time(1.0)

    # Otherwise a new machine that is added under this name would be rejected as a clone.
    record = master.core.table.get(("host", "", "delta"))
    assert isinstance(record, HostRecord)
    assert record.is_released
