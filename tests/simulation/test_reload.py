"""Operators apply rules while hosts, masters and networks fail: all hosts end with the same."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import count, islice
from random import Random
from typing import Final

import pytest

from supvisors.core.protocol.records import NO_STORED_RULES
from tests.support.sim.generator import TOPOLOGIES, random_world
from tests.support.sim.host import Agent, Host
from tests.support.sim.runs import run_world
from tests.support.sim.world import World

pytestmark = pytest.mark.slow

PAUSE_S: Final = 4.0
#: How soon after a command the master exits: before the commit, or when some hosts have the rules.
DEATH_S: Final = 0.4


class RuleEditors:
    """Operators who edit the rules file of one host, and reload it."""

    def __init__(self, world: World, seed: int) -> None:
        self._world = world
        self._rng = Random(f"rules of {seed}")
        self._edits = 0
        at_s = 0.0
        while (at_s := at_s + self._rng.expovariate(1 / PAUSE_S)) < world.plan.heal_s:
            world.scheduler.schedule(at_s, self._act)

    def _act(self) -> None:
        hosts = list(self._world.hosts.values())
        self._edits += 1
        edited = self._rng.choice([host for host in hosts if not host.setting.is_member])
        edited.rules_file = f"edit {self._edits}"
        self._world.operators.apply_rules(edited.address)
        for host in hosts:
            if not self._world.plan.gentle and _leads(host.agent) and self._rng.random() < 0.5:
                delay_s = self._rng.uniform(0.0, DEATH_S)
                self._world.scheduler.schedule(delay_s, partial(self._kill, host))

    def _kill(self, host: Host) -> None:
        host.kill_agent()
        self._world.scheduler.schedule(self._rng.uniform(0.5, 8.0), host.start_agent)


def _leads(agent: Agent | None) -> bool:
    return agent is not None and agent.last_heartbeat is not None and agent.last_heartbeat.leads


def storms(topology: str) -> Iterator[tuple[int, World]]:
    """Yield the storms in which no other operator changes the rules, with their seeds."""
    for seed in count():
        world = random_world(topology, seed)
        if world.plan.is_storm and not (world.workload.released or world.workload.edited_rules):
            yield seed, world


@pytest.mark.parametrize("storm_count", [1, pytest.param(5, marks=pytest.mark.long("soak"))])
@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_all_hosts_end_with_the_stored_rules(topology: str, storm_count: int) -> None:
    stored_count = 0
    for seed, world in islice(storms(topology), storm_count):
        RuleEditors(world, seed)
        outcome = run_world(world)
        assert not outcome.failures, f"seed {seed}: {outcome}"
        agents = [host.agent for host in world.hosts.values() if host.agent is not None]
        for master in filter(_leads, agents):
            stored = master.core.table.stored.get(NO_STORED_RULES.key)
            if stored is None:
                continue
            stored_count += 1
            digests = dict(master.view.rules)
            assert len(set(digests.values())) == 1, f"seed {seed}: {digests}"
            assert all(world.hosts[name].stored_rules == stored for name in digests), seed
    assert stored_count
