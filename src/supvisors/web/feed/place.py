"""The part of a message ID with which a client resumes on another host.

The event numbers of all hosts of a large cluster would make an ID too long, so it has at most
`MARKS_MAX`, from the hosts with the latest events. The place in the events of any other host is
estimated from the time, and the client receives a gap.
"""

from __future__ import annotations

import zlib
from collections.abc import Container, Iterator
from typing import Final, NamedTuple

from supvisors.wire.dialect2 import LOST_SUFFIX, Boots, Source

#: Enough for 32 hosts, because the records of a host's lost processes are numbered separately.
MARKS_MAX: Final = 64
#: How much earlier than the previous host this host may have published an event, by their clocks.
MARGIN_MS: Final = 2000
#: A mark is a hash of an address, a hash of a boot ID, and a hexadecimal event number.
_ADDRESS_DIGITS: Final = 4
_RUN_DIGITS: Final = 10
PLACE_PATTERN: Final = (
    rf"[0-9a-f]{{0,32}}\.[0-9a-f]{{1,13}}(?:\.[0-9a-f]{{11,24}}){{0,{MARKS_MAX}}}"
)


class Place(NamedTuple):
    """The process events that a client has received, independently of any journal.

    Attributes:
        cluster: the ID of the cluster, or '' if it is unknown.
        t: the publication time of the last event, as Unix time in ms; 0 if the place is unknown.
        marks: the last event of each recently active host, latest first.
    """

    cluster: str = ""
    t: int = 0
    marks: tuple[str, ...] = ()

    def __str__(self) -> str:
        return ".".join((self.cluster, f"{self.t:x}", *self.marks))

    @classmethod
    def parse(cls, text: str) -> Place:
        """Parse a text that matches `PLACE_PATTERN`."""
        cluster, t, *marks = text.split(".")
        return cls(cluster, int(t, 16), tuple(marks))

    def after(self, source: Source, t: int) -> Place:
        """Return the place after an event that was published at the time `t`."""
        mark = f"{_run_hash(*source[:2])}{source[2]:x}"
        address = mark[:_ADDRESS_DIGITS]
        others = [each for each in self.marks if not each.startswith(address)]
        return Place(self.cluster, max(self.t, t), (mark, *others[: MARKS_MAX - 1]))

    def merged(self, other: Place, *, is_new: bool) -> Place:
        """Return this place with the marks that only the other place has.

        Args:
            is_new: the client has just received the event that led to the other place.
        """
        marks: dict[str, str] = {}
        for mark in (*other.marks[:is_new], *self.marks, *other.marks):
            marks.setdefault(mark[:_ADDRESS_DIGITS], mark)
        return Place(other.cluster, max(self.t, other.t), tuple(marks.values())[:MARKS_MAX])

    def includes_last_event_of(self, other: Place) -> bool:
        """Return whether a mark of this place covers the event that led to the other place."""
        if not self.marks or not other.marks:
            return False
        last = other.marks[0]
        return self._number_in(last[:_RUN_DIGITS]) >= int(last[_RUN_DIGITS:], 16)

    def includes(self, source: Source) -> bool:
        """Return whether a mark covers this event."""
        return self._number_in(_run_hash(*source[:2])) >= source[2]

    def is_exact_in(self, boots: Boots, hosts: Container[str]) -> bool:
        """Return whether the marks show which events of another journal the client has.

        Args:
            boots: the index of that journal, which can also have hosts that were removed.
            hosts: the hosts of the cluster.
        """
        unmarked = boots.keys() - {address for address, _, _ in self.sources_in(boots)}
        # In a large cluster, the marks of other hosts have displaced theirs.
        if unmarked and len(self.marks) == MARKS_MAX:
            return False

        # The ID lacks a host, or has a run of it that this journal does not know.
        names = (name for name in unmarked if not name.endswith(LOST_SUFFIX))
        return bool(self.t) and not any(name in hosts or self._has_address(name) for name in names)

    def _has_address(self, address: str) -> bool:
        prefix = _address_hash(address)
        return any(mark.startswith(prefix) for mark in self.marks)

    def sources_in(self, boots: Boots) -> Iterator[Source]:
        """Yield the event ID of each mark whose run is in a journal's index."""
        for address, runs in boots.items():
            for run in runs:
                if (number := self._number_in(_run_hash(address, run.id))) >= 0:
                    yield address, run.id, number

    def _number_in(self, run: str) -> int:
        """Return the event number in the mark of a run, or -1 if it has no mark."""
        numbers = (int(mark[_RUN_DIGITS:], 16) for mark in self.marks if mark.startswith(run))
        return next(numbers, -1)


def _address_hash(address: str) -> str:
    return f"{zlib.crc32(address.encode()) >> 16:04x}"


def _run_hash(address: str, boot: str) -> str:
    return f"{_address_hash(address)}{zlib.crc32(boot.encode()) >> 8:06x}"
