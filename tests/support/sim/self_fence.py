"""Simulates clusters with a program that has `self_fence`."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from supvisors.core import PeerLimits
from supvisors.domain.model import Topology
from supvisors.domain.rules import ApplicationRule, Failover, ProcessRule, RunningFailureStrategy
from tests.support.checker.history import Ending
from tests.support.sim.faults import NAMES, Fault, Plan
from tests.support.sim.runs import run_world
from tests.support.sim.star_world import StarWorld
from tests.support.sim.workload import Program, Workload
from tests.support.sim.world import World

MESH: Final = Topology.MESH
STAR: Final = Topology.STAR
NATS: Final = Topology.NATS
#: The shortest time that `supvisors check` accepts with the default options.
SELF_FENCE_S: Final = {MESH: 7, STAR: 7, NATS: 14}
AUTO_S: Final = {MESH: 10, STAR: 10, NATS: 17}


def cluster(
    topology: Topology,
    host: str,
    *faults: Fault,
    is_fenced: bool = True,
    seed: int = 1,
    is_fast: bool = False,
    self_fence_s: int = 0,
    has_failover: bool = False,
    director_count: int = 3,
) -> World:
    """Return a cluster whose first master is alpha, and in which a program starts on `host`.

    Outside a mesh, delta is a member. The program stops so slowly that its guard must kill it.
    """
    directors = NAMES[:director_count]
    names = directors if topology is MESH else (*directors, NAMES[3])
    heal_s = 1.0 + max(fault.at_s + fault.for_s for fault in faults) if faults else 0.0
    starts_s = dict.fromkeys(names, 0.0)
    tick_s = 0.25 if is_fast else 1.0
    plan = Plan(False, dict.fromkeys(names, names), starts_s, PeerLimits(tick_s), faults, heal_s)
    rule = ProcessRule(
        start_sequence=1,
        addresses=(host, *(name for name in reversed(names) if name != host)),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
        self_fence=(self_fence_s or SELF_FENCE_S[topology]) if is_fenced else 0,
        has_failover=has_failover,
    )
    failover = Failover.SPREAD if has_failover else None
    workload = Workload(
        programs={("shop", "db"): Program(autorestart="always", stop_time_s=(9.0, 9.0))},
        process_rules={"shop:db": rule},
        application_rules={"shop": ApplicationRule(1, failover=failover)},
    )
    if topology is MESH:
        return World(plan, workload, seed=seed)
    plan = replace(plan, topology=topology, directors=directors)
    return StarWorld(plan, workload, seed=seed)


def without_guards(world: World) -> World:
    """Give all hosts the supervisord of 3.0.0b3, so that only the master renews their permits."""
    for host in world.hosts.values():
        host.guards = None
    return world


def endings(world: World) -> list[tuple[str, Ending | None]]:
    """Run a simulation that must need no exemption; return the host and the end of each run."""
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert not outcome.exemptions
    return [(run.host, run.ending) for run in world.history.runs]
