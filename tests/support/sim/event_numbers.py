"""Checks the numbers of the process events that each host publishes, across agent restarts.

A client that follows a host receives the events of each supervisord incarnation in the order of
their numbers. An event may be skipped only if it is reported as missing, and its own host does not
have it either. At the end, no event that any journal has may be missing.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from supvisors.core.protocol.inputs import ProcessChanged
from supvisors.core.protocol.outputs import EventGap, FetchStream, Output, Publish
from supvisors.domain.model import ProcessEvent
from tests.support.sim.host import Agent, Host
from tests.support.sim.invariant import InvariantError

Source = tuple[str, str]


@dataclass
class PublishedEvents:
    """The events that one host has published.

    Attributes:
        last: by supervisord incarnation, the last number that was published or reported missing.
        first: by address, the incarnation and the number of the first event.
        events: all published events, in order.
        unasked: those reported missing while their host was reachable only through another one.
    """

    last: dict[Source, int] = field(default_factory=dict)
    first: dict[str, tuple[str, int]] = field(default_factory=dict)
    events: dict[tuple[str, str, int], None] = field(default_factory=dict)
    unasked: set[tuple[str, str, int]] = field(default_factory=set)


class EventNumberCheck:
    """Checks the event numbers after every loop iteration of every agent."""

    def __init__(self, hosts: Mapping[str, Host]) -> None:
        self._hosts = hosts
        self._published: dict[str, PublishedEvents] = {}
        self._truth: dict[tuple[str, str, int], ProcessChanged] = {}
        self._read: dict[str, int] = {}
        self._is_relayed: dict[tuple[str, str], bool] = {}

    def after(self, agent: Agent, outputs: Iterable[Output]) -> None:
        """Check the events that a loop iteration published."""
        here = agent.host.address
        for output in outputs:
            match output:
                case Publish(body=ProcessEvent() as body, source=source) if source is not None:
                    self._event(here, source, body)
                case FetchStream(address=address, via=via):
                    self._is_relayed[agent.boot, address] = via is not None
                case EventGap(address, boot, first, last):
                    self._step(here, (address, boot), first)
                    published = self._of(here)
                    published.last[address, boot] = last
                    if self._is_relayed.get((agent.boot, address)):
                        published.unasked |= {(address, boot, n) for n in range(first, last + 1)}

    def _event(self, here: str, source: tuple[str, str, int], body: ProcessEvent) -> None:
        address, boot, number = source
        published = self._of(here)
        if address == here and source in published.events:
            # after a kill, the next agent repeats the events that may not have been published
            return
        self._step(here, (address, boot), number)
        published.last[address, boot] = number
        published.events[source] = None
        truth = self._record(source)
        if (truth.group, truth.name, truth.state) != (body.group, body.name, body.state):
            raise InvariantError(
                "an event matches the record with its number",
                f"{here} published {source} as {body}",
            )

    def _step(self, here: str, source: Source, number: int) -> None:
        published = self._of(here)
        (address, boot) = source
        first = published.first.setdefault(address, (boot, number))
        last = published.last.get(source, first[1] - 1 if first[0] == boot else 0)
        if number != last + 1:
            what = f"{here} published {number} of {source} after {last}"
            raise InvariantError("event numbers have no gaps", what)

    def _of(self, here: str) -> PublishedEvents:
        return self._published.get(here) or self._published.setdefault(here, PublishedEvents())

    def _record(self, source: tuple[str, str, int]) -> ProcessChanged:
        """Return the tap record with this number."""
        truth = self._hosts[source[0]].truth
        for record in truth[self._read.get(source[0], 0) :]:
            if isinstance(record, ProcessChanged):
                self._truth[record.address, record.boot, record.number] = record
        self._read[source[0]] = len(truth)
        if source not in self._truth:
            raise InvariantError(
                "an event matches the record with its number", f"no tap has {source}"
            )
        return self._truth[source]

    def _count_before(self, gap: tuple[str, str, int], events: list[tuple[str, str, int]]) -> int:
        """Return how many events precede the boot whose gap was a new director's first record."""
        address, boot, _ = gap
        boots = [record.boot for record in self._hosts[address].truth]
        earlier = boots[: boots.index(boot)] if boot in boots else []
        return sum(each[1] in earlier for each in events)

    def missing(self, absent: str) -> list[str]:
        """Return the events that are in their source's journal but were not published."""
        found: list[str] = []
        for here, published in list(self._published.items()):  # `_of` may add a host
            known = published.events.keys() | published.unasked
            # The core of a member publishes only its own events, even if it was a director.
            sources = {here} if self._hosts[here].setting.is_member else set(self._hosts)
            for address in (published.first.keys() & sources) - {absent}:
                has = [source for source in self._of(address).events if source[0] == address]
                first = (address, *published.first[address])
                begin = has.index(first) if first in has else self._count_before(first, has)
                lacks = [source for source in has[begin:] if source not in known]
                if lacks and here != absent:
                    found.append(f"{here} did not publish {len(lacks)} events: {lacks[:3]} …")
        return found
