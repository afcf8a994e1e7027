"""The values of `self_fence` for a cluster's options; see docs/address-and-fencing.md."""

from __future__ import annotations

import math
from typing import Final

from supvisors.config import Settings
from supvisors.domain.model import Topology
from supvisors.domain.permits import Fencing

#: Stands for `auto` in a parsed rule. `ClusterRules` replaces it when a rule is looked up.
AUTO: Final = -1
#: Stands for `suspend` until `resolve.py` has applied it; see `ProcessRule.suspends`.
SUSPEND: Final = -2
#: The value of `auto` with the default options.
DEFAULT_AUTO_S: Final = 10

#: In NATS mode, the lease of a failed master must expire, and a successor must then acquire it.
MASTER_LEASE_S: Final = 10
_ACQUISITION_S: Final = 2
#: The network outage that `auto` survives, which is also enough to start a new agent.
_OUTAGE_S: Final = 3
#: TCP doubles its pause between retransmissions, so that outage can delay a message this long.
_RETRANSMISSION_S: Final = 7


def shortest_s(settings: Settings) -> int:
    """Return the shortest `self_fence` that survives the loss of the master."""
    return _covering_s(settings, _detection_s(settings))


def auto_s(settings: Settings) -> int:
    """Return the shortest `self_fence` that also survives a killed agent or a short outage."""
    return _covering_s(settings, max(_detection_s(settings) + _OUTAGE_S, _RETRANSMISSION_S))


def fencing_of(settings: Settings) -> Fencing:
    """Return how a cluster with these options prevents a second copy by default."""
    count = len(settings.voters) or len(settings.addresses)
    return Fencing.of(
        voter_count=count,
        is_mesh=settings.topology is Topology.MESH,
        is_quorum_low=is_quorum_low(settings, count),
    )


def is_quorum_low(settings: Settings, voter_count: int) -> bool:
    """Return whether the option `quorum` lets both sides of a partition have a master."""
    return not settings.quorum_follows and 2 * settings.quorum <= voter_count


def is_unfenced_pair(settings: Settings, host_count: int) -> bool:
    """Return whether `self_fence` has no effect, as neither of two hosts replaces the other."""
    is_default_mesh = settings.quorum_follows and settings.topology is Topology.MESH
    return is_default_mesh and host_count == 2 and len(settings.voters) in (0, 2)


def _detection_s(settings: Settings) -> float:
    timeout_s = settings.tick_period_s * settings.inactivity_ticks
    if settings.topology is Topology.NATS:
        return max(timeout_s, MASTER_LEASE_S + _ACQUISITION_S)
    return timeout_s


def _covering_s(settings: Settings, silence_s: float) -> int:
    """Add a tick for the age of the heartbeat that was last renewed, and one for the next round."""
    return math.ceil(silence_s + 2 * settings.tick_period_s)
