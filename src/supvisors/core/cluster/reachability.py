"""Questions without an effect: which peers are heard here, and which ones they hear.

Must not touch: what follows from the answers (`membership.py`, `failure_detector.py`).
Invariants: the word of one peer, or of peers that are no directors, keeps no host alive for ever.
Tests: tests/core/cluster/test_membership.py, tests/core/cluster/test_failure_detector.py.

Source: semantics, section 3. Times are those of `now`, in s.
"""

from __future__ import annotations

from typing import Final

from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.witnesses import ASK_TICKS
from supvisors.core.state.address import SHUT_OUT, Address
from supvisors.model import AddressState

#: How long one peer is believed that it hears a host, where another one does not hear it either.
#: Two lines have failed then, or that peer is wrong.
ONE_AGAINST_TWO_S: Final = 600.0
#: The same where only that peer and we could hear it: one line that failed explains it.
ONE_AGAINST_ONE_S: Final = 3600.0


class Reachability:
    """The peers that one agent hears, directly or by the word of other peers.

    Args:
        peers: the addresses that are not ours, in list order.
        tick_s: time between two beats.
        inactivity_s: how long a peer may be silent.
    """

    def __init__(
        self, peers: tuple[Address, ...], tick_s: float, inactivity_s: float, directors: Directors
    ) -> None:
        self._peers = peers
        self._directors = directors
        self._late_s = ASK_TICKS * tick_s
        self._inactivity_s = inactivity_s

    @property
    def peers(self) -> tuple[Address, ...]:
        """The addresses that are not ours, in list order."""
        return self._peers

    def hears(self, peer: Address, now: float) -> bool:
        """Tell whether a peer's beats arrive here."""
        return peer.state not in SHUT_OUT and now < peer.liveness.heard_s + self._inactivity_s

    def is_late(self, peer: Address, now: float) -> bool:
        """Tell whether the last beats of a peer did not come."""
        return now >= peer.liveness.heard_s + self._late_s

    def vouches_for(self, peer: Address, now: float) -> bool:
        """Tell whether others shall not judge a peer: we hear it, or its agent will be back."""
        return self.hears(peer, now) or (peer.state not in SHUT_OUT and now < peer.liveness.grace_s)

    def is_usable(self, peer: Address, now: float) -> bool:
        """Tell whether a peer is RUNNING and each of us hears the other."""
        return (
            peer.state is AddressState.RUNNING
            and now < peer.liveness.heard_s + self._inactivity_s
            and now < peer.liveness.hears_us_s + self._inactivity_s
        )

    def usable(self, now: float) -> list[Address]:
        """Return the usable peers, in list order."""
        return [peer for peer in self._peers if self.is_usable(peer, now)]

    def count(self, now: float) -> int:
        """Return how many addresses count for the quorum, ours included.

        An agent that was just started again hears us in a moment: its restart unseats nobody.
        """
        renewed = [
            peer
            for peer in self._peers
            if peer.state is AddressState.RUNNING
            and now < peer.liveness.renewed_s + self._late_s
            and not self.is_usable(peer, now)
        ]
        return 1 + len(self.usable(now)) + len(renewed)

    def who_hears(self, peer: Address, now: float) -> Address | None:
        """Return the first usable peer that vouches for an address, None without one."""
        return next(iter(self._believed(peer, now)), None)

    def runs_for_others(self, peer: Address, now: float) -> bool:
        """Tell whether a usable director hears an address and has its process list."""
        beats = [p.beat for p in self._vouching(peer, now) if self._directors.may(p.name)]
        return any(beat is not None and peer.name in beat.running for beat in beats)

    def is_fresh(self, peer: Address, now: float) -> bool:
        """Tell whether the last beats of an address came to a usable peer."""
        beats = [other.beat for other in self._believed(peer, now)]
        return any(beat is not None and peer.name not in beat.late for beat in beats)

    def is_shared(self, peer: Address, now: float) -> bool:
        """Tell whether two usable peers or more vouch for an address, a director among them."""
        vouching = self._vouching(peer, now)
        return len(vouching) > 1 and any(self._directors.may(other.name) for other in vouching)

    def believed_until_s(self, peer: Address, now: float) -> float:
        """Return until when it counts that others hear an address; for ever from two of them."""
        if self.is_shared(peer, now):
            return float("inf")
        is_outvoted = len(self.usable(now)) > 1
        since_s = max(peer.liveness.heard_s, peer.liveness.shared_s, peer.liveness.unknown_s)
        return since_s + (ONE_AGAINST_TWO_S if is_outvoted else ONE_AGAINST_ONE_S)

    def _believed(self, peer: Address, now: float) -> list[Address]:
        vouching = self._vouching(peer, now)
        return vouching if vouching and now < self.believed_until_s(peer, now) else []

    def _vouching(self, peer: Address, now: float) -> list[Address]:
        return [
            other
            for other in self.usable(now)
            if other.beat is not None and peer.name in other.beat.heard
        ]
