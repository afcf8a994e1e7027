"""Applies the snapshots and records of an address to the process table, and publishes the changes.

One state change is published in the order `event`, `process`, `application` (semantics, section 2).
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Protocol

from supvisors.core.clock import NS_PER_S
from supvisors.core.ingest.event_sequencer import EventSequencer
from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    ProcessChanged,
    ReportsChanged,
    SupervisordLeaving,
)
from supvisors.core.protocol.outputs import LogValue
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.domain.model import (
    PID_STATES,
    CauseCode,
    ExitFacts,
    ProcessEvent,
    ProcessFacts,
    ProcessState,
    namespec,
)
from supvisors.domain.process_info import ProcessInfo

#: Needed for every state change, and five times faster than `Enum.name`.
_STATE_NAMES: Final = {state: state.name for state in ProcessState}


class ProcessObserver(Protocol):
    """Receives every process state change after it was published to clients."""

    def changed(
        self, address: Address, process: Process, before: ProcessInfo | None, info: ProcessInfo
    ) -> None:
        """Handle one state change of a process on an address."""


class ProcessChangeHandler:
    """Applies process changes from all hosts to the process table, and publishes them.

    Attributes:
        sequencer: publishes their events in order.
    """

    def __init__(
        self, shared: Shared, sequencer: EventSequencer, observer: ProcessObserver
    ) -> None:
        self._local = shared.addresses.local
        self._processes = shared.processes
        self.sequencer = sequencer
        self._publisher = shared.publisher
        self._outbox = shared.outbox
        self._observer = observer

    def load(self, address: Address, infos: Iterable[ProcessInfo]) -> None:
        """Replace all process states of a host with those of a snapshot, and publish the changes.

        The snapshot must match the stream position in `address.stream`.
        """
        listed = tuple(infos)
        touched = self._processes.replace(address, listed)
        self._outbox.note(
            "process list loaded",
            ("address", address.name),
            ("boot", address.stream.boot),
            ("seq", address.stream.seq),
            ("processes", len(listed)),
            ("changed", len(touched)),
        )
        self._publisher.processes(touched)

    def replace(self, address: Address, record: GroupAdded | GroupRemoved | GroupsReset) -> None:
        """Apply the addition or removal of a group, or a reload of all groups."""
        facts: list[tuple[str, LogValue]] = [("address", address.name)]
        infos: tuple[ProcessInfo, ...]
        group: str | None
        match record:
            case GroupAdded():
                is_known = any(address in p.infos for p in self._processes.members(record.group))
                reason = "group changed" if is_known else "group added"
                code = "group_changed" if is_known else "group_added"
                infos = record.processes
                group = record.group
            case GroupRemoved():
                reason = "group removed"
                code = "group_removed"
                infos = ()
                group = record.group
            case GroupsReset():
                reason = "supervisord has reloaded"
                code = "supervisord_reloaded"
                infos = record.processes
                group = None

        if group is not None:
            facts.append(("group", group))

        touched = self._processes.replace(address, infos, group)
        self._outbox.note(reason, *facts, ("seq", record.seq), ("changed", len(touched)), code=code)
        self._publisher.processes(touched)
        self._publisher.loading(address)

    def update_health(self, address: Address, record: ReportsChanged) -> None:
        """Publish the health changes in reports that came without a change of process state."""
        named = self._processes.find_all(report.namespec for report in record.reports)
        self._publisher.processes([p for p in named if self._processes.check_health(address, p)])

    def leaving(self, address: Address, record: SupervisordLeaving) -> None:
        """Log that a supervisord has begun to stop all its programs."""
        self._outbox.note(
            "supervisord is shutting down or reloading",
            ("address", address.name),
            ("mode", record.mode),
            code="supervisord_ending",
        )

    def change(self, address: Address, change: ProcessChanged) -> None:
        """Apply and publish one state change of a process."""
        process, before, info = self._processes.change(address, change)
        self._note_change(address, change, before)
        cause = info.cause(process.rule.may_exit)
        if address is self._local and cause.code is CauseCode.CRASH:
            self._note_failure(process, change)

        state = info.state
        address.stream.number = change.number
        self.sequencer.publish(
            address,
            change.boot,
            address.stream.number,
            ProcessEvent(
                info.group,
                info.name,
                state,
                info.expected,
                info.event_ns // NS_PER_S,
                info.pid if state in PID_STATES else 0,
                address.name,
            ),
            ProcessFacts.of(info.exit, info.restarts, cause),
        )

        self._publisher.process(process)
        self._publisher.loading(address)
        self._observer.changed(address, process, before, info)

    def _note_failure(self, process: Process, change: ProcessChanged) -> None:
        self._outbox.note(
            "process failed",
            ("process", process.namespec),
            ("state", change.state.name),
            *_facts_of(change.exit),
            level="warn",
        )

    def _note_change(
        self, address: Address, change: ProcessChanged, before: ProcessInfo | None
    ) -> None:
        name = namespec(change.group, change.name)
        if before is None:
            reason = (
                "state change of a process that was not in its host's process list; process added"
            )
            self._outbox.note(reason, ("address", address.name), ("process", name), level="warn")

        self._outbox.note(
            "process changed state",
            ("address", address.name),
            ("process", name),
            ("from", _STATE_NAMES[before.state] if before is not None else None),
            ("to", _STATE_NAMES[change.state]),
            ("seq", change.seq),
            *_facts_of(change.exit),
            level="debug",
        )


def _facts_of(exit_facts: ExitFacts | None) -> tuple[tuple[str, LogValue], ...]:
    if exit_facts is None:
        return ()

    facts: tuple[tuple[str, LogValue], ...] = (
        ("code", exit_facts.code),
        ("signal", exit_facts.signal),
        ("run_time_ms", exit_facts.run_time_ms),
        ("spawn_error", exit_facts.spawn_error or None),
    )
    return tuple(fact for fact in facts if fact[1] is not None)
