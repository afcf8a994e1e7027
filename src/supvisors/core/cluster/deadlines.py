"""A priority queue with one deadline per address."""

from __future__ import annotations

from heapq import heappop, heappush

from supvisors.core.state.address import Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet


class Deadlines:
    """A priority queue that holds, for each host, the time in seconds of its next check."""

    def __init__(self) -> None:
        self._due_s: dict[int, float] = {}
        #: A replaced deadline stays in the heap until it reaches the top.
        self._heap: list[tuple[float, int]] = []

    @property
    def next_s(self) -> float | None:
        """The earliest deadline, None without one."""
        return self._heap[0][0] if self._heap else None

    def set(self, address: Address, due_s: float | None) -> None:
        """Replace the deadline of an address, or remove it if `due_s` is None."""
        if due_s == self._due_s.get(address.index):
            return
        if due_s is None:
            del self._due_s[address.index]
        else:
            self._due_s[address.index] = due_s
            heappush(self._heap, (due_s, address.index))
        self._drop_replaced()

    def take_due(self, now: float) -> AddressSet:
        """Remove the deadlines that have passed, and return their addresses."""
        due = NO_ADDRESSES
        while self._heap and self._heap[0][0] <= now:
            _, index = heappop(self._heap)
            del self._due_s[index]
            due |= AddressSet(1 << index)
            self._drop_replaced()
        return due

    def _drop_replaced(self) -> None:
        heap = self._heap
        while heap and self._due_s.get(heap[0][1]) != heap[0][0]:
            heappop(heap)
