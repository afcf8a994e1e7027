"""Drives the state of each peer from heartbeats, timeouts, fences and leave notices.

Only heartbeats, or their absence, show whether a host is alive (semantics, section 3). A host that
other peers can still reach is not gone, but a single peer's report is trusted only for a limited
time. Messages from an isolated host are ignored, except to learn that it has unfenced this host.

Times are values of `Clock.now`, in seconds.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace
from typing import Final

from supvisors.core.cluster.absences import Absences
from supvisors.core.cluster.deadlines import Deadlines
from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.fences import Fences
from supvisors.core.cluster.liveness_probes import LivenessProbes
from supvisors.core.cluster.peer_reports import member_report, report_of, shares_indexes
from supvisors.core.cluster.reachability import Reachability
from supvisors.core.cluster.roster import Roster
from supvisors.core.protocol.inputs import HeartbeatReceived, NatsLink
from supvisors.core.protocol.messages import Fence, Heartbeat
from supvisors.core.protocol.outputs import CutLink, PersistFences, RestoreLink
from supvisors.core.shared import Shared
from supvisors.core.state.address import (
    ISOLATED_STATES,
    NEVER,
    SETTLED_STATES,
    Address,
    AddressTrigger,
    PeerReport,
)
from supvisors.core.state.address_set import EVERY_ADDRESS, NO_ADDRESSES, AddressSet
from supvisors.domain.model import AddressState

#: The longest grace period that a leave notice may request. Agents request 15 s.
GRACE_S_MAX: Final = 60
#: If more hosts than both of these limits fall silent together, a NATS server has probably failed.
MASS_COUNT: Final = 5
MASS_SHARE: Final = 0.02
#: How much longer startup waits for the snapshots of hosts that have connected. Without them, the
#: master could start programs that already run on these hosts.
SNAPSHOTS_WAIT_S: Final = 30.0
_FOREVER_S: Final = float("inf")


@dataclass(frozen=True, slots=True)
class PeerLimits:
    """The options of `[supvisors]` that control when a peer is considered gone.

    Attributes:
        inactivity_ticks: the number of heartbeats that a peer may miss.
        synchro_timeout_s: how long to wait for a host's first heartbeat.
    """

    tick_period_s: float = 1.0
    inactivity_ticks: int = 5
    synchro_timeout_s: float = 15.0
    auto_fence: bool = False

    @property
    def inactivity_s(self) -> float:
        return self.tick_period_s * self.inactivity_ticks

    @property
    def connect_s(self) -> float:
        """The time allowed to connect or to send a snapshot, which fast ticks do not speed up."""
        return max(self.tick_period_s, 1.0) * self.inactivity_ticks


class Membership(Reachability):
    """Updates each peer's state (RUNNING, SILENT, ...) from its heartbeats and from timeouts.

    Attributes:
        needs_long_form: the peers that need heartbeats with names instead of index sets.
        leaving: the peers whose last heartbeat was a leave notice.
        departing: the peers whose last heartbeat reported that they are shutting down on their own.
        reporting_probes: the followers whose last heartbeat had probe results.
        fences: the known fence records.
        dropped: the number of dropped messages, by sender.
        dropped_s: when the last message was dropped, by sender.
        assembled: every peer is usable, silent or isolated, or the wait has timed out. Once true,
            it stays true.
        start_s: when this agent started.
        due_s: when `check_timeouts` must be called next, or None.
        list_timeout_s: how long a peer may stay CHECKING after its snapshot was requested.
    """

    def __init__(
        self,
        shared: Shared,
        limits: PeerLimits,
        absences: Absences,
        probes: LivenessProbes,
        directors: Directors,
        roster: Roster,
    ) -> None:
        super().__init__(shared, limits.tick_period_s, limits.inactivity_s, directors)
        self._local = shared.addresses.local
        self._limits = limits
        #: The hosts for which startup waits.
        self._awaited = self.core or EVERY_ADDRESS
        self._roster = roster
        self._absences = absences
        self._probes = probes
        self._publisher = shared.publisher
        self._outbox = shared.outbox

        self.fences = Fences()
        self._expiries = Deadlines()
        self._away = NO_ADDRESSES
        self._fencing = NO_ADDRESSES
        self.needs_long_form = NO_ADDRESSES
        self.leaving = NO_ADDRESSES
        self.reporting_probes = NO_ADDRESSES
        self.departing = NO_ADDRESSES

        self.start_s = 0.0
        # While a large cluster starts, members' snapshots can be late although their heartbeats are
        # on time.
        patience_s = limits.synchro_timeout_s if directors.has_members else 0.0
        self.list_timeout_s = max(limits.connect_s, patience_s)

        #: Until when timeouts are suspended, and when a mass silence may suspend them again (None
        #: without NATS).
        self._held_s = NEVER
        self._mass_s: float | None = None
        self._is_held_by_backlog = False

        self.dropped: dict[str, int] = {}
        self.dropped_s: dict[str, float] = {}
        self.assembled = False
        self.due_s: float | None = None

    def start(self, fences: tuple[Fence, ...]) -> None:
        """Start waiting for the peers' heartbeats, and isolate the hosts saved as excluded."""
        self.start_s = self._clock.now
        self.fences = Fences(fences)
        for peer in self.peers:
            peer.liveness.unknown_s = self._clock.now
            self._review(peer)
        for fence in self.fences.all():
            self._apply_fence(fence)

    def postpone(self, pause_s: float) -> None:
        """Extend all timeouts by the length of a pause of this agent."""
        for peer in self.peers:
            peer.liveness.postpone(pause_s)
            self._review(peer)

    def link(self, link: NatsLink) -> None:
        """Suspend timeouts while NATS is unreachable, and until the peers can have reconnected."""
        # A connection that is up is reported again while its messages are delayed.
        self._is_held_by_backlog = link.is_up and not self.is_nats_down
        self._held_s = self._clock.now + self._limits.connect_s if link.is_up else _FOREVER_S
        self._mass_s = NEVER

    @property
    def voters(self) -> AddressSet:
        """The directors that take part in elections."""
        return self.core or self.directors

    @property
    def has_just_started(self) -> bool:
        """Whether a peer that is up may not have had the time to connect to this agent yet."""
        return self._clock.now < self.start_s + self._limits.connect_s

    @property
    def is_held(self) -> bool:
        """Whether peer timeouts are suspended, because a NATS outage may explain the silence."""
        return self._clock.now < self._held_s

    @property
    def has_backlog(self) -> bool:
        """Whether this agent has recently been behind with the members' messages."""
        return self.is_held and self._is_held_by_backlog

    @property
    def is_nats_down(self) -> bool:
        """Whether no NATS server responds."""
        return self._held_s == _FOREVER_S

    @property
    def is_fenced_out(self) -> bool:
        """Whether a live director has excluded this host from the cluster."""
        oldest_s = self._clock.now - self._limits.inactivity_s
        isolated = self._addresses.in_state(AddressState.ISOLATED) & self.directors
        return any(
            peer.liveness.is_isolated_mutually and self.dropped_s.get(peer.name, NEVER) > oldest_s
            for peer in self._addresses.of(isolated)
        )

    # --- adding and removing hosts ---------------------------------------------------------

    def add(self, name: str) -> Address:
        """Start waiting for a host that was added to the cluster."""
        peer = self._addresses.add(name)
        self.dropped.pop(name, None)
        peer.liveness.unknown_s = self._clock.now
        for observer in self._addresses.of((self._addresses.others & self.observers) - peer.as_set):
            self._set_report(
                observer,
                observer.report._replace(unreachable=observer.report.unreachable | peer.as_set),
            )
        self._review(peer)
        self._publisher.address(peer)
        return peer

    def remove(self, peer: Address) -> None:
        """Publish that a host was removed from the cluster, and stop tracking it."""
        self.step(peer, AddressTrigger.REMOVED)
        self._publisher.removed(peer)
        self.forget(peer)

    def forget(self, peer: Address) -> None:
        """Stop tracking an address without publishing anything about it."""
        self._addresses.remove(peer)
        self._set_report(peer, PeerReport())
        peer.forget()
        self._review(peer)
        self.late -= peer.as_set
        self.needs_long_form -= peer.as_set

    def set_directors(self, directors: AddressSet) -> None:
        """Set the directors, in the star topology or in NATS mode."""
        changed = (directors ^ self.directors) & self._addresses.others
        self.directors = directors
        self.observers = directors
        for peer in self._addresses.of(changed):
            if peer.heartbeat is not None:  # a heartbeat is read according to its sender's role
                self._read_report(peer, peer.heartbeat)
                self._compare_list(peer, peer.heartbeat)

    def restore_fences(self, fences: tuple[Fence, ...]) -> None:
        """Merge a backup's records of excluded (fenced) hosts, including those of removed hosts."""
        self._merge(self._local, fences)

    def apply_fences(self, names: Collection[str]) -> None:
        """Disconnect those of the named hosts that are recorded as excluded from the cluster.

        This also covers a host that was removed and added again.
        """
        for fence in self.fences.all():
            if fence.fenced and fence.address in names:
                self._apply_fence(fence)

    def compare_lists(self) -> None:
        """Recompute which peers need host names instead of list indexes in our heartbeats.

        Call this after the local address list has changed.
        """
        for peer in self._addresses.of(self._addresses.others & self.observers):
            if peer.heartbeat is not None:
                self._compare_list(peer, peer.heartbeat)

    def _compare_list(self, peer: Address, heartbeat: Heartbeat) -> None:
        differs = self._differs(peer, heartbeat)
        self.needs_long_form = self.needs_long_form.with_member(peer, differs)
        self._review(peer)

    # --- inputs ----------------------------------------------------------------------------

    def step(self, address: Address, trigger: AddressTrigger) -> bool:
        """Apply an event to a host's state machine. If its state changes, publish it.

        Return whether the state changed.
        """
        before = address.state
        if not self._addresses.fire(address, trigger):
            return False
        if address is not self._local:
            self._review(address)

        self._outbox.note(
            "host state changed",
            ("address", address.name),
            ("from", before.name),
            ("to", address.state.name),
            ("because", trigger.value),
            code="host_state_changed",
            unlogged=(("cause", trigger.name.lower()), ("first_ms", address.local_time_ms)),
        )
        self._publisher.address(address)
        if before is AddressState.RUNNING and address.state is AddressState.SILENT:
            self._merge_ignored_fences()
        return True

    def drop(self, name: str, why: str) -> None:
        """Count a dropped message, and log the first one from each sender."""
        self.dropped_s[name] = self._clock.now
        if name not in self.dropped:
            self._outbox.note(f"message dropped: {why}", ("address", name), level="warn")
        self.dropped[name] = self.dropped.get(name, 0) + 1

    def handle_if_unchanged(self, peer: Address, received: HeartbeatReceived) -> bool:
        """Handle a heartbeat with the same content as the previous one, and return True.

        Return False without doing anything if the heartbeat needs full processing.

        This is the fast path: nearly all heartbeats are repeats, and every peer sends one per
        second.
        """
        heartbeat = received.heartbeat
        last = peer.heartbeat
        live = peer.liveness
        stream = peer.stream
        is_loaded = stream.loaded_incarnation == peer.incarnation and not stream.has_gap

        if (
            last is None
            or not (is_loaded if peer.state is AddressState.RUNNING else peer.is_queued)
            or received.incarnation != peer.incarnation
            or live.relay is not None
            or heartbeat.number <= last.number
            or not heartbeat.repeats(last)
        ):
            return False

        peer.set_times(received.remote_ms, received.local_ms)
        peer.heartbeat = heartbeat
        live.received_s = self._clock.now
        if self._local not in peer.report.unreachable:
            live.reaches_us_s = live.received_s
        if peer in self._steady:
            self._steady.move_to_end(peer)
        else:
            self._review(peer)
        return True

    def heartbeat(self, peer: Address, received: HeartbeatReceived) -> None:
        """Handle a peer's heartbeat."""
        heartbeat = received.heartbeat
        if self._is_old(peer, received.incarnation, heartbeat) or self._drop_if_shut_out(
            peer, heartbeat
        ):
            return

        # The peer has fenced this host, which isolates the two from each other.
        if self._fences_us(heartbeat):
            peer.liveness.is_isolated_mutually = peer.state is not AddressState.ISOLATING
            self.dropped_s[peer.name] = self._clock.now
            self.step(peer, AddressTrigger.FENCED_BY_PEER)
            return

        self._remember(peer, received, heartbeat)
        self._merge(peer, heartbeat.fences)
        self._absences.merge(heartbeat.absences)
        if peer.state not in ISOLATED_STATES:
            self._update_state(peer, heartbeat)
        self._review(peer)

    def introduce(self, peer: Address, incarnation: str, secret: str) -> None:
        """Record the run ID and liveness probe secret of a peer, as reported by another host.

        They normally come from the peer's own heartbeats.
        """
        peer.introduce(incarnation, secret)
        self._review(peer)

    def await_list(self, peer: Address, *, is_asked: bool) -> None:
        """Start the timeout for a peer's process snapshot, or suspend it if not `is_asked` yet."""
        peer.liveness.asked_s = self._clock.now if is_asked else float("inf")
        self._review(peer)

    def set_silent_for_master(self, away: AddressSet) -> None:
        """Record the hosts that the master cannot reach, so that startup does not wait for them."""
        self._away = away

    def mark_abandoned(self, peer: Address) -> None:
        """Record that a host's programs may run unmonitored: its supervisord and agent are gone."""
        peer.liveness.is_abandoned = True

    def set_fenced(self, address: Address, fenced: bool, auto: bool = False) -> None:
        """Exclude (fence) a peer from the cluster or readmit it, and save the decision.

        Args:
            auto: the peer is fenced because it is silent, not by an operator.
        """
        own = self._local.name
        if address is self._local or not self.fences.set_fenced(address.name, fenced, own, auto):
            return
        reason = "host fenced" if fenced else "host unfenced"
        code = "host_fenced" if fenced else "host_unfenced"
        self._outbox.note(reason, ("address", address.name), ("by", own), ("auto", auto), code=code)
        self._outbox.emit(PersistFences(self.fences.all()))
        (record,) = (f for f in self.fences.all() if f.address == address.name)
        self._apply_fence(record)

    def check_timeouts(self) -> None:
        """Apply the timeouts that have expired, and set `due_s` to the next one."""
        now = self._clock.now
        limits = self._limits
        in_state = self._addresses.in_state
        self._hold_on_mass_silence()

        if not self.is_held:
            doubted = in_state(AddressState.RUNNING) & self.late
            if unknown := in_state(AddressState.UNKNOWN):
                doubted |= unknown & (self._away | self._absences.unawaited)
            due = (self._expiries.take_due(now) | doubted) & self._addresses.others
            for peer in self._addresses.of(due):
                self._check_peer(peer, now)
                self._review(peer)

        assembled_s = self.start_s + limits.synchro_timeout_s
        if not self.assembled and in_state(AddressState.CHECKING) & self._addresses.others:
            assembled_s += SNAPSHOTS_WAIT_S
        self.assembled = self.assembled or now >= assembled_s or self._has_met_all()

        dues = [self._expiries.next_s, None if self.assembled else assembled_s]
        if self.is_held:
            dues[0] = None if self.is_nats_down else self._held_s
        if self._steady:
            dues.append(next(iter(self._steady)).liveness.received_s + limits.inactivity_s)
        self.due_s = min([due_s for due_s in dues if due_s is not None], default=None)

    def is_late_among_many(self, peer: Address) -> bool:
        """Return whether a late member has not timed out yet, and many other hosts are late too.

        The usual cause is that this agent is behind with its messages. Evaluating the programs of
        all these hosts again would increase that backlog. This applies only if failover would wait
        for all of them to time out. Otherwise it could choose one that has failed too.
        """
        if not (self.is_held or self._may_hold()):
            return False
        late = self.late & self._addresses.in_state(AddressState.RUNNING)
        return peer not in self.observers and self.is_reachable(peer) and self._are_many(len(late))

    def _may_hold(self) -> bool:
        return self._mass_s is not None and self._clock.now >= self._mass_s

    def _are_many(self, count: int) -> bool:
        return count > max(MASS_COUNT, MASS_SHARE * len(self._addresses))

    def _hold_on_mass_silence(self) -> None:
        """Extend the heartbeat timeout once if many hosts stop sending at the same time.

        They may be switching to another NATS server.
        """
        now = self._clock.now
        limit_s = self._limits.connect_s
        if self.is_held or not self._may_hold():
            return

        connected = self._addresses.in_state(AddressState.CHECKING, AddressState.RUNNING)
        late = (connected & self.late) - self.relayed
        count = len(late) if late - self.presumed_alive else 0  # once the first one is due

        if self._are_many(count):
            self._held_s = now + limit_s
            self._mass_s = now + 3 * limit_s
            reason = (
                "many hosts stopped responding at once; waiting one more inactivity timeout "
                "before marking them SILENT"
            )
            self._outbox.note(reason, ("hosts", count), level="warn")

    def _check_peer(self, peer: Address, now: float) -> None:
        """Change a peer's state if one of its timeouts has expired.

        Deadlines must be computed exactly as in `_expiry_s`, to avoid rounding differences.
        """
        limits = self._limits
        live = peer.liveness
        match peer.state:
            case AddressState.UNKNOWN if now >= self._first_heartbeat_due_s(peer):
                self.step(peer, AddressTrigger.ABSENT)
            case AddressState.UNKNOWN if peer in self._absences.unawaited:
                self.step(peer, AddressTrigger.NOT_EXPECTED)
            case AddressState.UNKNOWN if peer in self._away and peer.heartbeat is None:
                self.step(peer, AddressTrigger.SILENT_FOR_MASTER)
            case AddressState.CHECKING if now < live.grace_s:
                pass
            case AddressState.CHECKING if now >= live.received_s + limits.inactivity_s:
                self.step(peer, AddressTrigger.INACTIVE)
            case AddressState.CHECKING if now >= live.asked_s + self.list_timeout_s:
                self.step(peer, AddressTrigger.CHECK_FAILED)
            case AddressState.RUNNING if now >= live.received_s + limits.inactivity_s:
                self._check_silence(peer)
            case AddressState.RUNNING if self._probes.is_dead(peer) and not peer.is_orphaned:
                self._check_death(peer)
            case AddressState.SILENT if peer.is_orphaned and now >= self._kept_until_s(peer):
                self._abandon(peer)

    def _has_met_all(self) -> bool:
        """Return whether the wait at startup is over: all peers are usable, SILENT or ISOLATED.

        A peer outside the core counts only while its processes are being fetched, because they may
        include programs that the master would otherwise start a second time.
        """
        in_state = self._addresses.in_state
        gone = in_state(AddressState.SILENT, AddressState.ISOLATED)
        awaited = self._addresses.others & (self._awaited | in_state(AddressState.CHECKING))
        return self._local.state in SETTLED_STATES and awaited <= self.usable | gone

    def _first_heartbeat_due_s(self, peer: Address) -> float:
        """Return when a peer that has sent no heartbeat yet becomes SILENT.

        Programs that last ran on a peer wait for this, so a peer outside the core gets no more time
        than it needs to connect.
        """
        timeout_s = self._limits.synchro_timeout_s
        if peer not in self._awaited:
            timeout_s = min(timeout_s, self._limits.connect_s)
        return peer.liveness.unknown_s + timeout_s

    def _review(self, peer: Address) -> None:
        super()._review(peer)
        self._expiries.set(peer, None if peer in self._steady else self._expiry_s(peer))

    # --- handling one heartbeat ------------------------------------------------------------

    def _is_old(self, peer: Address, incarnation: str, heartbeat: Heartbeat) -> bool:
        """Return whether a heartbeat arrived after a newer one or after the leave notice."""
        if incarnation == peer.liveness.gone_incarnation:
            return True
        last = peer.heartbeat
        return (
            incarnation == peer.incarnation and last is not None and heartbeat.number <= last.number
        )

    def _drop_if_shut_out(self, peer: Address, heartbeat: Heartbeat) -> bool:
        if peer.state not in ISOLATED_STATES:
            return False
        if not peer.liveness.is_isolated_mutually or self._fences_us(heartbeat):
            self.drop(peer.name, "the sender is isolated")
            return True
        peer.liveness.is_isolated_mutually = False
        peer.liveness.unknown_s = self._clock.now
        self.step(peer, AddressTrigger.UNFENCED_BY_PEER)
        return False

    def _fences_us(self, heartbeat: Heartbeat) -> bool:
        return any(fence.fenced and fence.address == self._local.name for fence in heartbeat.fences)

    def _remember(self, peer: Address, received: HeartbeatReceived, heartbeat: Heartbeat) -> None:
        now = self._clock.now
        live = peer.liveness
        peer.set_times(received.remote_ms, received.local_ms)

        if received.incarnation != peer.incarnation:
            if peer.incarnation:
                self._outbox.note(
                    "a host's agent restarted",
                    ("address", peer.name),
                    ("boot", received.incarnation),
                    code="agent_restarted",
                )
            live.renewed_s = now if self.is_usable(peer) else NEVER
            live.reaches_us_s = NEVER
            if received.incarnation == peer.stream.loaded_incarnation:
                # Delayed heartbeats of a dead agent made the bus discard this snapshot's position.
                peer.stream.invalidate()

        if heartbeat.orphaned and now >= live.received_s + self._limits.inactivity_s:
            # It stays SILENT, so no state change would trigger a new snapshot.
            peer.stream.invalidate()

        self._absences.compare(peer, heartbeat.absences_sum)
        peer.incarnation = received.incarnation
        peer.heartbeat = heartbeat
        peer.secret = heartbeat.probe_secret
        peer.stall = heartbeat.stall
        live.received_s = now
        live.relay = None
        live.is_abandoned = False

        self._read_report(peer, heartbeat)
        if self._local not in peer.report.unreachable:
            live.reaches_us_s = now

        self.needs_long_form = self.needs_long_form.with_member(
            peer, self._differs(peer, heartbeat)
        )
        self.leaving = self.leaving.with_member(peer, bool(heartbeat.leaving))
        self.departing = self.departing.with_member(peer, heartbeat.is_departing)
        self.reporting_probes = self.reporting_probes.with_member(
            peer, bool(heartbeat.away) and not heartbeat.leads
        )
        self._fencing = self._fencing.with_member(peer, bool(heartbeat.fences))

    def _are_observers(self, peer: Address) -> bool:
        """Return whether a peer and this host both receive the heartbeats of all hosts."""
        return peer in self.observers and not self._roles.is_member

    def _read_report(self, peer: Address, heartbeat: Heartbeat) -> None:
        ours = self._roster.digests
        if not self._are_observers(peer):
            report = member_report(peer, heartbeat, self._addresses, self.directors)
            # A sender that considers itself a director sends index sets instead of names.
            if shares_indexes(heartbeat, ours):
                unreachable = report_of(peer, heartbeat, self._addresses, ours).unreachable
                report = PeerReport(unreachable & self.directors)
            self._set_report(peer, report)
        elif (
            not self._roster.is_changing(heartbeat)
            or shares_indexes(heartbeat, ours)
            or heartbeat.running
        ):
            self._set_report(peer, report_of(peer, heartbeat, self._addresses, ours))
        # Otherwise its indexes refer to another roster. It sends names once it gets our heartbeat.

    def _differs(self, peer: Address, heartbeat: Heartbeat) -> bool:
        """Return whether a peer needs our heartbeats in long form, with host names spelled out.

        That is the case if its address list or its options differ from ours.
        """
        ours = self._roster.digests
        if not self._are_observers(peer):
            return self._roles.is_member and heartbeat.digests.settings != ours.settings
        return not shares_indexes(heartbeat, ours) or heartbeat.digests.settings != ours.settings

    def _update_state(self, peer: Address, heartbeat: Heartbeat) -> None:
        if heartbeat.leaving is not None:
            self._handle_leave_notice(peer, heartbeat)
            return
        if heartbeat.orphaned:
            self.step(peer, AddressTrigger.ORPHANED)
            return
        if self.step(peer, AddressTrigger.HEARTBEAT):
            peer.liveness.checking_s = self._clock.now
            peer.liveness.asked_s = self._clock.now
            peer.stream.invalidate()

    def _handle_leave_notice(self, peer: Address, heartbeat: Heartbeat) -> None:
        self._outbox.note(
            "leave notice received",
            ("address", peer.name),
            ("leaving", heartbeat.leaving),
            ("grace_s", heartbeat.grace_s),
        )
        if heartbeat.leaving == "agent":
            peer.liveness.grace_s = self._clock.now + min(heartbeat.grace_s, GRACE_S_MAX)
            return
        peer.liveness.gone_incarnation = peer.incarnation
        peer.liveness.received_s = NEVER
        self.step(peer, AddressTrigger.LEFT)

    # --- fences ----------------------------------------------------------------------------

    def _merge(self, sender: Address, fences: tuple[Fence, ...]) -> None:
        """Merge, save and apply a peer's records of excluded (fenced) hosts."""
        if not fences:
            return
        higher = self.fences.merge(fence for fence in fences if self._accepts_fence(fence))
        if higher:
            self._outbox.emit(PersistFences(self.fences.all()))
        for fence in higher:
            reason = "host fenced" if fence.fenced else "host unfenced"
            code = "host_fenced" if fence.fenced else "host_unfenced"
            source = () if fence.by == sender.name else (("reported_by", sender.name),)
            self._outbox.note(
                reason, ("address", fence.address), ("by", fence.by), *source, code=code
            )
            self._apply_fence(fence)

    def _merge_ignored_fences(self) -> None:
        """Apply the peers' exclusions of a host that were ignored while the host was reachable.

        An automatic exclusion (fence) is ignored while its host is RUNNING, so this is called when
        a host becomes SILENT. A later heartbeat would not apply it, because unchanged heartbeats
        are not processed.
        """
        for peer in self._addresses.of(self.usable & self._fencing):
            assert peer.heartbeat is not None, f"{peer.name} is usable but has sent no heartbeat"
            self._merge(peer, peer.heartbeat.fences)

    def _accepts_fence(self, fence: Fence) -> bool:
        """Return whether to apply another agent's record that excludes (fences) or readmits a host.

        An agent never isolates itself. An automatic fence of a RUNNING peer is ignored too: after a
        partition in which both sides fenced each other, it would separate hosts that are connected.
        """
        if fence.address == self._local.name:
            return False
        peer = self._addresses.get(fence.address)
        if peer is None and self._roles.is_member:
            return False
        runs = peer is not None and peer.state is AddressState.RUNNING
        return not (fence.fenced and fence.auto and runs)

    def _apply_fence(self, fence: Fence) -> None:
        peer = self._addresses.peer(fence.address)
        if peer is None:
            return
        if fence.fenced:
            peer.liveness.is_isolated_mutually = False
            if self.step(peer, AddressTrigger.FENCED) or peer.state is AddressState.ISOLATED:
                self._outbox.emit(CutLink(peer.name))
        elif not peer.liveness.is_isolated_mutually and peer.state in ISOLATED_STATES:
            peer.liveness.unknown_s = self._clock.now
            self._outbox.emit(RestoreLink(peer.name))
            self.step(peer, AddressTrigger.UNFENCED)

    # --- silence ---------------------------------------------------------------------------

    def _check_silence(self, peer: Address) -> None:
        now = self._clock.now
        if now < peer.liveness.grace_s:
            return

        if self.is_confirmed(peer):
            peer.liveness.confirmed_s = now

        relay = self.find_relay(peer)
        if relay is not None:
            if (
                now
                < peer.liveness.received_s + self._limits.inactivity_s + self._limits.tick_period_s
            ):
                return  # That peer's own timeout may expire within this tick.
            if peer.liveness.relay is None:
                self._outbox.note(
                    "host is not directly reachable; receiving its state through another host",
                    ("address", peer.name),
                    ("through", relay.name),
                    level="warn",
                )
            peer.liveness.relay = relay.name
        else:
            peer.liveness.relay = None
            self.step(peer, AddressTrigger.INACTIVE)

    def _check_death(self, peer: Address) -> None:
        """Mark a peer as SILENT early if its supervisord is dead and two heartbeats are missing."""
        is_overdue = self._clock.now >= peer.liveness.grace_s and self.is_late(peer)
        if is_overdue and not self.is_fresh(peer):
            self.step(peer, AddressTrigger.DIED)

    def _kept_until_s(self, peer: Address) -> float:
        """Return until when an agent counts as alive without another heartbeat."""
        return max(peer.liveness.received_s + self._limits.inactivity_s, peer.liveness.grace_s)

    def _abandon(self, peer: Address) -> None:
        """Record that an agent that outlived its supervisord has now timed out too.

        Its host can then be declared lost.
        """
        assert peer.heartbeat is not None, "only a heartbeat marks a host as orphaned"
        peer.heartbeat = replace(peer.heartbeat, orphaned=False)
        peer.liveness.is_abandoned = True
        reason = (
            "a host's supervisord died and its agent is now unreachable too; the state of its "
            "processes is unknown"
        )
        self._outbox.note(reason, ("address", peer.name), level="warn")

    def _expiry_s(self, peer: Address) -> float | None:
        """Return when a peer's next timeout expires, or None if it has none."""
        now = self._clock.now
        limits = self._limits
        live = peer.liveness

        match peer.state:
            case AddressState.UNKNOWN:
                return self._first_heartbeat_due_s(peer)
            case AddressState.CHECKING:
                snapshot_s = max(live.asked_s + self.list_timeout_s, live.grace_s)
                return min(self._kept_until_s(peer), snapshot_s)
            case AddressState.SILENT if peer.is_orphaned:
                return self._kept_until_s(peer)
            case AddressState.RUNNING:
                end_s = self._kept_until_s(peer)
                return now + limits.tick_period_s / 2 if end_s <= now else end_s
        return None
