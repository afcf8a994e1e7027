"""One deadline for each address, in a heap."""

from __future__ import annotations

from heapq import heappop, heappush

from supvisors.core.state.address import Address
from supvisors.core.state.mask import Mask


class Deadlines:
    """The times at which addresses are looked at again, in s."""

    def __init__(self) -> None:
        self._due_s: dict[int, float] = {}
        #: deadlines that were replaced stay in it until they come to the top
        self._heap: list[tuple[float, int]] = []

    @property
    def next_s(self) -> float | None:
        """The earliest deadline, None without one."""
        return self._heap[0][0] if self._heap else None

    def set(self, address: Address, due_s: float | None) -> None:
        """Replace the deadline of an address; None takes it away."""
        if due_s == self._due_s.get(address.index):
            return
        if due_s is None:
            del self._due_s[address.index]
        else:
            self._due_s[address.index] = due_s
            heappush(self._heap, (due_s, address.index))
        self._drop_replaced()

    def take_due(self, now: float) -> Mask:
        """Take away the deadlines that have come; return their addresses."""
        due = 0
        while self._heap and self._heap[0][0] <= now:
            _, index = heappop(self._heap)
            del self._due_s[index]
            due |= 1 << index
            self._drop_replaced()
        return due

    def _drop_replaced(self) -> None:
        heap = self._heap
        while heap and self._due_s.get(heap[0][1]) != heap[0][0]:
            heappop(heap)
