"""Builds the input of `reconcile()` from the rules, the table, the desired state and reports."""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping, Sequence
from itertools import chain

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.control_loop.floating_addresses import FloatingAddresses
from supvisors.core.control_loop.marks import ReleaseMarks
from supvisors.core.protocol.records import (
    NO_CAUSE,
    ApplicationRecord,
    Assignment,
    Cause,
    CauseKind,
    ClusterRecord,
    DesiredState,
    Key,
    RunRecord,
    slot_key,
)
from supvisors.core.reconciler.model import Cluster, Host, Slot
from supvisors.core.reconciler.pauses import paused_rule
from supvisors.core.reconciler.requires import entries_of
from supvisors.core.reconciler.returns import has_returned
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.domain.immutable import replace
from supvisors.domain.model import application_of, process_index
from supvisors.domain.notice import Notice
from supvisors.domain.permits import Fencing
from supvisors.domain.process_info import DEFAULT_TIMING, ProcessInfo
from supvisors.domain.rules import (
    ALL_ADDRESSES,
    ApplicationRule,
    ConciliationStrategy,
    StartingStrategy,
)
from supvisors.domain.runs import ACTIVE_PHASES, LoadedRules, ProgramReport, StartMode, UpdateStage


class Slots:
    """Builds the slots (single-instance programs and replicas) that `reconcile()` works on.

    A managed program has one slot, or one for each replica. An unmanaged program has a slot only
    on the hosts on which an operator has asked the master to start or restart it.

    Attributes:
        hosts: by name; the caller keeps them up to date.
        ending: the command that restarts or shuts down the cluster, or None.
        inherited_s, rules_at, fencing: see `Cluster`.
        off_before_update: the programs that only the release of an unfinished or reverted
            deployment may have switched on.
        marks, floating_addresses: the caller notifies them of changes.
    """

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        desired: DesiredStates,
        hosts: Mapping[str, Host],
        starting: StartingStrategy,
        conciliation: ConciliationStrategy | None,
    ) -> None:
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._reports = shared.reports
        self._clock = shared.clock
        self._coordinator = coordinator
        self._table = coordinator.table
        self._directors = coordinator.directors
        self._detector = coordinator.detector
        self._desired = desired
        self._starting = starting
        self._conciliation = conciliation

        self._candidates: dict[str, tuple[str, ...]] = {}
        #: For each program with `#` or `@` that has been evaluated, the selected host or ''.
        self._selected: dict[str, str] = {}
        self._roster = coordinator.roster
        self._roster_version = self._addresses.all, self._roster.mark
        self._ordered: tuple[str, ...] | None = None
        self._labelled: dict[str, tuple[str, ...]] | None = None
        self._has_shifted = False

        self.hosts = hosts
        self.ending: Cause | None = None
        self.inherited_s: float | None = None
        self.fencing = Fencing.NONE
        self.rules_at = 0
        self.off_before_update: frozenset[str] = frozenset()
        self.marks = ReleaseMarks(shared, self._table)
        self.floating_addresses = FloatingAddresses(shared, self._table)

    def cluster(self, *, may_act: bool, pending: int = 0) -> Cluster:
        """Return the cluster-wide input of `reconcile()`, such as the hosts and the time."""
        record = self._table.get(ClusterRecord().key)
        return Cluster(
            self.hosts,
            self._clock.now,
            self._desired.timestamp,
            may_act,
            pending,
            record.cold_starts if isinstance(record, ClusterRecord) else 0,
            self.ending,
            self._starting,
            self._conciliation,
            self.inherited_s,
            self.rules_at,
            self._detector.quorum_since_s,
            self.fencing,
        )

    def record(self, application: str) -> ApplicationRecord:
        """Return an application's stored automatic restart counters, or the defaults."""
        initial = ApplicationRecord(application)
        record = self._table.get(initial.key)
        return record if isinstance(record, ApplicationRecord) else initial

    def assignment(self, key: Key) -> Assignment | None:
        """Return the stored record of where a program or replica runs, or None."""
        record = self._table.get(key)
        return record if isinstance(record, Assignment) else None

    def committed_assignment(self, key: Key) -> Assignment | None:
        """Return the same as `assignment`, but None while a change waits to be committed."""
        return self.assignment(key) if self._table.is_committed(key) else None

    def is_managed(self, application: str) -> bool:
        """Return whether the rules name an application."""
        return self._processes.rules.is_managed(application)

    def application_rule(self, application: str) -> ApplicationRule:
        """Return the rule of an application, or the default."""
        return self._processes.rule_of(application)

    def stops_in_sequence(self, application: str) -> bool:
        """Return whether an application must stop after those with a higher stop sequence."""
        desired = self._desired.get(application)
        is_stop_all = desired.stop.kind is CauseKind.STOP_ALL and desired.is_stopped
        return is_stop_all or self.ending is not None

    def key_at(self, namespec: str, host: str) -> Key:
        """Return the table key for a program on a host: that of its replica or single instance."""
        return slot_key(namespec, self._processes.replica_at(namespec, host))

    def keys(self, namespec: str) -> list[Key]:
        """Return the table keys of a program's single instance, or of its replicas."""
        process = self._processes.find(namespec)
        if process is None:
            return []
        if process.managed and process.rule.single:
            return [slot_key(namespec)]
        hosts = [a.name for a in process.infos] if process.managed else []
        hosts += self._desired.replicas(namespec)
        return list(filter(self.exists, (slot_key(namespec, host) for host in sorted(set(hosts)))))

    def exists(self, key: Key, extra: Sequence[DesiredState] = ()) -> bool:
        """Return whether the program or replica with this key exists under the current rules."""
        _, namespec, replica = key
        if not self.is_managed(application_of(namespec)):
            if not extra and not self._desired.has_commands(namespec, replica):
                return False
            # A command for all hosts dates from a former rule, and must not be repeated here.
            served = found.run.generation if (found := self.assignment(key)) else 0
            records = (self._desired.get(namespec, replica), *extra)
            own = max(each.generation for each in records if each.key[1:] == key[1:])
            latest = self._desired.of_slot(namespec, replica, extra).generation
            return replica != "" and 0 < latest <= max(own, served)

        # The key must match the rule: a replica for `each`, and no replica otherwise.
        if self._processes.program_rule(namespec).single == bool(replica):
            return False

        if self._table.get(key) is not None:
            return True
        if not replica:
            return self._processes.find(namespec) is not None

        report = self._reports_of(key).get(replica)
        if self._has(namespec, replica):
            return report is not None or self.is_allowed(namespec, replica)
        return report is not None and report.run is not None and report.run.is_alive

    def slot(self, key: Key, extra: Sequence[DesiredState] = (), changed_s: float = 0.0) -> Slot:
        """Return the input of `reconcile()` for one program or replica.

        The desired state records in `extra` are treated as if they had been written.
        """
        _, namespec, replica = key
        process = self._processes.find(namespec)
        assignment = self.assignment(key)
        address = self._addresses.get(assignment.run.address) if assignment is not None else None
        info = process.infos.get(address) if process is not None and address is not None else None

        stop_wait_s = (info.timing if info is not None else DEFAULT_TIMING).stopwaitsecs
        candidates = self._replica_candidates(namespec, replica) if replica else self._all(namespec)
        reports = self._reports_of(key)
        if process is not None and process.rule.self_fence:
            stop_wait_s = self._longest_stop_s(process, (*candidates, *reports), stop_wait_s)

        slot = Slot(
            namespec,
            replica,
            self._processes.program_rule(namespec),
            self._desired.of_slot(namespec, replica, extra),
            candidates,
            reports,
            assignment,
            changed_s,
            stop_wait_s,
            _start_times_ms(process) if process is not None and process.in_conflict else {},
            selected_host=self._selected.get(namespec, ""),
            is_only_on_excluded_hosts=process is not None and not (candidates or replica),
            excluded_runs=() if replica else tuple(self._excluded_runs(namespec, reports)),
            was_off_before_update=namespec in self.off_before_update,
        )
        if slot.desired.is_paused:
            slot = replace(slot, rule=paused_rule(slot.rule))
        if slot.rule.self_fence and self._coordinator.is_two_hosts:
            # Nothing replaces it, so it must keep working when the other host vanishes.
            slot = replace(slot, rule=replace(slot.rule, self_fence=0))
        slot = self._with_marks(self._with_update(slot))
        if holder := self.floating_addresses.holder(slot):
            slot = _kept_stopped(slot, CauseKind.ADDRESS_TAKEN, holder)

        if not slot.rule.has_failover:
            return slot
        if slot.rule.requires or slot.rule.schedule:
            slot = replace(slot, other_rules=self._other_rules(slot))
        infos = chain([info], (self._processes.info_at(namespec, name) for name in candidates))
        # A host that is known only from the table has no details of the section.
        section = next((each for each in infos if each is not None and each.program), info)
        return slot if section is None else _with_section(slot, section)

    def _with_marks(self, slot: Slot) -> Slot:
        """Add the outdated hosts of a program, and exclude those that missed its removal."""
        group = application_of(slot.namespec)
        if not self.marks.of_group(group):
            return slot
        if not slot.replica:
            slot = replace(slot, outdated_hosts=self.marks.outdated_hosts(group))

        candidates = tuple(name for name in slot.candidates if not self.marks.removal(group, name))
        if candidates == slot.candidates:
            return slot
        slot = replace(slot, candidates=candidates)
        return slot if candidates else _kept_stopped(slot, CauseKind.GROUP_REMOVED)

    def _other_rules(self, slot: Slot) -> dict[str, LoadedRules]:
        """Return `Slot.other_rules`, which is empty while all hosts have the current release."""
        entries = set(entries_of(slot.namespec, slot.rule))
        schedule = slot.rule.schedule, slot.rule.timezone

        found = {}
        for host in slot.candidates:
            info = self._processes.info_at(slot.namespec, host)
            if info is None or (rules := info.rules) is None:
                continue
            if not entries.issubset(rules.requires) or (rules.schedule, rules.timezone) != schedule:
                found[host] = rules
        return found

    def _with_update(self, slot: Slot) -> Slot:
        """Add the effect of a `cluster update` on the host of a program's run."""
        name = slot.run.address if slot.run is not None else ""
        report = slot.reports.get(name)
        host = self.hosts.get(name)
        if not (report and report.update and host and host.accepts_starts):
            return slot
        if host.drain is not None and not has_returned(slot, host):
            return slot
        if report.update is not UpdateStage.REMOVAL:
            return replace(slot, update=report.update)
        if name in slot.candidates:
            return slot
        # It must not fail over to a host that is about to remove it too.
        stages = (UpdateStage.REMOVAL, UpdateStage.REPLACEMENT)
        doomed = {n for n, each in slot.reports.items() if each.update in stages}
        return replace(slot, candidates=tuple(n for n in slot.candidates if n not in doomed))

    def _excluded_runs(self, namespec: str, accepted: Container[str]) -> Iterator[RunRecord]:
        for host, report in self._reports.of(namespec).items():
            if host not in accepted and (run := report.run) and run.phase in ACTIVE_PHASES:
                yield RunRecord(host, run.incarnation, run.run_id, phase=run.phase)

    def _longest_stop_s(self, process: Process, names: Sequence[str], default_s: int) -> int:
        """Return a program's longest `stopwaitsecs` among the hosts on which it may start next."""
        hosts = map(self._addresses.get, names)
        infos = (process.infos[host] for host in hosts if host in process.infos)
        return max((info.timing.stopwaitsecs for info in infos), default=default_s)

    def program_of(self, process: Process) -> tuple[str, int]:
        """Return a process's `GROUP:PROGRAM` or '', and its index. Trusted hosts decide first."""
        for host in sorted(
            process.infos, key=lambda a: (not self._directors.is_trusted(a.name), a)
        ):
            info = process.infos[host]
            if info.program and self.accepts_reports(process.namespec, host.name):
                return f"{process.group}:{info.program}", info.index or 0
        return "", 0

    def processes_of(self, program: str) -> list[str]:
        """Return the namespecs that any host has for a `GROUP:PROGRAM`, by `process_num`."""
        members = self._processes.members(application_of(program))
        numbered = sorted((*self.program_of(each), each.namespec) for each in members)
        return [namespec for name, _, namespec in numbered if name == program]

    def scaled(self, scale: Cause) -> Iterator[DesiredState]:
        """Yield the records that apply a `scale` to the processes that it has not reached yet."""
        names = self.processes_of(scale.subject)
        indexes = [self.program_of(p)[1] for p in map(self._processes.find, names) if p is not None]
        if indexes == list(range(len(names))) and any(
            desired.scale == scale and desired.is_surplus != (index >= scale.count)
            for index, desired in enumerate(map(self._desired.get, names))
        ):  # all hosts have a new `numprocs_start`, so the count selects other processes
            scale = replace(scale, timestamp=scale.timestamp + 1)
        for index, name in enumerate(names):
            if self._desired.get(name).scale < scale:
                surplus = scale if index >= scale.count else NO_CAUSE
                yield DesiredState(name, scale=scale, surplus=surplus)

    def forget_candidates(self, namespec: str) -> None:
        """Drop the cached hosts that can run a program, after its rule or its hosts changed."""
        self._candidates.pop(namespec, None)
        if self._processes.find(namespec) is None:
            self._selected.pop(namespec, None)

    def forget_labels(self, address: Address) -> None:
        """Drop everything that was derived from the labels of a host, after they changed."""
        self._labelled = None
        self._has_shifted = True
        for process in self._processes.known_to(address):
            self.forget_candidates(process.namespec)

    def take_shifted(self) -> list[str]:
        """Return the programs whose `#` or `@` may select another host than at the last call."""
        version = self._addresses.all, self._roster.mark
        if version != self._roster_version:
            self._roster_version = version
            self._ordered = None
            self._labelled = None
        elif not self._has_shifted:
            return []
        self._has_shifted = False
        shifted = list(self._selected)
        self._selected.clear()
        for namespec in shifted:
            self.forget_candidates(namespec)
        return shifted

    @property
    def _names(self) -> tuple[str, ...]:
        """The hosts in roster order. It differs between directors only if `address_list` does."""
        if self._ordered is None:
            names = dict.fromkeys((*(e.name for e in self._roster.all()), *self._addresses.names))
            self._ordered = tuple(name for name in names if self._addresses.get(name) is not None)
        return self._ordered

    @property
    def labelled(self) -> Mapping[str, tuple[str, ...]]:
        """For each label, the hosts that have it, in roster order."""
        if self._labelled is None:
            found: dict[str, list[str]] = {}
            for name in self._names:
                for label in self._labels_of(name):
                    found.setdefault(label, []).append(name)
            self._labelled = {label: tuple(names) for label, names in found.items()}
        return self._labelled

    def unknown_label_warnings(self) -> Iterator[Notice]:
        """Yield a warning for each label that the rules use and no host has."""
        for label in self._processes.rules.labels:
            if label not in self.labelled:
                yield Notice(
                    "label_unknown",
                    f"the rules use the label @{label}, which no host has",
                    "if a host with this label has never connected, start it. Otherwise add the "
                    "label to the option 'labels' of a host and restart that supervisord, or "
                    "correct the name in the rules",
                    label,
                )

    def _labels_of(self, host: str) -> tuple[str, ...]:
        return self.hosts[host].labels if host in self.hosts else ()

    def _all(self, namespec: str) -> tuple[str, ...]:
        if namespec not in self._candidates:
            process = self._processes.find(namespec)
            if process is None:
                return ()
            having = [address.name for address in sorted(process.infos)]
            if process.rule.is_by_index:
                having = self._select_by_index(process)
            elif process.rule.addresses != ALL_ADDRESSES:
                named = process.rule.allowed_hosts(0, self._names, self.labelled)
                installed = set(having)
                having = [name for name in named if name in installed]
            jobs = _hosts_with_unused_schedule(process)
            self._candidates[namespec] = tuple(name for name in having if name not in jobs)
        return self._candidates[namespec]

    def _select_by_index(self, process: Process) -> list[str]:
        """Return the hosts that have a program and that its `#` or `@` selects.

        That is one host or none, unless the hosts number the process differently. The index that a
        member reports then applies only to that member, so that it cannot move the process off
        another host.
        """
        reported = {address.name: info.index for address, info in sorted(process.infos.items())}
        # The index is missing for a host that is known only from the table.
        numbered = {host: index for host, index in reported.items() if index is not None}
        trusted = (index for host, index in numbered.items() if self._directors.is_trusted(host))
        default = process_index(process.name, next(trusted, None))
        indexes = {host: numbered.get(host, default) for host in reported}
        selected = {
            index: "".join(process.rule.allowed_hosts(index, self._names, self.labelled))
            for index in {default, *indexes.values()}
        }
        found = [host for host, index in indexes.items() if selected[index] == host]
        usual = next(iter(numbered.values()), default)
        self._selected[process.namespec] = found[0] if found else selected[usual]
        return found

    def _replica_candidates(self, namespec: str, host: str) -> tuple[str, ...]:
        return (host,) if self._has(namespec, host) and self.is_allowed(namespec, host) else ()

    def _has(self, namespec: str, host: str) -> bool:
        process = self._processes.find(namespec)
        return process is not None and self._addresses.get(host) in process.infos

    def is_allowed(self, namespec: str, host: str) -> bool:
        """Return whether a program's rule allows a host, after `#` or `@` has selected one."""
        rule = self._processes.program_rule(namespec)
        if rule.is_by_index:
            return host in self._all(namespec)
        return rule.lists(host, self._labels_of(host))

    def accepts_reports(self, namespec: str, host: str) -> bool:
        """Return whether a host's reports on a program are used.

        A member's reports are used only if a rule allows the program on that member, or did so when
        a run began there whose end has not been reported.
        """
        if self._directors.is_trusted(host) or self.is_allowed(namespec, host):
            return True
        assignment = self.assignment(self.key_at(namespec, host))
        runs = (assignment.run, *assignment.others) if assignment is not None else ()
        return any(run.address == host and (run.is_alive or run.is_presumed) for run in runs)

    def _reports_of(self, key: Key) -> dict[str, ProgramReport]:
        _, namespec, replica = key
        reports = self._reports.of(namespec)
        hosts = reports if not replica else [replica] if replica in reports else []
        return {host: reports[host] for host in hosts if self.accepts_reports(namespec, host)}


def _kept_stopped(slot: Slot, kind: CauseKind, subject: str = "") -> Slot:
    """Add a stop that follows all commands. It is not stored, so it ends with its cause."""
    if slot.desired.is_stopped:
        return slot
    generation = max(slot.desired.timestamp, slot.run.generation if slot.run is not None else 0)
    stop = Cause(generation + 1, kind, subject=subject)
    return replace(slot, desired=replace(slot.desired, stop=stop))


def _hosts_with_unused_schedule(process: Process) -> set[str]:
    """Return the hosts that define a program as a job, although its rule is that of a service."""
    if process.rule.start_sequence <= 0:
        return set()
    infos = process.infos.items()
    return {address.name for address, info in infos if info.start_mode is StartMode.SCHEDULED}


def _with_section(slot: Slot, info: ProcessInfo) -> Slot:
    """Add the details of a program's Supervisor section that matter under `failover`."""
    return replace(
        slot,
        rule=slot.rule.for_kind(info.kind),
        kind=info.kind,
        priority=info.timing.priority,
        is_exit_final=slot.rule.is_exit_final(
            info.kind, has_autorestart=info.timing.has_autorestart
        ),
        program="" if info.index is None else info.program,
    )


def _start_times_ms(process: Process) -> dict[str, int]:
    return {each.name: each.to_local_ms(process.infos[each].event_ns) for each in process.alive}
