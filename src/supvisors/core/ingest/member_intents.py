"""The part of a member that hears directors: their beats, and the intents that concern this host.

Must not touch: the streams of directors, which a member never follows; what an intent means.
Invariants: a director is RUNNING from its first beat on. The master is asked until it has told the
intents that its last beat stands for, so that supervisord holds back what is stopped or disabled.
Tests: tests/core/cluster/test_roles.py, tests/sim/test_hub.py.
"""

from __future__ import annotations

from typing import Final

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.intents import Intents
from supvisors.core.inputs import SnapshotReceived
from supvisors.core.messages import HostSets
from supvisors.core.outputs import FetchStream
from supvisors.core.shared import Shared
from supvisors.core.state.address import NEVER, Address, AddressTrigger

#: How long the master has for its answer; all members ask it at the same time.
TIMEOUT_S: Final = 5.0


class MemberIntents:
    """Asks the master for the intents of this host's processes."""

    def __init__(self, shared: Shared, coordinator: Coordinator, intents: Intents) -> None:
        self._local, self._clock, self._outbox = shared.addresses.local, shared.clock, shared.outbox
        self._membership, self._leadership = coordinator.membership, coordinator.leadership
        self._intents = intents
        #: the master's agent and its number of the intents: as they were told, and as asked for
        self._had: tuple[str, int] | None = None
        self._asked: tuple[str, int] | None = None
        self._asked_s = NEVER

    def greet(self, director: Address) -> None:
        """Count a director as checked: there is no list to wait for."""
        if director.is_followed:
            director.stream.loaded_incarnation = director.incarnation
            self._membership.step(director, AddressTrigger.CHECKED)

    def invalidate(self) -> None:
        """Ask anew: this host has other processes."""
        self._had = self._asked = None

    def tick(self) -> None:
        """Ask, once more perhaps. Only a master that has our list knows what concerns us."""
        master = self._leadership.master
        if master is None or master.beat is None:
            return
        wanted = master.incarnation, master.beat.intents
        is_awaited = wanted == self._asked and self._clock.now < self._asked_s + TIMEOUT_S
        if wanted != self._had and not is_awaited:
            self._asked, self._asked_s = wanted, self._clock.now
            had = HostSets(member=self._local.name)
            self._outbox.emit(FetchStream(master.name, master.incarnation, True, None, had))

    def take(self, answer: SnapshotReceived) -> None:
        """Take the answer of a director."""
        self._intents.merge(answer.peer_list.intents)
        if self._asked is not None and self._asked[0] == answer.incarnation:
            self._had = self._asked
