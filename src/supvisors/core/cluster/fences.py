"""The fences: one register for each address, merged the same everywhere.

Invariants: a register only rises: generation first, then fenced over not fenced; so the order in
which agents hear of orders does not matter (semantics, section 3).
"""

from __future__ import annotations

from collections.abc import Iterable

from supvisors.core.messages import Fence


def _height(fence: Fence) -> tuple[int, bool]:
    return fence.generation, fence.fenced


class Fences:
    """The registers that one agent knows.

    Args:
        registers: what was saved.
    """

    def __init__(self, registers: Iterable[Fence] = ()) -> None:
        self._registers = {fence.address: fence for fence in registers}
        self._all = self._sorted()

    def all(self) -> tuple[Fence, ...]:
        """Return every register, by address."""
        return self._all

    def _sorted(self) -> tuple[Fence, ...]:
        return tuple(fence for _, fence in sorted(self._registers.items()))

    def is_fenced(self, address: str) -> bool:
        """Tell whether an address is fenced."""
        fence = self._registers.get(address)
        return fence is not None and fence.fenced

    def order(self, address: str, fenced: bool, by: str, auto: bool = False) -> bool:
        """Fence an address or lift its fence; return whether that changed anything.

        A fence is lifted even where none is known: a peer may have one that did not count here.

        Args:
            auto: nobody said so: the address is silent.
        """
        if fenced and self.is_fenced(address):
            return False
        before = self._registers.get(address)
        generation = before.generation if before is not None else 0
        register = Fence(address, generation + (not fenced), fenced, by, auto)
        self._registers[address] = register
        self._all = self._sorted()
        return True

    def merge(self, fences: Iterable[Fence]) -> list[Fence]:
        """Take over what is higher than ours; return it."""
        higher = []
        for fence in fences:
            ours = self._registers.get(fence.address)
            if ours is None or _height(fence) > _height(ours):
                self._registers[fence.address] = fence
                higher.append(fence)
        if higher:
            self._all = self._sorted()
        return higher
