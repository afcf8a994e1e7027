"""The states of the peers, from beats and their absence, checks, fences and good-byes.

Invariants: nothing but beats, or their absence, says that a host lives or is gone; a host that
peers still hear is not gone, and one alone is believed for a time; what an isolated address says
changes nothing, except that it no longer fences us.

Source: semantics, section 3. Times are those of `Clock.now`, in s.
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
from supvisors.core.inputs import HeartbeatReceived, NatsLink
from supvisors.core.messages import Fence, Heartbeat
from supvisors.core.outputs import CutLink, PersistFences, RestoreLink
from supvisors.core.shared import Shared
from supvisors.core.state.address import (
    JUDGED,
    NEVER,
    SHUT_OUT,
    Address,
    AddressTrigger,
    PeerReport,
)
from supvisors.core.state.mask import Mask, with_member
from supvisors.model import AddressState

#: How long an agent that says good-bye may ask not to be judged; ours ask for 15 s.
GRACE_S_MAX: Final = 60
#: When more hosts than both of these fall silent together, a server of the hub is the likely cause.
MASS_COUNT: Final = 5
MASS_SHARE: Final = 0.02
_FOREVER_S: Final = float("inf")


@dataclass(frozen=True, slots=True)
class PeerLimits:
    """The options of `[supvisors]` that judge a peer.

    Attributes:
        inactivity_ticks: beats that may be missed before a peer is gone.
        synchro_timeout_s: how long an address is waited for.
    """

    tick_period_s: float = 1.0
    inactivity_ticks: int = 5
    synchro_timeout_s: float = 15.0
    auto_fence: bool = False

    @property
    def inactivity_s(self) -> float:
        return self.tick_period_s * self.inactivity_ticks


class Membership(Reachability):
    """The peers of one agent.

    Attributes:
        unlike: the peers that need the long form of a beat.
        leaving: those whose last beat was a good-bye.
        departing: those whose last beat said that they are shutting down on their own.
        answering: the followers that tell of witnesses that answer them.
        fences: the registers that are known.
        dropped: for each address that is not heard, how many of its messages were dropped.
        dropped_s: when the last of them was.
        assembled: everyone is usable or was judged, or the time to wait for that is over; once
            true, it stays so.
        due_s: when `judge` is wanted, None for never.
        list_timeout_s: how long a peer that beats may stay CHECKING after its list was asked for.
    """

    def __init__(
        self,
        shared: Shared,
        limits: PeerLimits,
        absences: Absences,
        witnesses: LivenessProbes,
        directors: Directors,
        roster: Roster,
    ) -> None:
        super().__init__(shared, limits.tick_period_s, limits.inactivity_s, directors)
        self._local = shared.addresses.local
        self._limits = limits
        self._roster = roster
        self._absences = absences
        self._witnesses = witnesses
        self._publisher = shared.publisher
        self._outbox = shared.outbox
        self.fences = Fences()
        self._expiries = Deadlines()
        self._away = 0
        self._fencing = 0
        self.unlike = 0
        self.leaving = 0
        self.answering = 0
        self.departing = 0
        self._start_s = 0.0
        # the lists of members may be late when a large site starts, while their beats are in time
        patience_s = limits.synchro_timeout_s if directors.has_members else 0.0
        self.list_timeout_s = max(limits.inactivity_s, patience_s)
        #: until when nobody is judged; when a mass silence may be waited for again, None in a mesh
        self._held_s = NEVER
        self._mass_s: float | None = None
        self.dropped: dict[str, int] = {}
        self.dropped_s: dict[str, float] = {}
        self.assembled = False
        self.due_s: float | None = None

    def start(self, fences: tuple[Fence, ...]) -> None:
        """Begin to wait for the peers; what was fenced stays so."""
        self._start_s = self._clock.now
        self.fences = Fences(fences)
        for peer in self.peers:
            peer.liveness.unknown_s = self._clock.now
            self._review(peer)
        for fence in self.fences.all():
            self._obey(fence)

    def postpone(self, pause_s: float) -> None:
        """Take no time into account in which we did not look."""
        for peer in self.peers:
            peer.liveness.postpone(pause_s)
            self._review(peer)

    def link(self, hub: NatsLink) -> None:
        """Judge nobody while the hub is away, and for a whole limit after it is back."""
        self._held_s = self._clock.now + self._limits.inactivity_s if hub.is_up else _FOREVER_S
        self._mass_s = NEVER

    @property
    def is_held(self) -> bool:
        """Whether silence says nothing of a peer just now."""
        return self._clock.now < self._held_s

    @property
    def is_cut_off(self) -> bool:
        """Whether no server of the hub answers."""
        return self._held_s == _FOREVER_S

    @property
    def is_fenced_out(self) -> bool:
        """Whether a director that is still sending heartbeats has fenced this host."""
        oldest_s = self._clock.now - self._limits.inactivity_s
        isolated = self._addresses.in_state(AddressState.ISOLATED) & self.directors
        return any(
            peer.liveness.is_isolated_mutually and self.dropped_s.get(peer.name, NEVER) > oldest_s
            for peer in self._addresses.of(isolated)
        )

    # --- addresses that come and go --------------------------------------------------------

    def add(self, name: str) -> Address:
        """Wait for an address that was added to the site."""
        peer = self._addresses.add(name)
        self.dropped.pop(name, None)
        peer.liveness.unknown_s = self._clock.now
        for judge in self._addresses.of(self._addresses.others & self.judges & ~peer.bit):
            self._take_report(judge, judge.report._replace(unheard=judge.report.unheard | peer.bit))
        self._review(peer)
        self._publisher.address(peer)
        return peer

    def remove(self, peer: Address) -> None:
        """Hear an address no more that was removed from the site."""
        self.step(peer, AddressTrigger.REMOVED)
        self._publisher.removed(peer)
        self.forget(peer)

    def forget(self, peer: Address) -> None:
        """Stop tracking an address without publishing anything about it."""
        self._addresses.remove(peer)
        self._take_report(peer, PeerReport())
        peer.forget()
        self._review(peer)
        self.late &= ~peer.bit
        self.unlike &= ~peer.bit

    def set_directors(self, directors: Mask) -> None:
        """Take the hosts that work as directors now, in a star or in NATS mode."""
        changed = (directors ^ self.directors) & self._addresses.others
        self.directors = directors
        self.judges = directors
        for peer in self._addresses.of(changed):
            if peer.heartbeat is not None:  # a heartbeat is read according to its sender's role
                self._read_report(peer, peer.heartbeat)
                self.unlike = with_member(
                    self.unlike, peer.bit, self._differs(peer, peer.heartbeat)
                )
                self._review(peer)

    def restore_fences(self, fences: tuple[Fence, ...]) -> None:
        """Take the fences of a backup, including those of removed hosts."""
        self._merge(self._local, fences)

    def apply_fences(self, names: Collection[str]) -> None:
        """Isolate those of these hosts that are fenced. A fence outlasts a removal."""
        for fence in self.fences.all():
            if fence.fenced and fence.address in names:
                self._obey(fence)

    def compare_lists(self) -> None:
        """Find the peers anew that have another address list than ours, which has changed."""
        for peer in self._addresses.of(self._addresses.others & self.judges):
            if peer.heartbeat is not None:
                self.unlike = with_member(
                    self.unlike, peer.bit, self._differs(peer, peer.heartbeat)
                )
                self._review(peer)

    # --- what happens ----------------------------------------------------------------------

    def step(self, address: Address, trigger: AddressTrigger) -> bool:
        """Move an address by its table and publish that; return whether it moved."""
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
        )
        self._publisher.address(address)
        if before is AddressState.RUNNING and address.state is AddressState.SILENT:
            self._merge_ignored_fences()
        return True

    def drop(self, name: str, why: str) -> None:
        """Count what is not heard, and say so the first time."""
        self.dropped_s[name] = self._clock.now
        if name not in self.dropped:
            self._outbox.note(f"message dropped: {why}", ("address", name), level="warn")
        self.dropped[name] = self.dropped.get(name, 0) + 1

    def take_if_unchanged(self, peer: Address, received: HeartbeatReceived) -> bool:
        """Hear a beat that says nothing new; return False, and do nothing, of another one.

        Nearly all beats are of this kind, and each agent hears one of every peer in a second.
        """
        heartbeat = received.heartbeat
        last = peer.heartbeat
        live = peer.liveness
        if (
            last is None
            or peer.state is not AddressState.RUNNING
            or received.incarnation != peer.incarnation
            or peer.stream.loaded_incarnation != peer.incarnation
            or peer.stream.has_gap
            or live.relay is not None
            or heartbeat.number <= last.number
            or not heartbeat.repeats(last)
        ):
            return False
        peer.date(received.remote_ms, received.local_ms)
        peer.heartbeat = heartbeat
        live.received_s = self._clock.now
        if not peer.report.unheard & self._local.bit:
            live.reaches_us_s = live.received_s
        if peer in self._steady:
            self._steady.move_to_end(peer)
        else:
            self._review(peer)
        return True

    def heartbeat(self, peer: Address, received: HeartbeatReceived) -> None:
        """Hear a peer's beat."""
        heartbeat = received.heartbeat
        if self._is_old(peer, received.incarnation, heartbeat) or self._drop_if_shut_out(
            peer, heartbeat
        ):
            return
        if self._names_us(heartbeat):
            peer.liveness.is_isolated_mutually = peer.state is not AddressState.ISOLATING
            self.step(peer, AddressTrigger.NAMES_US)
            return
        self._remember(peer, received, heartbeat)
        self._merge(peer, heartbeat.fences)
        self._absences.merge(heartbeat.absences)
        if peer.state not in SHUT_OUT:
            self._greet(peer, heartbeat)
        self._review(peer)

    def introduce(self, peer: Address, incarnation: str, secret: str) -> None:
        """Take from another peer the identity of an agent whose beats were not heard here."""
        peer.introduce(incarnation, secret)
        self._review(peer)

    def await_list(self, peer: Address, *, is_asked: bool) -> None:
        """Start the clock of CHECKING anew; it stands still while a list waits for its turn."""
        peer.liveness.asked_s = self._clock.now if is_asked else float("inf")
        self._review(peer)

    def heed(self, away: Mask) -> None:
        """Take the addresses that the master does not hear, or has isolated."""
        self._away = away

    def mark_forsaken(self, peer: Address) -> None:
        """Take note that a supervisord died, and no agent reports the programs that it left."""
        peer.liveness.is_forsaken = True

    def order(self, address: Address, fenced: bool, auto: bool = False) -> None:
        """Fence a peer, or lift its fence.

        Args:
            auto: nobody said so: the peer is silent.
        """
        own = self._local.name
        if address is self._local or not self.fences.order(address.name, fenced, own, auto):
            return
        reason = "host fenced" if fenced else "host unfenced"
        self._outbox.note(reason, ("address", address.name), ("by", own), ("auto", auto))
        self._outbox.emit(PersistFences(self.fences.all()))
        (register,) = (f for f in self.fences.all() if f.address == address.name)
        self._obey(register)

    def judge(self) -> None:
        """Take note of what did not come; set `due_s` to when to look again."""
        now = self._clock.now
        limits = self._limits
        in_state = self._addresses.in_state
        self._wait_for_mass()
        if not self.is_held:
            unexpected = in_state(AddressState.UNKNOWN) & (self._away | self._absences.unawaited)
            doubted = unexpected | (in_state(AddressState.RUNNING) & self.late)
            due = (self._expiries.take_due(now) | doubted) & self._addresses.others
            for peer in self._addresses.of(due):
                self._judge(peer, now)
                self._review(peer)
        assembled_s = self._start_s + limits.synchro_timeout_s
        self.assembled = self.assembled or now >= assembled_s or self._has_met_all()
        dues = [self._expiries.next_s, None if self.assembled else assembled_s]
        if self.is_held:
            dues[0] = None if self.is_cut_off else self._held_s
        if self._steady:
            dues.append(next(iter(self._steady)).liveness.received_s + limits.inactivity_s)
        self.due_s = min([due_s for due_s in dues if due_s is not None], default=None)

    def _wait_for_mass(self) -> None:
        """Give hosts one more limit that fall silent together: they look for another server."""
        now = self._clock.now
        limit_s = self._limits.inactivity_s
        if self._mass_s is None or now < self._mass_s or self.is_held:
            return
        there = self._addresses.in_state(AddressState.CHECKING, AddressState.RUNNING)
        late = there & self.late & ~self.relayed
        count = late.bit_count() if late & ~self.vouched else 0  # once the first one is due
        if count > max(MASS_COUNT, MASS_SHARE * len(self._addresses)):
            self._held_s = now + limit_s
            self._mass_s = now + 3 * limit_s
            reason = (
                "many hosts stopped responding at once; waiting one more inactivity timeout "
                "before marking them SILENT"
            )
            self._outbox.note(reason, ("hosts", count), level="warn")

    def _judge(self, peer: Address, now: float) -> None:
        """Times are compared as `_expiry_s` adds them: a difference may round otherwise."""
        limits = self._limits
        live = peer.liveness
        match peer.state:
            case AddressState.UNKNOWN if now >= live.unknown_s + limits.synchro_timeout_s:
                self.step(peer, AddressTrigger.ABSENT)
            case AddressState.UNKNOWN if self._absences.unawaited & peer.bit:
                self.step(peer, AddressTrigger.NOT_EXPECTED)
            case AddressState.UNKNOWN if self._away & peer.bit and peer.heartbeat is None:
                self.step(peer, AddressTrigger.TOLD)
            case AddressState.CHECKING if now >= live.received_s + limits.inactivity_s:
                self.step(peer, AddressTrigger.INACTIVE)
            case AddressState.CHECKING if now >= live.asked_s + self.list_timeout_s:
                self.step(peer, AddressTrigger.CHECK_FAILED)
            case AddressState.RUNNING if now >= live.received_s + limits.inactivity_s:
                self._judge_silence(peer)
            case AddressState.RUNNING if self._witnesses.is_dead(peer) and not peer.is_orphaned:
                self._judge_death(peer)
            case AddressState.SILENT if peer.is_orphaned and now >= self._kept_until_s(peer):
                self._forsake(peer)

    def _has_met_all(self) -> bool:
        """Tell whether nobody is waited for; a peer that runs must hear us to be voted for."""
        gone = self._addresses.in_state(AddressState.SILENT, AddressState.ISOLATED)
        return self._local.state in JUDGED and not self._addresses.others & ~(self.usable | gone)

    def _review(self, peer: Address) -> None:
        super()._review(peer)
        self._expiries.set(peer, None if peer in self._steady else self._expiry_s(peer))

    # --- one beat --------------------------------------------------------------------------

    def _is_old(self, peer: Address, incarnation: str, heartbeat: Heartbeat) -> bool:
        """Tell whether a beat comes late: after a newer one, or after the good-bye."""
        if incarnation == peer.liveness.gone_incarnation:
            return True
        last = peer.heartbeat
        return (
            incarnation == peer.incarnation and last is not None and heartbeat.number <= last.number
        )

    def _drop_if_shut_out(self, peer: Address, heartbeat: Heartbeat) -> bool:
        if peer.state not in SHUT_OUT:
            return False
        if not peer.liveness.is_isolated_mutually or self._names_us(heartbeat):
            self.drop(peer.name, "the sender is isolated")
            return True
        peer.liveness.is_isolated_mutually = False
        peer.liveness.unknown_s = self._clock.now
        self.step(peer, AddressTrigger.FORGIVES_US)
        return False

    def _names_us(self, heartbeat: Heartbeat) -> bool:
        return any(fence.fenced and fence.address == self._local.name for fence in heartbeat.fences)

    def _remember(self, peer: Address, received: HeartbeatReceived, heartbeat: Heartbeat) -> None:
        now = self._clock.now
        live = peer.liveness
        peer.date(received.remote_ms, received.local_ms)
        if received.incarnation != peer.incarnation:
            if peer.incarnation:
                self._outbox.note(
                    "a host's agent restarted",
                    ("address", peer.name),
                    ("boot", received.incarnation),
                )
            live.renewed_s = now if self.is_usable(peer) else NEVER
            live.reaches_us_s = NEVER
            if received.incarnation == peer.stream.loaded_incarnation:
                peer.stream.invalidate()  # late beats of a dead agent made the bus forget its list
        if heartbeat.orphaned and now >= live.received_s + self._limits.inactivity_s:
            peer.stream.invalidate()  # its state will not say that its list is needed anew
        self._absences.compare(peer, heartbeat.absences_sum)
        peer.incarnation = received.incarnation
        peer.heartbeat = heartbeat
        peer.secret = heartbeat.witness
        live.received_s = now
        live.relay = None
        live.is_forsaken = False
        self._read_report(peer, heartbeat)
        if not peer.report.unheard & self._local.bit:
            live.reaches_us_s = now
        bit = peer.bit
        self.unlike = with_member(self.unlike, bit, self._differs(peer, heartbeat))
        self.leaving = with_member(self.leaving, bit, bool(heartbeat.leaving))
        self.departing = with_member(self.departing, bit, heartbeat.is_departing)
        self.answering = with_member(
            self.answering, bit, bool(heartbeat.away) and not heartbeat.leads
        )
        self._fencing = with_member(self._fencing, bit, bool(heartbeat.fences))

    def _are_judges(self, peer: Address) -> bool:
        """Tell whether a peer and this address both know the whole site."""
        return self.judges & peer.bit != 0 and not self._roles.is_member

    def _read_report(self, peer: Address, heartbeat: Heartbeat) -> None:
        ours = self._roster.digests
        if not self._are_judges(peer):
            report = member_report(peer, heartbeat, self._addresses, self.directors)
            if shares_indexes(
                heartbeat, ours
            ):  # it takes itself for a director, and so names no hosts
                unheard = report_of(peer, heartbeat, self._addresses, ours).unheard
                report = PeerReport(unheard & self.directors)
            self._take_report(peer, report)
        elif (
            not self._roster.is_changing(heartbeat)
            or shares_indexes(heartbeat, ours)
            or heartbeat.running
        ):
            self._take_report(peer, report_of(peer, heartbeat, self._addresses, ours))
        # else its indexes are of another roster, and it names addresses as soon as it hears us

    def _differs(self, peer: Address, heartbeat: Heartbeat) -> bool:
        """Tell whether a peer needs the long form of our beats."""
        ours = self._roster.digests
        if not self._are_judges(peer):
            return self._roles.is_member and heartbeat.digests.settings != ours.settings
        return not shares_indexes(heartbeat, ours) or heartbeat.digests.settings != ours.settings

    def _greet(self, peer: Address, heartbeat: Heartbeat) -> None:
        if heartbeat.leaving is not None:
            self._say_good_bye(peer, heartbeat)
            return
        if heartbeat.orphaned:
            self.step(peer, AddressTrigger.ORPHANED)
            return
        if self.step(peer, AddressTrigger.BEAT):
            peer.liveness.checking_s = peer.liveness.asked_s = self._clock.now
            peer.stream.invalidate()

    def _say_good_bye(self, peer: Address, heartbeat: Heartbeat) -> None:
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

    def _merge(self, teller: Address, fences: tuple[Fence, ...]) -> None:
        """Take over what another agent knows of fences, which others may have written."""
        if not fences:
            return
        higher = self.fences.merge(fence for fence in fences if self._believes(fence))
        if higher:
            self._outbox.emit(PersistFences(self.fences.all()))
        for fence in higher:
            reason = "host fenced" if fence.fenced else "host unfenced"
            heard = () if fence.by == teller.name else (("reported_by", teller.name),)
            self._outbox.note(reason, ("address", fence.address), ("by", fence.by), *heard)
            self._obey(fence)

    def _merge_ignored_fences(self) -> None:
        """Merge the peers' fences again, because `_believes` ignores some for RUNNING hosts.

        A later heartbeat would not apply them, because unchanged heartbeats are not processed.
        """
        for peer in self._addresses.of(self.usable & self._fencing):
            assert peer.heartbeat is not None, f"{peer.name} is usable but has sent no heartbeat"
            self._merge(peer, peer.heartbeat.fences)

    def _believes(self, fence: Fence) -> bool:
        """Tell whether another agent's fence counts here.

        No agent isolates itself. Two sides may meet that fenced each other for silence. Then the
        fences of one side must not part peers that hear each other well.
        """
        if fence.address == self._local.name:
            return False
        peer = self._addresses.get(fence.address)
        if peer is None and self._roles.is_member:
            return False
        runs = peer is not None and peer.state is AddressState.RUNNING
        return not (fence.fenced and fence.auto and runs)

    def _obey(self, fence: Fence) -> None:
        peer = self._addresses.peer(fence.address)
        if peer is None:
            return
        if fence.fenced:
            peer.liveness.is_isolated_mutually = False
            if self.step(peer, AddressTrigger.FENCED) or peer.state is AddressState.ISOLATED:
                self._outbox.emit(CutLink(peer.name))
        elif not peer.liveness.is_isolated_mutually and peer.state in SHUT_OUT:
            peer.liveness.unknown_s = self._clock.now
            self._outbox.emit(RestoreLink(peer.name))
            self.step(peer, AddressTrigger.UNFENCED)

    # --- silence ---------------------------------------------------------------------------

    def _judge_silence(self, peer: Address) -> None:
        now = self._clock.now
        if now < peer.liveness.grace_s:
            return
        if self.is_shared(peer):
            peer.liveness.shared_s = now
        witness = self.who_hears(peer)
        if witness is not None:
            if (
                now
                < peer.liveness.received_s + self._limits.inactivity_s + self._limits.tick_period_s
            ):
                return  # its own judgement may be due in this tick
            if peer.liveness.relay is None:
                self._outbox.note(
                    "host is not directly reachable; receiving its state through another host",
                    ("address", peer.name),
                    ("through", witness.name),
                    level="warn",
                )
            peer.liveness.relay = witness.name
        else:
            peer.liveness.relay = None
            self.step(peer, AddressTrigger.INACTIVE)

    def _judge_death(self, peer: Address) -> None:
        """Its supervisord is dead: whether its agent beats on is known after two ticks."""
        is_overdue = self._clock.now >= peer.liveness.grace_s and self.is_late(peer)
        if is_overdue and not self.is_fresh(peer):
            self.step(peer, AddressTrigger.DIED)

    def _kept_until_s(self, peer: Address) -> float:
        """Return until when an agent counts as there without another beat."""
        return max(peer.liveness.received_s + self._limits.inactivity_s, peer.liveness.grace_s)

    def _forsake(self, peer: Address) -> None:
        """The agent that outlived its supervisord is silent too: the host is judged."""
        assert peer.heartbeat is not None, "it said that it is orphaned"
        peer.heartbeat = replace(peer.heartbeat, orphaned=False)
        peer.liveness.is_forsaken = True
        reason = (
            "a host's supervisord died and its agent is now unreachable too; the state of its "
            "processes is unknown"
        )
        self._outbox.note(reason, ("address", peer.name), level="warn")

    def _expiry_s(self, peer: Address) -> float | None:
        """Return when a peer is judged if nothing comes, None for never."""
        now = self._clock.now
        limits = self._limits
        live = peer.liveness
        match peer.state:
            case AddressState.UNKNOWN:
                return live.unknown_s + limits.synchro_timeout_s
            case AddressState.CHECKING:
                return min(
                    live.received_s + limits.inactivity_s, live.asked_s + self.list_timeout_s
                )
            case AddressState.SILENT if peer.is_orphaned:
                return self._kept_until_s(peer)
            case AddressState.RUNNING:
                end_s = self._kept_until_s(peer)
                return now + limits.tick_period_s / 2 if end_s <= now else end_s
        return None
