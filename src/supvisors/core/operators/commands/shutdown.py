"""`cluster restart` and `cluster shutdown`: stop all applications, and then every supervisord."""

from __future__ import annotations

from typing import ClassVar, Literal

from supvisors.core.operators.command import AdministrativeCommand, Written
from supvisors.core.operators.components import Components
from supvisors.core.protocol.messages import ClusterStop
from supvisors.core.protocol.records import Cause, CauseKind


class _EndCluster(AdministrativeCommand, frozen=True):
    mode: ClassVar[Literal["restart", "shutdown"]]

    def execute(self, core: Components) -> Written:
        timestamp = core.desired.new_timestamp()
        cause = Cause(timestamp, CauseKind.CLUSTER_END, self.by, self.operator, self.mode)
        core.end_cluster(ClusterStop(self.mode, cause))
        return []


class RestartCluster(_EndCluster, frozen=True, tag="restart"):
    """Ends with a restart of every supervisord."""

    mode = "restart"


class ShutDownCluster(_EndCluster, frozen=True, tag="shutdown"):
    """Ends with the exit of every supervisord."""

    mode = "shutdown"
