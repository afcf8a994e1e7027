"""The replicated fence records, one per address (semantics, section 3).

The record with the higher generation wins, and within a generation "fenced" wins. The result
therefore does not depend on the order in which an agent receives the records.
"""

from __future__ import annotations

from collections.abc import Iterable

from supvisors.core.protocol.messages import Fence


def _precedence(fence: Fence) -> tuple[int, bool]:
    return fence.generation, fence.fenced


class Fences:
    """Tracks which hosts are fenced (excluded from the cluster), starting from saved `records`."""

    def __init__(self, records: Iterable[Fence] = ()) -> None:
        self._records = {fence.address: fence for fence in records}
        self._all = self._sorted()

    def all(self) -> tuple[Fence, ...]:
        """Return every record that excludes (fences) or readmits a host, sorted by host name."""
        return self._all

    def _sorted(self) -> tuple[Fence, ...]:
        return tuple(fence for _, fence in sorted(self._records.items()))

    def is_fenced(self, address: str) -> bool:
        """Return whether a host is fenced, which means excluded from the cluster."""
        fence = self._records.get(address)
        return fence is not None and fence.fenced

    def set_fenced(self, address: str, fenced: bool, by: str, auto: bool = False) -> bool:
        """Exclude (fence) a host from the cluster or readmit it. Return whether that was recorded.

        Unfencing writes a record even if no fence is known, because a peer may have one that was
        ignored here.

        Args:
            auto: the address is fenced because it is silent, not by an operator.
        """
        if fenced and self.is_fenced(address):
            return False
        before = self._records.get(address)
        generation = before.generation if before is not None else 0
        record = Fence(address, generation + (not fenced), fenced, by, auto)
        self._records[address] = record
        self._all = self._sorted()
        return True

    def merge(self, fences: Iterable[Fence]) -> list[Fence]:
        """Adopt and return the host exclusions (fences) that supersede the local ones."""
        higher = []
        for fence in fences:
            ours = self._records.get(fence.address)
            if ours is None or _precedence(fence) > _precedence(ours):
                self._records[fence.address] = fence
                higher.append(fence)
        if higher:
            self._all = self._sorted()
        return higher
