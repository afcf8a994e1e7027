"""Takes the process list and the numbered records of the local supervisord.

Invariants: every record that is heard here goes into our stream, and none twice.
"""

from __future__ import annotations

from collections import deque
from typing import Final, Literal, assert_never

from supvisors.core.cluster.membership import Membership
from supvisors.core.ingest.process_changes import ProcessChangeHandler
from supvisors.core.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    LocalTick,
    ProcessChanged,
    ProcessListLoaded,
    ReportsChanged,
    SupervisordDied,
    SupervisordLeaving,
    TapRecord,
)
from supvisors.core.outputs import AppendRecord
from supvisors.core.shared import Shared
from supvisors.core.state.address import AddressTrigger

#: Records that go with our list, so that a peer who knew the list before them misses none.
RECENT_MAX: Final = 200


class LocalTap:
    """The tap of the supervisord that this agent serves.

    Attributes:
        leaving: whether supervisord stops all its programs, and to what end.
        is_orphaned: supervisord died alone, and what it left running is looked after.
        troubles: of this host, as the last tick said them.
        recent: its last changes of processes.
    """

    def __init__(
        self, shared: Shared, membership: Membership, changes: ProcessChangeHandler
    ) -> None:
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._membership = membership
        self._changes = changes
        self._reports = shared.reports
        self._publisher = shared.publisher
        self._outbox = shared.outbox
        self.leaving: Literal["shutdown", "reload"] | None = None
        self.is_orphaned = False
        self.troubles: tuple[str, ...] = ()
        self.recent: deque[ProcessChanged] = deque(maxlen=RECENT_MAX)

    def heartbeat(self, tick: LocalTick) -> None:
        """The local address beats, by our own timer."""
        self._local.date(tick.remote_ms, tick.local_ms)
        self.troubles = tick.troubles
        if not self.is_orphaned:
            self._membership.step(self._local, AddressTrigger.BEAT)
            if self._local.stream.boot is not None:
                self._membership.step(self._local, AddressTrigger.CHECKED)

    def hear(self, said: ProcessListLoaded | TapRecord | SupervisordDied) -> None:
        """Take the list or the next record, or that there are no more of supervisord itself.

        Raises:
            AssertionError: it is not ours, or comes out of its turn.
        """
        local = self._local
        if isinstance(said, SupervisordDied):
            # this address can start nothing any more, so that it votes for nobody either
            self.is_orphaned = True
            self._membership.step(local, AddressTrigger.ORPHANED)
            return
        assert said.address == local.name, f"the tap of {local.name} told of {said.address}"
        if isinstance(said, ProcessListLoaded):
            self._load(said)
            return
        local.follow(said)
        self._record(said)
        self._reports.apply(local, said)
        match said:
            case ReportsChanged():
                pass
            case ProcessChanged():
                self._changes.change(local, said)
            case GroupAdded() | GroupRemoved():
                self._changes.replace(local, said)
            case GroupsReset():
                self.leaving = None
                self._changes.replace(local, said)
            case SupervisordLeaving():
                self.leaving = said.mode
                self._changes.leaving(local, said)
            case _:
                assert_never(said)

    def _load(self, loaded: ProcessListLoaded) -> None:
        local = self._local
        is_same_life = local.stream.boot == loaded.boot
        if local.stream.boot is not None:  # peers follow it already
            reset = GroupsReset(
                local.name,
                loaded.boot,
                loaded.seq,
                loaded.processes,
                loaded.reports,
                loaded.leaving,
                loaded.reports_seq,
            )
            self._record(reset)
        local.load(loaded)
        self._reports.load(local, loaded, is_same_incarnation=is_same_life)
        self._changes.sequencer.listed(local, loaded.boot, loaded.number)
        self._changes.load(local, loaded.processes)
        self._membership.step(local, AddressTrigger.CHECKED)
        self._publisher.loading(local)

    def _record(self, record: TapRecord) -> None:
        if not self._addresses.is_alone:
            if isinstance(record, ProcessChanged):
                self.recent.append(record)
            self._outbox.emit(AppendRecord(record))
