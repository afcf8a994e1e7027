"""The only clock of a simulation: a priority queue of scheduled actions."""

from __future__ import annotations

import heapq
from collections.abc import Callable

Action = Callable[[], None]


class Scheduler:
    """Runs actions in the order of their time, and simultaneous ones in the order of scheduling.

    Attributes:
        now_s: the time since the start of the simulation.
        performed: how many actions have run.
    """

    def __init__(self) -> None:
        self.now_s = 0.0
        self.performed = 0
        self._number = 0
        self._heap: list[tuple[float, int, Action]] = []

    def schedule(self, delay_s: float, action: Action) -> None:
        """Schedule an action after a delay, which may be zero."""
        assert delay_s >= 0, f"an action in the past: {delay_s} s"
        self._number += 1
        heapq.heappush(self._heap, (self.now_s + delay_s, self._number, action))

    def step(self, until_s: float) -> bool:
        """Perform the next action; return False when none is due before `until_s`."""
        if not self._heap or self._heap[0][0] > until_s:
            self.now_s = max(self.now_s, until_s)
            return False
        self.now_s, _, action = heapq.heappop(self._heap)
        self.performed += 1
        action()
        return True

    def run(self, until_s: float) -> None:
        """Run all actions that are due up to a time."""
        while self.step(until_s):
            pass
