"""The whole lists that are asked of peers, a few at a time.

Invariants: only so many lists are under way; a peer waits for its turn in the order in which it was
wanted, but no director behind members; a request is repeated ever more rarely, and hardly while
other lists come in.

An agent that asked all peers at once would be too busy for their beats. It would judge them, and
then ask them again.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from supvisors.core.clock import Clock
from supvisors.core.cluster.membership import Membership
from supvisors.core.state.address import NEVER, Address

FETCHES_MAX: Final = 16
#: The same at a director of members. Their lists have nothing of other hosts, and are a thousand.
MEMBER_FETCHES_MAX: Final = 96
#: For each list under way. Beats that waited for a busy agent come all at once, and each would ask
#: again.
REPEAT_MIN_S: Final = 0.02


@dataclass(slots=True)
class _Fetch:
    """A list that was asked of one agent, first and last at these times, in s."""

    incarnation: str
    first_s: float
    last_s: float


class ListFetches:
    """The lists under way, and those that wait.

    Args:
        send: asks a peer for its list.
        timeout_s: after this time a request is repeated, though other lists come in.
        has_members: this address is a director of members.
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
        self._most = MEMBER_FETCHES_MAX if has_members else FETCHES_MAX
        self._has_members = has_members
        self._clock = clock
        self._membership = membership
        self._send = send
        self._timeout_s = timeout_s
        self._under_way: dict[Address, _Fetch] = {}
        self._waiting: dict[Address, None] = {}
        #: when the last list came: those that are under way may only have waited behind it
        self._came_s = NEVER

    def want(self, peer: Address) -> None:
        """Ask for the list of a peer: now, once more, or when its turn comes."""
        now = self._clock.now
        fetch = self._under_way.get(peer)
        if fetch is None and self._has_members and peer.bit & self._membership.directors:
            self._begin(peer)  # a director never waits, because its list brings the roster
        elif fetch is None:
            is_new = peer not in self._waiting
            self._waiting[peer] = None
            self._membership.await_list(peer, is_asked=False)
            if is_new:  # else the next list or the next tick makes room
                self._fill()
        elif fetch.incarnation != peer.incarnation or fetch.first_s < peer.liveness.checking_s:
            self._begin(peer)
        elif now >= self._repeat_s(fetch):
            fetch.last_s = now
            self._send(peer)

    def next_page(self, peer: Address) -> None:
        """Ask for more of a list that has begun to come; it keeps its place."""
        self._came_s = self._clock.now
        if peer in self._under_way:
            self._begin(peer)
        else:
            self.want(peer)

    def done(self, peer: Address) -> None:
        """The list of a peer has come."""
        self._came_s = self._clock.now
        self._under_way.pop(peer, None)
        self._waiting.pop(peer, None)
        self._fill()

    def advance(self) -> None:
        """Give the places of lists that will not come to those that wait."""
        begun_s = self._clock.now - self._membership.list_timeout_s
        self._under_way = {
            peer: fetch
            for peer, fetch in self._under_way.items()
            if peer.is_followed and max(fetch.first_s, self._came_s) > begun_s
        }
        self._fill()

    def _fill(self) -> None:
        while self._waiting and len(self._under_way) < self._most:
            peer = next(iter(self._waiting))
            del self._waiting[peer]
            if peer.is_followed:
                self._begin(peer)

    def _repeat_s(self, fetch: _Fetch) -> float:
        last_s = max(fetch.last_s, self._came_s)
        due_s = last_s + max(REPEAT_MIN_S * len(self._under_way), (last_s - fetch.first_s) / 2)
        return min(due_s, fetch.last_s + self._timeout_s)  # others may never cease to come

    def _begin(self, peer: Address) -> None:
        self._under_way[peer] = _Fetch(peer.incarnation, self._clock.now, self._clock.now)
        self._membership.await_list(peer, is_asked=True)
        self._send(peer)
