"""Fences and removals that meet a change of master in NATS mode."""

from __future__ import annotations

from supvisors.core.inputs import SetFence
from tests.sim.test_clones import DIRECTORS, NATS, Cluster, agent_of, runs_db


def master_of(cluster: Cluster, name: str) -> str | None:
    return agent_of(cluster.hosts[name]).core.statuses().master


def test_a_fenced_director_gives_up_the_lease_and_does_not_take_it_again() -> None:
    cluster = Cluster(NATS, "delta")
    fenced = master_of(cluster, "delta")
    assert fenced is not None
    others = [name for name in DIRECTORS if name != fenced]
    agent_of(cluster.hosts[others[0]]).turn(SetFence(fenced, fenced=True))
    cluster.wait(6.0)
    successor = master_of(cluster, "delta")
    assert successor in others
    assert master_of(cluster, fenced) is None

    cluster.hosts[successor].lose_power()
    others.remove(successor)
    cluster.wait(13.0)
    assert master_of(cluster, "delta") == others[0]
    assert runs_db(cluster.original)
    assert len(cluster.history.runs) == 1
