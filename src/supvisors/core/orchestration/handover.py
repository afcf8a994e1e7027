"""Passes a deployment on to a master that has missed it.

With two hosts, or any other quorum below a majority, beta can deploy while alpha is switched off or
disconnected. If alpha is a master too when they meet, its table may replace that of beta. Beta
would then keep an untested release, or alpha an old one without a warning.

So the later deployment wins, as the later rules and the later commands do.
"""

from __future__ import annotations

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.peer_rpc import ignore_result
from supvisors.core.deployment.deployments import Deployments
from supvisors.core.operators.commands.update import AdoptUpdate
from supvisors.core.protocol.records import ReleaseMark


class DeploymentHandover:
    """Keeps a copy of the latest deployment, and sends it to a master that lacks it."""

    def __init__(self, coordinator: Coordinator, deployments: Deployments) -> None:
        self._coordinator = coordinator
        self._table = coordinator.table
        self._deployments = deployments
        self._latest: AdoptUpdate | None = None

    def follow_table(self) -> None:
        """Copy the table's latest deployment, unless the table has just lost a later one."""
        if not self._coordinator.may_have_two_masters or self._is_ahead():
            return

        stored = self._deployments.stored()
        if not stored:
            return

        marks = (each for each in self._table.stored.values() if isinstance(each, ReleaseMark))
        self._latest = AdoptUpdate(
            deployment=stored[-1].deployment,
            steps=tuple(stored[-1].steps.values()),
            marks=tuple(marks),
        )

    def tick(self) -> None:
        """Send the deployment to a master that lacks it, which may be this agent."""
        if self._latest is None or not self._table.is_current or not self._is_ahead():
            return

        master = self._coordinator.leadership.master
        if self._table.is_writable:
            self._deployments.adopt(self._latest.deployment, self._latest.steps, self._latest.marks)
        elif master is not None and not self._coordinator.leadership.leads:
            calls = self._coordinator.calls
            calls.call(master, "request", "", "", ignore_result, request=self._latest)

    def _is_ahead(self) -> bool:
        if self._latest is None:
            return False

        return self._coordinator.has_missed_commit(
            own_timestamp=self._latest.deployment.timestamp,
            table_timestamp=self._deployments.latest_timestamp,
        )
