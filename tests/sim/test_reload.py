"""Rules files are changed and read anew while hosts, masters and networks fail: all or none."""

from __future__ import annotations

from collections import defaultdict
from functools import partial
from random import Random
from typing import Final

import pytest

from supvisors.model import AddressState
from tests.sim.baseline import expected_failures
from tests.sim.host import BROKEN_FILE, Agent, Host
from tests.sim.runs import run_world
from tests.sim.world import World

PAUSE_S: Final = 4.0
#: How soon after an order the master ends: before it has decided, or when some have heard it.
DEATH_S: Final = 0.4


class Rulers:
    """Operators who change rules files, and have them read anew."""

    def __init__(self, world: World, seed: int) -> None:
        self._world, self._rng = world, Random(f"rules of {seed}")
        self._edits = 0
        at_s = 0.0
        while (at_s := at_s + self._rng.expovariate(1 / PAUSE_S)) < world.plan.heal_s:
            world.scheduler.schedule(at_s, self._act)

    def _act(self) -> None:
        hosts = list(self._world.hosts.values())
        self._edits += 1
        for host in hosts:
            host.rules_file = f"edit {self._edits}"
        if self._rng.random() < 0.3:
            self._rng.choice(hosts).rules_file = self._rng.choice([BROKEN_FILE, "another"])
        agents = [host.agent for host in hosts if host.agent is not None]
        if agents:
            self._world.operators.reload_rules(self._rng.choice(agents).host.address)
        for host in hosts:
            if not self._world.plan.gentle and _leads(host.agent) and self._rng.random() < 0.5:
                delay_s = self._rng.uniform(0.0, DEATH_S)
                self._world.scheduler.schedule(delay_s, partial(self._kill, host))

    def _kill(self, host: Host) -> None:
        host.kill_agent()
        self._world.scheduler.schedule(self._rng.uniform(0.5, 8.0), host.start_agent)


def _leads(agent: Agent | None) -> bool:
    return agent is not None and agent.said is not None and agent.said.leads


def ahead(world: World) -> list[str]:
    """Return the reloads that came in force though not all had read the same rules."""
    read: dict[str, set[str]] = defaultdict(set)
    for host in world.hosts.values():
        for number, text in host.rules_read:
            read[number].add(text)
    taken = {number for host in world.hosts.values() for number in host.rules_taken}
    return [n for n in sorted(taken) if len(read[n]) != 1 or BROKEN_FILE in read[n]]


def behind(world: World) -> list[str]:
    """Return who has read rules and not taken them, and hears somebody who has."""
    agents = [host.agent for host in world.hosts.values() if host.agent is not None]
    found = []
    for agent in agents:
        number, _ = agent.held
        if not number or number in agent.host.rules_taken:
            continue
        for other in agents:
            sees = world.watch.state_of(agent, other.host.address)
            is_taken = other.said is not None and other.said.digests.reload == number
            if other is not agent and is_taken and sees is AddressState.RUNNING:
                found.append(f"{agent.host.address} lacks {number} of {other.host.address}")
    return found


@pytest.mark.parametrize(
    "seeds",
    [
        pytest.param(range(1, 9, 2), id="few"),
        pytest.param(range(9, 33, 2), id="many", marks=pytest.mark.long("soak")),
    ],
)
def test_all_hosts_or_none_apply_a_reload(seeds: range) -> None:
    applied, read = set(), set()
    for seed in seeds:
        world = World(seed)
        Rulers(world, seed)
        outcome = run_world(world)
        assert set(outcome.failures) == expected_failures("reload").get(str(seed), set()), (
            f"seed {seed}: {outcome}"
        )
        assert [*ahead(world), *behind(world)] == [], f"seed {seed}"
        for host in world.hosts.values():
            applied |= {(seed, number) for number in host.rules_taken}
            read |= {(seed, number) for number, _ in host.rules_read}
    assert len(applied) > 5
    assert len(read - applied) > 5
