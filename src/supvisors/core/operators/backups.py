"""Selects what a backup contains, and decides which parts of it a restore may write.

After the loss of all state directories, the hosts' reports are the only evidence of what has
happened since the backup. A restore therefore cannot simply merge the old records: it compares
them with these reports, and adds the records that protect the newer facts. A backup has no restart,
move, enable or undrain, so a restore can never cause one.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from supvisors.core.cluster.active_rules import ActiveRules
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.cluster.enrolment import shares_ports
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.operators.local_stops import local_stop
from supvisors.core.protocol.messages import Backup, Fence, RosterEntry
from supvisors.core.protocol.records import (
    NO_CAUSE,
    RULES,
    ApplicationRecord,
    Assignment,
    Cause,
    CauseKind,
    ClusterRecord,
    DesiredState,
    Key,
    RulesRecord,
    RunRecord,
    is_pattern_scope,
    slot_key,
)
from supvisors.core.reconciler.model import HostState, Reason, SlotOutcome
from supvisors.core.reconciler.runs import is_operator_stop
from supvisors.core.rejections import RequestRejectedError
from supvisors.core.rulebook import RuleBook, RulesRestorer, is_automatic
from supvisors.core.shared import Shared
from supvisors.core.state.process import Process
from supvisors.domain.model import AddressState, Topology, application_of
from supvisors.domain.rules import RunningFailureStrategy
from supvisors.domain.runs import ACTIVE_PHASES, Phase, Run

_STOPPED_PHASES: Final = frozenset({Phase.STOPPED_BY_COMMAND, Phase.STOPPED_LOCALLY})


@dataclass(slots=True)
class RestorePlan:
    """The effect that a restore would have now.

    Attributes:
        entries, fenced, absent: the changes of the hosts, which are always safe to make.
        rules, desired, assignments, applications: the records that are committed together.
        waiting_for: the hosts that must report first, because these records could start a program
            that is already running there.
        host_changes, changes, skipped: the same for operators, and the parts that are left out.
    """

    entries: list[RosterEntry] = field(default_factory=list)
    fenced: dict[str, Fence] = field(default_factory=dict)
    absent: list[str] = field(default_factory=list)
    rules: RulesRecord | None = None
    desired: dict[Key, DesiredState] = field(default_factory=dict)
    assignments: list[Assignment] = field(default_factory=list)
    applications: list[ApplicationRecord] = field(default_factory=list)
    waiting_for: list[str] = field(default_factory=list)
    host_changes: list[str] = field(default_factory=list)
    changes: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)

    def add(self, record: DesiredState) -> None:
        """Add a desired state record to those that the restore will write."""
        self.desired[record.key] = self.desired.get(record.key, record).merge(record)


class Backups:
    """Creates and restores backups of the cluster's hosts, rules and desired state."""

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        *,
        desired: DesiredStates,
        rules: ActiveRules,
        slots: Slots,
        control_loop: ControlLoop,
        restore_rules: RulesRestorer,
    ) -> None:
        self._restore_rules = restore_rules
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._reports = shared.reports
        self._clock = shared.clock
        self._coordinator = coordinator
        self._table = coordinator.table
        self._desired = desired
        self._rules = rules
        self._slots = slots
        self._control_loop = control_loop

    def _cluster_id(self) -> int:
        """Return the cluster's ID; raise an error if this host lacks the master's latest state."""
        record = self._table.stored.get(ClusterRecord().key)
        if not self._table.is_current or not isinstance(record, ClusterRecord):
            text = (
                f"{self._addresses.local.name} does not have the master's latest state. Hint: run "
                "'supvisors status' to see whether there is a master, then try again"
            )
            raise RequestRejectedError("FAILED", text)
        return record.created_ns

    @property
    def is_table_incomplete(self) -> bool:
        """Whether the cluster waits for a restore, because it may have lost stored state."""
        return self._table.is_incomplete

    # --- making a backup -------------------------------------------------------------------

    def make(self) -> Backup:
        """Return a backup of the cluster; raises `RequestRejectedError`."""
        cluster_id = self._cluster_id()
        coordinator = self._coordinator
        names = self._control_loop.applications
        outcomes = [each for name in names for each in self._control_loop.of_application(name)]

        unrepeatable = {
            scope
            for outcome in outcomes
            if self._is_unrepeatable(outcome)
            for scope in _scopes(outcome.slot.namespec, outcome.slot.replica)
        }

        # The stop of a pattern would also apply to the applications that were added since.
        named = (record for record in self._desired if not is_pattern_scope(record.name))
        records = [
            *(self._saved(record, unrepeatable) for record in named),
            *filter(None, map(local_stop, outcomes)),
        ]

        return Backup(
            cluster_id=cluster_id,
            taken_ns=self._clock.wall_ns,
            roster=coordinator.roster.all(),
            directors=coordinator.directors.names,
            fences=tuple(each for each in coordinator.membership.fences.all() if each.fenced),
            absent=tuple(each.address for each in coordinator.absences.all() if each.absent),
            rules=self._rules.stored if self._rules.stored.timestamp else None,
            desired=tuple(record for record in records if record.timestamp),
            completed=tuple(filter(None, map(_completion, outcomes))),
            homes=tuple((name, home) for name in names if (home := self._slots.record(name).home)),
            last_hosts=tuple(filter(None, map(self._last_host, outcomes))),
        )

    def _last_host(self, outcome: SlotOutcome) -> tuple[str, str] | None:
        """Return a service with the host that may have its data, unless its home covers it."""
        slot = outcome.slot
        is_colocated = self._slots.record(application_of(slot.namespec)).home
        if slot.assignment is None or slot.replica or not slot.rule.is_service or is_colocated:
            return None

        # After a move, `worked_on` names the previous host for another 30 s or more.
        run = slot.assignment.run
        host = run.address if slot.is_ready(run) else slot.assignment.worked_on or run.address
        return slot.namespec, host

    def _is_unrepeatable(self, outcome: SlotOutcome) -> bool:
        """Return whether restoring a program's start could rerun a job or lose its arguments."""
        slot = outcome.slot
        is_requested = slot.desired.start > RULES and not slot.desired.is_unwanted
        is_open_job = slot.rule.wait_exit and outcome.own_status.reason is not Reason.COMPLETED
        has_arguments = slot.run is not None and self._desired.arguments(
            slot.namespec, slot.run.address
        )
        return is_requested and (is_open_job or bool(has_arguments))

    def _saved(self, record: DesiredState, unrepeatable: set[Key]) -> DesiredState:
        """Return a desired state record reduced to the commands that belong in a backup."""
        is_managed = self._slots.is_managed(application_of(record.name))
        is_started = is_managed and not record.is_stopped and record.key not in unrepeatable
        is_stopped = record.is_stopped
        if is_stopped and ":" in record.name:
            # The start of a wider scope may have ended the stop, and may be left out of the backup.
            is_stopped = self._desired.of_slot(record.name, record.address).is_stopped

        return DesiredState(
            record.name,
            record.address,
            start=record.start if is_started else NO_CAUSE,
            stop=record.stop if is_stopped else NO_CAUSE,
            disable=record.disable if record.is_disabled else NO_CAUSE,
            scale=record.scale,
            surplus=record.surplus,
        )

    # --- restoring -------------------------------------------------------------------------

    def restore(
        self, backup: Backup, *, is_hosts_only: bool
    ) -> list[DesiredState | RulesRecord | ClusterRecord]:
        """As the master, restore a backup, and return the written records to wait for.

        The restore is complete when these records have been committed.
        """
        plan = self.plan(backup)
        if plan.waiting_for and not is_hosts_only:
            text = f"{', '.join(plan.waiting_for)} has stopped reporting. Hint: try again"
            raise RequestRejectedError("FAILED", text)

        coordinator = self._coordinator
        if plan.entries:
            coordinator.enrolment.restore(plan.entries)
        coordinator.membership.restore_fences(tuple(plan.fenced.values()))
        for name in plan.absent:
            coordinator.absences.write(name, True, self._clock.wall_ns)
        if is_hosts_only:
            return []

        # One batch makes all records take effect together, under this master or the next one.
        written: list[DesiredState | RulesRecord] = [plan.rules] if plan.rules else []
        for key, record in plan.desired.items():
            latest = self._table.get(key)
            written.append(latest.merge(record) if isinstance(latest, DesiredState) else record)
            # A command or the end of a run that comes before the commit must count as later.
            self._desired.raise_timestamp(record.timestamp)

        for each in (*written, *plan.assignments, *plan.applications):
            self._table.write(each)
        for assignment in plan.assignments:
            self._control_loop.mark(assignment.key)
        for application in plan.applications:
            self._control_loop.mark_application(application.name)
        return [*written, *self._table.accept_as_complete()]

    def plan(self, backup: Backup) -> RestorePlan:
        """Return what a restore would change; raises `RequestRejectedError`."""
        is_same_table = self._cluster_id() == backup.cluster_id
        plan = RestorePlan()
        rules = self._plan_rules(plan, backup.rules)
        self._plan_roster(plan, backup)
        self._plan_fences(plan, backup, rules)
        for record in backup.desired:
            if not (is_same_table and record.stop.kind is CauseKind.MANUAL_STOP):
                self._plan_record(plan, record, rules)
        for assignment in backup.completed:
            self._plan_completion(plan, assignment)
        self._plan_places(plan, backup)
        if self.is_table_incomplete:
            plan.changes.append("let the master start and move programs again")
        has_starts = any(each.start.timestamp for each in plan.desired.values())
        if plan.rules is not None or has_starts or self.is_table_incomplete:
            plan.waiting_for = self._silent_hosts(plan)
        if not plan.rules and not plan.desired:
            return plan

        for process in self._processes:
            if rules.is_managed(process.group):
                is_single = rules.process(process.group, process.name).single
                for replica in [""] if is_single else [host.name for host in sorted(process.infos)]:
                    self._protect(plan, process, replica, rules)
        return plan

    def _plan_rules(self, plan: RestorePlan, saved: RulesRecord | None) -> RuleBook:
        """Return the rules that are active after the restore."""
        latest = self._table.get(RulesRecord().key)
        if saved is None:
            return self._processes.rules

        # After the loss of all state, the directors have adopted the rule options of their files.
        # Those are newer than the backup's, but no operator has applied XML rules since.
        if isinstance(latest, RulesRecord) and saved.applied_ns and not latest.applied_ns:
            combined = self._restore_rules(saved, [latest.sections])
            if combined is not None:
                saved = replace(combined, timestamp=max(saved.timestamp, latest.timestamp + 1))

        if isinstance(latest, RulesRecord) and latest.timestamp >= saved.timestamp:
            if latest.digest != saved.digest:
                plan.skipped.append("the rules: newer rules were applied since")
            return self._processes.rules
        rules = self._rules.rules_of(saved)
        if rules is None:
            text = "the rules in the backup are invalid. Hint: use another backup"
            raise RequestRejectedError("INCORRECT_PARAMETERS", text)
        plan.rules = saved
        plan.changes.append("apply the rules of the backup")
        return rules

    # --- hosts -----------------------------------------------------------------------------

    def _is_known(self, host: str) -> bool:
        """Return whether a host has reported to this cluster."""
        return self._table.get(("host", "", host)) is not None

    def _plan_roster(self, plan: RestorePlan, backup: Backup) -> None:
        coordinator = self._coordinator
        for entry in backup.roster:
            name = entry.name
            current = coordinator.roster.get(name)
            if current is None and (successor := self._successor(entry)):
                plan.skipped.append(f"the host {name}: {successor} has its ports or its key now")
            elif current is None:
                plan.entries.append(entry)
                plan.host_changes.append(f"{'remove' if entry.removed else 'add'} the host {name}")
            elif entry.removed and not current.removed:
                is_newer = current.stamp > entry.stamp
                if is_newer or self._is_known(name) or name in coordinator.directors.names:
                    plan.skipped.append(
                        f"the removal of {name}: it is in use again. Hint: run 'supvisors cluster "
                        f"remove {name}' if it should not be"
                    )
                else:
                    plan.entries.append(entry)
                    plan.host_changes.append(f"remove the host {name}")

        if set(backup.directors) != set(coordinator.directors.names):
            plan.skipped.append(
                f"the directors, which were {', '.join(backup.directors) or 'all hosts'}: a "
                "restore never changes them"
            )

        for name in backup.absent:
            host = self._addresses.get(name)
            is_up = host is not None and host.state is AddressState.RUNNING
            is_marked = any(each.address == name for each in coordinator.absences.all())
            if name in self._hosts_after(plan) and not is_up and not is_marked:
                plan.absent.append(name)
                plan.host_changes.append(f"mark {name} as absent")

    def _successor(self, entry: RosterEntry) -> str:
        """Return the current host that has the ports or the key of a backed-up host, or ''."""
        # Members in NATS mode open no port to directors, and containers may share an address.
        if entry.removed or self._coordinator.topology is Topology.NATS:
            return ""
        for other in self._coordinator.roster.all():
            is_same = shares_ports(entry, other) or (entry.key != "" and entry.key == other.key)
            if is_same and not other.removed and self._is_known(other.name):
                return other.name
        return ""

    def _hosts_after(self, plan: RestorePlan) -> set[str]:
        added = {entry.name for entry in plan.entries if not entry.removed}
        removed = {entry.name for entry in plan.entries if entry.removed}
        return {*self._addresses.names, *added} - removed

    def _plan_fences(self, plan: RestorePlan, backup: Backup, rules: RuleBook) -> None:
        # A host that has a fence record is fenced already, or was unfenced on purpose.
        decided = {each.address for each in self._coordinator.membership.fences.all()}
        master = self._coordinator.leadership.master
        for fence in (each for each in backup.fences if each.address not in decided):
            name = fence.address
            if master is not None and name == master.name:
                why = "it is the master. Hint: run 'supvisors fence {0}' on another host"
            elif self._would_lose_quorum(name, plan):
                why = (
                    "too few hosts would remain to elect a master. Hint: start the other "
                    "directors, then run 'supvisors fence {0}'"
                )
            elif self._would_fail_over(name, rules):
                why = (
                    "its programs would start a second time elsewhere. Hint: run 'supvisors drain "
                    "{0}' and then 'supvisors fence {0}'"
                )
            else:
                plan.fenced[name] = replace(fence, auto=False)  # it applies to a running host too
                plan.host_changes.append(f"fence {name}")
                continue
            plan.skipped.append(f"the fence of {name}: {why.format(name)}")

    def _would_lose_quorum(self, name: str, plan: RestorePlan) -> bool:
        quorum = self._coordinator.quorum
        before = self._coordinator.membership.present - self._addresses.set_of(plan.fenced)
        after = before - self._addresses.set_of([name])
        return quorum.is_reached(before) and not quorum.is_reached(after)

    def _would_fail_over(self, name: str, rules: RuleBook) -> bool:
        host = self._addresses.get(name)
        if host is None:
            return False

        for process in self._processes.known_to(host):
            rule = rules.process(process.group, process.name)
            is_only_copy = [each.name for each in process.alive] == [name]
            if is_only_copy and rules.is_managed(process.group) and rule.single:
                # Without an assignment, the master would not know that the program has run.
                is_assigned = self._slots.assignment(slot_key(process.namespec)) is not None
                stays = rule.running_failure_strategy is RunningFailureStrategy.CONTINUE
                if not (is_assigned and stays):
                    return True
        return False

    def _silent_hosts(self, plan: RestorePlan) -> list[str]:
        """Return the hosts that a restore must wait for, because their programs are unknown.

        Hosts that are fenced, switched off on purpose, or known to be down are left out.
        """
        coordinator = self._coordinator
        silent = []
        for name in sorted(self._hosts_after(plan).difference(plan.absent, plan.fenced)):
            host = self._slots.hosts.get(name)
            state = host.state if host is not None else HostState.LATE
            # New rules can manage a program of which the table has no run on a lost host.
            is_recorded = state is HostState.LOST and plan.rules is None
            is_gone = (is_recorded or state is HostState.SHUT_DOWN) and self._is_known(name)
            is_fenced = coordinator.membership.fences.is_fenced(name)
            is_given_up = is_fenced or coordinator.absences.is_absent(name)
            if state is not HostState.REPORTING and not is_gone and not is_given_up:
                silent.append(name)
        return silent

    # --- programs --------------------------------------------------------------------------

    def _plan_record(self, plan: RestorePlan, saved: DesiredState, rules: RuleBook) -> None:
        current = self._desired.get(saved.name, saved.address)
        blank = DesiredState(saved.name, saved.address)
        name = " on ".join(filter(None, (saved.name, saved.address)))

        if saved.stop.timestamp > max(current.start.timestamp, current.stop.timestamp):
            stop = saved.stop if saved.name else replace(saved.stop, kind=CauseKind.RESTORED_DRAIN)
            plan.add(replace(blank, stop=stop))
            if saved.name:
                plan.changes.append(f"stop {name}, unless it was started again since")
            else:
                plan.changes.append(f"drain {name}")
                plan.skipped += self._programs_left_on(name, rules)

        if saved.disable.timestamp > max(current.enable.timestamp, current.disable.timestamp):
            plan.add(replace(blank, disable=saved.disable))
            plan.changes.append(f"disable {name}")

        if saved.scale > self._desired.counts.get(saved.scale.subject, NO_CAUSE):
            plan.add(replace(blank, scale=saved.scale, surplus=saved.surplus))
            change = f"scale {saved.scale.subject} to {saved.scale.count}"
            if change not in plan.changes:
                plan.changes.append(change)

        is_later = saved.start.timestamp > current.start.timestamp
        if is_later and rules.is_managed(application_of(saved.name)) and not current.is_stopped:
            plan.add(replace(blank, start=saved.start))
            plan.changes.append(f"start {name}, unless it is running or has completed")

    def _programs_left_on(self, name: str, rules: RuleBook) -> Iterator[str]:
        host = self._addresses.get(name)
        if host is None:
            return

        for process in self._processes.known_to(host):
            is_single = rules.process(process.group, process.name).single
            if host in process.alive and rules.is_managed(process.group) and is_single:
                yield (
                    f"moving {process.namespec} off the drained host {name}: that would restart "
                    f"it. Hint: run 'supvisors move {process.namespec} HOST'"
                )

    def _plan_completion(self, plan: RestorePlan, saved: Assignment) -> None:
        """Add to the plan that a job has completed, unless it has run or been started since."""
        namespec = saved.namespec
        if self._table.get(saved.key) is not None or self._runs(namespec, saved.replica):
            return
        if self._desired.of_slot(namespec, saved.replica).generation > saved.run.generation:
            return
        run = replace(saved.run, round=self._slots.record(application_of(namespec)).round)
        plan.assignments.append(Assignment(namespec, saved.replica, run))
        plan.changes.append(f"record that {namespec} has completed on {run.address}")

    def _plan_places(self, plan: RestorePlan, backup: Backup) -> None:
        """Let programs that have not run since return to their hosts, which may have their data."""
        for name, home in backup.homes:
            record = self._slots.record(name)
            if not record.home:
                plan.applications.append(replace(record, home=home))
                plan.changes.append(f"prefer {home} for the next start of {name}")

        for namespec, host in backup.last_hosts:
            if self._table.get(slot_key(namespec)) is not None or self._runs(namespec, ""):
                continue
            # This run precedes every start, and a program prefers the host of its last run.
            run = RunRecord(
                host,
                incarnation="",
                run_id=0,
                round=self._slots.record(application_of(namespec)).round,
                phase=Phase.STOPPED_BY_COMMAND,
                is_alive=False,
                has_started=True,
            )
            plan.assignments.append(Assignment(namespec, "", run, worked_on=host))
            plan.changes.append(f"prefer {host} for the next start of {namespec}")

    def _runs(self, namespec: str, replica: str) -> list[Run]:
        """Return the last run that each host reports for a program or one of its replicas."""
        reports = self._reports.of(namespec)
        hosts = [replica] if replica else sorted(reports)
        accepted = (h for h in hosts if h in reports and self._slots.accepts_reports(namespec, h))
        return [run for host in accepted if (run := reports[host].run) is not None]

    def _protect(self, plan: RestorePlan, process: Process, replica: str, rules: RuleBook) -> None:
        """Add records to the plan so that the restore does not undo a newer start or stop."""
        namespec = process.namespec
        name = f"{namespec} on {replica}" if replica else namespec
        blank = DesiredState(namespec, replica)
        before = self._desired.of_slot(namespec, replica)
        after = self._after(plan, process, replica, rules)
        runs = self._runs(namespec, replica)
        newest = max(runs, key=lambda run: run.generation, default=None)

        # The backup would stop the program. A start since the backup must hold.
        if after.is_stopped:
            if before.is_stopped or newest is None or newest.generation <= after.stop.timestamp:
                return
            if newest.phase in _STOPPED_PHASES:
                return
            start = Cause(newest.generation, CauseKind.START, subject=namespec)
            plan.add(replace(blank, start=start))
            plan.skipped.append(f"the stop of {name}: it was started again since")
            after = replace(after, start=start)

        # The backup would start the program. A stop or an end since the backup must hold.
        if after.start.timestamp <= before.start.timestamp:
            return
        is_active = any(run.phase in ACTIVE_PHASES for run in runs)  # perhaps on a lost host
        assignment = self._slots.assignment(slot_key(namespec, replica))
        if before.is_stopped or (
            not (is_active or after.is_surplus) and _was_stopped(assignment, runs)
        ):
            stop = before.stop if before.is_stopped else Cause(0, CauseKind.STOP, subject=namespec)
            plan.add(replace(blank, stop=replace(stop, timestamp=after.start.timestamp + 1)))
            plan.skipped.append(f"the start of {name}: it was stopped since")
        elif assignment is not None and assignment.run.phase not in ACTIVE_PHASES:
            # The end came after the backup, even if the clock that dated the start was ahead.
            run = assignment.run
            if run.phase is Phase.COMPLETED:
                run = replace(run, generation=max(run.generation, after.start.timestamp))
            elif run.ended_at < before.start.timestamp:
                return  # an operator has started it again
            run = replace(run, ended_at=max(run.ended_at, after.start.timestamp))
            plan.assignments.append(replace(assignment, run=run))

    def _after(
        self, plan: RestorePlan, process: Process, replica: str, rules: RuleBook
    ) -> DesiredState:
        """Return the desired state that a program or replica would have after the restore."""
        rule = rules.process(process.group, process.name).for_sections(process.infos.values())
        is_sequenced = rule.start_sequence > 0
        start = RULES if is_automatic(rules.application(process.group), rule) else NO_CAUSE
        result = DesiredState(process.namespec, replica, start=start)
        for key in _scopes(process.namespec, replica):
            record = self._desired.get(*key[1:])
            record = record.merge(plan.desired.get(key, record))
            is_skipped = record.name == process.group and not is_sequenced
            result = result.merge(replace(record, start=NO_CAUSE) if is_skipped else record)
        return result


def _scopes(namespec: str, replica: str) -> list[Key]:
    """Return the keys of the desired state records that apply to a program or replica."""
    scopes = [(application_of(namespec), ""), (namespec, ""), (namespec, replica)]
    return [DesiredState(name, address).key for name, address in scopes]


def _was_stopped(assignment: Assignment | None, runs: Sequence[Run]) -> bool:
    """Return whether a program was stopped directly on its host, bypassing the desired state."""
    if assignment is not None:
        run = assignment.run
        return is_operator_stop(run) or (run.phase in _STOPPED_PHASES and not run.stop_requested)
    newest = max((run.generation for run in runs), default=0)
    return any(run.phase in _STOPPED_PHASES for run in runs if run.generation == newest)


def _completion(outcome: SlotOutcome) -> Assignment | None:
    slot = outcome.slot
    if outcome.own_status.reason is not Reason.COMPLETED or slot.run is None:
        return None
    return Assignment(slot.namespec, slot.replica, slot.run)
