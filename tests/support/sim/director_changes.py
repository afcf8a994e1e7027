"""An operator who promotes and demotes hosts during the other faults, and what must hold then."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from random import Random
from typing import Final

from supvisors.core.protocol.outputs import DirectorsChanged, Output, SendHeartbeat
from supvisors.core.protocol.records import DirectorRecord
from supvisors.domain.model import Topology
from tests.support.checker.history import History
from tests.support.sim.faults import FIRST_FAULT_S, Fault, Plan
from tests.support.sim.host import Agent, Host
from tests.support.sim.invariant import InvariantError
from tests.support.sim.operators import Operators
from tests.support.sim.scheduler import Scheduler

#: With fewer directors, the loss of one host would end the cluster.
DIRECTORS_MIN: Final = 3
#: Within this time after the command, an agent has restarted in its new role.
_RESTART_S: Final = 3.0


def with_role_changes(plan: Plan, rng: Random) -> Plan:
    """Return a storm, in half of the cases with promotions and demotions.

    Half of these come just before or during a fault.
    """
    if not plan.directors or rng.random() < 0.5:
        return plan

    changes = []
    for _ in range(rng.randint(2, 8)):
        at_s = rng.uniform(min(FIRST_FAULT_S, plan.heal_s), plan.heal_s)
        if plan.faults and rng.random() < 0.5:
            fault = rng.choice(plan.faults)
            at_s = fault.at_s + rng.choice([-0.02, -0.3, -1.5, fault.for_s / 2])
        if 0.0 < at_s < plan.heal_s and not _ends_gentleness(plan, at_s):
            changes.append(Fault(at_s, "change role"))
    return replace(plan, faults=(*plan.faults, *changes))


def _ends_gentleness(plan: Plan, at_s: float) -> bool:
    """Return whether a change of role could silence a host, which no gentle storm may do.

    The agent exits to take up its new role, and a frozen supervisord cannot start it again.
    """
    freezes = (fault for fault in plan.faults if fault.kind == "freeze supervisord")
    return plan.gentle and any(f.at_s - _RESTART_S < at_s < f.at_s + f.for_s for f in freezes)


class DirectorChanges:
    """Issues the commands, and checks the records that the agents adopt.

    Attributes:
        records: every record that an agent has adopted, from the oldest on.
    """

    def __init__(
        self,
        seed: int,
        *,
        plan: Plan,
        scheduler: Scheduler,
        hosts: Mapping[str, Host],
        operators: Operators,
        history: History,
    ) -> None:
        self._rng = Random(f"directors of {seed}")
        self._plan = plan
        self._scheduler = scheduler
        self._hosts = hosts
        self._operators = operators
        self._history = history
        #: The host to demote from the latest record. Demotions of two hosts could both succeed.
        self._to_demote = ""
        self.records: list[DirectorRecord] = []

    @property
    def directors(self) -> tuple[str, ...]:
        """The directors according to the latest record."""
        return self.records[-1].names if self.records else self._plan.directors

    def issue_random(self) -> None:
        """Promote or demote a host, unless that would endanger the cluster."""
        rng = self._rng
        at = rng.choice(list(self._hosts))
        members = [name for name in self._hosts if name not in self.directors]
        if members and (len(self.directors) <= DIRECTORS_MIN or rng.random() < 0.3):
            self._operators.change_role(at, "promote", rng.choice(members))
        elif len(self.directors) > DIRECTORS_MIN:
            self._to_demote = self._to_demote or rng.choice(self.directors)
            if not self._would_strand_a_host():
                self._operators.change_role(at, "demote", self._to_demote)

    def _would_strand_a_host(self) -> bool:
        """Return whether a host of a star would know fewer than two of the remaining directors.

        One of them may be lost for good, and a host that knows none needs a new configuration.
        """
        remaining = set(self.directors) - {self._to_demote}
        return self._plan.topology is Topology.STAR and any(
            len(remaining & {*(host.directors.names if host.directors else self._plan.directors)})
            < 2
            for host in self._hosts.values()
        )

    def after(self, agent: Agent, outputs: list[Output]) -> None:
        """Check the outputs of a loop iteration."""
        name = agent.host.address
        for output in outputs:
            if isinstance(output, DirectorsChanged) and output.record not in self.records:
                self._check_adopted(name, output.record)
        heartbeats = [output.heartbeat for output in outputs if isinstance(output, SendHeartbeat)]
        names = agent.core.director_names
        if heartbeats and heartbeats[-1].leads and names and name not in names:
            raise InvariantError("only a director leads", f"{name} leads, but knows {names}")

    def _check_adopted(self, name: str, record: DirectorRecord) -> None:
        is_newer = not self.records or record.stamp > self.records[-1].stamp
        if not is_newer or len({*record.names} ^ {*self.directors}) != 1:
            what = f"{name} adopted {record} after {self.directors}"
            raise InvariantError("the directors change by one host at a time", what)
        self.records.append(record)
        self._to_demote = ""
        self._history.director_changes.append((self._scheduler.now_s, record.names))

    def differences(self, absent: str) -> list[str]:
        """Return the hosts that lack the latest record, or have not taken up their role."""
        return [
            f"{name} has the directors {host.agent.core.director_names}, not {self.directors}"
            for name, host in self._hosts.items()
            if self.records and name != absent and host.agent is not None
            if host.directors != self.records[-1]
            or host.setting.is_member == (name in self.directors)
        ]
