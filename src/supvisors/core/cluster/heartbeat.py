"""Numbers the heartbeats of this agent, and decides when to send them.

A heartbeat is sent at every local tick. A change that affects the decisions of peers triggers an
extra one. Extra heartbeats are rate-limited, so that many agents starting together do not flood the
network.
"""

from __future__ import annotations

from collections.abc import Sized
from dataclasses import replace
from typing import Literal

from supvisors.core.outbox import Outbox
from supvisors.core.protocol.messages import Heartbeat
from supvisors.core.protocol.outputs import SendHeartbeat
from supvisors.domain.model import SupvisorsState

#: The minimum time between heartbeats in a cluster of at least `SMALL_CLUSTER_SIZE` hosts.
SPACING_S = 0.1
#: Smaller clusters wait proportionally less, because an election takes three heartbeats in a row.
SMALL_CLUSTER_SIZE = 10
#: The extra spacing per address, because each heartbeat goes to all of them.
SPACING_PER_ADDRESS_S = 0.002


class HeartbeatSender:
    """Sends the heartbeats of this agent.

    Attributes:
        due_s: when the next extra heartbeat is due, or None if there is none.
    """

    def __init__(self, addresses: Sized, outbox: Outbox) -> None:
        self._addresses = addresses
        self._outbox = outbox
        self._last: Heartbeat | None = None
        self._last_s = float("-inf")
        self.due_s: float | None = None

    @property
    def _is_alone(self) -> bool:
        """Whether this agent has never had a peer, and so need not send heartbeats.

        A removed peer still needs heartbeats to learn of its removal.
        """
        return len(self._addresses) == 1 and self._last is None

    @property
    def _spacing_s(self) -> float:
        count = len(self._addresses)
        return min(1.0, count / SMALL_CLUSTER_SIZE) * SPACING_S + SPACING_PER_ADDRESS_S * count

    def tick(self, now: float, heartbeat: Heartbeat) -> bool:
        """Send the periodic heartbeat unless there never was a peer. Return whether it was sent."""
        if not self._is_alone:
            self._send(now, heartbeat)
        return not self._is_alone

    def is_waiting(self, now: float) -> bool:
        """Return whether an extra heartbeat is already scheduled for later."""
        return self.due_s is not None and now < self.due_s

    def send_if_changed(self, now: float, heartbeat: Heartbeat) -> bool:
        """Send or schedule an extra heartbeat if it has changed. Return whether it was sent."""
        if self._last is None:
            return False
        if heartbeat.repeats(self._last):
            self.due_s = None
        elif now >= self._last_s + self._spacing_s:
            self._send(now, heartbeat)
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
        """Send the last heartbeat, which announces that the agent or supervisord is exiting."""
        if not self._is_alone:
            self._send(now, replace(heartbeat, leaving=leaving, grace_s=grace_s))
        self._last = None
        self.due_s = None

    @property
    def sent_state(self) -> SupvisorsState | None:
        """The Supvisors state in the last heartbeat, or None before the first."""
        return self._last.state if self._last is not None else None

    @property
    def sent_directors_stamp(self) -> int:
        """The version of the list of eligible masters in the last heartbeat sent, or 0."""
        return self._last.directors_stamp if self._last is not None else 0

    @property
    def next_number(self) -> int:
        """The number of the next heartbeat."""
        return self._last.number + 1 if self._last is not None else 1

    def _send(self, now: float, heartbeat: Heartbeat) -> None:
        self._last = heartbeat
        self._last_s = now
        self.due_s = None
        self._outbox.emit(SendHeartbeat(heartbeat))
