"""Decides that a host is lost, and checks that again before every order that follows from it.

Invariants: only a master declares a loss. Four conditions hold when it is declared, and again when
something is started because of it. The master has the quorum, and had it all the time in which the
host was silent; no usable peer hears the host; no beat of it has come since; its supervisord
does not answer. A master by lease declares only after a renewal that it sent after all that held.

Source: semantics, section 4. Times are those of `Clock.now`, in s.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from supvisors.core.cluster.host_loss import HostLosses
from supvisors.core.cluster.leadership import Leadership
from supvisors.core.cluster.lease import Lease
from supvisors.core.cluster.liveness_probes import LivenessProbes
from supvisors.core.cluster.membership import Membership, PeerLimits
from supvisors.core.cluster.reachability import ONE_AGAINST_TWO_S
from supvisors.core.messages import Away
from supvisors.core.shared import Shared
from supvisors.core.state.address import SHUT_OUT, Address
from supvisors.core.state.mask import Mask
from supvisors.model import AddressState


class FailureDetector:
    """The judge of hosts, as this agent leads or follows."""

    def __init__(
        self,
        shared: Shared,
        limits: PeerLimits,
        membership: Membership,
        leadership: Leadership,
        losses: HostLosses,
        witnesses: LivenessProbes,
        lease: Lease | None = None,
    ) -> None:
        self._clock = shared.clock
        self._local = shared.addresses.local
        self._limits = limits
        self._membership = membership
        self._leadership = leadership
        self._losses = losses
        self._witnesses = witnesses
        self._lease = lease
        #: the hosts whose loss waits for a renewal: since when, and when they were heard last
        self._suspects: dict[Address, tuple[float, float]] = {}
        self._quorum_s: float | None = None
        self._judged_s = 0.0
        self._addresses = shared.addresses
        #: the peers that have changed since the last tick
        self._changed = 0

    def judge(self, changed: Mask, *, has_quorum: bool, is_new: bool, is_tick: bool) -> None:
        """Declare who is lost, or heed what the master has declared.

        Args:
            changed: the peers of which anything may have changed since the last call.
            is_new: the master is another one than before.
        """
        now = self._clock.now
        wall_ns = self._clock.wall_ns
        self._judged_s = now
        if not has_quorum:
            self._quorum_s = None
        elif self._quorum_s is None:
            self._quorum_s = now
        master = self._leadership.master
        self._changed |= self._witnesses.concerned(changed)
        if is_tick:
            self._witnesses.attend(self._changed, is_due=self._is_to_attend())
            self._changed = 0
        self._membership.heed(master.report.silent if master is not None else 0)
        if master is self._local:
            for peer in self._losses.declare(wall_ns, is_new, self._confirm):
                if self._witnesses.is_dead(peer) and not peer.has_left:
                    self._membership.mark_forsaken(peer)
                if self._limits.auto_fence and not peer.has_left:
                    self._membership.order(peer, True, auto=True)
        elif master is not None:
            self._losses.heed(master, wall_ns)

    def _confirm(self, peer: Address) -> bool:
        """Return whether a loss may be declared now; have the lease renewed where only that lacks.

        A master that is cut off with a lone server hears nobody, and its lease still runs.
        """
        suspected = self._suspects.pop(peer, None)
        if not self.is_certain(peer):
            return False
        if self._lease is None or peer.state in SHUT_OUT or peer.has_left:
            return True
        if suspected is None or suspected[1] != peer.liveness.received_s:
            suspected = self._clock.now, peer.liveness.received_s
            self._lease.renew_soon()
        if self._lease.renewed_s >= suspected[0]:
            return True
        self._suspects[peer] = suspected
        return False

    # --- what is asked before something is done --------------------------------------------

    def is_certain(self, peer: Address) -> bool:
        """Tell whether nothing speaks against it that a host is gone.

        What an operator fences, and whose supervisord said good-bye, is gone by their word.
        """
        if peer.state in SHUT_OUT or peer.has_left:
            return True
        if peer.state is not AddressState.SILENT or self._quorum_s is None:
            return False
        if self._membership.is_held:
            return False
        if self._witnesses.is_dead(peer):
            return not self._membership.is_fresh(peer)
        if self._judged_s < self._quorum_s + self._limits.inactivity_s:
            return False
        # one that beats is SILENT when its list does not come, and runs all that it ran
        is_heard = self._membership.hears(peer) or self._membership.who_hears(peer) is not None
        if is_heard or self._witnesses.may_answer(peer):
            return False
        return self._answer_to_others(peer, self._answers_to_others()) is None

    def is_lost(self, address: Address) -> bool:
        """Tell whether a host was declared lost, and nothing speaks against it now."""
        return address.name in self._losses.known and self.is_certain(address)

    def is_in_doubt(self, address: Address) -> bool:
        """Tell whether a host is not lost, and may have done something that it has not told."""
        if address is self._local or self.is_lost(address):
            return False
        stream = address.stream
        is_loaded = stream.loaded_incarnation == address.incarnation and not stream.has_gap
        is_late = self._membership.late & address.bit and address.liveness.relay is None
        return bool(is_late) or not (address.is_followed and is_loaded)

    def unlisted(self) -> Address | None:
        """Return a host that runs for others and whose processes are not known here, else None."""
        unknown = self._losses.unlisted & ~self._addresses.in_state(*SHUT_OUT)
        return next(filter(self._membership.runs_for_others, self._addresses.each(unknown)), None)

    # --- what others are told --------------------------------------------------------------

    @property
    def silent(self) -> Mask:
        """The peers that are SILENT or isolated."""
        return (
            self._addresses.in_state(AddressState.SILENT, AddressState.ISOLATED) & ~self._local.bit
        )

    def away(self, *, names_all: bool) -> Iterator[Away]:
        """Yield the silent hosts whose supervisords live, and what became of their agents.

        Args:
            names_all: yield every other silent host too.
        """
        told = self._answers_to_others()
        living = self._witnesses.answering | self._addresses.mask(told)
        for peer in self._addresses.of(self.silent if names_all else self.silent & living):
            answer = self._answer(peer) or self._answer_to_others(peer, told)
            if answer is not None or names_all:
                yield answer or Away(peer.name)

    def answers(self) -> Iterator[Away]:
        """Yield the hosts whose witnesses answer here; the master may have no line to them."""
        late = self._addresses.of(self._membership.late & self._witnesses.answering)
        return filter(None, map(self._answer, late))

    def _answer(self, peer: Address) -> Away | None:
        answer = self._witnesses.answer_of(peer)
        return Away(peer.name, answer.agent or "runs", answer.why) if answer is not None else None

    def _answer_to_others(self, peer: Address, told: Mapping[str, Away]) -> Away | None:
        """Return the answer that a follower has of a witness; its word counts for a time only."""
        is_over = self._clock.now >= self._witnesses.last_sign_s(peer) + ONE_AGAINST_TWO_S
        return None if is_over or self._witnesses.is_dead(peer) else told.get(peer.name)

    def _answers_to_others(self) -> dict[str, Away]:
        """Return the answers that usable followers have, by address; the first follower counts."""
        followers = self._addresses.of(self._membership.usable & self._membership.answering)
        heartbeats = [
            follower.heartbeat for follower in reversed(followers) if follower.heartbeat is not None
        ]
        return {away.address: away for heartbeat in heartbeats for away in heartbeat.away}

    def known_away(self) -> tuple[Away, ...]:
        """Return the same as the master says it, or by our own word where nobody else leads."""
        master = self._leadership.master
        if master is None or master is self._local:
            return tuple(self.away(names_all=False))
        return master.heartbeat.away if master.heartbeat is not None else ()

    def _is_to_attend(self) -> bool:
        """Tell whether this agent asks witnesses: the master does, and who comes after it."""
        master = self._leadership.master
        if master is None or master is self._local:
            return True
        before = self._membership.usable & (self._local.bit - 1) & ~master.bit
        return not before & self._membership.judges & ~self._membership.late
