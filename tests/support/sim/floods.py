"""Simulates a member that floods the directors.

The simulated bus has no queues and no CPU time, so a flood cannot delay anything here; the tests
with real servers cover that. This module simulates what the cores experience when the transports
defend themselves. Each director loses the member's messages for the times that the real
`FloodLimit` decides. With NATS, it also loses the backlog of all members whenever a mute begins.
Liveness probes are not affected.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from random import Random
from typing import Final

from supvisors.bus.flood_limit import MESSAGES_MAX, FloodLimit
from tests.support.bus.memory_bus import DeliveryRule
from tests.support.sim.faults import FIRST_FAULT_S, Fault, Plan
from tests.support.sim.scheduler import Scheduler

#: The share of the storms that have a flood, if they have members and are not gentle.
FLOOD_SHARE: Final = 0.3
FLOOD_S: Final = (1.0, 35.0)
#: How long a flood takes to exceed the limit, and how much of a backlog is then discarded.
DETECTION_S: Final = (0.01, 0.5)


def with_flood(plan: Plan, rng: Random) -> Plan:
    """Return a storm, in some cases with a flood added."""
    members = [name for name in plan.lists if plan.directors and name not in plan.directors]
    if plan.gentle or not members or rng.random() >= FLOOD_SHARE:
        return plan
    at_s = rng.uniform(min(FIRST_FAULT_S, plan.heal_s / 2), plan.heal_s)
    flood = Fault(at_s, "flood", (rng.choice(members),), rng.uniform(*FLOOD_S))
    return replace(plan, faults=(*plan.faults, flood))


class Floods:
    """Drops the messages that the directors do not receive because of floods.

    Args:
        reconnected: is called with a director that has discarded a backlog; None in a star.
    """

    def __init__(
        self,
        plan: Plan,
        scheduler: Scheduler,
        rule: DeliveryRule,
        reconnected: Callable[[str], None] | None,
    ) -> None:
        self._plan = plan
        self._scheduler = scheduler
        self._rule = rule
        self._reconnected = reconnected
        self._ignored: Counter[tuple[str, str]] = Counter()

    def rule(self, sender: str, receiver: str) -> Sequence[float]:
        """Return the delay of each copy of a message, or none if the message is lost."""
        return () if self._ignored[sender, receiver] else self._rule(sender, receiver)

    def start(self, flood: Fault) -> None:
        """Schedule the effects of a flood. Its duration includes the last mute."""
        rng = Random(f"flood at {flood.at_s}")
        (flooder,) = flood.who
        members = [name for name in self._plan.lists if name not in self._plan.directors]
        end_s = min(flood.for_s, self._plan.heal_s - self._scheduler.now_s)
        for director in self._plan.directors:
            limit = FloodLimit()
            start_s = 0.0
            while (muted_s := start_s + rng.uniform(*DETECTION_S)) < end_s:
                if self._reconnected is not None:
                    self._ignore(members, director, start_s, muted_s)
                    self._scheduler.schedule(muted_s, partial(self._reconnected, director))
                start_s = muted_s + limit.count(flooder, 0, MESSAGES_MAX + 1, muted_s)
                self._ignore([flooder], director, muted_s, min(start_s, end_s))

    def _ignore(self, senders: Sequence[str], director: str, start_s: float, end_s: float) -> None:
        links = [(sender, director) for sender in senders]
        self._scheduler.schedule(start_s, partial(self._ignored.update, links))
        self._scheduler.schedule(end_s, partial(self._ignored.subtract, links))
