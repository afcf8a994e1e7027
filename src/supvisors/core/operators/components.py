"""The parts of the core with which operators' commands work."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from supvisors.core.clock import Clock
from supvisors.core.cluster.active_rules import ActiveRules
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.cluster.leadership import Leadership
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.deployment.deployments import Deployments
from supvisors.core.deployment.standbys import Standbys
from supvisors.core.operators.backups import Backups
from supvisors.core.operators.direct_commands import DirectCommands
from supvisors.core.operators.removal import HostRemovals
from supvisors.core.operators.start_checks import StartChecks
from supvisors.core.protocol.messages import ClusterStop
from supvisors.core.protocol.records import RunRecord
from supvisors.core.reconciler.model import Cluster, HostState
from supvisors.core.rejections import MasterNotReadyError
from supvisors.core.replication.table import Table
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process_table import ProcessTable
from supvisors.domain.rules import ConciliationStrategy


@dataclass(frozen=True, kw_only=True)
class Components:
    """What a command can read on any director, and change on the master.

    Attributes:
        why_not_hosts: returns why the active rules do not allow a number of hosts, or ''.
        reconcile: brings the outcomes up to date, and resolves conflicts with a given strategy.
        end_cluster: begins the restart or the shutdown of all hosts.
        is_ending: returns whether that has begun.
    """

    clock: Clock
    addresses: AddressTable
    processes: ProcessTable
    coordinator: Coordinator
    leadership: Leadership
    table: Table
    desired: DesiredStates
    rules: ActiveRules
    slots: Slots
    control_loop: ControlLoop
    checks: StartChecks
    direct: DirectCommands
    deployments: Deployments
    standbys: Standbys
    backups: Backups
    removals: HostRemovals
    why_not_hosts: Callable[[int], str]
    reconcile: Callable[[ConciliationStrategy | None], None]
    end_cluster: Callable[[ClusterStop], None]
    is_ending: Callable[[], bool]

    @property
    def cluster(self) -> Cluster:
        """The hosts, as `reconcile()` sees them."""
        return self.slots.cluster(may_act=False)

    def is_reachable(self, run: RunRecord) -> bool:
        """Return whether the host of a run reports, or soon will."""
        host = self.slots.hosts.get(run.address)
        return host is not None and host.state in (HostState.REPORTING, HostState.LATE)

    def check_writable(self) -> None:
        """Raise `MasterNotReadyError` while a new master is still loading the table."""
        if not self.table.is_writable:
            raise MasterNotReadyError
