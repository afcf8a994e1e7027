"""Numbers the heartbeats of this agent, and decides when one is sent.

Invariants: a beat at every local tick; a change that others decide by is told soon after it,
but never more often than `spacing_s`. So N agents that start together do not flood.
"""

from __future__ import annotations

from collections.abc import Sized
from dataclasses import replace
from typing import Literal

from supvisors.core.messages import Heartbeat
from supvisors.core.outbox import Outbox
from supvisors.core.outputs import SendHeartbeat
from supvisors.model import SupvisorsState

#: Least time between two beats, in a site of `SMALL_SITE` addresses or more.
SPACING_S = 0.1
#: A smaller site waits less in proportion: an election takes three beats in a row.
SMALL_SITE = 10
#: What each further address adds to it: a beat goes to all of them.
SPACING_PER_ADDRESS_S = 0.002


class HeartbeatSender:
    """The beats of one agent.

    Attributes:
        due_s: when a beat is due besides those of the ticks, None for never.
    """

    def __init__(self, addresses: Sized, outbox: Outbox) -> None:
        self._addresses = addresses
        self._outbox = outbox
        self._last: Heartbeat | None = None
        self._last_s = float("-inf")
        self.due_s: float | None = None

    @property
    def _is_alone(self) -> bool:
        """An agent that has beaten goes on: the last peer learns from it that it was removed."""
        return len(self._addresses) == 1 and self._last is None

    @property
    def _spacing_s(self) -> float:
        count = len(self._addresses)
        return min(1.0, count / SMALL_SITE) * SPACING_S + SPACING_PER_ADDRESS_S * count

    def tick(self, now: float, heartbeat: Heartbeat) -> bool:
        """Say it at a tick of the local address; return whether it was said."""
        if not self._is_alone:
            self._say(now, heartbeat)
        return not self._is_alone

    def is_waiting(self, now: float) -> bool:
        """Tell whether a change waits for its time already, so that another one adds nothing."""
        return self.due_s is not None and now < self.due_s

    def send_if_changed(self, now: float, heartbeat: Heartbeat) -> bool:
        """Say it if others have to know before the next tick; return whether it was said."""
        if self._last is None:
            return False
        if heartbeat.repeats(self._last):
            self.due_s = None
        elif now >= self._last_s + self._spacing_s:
            self._say(now, heartbeat)
            return True
        else:
            self.due_s = self._last_s + self._spacing_s
        return False

    def leave_notice(
        self,
        now: float,
        heartbeat: Heartbeat,
        leaving: Literal["agent", "supervisord"],
        grace_s: int,
    ) -> None:
        """Say that it is the last one."""
        if not self._is_alone:
            self._say(now, replace(heartbeat, leaving=leaving, grace_s=grace_s))
        self._last = None
        self.due_s = None

    @property
    def sent_state(self) -> SupvisorsState | None:
        """The Supvisors state that peers were told last, None before the first beat."""
        return self._last.state if self._last is not None else None

    @property
    def said_directors_stamp(self) -> int:
        """The stamp of the directors' record in the last heartbeat, or 0."""
        return self._last.directors_stamp if self._last is not None else 0

    @property
    def next_number(self) -> int:
        """The number that the next beat has."""
        return self._last.number + 1 if self._last is not None else 1

    def _say(self, now: float, heartbeat: Heartbeat) -> None:
        self._last = heartbeat
        self._last_s = now
        self.due_s = None
        self._outbox.emit(SendHeartbeat(heartbeat))
