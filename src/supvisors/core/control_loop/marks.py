"""Finds the hosts whose loaded definition of a group is not the cluster's release.

The master writes a `ReleaseMark` after a deployment; see `core/deployment/standbys.py`. A mark
*applies* only while its host reports the definition that the mark names. So it ends without a
write when the host loads another definition, and applies again if that one is reverted.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from supvisors.core.protocol.records import Key, MarkReason, ReleaseMark, mark_keys
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared


class ReleaseMarks:
    """An index of the marks that apply, for the placement and the warnings.

    Attributes:
        unidentified: the keys of the marks whose host's definition is not known yet.
    """

    def __init__(self, shared: Shared, table: Table) -> None:
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._table = table

        self._by_group: dict[str, dict[str, ReleaseMark]] = {}
        self._by_host: dict[str, dict[str, ReleaseMark]] = {}
        self._sorted_hosts: dict[str, tuple[str, ...]] = {}
        self._to_check: dict[tuple[str, str], None] = {}
        self.unidentified: set[Key] = set()

    def __iter__(self) -> Iterator[ReleaseMark]:
        """Yield the marks that apply, sorted by group and host."""
        for _, marks in sorted(self._by_group.items()):
            yield from (mark for _, mark in sorted(marks.items()))

    def of_group(self, group: str) -> Mapping[str, ReleaseMark]:
        """Return the marks that apply to a group, by host."""
        return self._by_group.get(group, {})

    def of_host(self, host: str) -> Mapping[str, ReleaseMark]:
        """Return the marks that apply to a host, by group."""
        return self._by_host.get(host, {})

    def outdated_hosts(self, group: str) -> tuple[str, ...]:
        """Return the sorted hosts to which a mark of a group applies."""
        if group not in self._by_group:
            return ()
        if group not in self._sorted_hosts:
            self._sorted_hosts[group] = tuple(sorted(self._by_group[group]))
        return self._sorted_hosts[group]

    def removal(self, group: str, host: str) -> ReleaseMark | None:
        """Return the mark of a group that a host still has although it was removed, or None."""
        mark = self.of_group(group).get(host)
        return mark if mark is not None and mark.reason is MarkReason.REMOVED else None

    def removed_groups(self, host: str) -> dict[str, int]:
        """Return the timestamp of each removal that a host has missed, by group."""
        marks = sorted(self.of_host(host).items())
        return {group: mark.timestamp for group, mark in marks if mark.reason is MarkReason.REMOVED}

    def digest_at(self, group: str, host: str) -> str | None:
        """Return the digest of a host's group, '' if that is unknown, or None without the group."""
        address = self._addresses.get(host)
        for process in self._processes.members(group):
            if address in process.infos:
                return process.infos[address].digest
        return None

    def stored(self, group: str, host: str) -> list[ReleaseMark]:
        """Return the marks that the table has for a host's group, whether they apply or not."""
        records = map(self._table.get, mark_keys(group, host))
        return [record for record in records if isinstance(record, ReleaseMark)]

    # --- changes ---------------------------------------------------------------------------

    def note_change(self, group: str, host: str) -> None:
        """Record that a host's definition of a group, or a mark for it, may have changed."""
        if self.stored(group, host) or host in self.of_group(group) or self.unidentified:
            self._to_check[group, host] = None

    def take_changes(self) -> list[tuple[str, str, bool]]:
        """Update the index, and return each group and host for which another mark applies.

        The third value is whether the host's `removed_groups` have changed too.
        """
        changes = []
        for group, host in self._to_check:
            removal = self.removal(group, host)
            if self._update(group, host):
                changes.append((group, host, removal != self.removal(group, host)))
        self._to_check.clear()
        return changes

    def _update(self, group: str, host: str) -> bool:
        stored = self.stored(group, host)
        self.unidentified.difference_update(mark_keys(group, host))
        self.unidentified.update(mark.key for mark in stored if not mark.digest)

        digest = self.digest_at(group, host)
        mark = next((each for each in stored if not each.is_accepted and each.names(digest)), None)
        if mark == self.of_group(group).get(host):
            return False

        self._sorted_hosts.pop(group, None)
        _put(self._by_group, group, host, mark)
        _put(self._by_host, host, group, mark)
        return True


def _put(
    index: dict[str, dict[str, ReleaseMark]], outer: str, inner: str, mark: ReleaseMark | None
) -> None:
    if mark is not None:
        index.setdefault(outer, {})[inner] = mark
        return
    del index[outer][inner]
    if not index[outer]:
        del index[outer]
