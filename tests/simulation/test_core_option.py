"""The option `core`: three servers vote, and two consoles may be switched off."""

from __future__ import annotations

from typing import Final

import pytest

from supvisors.core import PeerLimits
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from tests.support.checker.history import Action
from tests.support.sim.faults import NAMES, Plan
from tests.support.sim.scripted_world import ScriptedWorld
from tests.support.sim.workload import Program, Workload

#: The consoles come first, so they would win an election in which they took part.
CONSOLES: Final = NAMES[:2]
SERVERS: Final = NAMES[2:5]
WEB: Final = "shop:web"


class CoreOptionWorld(ScriptedWorld):
    """A mesh whose startup would wait ten minutes for a missing host."""

    def __init__(self, addresses: tuple[str, ...] = SERVERS) -> None:
        names = (*CONSOLES, *SERVERS)
        limits = PeerLimits(synchro_timeout_s=600.0)
        plan = Plan(False, dict.fromkeys(names, names), {}, limits, (), 1e6, core=SERVERS)
        rule = ProcessRule(
            start_sequence=1,
            addresses=addresses,
            running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
        )
        workload = Workload(
            programs={("shop", "web"): Program()},
            process_rules={WEB: rule},
            application_rules={"shop": ApplicationRule(1)},
            quorum=None,
        )
        super().__init__(plan, workload)
        self._every(0.1, self.probes.poll)

    def masters(self) -> set[str | None]:
        """Return the masters that the hosts with power follow."""
        agents = (host.agent for host in self.hosts.values() if host.supervisord is not None)
        return {agent.core.statuses().master if agent is not None else None for agent in agents}

    def running(self) -> list[str]:
        """Return the hosts on which the program is alive."""
        return [run.host for run in self.history.runs if run.end_s > self.scheduler.now_s]


def test_startup_does_not_wait_for_consoles() -> None:
    cluster = CoreOptionWorld()
    cluster.start(*SERVERS)
    cluster.wait(cluster.running, timeout_s=4.0)


@pytest.mark.slow
def test_startup_waits_for_every_host_of_the_core() -> None:
    cluster = CoreOptionWorld()
    cluster.start(*CONSOLES, *SERVERS[:2])
    cluster.pass_time(12.0)
    assert (cluster.masters(), cluster.running()) == ({None}, [])


@pytest.mark.slow
def test_consoles_neither_become_master_nor_count_towards_the_quorum() -> None:
    cluster = CoreOptionWorld()
    cluster.start(*CONSOLES, *SERVERS)
    cluster.wait(lambda: cluster.running() == [SERVERS[0]])
    cluster.cut_power(*CONSOLES, SERVERS[0])
    cluster.wait(lambda: cluster.running() == [SERVERS[1]])  # with two of five hosts
    cluster.start(*CONSOLES)
    cluster.wait(lambda: cluster.masters() == {SERVERS[1]})
    cluster.cut_power(SERVERS[2])
    cluster.pass_time(12.0)
    assert cluster.masters() == {None}  # with three of five hosts


@pytest.mark.slow
def test_a_console_that_is_switched_on_later_can_issue_commands() -> None:
    cluster = CoreOptionWorld()
    cluster.start(*SERVERS)
    cluster.wait(cluster.running)
    cluster.start(CONSOLES[0])
    cluster.wait(lambda: cluster.masters() == {SERVERS[0]})
    cluster.operators.issue(CONSOLES[0], Action.STOP_APPLICATION, "shop")
    cluster.wait(lambda: not cluster.running() and not cluster.operators.unanswered())
    cluster.operators.issue(CONSOLES[0], Action.START_APPLICATION, "shop")
    cluster.wait(lambda: cluster.running() and not cluster.operators.unanswered())


@pytest.mark.slow
def test_a_cold_start_does_not_wait_for_the_console_on_which_a_program_last_ran() -> None:
    cluster = CoreOptionWorld(addresses=(CONSOLES[0], *SERVERS))
    cluster.start(*CONSOLES, *SERVERS)
    cluster.wait(lambda: cluster.running() == [CONSOLES[0]])
    cluster.pass_time(3.0)
    cluster.cut_power(*CONSOLES, *SERVERS)
    cluster.start(*SERVERS)
    cluster.wait(lambda: cluster.running() == [SERVERS[0]])
