"""The roster: one replicated entry for each current or former host (semantics, section 3).

The entry with the higher stamp wins, and the writer's name breaks a tie. Until its first change,
the roster equals `address_list` and is not sent to peers.

Messages refer to addresses by index. After the first change, the digest of the addresses therefore
covers their local order, and agents with a different order exchange names instead.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from supvisors.core.protocol.messages import FIRST_STAMP, Digests, Heartbeat, RosterEntry
from supvisors.core.state.address_set import NO_ADDRESSES

#: The maximum number of hosts in a cluster, including removed ones.
ENTRIES_MAX: Final = 10_000
UNCHANGED: Final = (0, 0)
_PRIME: Final = 2**53 - 111


class Roster:
    """The replicated list of the cluster's current and former hosts, as this agent knows it.

    Args:
        digests: this agent's initial digests.
        changed_digests: the digests to use after a change, when the options no longer depend on the
            length of the address list.
        without_directors: the same, without the option `directors`.

    Attributes:
        digests: the digests that peers compare with theirs. Only those of the addresses and the
            options are kept up to date.
        mark: the highest stamp and a checksum, as sent in heartbeats.
        is_reported_removed: a director reports that this host was removed. A removed host cannot
            fetch the roster, and a member never has it.
        rejected_by: the directors that have reported this host's removal, and are not usable yet.
        missing: see `Started.missing_hosts`. It is empty once a roster has been received.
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
        self.rejected_by = NO_ADDRESSES
        self.missing: tuple[str, ...] = ()
        self._is_unlisted = False

    def __len__(self) -> int:
        return len(self._entries)

    @property
    def has_left(self) -> bool:
        """Whether this host was removed from the cluster."""
        return self._is_unlisted or self.is_reported_removed

    @property
    def has_changed(self) -> bool:
        """Whether the cluster's host list has changed since it was read from `address_list`."""
        return self.mark != UNCHANGED

    def get(self, name: str) -> RosterEntry | None:
        """Return the entry of a host, or None if it never belonged to the cluster."""
        return self._entries.get(name)

    def all(self) -> tuple[RosterEntry, ...]:
        """Return the entries of all current and removed hosts, in host list order."""
        return tuple(sorted(self._entries.values(), key=lambda entry: (entry.slot, entry.name)))

    def is_changing(self, heartbeat: Heartbeat) -> bool:
        """Return whether the heartbeat's sender has another version of the host list."""
        return heartbeat.roster not in (None, self.mark)

    def lacks(self, heartbeat: Heartbeat) -> bool:
        """Return whether the heartbeat's sender may have newer entries in its host list."""
        return (
            heartbeat.roster is not None
            and heartbeat.roster != self.mark
            and heartbeat.roster[0] >= self.mark[0]
        )

    def stamp(self, entries: Iterable[RosterEntry], wall_ns: int) -> list[RosterEntry]:
        """Return host list entries with a new timestamp and a position, for the master to merge.

        The first change also includes the entries that came from `address_list`.

        Args:
            wall_ns: the current time in POSIX ns.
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
            if before is not None:
                slot = before.slot
            else:
                slot = free
                free += 1
            written[entry.name] = replace(entry, slot=slot, stamp=stamp, by=self._local)
        return list(written.values())

    def merge(self, entries: Iterable[RosterEntry]) -> list[RosterEntry]:
        """Adopt and return the host list entries that are newer than the local ones, in list order.

        The first roster that is received replaces `address_list`, so hosts that it lacks are
        removed.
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
        """Recompute the checksums with which peers detect that their host lists differ.

        Args:
            order: the names in local index order, including removed hosts.
        """
        stamps = [(entry.slot, entry.stamp) for entry in self._entries.values()]
        checksum = sum((slot + 1) * stamp for slot, stamp in stamps) % _PRIME
        self.mark = max((stamp for _, stamp in stamps), default=0), checksum
        if self.has_changed:
            self.missing = ()
            digest = int.from_bytes(",".join(order).encode()) % _PRIME
            self.digests = replace(self._changed_digests, addresses=f"{digest:x}")

    def stop_comparing_directors(self) -> None:
        """Leave the option `directors` out of the configuration checksum that peers compare.

        The option names the directors, and a stored list now overrides it.
        """
        if self._without_directors is not None:
            self._changed_digests = self._without_directors
            self.digests = replace(self._without_directors, addresses=self.digests.addresses)

    def _is_higher(self, entry: RosterEntry) -> bool:
        ours = self._entries.get(entry.name)
        if ours is None:
            return len(self._entries) < ENTRIES_MAX
        return (entry.stamp, entry.by) > (ours.stamp, ours.by)
