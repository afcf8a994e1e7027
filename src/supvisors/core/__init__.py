"""Every decision of Supvisors, as one machine that is told things and answers with outputs.

Holds: `inputs.py`, `outputs.py` and `messages.py`, the contract; read these first.
Must not touch: I/O, clocks, ambient randomness, threads, logging, environment, bytes; anything
of ours but `model` and `utils`.
Invariants: the same inputs at the same times give the same outputs; what was published folds
to what `Core.view` shows.
Tests: tests/core/, tests/stories/, tests/sim/.
"""

from supvisors.core.cluster.membership import PeerLimits
from supvisors.core.core import Core, CoreOptions
from supvisors.core.orchestrator import Policy
from supvisors.core.view import ClusterView

__all__ = ["ClusterView", "Core", "CoreOptions", "PeerLimits", "Policy"]
