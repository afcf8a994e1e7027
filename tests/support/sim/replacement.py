"""One scenario, in which the master or all agents can be replaced after any step.

A *step* is an action of the simulation that changes what outlives an agent: a disk, the stream, a
supervisord, or an operator's requests and results. Between two steps, only the memory of the
agents and the messages in flight change.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final, Literal

from supvisors.core import Core, PeerLimits
from supvisors.domain.model import Topology
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from tests.support.checker.history import Action
from tests.support.sim.faults import NAMES, Fault, Plan
from tests.support.sim.runs import Outcome, run_world
from tests.support.sim.star_world import StarWorld
from tests.support.sim.workload import Program, Workload

Replaced = Literal["master", "all"]

#: The master stays away for so long that another director takes over. All agents return at once.
DOWNTIME_S: Final = {"master": 20.0, "all": 0.5}
_SERVICE: Final = ProcessRule(
    start_sequence=2,
    addresses=("gamma", "beta"),
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
)
_SITE: Final = Workload(
    programs={
        ("shop", "migrate"): Program(exits=True, runtime_s=(1.0, 1.0)),
        ("shop", "db"): Program(),
        ("shop", "web"): Program(),
        ("pay", "salaries"): Program(exits=True, runtime_s=(1.0, 1.0)),
    },
    process_rules={
        "shop:migrate": ProcessRule(start_sequence=1, required=True, wait_exit=True),
        "shop:db": _SERVICE,
        "shop:web": replace(_SERVICE, start_sequence=3, addresses=("gamma", "beta", "delta")),
        "pay:salaries": ProcessRule(start_sequence=1, addresses=("beta",)),
    },
    application_rules={"shop": ApplicationRule(1), "pay": ApplicationRule(0)},
)


class ReplacementWorld(StarWorld):
    """Starts, restarts, a rolling restart, a drain, a crash and the loss of a host, in this order.

    After the replacement, the scenario pauses until the cluster has settled and been checked, so
    that no later command can hide an unfinished one.

    Args:
        step: after which the agents are replaced, from 1; None for no replacement.

    Attributes:
        steps: how many there have been, up to the replacement.
        step_times_s: when each of them happened.
    """

    def __init__(
        self,
        topology: Topology,
        replaced: Replaced = "all",
        step: int | None = None,
        make_core: type[Core] = Core,
    ) -> None:
        directors = () if topology is Topology.MESH else NAMES[:3]
        names = NAMES[:4] if directors else NAMES[:3]
        starts_s = dict.fromkeys(names, 0.5) | {"alpha": 0.0}
        plan = Plan(False, dict.fromkeys(names, names), starts_s, PeerLimits(), (), 0.0)
        plan = replace(plan, topology=topology, directors=directors)
        super().__init__(plan, _SITE, make_core=make_core)
        self._replaced = replaced
        self._step = step
        self.steps = 0
        self.step_times_s: list[float] = []

    def _play(self) -> None:
        issue = self.operators.issue
        # A command that does not wait is acknowledged at once, so the checker demands its effect.
        script: list[tuple[Callable[[], None], float]] = [
            (lambda: None, 12.0),
            (lambda: issue("gamma", Action.START, "pay:salaries"), 3.0),
            (lambda: issue("beta", Action.RESTART_APPLICATION, "shop", waits=False), 8.0),
            (lambda: issue("alpha", Action.RESTART, "shop:web"), 3.0),
            (lambda: issue("beta", Action.ROLLING_RESTART, "shop:*"), 7.0),
            (lambda: issue("alpha", Action.DRAIN, "gamma", waits=False), 8.0),
            (lambda: issue("alpha", Action.UNDRAIN, "gamma"), 1.0),
            (lambda: self.inject(Fault(self.scheduler.now_s, "crash", ("beta", "shop:db"))), 3.0),
            (lambda: self.abandon("beta"), 20.0),
        ]
        for act, duration_s in script:
            before = self._surviving_state()
            self.scheduler.schedule(0.0, act)
            until_s = self.scheduler.now_s + duration_s
            while self.scheduler.step(until_s):
                if self.steps != self._step and (after := self._surviving_state()) != before:
                    before = after
                    self.steps += 1
                    self.step_times_s.append(self.scheduler.now_s)
                    if self.steps == self._step:
                        self._replace_agents()

    def _probe(self) -> None:
        """Write no test records, which would only add steps."""

    def _surviving_state(self) -> list[object]:
        return [
            self.nats.table.table,
            *(command.result for command in self.history.commands),
            *((h.disk.cached, h.desired, len(h.truth)) for h in self.hosts.values()),
        ]

    def _replace_agents(self) -> None:
        agents = {name: host.agent for name, host in self.hosts.items() if host.agent is not None}
        names = list(agents)
        if self._replaced == "master":
            # Before the first election, the host that is about to win it is replaced.
            names = [name for name in names if agents[name].core.statuses().master == name]
            names = names or ["alpha"]
        for name in names:
            downtime_s = DOWNTIME_S[self._replaced]
            self.inject(Fault(self.scheduler.now_s, "kill agent", (name,), downtime_s))
        self.scheduler.run(self.scheduler.now_s + DOWNTIME_S[self._replaced])
        self.settle()


def run_replacement(topology: Topology, replaced: Replaced, step: int) -> Outcome:
    """Run the scenario with a replacement after one step."""
    world = ReplacementWorld(topology, replaced, step)
    outcome = run_world(world)
    assert outcome.failures or world.steps == step, f"the scenario has only {world.steps} steps"
    return outcome
