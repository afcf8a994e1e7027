"""The core: a state machine without I/O that makes every decision of Supvisors.

The same inputs at the same times always give the same outputs. A client that applies all published
updates in order arrives at the state that `Core.view` returns.
"""

from supvisors.core.cluster.membership import PeerLimits
from supvisors.core.core import Core, CoreOptions
from supvisors.core.orchestration.orchestrator import Policy
from supvisors.core.view import ClusterView

__all__ = ["ClusterView", "Core", "CoreOptions", "PeerLimits", "Policy"]
