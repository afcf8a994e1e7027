"""The values that the cluster and a host's permit guard exchange; see docs/internals/permits.md.

The plugin imports this module, so it may depend on the standard library only.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum, auto
from typing import Final

#: With fewer voters, no majority can exist without a host that has merely vanished.
VOTERS_MIN: Final = 3
#: A permit lasts for this share of the inactivity timeout.
PERMIT_SHARE: Final = 0.7
#: The kernel suspends the programs at this multiple of the permit if the guard has not done so.
BACKSTOP_FACTOR: Final = 1.05
#: The master waits for this multiple of the permit, because clocks drift and a signal takes time.
PERMIT_MARGIN: Final = 1.1


class Fencing(StrEnum):
    """What keeps a program with `failover` from working beside its replacement, by default."""

    #: Nothing is needed on two hosts, and a low quorum lets both sides of a partition work.
    NONE = auto()
    #: The directors' permits.
    PERMITS = auto()
    #: An operator's confirmation that the host is off, because there are too few directors.
    CONFIRMATION = auto()

    @staticmethod
    def of(*, voter_count: int, is_mesh: bool, is_quorum_low: bool) -> Fencing:
        """Return the method of a cluster."""
        if voter_count < VOTERS_MIN:
            return Fencing.NONE if is_mesh else Fencing.CONFIRMATION
        return Fencing.NONE if is_mesh and is_quorum_low else Fencing.PERMITS


@dataclass(frozen=True)
class PermitConfig:
    """What an agent tells the guard of its host. It stays valid while the agent is down.

    Attributes:
        name: of this host.
        permit_s: for how long an acknowledgement counts, from when it was asked for.
        needed: how many voters must acknowledge a host, or 0 if the cluster uses no permits. It is
            None on a member, which learns it from the acknowledgements.
        is_voter: this host acknowledges the other hosts.
        directors: the other voters, which this host asks. A member lists all directors.
        blocked: those whose agents are in contact although their guards do not answer.
        secrets: by host, the key of its requests.
        refused: the hosts whose permits the master has revoked.
        renews_stops: the acknowledgements also count for the programs that `self_fence` stops. That
            is safe only under a master that revokes them first, which one without a guard may not.
    """

    name: str = ""
    permit_s: float = 1.0
    needed: int | None = 0
    is_voter: bool = False
    directors: tuple[str, ...] = ()
    blocked: tuple[str, ...] = ()
    secrets: Mapping[str, str] = field(default_factory=dict, repr=False)
    refused: tuple[str, ...] = ()
    renews_stops: bool = True

    def needed_by(self, host: str) -> int:
        """Return how many other hosts must acknowledge a host. A voter counts for itself."""
        is_voter = self.is_voter if host == self.name else host in self.directors
        return max(0, (self.needed or 0) - is_voter)


def needed_of(voter_count: int) -> int:
    """Return the fewest voters without which the others cannot form a majority."""
    return voter_count - voter_count // 2
