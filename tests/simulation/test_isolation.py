"""Neither the disks of other hosts nor a busy worker keep a healthy service down."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Final

import pytest

from supvisors.domain.process_info import Timing
from supvisors.domain.rules import ProcessRule
from supvisors.rules import parse_rules
from tests.support.checker.history import Run
from tests.support.sim.faults import NAMES, Fault
from tests.support.sim.runs import run_world
from tests.support.sim.scenarios import Scenario
from tests.support.sim.workload import Program
from tests.support.sim.world import World

pytestmark = pytest.mark.slow

SERVER: Final = Program(autorestart="always")
BUSY_WORKER: Final = replace(SERVER, stop_time_s=(100.0, 100.0), timing=Timing(stopwaitsecs=180))
FAULT_S: Final = 40.0


def shop(failover: str, home: str, worker: str = "") -> dict[str, ProcessRule]:
    """Return the rules of a store, a web server that requires it, and a worker."""
    hosts = ",".join([home, *(name for name in NAMES[:3] if name != home)])
    programs = {"store": "", "web": "<requires>:store</requires>", "worker": worker}
    elements = "".join(
        f'<program name="{name}"><addresses>{hosts}</addresses>{options}</program>'
        for name, options in programs.items()
    )
    text = f'<root><application name="shop"><failover>{failover}</failover>{elements}'
    parsed, _ = parse_rules(f"{text}</application></root>".encode(), "rules.xml", None)
    return {f"shop:{name}": parsed.process("shop", name) for name in programs}


def runs_of(world: World, program: str) -> list[Run]:
    return [run for run in world.history.runs if run.program == program]


@pytest.mark.parametrize("home", ["alpha", "gamma"], ids=["on the master", "on another host"])
def test_autorestart_works_while_the_other_hosts_have_full_disks(home: str) -> None:
    rules = shop("together", home)
    world = Scenario(
        rules=rules,
        programs=dict.fromkeys(rules, SERVER),
        colocated=("shop",),
        # The first crash needs a commit, and so reveals the full disks.
        faults=(
            Fault(FAULT_S + 1, "crash", (home, "shop:worker")),
            Fault(FAULT_S + 15, "crash", (home, "shop:web")),
        ),
        lasts_s=FAULT_S + 60,
    ).world()

    def fill(is_full: bool) -> None:
        for name in set(NAMES[:3]) - {home}:
            world.hosts[name].disk.is_full = is_full

    world.scheduler.schedule(FAULT_S, partial(fill, True))
    world.scheduler.schedule(FAULT_S + 55, partial(fill, False))
    outcome = run_world(world)

    runs = runs_of(world, "shop:web")
    spawns_s = [at_s for run in runs for at_s in (run.start_s, *run.respawns_s) if at_s > FAULT_S]
    assert len(spawns_s) == 1
    assert spawns_s[0] < FAULT_S + 17
    assert {run.host for run in runs} == {home}
    assert not outcome.failures, outcome


def shut_down_with_a_busy_worker(failover: str, worker: str = "") -> World:
    rules = shop(failover, "gamma", worker)
    world = Scenario(
        rules=rules,
        programs=dict.fromkeys(rules, SERVER) | {"shop:worker": BUSY_WORKER},
        colocated=("shop",) if failover == "together" else (),
        faults=(Fault(FAULT_S, "shut down", ("gamma",), 150.0),),
    ).world()
    outcome = run_world(world)
    assert not outcome.failures, outcome
    return world


@pytest.mark.parametrize("failover", ["together", "spread"])
def test_only_its_own_replacement_waits_for_a_busy_worker_in_a_shutdown(failover: str) -> None:
    world = shut_down_with_a_busy_worker(failover)

    assert runs_of(world, "shop:web")[1].running_s < FAULT_S + 10
    old, new = runs_of(world, "shop:worker")[:2]
    assert old.end_s <= new.start_s < old.end_s + 10


def test_application_waits_for_a_required_program_in_a_shutdown() -> None:
    world = shut_down_with_a_busy_worker("together", "<required>true</required>")

    assert runs_of(world, "shop:store")[1].start_s >= runs_of(world, "shop:worker")[0].end_s
