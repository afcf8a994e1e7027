"""Loaders run once and to their end, over any loss of masters and hosts, and what follows waits."""

from __future__ import annotations

import pytest

from supvisors.core import Core
from tests.sim import bent
from tests.sim.broken import Broken
from tests.sim.loaders import SITE, losses, misdeeds
from tests.sim.world import World

FAST = range(6)
SLOW = range(6, 30)


def failures(seeds: range, make_core: type[Core] = Core) -> list[str]:
    found = []
    for seed in seeds:
        world = World(seed, make_core=make_core, plans=losses, site=SITE)
        try:
            world.run()
        except Broken as broken:
            found.append(f"{seed}: {broken}")
        found += [f"{seed}: {each}" for each in misdeeds(world.hosts, world.plan)]
        found += [f"{seed}: {name} does not run" for name in _down(world)]
    return found


def _down(world: World) -> list[str]:
    (host, *_) = world.hosts.values()
    assert host.agent is not None, "all is healed"
    shown = {f"{p.application_name}:{p.process_name}": p for p in host.agent.view.processes}
    return [name for name in ("shop:db", "depot:serve") if not shown[name].addresses]


def test_a_few_seeds() -> None:
    assert failures(FAST) == []


@pytest.mark.slow
def test_more_seeds() -> None:
    assert failures(SLOW) == []


def test_a_core_that_goes_on_with_no_plan_breaks_that() -> None:
    found = failures(range(1), bent.Amnesiac)
    assert any("before ['shop:load'] has ended" in each for each in found)
