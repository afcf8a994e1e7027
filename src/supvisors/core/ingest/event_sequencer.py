"""Publishes the process events of each supervisord in order, and asks peers for missing ones.

Invariants: of one life of a supervisord events are told in the order of their numbers, each once;
its lives are told one after the other. A number is passed over only when nobody has its event, and
that is said, for good: clients drop what comes after it. No peer is asked more than one thing about
one source at a time.

Source: truth.md, section 3. Numbers are contiguous, so that a hole in them is all that has to be
looked for. What is missing is asked of the agent whose supervisord it was, then of the others: any
of them may hold it. The events that come meanwhile wait, since they are newer.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Final

from supvisors.core.inputs import ProcessChanged
from supvisors.core.messages import Past, PastEvent, PastWanted
from supvisors.core.outputs import EventGap, EventsBegin, FetchPast, Publish
from supvisors.core.shared import Shared
from supvisors.core.state.address import SHUT_OUT, Address
from supvisors.core.state.mask import EVERY, Mask, with_member
from supvisors.model import AddressState, ProcessEvent, ProcessFacts
from supvisors.runs import Origin, Phase

#: How long a peer may take to answer: it reads its disk.
TIMEOUT_S: Final = 5.0
#: How often a peer that does not answer is asked, before it counts as one that has nothing.
TRIES_MAX: Final = 6
#: How long the end of a host that is gone is waited for: it brings its journal when it returns.
#: A machine boots within that time. Nothing newer of that host waits meanwhile.
RETURN_S: Final = 600.0
#: Live events of one source that wait for older ones; later ones are asked for again.
HELD_MAX: Final = 2000
#: Lives of one supervisord that are told apart, as in the journal.
LIVES_MAX: Final = 4

#: Of each address its lives, the latest first: boot identity and number of the last event told.
Incarnations = Mapping[str, Sequence[tuple[str, int]]]

_EXPECTED: Final = frozenset({AddressState.UNKNOWN, AddressState.CHECKING})
_STOPS: Final = frozenset(
    {
        Phase.STOPPED_LOCALLY,
        Phase.STOPPED_UNTRUSTED,
        Phase.STOPPED_BY_COMMAND,
        Phase.STOPPED_BY_UPDATE,
        Phase.SUPERVISORD_EXITED,
    }
)


@dataclass(slots=True, eq=False)
class _Life:
    """One life of a supervisord.

    Attributes:
        told: up to this number everything was told, or said to be missing.
        known: up to this number events are known to have happened.
    """

    boot: str
    told: int
    known: int


@dataclass(frozen=True, slots=True)
class _Question:
    """A request to a peer for events of one life, with its deadline."""

    number: int
    peer: str
    boot: str
    due_s: float


@dataclass(slots=True, eq=False)
class _Source:
    """One address.

    Attributes:
        lives: oldest first.
        unsure: a life of which it is not known whether it went on, or others followed it.
        held: events of the newest life that wait, by number.
        had: how often each peer was asked in vain for what is wanted now.
        nearest: lowest number above the missing ones that one of them has, None for none.
        asked: the question under way.
        helper: the peer that had what was wanted last.
        is_behind: something is missing.
        is_gone: its host is silent, and the others were asked for the end of its last life.
        gone_until_s: until when it may return and bring what the others lack, None for any other.
    """

    lives: list[_Life]
    unsure: _Life | None = None
    held: dict[int, Publish] = field(default_factory=dict)
    had: Counter[str] = field(default_factory=Counter)
    nearest: int | None = None
    asked: _Question | None = None
    helper: str = ""
    is_behind: bool = False
    is_gone: bool = False
    gone_until_s: float | None = None

    def wanted(self) -> _Life | None:
        """Return the oldest life of which something is missing, None when nothing is."""
        for life in self.lives:
            if life.told < life.known or life is self.unsure:
                return life
        return None

    def life(self, boot: str) -> _Life | None:
        """Return the life of this identity, None when it is not known."""
        return next((life for life in reversed(self.lives) if life.boot == boot), None)

    def begin_round(self) -> None:
        """Ask everybody again: something else is wanted."""
        self.had.clear()
        self.nearest = None


class EventSequencer:
    """The events of all addresses, on their way to clients.

    Args:
        keepers: the addresses that hear all events, and so may have those of others.
        has_stream: a durable stream has the events too; it is asked under our own address.
    """

    def __init__(
        self,
        shared: Shared,
        keepers: Callable[[], Mask] = lambda: EVERY,
        *,
        has_stream: bool = False,
    ) -> None:
        self._keepers = keepers
        self._has_stream = has_stream
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._outbox = shared.outbox
        self._sources: dict[str, _Source] = {}
        self._count = 0
        self._began_s = 0.0
        #: the sources of which something is wanted, and those that were SILENT at the last tick
        self._behind = 0
        self._silent = 0

    @property
    def due_s(self) -> float | None:
        """When `retry` is wanted, None for never."""
        if not self._behind:
            return None
        asked = [self._sources[a.name].asked for a in self._addresses.of(self._behind)]
        return min((question.due_s for question in asked if question is not None), default=None)

    def load(self, lives: Incarnations) -> None:
        """Take up what an agent before this one has told."""
        self._began_s = self._clock.now
        for name, told in lives.items():
            if self._addresses.get(name) is not None and told:
                known = [_Life(boot, number, number) for boot, number in reversed(told)]
                self._sources[name] = _Source(known)

    # --- what happens ----------------------------------------------------------------------

    def listed(
        self, address: Address, boot: str, number: int, recent: Iterable[ProcessChanged] = ()
    ) -> None:
        """A list was loaded: it includes the events up to `number`, the last ones `recent`."""
        source = self._sources.get(address.name)
        if source is None:
            # what was before we met it is nobody's loss, unless the master has met it first
            ordered = (each.number - 1 for each in recent if self._is_news(address, boot, each))
            begin = min([number, *ordered])
            source = self._sources[address.name] = _Source([_Life(boot, begin, number)])
            self._silent &= ~address.bit
            self._outbox.emit(EventsBegin(address.name, boot, begin))
            self._pursue(address, source)
            return
        life = source.life(boot)
        if life is not None:
            life.known = max(life.known, number)
            source.unsure = None if source.unsure is life else source.unsure
        else:
            if source.unsure is None and address is not self._local:
                source.unsure = source.lives[-1]
            self._add(source, len(source.lives), [_Life(boot, 0, number)])
        # its own agent knows best, and may be another one
        source.asked = None
        source.helper = ""
        source.begin_round()
        self._pursue(address, source)

    def tell(
        self, address: Address, boot: str, number: int, body: ProcessEvent, facts: ProcessFacts
    ) -> None:
        """Tell an event, or let it wait for older ones."""
        event = Publish(body, (address.name, boot, number), facts)
        source = self._sources[address.name]
        life = source.lives[-1] if source.lives[-1].boot == boot else source.life(boot)
        assert life is not None, f"event {number} of {address.name} came before the list of {boot}"
        if number == life.told + 1 and not source.is_behind:
            life.told = number
            life.known = number
            self._outbox.emit(event)
        elif address is self._local and number <= life.told:
            self._outbox.emit(event)  # an agent that was killed may not have told clients
        elif number > life.told:
            life.known = max(life.known, number)
            if len(source.held) < HELD_MAX and life is source.lives[-1]:
                source.held[number] = event
            if not source.is_behind:
                self._pursue(address, source)

    def answered(self, peer: Address, past: Past) -> None:
        """Take what a peer has of the past."""
        source = self._sources.get(past.address)
        asked = source.asked if source is not None else None
        if (
            source is None
            or asked is None
            or (asked.number, asked.peer) != (past.number, peer.name)
        ):
            return  # it came too late: somebody else was asked
        source.asked = None
        address = self._addresses[past.address]
        life = source.wanted()
        if SHUT_OUT & {peer.state, address.state} or life is None or life.boot != asked.boot:
            return
        before = life.told
        was_unsure = source.unsure is not None
        self._learn(source, past.lives)
        self._tell_late(address, source, life, past.events)
        if life.told > before or (was_unsure and source.unsure is None):
            source.helper = peer.name
            source.begin_round()
        else:
            source.had[peer.name] = TRIES_MAX
            found = [event.number for event in past.events if event.number > life.told]
            found += [source.nearest] if source.nearest is not None else []
            source.nearest = min(found, default=None)
        self._pursue(address, source)

    def retry(self, *, is_tick: bool) -> None:
        """Ask again where no answer came, and for the end of who is gone."""
        due = self._behind
        if is_tick:
            silent = self._addresses.in_state(AddressState.SILENT)
            due = due | (silent ^ self._silent)
            self._silent = silent
        for address in self._addresses.of(due):
            source = self._sources.get(address.name)
            if source is None:
                continue
            if source.asked is not None and self._clock.now >= source.asked.due_s:
                source.had[source.asked.peer] += 1
                source.asked = None
                self._pursue(address, source)
            elif is_tick:
                self._look_for_end(address, source)

    def _look_for_end(self, address: Address, source: _Source) -> None:
        is_gone = address.state is AddressState.SILENT
        if is_gone and not source.is_gone and source.unsure is None:
            source.unsure = source.lives[-1]
            source.begin_round()
        source.is_gone = is_gone
        if source.asked is None and source.wanted() is not None:
            self._pursue(address, source)

    def _is_news(self, address: Address, boot: str, change: ProcessChanged) -> bool:
        """Tell whether somebody has ordered a change while this agent was there to tell it."""
        if change.boot != boot or change.number < 1:
            return False
        ago_s = address.ago_s(change.wall_ns, self._clock.wall_ns)
        run = change.report.run if change.report is not None else None
        is_ordered = run is not None and (run.origin is not Origin.AUTOSTART or run.phase in _STOPS)
        return is_ordered and self._clock.now - ago_s >= self._began_s

    # --- what is missing -------------------------------------------------------------------

    def _pursue(self, address: Address, source: _Source) -> None:
        """Tell what can be told; ask the next peer for the rest, or say that nobody has it."""
        while True:
            self._tell_held(source)
            life = source.wanted()
            source.is_behind = life is not None
            is_watched = source.is_behind or source.asked is not None
            self._behind = with_member(self._behind, address.bit, is_watched)
            if life is None or address.state in SHUT_OUT or source.asked is not None:
                return
            peer = self._next_peer(address, source)
            if peer is not None:
                self._count += 1
                due_s = self._clock.now + TIMEOUT_S
                source.asked = _Question(self._count, peer.name, life.boot, due_s)
                wanted = PastWanted(self._count, address.name, life.boot, life.told)
                self._outbox.emit(FetchPast(peer.name, wanted))
                return
            if self._may_come(address, source, life):
                return
            self._pass_over(address, source, life)

    def _next_peer(self, address: Address, source: _Source) -> Address | None:
        """Return whom to ask: who helped last, its own agent, then the others in list order."""
        if address is self._local:  # what our own tap has lost nobody was told
            return None
        running = self._addresses.in_state(AddressState.RUNNING) & self._addresses.others
        first = [p for name in (source.helper, address.name) if (p := self._addresses.get(name))]
        first += [self._local] if self._has_stream else []
        best = None
        for peer in chain(first, self._addresses.each(running & self._keepers())):
            is_able = peer.bit & running and peer.liveness.relay is None
            is_able = is_able or peer is self._local
            tries = source.had[peer.name]
            if is_able and tries < (TRIES_MAX if best is None else source.had[best.name]):
                best = peer
                if not tries:
                    break
        return best

    def _may_come(self, address: Address, source: _Source, life: _Life) -> bool:
        """Tell whether somebody is still to come who may have what all others lack."""
        if address is self._local:
            return False
        if self._addresses.in_state(*_EXPECTED) & (self._keepers() | address.bit):
            return True
        if address.state is not AddressState.SILENT:
            source.gone_until_s = None
        elif source.gone_until_s is None:
            source.gone_until_s = self._clock.now + RETURN_S
        is_awaited = source.gone_until_s is not None and self._clock.now < source.gone_until_s
        return is_awaited and life.told < life.known

    def _pass_over(self, address: Address, source: _Source, life: _Life) -> None:
        if source.unsure is life:
            source.unsure = None
        if life.told < life.known:
            found = [source.nearest] if source.nearest is not None else []
            if life is source.lives[-1]:
                found += source.held.keys()
            last = min(found, default=life.known + 1) - 1
            self._outbox.note(
                "process events were lost; no host has a copy",
                ("address", address.name),
                ("first", life.told + 1),
                ("last", last),
                level="warn",
            )
            self._outbox.emit(EventGap(address.name, life.boot, life.told + 1, last))
            life.told = last
        source.begin_round()

    def _learn(self, source: _Source, lives: Sequence[tuple[str, int]]) -> None:
        """Take note of how far an unsure life went, and of those that followed it."""
        boots = [boot for boot, _ in lives]
        if source.unsure is None or source.unsure.boot not in boots:
            return
        last = source.unsure
        source.unsure = None
        followed = boots.index(last.boot)
        last.known = max(last.known, lives[followed][1])
        later = [_Life(boot, 0, number) for boot, number in reversed(lives[:followed])]
        place = source.lives.index(last) + 1
        self._add(source, place, [life for life in later if source.life(life.boot) is None])

    def _add(self, source: _Source, place: int, lives: list[_Life]) -> None:
        newest = source.lives[-1]
        source.lives[place:place] = lives
        if source.lives[-1] is not newest:
            source.held.clear()  # of the life before: it is asked for
        while len(source.lives) > LIVES_MAX and source.wanted() is not source.lives[0]:
            del source.lives[0]

    # --- what is told ----------------------------------------------------------------------

    def _tell_late(
        self, address: Address, source: _Source, life: _Life, events: Iterable[PastEvent]
    ) -> None:
        first = life.told + 1
        for event in events:
            if event.number == life.told + 1:
                life.told = event.number
                origin = (address.name, life.boot, event.number)
                self._outbox.emit(Publish(event.body, origin, event.facts))
        life.known = max(life.known, life.told)
        if life.told >= first:
            self._outbox.note(
                "missed process events were recovered and published",
                ("address", address.name),
                ("first", first),
                ("last", life.told),
            )

    def _tell_held(self, source: _Source) -> None:
        life = source.lives[-1]
        if not source.held or source.wanted() is not life:
            return
        while (event := source.held.pop(life.told + 1, None)) is not None:
            life.told += 1
            self._outbox.emit(event)
        source.held = {n: event for n, event in source.held.items() if n > life.told}
