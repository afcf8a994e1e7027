"""The expected addresses: one that was shut down on purpose is absent until it is back.

Invariants: of two registers of one address the higher stamp wins, then the writer's name; nobody
who lives stays absent, since each agent says of its own address that it is there.
A mark changes the quorum only when the master commits new voters (`core/replication/quorum.py`).

Source: semantics, section 4. The registers are kept over restarts: a host that comes back alone
knows who was expected when it left.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from supvisors.core.messages import Absence
from supvisors.core.outputs import PersistAbsences
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.mask import Mask
from supvisors.model import AddressState

#: Whoever is shut down within this time of this host ends with it, as a whole site does.
SITE_END_NS: Final = 600 * 1_000_000_000
_CHECKSUM_PRIME: Final = 2**31 - 1
_THERE: Final = frozenset({AddressState.CHECKING, AddressState.RUNNING})


class Absences:
    """The registers that one agent knows.

    Attributes:
        checksum: of all registers; agents that have the same need not tell them to each other.
    """

    def __init__(self, shared: Shared) -> None:
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._outbox = shared.outbox
        self._registers: dict[str, Absence] = {}
        self._all: tuple[Absence, ...] = ()
        self._own: tuple[Absence, ...] = ()
        self.checksum = 0
        self._peers_by_checksum: dict[int, Mask] = {}
        #: the hosts that are absent by their registers, and those that shut down with this one
        self._registered = 0
        self._left_with_us = 0

    def load(self, saved: Iterable[Absence]) -> None:
        """Take what was saved when the agent ended."""
        self._take(saved)
        ours = self._registers.get(self._local.name)
        if ours is not None and ours.absent:
            self._left_with_us = self._addresses.mask(
                name
                for name, register in self._registers.items()
                if register.by == name and abs(ours.stamp - register.stamp) <= SITE_END_NS
            )

    def recount(self) -> None:
        """Take note that addresses were added or removed."""
        self._take(())

    def expect(self, peers: Mask, wall_ns: int) -> None:
        """Say for members that they are there: they do not hear what operators have written."""
        for peer in self._addresses.of(self._registered & peers):
            self.write(peer.name, False, wall_ns)

    def all(self) -> tuple[Absence, ...]:
        """Return every register, by address."""
        return self._all

    def said(self, leads: bool) -> tuple[Absence, ...]:
        """Return what the beats of this agent say: all as the master, else what it wrote."""
        return self._all if leads else self._own

    @property
    def absent(self) -> Mask:
        """The hosts that are marked as absent and have not returned."""
        return self._registered & ~self._addresses.in_state(*_THERE) & ~self._local.bit

    def is_absent(self, name: str) -> bool:
        """Tell whether nobody waits for an address."""
        return self.absent & self._addresses.mask([name]) != 0

    @property
    def unawaited(self) -> Mask:
        """The absent addresses for which no start waits.

        It does for one that was shut down with this host. A site that ends is started as a whole,
        and the last one to leave would else lead at once, alone.
        """
        return self.absent & ~self._left_with_us

    def has_left(self, name: str) -> bool:
        """Tell whether an address is absent by its own good-bye, and by no operator's word."""
        register = self._registers.get(name)
        return self.is_absent(name) and register is not None and register.by == name

    def write(self, name: str, absent: bool, wall_ns: int) -> None:
        """Say that an address is absent, or expected.

        Args:
            wall_ns: now, in POSIX ns.
        """
        before = self._registers.get(name)
        stamp = max(wall_ns, before.stamp + 1 if before is not None else 0)
        self._take([Absence(name, absent, stamp, self._local.name)])
        reason = "host marked as absent" if absent else "host is no longer marked as absent"
        self._outbox.note(reason, ("address", name), ("by", self._local.name))
        self._outbox.emit(PersistAbsences(self.all()))

    def be_there(self, wall_ns: int) -> None:
        """Say that our own address is expected, if anybody says that it is not."""
        register = self._registers.get(self._local.name)
        if register is not None and register.absent:
            self.write(self._local.name, False, wall_ns)

    @property
    def agreeing(self) -> Mask:
        """The peers that have all our registers, and no others."""
        return self._peers_by_checksum.get(self.checksum, 0)

    def compare(self, peer: Address, checksum: int) -> None:
        """Take the checksum of a peer's new beat; `peer.heartbeat` is still the one before."""
        groups = self._peers_by_checksum
        if peer.heartbeat is not None and (
            others := groups.pop(peer.heartbeat.absences_sum) & ~peer.bit
        ):
            groups[peer.heartbeat.absences_sum] = others
        groups[checksum] = groups.get(checksum, 0) | peer.bit

    def merge(self, registers: Iterable[Absence]) -> None:
        """Take over what is higher than ours."""
        higher = [register for register in registers if self._is_higher(register)]
        if higher:
            self._take(higher)
            self._outbox.emit(PersistAbsences(self.all()))

    def _take(self, registers: Iterable[Absence]) -> None:
        self._registers.update((register.address, register) for register in registers)
        self._all = tuple(register for _, register in sorted(self._registers.items()))
        self._own = tuple(register for register in self._all if register.by == self._local.name)
        self._registered = self._addresses.mask(r.address for r in self._all if r.absent)
        listed = ((self._addresses.get(r.address), r.stamp) for r in self._all)
        self.checksum = (
            sum((a.index + 1) * stamp for a, stamp in listed if a is not None) % _CHECKSUM_PRIME
        )

    def _is_higher(self, register: Absence) -> bool:
        if self._addresses.get(register.address) is None:
            return False
        ours = self._registers.get(register.address)
        return ours is None or (register.stamp, register.by) > (ours.stamp, ours.by)
