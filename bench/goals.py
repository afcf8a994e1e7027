"""Performance goals, and the exit status of a benchmark that checks them."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Goal:
    """An inclusive limit on a measurement.

    Attributes:
        name: the measurement, including its unit.
        limit: the highest acceptable value, or the lowest if `is_minimum` is set.
    """

    name: str
    limit: float
    is_minimum: bool = False

    def is_met_by(self, value: float) -> bool:
        return value >= self.limit if self.is_minimum else value <= self.limit


class Scorecard:
    """Collects the missed goals of one run, so that a miss does not stop later measurements."""

    def __init__(self) -> None:
        self._checked = 0
        self._misses: list[str] = []

    def check(self, goal: Goal, *values: float) -> bool:
        """Record and return whether all `values` meet the goal. No values count as a miss."""
        if values and all(map(goal.is_met_by, values)):
            self._checked += 1
            return True
        measured = ", ".join(f"{value:g}" for value in values) or "nothing"
        bound = "at least" if goal.is_minimum else "at most"
        self.fail(goal.name, f"measured {measured}; the goal is {bound} {goal.limit:g}")
        return False

    def fail(self, name: str, reason: str) -> None:
        """Record a miss, for example of a measurement that could not be completed."""
        self._checked += 1
        self._misses.append(f"{name}: {reason}")

    def finish(self) -> int:
        """Print the missed goals and return the exit status: 1 if any was missed, otherwise 0."""
        if not self._checked:
            print("\nThese measurements have no goals.")
        else:
            print(f"\nMissed {len(self._misses)} of {self._checked} goals.")
        for miss in self._misses:
            print(f"- {miss}")
        return 1 if self._misses else 0
