"""Who leads and who is lost, where hosts are heard at slightly different moments: agents that are
away under living supervisords move nothing, and who was unplugged takes over nothing.
"""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.sim.broken import Broken
from tests.sim.faults import maintenance, unplugged
from tests.sim.trace import Trace
from tests.sim.world import World

FAST = range(6)
SLOW = range(6, 40)


def moved_in_maintenance(seeds: range) -> list[str]:
    found = []
    for seed in seeds:
        try:
            World(seed, plans=maintenance).run()
        except Broken as broken:
            found.append(f"{seed}: {broken}")
    return found


def test_agents_that_are_away_move_nothing() -> None:
    assert moved_in_maintenance(FAST) == []


@pytest.mark.slow
def test_more_agents_that_are_away_move_nothing() -> None:
    assert moved_in_maintenance(SLOW) == []


def taken_over(seeds: range) -> list[str]:
    """Return what was ordered for the loss of who was not lost, and masters that changed."""
    found = []
    for seed in seeds:
        trace = Trace()
        world = World(2 * seed, trace, plans=unplugged)
        for host in world.hosts.values():
            host.setting.site = replace(world.site, quorum=None, operators_s=0.0)
        world.site = replace(world.site, quorum=None, operators_s=0.0)
        cut_off = world.plan.faults[0].who[0]
        try:
            world.run()
        except Broken as broken:
            found.append(f"{seed}: {broken}")
        lines = [line for line in trace.lines if "was lost with" in line and " done (" in line]
        found += [f"{seed}: {line}" for line in lines if f"lost with {cut_off}" not in line]
        if len(world.watch.masters) != 1:
            found.append(f"{seed}: masters {world.watch.masters}")
    return found


def test_who_was_unplugged_takes_over_nothing() -> None:
    assert taken_over(range(4)) == []


@pytest.mark.slow
def test_thirty_who_were_unplugged_take_over_nothing() -> None:
    assert taken_over(range(4, 34)) == []
