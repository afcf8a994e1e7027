"""Tracks which process events were received, with high-water marks and resumable cursors.

An incarnation is one run of a supervisord, identified by its boot ID. Within an incarnation, an
event is new only if its number is higher than all earlier ones.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Annotated, Final

import msgspec

from supvisors.wire.dialect2 import Identity, Number

#: The number of incarnations that are remembered for each host. Events of an earlier incarnation
#: arrive late only while agents restart, and are then at most two incarnations old.
INCARNATIONS_MAX: Final = 4

#: For each address, pairs of a boot ID and its highest event number, newest first.
Incarnations = Mapping[str, Iterable[tuple[str, int]]]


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
        because its earlier events predate this client.
        """
        address, boot, seq = source
        first = self._incarnations.get(address, {boot: seq}).get(boot, 0) + 1
        return (first, seq - 1) if first < seq else None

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
    """

    journal: Identity
    seq: Number
    high: dict[str, list[tuple[str, Annotated[int, msgspec.Meta(ge=0)]]]]
    told: Number | None = None

    def encode(self) -> str:
        """Return the cursor as a string that the client can store."""
        return msgspec.json.encode(self).decode()

    @classmethod
    def decode(cls, text: str | bytes) -> Cursor:
        """Parse a string that `encode` returned.

        Raises:
            ValueError: the string is not a valid cursor.
        """
        try:
            return msgspec.json.decode(text, type=cls)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise ValueError(
                f"invalid cursor: {error}; the saved position in the event stream cannot be used, "
                "so start without a cursor"
            ) from None


class JournalPosition:
    """A client's position in the publisher's journal.

    Args:
        cursor: the initial position, if any.

    Attributes:
        position: the journal ID and the record number to resume after, or None without a journal.
        delivered: the last record that the client has, including records that are not yet durable.
    """

    def __init__(self, cursor: Cursor | None) -> None:
        self.position = None if cursor is None else (cursor.journal, cursor.seq)
        self.delivered = 0 if cursor is None else max(cursor.seq, cursor.told or 0)

    def move(self, position: tuple[str, int] | None) -> None:
        """Set the (journal ID, record number) to resume after, or None if there is no journal.

        `delivered` is reset to that record unless the position advances within the same journal.
        """
        before = self.position
        self.position = position
        reached = 0 if position is None else position[1]
        is_forward = before and position and before[0] == position[0] and before[1] <= reached
        self.delivered = max(self.delivered, reached) if is_forward else reached

    def mark_delivered(self, record: int | None) -> None:
        """Record that the client has this record and all earlier ones."""
        if self.position is not None and record is not None:
            self.delivered = max(self.delivered, record)

    def cursor(self, high: HighWatermarks) -> Cursor | None:
        """Return a resumable cursor with this position and the highest event numbers (`high`).

        Return None if there is no journal.
        """
        if self.position is None:
            return None
        delivered = self.delivered if self.delivered > self.position[1] else None
        return Cursor(*self.position, high.incarnations(), delivered)


class DeliveredCursor:
    """A cursor that advances as each event is delivered to the user.

    One message can contain many events, and the synchroniser's own cursor covers all of them at
    once. A client that saved that cursor and then crashed would miss the undelivered events.

    Args:
        cursor: the initial position, or None to start at the present.
    """

    def __init__(self, cursor: Cursor | None) -> None:
        self._journal_position = JournalPosition(cursor)
        self._watermarks = HighWatermarks(cursor.high if cursor else None)

    @property
    def cursor(self) -> Cursor | None:
        return self._journal_position.cursor(self._watermarks)

    def advance(self, source: tuple[str, str, int], record: int | None) -> None:
        """Record that this event and all earlier ones were delivered."""
        self._watermarks.advance(source)
        self._journal_position.mark_delivered(record)

    def move_to(self, position: tuple[str, int] | None, delivered: int) -> None:
        """Record that all events up to a (journal ID, record number) position were delivered."""
        self._journal_position.move(position)
        self._journal_position.mark_delivered(delivered)
