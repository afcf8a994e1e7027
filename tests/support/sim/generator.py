"""The generator of random scenarios: turns the name of a world and a seed into a simulation.

There are two kinds of seed. An even seed is a storm (`faults.py`), in which only the properties
that must always hold are checked. An odd seed has one incident at a time (`incidents.py`), and all
properties are checked.

A seed has no lasting meaning, because any change here may give it another scenario. A test that
needs a certain scenario scripts it, or searches for it with `find_world()`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import replace
from enum import Enum, auto
from random import Random
from typing import Final

from supvisors.core import Core
from supvisors.domain.model import Topology
from tests.support.sim import faults
from tests.support.sim.addresses import with_addresses
from tests.support.sim.deployments import with_releases, with_short_outages
from tests.support.sim.director_changes import with_role_changes
from tests.support.sim.failover import with_failover
from tests.support.sim.fast_ticks import with_fast_ticks
from tests.support.sim.faults import FinalEvent, Plan
from tests.support.sim.floods import with_flood
from tests.support.sim.formulas import with_formulas
from tests.support.sim.groups import with_group
from tests.support.sim.health import with_health
from tests.support.sim.incidents import broken_programs, incidents
from tests.support.sim.move_after import with_move_after
from tests.support.sim.pauses import paused_workload, plan_pauses
from tests.support.sim.placements import with_apart, with_placements
from tests.support.sim.recovery import with_breakdowns, with_recovery, with_working_programs
from tests.support.sim.star_world import StarWorld
from tests.support.sim.trace import Trace
from tests.support.sim.workload import PLAIN, Workload, random_workload
from tests.support.sim.world import World

TOPOLOGIES: Final = {"mesh": Topology.MESH, "star": Topology.STAR, "nats": Topology.NATS}
#: A mesh without rules, which only tests membership and events. All its seeds are storms.
UNMANAGED: Final = "unmanaged"
WORLDS: Final = (*TOPOLOGIES, UNMANAGED)

#: The seeds that `make test-all` runs in each topology.
TEST_SEEDS: Final = range(12)

_STORMS: Final = {
    Topology.MESH: faults.in_mesh,
    Topology.STAR: faults.in_star,
    Topology.NATS: faults.in_nats_mode,
}
#: The share of the storms in which programs crash, and commands come, at a high rate.
_BUSY_SHARE: Final = 0.6
#: The share of the other seeds in which programs and releases may be broken.
_BROKEN_SHARE: Final = 0.35
_CLONE_SHARE: Final = 0.4
#: This share of the larger meshes has a core of three voters.
_CORE_SHARE: Final = 0.5
_CORE_SIZE: Final = 3
_SEARCHED_SEEDS: Final = range(1000)


class Theme(Enum):
    """What the operators of a seed do, besides issuing the usual commands."""

    PLAIN = auto()
    DEPLOYMENTS = auto()
    PAUSES = auto()


_THEME_WEIGHTS: Final = {Theme.PLAIN: 6, Theme.DEPLOYMENTS: 3, Theme.PAUSES: 1}


def random_world(
    name: str,
    seed: int,
    *,
    make_core: type[Core] = Core,
    trace: Trace | None = None,
    only: Collection[int] | None = None,
) -> World:
    """Return the simulation of a seed in one of `WORLDS`. The other arguments go to `World`."""
    rng = Random(f"{name} {seed}")
    if name == UNMANAGED:
        theme = Theme.PLAIN
        plan = _with_options(replace(faults.storm(rng), is_storm=True), rng)
        plan = with_fast_ticks(plan, rng)
        workload = PLAIN
    else:
        theme, plan, workload = _scenario(rng, TOPOLOGIES[name], is_storm=seed % 2 == 0)

    kind = StarWorld if plan.directors else World
    world = kind(
        plan, workload, seed=seed, make_core=make_core, trace=trace, only=only, has_machines=True
    )
    if theme is Theme.DEPLOYMENTS:
        world.deployer.schedule(rng, plan, workload)
    if theme is Theme.PAUSES:
        plan_pauses(world, rng)
    return world


def find_world(name: str, is_suitable: Callable[[World], object]) -> World:
    """Return the simulation of the first seed that meets a condition before it has run."""
    worlds = (random_world(name, seed) for seed in _SEARCHED_SEEDS)
    world = next(filter(is_suitable, worlds), None)
    assert world is not None, f"no seed of the world {name} generates such a scenario"
    return world


def is_short(world: World) -> bool:
    """Return whether a simulation has no fast ticks, and nothing that takes minutes."""
    plan = world.plan
    is_slow = any(program.stop_time_s[0] >= 60 for program in world.workload.programs.values())
    has_long_end = plan.final_event in ("sick host", "outage")
    return not (is_slow or has_long_end or plan.limits.tick_period_s < 1)


def _scenario(rng: Random, topology: Topology, *, is_storm: bool) -> tuple[Theme, Plan, Workload]:
    (theme,) = rng.choices(list(_THEME_WEIGHTS), list(_THEME_WEIGHTS.values()))
    if is_storm:
        plan = replace(_STORMS[topology](rng), is_storm=True)
        plan = with_role_changes(with_flood(plan, rng), rng)
    elif theme is not Theme.PAUSES and rng.random() < _BROKEN_SHARE:
        plan = broken_programs(rng, topology)
    else:
        plan = incidents(rng, topology, begins_with_fault=theme is not Theme.PLAIN)

    # Self-fencing needs a majority, which two hosts do not require of a master.
    if theme is Theme.PAUSES and len(plan.lists) == 2:
        theme = Theme.PLAIN

    workload = workload_for(plan, rng, theme)
    if is_storm:
        plan = with_breakdowns(plan, workload, rng)
    plan = _with_ending(_with_options(plan, rng), rng)
    if theme is Theme.DEPLOYMENTS:
        return theme, with_short_outages(plan), workload
    return theme, with_fast_ticks(plan, rng), workload


def workload_for(plan: Plan, rng: Random, theme: Theme = Theme.PLAIN) -> Workload:
    """Return random programs and rules for the hosts of a plan."""
    if theme is Theme.PAUSES:
        workload = paused_workload(rng, plan.topology)
    else:
        workload = _applications(plan, rng)
    if theme is Theme.DEPLOYMENTS:
        workload = with_releases(workload, rng)
    workload = with_move_after(workload, rng)

    if plan.may_be_silent:  # there is no master without enough agents
        workload = replace(workload, quorum=None)
    if plan.is_storm:
        return workload

    # Between the incidents, nothing happens by chance.
    if not plan.has_broken_programs:
        workload = with_working_programs(workload)
    return replace(workload, crashes=0.0, manual_actions=0.0, hangs=0.0, command_interval_s=0.0)


def _applications(plan: Plan, rng: Random) -> Workload:
    hosts = tuple(plan.lists)
    workload = random_workload(rng, hosts, is_busy=plan.is_storm and rng.random() < _BUSY_SHARE)
    workload = with_formulas(with_addresses(workload, plan, rng), rng)
    workload = with_failover(with_placements(workload, plan, rng), rng)
    workload = with_apart(with_recovery(with_health(workload, rng), rng), rng)
    return with_group(workload, hosts, rng)


def _with_options(plan: Plan, rng: Random) -> Plan:
    """Return a plan that may have a core of voters, and a clone."""
    hosts = tuple(plan.lists)
    if not plan.directors and len(hosts) > _CORE_SIZE and rng.random() < _CORE_SHARE:
        plan = replace(plan, core=tuple(rng.sample(hosts, _CORE_SIZE)))
    if len(hosts) > 1 and rng.random() < _CLONE_SHARE:
        plan = replace(plan, cloned=rng.choice(hosts))
    return plan


def _with_ending(plan: Plan, rng: Random) -> Plan:
    """Return a plan with a last event, which shows that the settled cluster still works."""
    if plan.has_broken_programs:
        return replace(plan, final_event="command")

    events: list[FinalEvent] = ["command", "crash", "sick host", "outage"]
    if len(plan.lists) > 1 and not plan.gentle and not plan.absent:
        events += ["host loss", "host loss", "shutdown", "shutdown"]
    return replace(
        plan,
        final_event=rng.choice(events),
        is_absence_orderly=rng.random() < 0.5,
        has_late_return=not plan.fences and rng.random() < 0.3,
    )
