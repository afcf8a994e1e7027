"""The intents between agents: those of directors count, those of members are adopted.

Holds: `IntentExchange`; `IntentComparison`, by which a missed intent is found (anti-entropy).
Must not touch: the rules of the registers (`intents.py`); what a member does with them.
Invariants: only the master adopts, under its own name and stamp. A member holds only a process
that it has, and lifts only its own stop; a console lifts any stop. Neither ends a `disable`.
Tests: tests/core/cluster/test_intent_exchange.py, tests/core/cluster/test_intent_comparison.py,
tests/sim/, tests/live/test_members.py.

Source: semantics, section 3 ("Members").
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from supvisors.core.clock import NS_PER_MS
from supvisors.core.cluster.directors import Directors
from supvisors.core.cluster.intent_scope import lift_at, said_ms, stopped_at
from supvisors.core.cluster.intents import (
    CHECKSUM_PRIME,
    GROUP_REMOVED,
    HELD,
    Intents,
    is_stop_by_command,
    split_name,
)
from supvisors.core.cluster.peer_rpc import PeerCalls
from supvisors.core.messages import Call, CallResult, Intent, Wanted
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.mask import Mask
from supvisors.core.state.process import Process
from supvisors.model import BY_COMMAND, AddressState, ProcessState

#: Registers in one call, which has to fit one message.
CALL_INTENTS_MAX: Final = 50
#: So many ticks in a row a peer's checksum differs by the same amount: no intent is that slow.
DIFFERING_TICKS: Final = 3


class IntentComparison:
    """Compares our intents with those of one director at each tick, and with all in turn.

    Only its writer tells an intent. If that agent ends, a peer that missed the record has no hole
    to mend. The difference of two checksums stays the same while both sides hear further intents,
    unless one of these crosses the beat.
    """

    def __init__(self, addresses: AddressTable, intents: Intents) -> None:
        self._addresses, self._intents = addresses, intents
        #: the peer whose turn it is, and the differences that its beats showed, one for each tick
        self._peer = addresses.local
        self._differences: list[int] = []
        self._heard: int | None = None
        #: by peer, the difference at which its list was asked for; it stays if we are ahead
        self._asked: dict[Address, int] = {}

    def hear(self, peer: Address, theirs: int) -> None:
        """Take the checksum of a beat at once: ours has moved on by the next tick."""
        if peer is self._peer:
            self._heard = (theirs - self._intents.checksum) % CHECKSUM_PRIME if theirs else 0

    def differing(self, directors: Mask) -> Address | None:
        """Return a peer whose list may have an intent that we lack. Called at every tick.

        Args:
            directors: those whose beats come and whose lists are loaded.
        """
        peer, difference, self._heard = self._peer, self._heard, None
        is_due = False
        if peer.bit & directors:
            if difference is None:
                return None
            self._differences.append(difference)
            if difference == 0:
                self._asked.pop(peer, None)
            elif difference == self._differences[0] != self._asked.get(peer):
                if len(self._differences) < DIFFERING_TICKS:
                    return None
                is_due, self._asked[peer] = True, difference
        following = directors >> (peer.index + 1) << (peer.index + 1)
        self._peer = next(self._addresses.each(following or directors), peer)
        self._differences.clear()
        return peer if is_due else None


class IntentExchange:
    """Takes the registers of peers, and sends ours to members, which follow no stream."""

    def __init__(
        self, shared: Shared, directors: Directors, intents: Intents, calls: PeerCalls
    ) -> None:
        self._addresses, self._processes = shared.addresses, shared.processes
        self._clock = shared.clock
        self._directors, self._intents, self._calls = directors, intents, calls
        #: by member and name, what waits for this agent to lead; with its date here in POSIX ms
        self._said: dict[str, dict[str, tuple[Intent, int]]] = {}
        self.comparison = IntentComparison(shared.addresses, intents)

    def hear(self, peer: Address, intent: Intent) -> None:
        """Take a register that a peer has written."""
        if self._directors.may(peer.name):
            self._merge((intent,))
        elif intent.kind == "process" and intent.by == peer.name:
            self._note(peer, intent)

    def director_listed(self, peer: Address, intents: Sequence[Intent]) -> None:
        """Take the registers of a list that count as they are, before its processes."""
        if self._directors.may(peer.name):
            self._merge(intents)

    def _merge(self, intents: Sequence[Intent]) -> None:
        if self._directors.may(self._addresses.local.name):
            self._intents.merge_as_director(intents)
        else:
            self._intents.merge(intents)

    def member_listed(self, peer: Address, intents: Sequence[Intent]) -> None:
        """Take those of a member's list, after its processes."""
        if not self._directors.may(peer.name):
            self._said.pop(peer.name, None)
            for intent in intents:
                self.hear(peer, intent)

    def _note(self, member: Address, intent: Intent) -> None:
        namespec, copy = split_name(intent.name)
        process, held = self._processes.find(namespec), self._intents.get("process", intent.name)
        is_removed = intent.why == GROUP_REMOVED  # the stop that it takes back may be heard later
        is_there = process is not None and (member in process.infos or is_removed)
        is_there = is_there and copy in ("", member.name)
        is_pending = intent.name in self._said.get(member.name, ())
        if is_there or is_pending or (held is not None and held.at == member.name):
            date_ms = min(member.here_ms(intent.stamp), self._clock.wall_ns // NS_PER_MS)
            self._said.setdefault(member.name, {})[intent.name] = intent, date_ms

    def adopt(self) -> None:
        """As the master: write what operators have done at the supervisords of members."""
        said, self._said = self._said, {}
        for name, intents in said.items():
            if (member := self._addresses.peer(name)) is not None:
                for intent, date_ms in intents.values():
                    self._adopt(member, intent, date_ms)

    def _adopt(self, member: Address, intent: Intent, date_ms: int) -> None:
        process = self._processes.find(split_name(intent.name)[0])
        ours, wall_ns = self._intents.get("process", intent.name), self._clock.wall_ns
        is_newer = self._is_newer(date_ms, intent.name)
        if is_stop_by_command(intent, member.name):
            if process is not None and self._may_hold(member, process, intent.name, is_newer):
                self._intents.stop_tentatively(intent.name, wall_ns, member.name)
        elif intent.wanted in HELD or intent.why == GROUP_REMOVED:
            self._intents.take_back(intent.name, member.name)
        elif ours is not None and is_stop_by_command(ours, member.name):
            wanted: Wanted = "started" if intent.wanted == "started" else "auto"
            self._intents.write("process", [intent.name], wanted, BY_COMMAND, wall_ns)
        elif process is not None and is_newer and self._may_lift(member, process, date_ms):
            lift_at(process, member, self._intents, BY_COMMAND, wall_ns)

    def _may_lift(self, member: Address, process: Process, date_ms: int) -> bool:
        # the start of a copy lifts the stop of all copies too
        return member.name in self._directors.consoles and self._is_newer(date_ms, process.namespec)

    def _is_newer(self, date_ms: int, name: str) -> bool:
        ours = self._intents.get("process", name)
        return ours is None or said_ms(ours, self._addresses) < date_ms

    def _may_hold(self, member: Address, process: Process, name: str, is_newer: bool) -> bool:
        is_its_own = process.managed and name == stopped_at(process, member)
        if not is_its_own or self._intents.is_held(name):
            return False
        # a start is written down when it is heard of, which may be after the stop
        ours, info = self._intents.get("process", name), process.infos.get(member)
        if is_newer or ours is None or info is None:
            return is_newer
        if info.cause != BY_COMMAND or member in process.awake:
            return False
        if name != process.namespec:  # of a copy, which no command elsewhere starts
            return ours.why == BY_COMMAND
        runs = [t.why for t in process.history if t.after is ProcessState.RUNNING]
        is_of_that_run = not runs or runs[-1].startswith(ours.why)  # else a later order spoke
        is_down = not process.awake and process.newest is member
        return ours.wanted == "started" and is_of_that_run and is_down

    def take_call(self, call: Call) -> bool:
        """As a member: take the registers that a director sends; return False of other calls."""
        is_ours = call.verb == "intend" and self._directors.is_member
        if is_ours:
            self._intents.merge(call.intents)
            self._calls.done(CallResult(call.call_id))
        return is_ours

    def send(self) -> None:
        """Tell the members that are concerned what this agent has written, as a mesh would.

        A call that is lost is not repeated: members ask the master too.
        """
        written = self._intents.take_written()
        if not written or self._directors.is_member:
            return
        concerned: defaultdict[Address, list[Intent]] = defaultdict(list)
        for intent in written:
            for member in self._members_of(intent):
                concerned[member].append(intent)
        for member, intents in sorted(concerned.items()):
            for first in range(0, len(intents), CALL_INTENTS_MAX):
                self._calls.tell(member, tuple(intents[first : first + CALL_INTENTS_MAX]))

    def _members_of(self, intent: Intent) -> list[Address]:
        namespec, copy = split_name(intent.name)
        process = self._processes.find(namespec) if intent.kind == "process" else None
        if process is None or intent.at:  # that member knows it, and others are in no hurry
            return []
        having = [self._addresses.get(copy)] if copy else list(process.infos)
        return [
            address
            for address in filter(None, having)
            if address.state is AddressState.RUNNING and not self._directors.may(address.name)
        ]
