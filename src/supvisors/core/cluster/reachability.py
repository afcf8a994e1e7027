"""Tracks which peers are reachable from this host, and which hosts those peers can reach.

A report that no director gives, or that a single one gives against the other peers, keeps a host
alive only for a limited time (docs/behaviour.md). The sets are current in every iteration of the
event loop, without visiting the peers whose heartbeats are on time.

Times are values of `Clock.now`, in seconds.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from supvisors.core.cluster.deadlines import Deadlines
from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.liveness_probes import PROBE_TICKS
from supvisors.core.cluster.peer_reports import ReportIndex
from supvisors.core.shared import Shared
from supvisors.core.state.address import ISOLATED_STATES, Address, PeerReport
from supvisors.core.state.address_set import EVERY_ADDRESS, NO_ADDRESSES, AddressSet
from supvisors.domain.model import AddressState

#: How long to trust a single peer that reaches a host, if another peer cannot reach it either. In
#: that case two network links have failed, or the peer is wrong.
ONE_AGAINST_TWO_S: Final = 600.0
#: The limit for a peer that is no director, if there is no other peer to ask.
ONE_AGAINST_ONE_S: Final = 3600.0


class Reachability:
    """The peers that this agent can reach, directly or according to other peers.

    A usable or queued peer is *steady* from a heartbeat until its heartbeats are late. Steady peers
    are ordered by their last heartbeat, so only the first one needs checking. Every other peer has
    a deadline.

    Args:
        tick_s: the time between two heartbeats.
        inactivity_s: how long a peer may be silent.

    Attributes:
        directors: the hosts that can send commands and, unless `core` is set, become master.
        core: the hosts in the option `core`.
        observers: the hosts that receive all heartbeats, so their reports on other hosts count.
        usable: the RUNNING peers with which heartbeats arrive in both directions.
        presumed_alive: the peers that this agent reports as reachable: their heartbeats arrive, or
            their agent is in the grace period of a restart.
        present: the hosts that count as reachable for the quorum: this host, the usable peers, and
            peers whose agent has just restarted, so that a restart does not depose the master.
        late: the peers whose last heartbeats are missing.
        relayed: the peers whose streams arrive through another peer.
        orphaned: the peers whose agents have outlived their supervisords.
    """

    def __init__(
        self, shared: Shared, tick_s: float, inactivity_s: float, directors: Directors
    ) -> None:
        self._addresses = shared.addresses
        self._clock = shared.clock
        self._late_s = PROBE_TICKS * tick_s
        self._inactivity_s = inactivity_s
        self._steady_s = min(self._late_s, inactivity_s)

        self._steady: OrderedDict[Address, None] = OrderedDict()
        self._reviews = Deadlines()
        self._unreachable_from = ReportIndex()
        self._late_at = ReportIndex()
        self._unlisted_at = ReportIndex()

        self._roles = directors
        self.directors = (
            shared.addresses.set_of(directors.names) if directors.names else EVERY_ADDRESS
        )
        self.core = shared.addresses.set_of(directors.core)
        self.observers = self.directors if directors.has_members else EVERY_ADDRESS

        self.usable = NO_ADDRESSES
        self.presumed_alive = NO_ADDRESSES
        self.late = NO_ADDRESSES
        self.relayed = NO_ADDRESSES
        self.orphaned = NO_ADDRESSES
        self.present = shared.addresses.local.as_set
        self._changed = NO_ADDRESSES

    # --- maintaining the sets --------------------------------------------------------------

    def advance(self) -> None:
        """Update the sets of reachable and late peers for the timeouts that have now expired."""
        now = self._clock.now
        steady = self._steady
        while steady and now >= (first := next(iter(steady))).liveness.received_s + self._steady_s:
            self._review(first)
        if due := self._reviews.take_due(now):
            for peer in self._addresses.of(due):
                self._review(peer)

    def take_changed(self) -> AddressSet:
        """Return the peers that may have changed since the last call."""
        changed = self._changed
        self._changed = NO_ADDRESSES
        return changed

    def _review(self, peer: Address) -> None:
        """Recompute whether a peer is reachable, late and so on, and schedule its next check.

        Call this after every change to the peer.
        """
        now = self._clock.now
        live = peer.liveness
        late_s = live.received_s + self._late_s
        inactive_s = live.received_s + self._inactivity_s
        one_way_s = live.reaches_us_s + self._inactivity_s
        settled_s = live.renewed_s + self._late_s

        runs = peer.state is AddressState.RUNNING
        is_usable = runs and now < inactive_s and now < one_way_s
        is_presumed_alive = peer.state not in ISOLATED_STATES and (
            now < inactive_s or now < live.grace_s
        )
        is_renewed = runs and not is_usable and now < settled_s

        self.usable = self.usable.with_member(peer, is_usable)
        self.presumed_alive = self.presumed_alive.with_member(peer, is_presumed_alive)
        self.late = self.late.with_member(peer, now >= late_s)
        self.relayed = self.relayed.with_member(peer, live.relay is not None)
        self.orphaned = self.orphaned.with_member(peer, peer.is_orphaned)
        self.present = self.present.with_member(peer, is_usable or is_renewed)
        self._changed |= peer.as_set

        # A peer whose heartbeats are on time needs no deadline of its own.
        is_one_way = (
            live.reaches_us_s != live.received_s or self._addresses.local in peer.report.unreachable
        )
        is_steady = (is_usable or peer.is_queued) and now < late_s and not is_one_way
        if is_steady and live.received_s == now:
            self._steady[peer] = None
            self._steady.move_to_end(peer)
        elif not is_steady:
            self._steady.pop(peer, None)

        times = (
            () if peer in self._steady else (late_s, inactive_s, one_way_s, settled_s, live.grace_s)
        )
        self._reviews.set(peer, min([at_s for at_s in times if at_s > now], default=None))

    def _set_report(self, peer: Address, report: PeerReport) -> None:
        before = peer.report
        peer.report = report
        if report != before:
            self._unreachable_from.update(peer, before.unreachable, report.unreachable)
            self._late_at.update(peer, before.late, report.late)
            self._unlisted_at.update(peer, before.unlisted, report.unlisted)

    # --- queries ---------------------------------------------------------------------------

    @property
    def peers(self) -> tuple[Address, ...]:
        """All addresses except the local one, in list order."""
        return self._addresses.peers

    def is_reachable(self, peer: Address) -> bool:
        """Return whether a peer's heartbeats arrive here."""
        is_recent = self._clock.now < peer.liveness.received_s + self._inactivity_s
        return is_recent and peer.state not in ISOLATED_STATES

    def is_late(self, peer: Address) -> bool:
        """Return whether a peer's last heartbeats are missing."""
        return peer in self.late

    def is_usable(self, peer: Address) -> bool:
        """Return whether a peer is RUNNING and heartbeats arrive in both directions."""
        return peer in self.usable

    def find_relay(self, peer: Address) -> Address | None:
        """Return a connected peer that can reach a host and forward its updates, or None."""
        return next(self._addresses.each(self._trusted_reporters(peer)), None)

    def runs_for_others(self, peer: Address) -> bool:
        """Return whether a connected director sees a host as RUNNING."""
        return bool((self._reporters(peer) & self.directors) - self._unlisted_at.of(peer))

    def is_fresh(self, peer: Address) -> bool:
        """Return whether another connected peer still receives a host's heartbeats on time."""
        return bool(self._trusted_reporters(peer) - self._late_at.of(peer))

    def is_confirmed(self, peer: Address) -> bool:
        """Return whether a connected director can reach a host, so that it counts as alive.

        If there are other peers to ask, one of them must agree.
        """
        reporters = self._reporters(peer)
        is_outvoted = len(reporters) == 1 and self._has_several_observers
        return reporters.intersects(self.directors) and not is_outvoted

    def trusted_until_s(self, peer: Address) -> float:
        """Return until when a host that only peers can reach is still considered alive."""
        if self.is_confirmed(peer):
            return float("inf")
        live = peer.liveness
        since_s = max(live.received_s, live.confirmed_s, live.unknown_s)
        return since_s + (ONE_AGAINST_TWO_S if self._has_several_observers else ONE_AGAINST_ONE_S)

    @property
    def _has_several_observers(self) -> bool:
        return self.usable.count_in(self.observers) > 1

    def _trusted_reporters(self, peer: Address) -> AddressSet:
        reporters = self._reporters(peer)
        return (
            reporters
            if reporters and self._clock.now < self.trusted_until_s(peer)
            else NO_ADDRESSES
        )

    def _reporters(self, peer: Address) -> AddressSet:
        return (self.usable & self.observers) - self._unreachable_from.of(peer) - peer.as_set
