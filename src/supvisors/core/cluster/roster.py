"""The roster: one register for each address that belongs to the site, or did.

Invariants: of two registers of one name the higher stamp wins, then the writer's name. Until its
first change the roster is `address_list`, and nothing of it is told to anybody.

Source: semantics, section 3. Sets of addresses travel as indexes. So from the first change on, the
digest of the addresses is one of their order here: agents with another order use names.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from supvisors.core.messages import FIRST_STAMP, Digests, Heartbeat, RosterEntry

#: Addresses of one site, removed ones included.
ENTRIES_MAX: Final = 10_000
UNCHANGED: Final = (0, 0)
_PRIME: Final = 2**53 - 111


class Roster:
    """The registers that one agent knows.

    Args:
        digests: ours.
        changed_digests: the same where the options depend on the length of the list no longer.
        without_directors: the same without the option `directors`.

    Attributes:
        digests: those that peers compare with theirs now; only addresses and options are kept up.
        mark: the highest stamp and a checksum, as beats have them.
        is_reported_removed: a director says that this host was removed. A removed host cannot
            fetch the roster, and a member never has it.
    """

    def __init__(
        self,
        local: str,
        digests: Digests,
        changed_digests: Digests | None = None,
        without_directors: Digests | None = None,
    ) -> None:
        self._local = local
        self._changed_digests = changed_digests or digests
        self._without_directors = without_directors
        self._entries: dict[str, RosterEntry] = {}
        self.digests = digests
        self.mark = UNCHANGED
        self.is_reported_removed = False
        self._is_unlisted = False

    def __len__(self) -> int:
        return len(self._entries)

    @property
    def has_left(self) -> bool:
        """Whether this host was removed."""
        return self._is_unlisted or self.is_reported_removed

    @property
    def has_changed(self) -> bool:
        """Whether the site is other than `address_list` has begun it."""
        return self.mark != UNCHANGED

    def get(self, name: str) -> RosterEntry | None:
        """Return the register of an address, None when it never belonged to the site."""
        return self._entries.get(name)

    def all(self) -> tuple[RosterEntry, ...]:
        """Return every register, by slot."""
        return tuple(sorted(self._entries.values(), key=lambda entry: (entry.slot, entry.name)))

    def is_changing(self, heartbeat: Heartbeat) -> bool:
        """Tell whether the sender of a beat has another roster."""
        return heartbeat.roster not in (None, self.mark)

    def lacks(self, heartbeat: Heartbeat) -> bool:
        """Tell whether the sender of a beat may have registers that are not known here."""
        return (
            heartbeat.roster is not None
            and heartbeat.roster != self.mark
            and heartbeat.roster[0] >= self.mark[0]
        )

    def stamp(self, entries: Iterable[RosterEntry], wall_ns: int) -> list[RosterEntry]:
        """Return the registers by which the master changes some addresses.

        Args:
            wall_ns: now, in POSIX ns.
        """
        stamp = max(wall_ns, self.mark[0] + 1, FIRST_STAMP + 1)
        written = {
            entry.name: replace(entry, stamp=FIRST_STAMP, by=self._local)
            for entry in self._entries.values()
            if not entry.stamp
        }
        free = 1 + max((entry.slot for entry in self._entries.values()), default=-1)
        for entry in entries:
            before = self._entries.get(entry.name)
            slot, free = (before.slot, free) if before is not None else (free, free + 1)
            written[entry.name] = replace(entry, slot=slot, stamp=stamp, by=self._local)
        return list(written.values())

    def merge(self, entries: Iterable[RosterEntry]) -> list[RosterEntry]:
        """Take over what is higher than ours; return it, by slot.

        The first roster of others wins over `address_list`: an address that it lacks is removed.
        """
        higher = [entry for entry in entries if self._is_higher(entry)]
        self._entries.update((entry.name, entry) for entry in higher)
        if any(entry.stamp for entry in higher):
            unlisted = [entry for entry in self._entries.values() if not entry.stamp]
            higher += [replace(self._entries.pop(e.name), removed=True) for e in unlisted]
        own = self._entries.get(self._local)
        self._is_unlisted = bool(self._entries) and (own is None or own.removed)
        return sorted(higher, key=lambda entry: (entry.slot, entry.name))

    def seal(self, order: Sequence[str]) -> None:
        """Make `mark` and `digests` true after a change.

        Args:
            order: the names by their indexes here, removed ones included.
        """
        stamps = [(entry.slot, entry.stamp) for entry in self._entries.values()]
        checksum = sum((slot + 1) * stamp for slot, stamp in stamps) % _PRIME
        self.mark = max((stamp for _, stamp in stamps), default=0), checksum
        if self.has_changed:
            digest = int.from_bytes(",".join(order).encode()) % _PRIME
            self.digests = replace(self._changed_digests, addresses=f"{digest:x}")

    def stop_comparing_directors(self) -> None:
        """Leave the option `directors` out of the digests, because a record overrides it."""
        if self._without_directors is not None:
            self._changed_digests = self._without_directors
            self.digests = replace(self._without_directors, addresses=self.digests.addresses)

    def _is_higher(self, entry: RosterEntry) -> bool:
        ours = self._entries.get(entry.name)
        if ours is None:
            return len(self._entries) < ENTRIES_MAX
        return (entry.stamp, entry.by) > (ours.stamp, ours.by)
