"""Arranges a history by slot: a single-instance program, or one replica of an `each` program."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace
from typing import Final

from supvisors.domain.rules import (
    Distribution,
    ProcessRule,
    RunningFailureStrategy,
    StartingStrategy,
)
from tests.support.checker.desired import RULE, Switch, Write
from tests.support.checker.history import (
    NEVER,
    Action,
    Command,
    Configuration,
    Ending,
    FaultKind,
    History,
    Origin,
    Result,
    Run,
    Section,
    application_of,
)
from tests.support.checker.report import Exemption, Property, Violation
from tests.support.checker.timeline import Timeline

LOADING_MAX: Final = 100
#: How much longer than `within` the master waits for a run whose host never reports it as late.
START_TIMEOUT_S: Final = 60.0
#: The pause before each attempt to restart a program. The last one repeats.
BACK_OFF_S: Final = (0, 1, 2, 4, 8, 16, 30)
#: After this many attempts, the pause may be longer if each attempt interrupts other programs.
MANY_ATTEMPTS: Final = 20
LONG_PAUSE_S: Final = 300.0
APPLICATION_ACTIONS: Final = (
    Action.START_APPLICATION,
    Action.STOP_APPLICATION,
    Action.RESTART_APPLICATION,
)
_STARTS: Final = (
    Action.START,
    Action.RESTART,
    Action.START_APPLICATION,
    Action.RESTART_APPLICATION,
)
RESTART_ACTIONS: Final = (Action.RESTART, Action.ROLLING_RESTART, Action.RESTART_APPLICATION)


def back_off_s(attempts: int) -> float:
    """Return the pause that follows a number of earlier attempts to restart a program."""
    return BACK_OFF_S[min(attempts, len(BACK_OFF_S) - 1)]


def ready_s(rule: ProcessRule, run: Run) -> float:
    """Return when a run was first ready, or when it completed if that came first or is needed."""
    completed_s = run.end_s if run.ending is Ending.COMPLETED else NEVER
    if rule.wait_exit:
        return completed_s
    return min(run.running_s if rule.readiness is None else run.passed_s, completed_s)


@dataclass(eq=False, kw_only=True)
class Slot:
    """The runs of a slot and the commands that apply to it.

    Attributes:
        hosts: where its rule allows it to run.
        is_automatic: the rules start it without a command.
    """

    program: str
    rule: ProcessRule
    section: Section
    hosts: tuple[str, ...]
    is_automatic: bool
    runs: list[Run]
    stopped: Switch
    disabled: Switch
    surplus: Switch
    commands: list[Command] = field(default_factory=list)

    @property
    def application(self) -> str:
        return application_of(self.program)

    @property
    def runs_once(self) -> bool:
        """Whether it is an init job or a one-shot program."""
        return self.rule.wait_exit or self.section.is_one_shot

    @property
    def failed_hosts(self) -> set[str]:
        """The hosts that have failed to start it."""
        return {run.host for run in self.runs if run.ending is Ending.START_FAILED}

    @property
    def unusable_hosts(self) -> set[str]:
        """The hosts that have failed to start it, or on which it crashed before it was ready."""
        crashed = (run for run in self.runs if run.ending is Ending.CRASHED)
        return self.failed_hosts | {run.host for run in crashed if self.started_s(run) == NEVER}

    def may_be_held(self, start_s: float, end_s: float | None = None) -> bool:
        """Return whether it may be disabled or above the count, at a time or within a period."""
        return any(each.possibly_set(start_s, end_s) for each in (self.disabled, self.surplus))

    def is_surplus(self, at_s: float) -> bool:
        """Return whether the master has to know that it is above the count."""
        write = self.surplus.certainly_set(at_s)
        return write is not None and write.exemption is None

    def alive(self, at_s: float) -> list[Run]:
        """Return the runs that are alive at a time."""
        return [run for run in self.runs if run.is_alive(at_s)]

    def last_ended(self, at_s: float) -> Run | None:
        """Return the run that ended last, up to a time."""
        ended = (run for run in self.runs if run.end_s <= at_s)
        return max(ended, key=lambda run: run.end_s, default=None)

    def failure_count(self, at_s: float) -> int:
        """Return how many runs have crashed or failed to start, up to a time."""
        return sum(run.has_failed and run.end_s <= at_s for run in self.runs)

    def longest_pause_s(self, at_s: float) -> float:
        """Return for how long the next attempt may wait after the failures up to a time."""
        count = self.failure_count(at_s)
        return LONG_PAUSE_S if count > MANY_ATTEMPTS else back_off_s(count)

    def ready_s(self, run: Run) -> float:
        """Return when the start of a run succeeded; an init job must complete for that."""
        return ready_s(self.rule, run)

    def overdue_s(self, run: Run) -> float:
        """Return from when a run that has not passed its readiness check may count as failed."""
        if self.rule.readiness is None:
            return NEVER
        timeout_s = run.start_s + self.rule.readiness.within_s + START_TIMEOUT_S
        return min(run.late_s, timeout_s if timeout_s < run.passed_s else NEVER)

    def started_s(self, run: Run) -> float:
        """Return when a start by name succeeded, which does not wait for an init job to finish."""
        return min(run.running_s if self.rule.wait_exit else NEVER, self.ready_s(run))

    def duplicates(self, run: Run) -> list[Run]:
        """Return the other runs that were alive at some time during a run."""
        return [
            other
            for other in self.runs
            if other is not run and other.start_s < run.end_s and run.start_s < other.end_s
        ]

    def __str__(self) -> str:
        return self.program if self.rule.single else f"{self.program} on {self.hosts[0]}"


class HistoryView:
    """A history up to `now_s`, with the lookups that the properties share.

    Attributes:
        slots: of all managed programs.
        drained: by host.
    """

    def __init__(self, history: History, now_s: float) -> None:
        history = _with_ending_crashes(history)
        self.history = history
        self.now_s = now_s
        self.configuration = history.configuration
        self.deadlines = history.configuration.deadlines
        self.timeline = Timeline(history)
        self.drained = {host: self._drain_switch(host) for host in self.configuration.hosts}
        self.slots = list(self._slots())
        for slot in self.slots:
            self._add_writes(slot)

    def members(self, application: str) -> list[Slot]:
        """Return the slots of an application."""
        return [slot for slot in self.slots if slot.application == application]

    def earlier(self, slot: Slot) -> list[Slot]:
        """Return the slots of the same application that have a lower start sequence."""
        return [
            other
            for other in self.members(slot.application)
            if 0 < other.rule.start_sequence < slot.rule.start_sequence
        ]

    def strategies(
        self, slot: Slot, start_s: float, end_s: float | None = None
    ) -> set[RunningFailureStrategy]:
        """Return the running failure strategies that may be active at a time, or in a period."""
        found = {slot.rule.running_failure_strategy}
        for change in self.history.rules_changes:
            if slot.program in change.programs and change.at_s <= (end_s or start_s):
                if self.timeline.calm_after(change.at_s) < start_s:
                    found.clear()
                found.add(change.programs[slot.program].running_failure_strategy)
        return found

    def sick_hosts(self, slot: Slot, at_s: float) -> set[str]:
        """Return the allowed hosts on which a slot cannot work at a time."""
        return {
            host
            for each in self.history.breakdowns
            if each.program == slot.program and each.start_s <= at_s < each.end_s
            for host in each.hosts
            if host in slot.hosts or any(run.host == host for run in slot.alive(at_s))
        }

    def works(self, slot: Slot, run: Run, at_s: float) -> bool:
        """Return whether a live run is ready, passes its checks and is not on a sick host."""
        return (
            slot.ready_s(run) <= at_s
            and not any(lapse.start_s <= at_s < lapse.end_s for lapse in run.lapses)
            and run.host not in self.sick_hosts(slot, at_s)
        )

    def last_runs(self, slot: Slot, at_s: float) -> list[Run]:
        """Return the copies that ended last, of which any may have been the master's."""
        last = slot.last_ended(at_s)
        if last is None:
            return []
        return [last, *(run for run in slot.duplicates(last) if self._is_current(run, last.end_s))]

    def resolves_by_default(self, slot: Slot, copies: list[Run]) -> bool:
        """Return whether no conciliation strategy is set, and a failover caused a conflict."""
        is_manual = any(self.is_manual(slot, run) for run in copies)
        return self.configuration.conciliation is None and not is_manual

    def required_programs(self, slot: Slot) -> list[str]:
        """Return the namespecs of all programs for which the entries of a slot stand."""
        names = []
        for entry in slot.rule.requires:
            if ":" in entry:
                names.append(slot.application + entry if entry.startswith(":") else entry)
                continue
            rules = self.configuration.programs
            members = [name for name in rules if name.startswith(f"{entry}:")]
            sequenced = [name for name in members if rules[name].start_sequence > 0]
            names += [name for name in members if rules[name].required] or sequenced
        return names

    def was_met(self, program: str, since_s: float, until_s: float) -> bool:
        """Return whether a program was ready, or was a completed init job, throughout a period."""
        rule = self.configuration.programs.get(program, ProcessRule())
        runs = [r for r in self.history.runs if r.program == program and r.start_s <= until_s]
        if rule.wait_exit:
            return bool(runs) and ready_s(rule, runs[-1]) <= until_s
        return any(
            ready_s(rule, run) <= since_s
            and until_s < min(run.stopping_s, run.end_s)
            and not any(since_s < each.end_s and each.start_s <= until_s for each in run.lapses)
            for run in runs
        )

    def reported_s(self, run: Run, event_s: float) -> float:
        """Return by when the master knows of an event of a run."""
        return self.timeline.calm_after(event_s, run.host)

    def down_before_report_s(self, run: Run, event_s: float) -> float:
        """Return when a run's host went down before it had to report an event, or `NEVER`."""
        reported_s = self.reported_s(run, event_s)
        starts_s = (f.start_s for f in self.timeline.faults(FaultKind.HOST_DOWN, run.host))
        return min((at_s for at_s in starts_s if event_s <= at_s < reported_s), default=NEVER)

    def is_manual(self, slot: Slot, run: Run) -> bool:
        """Return whether a run was started on its host without the master."""
        return run.origin is not Origin.AGENT or any(
            command.action is Action.START_HERE
            and command.host == run.host
            and command.issued_s <= run.start_s <= self.timeline.calm_after(command.issued_s)
            for command in slot.commands
        )

    def is_unknown(self, run: Run, at_s: float) -> bool:
        """Return whether the master may not know yet of a run that it did not start."""
        return run.origin is not Origin.AGENT and at_s < self.reported_s(run, run.start_s)

    def possibly_alive(self, slot: Slot, command: Command) -> list[Run]:
        """Return the runs of a slot that may seem alive to the master when it handles a command."""
        known_s = self.timeline.calm_after(command.issued_s)
        runs = (run for run in slot.runs if run.start_s <= known_s)
        return [run for run in runs if self.reported_s(run, run.end_s) > command.issued_s]

    def finds_all_down(self, command: Command, application: str) -> bool:
        """Return whether a start of an application certainly found none of its programs alive."""
        since_s = command.issued_s - self.deadlines.message_s
        until_s = command.issued_s + self.deadlines.message_s
        members = self.members(application)
        others = {other for slot in members for other in slot.commands} - {command}
        runs = [run for slot in members for run in self.possibly_alive(slot, command)]
        return (
            self.timeline.is_calm(since_s, until_s)
            and not any(since_s <= other.issued_s <= until_s for other in others)
            and all(run.origin is Origin.AGENT and run.start_s >= command.issued_s for run in runs)
        )

    def quiet_since_s(self, at_s: float) -> float:
        """Return the time of the last fault, command, unprompted exit, slow stop or recovery."""
        times_s = [command.issued_s for command in self.history.commands]
        for fault in self.history.faults:
            is_over = fault.end_s < NEVER or fault.kind is not FaultKind.HOST_DOWN
            if fault.start_s <= at_s:
                times_s.append(min(fault.end_s, at_s) if is_over else fault.start_s)
        for periods in (self.history.installations, self.history.breakdowns):
            times_s += [each_s for each in periods for each_s in (each.start_s, each.end_s)]
        times_s += [change.at_s for change in self.history.rules_changes]
        times_s += [min(run.end_s, at_s) for run in self.history.slow_stops(at_s)]
        for run in (run for slot in self.slots for run in slot.runs):
            if run.origin is not Origin.AGENT:
                times_s.append(run.start_s)
            if run.ending is not Ending.STOPPED_BY_AGENT:
                times_s.append(run.end_s)
            if run.late_s < NEVER:
                times_s.append(run.passed_s)
            times_s += [lapse.end_s for lapse in run.lapses]
        return max((each_s for each_s in times_s if each_s <= at_s), default=0.0)

    def settle_s(self, at_s: float) -> float:
        """Return how long the cluster may take to settle, which a long back-off extends."""
        is_long = any(slot.longest_pause_s(at_s) == LONG_PAUSE_S for slot in self.slots)
        return self.deadlines.settle_s + (LONG_PAUSE_S if is_long else 0.0)

    def overdue(self, property_: Property, kind: str, detail: str) -> Violation:
        """Return a violation for work that is undone at the end of the history."""
        is_open = self.now_s < self.quiet_since_s(self.now_s) + self.settle_s(self.now_s)
        return Violation(property_, kind, self.now_s, detail, is_open)

    def fitting_hosts(self, slot: Slot, at_s: float, avoid: Collection[str] = ()) -> list[str]:
        """Return the hosts on which a slot can certainly be started at a time."""
        hosts = [host for host in self._hosts_for([slot], at_s) if host not in avoid]
        taken = {self.node(run.host) for each in self.partners(slot) for run in each.alive(at_s)}
        hosts = [host for host in hosts if self.node(host) not in taken]
        if self.is_colocated(slot):
            hosts = self._at_home(slot, at_s, hosts)
        local = self.local_hosts(slot, at_s)
        if local:  # the master uses one of them, and the history does not show which
            return sorted(local) if local.issubset(hosts) else []
        return hosts

    def can_leave(self, slot: Slot, at_s: float) -> bool:
        """Return whether a drain can certainly move a slot, with its application if colocated."""
        if not self.is_colocated(slot):
            return bool(self.fitting_hosts(slot, at_s, slot.unusable_hosts))
        return bool(self.new_homes(slot, at_s))

    def new_homes(self, slot: Slot, at_s: float) -> list[str]:
        """Return the hosts to which the colocated application of a slot can move as a whole."""
        members = self.members(slot.application)
        alive = [each for each in members if each.alive(at_s)]
        needed = [
            each for each in members if each in (slot, *alive) or each.rule.start_sequence > 0
        ]
        is_held = any(each.may_be_held(at_s) for each in alive)
        return [] if is_held else self._homes_for(slot, needed, at_s)

    def is_colocated(self, slot: Slot) -> bool:
        distribution = self.configuration.applications[slot.application].distribution
        return distribution is not Distribution.ALL_INSTANCES

    def partners(self, slot: Slot) -> list[Slot]:
        """Return the slots with which a slot must not share a node."""
        members = self.members(slot.application) if slot.rule.apart else []
        return [each for each in members if each is not slot and each.rule.apart == slot.rule.apart]

    def node(self, host: str) -> str:
        return self.configuration.nodes.get(host, host)

    def place(self, slot: Slot, host: str) -> str:
        """Return the node of a host if a slot's application is kept on one node, else the host."""
        distribution = self.configuration.applications[slot.application].distribution
        is_by_node = distribution is Distribution.SINGLE_NODE
        return self.node(host) if is_by_node else host

    def starting_strategy(self, slot: Slot) -> StartingStrategy:
        """Return the strategy that applies to a slot unless a command names another."""
        application = self.configuration.applications[slot.application]
        return application.starting_strategy or self.configuration.starting

    def is_local(self, slot: Slot, command: Command) -> bool:
        """Return whether a command starts a slot with the strategy LOCAL."""
        strategy = command.starting or self.starting_strategy(slot)
        return command.action in _STARTS and strategy is StartingStrategy.LOCAL

    def local_hosts(self, slot: Slot, at_s: float) -> set[str]:
        """Return the hosts to which the strategy LOCAL may restrict the next start of a slot."""
        if not slot.rule.single:
            return set()
        slots = self.members(slot.application) if self.is_colocated(slot) else [slot]
        hosts = set()
        for each in slots:
            runs = [run for run in each.runs if run.start_s <= at_s]
            served_s = max((r.start_s for r in runs if each.ready_s(r) <= at_s), default=-NEVER)
            for command in each.commands:
                is_open = self.timeline.calm_after(command.issued_s) >= served_s
                if is_open and command.issued_s <= at_s and self.is_local(each, command):
                    hosts.add(command.host)
            if runs and self.starting_strategy(each) is StartingStrategy.LOCAL:
                hosts.update(run.host for run in (runs[-1], *each.duplicates(runs[-1])))
        return hosts

    def _at_home(self, slot: Slot, at_s: float, hosts: list[str]) -> list[str]:
        """Return those of some hosts that certainly are, or can become, an application's home."""
        members = self.members(slot.application)
        others = (run for each in members if each is not slot for run in each.alive(at_s))
        places = {self.place(slot, run.host) for run in others}
        if places:
            return [host for host in hosts if places == {self.place(slot, host)}]
        # A failed start does not try a second home.
        lasts = filter(None, (each.last_ended(at_s) for each in members))
        if any(run.ending is Ending.START_FAILED for run in lasts):
            return []
        needed = [each for each in members if each is slot or each.rule.start_sequence > 0]
        homes = self._homes_for(slot, needed, at_s)
        # The application may choose a home that does not define this program.
        is_certain = all(self.defines(host, slot, at_s) for host in homes)
        return [host for host in homes if host in hosts and is_certain]

    def defines(self, host: str, slot: Slot, at_s: float) -> bool:
        """Return whether the supervisord of a host has a slot's program at a time."""
        return any(
            each.host == host and each.program == slot.program and each.start_s <= at_s < each.end_s
            for each in self.history.installations
        )

    def _homes_for(self, slot: Slot, slots: list[Slot], at_s: float) -> list[str]:
        """Return the hosts for an application. Under `failover` they may lack optional programs."""
        if not slot.rule.has_failover:
            return self._hosts_for(slots, at_s)
        homes = []
        for host in slot.hosts:
            needed = [s for s in slots if s.rule.required or self.defines(host, s, at_s)]
            if needed and host in self._hosts_for(needed, at_s):
                homes.append(host)
        return homes

    def _hosts_for(self, slots: list[Slot], at_s: float) -> list[str]:
        """Return the hosts that have all of some slots, and room for all of them."""
        installed = {
            (each.program, each.host)
            for each in self.history.installations
            if each.start_s <= at_s < each.end_s
        }
        needed = sum(slot.rule.expected_loading for slot in slots)
        return [
            host
            for host in slots[0].hosts
            if all((slot.program, host) in installed and host in slot.hosts for slot in slots)
            and not self.drained[host].possibly_set(at_s)
            and self._loading(host, at_s, slots) + needed <= LOADING_MAX
        ]

    def _loading(self, host: str, at_s: float, without: list[Slot]) -> int:
        others = [slot for slot in self.slots if slot not in without]
        runs = ((slot, run) for slot in others for run in slot.alive(at_s))
        loading = sum(slot.rule.expected_loading for slot, run in runs if run.host == host)
        reserved = (slot for slot in others if self._may_reserve(slot, host, at_s))
        return loading + sum(slot.rule.expected_loading for slot in reserved)

    def _may_reserve(self, slot: Slot, host: str, at_s: float) -> bool:
        """Return whether a colocated slot may hold room on a host while it waits to start."""
        if at_s >= self.now_s or not self.is_colocated(slot) or slot.alive(at_s):
            return False
        runs = (run for each in self.members(slot.application) for run in each.alive(at_s))
        return any(self.place(slot, run.host) == self.place(slot, host) for run in runs)

    def _slots(self) -> Iterator[Slot]:
        for program, rule in self.configuration.programs.items():
            application = self.configuration.applications[application_of(program)]
            runs = [run for run in self.history.runs if run.program == program]
            allowed = allowed_hosts(program, rule, self.configuration)
            for hosts in [allowed] if rule.single else [(host,) for host in allowed]:
                yield Slot(
                    program=program,
                    rule=rule,
                    section=self.configuration.section(program),
                    hosts=hosts,
                    is_automatic=rule.start_sequence > 0 and application.start_sequence > 0,
                    runs=[run for run in runs if rule.single or run.host in hosts],
                    stopped=Switch(self.timeline),
                    disabled=Switch(self.timeline),
                    surplus=Switch(self.timeline),
                )

    def _drain_switch(self, host: str) -> Switch:
        switch = Switch(self.timeline)
        for command in self.history.commands:
            if command.targets == (host,) and command.action in (Action.DRAIN, Action.UNDRAIN):
                writes = switch.sets if command.action is Action.DRAIN else switch.clears
                writes.append(Write.of(command, self.timeline))
        return switch

    def _add_writes(self, slot: Slot) -> None:
        if slot.is_automatic:
            slot.stopped.clears.append(RULE)
        for command in self.history.commands:
            if _applies(command, slot):
                slot.commands.append(command)
                self._add_command(slot, command)
        for run in slot.runs:
            if run.origin is Origin.SUPERVISORCTL:
                slot.stopped.clears.append(self._local_start(slot, run))
            if run.ending is Ending.STOPPED_BY_SUPERVISORCTL:
                write = self._local_write(run, run.stopping_s, run.end_s)
                # Stopping one of two copies need not stop the other.
                others = [o for o in slot.duplicates(run) if self._is_current(o, run.stopping_s)]
                slot.stopped.sets.append(write.uncertain() if others else write)

    def _local_start(self, slot: Slot, run: Run) -> Write:
        write = self._local_write(run, run.start_s, run.start_s)
        if slot.rule.single or not slot.stopped.sets:
            return write

        # A restart renews the stop of a replica that is stopped, with its own timestamp.
        for command in slot.commands:
            is_close = self.timeline.may_seem_reversed(run.host, command.issued_s, run.start_s)
            if command.action in RESTART_ACTIONS and is_close:
                return replace(write, exemption=Exemption.CLOCK_ORDER)
        return write

    def _is_current(self, run: Run, at_s: float) -> bool:
        return self.timeline.calm_after(run.end_s) > at_s

    def _add_command(self, slot: Slot, command: Command) -> None:
        write = Write.of(command, self.timeline)
        is_included = slot.rule.start_sequence > 0 or command.action not in APPLICATION_ACTIONS
        match command.action:
            case Action.STOP | Action.STOP_APPLICATION:
                slot.stopped.sets.append(
                    write.uncertain() if self._is_fenced(slot, write) else write
                )
            case Action.START | Action.START_APPLICATION if is_included:
                slot.stopped.clears.append(write)
            case Action.RESTART | Action.RESTART_APPLICATION if is_included:
                # A restart need not start a stopped replica.
                slot.stopped.clears.append(write if slot.rule.single else write.uncertain())
            case Action.RESTART_APPLICATION if self.possibly_alive(slot, command):
                slot.stopped.clears.append(write.uncertain())
            case Action.START_HERE:
                slot.stopped.clears.append(write.uncertain())
            case Action.DISABLE:
                slot.disabled.sets.append(write)
            case Action.SCALE:
                is_surplus = slot.program in command.targets[command.count :]
                (slot.surplus.sets if is_surplus else slot.surplus.clears).append(write)
            case Action.ENABLE:
                slot.disabled.clears.append(write)
            case Action.END_CLUSTER if not slot.is_automatic:
                slot.stopped.sets.append(write.uncertain())

    def _is_fenced(self, slot: Slot, write: Write) -> bool:
        """Return whether a stop may apply only to the replicas that its fenced host reaches."""
        return not slot.rule.single and any(
            fault.start_s <= write.issued_s <= fault.end_s
            for fault in self.timeline.faults(FaultKind.FENCED, write.host)
        )

    def _local_write(self, run: Run, start_s: float, end_s: float) -> Write:
        write = Write(run, run.host, start_s, end_s + self.deadlines.message_s, end_s)
        down_s = self.down_before_report_s(run, end_s)
        is_lost = down_s < NEVER and (
            self.timeline.next_boot(run.host, down_s) == NEVER or self._lost_power(run.host, down_s)
        )
        return replace(write, exemption=Exemption.UNREPORTED_END) if is_lost else write

    def _lost_power(self, host: str, at_s: float) -> bool:
        return any(
            each.host == host and each.end_s == at_s and each.ending is Ending.POWER_LOST
            for each in self.history.installations
        )


def _with_ending_crashes(history: History) -> History:
    """Return a history in which each crash that may end the cluster is also such a command."""
    configuration = history.configuration
    strategies = (RunningFailureStrategy.SHUTDOWN, RunningFailureStrategy.RESTART)
    commands = []
    for run in history.runs:
        rule = configuration.programs.get(run.program)
        if rule is None or rule.running_failure_strategy not in strategies:
            continue
        # The conciliation strategy RUNNING_FAILURE treats the stop of all copies as a crash.
        is_conciliated = run.ending is Ending.STOPPED_BY_AGENT and any(
            other is not run and other.program == run.program and other.is_alive(run.start_s)
            for other in history.runs
        )
        if run.ending is Ending.CRASHED or is_conciliated:
            commands.append(
                Command(
                    action=Action.END_CLUSTER,
                    host=run.host,
                    issued_s=min(run.stopping_s, run.end_s),
                    result=Result.DISCONNECTED,
                    answered_s=run.end_s,
                )
            )
    commands = sorted([*history.commands, *commands], key=lambda command: command.issued_s)
    return replace(history, commands=commands)


def _applies(command: Command, slot: Slot) -> bool:
    if command.action is Action.END_CLUSTER:
        return True
    if command.action in APPLICATION_ACTIONS:
        return slot.application in command.targets
    if command.action is Action.START_HERE and not slot.rule.single:
        return slot.program in command.targets and command.host in slot.hosts
    return slot.program in command.targets


def allowed_hosts(program: str, rule: ProcessRule, configuration: Configuration) -> tuple[str, ...]:
    """Follow docs/program-options.md, without the code that the master uses for this."""
    listed: list[str] = []
    for entry in [each for each in rule.addresses if each not in ("#", "@")] or ["*"]:
        for host in configuration.hosts:
            names = ["*", host, *(f"@{label}" for label in configuration.labels.get(host, ()))]
            if entry in names and host not in listed:
                listed.append(host)
    number = re.search(r"\d+$", program)
    index = configuration.indexes.get(program, int(number[0]) if number else 0)
    if rule.address_index is not None:
        index = rule.address_index
    if "#" in rule.addresses:
        listed = [listed[index % len(listed)]] if listed and index >= 0 else []
    elif "@" in rule.addresses:
        listed = [listed[index]] if 0 <= index < len(listed) else []
    return tuple(host for host in configuration.hosts if host in listed)
