"""Plans of whole applications, one rank of applications after the other.

Must not touch: how a plan goes on (`plan_executor.py`).
Invariants: the plans of one rank run together; the next rank begins when all of them are over.
Tests: tests/core/orchestration/test_rollout.py.

Source: semantics, section 7.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping

from supvisors.core.orchestration.plan import Plan, start_steps, stop_steps
from supvisors.core.state.process import Process
from supvisors.model import ApplicationRule

#: The processes of an application and its rule, by name.
ApplicationMembers = Mapping[str, tuple[ApplicationRule, list[Process]]]


class Rollout:
    """Waves of plans.

    Args:
        waves: the plans that run together, in order.
        begin: has a plan carried out.
    """

    def __init__(self, waves: Iterable[list[Plan]], begin: Callable[[Plan], None]) -> None:
        self._waves = deque(waves)
        self._begin = begin
        self._wave: list[Plan] = []

    @property
    def under_way(self) -> list[Plan]:
        """The plans of the wave that was begun last, as far as they are not over."""
        return [plan for plan in self._wave if not plan.is_over]

    def go_on(self) -> bool:
        """Begin the next waves as far as nothing is under way; return whether all is over."""
        while True:
            while self._wave and self._wave[-1].is_over:  # this is asked at every turn
                self._wave.pop()
            if self._wave or not self._waves:
                return not self._wave
            self._wave = list(self._waves.popleft())
            for plan in self._wave:
                self._begin(plan)


def start_waves(
    applications: ApplicationMembers, new_id: Callable[[], str], why: str
) -> list[list[Plan]]:
    """Return the plans that start applications, ascending by rank; rank 0 and below is left out."""
    waves: dict[int, list[Plan]] = {}
    for name, (rule, processes) in sorted(applications.items()):
        steps = start_steps(processes)
        if rule.start_sequence > 0 and steps:
            words = f"{why} {name} (application rank {rule.start_sequence})"
            plan = Plan(new_id(), deque(steps), words, name, is_automatic=True)
            waves.setdefault(rule.start_sequence, []).append(plan)
    return [waves[rank] for rank in sorted(waves)]


def stop_waves(
    applications: ApplicationMembers, new_id: Callable[[], str], why: str
) -> list[list[Plan]]:
    """Return the plans that stop applications before everything ends, the highest rank first."""
    waves: dict[int, list[Plan]] = {}
    for name, (rule, processes) in sorted(applications.items()):
        steps = stop_steps(process for process in processes if process.alive)
        if steps:
            words = f"{why} {name} (application rank {rule.stop_rank})"
            plan = Plan(new_id(), deque(steps), words, name, is_final=True)
            waves.setdefault(rule.stop_rank, []).append(plan)
    return [waves[rank] for rank in sorted(waves, reverse=True)]
