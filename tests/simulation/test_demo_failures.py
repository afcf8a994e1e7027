"""The problems and the history that the demo's hosts show after crashes and the loss of a host."""

from __future__ import annotations

from typing import Final

import pytest

from supvisors.cli.demo.shop import RULES
from supvisors.core import PeerLimits
from supvisors.core.protocol.inputs import Input
from supvisors.core.protocol.outputs import LogEntry, Output
from supvisors.domain.model import ProcessState
from supvisors.journal.system_history import SystemHistory
from tests.support.rules.harness import book
from tests.support.sim.faults import Plan
from tests.support.sim.host import Agent
from tests.support.sim.scripted_world import ScriptedWorld
from tests.support.sim.workload import Program, Workload

pytestmark = pytest.mark.slow

HOSTS: Final[tuple[str, ...]] = ("alpha", "beta", "gamma")
WEB: Final = ("shop", "web_1")
LOADER: Final = ("shop", "loader")
PROGRAMS: Final = (LOADER, WEB, ("shop", "database"), ("office", "reports"), ("station", "camera"))


class DemoWorld(ScriptedWorld):
    """Three hosts with the rules of the demo, and the history of each since all programs ran."""

    def __init__(self, seed: int = 1) -> None:
        rules = book(RULES.format(database="beta, gamma, alpha", printer="alpha"), HOSTS)
        workload = Workload(
            programs=dict.fromkeys(PROGRAMS, Program(autorestart="unexpected"))
            | {LOADER: Program(exits=True)},
            process_rules={":".join(key): rules.process(*key) for key in PROGRAMS},
            application_rules={name: rules.application(name) for name, _ in PROGRAMS},
        )
        lists = dict.fromkeys(HOSTS, HOSTS)
        plan = Plan(False, lists, dict.fromkeys(HOSTS, 0.0), PeerLimits(), (), 0.0)
        super().__init__(plan, workload, seed=seed)
        self.histories: dict[str, SystemHistory] = {}
        self._every(0.5, lambda: self._checks.poll(may_hang=False))
        self.start(*HOSTS)
        self.pass_time(30)
        self.histories = {name: SystemHistory(None) for name in HOSTS}

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None:
        super().after(agent, input_, outputs)
        for output in outputs if self.histories else ():
            if isinstance(output, LogEntry):
                self.histories[agent.host.address].add(output)

    def web_host(self) -> str:
        """Return the host on which the web server is RUNNING, or ''."""
        for name, host in self.hosts.items():
            if host.supervisord and host.supervisord.tap.known[WEB].state is ProcessState.RUNNING:
                return name
        return ""

    def crash_web(self) -> str:
        """Crash the web server, wait until it runs again, and return the host of the crash."""
        name = self.web_host()
        supervisord = self.hosts[name].supervisord
        assert supervisord is not None
        supervisord.crash(WEB)
        self.wait(self.web_host)
        self.pass_time(1)
        return name

    def web_warnings(self) -> list[str]:
        warnings = (each for name in HOSTS for each in self.agent(name).view.warnings)
        return [each.partition(": ")[0] for each in warnings if each.startswith("shop:web_1")]


def test_crash_loop_is_reported_while_it_moves_between_hosts() -> None:
    world = DemoWorld()
    (first,) = {world.crash_web() for _ in range(3)}
    assert world.web_host() != first
    assert not world.web_warnings(), "the move may have solved the problem"
    for _ in range(7):
        host = world.crash_web()
        warning = f"shop:web_1 is in a crash loop on several hosts, most recently on {host}"
        assert world.web_warnings() == [warning] * len(HOSTS)
    world.pass_time(11)
    assert not world.web_warnings()


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_no_start_is_recorded_for_the_replica_of_a_lost_host(seed: int) -> None:
    world = DemoWorld(seed)
    world.cut_power("beta")
    world.pass_time(30)
    for name in ("alpha", "gamma"):
        plans = [(e.who, e.code) for e in world.histories[name].since(0) if e.kind == "plan"]
        assert plans == [("shop:database", "plan_began"), ("shop:database", "plan_ended")]
    world.start("beta")
    world.pass_time(30)
    for name in ("alpha", "gamma"):
        codes = [e.code for e in world.histories[name].since(0) if e.who == "station:camera"]
        assert codes == ["process_presumed_ended", "plan_began", "plan_ended"]
