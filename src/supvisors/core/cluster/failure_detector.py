"""Decides whether a host is lost, and checks again before each resulting command.

Only the master declares a loss (semantics, section 4). Four conditions must hold at that time, and
again whenever a process is started because of the loss:

- The master has a quorum, and has had it long enough for the host to reconnect.
- No usable peer can reach the host.
- No heartbeat of the host has arrived since.
- Its supervisord does not respond to liveness probes.

In NATS mode, the master must also have renewed its lease after these conditions became true. Times
are values of `Clock.now`, in seconds.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from supvisors.core.cluster.host_loss import HostLosses
from supvisors.core.cluster.leadership import Leadership
from supvisors.core.cluster.lease import Lease
from supvisors.core.cluster.liveness_probes import LivenessProbes
from supvisors.core.cluster.membership import Membership, PeerLimits
from supvisors.core.cluster.reachability import ONE_AGAINST_TWO_S
from supvisors.core.protocol.messages import AbsentPeer
from supvisors.core.shared import Shared
from supvisors.core.state.address import ISOLATED_STATES, Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.domain.model import AddressState


class FailureDetector:
    """Decides when an unreachable host counts as dead (lost), so that failover can begin.

    Only the master decides. The other agents apply its decisions.
    """

    def __init__(
        self,
        shared: Shared,
        limits: PeerLimits,
        membership: Membership,
        leadership: Leadership,
        losses: HostLosses,
        probes: LivenessProbes,
        lease: Lease | None = None,
    ) -> None:
        self._clock = shared.clock
        self._local = shared.addresses.local
        self.limits = limits
        self._membership = membership
        self._leadership = leadership
        self._losses = losses
        self._probes = probes
        self._lease = lease

        #: The hosts whose loss waits for a lease renewal: since when, and their last heartbeat
        #: time.
        self._suspects: dict[Address, tuple[float, float]] = {}
        self._quorum_s: float | None = None
        self._checked_s = 0.0
        self._addresses = shared.addresses
        #: The peers that have changed since the last tick.
        self._changed = NO_ADDRESSES

    def advance(
        self, changed: AddressSet, *, has_quorum: bool, is_new: bool, is_tick: bool
    ) -> None:
        """Declare hosts lost as the master, or apply the master's declarations as a follower.

        Args:
            changed: the peers that may have changed since the last call.
            is_new: whether the master has just changed.
        """
        now = self._clock.now
        wall_ns = self._clock.wall_ns
        self._checked_s = now

        if not has_quorum:
            self._quorum_s = None
        elif self._quorum_s is None:
            self._quorum_s = now
        master = self._leadership.master

        self._changed |= self._probes.outdated_targets(changed)
        if is_tick:
            self._probes.update_targets(self._changed, is_due=self._should_probe())
            self._changed = NO_ADDRESSES

        self._membership.set_silent_for_master(
            master.report.silent if master is not None else NO_ADDRESSES
        )
        if master is self._local:
            for peer in self._losses.declare(wall_ns, is_new, self._confirm):
                if self._probes.is_dead(peer) and not peer.has_left:
                    self._membership.mark_abandoned(peer)
                if self.limits.auto_fence and not peer.has_left:
                    self._membership.set_fenced(peer, True, auto=True)
        elif master is not None:
            self._losses.follow_master(master, wall_ns)

    def _confirm(self, peer: Address) -> bool:
        """Return whether a host may be declared dead now. In NATS mode, renew the lease first.

        A master that is partitioned with a single NATS server receives no heartbeats, although its
        lease has not expired yet. The renewal rules out that case.
        """
        suspected = self._suspects.pop(peer, None)
        if not self.is_certain(peer):
            return False
        if self._lease is None or peer.state in ISOLATED_STATES or peer.has_left:
            return True
        if suspected is None or suspected[1] != peer.liveness.received_s:
            suspected = self._clock.now, peer.liveness.received_s
            self._lease.renew_soon()
        if self._lease.renewed_s >= suspected[0]:
            return True
        self._suspects[peer] = suspected
        return False

    # --- checks before acting --------------------------------------------------------------

    @property
    def quorum_since_s(self) -> float | None:
        """When this agent last gained a quorum, or None while it has none."""
        return self._quorum_s

    def is_certain(self, peer: Address) -> bool:
        """Return whether there is no sign that a host is still alive.

        A host that is isolated always counts as gone.
        """
        if peer.state in ISOLATED_STATES:
            return True

        # During an upgrade, a host can return from a restart with a version that we cannot read.
        if self._probes.uses_other_version(peer):
            return False
        if peer.has_left:
            return True

        if peer.state is not AddressState.SILENT or self._quorum_s is None:
            return False
        if self._membership.is_held:
            return False

        if self._probes.is_dead(peer):
            return not self._membership.is_fresh(peer)

        # This agent has only just gained its quorum, so the host may still be connecting to it.
        if self._checked_s < self._quorum_s + self.limits.connect_s:
            return False

        # A host whose snapshot did not arrive is SILENT, even if it sends heartbeats and its
        # processes run.
        is_reachable = (
            self._membership.is_reachable(peer) or self._membership.find_relay(peer) is not None
        )
        if is_reachable or self._probes.may_be_alive(peer):
            return False

        return self._follower_probe_result(peer, self._follower_probe_results()) is None

    def is_lost(self, address: Address) -> bool:
        """Return whether a host was declared lost and still shows no sign of life."""
        return address.name in self._losses.known and self.is_certain(address)

    def is_in_doubt(self, address: Address) -> bool:
        """Return whether a host is not lost, but its known process states may be outdated."""
        if address is self._local or self.is_lost(address):
            return False
        stream = address.stream
        is_loaded = stream.loaded_incarnation == address.incarnation and not stream.has_gap
        is_late = address in self._membership.late and address.liveness.relay is None
        is_late = is_late and not self._membership.is_late_among_many(address)
        return is_late or not (address.is_followed and is_loaded)

    def unlisted(self) -> Address | None:
        """Return a host that is RUNNING for peers but whose processes are unknown here, or None."""
        unknown = self._losses.unlisted - self._addresses.in_state(*ISOLATED_STATES)
        return next(filter(self._membership.runs_for_others, self._addresses.each(unknown)), None)

    # --- data for heartbeats ---------------------------------------------------------------

    @property
    def silent(self) -> AddressSet:
        """The peers that send no heartbeats (SILENT) or are excluded (ISOLATED)."""
        return (
            self._addresses.in_state(AddressState.SILENT, AddressState.ISOLATED)
            - self._local.as_set
        )

    def away(self, *, names_all: bool) -> Iterator[AbsentPeer]:
        """Yield the hosts that send no heartbeats although their supervisord responds to probes.

        Each result includes the state of the host's agent.

        Args:
            names_all: also yield all other silent hosts.
        """
        reported = self._follower_probe_results()
        alive = self._probes.responding | self._addresses.set_of(reported)
        for peer in self._addresses.of(self.silent if names_all else self.silent & alive):
            result = self._probe_result(peer) or self._follower_probe_result(peer, reported)
            if result is not None or names_all:
                yield result or AbsentPeer(peer.name)

    def probe_results(self) -> Iterator[AbsentPeer]:
        """Yield the hosts whose heartbeats are late but whose supervisord responds to our probes.

        Followers report these hosts to the master, which may be unable to reach them itself.
        """
        late = self._addresses.of(self._membership.late & self._probes.responding)
        return filter(None, map(self._probe_result, late))

    def _probe_result(self, peer: Address) -> AbsentPeer | None:
        result = self._probes.latest_response(peer)
        return (
            AbsentPeer(peer.name, result.agent or "runs", result.why)
            if result is not None
            else None
        )

    def _follower_probe_result(
        self, peer: Address, reported: Mapping[str, AbsentPeer]
    ) -> AbsentPeer | None:
        """Return another agent's recent report that a host's supervisord is alive, or None.

        Such a report is trusted only for a limited time.
        """
        is_over = self._clock.now >= self._probes.last_sign_s(peer) + ONE_AGAINST_TWO_S
        return None if is_over or self._probes.is_dead(peer) else reported.get(peer.name)

    def _follower_probe_results(self) -> dict[str, AbsentPeer]:
        """Return, by host name, other agents' reports that a host's supervisord is alive.

        If several agents report on one host, the first in the address list is used.
        """
        followers = self._addresses.of(self._membership.usable & self._membership.reporting_probes)
        heartbeats = [
            follower.heartbeat for follower in reversed(followers) if follower.heartbeat is not None
        ]
        return {away.address: away for heartbeat in heartbeats for away in heartbeat.away}

    def known_away(self) -> tuple[AbsentPeer, ...]:
        """Return the hosts that send no heartbeats, each with the known state of its agent.

        The list comes from the master. If this agent is the master or has none, it has only the
        hosts whose supervisord is known here to be alive.
        """
        master = self._leadership.master
        if master is None or master is self._local:
            return tuple(self.away(names_all=False))
        return master.heartbeat.away if master.heartbeat is not None else ()

    def _should_probe(self) -> bool:
        """Return whether this agent must send liveness probes to the other hosts' supervisords.

        It must if it is the master, is next in line, or has no master.
        """
        master = self._leadership.master
        if master is None or master is self._local:
            return True
        before = (self._membership.usable & AddressSet.below(self._local.index)) - master.as_set
        return (before & self._membership.observers) <= self._membership.late
