"""The part of a member that hears directors: their beats, and the intents that concern this host.

Must not touch: the streams of directors, which a member never follows; what an intent means.
Invariants: a director is RUNNING from its first beat on. The master is asked until it has told the
intents that its last beat stands for. So supervisord holds back what is stopped or disabled.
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
        self._had = "", 0
        self._asked: tuple[str, int] | None = None
        self._asked_s = NEVER
        #: our last record that changed which processes are here; our own version of the intents
        self._listed_seq = self._version = 0

    def greet(self, director: Address) -> None:
        """Count a director as checked: there is no list to wait for."""
        if director.is_followed:
            director.stream.loaded_incarnation = director.incarnation
            self._membership.step(director, AddressTrigger.CHECKED)

    def invalidate(self) -> None:
        """Ask anew: this host has other processes."""
        self._had, self._asked, self._listed_seq = ("", 0), None, self._local.stream.seq

    def tick(self) -> None:
        """Ask, once more perhaps. Only a master that has our list knows what concerns us."""
        master = self._leadership.master
        if master is None or master.beat is None:
            return
        if self._intents.version != self._version:  # by a command here, or a call of a director
            self._had, self._asked, self._version = ("", 0), None, self._intents.version
        wanted = master.incarnation, master.beat.intents
        is_had = self._had[0] == master.incarnation and self._had[1] >= master.beat.intents
        is_awaited = wanted == self._asked and self._clock.now < self._asked_s + TIMEOUT_S
        if not is_had and not is_awaited:
            self._asked, self._asked_s = wanted, self._clock.now
            had = HostSets(member=self._local.name)
            self._outbox.emit(FetchStream(master.name, master.incarnation, True, None, had))

    def take(self, answer: SnapshotReceived) -> None:
        """Take the answer of a director; one that lacks our newest processes is asked for again."""
        told, ours = answer.peer_list, self._local.stream
        is_whole = told.tap_boot == ours.boot and told.tap_seq >= self._listed_seq
        if is_whole:
            self._intents.forget_unlike(told.intents, self._local)
        self._intents.obey(told.intents)
        self._intents.save()
        self._version, self._asked = self._intents.version, None
        self._had = (answer.incarnation, told.tap_number) if is_whole else ("", 0)
