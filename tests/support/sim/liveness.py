"""Simulates the liveness probes that agents send to supervisords.

A refused connection means that supervisord is gone. There is no result if the link is down, or if
the host has no power or is frozen.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from random import Random
from typing import Final

from supvisors.core.protocol.inputs import HolderResponded, ProbeReport
from supvisors.core.protocol.outputs import ProbeTarget
from tests.support.sim.host import Agent, Host
from tests.support.sim.scheduler import Scheduler

#: The polling interval of the connections, and the number of polls between two responses.
POLL_INTERVAL_S: Final = 0.25
LOOKS: Final = 4
DELAY_S: Final = 0.05


class SimulatedProbes:
    """The liveness probes of all hosts.

    Args:
        is_cut: returns whether the link from the first address to the second is down.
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

    def poll(self) -> None:
        """Report to each agent the state of the supervisords that it monitors."""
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
        self._scheduler.schedule(
            delay_s, lambda: agent.pause.arrival(lambda: agent.handle_input(result))
        )

    def _answer(self, host: Host, attended: ProbeTarget) -> ProbeReport | None:
        incarnation = host.supervisord
        if host.is_frozen or not host.has_power:
            return None
        if incarnation is None or incarnation.is_dead:
            return ProbeReport(host.address, "gone")
        if not attended.ask or attended.secret != host.secret:
            return None
        agent = "runs" if host.agent is not None else "stopped"
        ended = tuple(incarnation.runs.final_runs(0.0)) if host.agent is None else ()
        return ProbeReport(host.address, "lives", incarnation.tap.boot, agent, "", ended)  # type: ignore[arg-type]
