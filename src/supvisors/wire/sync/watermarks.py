"""Tracks which process events were received, with high-water marks and resumable cursors.

An incarnation is one run of a supervisord, identified by its boot ID. Within an incarnation, an
event is new only if its number is higher than all earlier ones.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Annotated, Final

import msgspec

from supvisors.wire.dialect2 import LOST_SUFFIX, Identity, Number

#: The number of incarnations that are remembered for each host. Events of an earlier incarnation
#: arrive late only while agents restart, and are then at most two incarnations old.
INCARNATIONS_MAX: Final = 4

#: The journal ID in a cursor that is saved during a move. It matches no journal, so that every
#: publisher responds with its index.
MOVING: Final = "moving"

#: For each address, pairs of a boot ID and its highest event number, newest first.
Incarnations = Mapping[str, Iterable[tuple[str, int]]]


class CursorError(ValueError):
    """A saved position in the event stream is damaged, or belongs to another cluster."""


class HighWatermarks:
    """The highest event number seen for each address and incarnation.

    Boot IDs have no order, and a restarted agent may resend an event of the previous incarnation.
    Several incarnations are therefore stored for each address.
    """

    def __init__(self, incarnations: Incarnations | None = None) -> None:
        self._incarnations = {name: dict(pairs) for name, pairs in (incarnations or {}).items()}

    def missing(self, source: tuple[str, str, int]) -> tuple[int, int] | None:
        """Return the inclusive range of event numbers that were skipped before `source`, or None.

        Each incarnation numbers its events from 1. An unknown address has no missing events,
        because its earlier events predate this client. Records of lost processes are never missing,
        because a host that was down does not fetch them.
        """
        address, boot, seq = source
        first = self._incarnations.get(address, {boot: seq}).get(boot, 0) + 1
        return (first, seq - 1) if first < seq and not address.endswith(LOST_SUFFIX) else None

    def boots(self, address: str) -> Collection[str]:
        """Return the remembered boot IDs of an address."""
        return self._incarnations.get(address, ())

    def advance(self, source: tuple[str, str, int]) -> bool:
        """Mark an event and all earlier ones as seen, and return whether the event is new."""
        address, boot, seq = source
        incarnations = self._incarnations.setdefault(address, {})
        if boot in incarnations:
            if seq <= incarnations[boot]:
                return False
            incarnations[boot] = seq
            return True
        while len(incarnations) >= INCARNATIONS_MAX:
            del incarnations[next(reversed(incarnations))]
        self._incarnations[address] = {boot: seq, **incarnations}
        return True

    def incarnations(self) -> dict[str, list[tuple[str, int]]]:
        """Return the (boot ID, highest event number) pairs of each address, for the constructor."""
        return {
            name: list(incarnations.items()) for name, incarnations in self._incarnations.items()
        }

    def latest(self, address: str) -> tuple[str, int]:
        """Return the newest boot ID of a known address, with its highest event number."""
        return next(iter(self._incarnations[address].items()))


class Cursor(msgspec.Struct, frozen=True, omit_defaults=True):
    """A saved position in the stream of process events. Its content is opaque to users.

    Attributes:
        journal: the ID of the journal that `seq` refers to.
        seq: the client has all records up to this number, and resumes after it.
        high: the events that the client has, from `HighWatermarks.incarnations`.
        told: the last delivered record if that is after `seq`, otherwise None. The client does not
            resume from here, because the records after `seq` may not be durable yet.
        t: the publisher's time at record `seq`, as Unix time in ms; 0 if it is unknown.
        cluster: the ID of the cluster, or '' if it is unknown.
    """

    journal: Identity
    seq: Number
    high: dict[str, list[tuple[str, Annotated[int, msgspec.Meta(ge=0)]]]]
    told: Number | None = None
    t: Number = 0
    cluster: str = ""

    def encode(self) -> str:
        """Return the cursor as a string that the client can store."""
        return msgspec.json.encode(self).decode()

    @classmethod
    def decode(cls, text: str | bytes) -> Cursor:
        """Parse a string that `encode` returned.

        Raises:
            CursorError: the string is not a valid cursor.
        """
        try:
            return msgspec.json.decode(text, type=cls)
        except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
            raise CursorError(
                f"invalid cursor: the saved position in the event stream is damaged ({error}). "
                "Hint: start without a cursor"
            ) from None


class JournalPosition:
    """A client's position in the publisher's journal.

    Args:
        cursor: the initial position, if any.

    Attributes:
        position: the journal ID and the record number to resume after, or None without a journal.
        delivered: the last record that the client has, including records that are not yet durable.
        t, cluster: as in `Cursor`.
    """

    def __init__(self, cursor: Cursor | None) -> None:
        self.position = None if cursor is None else (cursor.journal, cursor.seq)
        self.delivered = 0 if cursor is None else max(cursor.seq, cursor.told or 0)
        self.t = 0 if cursor is None else cursor.t
        self.cluster = "" if cursor is None else cursor.cluster

    def set_cluster(self, cluster: str) -> None:
        """Set the ID of the cluster that the position belongs to, unless it is ''."""
        self.cluster = cluster or self.cluster

    def move(self, position: tuple[str, int] | None, t: int = 0) -> None:
        """Set the (journal ID, record number) to resume after, or None if there is no journal.

        `delivered` is reset to that record unless the position advances within the same journal.

        Args:
            t: the publisher's time at that record, if it is known.
        """
        self.t = t or self.t
        before = self.position
        self.position = position
        reached = 0 if position is None else position[1]
        is_forward = before and position and before[0] == position[0] and before[1] <= reached
        self.delivered = max(self.delivered, reached) if is_forward else reached

    def mark_delivered(self, record: int | None) -> None:
        """Record that the client has this record and all earlier ones."""
        if self.position is not None and record is not None and self.position[0] != MOVING:
            self.delivered = max(self.delivered, record)

    @property
    def place(self) -> Cursor | None:
        """This position as a cursor without event numbers, or None if there is no journal."""
        if self.position is None:
            return None
        delivered = self.delivered if self.delivered > self.position[1] else None
        return Cursor(*self.position, {}, delivered, self.t, self.cluster)


def cursor_at(place: Cursor | None, high: HighWatermarks) -> Cursor | None:
    """Complete a position with the highest event numbers, so that a client can resume from it."""
    return place and msgspec.structs.replace(place, high=high.incarnations())


class DeliveredCursor:
    """A cursor that advances as each event is delivered to the user.

    One message can contain many events, and the synchroniser's own cursor covers all of them at
    once. A client that saved that cursor and then crashed would miss the undelivered events.

    Args:
        place: the initial position in the journal, or None to start at the present.
        high: the events that were delivered earlier.
    """

    def __init__(self, place: Cursor | None, high: Incarnations | None) -> None:
        self._journal_position = JournalPosition(place)
        self._watermarks = HighWatermarks(high)

    @property
    def cursor(self) -> Cursor | None:
        return cursor_at(self._journal_position.place, self._watermarks)

    def copy(self) -> DeliveredCursor:
        return DeliveredCursor(self._journal_position.place, self._watermarks.incarnations())

    def advance(self, source: tuple[str, str, int], record: int | None) -> None:
        """Record that this event and all earlier ones were delivered."""
        self._watermarks.advance(source)
        self._journal_position.mark_delivered(record)

    def move_to(self, place: Cursor | None) -> None:
        """Record that all events up to a position in the journal were delivered."""
        self._journal_position = JournalPosition(place)
