"""Random simulations in which operators pause and resume applications during all kinds of faults.

The shop is set up as the README recommends: it is colocated and self-fenced, so the checker excuses
no second copy of it. The office is spread over the hosts without self-fencing.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from random import Random
from typing import Final

from supvisors.core.protocol.outputs import CompleteRequest
from supvisors.domain.model import Topology
from supvisors.rules import parse_rules
from tests.support.checker.history import NEVER, Fault, FaultKind, Pause
from tests.support.sim.health import LIVENESS
from tests.support.sim.workload import Program, Workload
from tests.support.sim.world import World

_RULES: Final = b"""<root>
  <application name="shop">
    <failover>together</failover>
    <program name="web"><start_sequence>2</start_sequence></program>
  </application>
  <application name="office">
    <failover>spread</failover>
    <program name="clock"><instances>each</instances></program>
  </application>
</root>"""
_PROGRAMS: Final = ("shop:db", "shop:web", "office:desk", "office:mail", "office:clock")
#: An operator repeats a command that has not succeeded after this time.
RETRY_S: Final = 3.0


def plan_pauses(world: World, rng: Random) -> None:
    """Give each application of a simulation an operator who pauses and resumes it."""
    for application in world.workload.application_rules:
        _Operator(world, rng, application).plan_pause()


def pause_once(world: World, application: str, *, at_s: float, for_s: float) -> None:
    """Schedule one pause of an application. It must end after the faults, or another follows."""
    operator = _Operator(world, Random(0), application)
    world.scheduler.schedule(at_s, partial(operator.pause, for_s))


def has_pauses(world: World) -> bool:
    """Return whether a random simulation has the workload of this module."""
    return tuple(world.workload.process_rules) == _PROGRAMS


def paused_workload(rng: Random, topology: Topology) -> Workload:
    """Return the shop and the office."""
    parsed, _ = parse_rules(_RULES, "rules.xml", None)
    self_fence_s = 17 if topology is Topology.NATS else 10

    rules = {}
    programs = {}
    for namespec in _PROGRAMS:
        group, _, name = namespec.partition(":")
        rules[namespec] = replace(
            parsed.process(group, name),
            self_fence=self_fence_s if group == "shop" else 0,
            liveness=LIVENESS if name in ("web", "desk") else None,
        )
        programs[group, name] = Program(
            autostart=1.0,
            autorestart="always" if rng.random() < 0.6 else "never",
            stop_time_s=rng.choice([(0.01, 1.5), (2.0, 8.0)]),
        )

    return Workload(
        programs=programs,
        process_rules=rules,
        application_rules={name: parsed.application(name) for name in ("shop", "office")},
        crashes=rng.choice([0.0, 0.02]),
        manual_actions=rng.choice([0.0, 0.02, 0.1]),
        hangs=rng.choice([0.0, 0.02]),
        command_interval_s=rng.choice([0.0, 8.0, 20.0]),
    )


class _Operator:
    """Pauses and resumes one application in turn, and resumes it for good when the faults end."""

    def __init__(self, world: World, rng: Random, application: str) -> None:
        self._world = world
        self._rng = rng
        self._application = application
        self._scheduler = world.scheduler

    def plan_pause(self) -> None:
        self._scheduler.schedule(self._delay_s(), self.pause)

    def _delay_s(self) -> float:
        """Return the time until the next command. Half of them come just before a fault."""
        now_s = self._scheduler.now_s
        plan = self._world.plan
        coming_s = [each.at_s - now_s for each in plan.faults if each.at_s > now_s + 2.0]
        if coming_s and self._rng.random() < 0.5:
            return self._rng.choice(coming_s[:3]) - 2.0 * self._rng.random() ** 4
        return min(self._rng.uniform(3.0, 40.0), max(0.0, plan.heal_s - now_s) + 1.0)

    def pause(self, for_s: float | None = None) -> None:
        """Pause the application, by default for a random time."""
        if self._world.is_healed:
            return

        # Repairs wait for the end of a pause, as they wait for the end of a fault.
        period = Fault(FaultKind.PAUSED, (), self._scheduler.now_s)
        pause = Pause(self._application, self._any_host(), period)
        self._world.history.faults.append(period)
        self._world.history.pauses.append(pause)

        def confirm() -> None:
            pause.confirmed_s = self._scheduler.now_s

        self._call(pause.host, "pause", "", confirm)
        self._scheduler.schedule(for_s or self._delay_s(), lambda: self._resume(pause))

    def _resume(self, pause: Pause) -> None:
        if pause.period.end_s < NEVER:
            self.plan_pause()
            return

        def confirm() -> None:
            pause.period.end_s = min(pause.period.end_s, self._scheduler.now_s)

        pause.resuming_s = min(pause.resuming_s, self._scheduler.now_s)
        outages = (f for f in self._world.history.faults if f.kind is FaultKind.HOST_DOWN)
        off = [each.hosts[0] for each in outages if each.end_s == NEVER]
        self._call(self._any_host(), "resume", self._rng.choice(["", *off, *off]), confirm)
        self._scheduler.schedule(RETRY_S, lambda: self._resume(pause))

    def _any_host(self) -> str:
        return self._rng.choice(self._world.history.directors_at(self._scheduler.now_s))

    def _call(self, host: str, method: str, argument: str, on_success: Callable[[], None]) -> None:
        def on_response(response: CompleteRequest) -> None:
            if not response.fault:
                on_success()

        self._world.operators.request(host, method, (self._application, argument), on_response)
