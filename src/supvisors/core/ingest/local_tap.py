"""Applies the process snapshot and the numbered records of the local supervisord.

Each record is also appended exactly once to this agent's stream for its peers.
"""

from __future__ import annotations

from collections import deque
from typing import Final, Literal, assert_never

from supvisors.core.cluster.membership import Membership
from supvisors.core.ingest.process_changes import ProcessChangeHandler
from supvisors.core.protocol.inputs import (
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
from supvisors.core.protocol.outputs import AppendRecord
from supvisors.core.shared import Shared
from supvisors.core.state.address import AddressTrigger
from supvisors.domain.notice import Notice
from supvisors.domain.runs import ProgramReport, Run

#: The number of recent records in a snapshot, from which a peer can replay the changes it missed.
RECENT_MAX: Final = 200


class LocalTap:
    """Applies the process changes that the tap (our hook inside the local supervisord) reports.

    Attributes:
        leaving: why supervisord is stopping all its programs, or None if it is not.
        is_orphaned: supervisord has died, and this agent monitors the programs that still run.
        warnings: this host's warnings from the last tick.
        ended: the ended runs from the last tick, each with the name of this host.
        crashed_pids: those of the last tick.
        recent: the latest process state changes.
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
        self.warnings: tuple[Notice, ...] = ()
        self.ended: list[tuple[str, ProgramReport]] = []
        self.crashed_pids: tuple[int, ...] = ()
        self.recent: deque[ProcessChanged] = deque(maxlen=RECENT_MAX)

    def heartbeat(self, tick: LocalTick) -> None:
        """Update the local host's state on the periodic timer, as a heartbeat does for a peer."""
        self._local.set_times(tick.remote_ms, tick.local_ms)
        self.warnings = tick.warnings
        self._local.stall = tick.stall
        self.ended = [(tick.address, report) for report in tick.ended]
        self.crashed_pids = tick.crashed_pids
        if not self.is_orphaned:
            self._membership.step(self._local, AddressTrigger.HEARTBEAT)
            if self._local.stream.boot is not None:
                self._membership.step(self._local, AddressTrigger.CHECKED)

    def run(self, namespec: str) -> Run | None:
        """Return the last run of a local program, or None if it has had none."""
        report = self._reports.of_host(self._local.name).get(namespec)
        return report.run if report is not None else None

    def handle(self, input_: ProcessListLoaded | TapRecord | SupervisordDied) -> None:
        """Apply a process snapshot or an update from the local supervisord, or handle its death.

        Raises:
            AssertionError: the input is from another address, or is out of sequence.
        """
        local = self._local
        if isinstance(input_, SupervisordDied):
            # This host can no longer start anything, so it must not become master.
            self.is_orphaned = True
            self._membership.step(local, AddressTrigger.ORPHANED)
            return

        assert input_.address == local.name, (
            f"the tap of {local.name} sent a record of {input_.address}"
        )
        if isinstance(input_, ProcessListLoaded):
            self._load(input_)
            return

        local.follow(input_)
        self._record(input_)
        self._reports.apply(local, input_)

        match input_:
            case ReportsChanged():
                self._changes.update_health(local, input_)
            case ProcessChanged():
                self._changes.change(local, input_)
            case GroupAdded() | GroupRemoved():
                self._changes.replace(local, input_)
            case GroupsReset():
                self.leaving = None
                self._changes.replace(local, input_)
            case SupervisordLeaving():
                self.leaving = input_.mode
                self._changes.leaving(local, input_)
            case _:
                assert_never(input_)

    def _load(self, loaded: ProcessListLoaded) -> None:
        local = self._local
        is_same_incarnation = local.stream.boot == loaded.boot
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
        self._reports.load(local, loaded, is_same_incarnation=is_same_incarnation)
        self._changes.sequencer.handle_snapshot(local, loaded.boot, loaded.number)
        self._changes.load(local, loaded.processes)
        self._membership.step(local, AddressTrigger.CHECKED)
        self._publisher.loading(local)

    def _record(self, record: TapRecord) -> None:
        if not self._addresses.is_alone:
            if isinstance(record, ProcessChanged):
                self.recent.append(record)
            self._outbox.emit(AppendRecord(record))
