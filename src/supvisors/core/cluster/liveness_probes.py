"""The witnesses of the peers' supervisords: whom this agent attends, and what they answer.

Invariants: only the master, the next in the list, and agents without a master attend witnesses. So
the cost does not grow with the square of the addresses; what was answered before the last beat says
nothing.

An agent can be stopped, refused or killed while its supervisord and all programs live. So a peer
that hears no beats asks supervisord itself before it judges. Times are in s.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from supvisors.core.inputs import ProbeReport
from supvisors.core.outputs import MonitorProbes, ProbeTarget
from supvisors.core.records import Machine
from supvisors.core.shared import Shared
from supvisors.core.state.address import NEVER, Address
from supvisors.core.state.mask import Mask
from supvisors.model import AddressState

#: Beats that do not come before a witness is asked, and how long it has for its first answer.
ASK_TICKS: Final = 2

_ATTENDED: Final = frozenset({AddressState.CHECKING, AddressState.RUNNING, AddressState.SILENT})


@dataclass(slots=True)
class _Witness:
    """The answers of one witness.

    Attributes:
        asked_s: since when it is asked without a break, None when it is not.
        lives_s: when it answered last.
        gone_s: when its port refused, if that was after its last answer.
        last: its last answer that said anything of its agent.
    """

    asked_s: float | None = None
    lives_s: float = NEVER
    gone_s: float = NEVER
    last: ProbeReport | None = None


class LivenessProbes:
    """The witnesses that one agent knows.

    Args:
        tick_s: time between two beats.
        inactivity_s: how long a witness may be silent before it is taken for dead.
        machine_of: returns where the supervisord of a peer runs, if that is known.

    Attributes:
        answering: the peers whose witnesses may have answered since their last beats.
    """

    def __init__(
        self,
        shared: Shared,
        tick_s: float,
        inactivity_s: float,
        machine_of: Callable[[Address], Machine | None],
    ) -> None:
        self._addresses = shared.addresses
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._tick_s = tick_s
        self._machine_of = machine_of
        self._inactivity_s = inactivity_s
        self._known: dict[str, _Witness] = {}
        self._held: dict[int, ProbeTarget] = {}
        self._is_due = False
        self.answering = 0

    def concerned(self, changed: Mask) -> Mask:
        """Return those of some peers whose witnesses are not attended as is due now.

        A peer that is late later on has changed again then.
        """
        if not self._is_due:
            return 0
        peers = self._addresses.of(changed)
        return sum(peer.bit for peer in peers if self._due_for(peer) != self._held.get(peer.index))

    def attend(self, changed: Mask, *, is_due: bool) -> None:
        """Attend the witnesses of all peers, or of nobody.

        Args:
            changed: the peers of which anything may have changed since the last call.
            is_due: it is for this agent to do so.
        """
        if is_due != self._is_due:
            self._is_due = is_due
            changed = changed | self._addresses.others
        news = [peer for peer in self._addresses.of(changed) if self._hold(peer)]
        if news:
            self._outbox.emit(MonitorProbes(tuple(map(self._held.__getitem__, sorted(self._held)))))
        for peer in self._addresses.of(self.answering):
            if self.answer_of(peer) is None:
                self.answering &= ~peer.bit

    def _due_for(self, peer: Address) -> ProbeTarget | None:
        if self._is_due and peer.secret and peer.state in _ATTENDED and not peer.has_left:
            machine = self._machine_of(peer)
            ip, port = (machine.ip, machine.port) if machine is not None else ("", 0)
            return ProbeTarget(peer.name, peer.secret, self._is_late(peer), ip, port)
        return None

    def _hold(self, peer: Address) -> bool:
        """Attend a witness as is due now; return whether that is another way than before."""
        held = self._due_for(peer)
        if held == self._held.get(peer.index):
            return False
        if held is None:
            del self._held[peer.index]
        else:
            self._held[peer.index] = held
        witness = self._known.setdefault(peer.name, _Witness())
        if held is None or not held.ask:
            witness.asked_s = None
        elif witness.asked_s is None:
            witness.asked_s = self._clock.now
        return True

    def forget(self, peer: Address) -> None:
        """Know nothing of the witness of an address that was removed."""
        self._known.pop(peer.name, None)

    def hear(self, told: ProbeReport) -> None:
        """Take note of what a witness said."""
        witness = self._known.setdefault(told.address, _Witness())
        before = witness.last
        was_gone = witness.gone_s > NEVER
        match told.answer:
            case "lives":
                witness.lives_s = self._clock.now
                witness.gone_s = NEVER
                witness.last = told
                self.answering |= self._addresses.mask([told.address])
            case "gone":
                witness.gone_s = self._clock.now
            case "silent":
                return
        if was_gone != (told.answer == "gone") or (told.answer == "lives" and before != told):
            self._outbox.note(
                "liveness probe of a host's supervisord returned a new result",
                ("address", told.address),
                ("result", "alive" if told.answer == "lives" else told.answer),
                ("agent", told.agent or None),
                ("why", told.why or None),
            )

    def answer_of(self, peer: Address) -> ProbeReport | None:
        """Return the last answer of a supervisord that lives without its agent, else None."""
        witness = self._known.get(peer.name)
        if witness is None or peer.has_left or witness.gone_s > NEVER:
            return None
        is_fresh = (
            peer.liveness.received_s < witness.lives_s
            and self._clock.now < witness.lives_s + self._inactivity_s
        )
        return witness.last if is_fresh else None

    def last_sign_s(self, peer: Address) -> float:
        """Return when a host gave its last sign of life here, or since when it is waited for."""
        witness = self._known.get(peer.name, _Witness())
        return max(witness.lives_s, peer.liveness.received_s, peer.liveness.unknown_s)

    def is_dead(self, peer: Address) -> bool:
        """Tell whether a supervisord is known to be gone since its last sign of life."""
        witness = self._known.get(peer.name)
        return witness is not None and witness.gone_s > peer.liveness.received_s

    def may_answer(self, peer: Address) -> bool:
        """Tell whether a supervisord lives, for all that is known: it answered, or still may."""
        if not peer.secret or peer.has_left or self.is_dead(peer):
            return False
        if self.answer_of(peer) is not None:
            return True
        witness = self._known.get(peer.name)
        if witness is None or witness.asked_s is None:
            return True  # it is asked from the next tick on
        return self._clock.now < witness.asked_s + ASK_TICKS * self._tick_s

    def _is_late(self, peer: Address) -> bool:
        return self._clock.now >= peer.liveness.received_s + ASK_TICKS * self._tick_s
