"""Decides that a host is lost, and checks that again before every order that follows from it.

Must not touch: what is shown of a lost host's processes (`host_loss.py`).
Invariants: only a master declares a loss. Four conditions hold when it is declared, and again when
something is started because of it. The master has the quorum, and had it all the time in which the
host was silent; no usable peer hears the host; no beat of it has come since; its supervisord
does not answer.
Tests: tests/core/cluster/test_failure_detector.py, tests/core/cluster/test_host_loss.py,
tests/sim/.

Source: semantics, section 4. Times are those of `now`, in s.
"""

from __future__ import annotations

from collections.abc import Iterator

from supvisors.core.cluster.host_loss import HostLosses
from supvisors.core.cluster.leadership import Leadership
from supvisors.core.cluster.membership import Membership, PeerLimits
from supvisors.core.cluster.reachability import ONE_AGAINST_TWO_S
from supvisors.core.cluster.witnesses import Witnesses
from supvisors.core.messages import Away
from supvisors.core.shared import Shared
from supvisors.core.state.address import SHUT_OUT, Address
from supvisors.core.state.process import Process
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
        witnesses: Witnesses,
    ) -> None:
        self._clock, self._local, self._limits = shared.clock, shared.addresses.local, limits
        self._membership, self._leadership = membership, leadership
        self._losses, self._witnesses = losses, witnesses
        self._quorum_s: float | None = None
        self._judged_s = 0.0

    def judge(
        self, usable: list[Address], *, has_quorum: bool, is_new: bool, is_tick: bool
    ) -> None:
        """Declare who is lost, or heed what the master has declared.

        Args:
            usable: the usable peers, in list order.
            is_new: the master is another one than before.
        """
        now, wall_ns = self._clock.now, self._clock.wall_ns
        self._judged_s = now
        if not has_quorum:
            self._quorum_s = None
        elif self._quorum_s is None:
            self._quorum_s = now
        master, peers = self._leadership.master, self._membership.peers
        if is_tick:
            self._witnesses.attend(peers, now, is_due=self._is_to_attend(usable))
        told = master.beat.away if master is not None and master.beat is not None else ()
        self._membership.heed(told)
        if master is self._local:
            for peer in self._losses.declare(peers, usable, wall_ns, is_new, self.is_certain):
                if self._witnesses.is_dead(peer) and not peer.has_left:
                    self._membership.mark_forsaken(peer)
                if self._limits.auto_fence and not peer.has_left:
                    self._membership.order(peer, True, now, auto=True)
        elif master is not None:
            self._losses.heed(master, peers, wall_ns)

    # --- what is asked before something is done --------------------------------------------

    def is_certain(self, peer: Address) -> bool:
        """Tell whether nothing speaks against it that a host is gone.

        What an operator fences, and whose supervisord said good-bye, is gone by their word.
        """
        if peer.state in SHUT_OUT or peer.has_left:
            return True
        if peer.state is not AddressState.SILENT or self._quorum_s is None:
            return False
        if self._witnesses.is_dead(peer):
            return not self._membership.is_fresh(peer, self._judged_s)
        if self._judged_s < self._quorum_s + self._limits.inactivity_s:
            return False
        is_heard = self._membership.who_hears(peer, self._judged_s) is not None
        if is_heard or self._witnesses.may_answer(peer, self._judged_s):
            return False
        return self._answer_to_others(peer, self._judged_s) is None

    def is_lost(self, address: Address) -> bool:
        """Tell whether a host was declared lost, and nothing speaks against it now."""
        return address.name in self._losses.known and self.is_certain(address)

    def awaited_for(self, process: Process) -> Address | None:
        """Return a host that was lost with a process and may have it after all, else None."""
        for address in process.forced:
            if not self.is_lost(address):
                return address
        return None

    def unlisted(self) -> Address | None:
        """Return a host that runs for others and whose processes are not known here, else None."""
        peers = (p for p in self._membership.peers if p.state not in SHUT_OUT)
        unknown = (peer for peer in peers if not self._losses.has_list(peer))
        return next(
            (p for p in unknown if self._membership.runs_for_others(p, self._judged_s)), None
        )

    # --- what others are told --------------------------------------------------------------

    def away(self, now: float) -> Iterator[Away]:
        """Yield who is silent or isolated, and what became of the agents of those who live."""
        for peer in self._membership.peers:
            if peer.state in (AddressState.SILENT, AddressState.ISOLATED):
                yield (
                    self._answer(peer, now) or self._answer_to_others(peer, now) or Away(peer.name)
                )

    def answers(self, now: float) -> Iterator[Away]:
        """Yield the hosts whose witnesses answer here; the master may have no line to them."""
        late = (peer for peer in self._membership.peers if self._membership.is_late(peer, now))
        return filter(None, (self._answer(peer, now) for peer in late))

    def _answer(self, peer: Address, now: float) -> Away | None:
        answer = self._witnesses.answer_of(peer, now)
        return Away(peer.name, answer.agent or "runs", answer.why) if answer is not None else None

    def _answer_to_others(self, peer: Address, now: float) -> Away | None:
        """Return the answer that a follower has of a witness; its word counts for a time only."""
        is_over = now >= self._witnesses.last_sign_s(peer) + ONE_AGAINST_TWO_S
        if is_over or self._witnesses.is_dead(peer):
            return None
        beats = [other.beat for other in self._membership.usable(now) if other.beat is not None]
        told = (away for beat in beats if not beat.leads for away in beat.away)
        return next((away for away in told if away.address == peer.name), None)

    def known_away(self, now: float) -> tuple[Away, ...]:
        """Return the same as the master says it, or by our own word where nobody else leads."""
        master = self._leadership.master
        if master is None or master is self._local:
            return tuple(self.away(now))
        return master.beat.away if master.beat is not None else ()

    def _is_to_attend(self, usable: list[Address]) -> bool:
        """Tell whether this agent asks witnesses: the master does, and who comes after it."""
        master = self._leadership.master
        if master is None or master is self._local:
            return True
        before = (peer for peer in usable if peer is not master and peer < self._local)
        return all(self._membership.is_late(peer, self._judged_s) for peer in before)
