"""The expected addresses: one that was shut down on purpose is absent until it is back.

Must not touch: the election; when a host is lost.
Invariants: of two registers of one address the higher stamp wins, then the writer's name; nobody
who lives stays absent, since each agent says of its own address that it is there; a returning
address counts for the quorum and in it from one moment on.
Tests: tests/core/cluster/test_absences.py, tests/sim/.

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
from supvisors.model import AddressState

#: Whoever is shut down within this time of this host ends with it, as a whole site does.
SITE_END_NS: Final = 600 * 1_000_000_000
#: Of fewer addresses no majority is asked for: one of two would never go on alone.
MAJORITY_ADDRESS_COUNT: Final = 3
_THERE: Final = frozenset({AddressState.CHECKING, AddressState.RUNNING})


class Absences:
    """The registers that one agent knows.

    Args:
        quorum: how many addresses must be usable, None for the majority of those expected.
    """

    def __init__(self, shared: Shared, quorum: int | None) -> None:
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._asked = quorum
        self._outbox = shared.outbox
        self._registers: dict[str, Absence] = {}
        self._left_with_us: set[str] = set()
        self._absent_s: dict[str, float] = {}

    def load(self, saved: Iterable[Absence]) -> None:
        """Take what was saved when the agent ended."""
        self._registers = {register.address: register for register in saved}
        ours = self._registers.get(self._local.name)
        if ours is not None and ours.absent:
            self._left_with_us = {
                name
                for name, register in self._registers.items()
                if register.by == name and abs(ours.stamp - register.stamp) <= SITE_END_NS
            }

    def all(self) -> tuple[Absence, ...]:
        """Return every register, by address."""
        return tuple(register for _, register in sorted(self._registers.items()))

    def said(self, leads: bool) -> tuple[Absence, ...]:
        """Return what the beats of this agent say: all as the master, else what it wrote."""
        return tuple(r for r in self.all() if leads or r.by == self._local.name)

    def is_absent(self, name: str) -> bool:
        """Tell whether nobody waits for an address."""
        register = self._registers.get(name)
        address = self._addresses.get(name)
        is_there = address is self._local or (address is not None and address.state in _THERE)
        return register is not None and register.absent and not is_there

    def is_awaited(self, name: str) -> bool:
        """Tell whether a start waits for an address.

        It does for one that was shut down with this host. A site that ends is started as a whole,
        and the last one to leave would else lead at once, alone.
        """
        return name in self._left_with_us or not self.is_absent(name)

    def has_left(self, name: str) -> bool:
        """Tell whether an address is absent by its own good-bye, and by no operator's word."""
        register = self._registers.get(name)
        return self.is_absent(name) and register is not None and register.by == name

    def count_returned(self, usable: Iterable[Address], now: float, patience_s: float) -> None:
        """Take note of who comes back: it counts as soon as it is usable, or takes too long.

        Args:
            patience_s: how long it may take.
        """
        self._absent_s |= {name: now for name in self._registers if self.is_absent(name)}
        here = {address.name for address in usable}
        self._absent_s = {
            name: absent_s
            for name, absent_s in self._absent_s.items()
            if name not in here and now < absent_s + patience_s
        }

    @property
    def quorum(self) -> int:
        """How many addresses must hear each other before one of them leads."""
        if self._asked is not None:
            return self._asked
        if len(self._addresses) < MAJORITY_ADDRESS_COUNT:
            return 1
        absent = {name for name in self._addresses.names if self.is_absent(name)}
        return len(set(self._addresses.names) - absent - self._absent_s.keys()) // 2 + 1

    def write(self, name: str, absent: bool, wall_ns: int) -> None:
        """Say that an address is absent, or expected.

        Args:
            wall_ns: now, in POSIX ns.
        """
        before = self._registers.get(name)
        stamp = max(wall_ns, before.stamp + 1 if before is not None else 0)
        self._registers[name] = Absence(name, absent, stamp, self._local.name)
        reason = "an address is absent on purpose" if absent else "an address is expected again"
        self._outbox.note(reason, ("address", name), ("by", self._local.name))
        self._outbox.emit(PersistAbsences(self.all()))

    def be_there(self, wall_ns: int) -> None:
        """Say that our own address is expected, if anybody says that it is not."""
        register = self._registers.get(self._local.name)
        if register is not None and register.absent:
            self.write(self._local.name, False, wall_ns)

    def merge(self, registers: Iterable[Absence]) -> None:
        """Take over what is higher than ours."""
        higher = [register for register in registers if self._is_higher(register)]
        for register in higher:
            self._registers[register.address] = register
        if higher:
            self._outbox.emit(PersistAbsences(self.all()))

    def _is_higher(self, register: Absence) -> bool:
        if self._addresses.get(register.address) is None:
            return False
        ours = self._registers.get(register.address)
        return ours is None or (register.stamp, register.by) > (ours.stamp, ours.by)
