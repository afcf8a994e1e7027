"""What supervisords answer to agents that ask whether they live.

A connection that is refused says that supervisord is gone; one that is cut off, or whose host has
no power or is frozen, says nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from random import Random
from typing import Final

from supvisors.core.inputs import HolderResponded, ProbeReport
from supvisors.core.outputs import ProbeTarget
from tests.sim.host import Agent, Host
from tests.sim.scheduler import Scheduler

#: How often connections are looked at; whoever is asked answers once in so many looks.
LOOK_S: Final = 0.25
LOOKS: Final = 4
DELAY_S: Final = 0.05


class Witnessing:
    """The witnesses of all hosts.

    Args:
        is_cut: whether nothing passes from the first address to the second.
    """

    def __init__(
        self,
        rng: Random,
        scheduler: Scheduler,
        is_cut: Callable[[str, str], bool],
        hosts: Mapping[str, Host],
    ) -> None:
        self._rng = rng
        self._scheduler = scheduler
        self._is_cut = is_cut
        self._hosts = hosts
        self._looks = 0
        #: further machines, which use the names of hosts
        self.clones: list[Host] = []

    def look(self) -> None:
        """Tell each agent what has become of the supervisords that it attends."""
        self._looks += 1
        for host in (*self._hosts.values(), *self.clones):
            agent = host.agent
            if agent is not None and not agent.pause.frozen:
                for attended in agent.attended:
                    self._attend(agent, attended)
                for holder in agent.probed_holders:
                    self._attend(agent, holder, is_holder=True)

    def _attend(self, agent: Agent, attended: ProbeTarget, *, is_holder: bool = False) -> None:
        here = agent.host.address
        there = attended.address
        if self._is_cut(here, there) or self._is_cut(there, here):
            return
        machines = (self._hosts[there], *self.clones)
        host = next((each for each in machines if attended.ip in ("", each.ip)), None)
        answer = self._answer(host, attended) if host is not None else None
        if answer is None or (answer.answer == "lives" and self._looks % LOOKS):
            return
        if is_holder and answer.answer != "lives":
            return
        result = HolderResponded(there) if is_holder else answer
        delay_s = self._rng.uniform(0.0, DELAY_S)
        self._scheduler.schedule(delay_s, lambda: agent.pause.arrival(lambda: agent.turn(result)))

    def _answer(self, host: Host, attended: ProbeTarget) -> ProbeReport | None:
        life = host.supervisord
        if host.is_frozen or not host.has_power:
            return None
        if life is None or life.is_dead:
            return ProbeReport(host.address, "gone")
        if not attended.ask or attended.secret != host.secret:
            return None
        agent = "runs" if host.agent is not None else "stopped"
        return ProbeReport(host.address, "lives", life.tap.boot, agent)  # type: ignore[arg-type]
