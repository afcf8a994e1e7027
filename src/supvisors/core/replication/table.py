"""This agent's copy of the assignment table, and the master's uncommitted changes to it.

The orchestration reads and writes a `Table` and does not know how it is stored. A store moves the
writes to durable storage in batches, and applies the batches of other masters.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from supvisors.core.protocol.records import ClusterRecord, Deletion, Key, TableRecord, apply_records
from supvisors.domain.immutable import replace
from supvisors.domain.notice import Notice

#: The effects of a `Table.problem` on the programs.
WHILE_NOT_COMMITTED: Final = (
    "Nothing fails over, and no scheduled job starts. Each host restarts its own programs as their "
    "autorestart demands, but a self-fenced program that is already down stays down"
)
TABLE_INCOMPLETE: Final = Notice(
    "table_incomplete",
    "too few hosts could read their assignment table, so the master starts and moves nothing. Each "
    "host only restarts its running programs",
    "run 'supvisors cluster restore FILE' with your latest backup. Without one, run 'supvisors "
    "cluster recover', but first stop the programs that were stopped or disabled, and those that "
    "need the data of one host",
)
_CLUSTER_KEY: Final = ClusterRecord().key


class Table:
    """The assignment table: the master's replicated records, such as where each program runs.

    Records are looked up by key. To delete one, write a `Deletion`.

    Attributes:
        stored: on the master, the committed records. Elsewhere, the latest received ones.
        is_writable: this agent is the master, has loaded the latest table, and has committed it in
            its own epoch.
        is_current: the table is writable, or has every batch that the master is known to have
            committed.
        problem: why a batch or a new master has been waiting for unusually long, and how to fix
            it; otherwise ''.
    """

    def __init__(self) -> None:
        self.stored: dict[Key, TableRecord] = {}
        self.is_writable = False
        self.is_current = False
        self.problem: Notice | None = None
        self._in_flight: dict[Key, TableRecord] = {}
        self._queued: dict[Key, TableRecord] = {}
        self._changed: dict[Key, None] = {}

    def __iter__(self) -> Iterator[TableRecord]:
        """Yield every record, including the uncommitted ones."""
        records = dict(self.stored)
        apply_records(records, (self._in_flight | self._queued).values())
        yield from records.values()

    def get(self, key: Key) -> TableRecord | None:
        """Return the latest value of a record, even if it is not committed yet."""
        record = self._queued.get(key) or self._in_flight.get(key) or self.stored.get(key)
        return None if isinstance(record, Deletion) else record

    @property
    def is_incomplete(self) -> bool:
        """Whether committed records may be missing; see `ClusterRecord.is_incomplete`."""
        record = self.stored.get(_CLUSTER_KEY)
        return isinstance(record, ClusterRecord) and record.is_incomplete

    @property
    def obstacle(self) -> Notice | None:
        """Why a master cannot act on this table, or None."""
        return self.problem or (TABLE_INCOMPLETE if self.is_incomplete else None)

    def accept_as_complete(self) -> list[ClusterRecord]:
        """As the master, let the cluster act on an incomplete table; return the written records."""
        record = self.get(_CLUSTER_KEY)
        if not self.is_incomplete or not isinstance(record, ClusterRecord):
            return []
        accepted = replace(record, is_incomplete=False)
        self.write(accepted)
        return [accepted]

    def is_committed(self, key: Key) -> bool:
        """Return whether the record with this key has no write that is waiting to be committed."""
        return key not in self._queued and key not in self._in_flight

    @property
    def has_writes(self) -> bool:
        """Whether any write is waiting to be committed."""
        return bool(self._queued or self._in_flight)

    def write(self, record: TableRecord) -> None:
        """Queue a record for the next commit. Only the master may call this, once `is_writable`."""
        assert self.is_writable, f"only the master may write {record.key}"
        self._queued[record.key] = record

    @property
    def has_changes(self) -> bool:
        """Whether any record has changed since the last call of `take_changes`."""
        return bool(self._changed)

    def take_changes(self) -> list[Key]:
        """Return the keys that were committed, received or discarded since the last call."""
        changed = list(self._changed)
        self._changed.clear()
        return changed

    # --- for stores ------------------------------------------------------------------------

    def begin_batch(self) -> tuple[TableRecord, ...]:
        """Return the queued writes as the next batch to commit, or () during another commit."""
        if self._in_flight:
            return ()
        self._in_flight = self._queued
        self._queued = {}
        return tuple(self._in_flight.values())

    def commit_batch(self) -> None:
        """Move the writes of the pending batch to `stored`, now that they are committed."""
        self.apply(self._in_flight.values())
        self._in_flight = {}

    def apply(self, records: Collection[TableRecord]) -> None:
        """Store committed or received records, replacing older values, and mark them as changed."""
        apply_records(self.stored, records)
        self._changed.update((record.key, None) for record in records)

    def load(self, records: Iterable[TableRecord]) -> None:
        """Replace all stored records."""
        previous = self.stored
        self.stored = {}
        apply_records(self.stored, records)
        for key in previous | self.stored:
            if previous.get(key) != self.stored.get(key):
                self._changed[key] = None

    def step_down(self) -> None:
        """Discard the uncommitted writes, because this agent's epoch as master is over."""
        self._changed.update(dict.fromkeys(self._in_flight | self._queued))
        self._in_flight = {}
        self._queued = {}
        self.is_writable = False
