"""On a faulty channel, every published event is either delivered or reported as lost."""

from __future__ import annotations

from random import Random
from typing import Any, Final

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.support.wire.hostile import Noise, Source, World

pytestmark = pytest.mark.slow

CHANGE: Final = st.tuples(st.just("change"), st.integers(0, 3), st.integers(0, 2))
USUAL: Final = st.one_of(
    CHANGE,
    CHANGE,
    CHANGE,
    st.tuples(st.just("remove"), st.integers(0, 3)),
    st.tuples(st.just("heartbeat")),
    st.tuples(st.just("deliver"), st.integers(1, 30)),
    st.tuples(st.just("wait"), st.sampled_from([0.1, 1.0, 5.0])),
    st.tuples(st.just("noise"), st.sampled_from([0.0, 0.3]), st.sampled_from([0.0, 0.3])),
)
RESTART: Final = st.tuples(st.just("restart"), st.integers(0, 5))
KILL: Final = st.tuples(st.just("kill_client"))
OVERRUN: Final = st.tuples(st.just("overrun"), st.integers(0, 3), st.integers(0, 5))
SWAPS: Final = st.sampled_from([0.0, 0.3])


def run(seed: int, steps: list[tuple[Any, ...]], *, has_journal: bool, swap: float = 0.0) -> World:
    """Connect, run the steps, let the client catch up, and check the common invariants."""
    world = World(Random(seed), has_journal=has_journal)
    world.deliver(100)
    for action, *arguments in steps:
        if action == "noise":
            drop, double = arguments
            world.noise = Noise(drop, double, swap)
        else:
            getattr(world, action)(*arguments)
    world.settle()
    assert world.machine.cluster.processes == world.processes
    assert world.machine.cluster.applications == world.applications
    assert world.delivered.processes == world.processes
    assert world.delivered.applications == world.applications
    assert len(set(world.delivered.events)) == len(world.delivered.events)
    assert world.delivered.events == sorted(world.delivered.events)
    known = [number for _, _, number in accounted(world)]
    assert known == list(range(known[0], known[0] + len(known)) if known else [])
    return world


def accounted(world: World) -> list[Source]:
    """Return the events that were delivered or reported as missed."""
    return sorted(world.delivered.events + world.delivered.missed)


def expected(world: World) -> list[Source]:
    assert world.delivered.joined_at is not None
    return world.published[world.delivered.joined_at :]


@settings(max_examples=150)
@given(st.integers(0, 99), SWAPS, st.lists(st.one_of(USUAL, RESTART, KILL), max_size=60))
def test_with_a_journal_every_event_is_delivered(
    seed: int, swap: float, steps: list[tuple[Any, ...]]
) -> None:
    world = run(seed, steps, has_journal=True, swap=swap)
    held = world.delivered.events
    wanted = expected(world)
    # The position may begin a little before the client joined.
    assert held[len(held) - len(wanted) :] == wanted
    assert not [gap for gap in world.delivered.gaps if gap.header == "event"]
    assert not world.delivered.missed


@settings(max_examples=150)
@given(st.integers(0, 99), SWAPS, st.booleans(), st.lists(USUAL, max_size=60))
def test_without_a_journal_lost_events_are_reported_by_number(
    seed: int, swap: float, knows_host: bool, steps: list[tuple[Any, ...]]
) -> None:
    begin = [("change", 0, 0), ("deliver", 100)] if knows_host else []
    world = run(seed, begin + steps, has_journal=False, swap=swap)
    reported = [
        world.numbered["s1", number]
        for gap in world.delivered.gaps
        if gap.header == "event"
        for number in range(gap.first, gap.last + 1)
    ]
    assert sorted(world.delivered.events + reported) == expected(world)
    # wire/README.md: only a gap reports the first events of a host that the client does not know.
    if knows_host:
        assert accounted(world) == expected(world)


@settings(max_examples=100)
@given(st.integers(0, 99), st.lists(st.one_of(USUAL, RESTART), max_size=60))
def test_without_a_journal_events_lost_in_a_restart_cause_a_gap(
    seed: int, steps: list[tuple[Any, ...]]
) -> None:
    world = run(seed, steps, has_journal=False)
    missing = set(expected(world)) - set(world.delivered.events)
    gaps = [gap for gap in world.delivered.gaps if gap.header == "event"]
    assert gaps or not missing


@settings(max_examples=200)
@given(
    st.integers(0, 99),
    SWAPS,
    st.lists(st.one_of(USUAL, RESTART, KILL, OVERRUN, OVERRUN), min_size=15, max_size=60),
)
def test_events_pruned_from_the_journal_are_reported_by_journal_number(
    seed: int, swap: float, steps: list[tuple[Any, ...]]
) -> None:
    # Once an event from a host has arrived, every later number is accounted for.
    begin = [("change", 0, 0), ("deliver", 100)]
    world = run(seed, begin + steps, has_journal=True, swap=swap)
    reported = {
        world.published[number - 1]
        for gap in world.delivered.gaps
        if gap.header == "event"
        for number in range(gap.first, gap.last + 1)
    }
    assert set(expected(world)) <= set(world.delivered.events) | reported
    assert not reported & set(world.delivered.events)
    assert set(expected(world)) <= set(accounted(world))
