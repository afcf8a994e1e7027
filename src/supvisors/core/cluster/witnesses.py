"""The witnesses of the peers' supervisords: whom this agent attends, and what they answer.

Must not touch: when a host is lost (`host_loss.py`); connections.
Invariants: only the master, the next in the list, and agents without a master attend witnesses. So
the cost does not grow with the square of the addresses; what was answered before the last beat says
nothing.
Tests: tests/core/cluster/test_witnesses.py, tests/sim/.

An agent can be stopped, refused or killed while its supervisord and all programs live. So a peer
that hears no beats asks supervisord itself before it judges. Times are those of `now`, in s.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from supvisors.core.inputs import WitnessReport
from supvisors.core.outbox import Outbox
from supvisors.core.outputs import AttendedWitness, AttendWitnesses
from supvisors.core.state.address import NEVER, Address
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
    last: WitnessReport | None = None


class Witnesses:
    """The witnesses that one agent knows.

    Args:
        tick_s: time between two beats.
        inactivity_s: how long a witness may be silent before it is taken for dead.
    """

    def __init__(self, tick_s: float, inactivity_s: float, outbox: Outbox) -> None:
        self._tick_s = tick_s
        self._inactivity_s = inactivity_s
        self._outbox = outbox
        self._known: dict[str, _Witness] = {}
        self._held: tuple[AttendedWitness, ...] = ()

    def attend(self, peers: Iterable[Address], now: float, *, is_due: bool) -> None:
        """Attend the witnesses of these peers, or of nobody.

        Args:
            is_due: it is for this agent to do so.
        """
        held = []
        for peer in peers if is_due else ():
            if peer.secret and peer.state in _ATTENDED and not peer.has_left:
                held.append(AttendedWitness(peer.name, peer.secret, self._is_late(peer, now)))
        if tuple(held) == self._held:
            return
        self._held = tuple(held)
        asked = {attended.address for attended in held if attended.ask}
        for name in asked:
            witness = self._known.setdefault(name, _Witness())
            witness.asked_s = now if witness.asked_s is None else witness.asked_s
        for name, witness in self._known.items():
            if name not in asked:
                witness.asked_s = None
        self._outbox.emit(AttendWitnesses(self._held))

    def hear(self, told: WitnessReport, now: float) -> None:
        """Take note of what a witness said."""
        witness = self._known.setdefault(told.address, _Witness())
        before, was_gone = witness.last, witness.gone_s > NEVER
        match told.answer:
            case "lives":
                witness.lives_s, witness.gone_s, witness.last = now, NEVER, told
            case "gone":
                witness.gone_s = now
            case "silent":
                return
        if was_gone != (told.answer == "gone") or (told.answer == "lives" and before != told):
            self._outbox.note(
                "a supervisord was asked whether it lives",
                ("address", told.address),
                ("answer", told.answer),
                ("agent", told.agent or None),
                ("why", told.why or None),
            )

    def answer_of(self, peer: Address, now: float) -> WitnessReport | None:
        """Return the last answer of a supervisord that lives without its agent, else None."""
        witness = self._known.get(peer.name)
        if witness is None or peer.has_left or witness.gone_s > NEVER:
            return None
        is_fresh = (
            peer.liveness.heard_s < witness.lives_s and now < witness.lives_s + self._inactivity_s
        )
        return witness.last if is_fresh else None

    def last_sign_s(self, peer: Address) -> float:
        """Return when a host gave its last sign of life here, or since when it is waited for."""
        witness = self._known.get(peer.name, _Witness())
        return max(witness.lives_s, peer.liveness.heard_s, peer.liveness.unknown_s)

    def is_dead(self, peer: Address) -> bool:
        """Tell whether a supervisord is known to be gone since its last sign of life."""
        witness = self._known.get(peer.name)
        return witness is not None and witness.gone_s > peer.liveness.heard_s

    def may_answer(self, peer: Address, now: float) -> bool:
        """Tell whether a supervisord lives, for all that is known: it answered, or still may."""
        if not peer.secret or peer.has_left or self.is_dead(peer):
            return False
        if self.answer_of(peer, now) is not None:
            return True
        witness = self._known.get(peer.name)
        if witness is None or witness.asked_s is None:
            return True  # it is asked from the next tick on
        return now < witness.asked_s + ASK_TICKS * self._tick_s

    def _is_late(self, peer: Address, now: float) -> bool:
        return now >= peer.liveness.heard_s + ASK_TICKS * self._tick_s
