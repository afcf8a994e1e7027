"""Caches the encoded statuses from which snapshots are built.

Each status is encoded once. The facts of a process are encoded when a snapshot first needs them.
"""

from __future__ import annotations

from collections.abc import Iterator

from supvisors.domain.model import AlarmState, Body, HealthState, ProcessFacts, ProcessStatus
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire import HEADERS
from supvisors.wire.dialect2 import encode_statuses, process_item
from supvisors.wire.sync.cluster import Key, key_of

#: An encoded process status together with its facts, which are not encoded yet.
_UnencodedProcess = tuple[bytes, ProcessFacts | None]


class SnapshotCache:
    """The last published status of every item that has not been removed."""

    def __init__(self) -> None:
        self._items: dict[str, dict[Key, bytes | _UnencodedProcess]] = {
            header: {} for header in HEADERS if header != PROCESS_EVENT_HEADER
        }
        self._version = 0
        self._snapshots: dict[tuple[str, ...], tuple[int, bytes]] = {}

    def update(
        self, header: str, body: Body, data: bytes, facts: ProcessFacts | None, *, gone: bool
    ) -> None:
        """Record a published status. Process events are ignored; NONE and HEALTHY remove an item.

        Args:
            data: the encoded body.
            facts: the details of a process status.
            gone: remove the item instead.
        """
        items = self._items.get(header)
        if items is None:
            return
        self._version += 1
        if gone or body.state is HealthState.NONE or body.state is AlarmState.HEALTHY:
            items.pop(key_of(body), None)
        else:
            items[key_of(body)] = (data, facts) if isinstance(body, ProcessStatus) else data

    def snapshot(self, headers: tuple[str, ...]) -> bytes:
        """Return the current statuses of the types in `headers` as JSON, which is cached."""
        version, data = self._snapshots.get(headers, (-1, b""))
        if version != self._version:
            if any(cached[0] != self._version for cached in self._snapshots.values()):
                self._snapshots.clear()
            items = {h: _encoded(self._items[h]) for h in headers if h in self._items}
            data = encode_statuses(items)
            self._snapshots[headers] = (self._version, data)
        return data


def _encoded(items: dict[Key, bytes | _UnencodedProcess]) -> Iterator[bytes]:
    for key, item in items.items():
        if not isinstance(item, bytes):
            item = process_item(*item)
            items[key] = item
        yield item
