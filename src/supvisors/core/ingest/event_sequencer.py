"""Publishes the process events of each supervisord in order, and asks peers for missing ones.

Event numbers are contiguous, so a missing event shows as a gap (truth.md, section 3). It is
requested first from the agent of that supervisord and then from other peers, with one request per
source at a time. Newer events are held back meanwhile.

The events of one incarnation of a supervisord are published once each and in order, and
incarnations are published one after another. A number is skipped only if no host has the event. The
gap is then announced and is final, because clients drop an event that arrives later.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Final

from supvisors.core.protocol.inputs import ProcessChanged
from supvisors.core.protocol.limits import PUBLISHED_MAX
from supvisors.core.protocol.messages import EventHistory, HistoryQuery, PublishedEvent
from supvisors.core.protocol.outputs import EventGap, EventsBegin, FetchHistory, Publish
from supvisors.core.shared import Shared
from supvisors.core.state.address import ISOLATED_STATES, Address
from supvisors.core.state.address_set import EVERY_ADDRESS, NO_ADDRESSES, AddressSet
from supvisors.domain.model import SKIPPED_EVENT, AddressState, ProcessEvent, ProcessFacts
from supvisors.domain.runs import Origin, Phase

#: The timeout for a response, for which the peer has to read its disk.
TIMEOUT_S: Final = 5.0
#: The number of unanswered requests after which a peer is assumed not to have the events.
TRIES_MAX: Final = 6
#: How long to wait for the last events of a silent host, which has them in its journal when it
#: returns. This is enough for a reboot, and no newer events of that host are held meanwhile.
RETURN_S: Final = 600.0
#: The maximum number of held events per source. Further events are dropped and requested later.
HELD_MAX: Final = 2000
#: The number of incarnations that are tracked per supervisord, as in the journal.
INCARNATIONS_MAX: Final = 4

#: For each address, the boot ID and last published event number of each incarnation, newest first.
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
class _Incarnation:
    """One run of a supervisord, and how many of its numbered events have been published.

    Attributes:
        published: all events up to this number were published or announced as missing.
        known: the highest event number that is known to exist.
    """

    boot: str
    published: int
    known: int


@dataclass(frozen=True, slots=True)
class _Request:
    """A pending request to a peer for the missing events of one run of a supervisord."""

    number: int
    peer: str
    boot: str
    due_s: float


@dataclass(slots=True, eq=False)
class _Source:
    """Tracks which process events of one host are published, held back or missing.

    Attributes:
        incarnations: oldest first.
        unsure: an incarnation that may have further events or unknown successors.
        held: events of the newest incarnation that wait for older ones, by number.
        failed_tries: the unsuccessful requests to each peer for the current gap.
        nearest: the lowest number after the gap that any peer has, or None.
        pending: the request in flight.
        helper: the peer that last supplied missing events.
        is_behind: some events are missing.
        is_gone: the host is silent, and peers were asked for its final events.
        gone_until_s: until when to wait for the silent host to return with the missing events, or
            None if there is no such wait.
    """

    incarnations: list[_Incarnation]
    unsure: _Incarnation | None = None
    held: dict[int, Publish] = field(default_factory=dict)
    failed_tries: Counter[str] = field(default_factory=Counter)
    nearest: int | None = None
    pending: _Request | None = None
    helper: str = ""
    is_behind: bool = False
    is_gone: bool = False
    gone_until_s: float | None = None

    def oldest_incomplete(self) -> _Incarnation | None:
        """Return the oldest run of the supervisord that may have missing events, or None."""
        for incarnation in self.incarnations:
            if incarnation.published < incarnation.known or incarnation is self.unsure:
                return incarnation
        return None

    def incarnation(self, boot: str) -> _Incarnation | None:
        """Return the run of the supervisord with this boot ID, or None if it is unknown."""
        return next(
            (
                incarnation
                for incarnation in reversed(self.incarnations)
                if incarnation.boot == boot
            ),
            None,
        )

    def reset_tries(self) -> None:
        """Reset the failure counts, so that all peers are asked for missing events again."""
        self.failed_tries.clear()
        self.nearest = None


class EventSequencer:
    """Publishes each host's process events to clients in order, and fetches missing ones.

    Args:
        holders: returns the hosts that receive all events, and so may have those of others.
        has_stream: a durable stream also has the events. It is queried under the local address.
    """

    def __init__(
        self,
        shared: Shared,
        holders: Callable[[], AddressSet] = lambda: EVERY_ADDRESS,
        *,
        has_stream: bool = False,
    ) -> None:
        self._holders = holders
        self._has_stream = has_stream
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._outbox = shared.outbox
        self._sources: dict[str, _Source] = {}
        self._count = 0
        self._began_s = 0.0
        #: The sources with missing events, and those that were SILENT at the last tick.
        self._behind = NO_ADDRESSES
        self._silent = NO_ADDRESSES

    @property
    def due_s(self) -> float | None:
        """The monotonic time at which the next request for missing events times out, or None."""
        if not self._behind:
            return None
        pending = [self._sources[a.name].pending for a in self._addresses.of(self._behind)]
        return min((request.due_s for request in pending if request is not None), default=None)

    def load(self, incarnations: Incarnations) -> None:
        """Restore the last event number published for each host before this agent's restart."""
        self._began_s = self._clock.now
        for name, published in incarnations.items():
            if self._addresses.get(name) is not None and published:
                known = [_Incarnation(boot, number, number) for boot, number in reversed(published)]
                self._sources[name] = _Source(known)

    # --- inputs ----------------------------------------------------------------------------

    def handle_snapshot(
        self, address: Address, boot: str, number: int, recent: Iterable[ProcessChanged] = ()
    ) -> None:
        """Record that a process snapshot was loaded.

        It covers all events up to `number`; `recent` holds the latest of them.
        """
        source = self._sources.get(address.name)
        if source is None:
            # Events from before the first snapshot do not count as missing, unless a command caused
            # them while this agent was running.
            ordered = (
                each.number - 1 for each in recent if self._must_publish(address, boot, each)
            )
            begin = min([number, *ordered])
            source = _Source([_Incarnation(boot, begin, number)])
            self._sources[address.name] = source
            self._silent -= address.as_set
            self._outbox.emit(EventsBegin(address.name, boot, begin))
            self._catch_up(address, source)
            return

        incarnation = source.incarnation(boot)
        if incarnation is not None:
            incarnation.known = max(incarnation.known, number)
            source.unsure = None if source.unsure is incarnation else source.unsure
        else:
            if source.unsure is None and address is not self._local:
                source.unsure = source.incarnations[-1]
            self._add(source, len(source.incarnations), [_Incarnation(boot, 0, number)])

        # Start again with the host's own agent, which is the best source and may have restarted.
        source.pending = None
        source.helper = ""
        source.reset_tries()
        self._catch_up(address, source)

    def publish(
        self, address: Address, boot: str, number: int, body: ProcessEvent, facts: ProcessFacts
    ) -> None:
        """Publish an event, or hold it until the older ones are published."""
        event = Publish(body, (address.name, boot, number), facts)
        source = self._sources[address.name]
        incarnation = (
            source.incarnations[-1]
            if source.incarnations[-1].boot == boot
            else source.incarnation(boot)
        )
        assert incarnation is not None, (
            f"event {number} of {address.name} came before the list of {boot}"
        )

        if number == incarnation.published + 1 and not source.is_behind:
            incarnation.published = number
            incarnation.known = number
            self._outbox.emit(event)
        elif address is self._local and number <= incarnation.published:
            self._outbox.emit(event)  # A killed agent may not have published it.
        elif number > incarnation.published:
            incarnation.known = max(incarnation.known, number)
            if len(source.held) < HELD_MAX and incarnation is source.incarnations[-1]:
                source.held[number] = event
            if not source.is_behind:
                self._catch_up(address, source)

    def handle_history(self, peer: Address, history: EventHistory) -> None:
        """Publish the missing events that a peer has sent, and request the remaining ones."""
        source = self._sources.get(history.address)
        pending = source.pending if source is not None else None
        if (
            source is None
            or pending is None
            or (pending.number, pending.peer) != (history.number, peer.name)
        ):
            return  # The response is late, and the request was replaced.

        source.pending = None
        address = self._addresses[history.address]
        incarnation = source.oldest_incomplete()
        if (
            ISOLATED_STATES & {peer.state, address.state}
            or incarnation is None
            or incarnation.boot != pending.boot
        ):
            return

        before = incarnation.published
        was_unsure = source.unsure is not None
        self._merge_incarnations(source, history.incarnations, is_from_origin=peer is address)
        if peer is address and _has_skipped_first(incarnation, history):
            # Asking every peer for it would delay the host's events after each power cut.
            self._announce_gap(address, incarnation, SKIPPED_EVENT)
        self._publish_recovered(address, incarnation, history.events)
        if incarnation.published > before or (was_unsure and source.unsure is None):
            source.helper = peer.name
            source.reset_tries()
        else:
            source.failed_tries[peer.name] = TRIES_MAX
            found = [
                event.number for event in history.events if event.number > incarnation.published
            ]
            if source.nearest is not None:
                found.append(source.nearest)
            source.nearest = min(found, default=None)

        self._catch_up(address, source)

    def retry(self, *, is_tick: bool) -> None:
        """Repeat timed-out requests for missing events, and fetch silent hosts' last events."""
        due = self._behind
        if is_tick:
            silent = self._addresses.in_state(AddressState.SILENT)
            due = due | (silent ^ self._silent)
            self._silent = silent

        for address in self._addresses.of(due):
            source = self._sources.get(address.name)
            if source is None:
                continue
            if source.pending is not None and self._clock.now >= source.pending.due_s:
                source.failed_tries[source.pending.peer] += 1
                source.pending = None
                self._catch_up(address, source)
            elif is_tick:
                self._request_final_events(address, source)

    def _request_final_events(self, address: Address, source: _Source) -> None:
        is_gone = address.state is AddressState.SILENT
        if is_gone and not source.is_gone and source.unsure is None:
            source.unsure = source.incarnations[-1]
            source.reset_tries()
        source.is_gone = is_gone
        if source.pending is None and source.oldest_incomplete() is not None:
            self._catch_up(address, source)

    def _must_publish(self, address: Address, boot: str, change: ProcessChanged) -> bool:
        """Return whether a process change from before a host's first snapshot must be published.

        That is the case if it happened after this agent started, and is a stop or belongs to a run
        that `autostart` did not start.
        """
        if change.boot != boot or change.number < 1:
            return False
        ago_s = address.ago_s(change.wall_ns, self._clock.wall_ns)
        run = change.report.run if change.report is not None else None
        is_ordered = run is not None and (run.origin is not Origin.AUTOSTART or run.phase in _STOPS)
        return is_ordered and self._clock.now - ago_s >= self._began_s

    # --- missing events --------------------------------------------------------------------

    def _catch_up(self, address: Address, source: _Source) -> None:
        """Publish the buffered events that are next in order, and request any missing ones.

        If no host has the missing events, announce the gap to clients.
        """
        while True:
            self._publish_held(source)
            incarnation = source.oldest_incomplete()
            source.is_behind = incarnation is not None
            is_watched = source.is_behind or source.pending is not None
            self._behind = self._behind.with_member(address, is_watched)

            if (
                incarnation is None
                or address.state in ISOLATED_STATES
                or source.pending is not None
            ):
                return

            peer = self._next_peer(address, source)
            if peer is not None:
                self._count += 1
                due_s = self._clock.now + TIMEOUT_S
                source.pending = _Request(self._count, peer.name, incarnation.boot, due_s)
                query = HistoryQuery(
                    self._count, address.name, incarnation.boot, incarnation.published
                )
                self._outbox.emit(FetchHistory(peer.name, query))
                return

            if self._should_wait(address, source, incarnation):
                return
            self._skip_gap(address, source, incarnation)

    def _next_peer(self, address: Address, source: _Source) -> Address | None:
        """Return the peer to ask for a host's missing events, or None if all have been tried.

        The peer that last supplied events comes first, then the host itself, then the others.
        """
        if address is self._local:  # No peer can have events that the local tap has lost.
            return None

        running = self._addresses.in_state(AddressState.RUNNING) & self._addresses.others
        first = [p for name in (source.helper, address.name) if (p := self._addresses.get(name))]
        if self._has_stream:
            first.append(self._local)

        best = None
        for peer in chain(first, self._addresses.each(running & self._holders())):
            is_able = peer in running and peer.liveness.relay is None
            is_able = is_able or peer is self._local
            tries = source.failed_tries[peer.name]
            if is_able and tries < (TRIES_MAX if best is None else source.failed_tries[best.name]):
                best = peer
                if not tries:
                    break
        return best

    def _should_wait(self, address: Address, source: _Source, incarnation: _Incarnation) -> bool:
        """Return whether to keep waiting for a host that may have the missing events."""
        if address is self._local:
            return False
        if self._addresses.in_state(*_EXPECTED) & (self._holders() | address.as_set):
            return True
        if address.state is not AddressState.SILENT:
            source.gone_until_s = None
        elif source.gone_until_s is None:
            source.gone_until_s = self._clock.now + RETURN_S
        is_awaited = source.gone_until_s is not None and self._clock.now < source.gone_until_s
        # The host may have become silent again before it reported where its previous run ended.
        has_rebooted = incarnation is not source.incarnations[-1]
        return is_awaited and (has_rebooted or incarnation.published < incarnation.known)

    def _skip_gap(self, address: Address, source: _Source, incarnation: _Incarnation) -> None:
        if source.unsure is incarnation:
            source.unsure = None

            # No host knows where the run before a reboot ended, so at least one event may be lost.
            # A faulty peer may already have used the highest number that clients accept.
            if incarnation is not source.incarnations[-1]:
                next_number = min(incarnation.published + 1, PUBLISHED_MAX)
                incarnation.known = max(incarnation.known, next_number)

        if incarnation.published < incarnation.known:
            found = [source.nearest] if source.nearest is not None else []
            if incarnation is source.incarnations[-1]:
                found += source.held.keys()
            self._announce_gap(address, incarnation, min(found, default=incarnation.known + 1) - 1)
        source.reset_tries()

    def _announce_gap(self, address: Address, incarnation: _Incarnation, last: int) -> None:
        if last == SKIPPED_EVENT:
            self._outbox.note(
                "process events may have been lost before supervisord restarted",
                ("address", address.name),
                level="warn",
                code="events_unconfirmed",
            )
        else:
            self._outbox.note(
                "process events were lost; no host has a copy",
                ("address", address.name),
                ("first", incarnation.published + 1),
                ("last", last),
                level="warn",
                code="events_lost",
            )
        self._outbox.emit(EventGap(address.name, incarnation.boot, incarnation.published + 1, last))
        incarnation.published = last

    def _merge_incarnations(
        self, source: _Source, incarnations: Sequence[tuple[str, int]], *, is_from_origin: bool
    ) -> None:
        """Use a peer's list of a supervisord's runs to find out which events are missing.

        The list gives the last event number of the run `source.unsure`, and the runs that followed.

        Args:
            is_from_origin: the peer is the host of that supervisord.
        """
        boots = [boot for boot, _ in incarnations]
        if source.unsure is None or source.unsure.boot not in boots:
            return

        last = source.unsure
        followed = boots.index(last.boot)
        last.known = max(last.known, incarnations[followed][1])

        # After a reboot, a peer that has not reached the new run may lack the same last events.
        has_rebooted = last is not source.incarnations[-1]
        if has_rebooted and not followed and not is_from_origin:
            return

        source.unsure = None
        later = [
            _Incarnation(boot, 0, number) for boot, number in reversed(incarnations[:followed])
        ]
        place = source.incarnations.index(last) + 1
        self._add(
            source,
            place,
            [incarnation for incarnation in later if source.incarnation(incarnation.boot) is None],
        )

    def _add(self, source: _Source, place: int, incarnations: list[_Incarnation]) -> None:
        newest = source.incarnations[-1]
        source.incarnations[place:place] = incarnations
        if source.incarnations[-1] is not newest:
            source.held.clear()  # They belong to the previous incarnation, and are requested again.
        while (
            len(source.incarnations) > INCARNATIONS_MAX
            and source.oldest_incomplete() is not source.incarnations[0]
        ):
            del source.incarnations[0]

    # --- publishing ------------------------------------------------------------------------

    def _publish_recovered(
        self, address: Address, incarnation: _Incarnation, events: Iterable[PublishedEvent]
    ) -> None:
        first = incarnation.published + 1
        for event in events:
            if event.number == incarnation.published + 1:
                incarnation.published = event.number
                origin = (address.name, incarnation.boot, event.number)
                self._outbox.emit(Publish(event.body, origin, event.facts))
        incarnation.known = max(incarnation.known, incarnation.published)
        if incarnation.published >= first:
            self._outbox.note(
                "missed process events were recovered and published",
                ("address", address.name),
                ("first", first),
                ("last", incarnation.published),
            )

    def _publish_held(self, source: _Source) -> None:
        incarnation = source.incarnations[-1]
        if not source.held or source.oldest_incomplete() is not incarnation:
            return
        while (event := source.held.pop(incarnation.published + 1, None)) is not None:
            incarnation.published += 1
            self._outbox.emit(event)
        source.held = {n: event for n, event in source.held.items() if n > incarnation.published}


def _has_skipped_first(incarnation: _Incarnation, history: EventHistory) -> bool:
    """Return whether the events of a run begin directly after `SKIPPED_EVENT`."""
    if incarnation.published or not history.events:
        return False
    return history.events[0].number == SKIPPED_EVENT + 1
