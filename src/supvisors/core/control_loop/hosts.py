"""Builds the state and load of each host, which `reconcile()` needs to place programs."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.protocol.messages import HostLost
from supvisors.core.protocol.records import Assignment, HostRecord, RunRecord, slot_key
from supvisors.core.reconciler.model import Host, HostState, LostPermit
from supvisors.core.shared import Shared
from supvisors.core.state.address import ISOLATED_STATES, NEVER, Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.domain.immutable import replace
from supvisors.domain.model import PRESENT_STATES, AddressState, ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import Phase

#: How long a host may take to follow a new master before programs are placed without it.
FOLLOW_TIMEOUT_S: Final = 3.0
#: How long a dead supervisord may take to come back before its programs are moved. A service
#: manager that restarts it at once needs less.
ABANDONED_AFTER_S: Final = 2.0

_NO_HOST: Final = Host()
_SHOWN_STATES: Final = {Phase.STARTING: ProcessState.STARTING, Phase.RUNNING: ProcessState.RUNNING}


class Hosts:
    """Maintains the state and load of every host, in the form that `reconcile()` reads.

    Args:
        probe_secret: of the local supervisord, or '' if it answers no liveness probes.

    Attributes:
        by_name: the `Host` objects, which are replaced as the hosts change.
        in_transition: the hosts whose state can change through the passing of time alone.
        renewed_s: by host, the arrival of the last heartbeat for which this agent gave a permit.
        permits: by lost host, the permit of the directors that it may still have.
    """

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        desired: DesiredStates,
        probe_secret: str,
        *,
        has_guard: bool,
    ) -> None:
        self._has_guard = has_guard
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._clock = shared.clock
        self._coordinator = coordinator
        self._table = coordinator.table
        self._desired = desired
        self._probe_secret = probe_secret
        self._own_labels = shared.labels
        self._unfollowed_since_s: dict[str, float] = {}
        self._orphaned_since_s: dict[str, float] = {}
        self._reporting = NO_ADDRESSES
        self.by_name: dict[str, Host] = {}
        self.in_transition = NO_ADDRESSES
        self.renewed_s: dict[str, float] = {}
        self.permits: dict[str, LostPermit] = {}

    def get(self, name: str) -> Host:
        """Return the state and load of a host. An unknown host is returned as lost."""
        return self.by_name.get(name, _NO_HOST)

    def refresh(self, address: Address) -> bool:
        """Update everything about a host except its load, and return whether it has changed."""
        name = address.name
        before = self.get(name)
        follows = self._follows(address)
        state = self._state(address)
        is_reporting = state is HostState.REPORTING

        # A host that reports is only late while it has yet to follow a new master.
        unfollowed_s = self._lasting_s(self._unfollowed_since_s, name, is_reporting and not follows)
        if 0.0 <= unfollowed_s < FOLLOW_TIMEOUT_S:
            state = HostState.LATE
        orphaned_s = self._lasting_s(self._orphaned_since_s, name, address.is_orphaned)

        is_available = (
            address.state is AddressState.RUNNING
            and address.liveness.relay is None
            and not (address.is_leaving or address.stall)
        )
        is_present = state in (HostState.REPORTING, HostState.LATE)

        entry = self._coordinator.roster.get(name)
        received_s = address.liveness.received_s
        host = Host(
            state,
            address.stream.boot or "",
            accepts_starts=is_reporting and follows and is_available,
            drain=self._desired.drain(name),
            is_abandoned=orphaned_s >= ABANDONED_AFTER_S,
            is_stalled=is_reporting and bool(address.stall),
            loading=before.loading,
            runs=before.runs,
            pending=before.pending,
            renewed_s=0.0 if state is HostState.REPORTING else self.renewed_s.get(name, 0.0),
            node=entry.host if entry is not None and entry.host != name else "",
            labels=self._labels(address, state),
            is_shutting_down=is_present and address.stream.leaving == "shutdown",
            contact_s=received_s if state is HostState.LOST and received_s != NEVER else None,
            cut_from=self._cut_from(address),
            has_guard=self._has_permit_guard(address),
            permit=before.permit,
            has_agent_left=address.heartbeat is not None and address.heartbeat.leaving is not None,
        )

        is_stable = host.accepts_starts or state in (HostState.LOST, HostState.SHUT_DOWN)
        self.in_transition = self.in_transition.with_member(
            address, not (is_stable or address.is_queued) or bool(host.cut_from)
        )
        self._reporting = self._reporting.with_member(address, state is HostState.REPORTING)
        self.by_name[name] = host
        return host != before

    def set_permit(self, name: str, permit: LostPermit | None) -> bool:
        """Update the permit of a lost host, and return whether it has changed."""
        if permit == self.permits.get(name):
            return False
        if permit is None:
            del self.permits[name]
        else:
            self.permits[name] = permit
        if name in self.by_name:
            self.by_name[name] = replace(self.by_name[name], permit=permit)
        return True

    def set_load(self, address: Address, pending: int, planned: Sequence[int]) -> int:
        """Update the load of a host, and return its previous loading.

        Args:
            planned: the expected loading of each managed run or reservation without a process yet.
        """
        before = self.get(address.name)
        loading, runs = self._processes.load_of(address)
        loading += sum(planned)
        runs += len(planned)
        if (loading, runs, pending) != (before.loading, before.runs, before.pending):
            host = replace(before, loading=loading, runs=runs, pending=pending)
            self.by_name[address.name] = host
        return before.loading

    def added(self) -> AddressSet:
        """Return the hosts that have joined the cluster and have not been refreshed yet."""
        if len(self.by_name) >= len(self._addresses):
            return NO_ADDRESSES
        return self._addresses.set_of(set(self._addresses.names).difference(self.by_name))

    def forget_removed(self) -> list[str]:
        """Forget the hosts that have left the cluster, and return their names."""
        if len(self.by_name) <= len(self._addresses):
            return []
        removed = [name for name in self.by_name if self._addresses.get(name) is None]
        for name in removed:
            del self.by_name[name]
        return removed

    @property
    def awaits_followers(self) -> bool:
        """Whether a reporting host has not accepted the master yet, and may still do so."""
        oldest_s = self._clock.now - FOLLOW_TIMEOUT_S
        return any(since_s > oldest_s for since_s in self._unfollowed_since_s.values())

    @property
    def not_reporting(self) -> AddressSet:
        """The hosts whose reports may be outdated."""
        return self._addresses.all - self._reporting

    @property
    def all_report(self) -> bool:
        """Whether the reports of every host in the cluster are up to date."""
        return self._addresses.all <= self._reporting

    def _lasting_s(self, since_s: dict[str, float], name: str, holds: bool) -> float:
        """Return for how long a condition has held without a break, or -1 if it does not hold."""
        if not holds:
            since_s.pop(name, None)
            return -1.0
        return self._clock.now - since_s.setdefault(name, self._clock.now)

    def _follows(self, address: Address) -> bool:
        epoch = self._coordinator.leadership.followed_vote
        # Without a supervisord, no start of an earlier master can take effect on a host.
        if epoch is None or address is self._addresses.local or address.is_orphaned:
            return True
        return address.heartbeat is not None and address.heartbeat.vote == epoch

    def _cut_from(self, address: Address) -> str:
        """Return the master's name if only its link to a running host is broken, otherwise ''."""
        vote = self._coordinator.leadership.vote  # a host that is cut off still votes for it
        master = self._addresses.get(vote.address) if vote is not None else None
        if master is None or master is address or address.state is not AddressState.RUNNING:
            return ""
        ends = (master, address), (address, master)
        is_cut = any(
            other.liveness.relay is not None
            if one is self._addresses.local
            else other in one.report.unreachable
            for one, other in ends
        )
        return master.name if is_cut else ""

    def _labels(self, address: Address, state: HostState) -> tuple[str, ...]:
        """Return the labels that a host publishes or, while it is away, those in the table."""
        if address is self._addresses.local:
            return self._own_labels
        record = self.record(address.name)
        is_present = state in (HostState.REPORTING, HostState.LATE)
        if address.heartbeat is not None and (is_present or record is None):
            return address.heartbeat.labels
        return record.labels if record is not None else ()

    def has_other_stored_labels(self, name: str) -> bool:
        """Return whether the table's labels for a host differ from those in use."""
        record = self.record(name)
        return record is not None and record.labels != self.get(name).labels

    def _state(self, address: Address) -> HostState:
        coordinator = self._coordinator
        detector = coordinator.detector
        if address is self._addresses.local:
            return HostState.LATE if address.stream.boot is None else HostState.REPORTING

        loss = coordinator.losses.known.get(address.name)
        is_gone = address.state is AddressState.SILENT or address.state in ISOLATED_STATES
        # Only the master probes every host, so only it can confirm a loss before acting on it.
        if loss and (detector.is_lost(address) if coordinator.leadership.leads else is_gone):
            return HostState.SHUT_DOWN if loss.left else HostState.LOST

        is_leaving = address.heartbeat is not None and address.heartbeat.leaving is not None
        if not is_leaving and not detector.is_in_doubt(address):
            return HostState.REPORTING
        if not is_gone:
            return HostState.LATE

        # It is silent here, but others reach it, or its supervisord responds to probes.
        is_alive = coordinator.membership.runs_for_others(address) or any(
            away.address == address.name and away.agent for away in detector.known_away()
        )
        if is_alive or coordinator.leadership.master is None:
            return HostState.UNREACHABLE

        if address in coordinator.losses.unlisted and not self._needs_loss_record(address):
            is_absent = coordinator.absences.is_absent(address.name)
            return HostState.SHUT_DOWN if is_absent else HostState.LOST
        return HostState.LATE

    # --- what the table knows about hosts --------------------------------------------------

    def record(self, name: str) -> HostRecord | None:
        """Return the table's latest record of a host, or None."""
        record = self._table.get(("host", "", name))
        return record if isinstance(record, HostRecord) else None

    def _has_permit_guard(self, address: Address) -> bool:
        if address is self._addresses.local:
            return self._has_guard
        if address.heartbeat is not None:
            return address.heartbeat.has_guard
        stored = self.record(address.name)
        return stored is not None and stored.has_guard

    def _needs_loss_record(self, address: Address) -> bool:
        is_absent = self._coordinator.absences.is_absent(address.name)
        return not is_absent and self.record(address.name) is not None

    def introduce_from_table(self, silent: AddressSet) -> None:
        """Load the last saved processes of silent hosts that have never reported to this agent.

        The failure detector can then probe these hosts and declare them lost. Until then, their
        programs are shown as they were saved.
        """
        losses = self._coordinator.losses
        if not losses.unlisted.intersects(silent):
            return

        unknown = self._addresses.of(losses.unlisted & silent)
        infos: dict[str, dict[str, ProcessInfo]] = {
            address.name: {} for address in unknown if self._needs_loss_record(address)
        }
        if infos:
            assignments = (record for record in self._table if isinstance(record, Assignment))
            for assignment in assignments:
                for run in (assignment.run, *assignment.others):
                    if run.address in infos and run.is_alive and run.phase is not Phase.PENDING:
                        infos[run.address][assignment.namespec] = _info(assignment, run)

        records = []
        for name, processes in infos.items():
            host = self.record(name)
            secret = host.probe_secret if host is not None else ""
            for saved in self._coordinator.last_reports.processes(name, secret):
                processes[saved.namespec] = self._corrected(
                    name, saved, processes.get(saved.namespec)
                )
            records.append(HostLost(name, "", 0, 0, tuple(processes.values()), witness=secret))
        losses.adopt(tuple(records))

    def _corrected(self, host: str, saved: ProcessInfo, live: ProcessInfo | None) -> ProcessInfo:
        """Return a saved process state, corrected by the assignment table, which may be newer."""
        if live is not None:
            return saved if saved.state is live.state else live
        key = slot_key(saved.namespec, self._processes.replica_at(saved.namespec, host))
        is_assigned = self._processes.rules.is_managed(saved.group) and self._table.get(key)
        if is_assigned and saved.state in PRESENT_STATES:
            return ProcessInfo(saved.group, saved.name, ProcessState.STOPPED)
        return saved

    def write_records(self, addresses: Iterable[Address]) -> None:
        """As the master, store each reporting host's identity, so a later master can probe it."""
        for address in addresses:
            host = self.get(address.name)
            is_local = address is self._addresses.local
            secret = self._probe_secret if is_local else address.secret
            reported = address.heartbeat.machine if address.heartbeat is not None else None
            machine = self._coordinator.own_name.machine if is_local else reported
            stored = self.record(address.name)
            record = replace(
                stored or HostRecord(address.name, ""),
                incarnation=host.incarnation,
                probe_secret=secret,
                machine=machine,
                is_released=False,
                labels=host.labels,
                has_guard=self._has_permit_guard(address),
            )
            if machine is None and address.liveness.relay is not None:
                record = replace(record, machine=self._coordinator.holders.holder(address))
            if host.state is HostState.REPORTING and record != stored:
                self._table.write(record)

    def is_cold_start(self) -> bool | None:
        """Return whether the supervisords of all directors have been down since the last master.

        The result is None while a late director may still report.
        """
        states = set()
        for name in self._coordinator.directors.voters or self._addresses.names:
            record = self.record(name)
            host = self.get(name)
            if record is not None:
                if host.state is HostState.REPORTING and host.incarnation == record.incarnation:
                    return False
                states.add(host.state)
        if HostState.LATE in states:
            return None
        return bool(states) and HostState.UNREACHABLE not in states


def _info(assignment: Assignment, run: RunRecord) -> ProcessInfo:
    group, _, name = assignment.namespec.partition(":")
    return ProcessInfo(group, name, _SHOWN_STATES.get(run.phase, ProcessState.STOPPING))
