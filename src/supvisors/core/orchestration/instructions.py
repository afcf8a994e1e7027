"""Applies the desired state on the local host, with or without a master.

It sends the plugin the programs that must not start, and stops the local runs of programs that an
operator has stopped. The master stops whole applications, because it follows the stop sequence.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final

from supvisors.core.cluster.active_rules import ActiveRules
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.explain.cause_texts import process_cause
from supvisors.core.protocol.messages import CallResult
from supvisors.core.protocol.outputs import InstructPlugin
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState
from supvisors.core.reconciler.halts import CLUSTER_STRATEGIES
from supvisors.core.reconciler.requires import Requirements, entries_of
from supvisors.core.rulebook import NO_RULES, RuleBook
from supvisors.core.shared import Shared
from supvisors.core.state.address import NEVER
from supvisors.domain.immutable import replace
from supvisors.domain.model import AGENT_GROUP
from supvisors.domain.process_info import Timing
from supvisors.domain.rules import CheckKind, Distribution, ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import (
    ACTIVE_PHASES,
    Instruction,
    Instructions,
    Origin,
    ProgramKind,
    Run,
    RunCommand,
)

#: The least time between the response to a stop command and its repetition.
RETRY_S: Final = 1.0
#: At most this many stop commands wait for the plugin's response.
STOP_CALLS_MAX: Final = 64

_APPLICATION_STRATEGIES: Final = frozenset(
    {RunningFailureStrategy.STOP_APPLICATION, RunningFailureStrategy.RESTART_APPLICATION}
)


def with_checks(instruction: Instruction, rule: ProcessRule) -> Instruction:
    """Add what the plugin must know about a program's health checks. An init job has none."""
    readiness = rule.readiness
    liveness = rule.liveness
    if rule.wait_exit or not (readiness or liveness or rule.memory_limit_bytes):
        return instruction
    return replace(
        instruction,
        has_checks=True,
        readiness=" ".join(filter(None, (readiness.kind, readiness.target))) if readiness else "",
        awaits_notify=readiness is not None and readiness.kind is CheckKind.NOTIFY,
        watchdog_s=liveness.period_s if liveness and liveness.kind is CheckKind.WATCHDOG else 0,
    )


class HostInstructions:
    """Sends the plugin the programs that may not start, and stops those that must not run."""

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        desired: DesiredStates,
        rules: ActiveRules,
        is_allowed: Callable[[str, str], bool] = lambda _namespec, _host: True,
    ) -> None:
        self._is_allowed = is_allowed
        self._rules = rules
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._labels = shared.labels
        self._processes = shared.processes
        self._reports = shared.reports
        self._outbox = shared.outbox
        self._clock = shared.clock
        self._directors = coordinator.directors
        self._coordinator = coordinator
        self._calls = coordinator.calls
        self._desired = desired

        self._changed_processes = shared.processes.follow()
        #: The rules, whether a master was known, whether this host was drained, whether all hosts
        #: had listed their programs, and whether they were two. A change computes all again.
        self._basis: tuple[RuleBook, bool, bool, bool, bool] | None = None
        #: By group, the programs that are local or have had a record.
        self._known: dict[str, set[str]] = {}
        self._local_programs: dict[str, tuple[ProgramKind, Timing, ProcessRule]] = {}
        #: The `requires` of the local programs, on which their stop order depends.
        self._requirements = Requirements(shared.processes.program_rule, shared.processes.rule_of)

        self._instructions: dict[str, Instruction] = {}
        self._is_changed = False
        self._sent_timestamp = 0

        self._to_stop: dict[str, None] = {}
        self._stop_calls: set[str] = set()
        self._retries: deque[tuple[float, str]] = deque()

        self._permits_s: dict[str, int] = {}

    @property
    def permit_s(self) -> int:
        """The shortest `self_fence` timeout of the local programs, or 0 if none has one.

        A program with this timeout is stopped when its host loses contact with the master.
        """
        return min(self._permits_s.values(), default=0)

    def advance(self) -> None:
        """Send changed program settings to the plugin, and stop programs that must not run."""
        if self._local.stream.boot is None:
            return  # without the local programs, we would replace good instructions by worse ones
        for name in sorted(self._take_outdated()):
            self._update(name)

        timestamp = self._desired.timestamp
        if self._is_changed or timestamp != self._sent_timestamp:
            self._is_changed = False
            self._sent_timestamp = timestamp
            is_trusted = self._directors.is_trusted(self._local.name)
            programs = tuple(self._instructions.values())
            unchecked = self._processes.rules if self._directors.is_member else NO_RULES
            instructions = Instructions(
                timestamp,
                is_trusted,
                programs,
                tuple(unchecked.applications),
                self._rules.digest or "none",
                tuple(unchecked.patterns),
                self._silent_ms(),
                tuple(self._processes.rules.group_rules),
                has_stored_rules=bool(self._rules.stored.timestamp),
            )
            self._outbox.emit(InstructPlugin(instructions))

        self._stop_runs()

    def _silent_ms(self) -> int:
        """Return the value of `Instructions.silent_ms`."""
        if self._coordinator.has_working_master:
            return 0
        now_s = self._clock.now
        voters = (each for each in self._addresses if self._directors.may_lead(each.name))
        contacts_s = sorted(now_s if v is self._local else v.liveness.received_s for v in voters)
        contact_s = contacts_s[(len(contacts_s) - 1) // 2] if contacts_s else NEVER
        return 1 if contact_s == NEVER else max(1, round((now_s - contact_s) * 1000))

    @property
    def _is_drained(self) -> bool:
        return self._desired.drain(self._local.name) is not None

    def _take_outdated(self) -> set[str]:
        """Return and clear the names whose settings for the plugin may have changed."""
        names = self._desired.affected.take()
        for namespec in self._changed_processes.take():
            if self._local_section(namespec) != self._local_programs.get(namespec):
                names.add(namespec)
            elif (instruction := self._instructions.get(namespec)) and not instruction.is_paused:
                is_local = namespec in self._local_programs
                if is_local and instruction.suspends != self._can_be_replaced(namespec):
                    names.add(namespec)

        has_master = self._coordinator.has_working_master
        knows_all = not self._coordinator.losses.unlisted or self._directors.is_member
        is_pair = self._coordinator.is_two_hosts
        basis = self._processes.rules, has_master, self._is_drained, knows_all, is_pair
        if self._basis is None or basis[0] is not self._basis[0] or basis[1:] != self._basis[1:]:
            self._is_changed = True
            self._basis = basis
            self._requirements = Requirements(self._processes.program_rule, self._processes.rule_of)
            names.update(self._known)
            names.update(process.namespec for process in self._processes.known_to(self._local))

        local = [name for name in sorted(names) if ":" in name and self._local_section(name)]
        if sum(map(self._requirements.add_dependent, local)):
            names.update(self._local_programs)

        for group in [name for name in names if ":" not in name]:
            names.update(self._known.get(group, ()))
        return names

    def _local_section(self, namespec: str) -> tuple[ProgramKind, Timing, ProcessRule] | None:
        """Return the facts that depend on a program's sections, or None if this host has none."""
        process = self._processes.find(namespec)
        if process is None or (info := process.infos.get(self._local)) is None:
            return None
        return info.kind, info.timing, process.rule

    def _update(self, name: str) -> None:
        group, is_program, _ = name.partition(":")
        if group == AGENT_GROUP:  # without the agent, nothing could end a stop again
            return

        known = self._known.setdefault(group, set())
        if not is_program:
            self._set(f"{group}:*", self._of_application(group))
            return

        known.add(name)
        if (section := self._local_section(name)) is not None:
            self._local_programs[name] = section
        else:
            self._local_programs.pop(name, None)

        self._set(name, self._of_program(name))
        self._update_permit(name)
        if self._run_to_stop(name) is not None:
            self._to_stop[name] = None

    def _update_permit(self, namespec: str) -> None:
        instruction = self._instructions.get(namespec)
        report = self._reports.of_host(self._local.name).get(namespec)
        run = report.run if report is not None else None
        # After a change of the rule, a run keeps its time until the master sends the new one.
        times_s = (
            instruction.self_fence_s if instruction is not None else 0,
            run.self_fence_s if run is not None and run.is_alive else 0,
        )
        if any(times_s):
            self._permits_s[namespec] = min(filter(None, times_s))
        else:
            self._permits_s.pop(namespec, None)

    def _set(self, name: str, instruction: Instruction | None) -> None:
        if instruction == self._instructions.get(name):
            return
        self._is_changed = True
        if instruction is None:
            del self._instructions[name]
        else:
            self._instructions[name] = instruction

    def _of_application(self, group: str) -> Instruction | None:
        desired = self._desired.get(group)
        if not desired.is_stopped or not self._processes.rules.is_managed(group):
            return None
        return Instruction(f"{group}:*", stopped_at=desired.stop.timestamp, is_managed=True)

    def _of_program(self, namespec: str) -> Instruction | None:
        """Return the plugin's settings for a program, or None if its group's defaults apply."""
        group = namespec.partition(":")[0]
        rule = self._processes.program_rule(namespec)
        is_managed = self._processes.rules.is_managed(group)
        desired = self._desired.of_slot(namespec, "" if rule.single else self._local.name)
        instruction = Instruction(
            namespec,
            stopped_at=desired.stop.timestamp if is_managed and desired.is_stopped else 0,
            is_disabled=desired.is_disabled,
            surplus_of=desired.scale.subject if desired.is_surplus else "",
            arguments=self._desired.arguments(namespec, self._local.name),
            is_managed=is_managed,
        )

        # The other hosts have removed the group, so `autostart` must not bring it back here.
        if removed_at := self._desired.removed_groups.get(group):
            instruction = replace(instruction, stopped_at=max(removed_at, instruction.stopped_at))

        # Only the operators' commands apply to a program that is unmanaged, or not on this host.
        if not is_managed or namespec not in self._local_programs:
            default = self._of_application(group) or Instruction("", is_managed=is_managed)
            return instruction if instruction != replace(default, namespec=namespec) else None

        instruction = self._with_location(instruction, rule, desired)
        instruction = self._with_rule(with_checks(instruction, rule), rule)
        if not desired.is_paused:
            return instruction

        # The master may be gone for hours, so Supervisor handles all exits by itself.
        return replace(
            instruction,
            is_paused=True,
            suspends=False,
            reports_crashes=False,
            defers_autorestart=False,
            counts_failures=False,
        )

    def _with_location(
        self, instruction: Instruction, rule: ProcessRule, desired: DesiredState
    ) -> Instruction:
        """Add where a program is assigned, which decides what a local start does."""
        location = self._desired.locations.get(instruction.namespec)
        is_assigned_here = location is not None and location.address == self._local.name

        if location is not None and rule.single and not is_assigned_here:
            instruction = replace(
                instruction,
                assigned_to=location.address,
                is_stopped_elsewhere=location.stopped_at >= max(1, desired.start.timestamp),
            )

        if rule.has_failover:
            group = instruction.namespec.partition(":")[0]
            distribution = self._processes.rules.application(group).distribution
            instruction = replace(
                instruction,
                has_replicas=not rule.single,
                is_assigned_here=is_assigned_here,
                shares_host=distribution is Distribution.SINGLE_INSTANCE,
                is_started_from_other_host=(
                    desired.start.is_from_supervisorctl
                    and desired.start.issued_at != self._local.name
                ),
            )
        return instruction

    def _with_rule(self, instruction: Instruction, rule: ProcessRule) -> Instruction:
        """Add how the plugin treats the exits and stops of a managed program of this host."""
        namespec = instruction.namespec
        kind, timing, _ = self._local_programs[namespec]
        is_one_shot = rule.is_one_shot(kind)
        is_exit_final = rule.is_exit_final(kind, has_autorestart=timing.has_autorestart)
        is_retried = rule.is_restarted and not is_exit_final
        is_excluded = not rule.lists(self._local.name, self._labels)
        depth = self._requirements.depth(namespec)

        return replace(
            instruction,
            reports_crashes=self._master_handles_crashes(namespec, rule),
            defers_autorestart=self._master_handles_autorestart(namespec, rule),
            self_fence_s=0 if self._coordinator.is_two_hosts else rule.self_fence,
            suspends=self._can_be_replaced(namespec),
            is_excluded=is_excluded,
            # The master would not start it here again, and it may fit nowhere else.
            counts_failures=is_retried and not is_excluded and not self._is_drained,
            is_sequenced=rule.start_sequence > 0,
            keeps_running=rule.keeps_running and not is_one_shot,
            is_one_shot=is_one_shot,
            is_service=rule.is_service,
            is_scheduled=bool(rule.schedule),
            is_init_job=rule.wait_exit,
            is_required=rule.required,
            has_requires=bool(entries_of(namespec, rule)),
            stop_order=rule.stop_order(depth, kind, timing.priority, timing.stopwaitsecs),
            application_order=self._requirements.stop_order(namespec.partition(":")[0]),
        )

    def _can_be_replaced(self, namespec: str) -> bool:
        """Return whether a program is to be suspended, because another host could start it."""
        process = self._processes.find(namespec)
        if process is None or not process.rule.suspends:
            return False

        rule = process.rule
        if rule.addresses == (self._local.name,) or rule.is_by_index:
            return False

        # It does not know which programs the other hosts have.
        if self._directors.is_member or self._coordinator.losses.unlisted:
            return True
        others = (each for each in process.infos if each is not self._local)
        return any(self._is_allowed(namespec, each.name) for each in others)

    def _master_handles_crashes(self, namespec: str, rule: ProcessRule) -> bool:
        """Return whether a crash must reach the master, and not be hidden by `autorestart`."""
        if rule.wait_exit or not self._coordinator.has_working_master:
            return False

        strategy = rule.running_failure_strategy
        if strategy in _APPLICATION_STRATEGIES:
            return True
        if strategy in CLUSTER_STRATEGIES and self._is_selected(namespec, rule):
            return True
        return rule.is_service and rule.restart_limit is not None

    def _master_handles_autorestart(self, namespec: str, rule: ProcessRule) -> bool:
        """Return whether the master restarts a program, so that it can wait for its `requires`."""
        if not entries_of(namespec, rule) or not self._coordinator.has_working_master:
            return False

        # The master would not start it here again.
        return self._is_selected(namespec, rule) and not self._is_drained

    def _is_selected(self, namespec: str, rule: ProcessRule) -> bool:
        """Return whether a program's rule allows this host, which `#` or `@` must select.

        A member does not know the other hosts, but only the selected host gets a start command.
        """
        is_listed = rule.lists(self._local.name, self._labels)
        if not (is_listed and rule.is_by_index):
            return is_listed
        if not self._directors.is_member:
            return self._is_allowed(namespec, self._local.name)
        report = self._reports.of_host(self._local.name).get(namespec)
        return report is None or report.run is None or report.run.origin is Origin.MASTER

    # --- stopping without a master ---------------------------------------------------------

    def _run_to_stop(self, namespec: str) -> tuple[Run, Cause] | None:
        """Return a local run and the later stop command that applies to it, or None."""
        instruction = self._instructions.get(namespec)
        if instruction is None or not instruction.stopped_at:
            return None

        report = self._reports.of_host(self._local.name).get(namespec)
        process = self._processes.find(namespec)
        run = report.run if report is not None else None
        if process is None or run is None or run.phase not in ACTIVE_PHASES:
            return None

        replica = "" if process.rule.single else self._local.name
        stop = max(self._desired.get(namespec).stop, self._desired.get(namespec, replica).stop)
        desired = self._desired.of_slot(namespec, replica)
        is_ignored = instruction.is_excluded and not self._directors.is_trusted(self._local.name)
        if is_ignored and run.origin is not Origin.MASTER:
            stop = desired.stop  # the master does not stop this copy with its application

        # The master stops the managed programs of a removed group, in their stop sequence.
        removed_at = self._desired.removed_groups.get(process.group)
        if removed_at and not instruction.is_managed:
            stop = Cause(removed_at, CauseKind.GROUP_REMOVED)

        is_later = stop.timestamp > max(desired.start.timestamp, run.generation)
        return (run, stop) if is_later else None

    def _stop_runs(self) -> None:
        while self._retries and self._retries[0][0] <= self._clock.now:
            self._to_stop[self._retries.popleft()[1]] = None

        while self._to_stop and len(self._stop_calls) < STOP_CALLS_MAX:
            namespec, _ = self._to_stop.popitem()
            found = self._run_to_stop(namespec)
            if found is None or namespec in self._stop_calls:
                continue

            run, stop = found
            self._stop_calls.add(namespec)
            self._calls.call(
                self._local,
                "stop",
                namespec,
                "",
                partial(self._handle_response, namespec),
                cause=process_cause(stop),
                run=RunCommand(run.incarnation, run.run_id, run.generation, run.round),
            )

    def _handle_response(self, namespec: str, _response: CallResult) -> None:
        """Schedule another check of a program after supervisord has responded to its stop.

        Only the program's report shows whether the stop had an effect.
        """
        self._stop_calls.discard(namespec)
        self._retries.append((self._clock.now + RETRY_S, namespec))
