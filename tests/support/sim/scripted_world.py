"""The base class of simulated clusters that a test drives step by step."""

from __future__ import annotations

from collections.abc import Callable

from tests.support.sim.host import Agent
from tests.support.sim.world import World


class ScriptedWorld(World):
    """A simulated cluster whose faults and commands come from a test instead of a seed."""

    #: The default timeout of `wait()`, in simulated time.
    timeout_s = 30.0

    def agent(self, name: str) -> Agent:
        agent = self.hosts[name].agent
        assert agent is not None
        return agent

    def start(self, *names: str) -> None:
        for name in names:
            self.hosts[name].start_supervisord()

    def cut_power(self, *names: str) -> None:
        for name in names:
            self.hosts[name].lose_power()

    def pass_time(self, duration_s: float) -> None:
        self.scheduler.run(self.scheduler.now_s + duration_s)

    def wait(self, condition: Callable[[], object], timeout_s: float | None = None) -> None:
        deadline_s = self.scheduler.now_s + (timeout_s or self.timeout_s)
        while not condition():
            assert self.scheduler.step(deadline_s), "timed out"
