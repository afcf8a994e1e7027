"""The peers that are heard here, and the addresses that they hear.

Invariants: the word of one peer, or of peers that are no directors, keeps no host alive for ever.
The sets are true at the time of the turn, and no peer is visited whose beats come in time.

Source: semantics, section 3. Times are those of `Clock.now`, in s.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from supvisors.core.cluster.deadlines import Deadlines
from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.liveness_probes import ASK_TICKS
from supvisors.core.cluster.peer_reports import ReportIndex
from supvisors.core.shared import Shared
from supvisors.core.state.address import SHUT_OUT, Address, PeerReport
from supvisors.core.state.mask import EVERY, Mask, with_member
from supvisors.model import AddressState

#: How long one peer is believed that it hears a host, where another one does not hear it either.
#: Two lines have failed then, or that peer is wrong.
ONE_AGAINST_TWO_S: Final = 600.0
#: The same where only that peer and we could hear it: one line that failed explains it.
ONE_AGAINST_ONE_S: Final = 3600.0


class Reachability:
    """The peers that one agent hears, directly or by the word of other peers.

    A peer is *steady* from a beat that makes it usable until its next beats are late. Steady peers
    stand in the order of their last beats, so that only the first one is looked at. Every other
    peer has a deadline.

    Args:
        tick_s: time between two beats.
        inactivity_s: how long a peer may be silent.

    Attributes:
        directors: the addresses that may lead.
        judges: those that hear everybody, so that their word on others counts.
        usable: the peers that are RUNNING, while each of us hears the other.
        vouched: those that others shall not judge: we hear them, or their agents will be back.
        late: those whose last beats did not come.
        relayed: those that are followed through another peer.
        orphaned: those whose agents have outlived their supervisords.
    """

    def __init__(
        self, shared: Shared, tick_s: float, inactivity_s: float, directors: Directors
    ) -> None:
        self._addresses = shared.addresses
        self._clock = shared.clock
        self._late_s = ASK_TICKS * tick_s
        self._inactivity_s = inactivity_s
        self._steady_s = min(self._late_s, inactivity_s)
        self._steady: OrderedDict[Address, None] = OrderedDict()
        self._reviews = Deadlines()
        self._deaf, self._missing, self._unlisting = (ReportIndex() for _ in range(3))
        self._roles = directors
        self.directors = shared.addresses.mask(directors.names) if directors.names else EVERY
        self.judges = self.directors if directors.has_members else EVERY
        self.usable = 0
        self.vouched = 0
        self.late = 0
        self.relayed = 0
        self.orphaned = 0
        self._renewed = 0
        self._changed = 0

    # --- how the sets are kept -------------------------------------------------------------

    def advance(self) -> None:
        """Let the sets be true at the time of a turn that begins."""
        now = self._clock.now
        steady = self._steady
        while steady and now >= (first := next(iter(steady))).liveness.received_s + self._steady_s:
            self._review(first)
        if due := self._reviews.take_due(now):
            for peer in self._addresses.of(due):
                self._review(peer)

    def take_changed(self) -> Mask:
        """Return the peers of which anything may have changed since the last call."""
        changed = self._changed
        self._changed = 0
        return changed

    def _review(self, peer: Address) -> None:
        """Put a peer into the sets to which it belongs now; every change of it is followed so."""
        now = self._clock.now
        live = peer.liveness
        bit = peer.bit
        late_s = live.received_s + self._late_s
        unheard_s = live.received_s + self._inactivity_s
        deaf_s = live.reaches_us_s + self._inactivity_s
        settled_s = live.renewed_s + self._late_s
        runs = peer.state is AddressState.RUNNING
        is_usable = runs and now < unheard_s and now < deaf_s
        is_vouched = peer.state not in SHUT_OUT and (now < unheard_s or now < live.grace_s)
        is_renewed = runs and not is_usable and now < settled_s
        self.usable = with_member(self.usable, bit, is_usable)
        self.vouched = with_member(self.vouched, bit, is_vouched)
        self.late = with_member(self.late, bit, now >= late_s)
        self.relayed = with_member(self.relayed, bit, live.relay is not None)
        self.orphaned = with_member(self.orphaned, bit, peer.is_orphaned)
        self._renewed = with_member(self._renewed, bit, is_renewed)
        self._changed |= bit
        is_deaf = (
            live.reaches_us_s != live.received_s or peer.report.unheard & self._addresses.local.bit
        )
        is_steady = is_usable and now < late_s and not is_deaf
        if is_steady and live.received_s == now:
            self._steady[peer] = None
            self._steady.move_to_end(peer)
        elif not is_steady:
            self._steady.pop(peer, None)
        times = () if peer in self._steady else (late_s, unheard_s, deaf_s, settled_s, live.grace_s)
        self._reviews.set(peer, min([at_s for at_s in times if at_s > now], default=None))

    def _take_report(self, peer: Address, report: PeerReport) -> None:
        before = peer.report
        peer.report = report
        if report != before:
            self._deaf.update(peer, before.unheard, report.unheard)
            self._missing.update(peer, before.late, report.late)
            self._unlisting.update(peer, before.unlisted, report.unlisted)

    # --- questions -------------------------------------------------------------------------

    @property
    def peers(self) -> tuple[Address, ...]:
        """The addresses that are not ours, in list order."""
        return self._addresses.peers

    @property
    def present(self) -> Mask:
        """The hosts that count as reachable for the quorum, including this one.

        An agent that has just restarted is usable in a moment, so its restart unseats no master.
        """
        return self.usable | self._renewed | self._addresses.local.bit

    def hears(self, peer: Address) -> bool:
        """Tell whether a peer's beats arrive here."""
        is_recent = self._clock.now < peer.liveness.received_s + self._inactivity_s
        return is_recent and peer.state not in SHUT_OUT

    def is_late(self, peer: Address) -> bool:
        """Tell whether the last beats of a peer did not come."""
        return self.late & peer.bit != 0

    def is_usable(self, peer: Address) -> bool:
        """Tell whether a peer is RUNNING and each of us hears the other."""
        return self.usable & peer.bit != 0

    def who_hears(self, peer: Address) -> Address | None:
        """Return the first usable peer that vouches for an address, None without one."""
        return next(self._addresses.each(self._believed(peer)), None)

    def runs_for_others(self, peer: Address) -> bool:
        """Tell whether a usable director hears an address and has its process list."""
        return self._vouching(peer) & self.directors & ~self._unlisting.of(peer) != 0

    def is_fresh(self, peer: Address) -> bool:
        """Tell whether the last beats of an address came to a usable peer."""
        return self._believed(peer) & ~self._missing.of(peer) != 0

    def is_shared(self, peer: Address) -> bool:
        """Tell whether two usable peers or more vouch for an address, a director among them."""
        vouching = self._vouching(peer)
        return vouching.bit_count() > 1 and vouching & self.directors != 0

    def believed_until_s(self, peer: Address) -> float:
        """Return until when it counts that others hear an address; for ever from two of them."""
        if self.is_shared(peer):
            return float("inf")
        is_outvoted = (self.usable & self.judges).bit_count() > 1
        since_s = max(peer.liveness.received_s, peer.liveness.shared_s, peer.liveness.unknown_s)
        return since_s + (ONE_AGAINST_TWO_S if is_outvoted else ONE_AGAINST_ONE_S)

    def _believed(self, peer: Address) -> Mask:
        vouching = self._vouching(peer)
        return vouching if vouching and self._clock.now < self.believed_until_s(peer) else 0

    def _vouching(self, peer: Address) -> Mask:
        return self.usable & self.judges & ~self._deaf.of(peer) & ~peer.bit
