"""Which process events clients of each host were told, over all its agents, by their numbers.

Who follows a host from agent to agent is told the events of one life of a supervisord in the order
of their numbers. One that is left out was said to be missing, and then its own host does not have
it either. In the end nothing is missing that any journal has.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from supvisors.core.inputs import ProcessChanged
from supvisors.core.outputs import EventGap, FetchStream, Output, Publish
from supvisors.model import ProcessEvent
from tests.sim.host import Agent, Host
from tests.sim.invariant import InvariantError

Source = tuple[str, str]


@dataclass
class Told:
    """What one host has told.

    Attributes:
        last: of each life of a supervisord, the number that was told or said to be missing last.
        first: of each address, the life and the number with which it began.
        events: all that was told, in order.
        unasked: said to be missing while their own host was heard only through another one.
    """

    last: dict[Source, int] = field(default_factory=dict)
    first: dict[str, tuple[str, int]] = field(default_factory=dict)
    events: dict[tuple[str, str, int], None] = field(default_factory=dict)
    unasked: set[tuple[str, str, int]] = field(default_factory=set)


class Numbers:
    """Looks on at every turn of every agent; see the card."""

    def __init__(self, hosts: Mapping[str, Host]) -> None:
        self._hosts = hosts
        self._told: dict[str, Told] = {}
        self._truth: dict[tuple[str, str, int], ProcessChanged] = {}
        self._read: dict[str, int] = {}
        self._is_relayed: dict[tuple[str, str], bool] = {}

    def after(self, agent: Agent, outputs: Iterable[Output]) -> None:
        """Judge what was told in a turn."""
        here = agent.host.address
        for output in outputs:
            match output:
                case Publish(body=ProcessEvent() as body, source=source) if source is not None:
                    self._event(here, source, body)
                case FetchStream(address=address, via=via):
                    self._is_relayed[agent.boot, address] = via is not None
                case EventGap(address, boot, first, last):
                    self._step(here, (address, boot), first)
                    told = self._of(here)
                    told.last[address, boot] = last
                    if self._is_relayed.get((agent.boot, address)):
                        told.unasked |= {(address, boot, n) for n in range(first, last + 1)}

    def _event(self, here: str, source: tuple[str, str, int], body: ProcessEvent) -> None:
        address, boot, number = source
        told = self._of(here)
        if address == here and source in told.events:
            return  # an agent that was killed tells again what it may not have told
        self._step(here, (address, boot), number)
        told.last[address, boot] = number
        told.events[source] = None
        truth = self._record(source)
        if (truth.group, truth.name, truth.state) != (body.group, body.name, body.state):
            raise InvariantError(
                "an event is what its number says", f"{here} told {source} as {body}"
            )

    def _step(self, here: str, source: Source, number: int) -> None:
        told = self._of(here)
        (address, boot) = source
        first = told.first.setdefault(address, (boot, number))
        last = told.last.get(source, first[1] - 1 if first[0] == boot else 0)
        if number != last + 1:
            what = f"{here} told {number} of {source} after {last}"
            raise InvariantError("numbers have no holes", what)

    def _of(self, here: str) -> Told:
        return self._told.get(here) or self._told.setdefault(here, Told())

    def _record(self, source: tuple[str, str, int]) -> ProcessChanged:
        """Return what supervisord did under this number."""
        truth = self._hosts[source[0]].truth
        for record in truth[self._read.get(source[0], 0) :]:
            if isinstance(record, ProcessChanged):
                self._truth[record.address, record.boot, record.number] = record
        self._read[source[0]] = len(truth)
        if source not in self._truth:
            raise InvariantError("an event is what its number says", f"nobody did {source}")
        return self._truth[source]

    def missing(self, absent: str) -> list[str]:
        """Return what hosts were not told of each other, though its own journal has it."""
        found: list[str] = []
        for here, told in self._told.items():
            known = told.events.keys() | told.unasked
            # The core of a member publishes only its own events, even if it was a director.
            sources = {here} if self._hosts[here].setting.is_member else set(self._hosts)
            for address in (told.first.keys() & sources) - {absent}:
                has = [source for source in self._of(address).events if source[0] == address]
                first = (address, *told.first[address])
                begin = has.index(first) if first in has else 0
                lacks = [source for source in has[begin:] if source not in known]
                if lacks and here != absent:
                    found.append(f"{here} was not told {len(lacks)} events: {lacks[:3]} …")
        return found
