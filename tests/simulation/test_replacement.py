"""At any step, agents can be replaced by new ones that have only their disks."""

from __future__ import annotations

from bisect import bisect_right
from concurrent.futures import ProcessPoolExecutor
from functools import cache, partial
from typing import Final, get_args

import pytest

from supvisors.domain.model import Topology
from tests.support.checker.history import Ending, Result
from tests.support.sim import mutants
from tests.support.sim.replacement import Replaced, ReplacementWorld, run_replacement
from tests.support.sim.runs import run_world

pytestmark = pytest.mark.slow

#: `make test-all` replaces agents after this many steps, for each topology and kind of replacement.
SAMPLE_SIZE: Final = 3
#: One for each store. A star uses that of the mesh, and has members as NATS mode does.
TOPOLOGIES: Final = (Topology.MESH, Topology.NATS)
CASES: Final = [(topology, replaced) for topology in TOPOLOGIES for replaced in get_args(Replaced)]


@cache
def undisturbed(topology: Topology) -> ReplacementWorld:
    world = ReplacementWorld(topology)
    outcome = run_world(world)
    assert not outcome.failures, outcome
    return world


@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_agent_replacement_scenario_covers_restarts_a_drain_a_crash_and_a_host_loss(
    topology: Topology,
) -> None:
    history = undisturbed(topology).history
    assert [command.result for command in history.commands] == [Result.SUCCEEDED] * 6
    assert [loss.host for loss in history.losses] == ["beta"]
    assert [(run.host, run.ending) for run in history.runs if run.program == "shop:db"] == [
        ("gamma", Ending.STOPPED_BY_AGENT),  # restart
        ("gamma", Ending.STOPPED_BY_AGENT),  # rolling restart
        ("gamma", Ending.STOPPED_BY_AGENT),  # drain
        ("beta", Ending.CRASHED),
        ("beta", Ending.POWER_LOST),
        ("gamma", None),
    ]


@pytest.mark.parametrize(("topology", "replaced"), CASES)
def test_scenario_survives_agent_replacement_after_sampled_steps(
    topology: Topology, replaced: Replaced
) -> None:
    stride = undisturbed(topology).steps // SAMPLE_SIZE
    # Each case begins elsewhere, so that together they cover the whole scenario evenly.
    first = stride * (1 + CASES.index((topology, replaced))) // len(CASES)
    for step in range(first, SAMPLE_SIZE * stride + 1, stride):
        outcome = run_replacement(topology, replaced, step)
        assert not outcome.failures, f"after step {step}: {outcome}"


@pytest.mark.long("soak")
@pytest.mark.timeout(3600)
@pytest.mark.parametrize(("topology", "replaced"), CASES)
def test_scenario_survives_agent_replacement_after_every_step(
    topology: Topology, replaced: Replaced
) -> None:
    steps = range(1, undisturbed(topology).steps + 1)
    with ProcessPoolExecutor() as pool:
        outcomes = pool.map(partial(run_replacement, topology, replaced), steps)
        failed = {s: str(each) for s, each in zip(steps, outcomes, strict=True) if each.failures}
    assert failed == {}


def test_replaced_agents_finish_an_acknowledged_restart_only_with_their_saved_state() -> None:
    world = undisturbed(Topology.MESH)
    step = bisect_right(world.step_times_s, world.history.commands[1].answered_s + 0.5)
    outcome = run_world(ReplacementWorld(Topology.MESH, "all", step, mutants.IgnoresItsDisk))
    assert "commands" in outcome.properties, outcome
    assert not run_replacement(Topology.MESH, "all", step).failures


def test_new_master_keeps_the_last_states_of_a_host_that_was_lost_before_it_started() -> None:
    world = undisturbed(Topology.MESH)
    step = bisect_right(world.step_times_s, world.history.losses[0].at_s)
    outcome = run_replacement(Topology.MESH, "master", step)
    assert not outcome.failures, outcome
