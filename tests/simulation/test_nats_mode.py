"""Directors and members under faults of hosts, NATS servers and the lease bucket.

Deliberately broken cores show that the invariants detect defects.
`make sim SEEDS=1000 ARGS="--world nats"` runs many seeds.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from supvisors.core import Core, PeerLimits
from supvisors.core.protocol.inputs import Input, NatsLink, SnapshotReceived, Wake
from supvisors.core.protocol.outputs import Output
from supvisors.domain.model import AddressState, Topology
from supvisors.domain.rules import ApplicationRule, ProcessRule
from tests.support.checker.history import Action
from tests.support.sim.faults import NAMES, Fault, Plan
from tests.support.sim.invariant import InvariantError
from tests.support.sim.star_world import StarWorld
from tests.support.sim.workload import Program, Workload

pytestmark = pytest.mark.slow

HOSTS: tuple[str, ...] = NAMES[:4]
DIRECTORS = NAMES[:3]
QUIET = Workload(programs={("shop", "web"): Program(autostart=1.0)}, quorum=1)


def scripted(
    *faults: Fault,
    topology: Topology = Topology.NATS,
    make_core: type[Core] = Core,
    workload: Workload = QUIET,
) -> StarWorld:
    """Return a quiet cluster with these faults; delta is the member."""
    lists = dict.fromkeys(HOSTS, HOSTS)
    starts_s = dict.fromkeys(HOSTS, 1.0) | {"alpha": 0.0}
    heal_s = max(fault.at_s + fault.for_s for fault in faults) + 4.0
    plan = Plan(False, lists, starts_s, PeerLimits(), faults, heal_s)
    plan = replace(plan, topology=topology, directors=DIRECTORS)
    return StarWorld(plan, workload, make_core=make_core)


@pytest.mark.parametrize("topology", Topology)
def test_member_that_outlives_all_directors_follows_no_lower_epoch(
    topology: Topology,
) -> None:
    restarts = [
        Fault(8.0 + 3 * n, "restart agent", (name,), 1.0) for n, name in enumerate(DIRECTORS)
    ]
    ends = [Fault(22.0, "kill agent", (name,), 1.0) for name in DIRECTORS]
    world = scripted(*restarts, *ends, Fault(22.5, "new bucket"), topology=topology)
    followed: list[int] = []

    def poll() -> None:
        agent = world.hosts["delta"].agent
        assert agent is not None
        followed.append(agent.view.epoch)

    world.scheduler.schedule(21.9, poll)
    world.run()
    poll()
    assert 1 < followed[0] < followed[1]


@pytest.mark.parametrize("topology", [Topology.STAR, Topology.NATS])
def test_a_flooding_member_becomes_silent_but_is_not_lost_and_the_master_stays(
    topology: Topology,
) -> None:
    world = scripted(Fault(15.0, "flood", ("delta",), 30.0), topology=topology)
    seen: list[tuple[object, bool]] = []

    def poll() -> None:
        agent = world.hosts["alpha"].agent
        assert agent is not None
        states = {each.address_name: each.state for each in agent.view.addresses}
        seen.append(((agent.view.master, agent.view.epoch), states["delta"] is AddressState.SILENT))

    for at_s in range(14, 46):
        world.scheduler.schedule(at_s, poll)
    world.run()
    assert len({master for master, _ in seen}) == 1
    assert any(is_silent for _, is_silent in seen)
    assert world.history.losses == []


# --- each rule is seen broken ----------------------------------------------------------------


class IgnoresNatsState(Core):
    """Marks hosts as failed regardless of the state of its NATS connection."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        is_down = isinstance(input_, NatsLink) and not input_.is_up
        return super().handle(now, Wake() if is_down else input_)


class SkipsRenewal(Core):
    """Declares a host lost without renewing the lease."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._coordinator.detector._lease = None


class KeepsExpiredLease(Core):
    """Does not step down when its lease expires."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        if self._lease is not None and self._lease.held is not None:
            self._lease.renewed_s = now
        return super().handle(now, input_)


class IgnoresDesiredState(Core):
    """Ignores the desired state when it is a member."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        if self._member is not None and isinstance(input_, SnapshotReceived):
            input_ = replace(input_, peer_list=replace(input_.peer_list, desired=()))
        return super().handle(now, input_)


@pytest.mark.parametrize(
    ("bent", "fault", "rule"),
    [
        (
            IgnoresNatsState,
            Fault(10.0, "all servers down", (), 8.0),
            "no host is marked failed during or just after a NATS outage",
        ),
        (SkipsRenewal, Fault(10.0, "lose power", ("delta",), 12.0), "a loss needs a renewal"),
    ],
)
def test_a_broken_core_is_detected(bent: type[Core], fault: Fault, rule: str) -> None:
    scripted(fault).run()
    with pytest.raises(InvariantError, match=rule):
        scripted(fault, make_core=bent).run()


def test_a_master_that_keeps_an_expired_lease_is_caught() -> None:
    def run(make_core: type[Core]) -> None:
        world = scripted(Fault(30.0, "restart agent", ("delta",), 1.0), make_core=make_core)

        def cut_off_master() -> None:
            agent = world.hosts["delta"].agent
            assert agent is not None
            assert agent.view.master is not None  # whichever director was ready first
            world.inject(Fault(10.0, "cut off", (agent.view.master,), 20.0))

        world.scheduler.schedule(10.0, cut_off_master)
        world.run()

    run(Core)
    with pytest.raises(InvariantError, match="one director holds the lease"):
        run(KeepsExpiredLease)


def test_a_member_that_ignores_the_desired_state_is_detected() -> None:
    def run(make_core: type[Core]) -> None:
        workload = Workload(
            programs={("shop", "web"): Program()},
            process_rules={"shop:web": ProcessRule(start_sequence=1)},
            application_rules={"shop": ApplicationRule(1)},
        )
        world = scripted(
            Fault(10.0, "kill agent", ("delta",), 8.0), make_core=make_core, workload=workload
        )
        world.scheduler.schedule(
            12.0, lambda: world.operators.issue("alpha", Action.STOP, "shop:web")
        )
        world.run()

    run(Core)
    with pytest.raises(InvariantError, match=r"delta keeps shop:web as .*, not .*'stopped'"):
        run(IgnoresDesiredState)
