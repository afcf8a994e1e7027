"""Every decision of Supvisors, as one machine that is told things and answers with outputs.

Invariants: the same inputs at the same times give the same outputs; what was published folds
to what `Core.view` shows.
"""

from supvisors.core.cluster.membership import PeerLimits
from supvisors.core.core import Core, CoreOptions
from supvisors.core.orchestrator import Policy
from supvisors.core.view import ClusterView

__all__ = ["ClusterView", "Core", "CoreOptions", "PeerLimits", "Policy"]
