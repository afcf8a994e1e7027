"""Marks the programs that `reconcile()` must evaluate again when its input changes."""

from __future__ import annotations

from supvisors.core.cluster.active_rules import ActiveRules
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.deployment.deployments import Deployments
from supvisors.core.deployment.standbys import Standbys
from supvisors.core.explain.views import Views
from supvisors.core.operators.local_stops import missed_stop
from supvisors.core.orchestration.cleanup import Cleanup
from supvisors.core.orchestration.desired_exchange import DesiredExchange
from supvisors.core.orchestration.handover import DeploymentHandover
from supvisors.core.orchestration.host_updates import HostUpdates
from supvisors.core.orchestration.sender import CommandSender
from supvisors.core.protocol.records import (
    MARK_KINDS,
    DesiredState,
    Key,
    MarkReason,
    is_pattern_scope,
    slot_key,
)
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.domain.model import application_of


class Changes:
    """Passes each change on to the control loop, and to the other components that follow it."""

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        *,
        desired: DesiredStates,
        rules: ActiveRules,
        slots: Slots,
        control_loop: ControlLoop,
        exchange: DesiredExchange,
        cleanup: Cleanup,
        views: Views,
        standbys: Standbys,
        deployments: Deployments,
        handover: DeploymentHandover,
        sender: CommandSender,
        host_updates: HostUpdates,
    ) -> None:
        self._shared = shared
        self._coordinator = coordinator
        self._table = coordinator.table
        self._is_member = coordinator.directors.is_member
        self._desired = desired
        self._rules = rules
        self._slots = slots
        self._control_loop = control_loop
        self._exchange = exchange
        self._cleanup = cleanup
        self._views = views
        self._standbys = standbys
        self._deployments = deployments
        self._handover = handover
        self._sender = sender
        self._host_updates = host_updates
        #: The applications that may have processes to which a count has yet to be applied.
        self._to_scale: set[str] = set()
        #: The last result of `Deployments.reverted_definitions`.
        self._reverted: dict[str, set[tuple[str, str]]] = {}

    def collect(self) -> None:
        """Take the changes of the rules, the processes, the table and the desired state."""
        self._follow_rules()
        self._host_updates.follow_default_fence()
        for address, namespec in self._shared.processes.take_listed():
            self._handle_listing_change(address, namespec)

        self._collect_table_changes()

        if self._shared.reports.has_changes:
            changes = self._shared.reports.take_changes()
            self._exchange.handle_reports(changes)
            self._views.suspensions.follow(changes)
            if not self._is_member:
                for namespec, host in changes:
                    self._standbys.note_report(namespec, host)
                    self._control_loop.mark(self._slots.key_at(namespec, host))
                    self._mark_address_rivals(namespec)

        if self._desired.has_changes:
            records = self._desired.take_changes()
            if not self._is_member:
                for record in records:
                    self._handle_desired_change(record)

    def apply_counts(self) -> None:
        """As the master, apply each `scale` to the processes that have been listed since."""
        if self._to_scale:
            for program, scale in list(self._desired.counts.items()):
                if application_of(program) in self._to_scale:
                    self._desired.merge(self._slots.scaled(scale))
        self._to_scale.clear()

    def _follow_rules(self) -> None:
        self._rules.follow_table()
        if not self._rules.take_change():
            return
        self._slots.rules_at = self._rules.stored.timestamp
        self._desired.raise_timestamp(self._slots.rules_at)
        self._desired.version += 1  # members fetch the rules together with the desired state
        reports = self._shared.reports
        for host in self._shared.addresses.names:  # more programs may be managed now
            self._exchange.handle_reports((name, host) for name in reports.of_host(host))
        if not self._is_member:
            self._control_loop.mark_all()
            for host in self._shared.addresses.names:  # `expected_loading` may have changed
                self._control_loop.update_load(host)

    def _collect_table_changes(self) -> None:
        released: set[str] = set()
        if self._table.has_changes:
            keys = self._table.take_changes()
            self._exchange.handle_table_changes(keys)
            for key in keys:
                self._handle_table_change(key)
            if any(kind in ("deployment", "step", *MARK_KINDS) for kind, _, _ in keys):
                self._handover.follow_table()
            if any(kind == "deployment" for kind, _, _ in keys):
                released.update(self._reverted)
                self._reverted = self._deployments.reverted_definitions()
                released.update(self._reverted)

        for group, host, is_removal in self._slots.marks.take_changes():
            for process in self._shared.processes.members(group):
                self._control_loop.mark(self._slots.key_at(process.namespec, host))
            if is_removal:
                self._announce_removed_groups(host)
            released.add(group)

        for group in sorted(released):
            self._follow_failed_release(group)

    def _follow_failed_release(self, group: str) -> None:
        """Keep the sections of a reverted release from deciding which programs of a group start."""
        marks = self._slots.marks
        failed = set(self._reverted.get(group, ()))
        for host, mark in marks.of_group(group).items():
            if mark.reason is MarkReason.REVERTED:
                failed.add((host, marks.digest_at(group, host) or ""))

        for namespec in self._shared.processes.set_failed_release(group, failed):
            self._control_loop.mark_program(namespec)

    def _handle_listing_change(self, address: Address, namespec: str) -> None:
        """Handle a program that a host has added to its process list, changed or removed."""
        self._cleanup.note_listed(namespec, address.name)
        if self._is_member:
            return

        self._slots.forget_candidates(namespec)
        self._slots.marks.note_change(application_of(namespec), address.name)
        self._slots.floating_addresses.note_listed(namespec, address.name)
        self._to_scale.add(application_of(namespec))
        self._control_loop.mark(self._slots.key_at(namespec, address.name))
        self._control_loop.follow_start_mode(namespec)
        self._control_loop.update_load(address.name)

    def _announce_removed_groups(self, host: str) -> None:
        """Pass on a change of the groups that a host must not start. Directors read the table."""
        if host == self._shared.addresses.local.name:
            self._desired.set_removed_groups(self._slots.marks.removed_groups(host))
        elif not self._coordinator.directors.includes(host):
            self._desired.version += 1  # members fetch their removed groups with the desired state

    def _handle_table_change(self, key: Key) -> None:
        kind, name, _ = key
        if kind in MARK_KINDS:
            self._slots.marks.note_change(name, key[2])
        elif kind == "slot":
            self._mark_address_rivals(name)
            outcome = self._control_loop.get(key)
            may_act = self._control_loop.may_act
            if may_act and outcome is not None and outcome.slot.assignment == self._table.get(key):
                self._views.show_fenced_runs(outcome.slot)
                self._sender.release(key)
            else:
                self._keep_local_stop(key)
                self._control_loop.mark(key)
        elif kind == "application" and not self._control_loop.may_act:
            self._control_loop.mark_application(name)
        elif kind in ("deployment", "step"):
            self._deployments.follow_table(key)
            self._views.revision += 1
        elif kind == "host":
            self._host_updates.follow_record(key[2])

    def _keep_local_stop(self, key: Key) -> None:
        """Pass on a `supervisorctl stop` on this host that another master's table lacks."""
        if not self._coordinator.may_have_two_masters:
            return

        before = self._control_loop.get(key)
        assignment = self._slots.assignment(key)
        report = self._shared.reports.of(key[1]).get(self._shared.addresses.local.name)
        if before is None or assignment is None or report is None:
            return

        if stop := missed_stop(before.slot, assignment, report):
            self._desired.write([stop])

    def _mark_address_rivals(self, namespec: str) -> None:
        """Evaluate the programs of other groups that wait for a program's floating address."""
        for _, rival in self._slots.floating_addresses.rivals(namespec):
            self._control_loop.mark_program(rival)

    def _handle_desired_change(self, record: DesiredState) -> None:
        if not record.name:
            self._coordinator.changed |= self._shared.addresses.set_of([record.address])
        elif record.address:
            self._control_loop.mark(slot_key(record.name, record.address))
        elif is_pattern_scope(record.name):
            for name in self._control_loop.applications:
                self._control_loop.mark_application(name)
        elif ":" in record.name:
            self._control_loop.mark_program(record.name)
            self._views.follow_scale(record.name)
            self._to_scale.add(application_of(record.scale.subject))
        else:
            self._control_loop.mark_application(record.name)
