"""Limits the number of process snapshots that are requested from peers at one time.

An agent that asked all peers at once would be too busy to process their heartbeats. It would mark
them as silent and then ask them again.

Requests wait in a FIFO queue, but a director never waits behind members. An unanswered request is
repeated with backoff, and rarely while other snapshots are arriving. It is not repeated during a
backlog, which probably contains the response.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from supvisors.core.clock import Clock
from supvisors.core.cluster.membership import Membership
from supvisors.core.state.address import NEVER, Address

#: A busy agent must process this many snapshots well within the timeout of one request. Otherwise
#: it repeats requests whose responses are only queued, and the duplicates make the queue longer.
FETCHES_MAX: Final = 8
#: The limit on a director with members. Their snapshots cover no other hosts, and there can be a
#: thousand of them.
MEMBER_FETCHES_MAX: Final = 96
#: The minimum retry delay, per request in flight. Heartbeats that queued up for a busy agent arrive
#: together, and each would trigger a retry.
REPEAT_MIN_S: Final = 0.02


@dataclass(slots=True)
class _Fetch:
    """A snapshot request to one agent, with the times of the first and last attempt."""

    incarnation: str
    first_s: float
    last_s: float


class ListFetches:
    """Queues the requests for peers' process snapshots, and limits how many run at once.

    Args:
        send: sends the request to a peer.
        timeout_s: the time after which a request is repeated even if other snapshots are arriving.
        has_members: this host is a director with members.
    """

    def __init__(
        self,
        clock: Clock,
        membership: Membership,
        send: Callable[[Address], None],
        timeout_s: float,
        *,
        has_members: bool = False,
    ) -> None:
        self._in_flight_max = MEMBER_FETCHES_MAX if has_members else FETCHES_MAX
        self._has_members = has_members
        self._clock = clock
        self._membership = membership
        self._send = send
        self._timeout_s = timeout_s
        self._in_flight: dict[Address, _Fetch] = {}
        self._waiting: dict[Address, None] = {}
        #: When the last snapshot arrived. The outstanding ones may just be queued behind it.
        self._received_s = NEVER

    def request(self, peer: Address) -> None:
        """Send, queue or repeat the request for a peer's snapshot."""
        now = self._clock.now
        fetch = self._in_flight.get(peer)
        if fetch is not None and (
            fetch.incarnation != peer.incarnation or fetch.first_s < peer.liveness.checking_s
        ):
            # A new attempt is queued again, so that unresponsive peers cannot keep every slot.
            del self._in_flight[peer]
            fetch = None

        if fetch is None and self._has_members and peer in self._membership.directors:
            self._begin(peer)  # a director never waits, because it sends the roster
        elif fetch is None:
            is_new = peer not in self._waiting
            self._waiting[peer] = None
            self._membership.await_list(peer, is_asked=False)
            if is_new:  # otherwise the next snapshot or tick frees a slot
                self._fill()
        elif now >= self._repeat_s(fetch) and not self._membership.has_backlog:
            fetch.last_s = now
            self._send(peer)

    def next_page(self, peer: Address) -> None:
        """Request the next page of a snapshot, without queueing again."""
        self._received_s = self._clock.now
        if peer in self._in_flight:
            self._begin(peer)
        else:
            self.request(peer)

    def done(self, peer: Address) -> None:
        """Record that a peer's snapshot has arrived, and send the next queued request."""
        self._received_s = self._clock.now
        self._in_flight.pop(peer, None)
        self._waiting.pop(peer, None)
        self._fill()

    def advance(self) -> None:
        """Drop the snapshot requests that will get no response, and send queued ones instead."""
        begun_s = self._clock.now - self._membership.list_timeout_s
        self._in_flight = {
            peer: fetch
            for peer, fetch in self._in_flight.items()
            if peer.is_followed and max(fetch.first_s, self._received_s) > begun_s
        }
        self._fill()

    def _fill(self) -> None:
        while self._waiting and len(self._in_flight) < self._in_flight_max:
            peer = next(iter(self._waiting))
            del self._waiting[peer]
            if peer.is_followed:
                self._begin(peer)

    def _repeat_s(self, fetch: _Fetch) -> float:
        last_s = max(fetch.last_s, self._received_s)
        due_s = last_s + max(REPEAT_MIN_S * len(self._in_flight), (last_s - fetch.first_s) / 2)
        return min(due_s, fetch.last_s + self._timeout_s)  # others may keep arriving

    def _begin(self, peer: Address) -> None:
        self._in_flight[peer] = _Fetch(peer.incarnation, self._clock.now, self._clock.now)
        self._membership.await_list(peer, is_asked=True)
        self._send(peer)
