"""A service that can never start is retried for simulated days, and nothing grows with that."""

from __future__ import annotations

import gc
import time
from collections.abc import Iterator
from types import FunctionType, ModuleType
from typing import Final

import pytest

from supvisors.core import Core, PeerLimits
from supvisors.core.explain.health import group_problems
from supvisors.core.protocol.inputs import Input
from supvisors.core.protocol.outputs import LogEntry, Output, Publish
from supvisors.domain.model import ProcessStatus
from supvisors.journal.system_history import SystemHistory
from tests.support.checker.history import Action
from tests.support.rules.harness import book, in_application
from tests.support.runner.scale import SOAK_SCALE
from tests.support.sim.faults import Plan
from tests.support.sim.host import Agent
from tests.support.sim.scripted_world import ScriptedWorld
from tests.support.sim.workload import Program, Workload
from tests.support.web.hooks import Receiver

pytestmark = pytest.mark.slow

HOSTS: Final[tuple[str, ...]] = ("alpha", "beta")
WEB: Final = "shop:web"
SPREAD: Final = "<failover>spread</failover>"
TOGETHER: Final = "<failover>together</failover>"
REQUIRED: Final = '<program name="web"><required>true</required></program>'
HOUR_S: Final = 3600
DAY_S: Final = 24 * HOUR_S
#: By this time the buffers of limited size are full. The slowest holds the table's recent changes.
FILL_S: Final = 8 * HOUR_S
#: The interval at which the test looks at the cluster and lets the hook's clock advance.
STEP_S: Final = 10


class FailingServiceWorld(ScriptedWorld):
    """Two hosts on which a service always fails to start, and the history and a hook of one."""

    def __init__(self, elements: str) -> None:
        rules = book(in_application(elements))
        workload = Workload(
            programs={("shop", "web"): Program(start_failures=1.0), ("shop", "db"): Program()},
            process_rules={f"shop:{name}": rules.process("shop", name) for name in ("web", "db")},
            application_rules={"shop": rules.application("shop")},
        )
        lists = dict.fromkeys(HOSTS, HOSTS)
        limits = PeerLimits(tick_period_s=60.0)
        plan = Plan(False, lists, dict.fromkeys(HOSTS, 0.0), limits, (), 0.0)
        super().__init__(plan, workload)
        self.entries = SystemHistory(None)
        self.hook = Receiver()
        self.start(*self.hosts)

    def before(self, agent: Agent, input_: Input) -> None:
        """Check no invariants, because they would take most of the time."""

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None:
        for output in outputs if agent.host.address == HOSTS[0] else ():
            match output:
                case LogEntry():
                    self.entries.add(output)
                case Publish(ProcessStatus() as status):
                    self.hook.report(status)

    @property
    def agents(self) -> list[Agent]:
        return [host.agent for host in self.hosts.values() if host.agent is not None]

    def table_sizes(self) -> list[int]:
        return [len(repr(host.disk.synced.table.records)) for host in self.hosts.values()]

    def steps(self, duration_s: int) -> Iterator[None]:
        """Let time pass, and yield after each step."""
        for _ in range(duration_s // STEP_S):
            self.pass_time(STEP_S)
            self.hook.wait(STEP_S)
            yield

    def shown(self, duration_s: int) -> set[tuple[str, ...]]:
        """Let time pass; return the combinations of problems and warnings that the hosts show."""
        return {
            (*(problem.key for problem in group_problems(agent.view)), *agent.view.warnings)
            for _ in self.steps(duration_s)
            for agent in self.agents
        }


def references(core: Core) -> int:
    """Return the number of references within a core, which grows with any of its containers."""
    seen = {id(core)}
    unvisited: list[object] = [core]
    count = 0
    while unvisited:
        for each in gc.get_referents(unvisited.pop()):
            count += 1
            if id(each) not in seen and not isinstance(each, type | ModuleType | FunctionType):
                seen.add(id(each))
                unvisited.append(each)
    return count


def test_warning_lasts_even_if_the_table_arrives_before_the_event_of_a_failure() -> None:
    cluster = FailingServiceWorld(TOGETHER)
    cluster.shown(300)
    while cluster.scheduler.step(900):
        assert all(agent.view.warnings for agent in cluster.agents)


@pytest.mark.timeout(HOUR_S * (SOAK_SCALE or 1))
@pytest.mark.parametrize(
    ("elements", "days"),
    [
        pytest.param(SPREAD + REQUIRED, 1, id="spread"),
        pytest.param(TOGETHER, SOAK_SCALE, id="together", marks=pytest.mark.long("soak")),
    ],
)
def test_service_that_never_starts_causes_one_report_and_no_growth_and_can_be_stopped(
    monkeypatch: pytest.MonkeyPatch, elements: str, days: int
) -> None:
    cluster = FailingServiceWorld(elements)
    monkeypatch.setattr(time, "time_ns", lambda: cluster.hosts[HOSTS[0]].wall_ns)
    cluster.shown(300)  # until the first pass over the hosts has failed
    shown = cluster.shown(FILL_S)
    sizes = [references(agent.core) for agent in cluster.agents]
    tables = cluster.table_sizes()
    entries = cluster.entries.since(0)
    notifications = len(cluster.hook.sent)
    shown |= cluster.shown(days * DAY_S - FILL_S)

    runs = cluster.history.runs
    assert len(runs) > days * DAY_S / 40
    assert [run.program for run in runs].count("shop:db") == 1
    ((problem, warning),) = shown
    assert problem == f"process_failed:{WEB}"
    assert warning.startswith(f"{WEB} keeps failing")
    assert [references(agent.core) for agent in cluster.agents] == pytest.approx(sizes, abs=1000)
    assert cluster.table_sizes() == pytest.approx(tables, abs=200)
    assert cluster.entries.since(0) == entries
    assert len(cluster.hook.sent) == notifications < 50

    next(_ for _ in cluster.steps(HOUR_S) if runs[-1].end_s + 2 < cluster.scheduler.now_s)
    count = len(runs)
    cluster.operators.issue(HOSTS[1], Action.STOP, WEB, waits=False)
    if REQUIRED in elements:  # otherwise the running rest of the application would be Down
        cluster.operators.issue(HOSTS[1], Action.STOP, "shop:db", waits=False)
    cluster.shown(HOUR_S)
    assert len(runs) == count
    assert not any(agent.view.warnings for agent in cluster.agents)
