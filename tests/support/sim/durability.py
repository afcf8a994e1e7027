"""Checks that a record which a master has committed is in the table of every later master."""

from __future__ import annotations

from collections.abc import Mapping

from supvisors.core.protocol.records import ApplicationRecord, pattern_scope
from tests.support.sim.host import Agent, Host
from tests.support.sim.invariant import InvariantError


class Durability:
    """Writes records for applications that do not exist, and looks for them.

    Attributes:
        committed: the records that must not be lost, each with the epoch of its commit.
    """

    def __init__(self, hosts: Mapping[str, Host]) -> None:
        self._hosts = hosts
        self._count = 0
        self._pending: dict[Agent, tuple[ApplicationRecord, int]] = {}
        self._checked: dict[Agent, int] = {}
        self.committed: dict[ApplicationRecord, int] = {}

    def write(self) -> None:
        """Let every master write a new record, which its next loop iteration begins to commit."""
        for agent in (host.agent for host in self._hosts.values()):
            if agent is not None and agent.core.table.is_writable and agent not in self._pending:
                self._count += 1
                record = ApplicationRecord(pattern_scope(f"probe{self._count}"))  # is never deleted
                agent.core.table.write(record)
                self._pending[agent] = record, _epoch_of(agent)

    def after(self, agent: Agent) -> None:
        """Check the table of an agent after a loop iteration."""
        table = agent.core.table
        if not table.is_writable:
            self._pending.pop(agent, None)
            return
        epoch = _epoch_of(agent)
        if agent in self._pending and table.is_committed(self._pending[agent][0].key):
            record, written_in = self._pending.pop(agent)
            if written_in == epoch:
                self.committed[record] = epoch
                self._checked.clear()
        if self._checked.get(agent) == epoch:
            return
        self._checked[agent] = epoch
        for record, committed_in in self.committed.items():
            if committed_in <= epoch and record.key not in table.stored:
                what = f"{agent.host.address} lacks {record.name} of epoch {committed_in}"
                raise InvariantError("a committed record is never lost", what)


def _epoch_of(agent: Agent) -> int:
    return agent.core._coordinator.leadership.highest_epoch_followed
