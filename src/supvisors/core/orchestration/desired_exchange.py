"""Moves the desired state between this agent, the table, the master and the members.

The writer of a record appends it to its stream and sends it to the members that it concerns. Either
may be lost. Every director that has the record therefore sends it to the master at each tick until
the table has it, and members fetch theirs from the master.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates, confirms_off, overridden
from supvisors.core.explain.cause_texts import command_facts, describe, log_facts
from supvisors.core.plausibility import is_plausible_timestamp
from supvisors.core.protocol.messages import Call, CallResult, Location
from supvisors.core.protocol.records import (
    Assignment,
    Cause,
    CauseKind,
    ClusterRecord,
    DesiredState,
    Key,
)
from supvisors.core.reconciler.runs import is_operator_stop
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.domain.model import AddressState
from supvisors.domain.runs import Origin, Phase

#: The estimated size of the records in one call, whose envelope may have 65,536 bytes.
CALL_BYTES_MAX: Final = 40_000


class DesiredExchange:
    """Synchronises this agent's copy of the desired state with the table and with other agents."""

    def __init__(
        self, shared: Shared, coordinator: Coordinator, desired: DesiredStates, table: Table
    ) -> None:
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._reports = shared.reports
        self._clock = shared.clock
        self._directors = coordinator.directors
        self._leadership = coordinator.leadership
        self._calls = coordinator.calls
        self._desired = desired
        self._table = table
        self._outbox = shared.outbox
        self._is_first_iteration = True

    def handle_table_changes(self, keys: Iterable[Key]) -> None:
        """Update the desired state and program locations from the table records that changed.

        `keys` names the records that were committed, received or discarded.
        """
        outdated: set[Address] = set()
        for key in keys:
            kind, name, replica = key
            record = self._table.stored.get(key)
            if kind == "desired":
                self._desired.follow_table(key)
            elif isinstance(record, ClusterRecord):
                self._desired.raise_timestamp(record.deleted_at)
            elif kind == "slot":
                assignment = record if isinstance(record, Assignment) else None
                if assignment is not None:
                    self._desired.raise_timestamp(assignment.timestamp)
                if not replica:
                    outdated.update(self._locate(name, _location(assignment)))
        if not self._table.is_writable:
            return

        for member in sorted(outdated):
            if member.state is AddressState.RUNNING:
                self._calls.send_desired_state(member, ())  # without records, it causes a fetch

    def _locate(self, namespec: str, location: Location | None) -> list[Address]:
        """Record a program's location; return the members that cannot wait for it until a tick.

        These are the two ends of a move under `failover`, because `supervisorctl` on them starts
        and stops the program according to its location.
        """
        before = self._desired.locations.get(namespec)
        if location == before:
            return []

        self._desired.set_location(namespec, location)
        process = self._processes.find(namespec)
        if process is None or not self._directors.has_members:
            return []

        # Every member fetches when the version changes, so it must not change without need.
        hosts = {each.address for each in (before, location) if each is not None}
        members = (host for host in process.infos if not self._directors.includes(host.name))
        if any(hosts != {member.name} for member in members):
            self._desired.version += 1

        if len(hosts) < 2 or not process.rule.has_failover:
            return []
        ends = map(self._addresses.get, hosts)
        return [host for host in ends if host and not self._directors.includes(host.name)]

    def handle_reports(self, changes: Iterable[tuple[str, str]]) -> None:
        """Record `supervisorctl start` commands on trusted hosts in the desired state.

        Every agent derives the same record from the host's report, so the record is not sent.

        Args:
            changes: the namespec and the host of each report that has changed.
        """
        for namespec, host in changes:
            if host == self._addresses.local.name:
                self._desired.affected.add(namespec)

            report = self._reports.of_host(host).get(namespec)
            run = report.run if report is not None else None
            if run is None or run.origin is not Origin.MANUAL or not run.generation:
                continue
            if run.phase is Phase.STOPPED_BY_COMMAND:
                continue  # the stop of an unmanaged program leaves no record to override the start
            if not run.is_alive and self._processes.find(namespec) is None:
                continue  # the report has outlived the program, whose records may have been deleted

            if self._directors.is_trusted(host) and is_plausible_timestamp(
                run.generation, self._clock.wall_ns
            ):
                self._record_manual_start(namespec, host, run.generation)

    def _record_manual_start(self, namespec: str, host: str, timestamp: int) -> None:
        group, _, name = namespec.partition(":")
        rules = self._processes.rules
        if rules.is_managed(group):
            cause = Cause(timestamp, CauseKind.MANUAL_START, address=host)
            replica = "" if rules.process(group, name).single else host
            self._desired.merge([DesiredState(namespec, replica, start=cause, arguments=cause)])

    def handle_call(self, call: Call) -> bool:
        """Merge the desired state that a director has sent; return False for any other call."""
        if call.action != "desired":
            return False
        self._desired.merge(call.desired)
        self._calls.done(CallResult(call.call_id))
        return True

    def advance(self, *, is_tick: bool) -> None:
        """Save new desired state records, and send them to the members and the master.

        Call this before reconciling in every loop iteration.
        """
        desired = self._desired
        news = desired.take_news()
        # The first iteration reads records from disk, which the history already has.
        if not self._is_first_iteration:
            for before, after in news:
                self._note(before, after)
        self._is_first_iteration = False

        master = self._leadership.master
        if self._table.is_writable:
            desired.copy_to_table()
        # Under a master, the table usually has a received record before the next tick.
        if is_tick or master is None or self._directors.is_member:
            desired.save()

        written = desired.take_written()
        for record in written:
            why = log_facts(max(record.causes))
            self._outbox.note("desired state changed", ("name", _display_name(record)), *why)

        if not self._directors.includes(self._addresses.local.name):
            return
        if written and self._directors.has_members:
            self._send_to_members(written)
        if is_tick and master is not None and master is not self._addresses.local:
            batch = next(_batches(desired.unstored()), None)
            if batch is not None:
                self._calls.send_desired_state(master, batch)

    def _note(self, before: DesiredState, after: DesiredState) -> None:
        """Add the beginning or the end of a stop, disable, pause or drain to the history."""
        if (late := overridden(before, after)) is not None:
            self._outbox.note(
                "command overridden",
                ("name", _display_name(after)),
                ("command", describe(late)),
                ("by", describe(max(after.start, after.stop))),
                code="command_overridden",
            )
            return

        if after.is_disabled != before.is_disabled:
            cause = max(after.enable, after.disable)
            state = "disabled" if after.is_disabled else "enabled"
        elif after.is_paused != before.is_paused or confirms_off(before, after):
            cause = max(after.pause, after.resume)
            state = "paused" if after.is_paused else "resumed"
        else:
            cause = max(after.start, after.stop)
            stopped = "stopped" if after.name else "drained"
            state = stopped if after.is_stopped else "auto"

        self._outbox.note(
            "desired state received",
            ("name", _display_name(after)),
            ("wanted", state),
            *log_facts(cause),
            ("by", cause.request.partition("#")[0] or cause.address),
            level="debug",
            code="intent_received",
            unlogged=command_facts(cause, [after.name]),
        )

    def _send_to_members(self, records: Iterable[DesiredState]) -> None:
        by_member: dict[Address, list[DesiredState]] = {}
        for record in records:
            for host in self._hosts_of(record):
                if host.state is AddressState.RUNNING and not self._directors.includes(host.name):
                    by_member.setdefault(host, []).append(record)
        for member in sorted(by_member):
            for batch in _batches(by_member[member]):
                self._calls.send_desired_state(member, batch)

    def _hosts_of(self, record: DesiredState) -> set[Address]:
        """Return the hosts that have a program to which a desired state record applies."""
        if record.address:
            host = self._addresses.get(record.address)
            return {host} if host is not None and record.name else set()
        processes = self._processes.find_all([record.name]) or self._processes.members(record.name)
        return {host for process in processes for host in process.infos}


def _display_name(record: DesiredState) -> str:
    """Return the name of the application, program or host that a record is about, for the log."""
    name = f"{record.name}:*" if record.name and ":" not in record.name else record.name
    return " at ".join(filter(None, (name, record.address)))


def _location(assignment: Assignment | None) -> Location | None:
    if assignment is None:
        return None
    run = assignment.run
    stopped_at = run.ended_at if is_operator_stop(run) else 0
    return Location(assignment.namespec, run.address, stopped_at)


def _batches(records: Iterable[DesiredState]) -> Iterator[tuple[DesiredState, ...]]:
    """Yield the records in groups that fit into one call each."""
    batch: list[DesiredState] = []
    batch_bytes = 0
    for record in records:
        record_bytes = len(ascii(record))
        if batch and batch_bytes + record_bytes > CALL_BYTES_MAX:
            yield tuple(batch)
            batch = []
            batch_bytes = 0
        batch.append(record)
        batch_bytes += record_bytes
    if batch:
        yield tuple(batch)
