"""Supervisords that die alone, each with an agent that lives on: there is never a second copy."""

from __future__ import annotations

import pytest

from tests.sim.broken import Broken
from tests.sim.faults import orphans
from tests.sim.world import World

FAST = range(6)
SLOW = range(6, 20)


def failures(seeds: range) -> list[str]:
    found = []
    for seed in seeds:
        try:
            World(seed, plans=orphans).run()
        except Broken as broken:
            found.append(f"{seed}: {broken}")
    return found


def test_a_few_seeds() -> None:
    assert failures(FAST) == []


@pytest.mark.slow
def test_more_seeds() -> None:
    assert failures(SLOW) == []
