"""The current conditions of the simulated network: delay, loss and broken links."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from random import Random


class NetworkConditions:
    """Decides how each message is delayed, lost or duplicated.

    Attributes:
        delay_s: the minimum delay of each copy.
        spread_s: the maximum additional delay. Messages that are closer together may be reordered.
        loss, twice: the probabilities that a message is lost, and that it is duplicated.
    """

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._cut: Counter[tuple[str, str]] = Counter()
        self.clear()

    def clear(self) -> None:
        """Reset the conditions to those of an idle local network."""
        self.delay_s = 0.001
        self.spread_s = 0.01
        self.loss = 0.0
        self.twice = 0.0
        self._cut.clear()

    def delays_s(self, sender: str, receiver: str) -> Sequence[float]:
        """Return the delay of each copy of a message in seconds. A lost message has no copy."""
        if self._cut[sender, receiver] or self._rng.random() < self.loss:
            return ()
        copies = 2 if self._rng.random() < self.twice else 1
        return [self.delay_s + self._rng.random() * self.spread_s for _ in range(copies)]

    def cut(self, links: Iterable[tuple[str, str]]) -> None:
        """Block all messages from the first address of each pair to the second."""
        for link in links:
            self._cut[link] += 1

    def restore(self, links: Iterable[tuple[str, str]]) -> None:
        """Undo one `cut` of each pair."""
        for link in links:
            self._cut[link] = max(0, self._cut[link] - 1)

    def is_cut(self, sender: str, receiver: str) -> bool:
        """Return whether all messages from the first address to the second are blocked."""
        return bool(self._cut[sender, receiver])

    def is_bad(self, sender: str, receiver: str) -> bool:
        """Return whether a message from the first address to the second may be lost."""
        return bool(self._cut[sender, receiver]) or self.loss > 0
