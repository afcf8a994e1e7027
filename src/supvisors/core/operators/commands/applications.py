"""Starts, stops and restarts of whole applications, in the sequences of their rules."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from supvisors.core import rejections
from supvisors.core.explain.predicted_requires import requirements_of
from supvisors.core.operators.command import DesiredCommand, Records, StartingCommand, Written
from supvisors.core.operators.commands.programs import (
    StopPrograms,
    keep_stopped_replicas,
    managed_applications,
    repeat_init_jobs,
    stop_all,
    why_not_restarted,
)
from supvisors.core.operators.components import Components
from supvisors.core.operators.program_wait import ProgramWait, StopWait
from supvisors.core.operators.waiting import Wait
from supvisors.core.protocol.limits import Name
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState, pattern_scope, slot_key
from supvisors.core.reconciler.model import Application, Reason, Slot, SlotOutcome, State
from supvisors.core.rejections import RequestRejectedError
from supvisors.domain.model import application_of


class StartApplication(StartingCommand, frozen=True, tag="start_application"):
    """Starts the programs of an application that have a start sequence."""

    names: tuple[Name]

    kind = CauseKind.START_APPLICATION
    needs_host = False

    def records(self, core: Components, cause: Cause) -> Records:
        return _start(core, self.names[0], cause)

    def wait(self, core: Components) -> Wait:
        return _StartWait(core, self)

    def why_skipped(self, slot: Slot) -> str:
        return _why_not_started(slot) if application_of(slot.namespec) in self.names else ""


class RestartApplication(StartingCommand, frozen=True, tag="restart_application"):
    """Stops an application, and starts it again."""

    names: tuple[Name]

    kind = CauseKind.RESTART_APPLICATION

    def records(self, core: Components, cause: Cause) -> Records:
        (name,) = self.names
        for outcome in _sequenced(core, name):
            slot = outcome.slot
            is_needed = slot.rule.required and not slot.desired.is_surplus
            if is_needed and slot.desired.is_disabled and not slot.live_runs:
                text = f"{rejections.disabled(slot.namespec)}; nothing of {name} was stopped"
                raise RequestRejectedError("FAILED", text)
        for process in core.processes.members(name):
            if process.rule.single and process.awake and not process.rule.schedule:
                core.checks.check_fits(core.control_loop.slot(slot_key(process.namespec)))
            yield from keep_stopped_replicas(core, process, cause)
        yield from _forget_arguments(_sequenced(core, name), cause)
        yield DesiredState(name, start=cause, restart=cause)

    def wait(self, core: Components) -> Wait:
        return _RestartWait(core, self)

    def why_skipped(self, slot: Slot) -> str:
        if application_of(slot.namespec) not in self.names:
            return ""
        return why_not_restarted(slot) or _why_not_started(slot)


class StartAll(StartingCommand, frozen=True, tag="restart_sequence"):
    """Starts the applications that have a start sequence, even if some have nothing to start."""

    kind = CauseKind.START_ALL

    def records(self, core: Components, cause: Cause) -> Records:
        """Yield them in sequence, which a next master then keeps even if it has only some."""
        rules = {name: core.slots.application_rule(name) for name in managed_applications(core)}
        for name in sorted(rules, key=lambda each: rules[each].start_sequence):
            if rules[name].start_sequence <= 0:
                continue
            outcomes = core.control_loop.of_application(name)
            sequenced = [each for each in outcomes if each.slot.rule.start_sequence > 0]
            is_enabled = not all(each.slot.desired.is_disabled for each in sequenced)
            if is_enabled and not _is_running(sequenced):
                yield from _start(core, name, cause)
            else:
                yield DesiredState(name, start=cause)
        for pattern in core.processes.rules.patterns:
            yield DesiredState(pattern_scope(pattern), start=cause)

    def check_records(self, core: Components, records: list[DesiredState], cause: Cause) -> None:
        """Accept them, because a blocked program must not keep other applications from starting."""

    def wait(self, core: Components) -> Wait:
        return _StartAllWait(core, self)

    def order(self, applications: Sequence[Application]) -> Mapping[str, tuple[int, ...]]:
        return {each.record.name: (each.rule.start_sequence,) for each in applications}


class _OrderedStop(DesiredCommand, frozen=True):
    """A stop in sequence. That needs commits, but each host can stop its programs without them."""

    def admit(self, core: Components) -> None:
        self.check_cluster_runs(core)

    def execute(self, core: Components) -> Written:
        if not core.table.obstacle:
            return super().execute(core)

        groups = self.names or filter(core.slots.is_managed, core.control_loop.applications)
        names = tuple(each.namespec for group in groups for each in core.processes.members(group))
        at_once = StopPrograms(
            names, is_for_all=not self.names, is_for_application=bool(self.names), **self.origin
        )
        return at_once.execute(core)


class StopApplication(_OrderedStop, frozen=True, tag="stop_application"):
    """Stops the programs of an application on all hosts."""

    names: tuple[Name]

    kind = CauseKind.STOP_APPLICATION

    def records(self, core: Components, cause: Cause) -> Records:
        yield DesiredState(self.names[0], stop=cause)

    def wait(self, core: Components) -> Wait:
        return _StopWait(core, self)


class StopAll(_OrderedStop, frozen=True, tag="stop_all_applications"):
    """Stops the managed applications."""

    kind = CauseKind.STOP_ALL

    def records(self, core: Components, cause: Cause) -> Records:
        return stop_all(core, cause)

    def wait(self, core: Components) -> Wait:
        return _StopAllWait(core, self)

    def order(self, applications: Sequence[Application]) -> Mapping[str, tuple[int, ...]]:
        stop_order = requirements_of(applications).stop_order
        places = {each.record.name: stop_order(each.record.name) for each in applications}
        return {name: (-rank, -depth) for name, (rank, depth) in places.items()}


# --- the waits -----------------------------------------------------------------------------


class _StartWait(ProgramWait):
    needs_required = True

    @property
    def only_resumes_jobs(self) -> bool:
        return True

    def outcomes(self) -> Iterator[SlotOutcome]:
        for outcome in self.core.control_loop.of_application(self.names[0]):
            rule = outcome.slot.rule
            is_restarted = self.restarts and bool(outcome.slot.live_runs)
            if (
                rule.start_sequence > 0
                or rule.schedule
                or is_restarted
                or self.is_cause_of(outcome)
            ):
                yield outcome


class _RestartWait(_StartWait):
    restarts = True


class _StopWait(StopWait):
    def outcomes(self) -> Iterator[SlotOutcome]:
        return iter(self.core.control_loop.of_application(self.names[0]))


class _WaitForAll(ProgramWait):
    def outcomes(self) -> Iterator[SlotOutcome]:
        for name in filter(self.core.slots.is_managed, self.core.control_loop.applications):
            yield from self.core.control_loop.of_application(name)

    def has_arrived(self, outcomes: Sequence[SlotOutcome]) -> bool:
        # The records arrive one by one from the master, but together in the table.
        later = (each for each in self.core.desired if each.timestamp >= self.timestamp)
        return any(map(self.core.desired.is_stored, later))


class _StopAllWait(_WaitForAll, StopWait):
    pass


class _StartAllWait(_WaitForAll):
    needs_required = True

    def outcomes(self) -> Iterator[SlotOutcome]:
        for outcome in super().outcomes():
            is_sequenced = outcome.slot.rule.start_sequence > 0
            if is_sequenced and self._is_sequenced(application_of(outcome.slot.namespec)):
                yield outcome

    def problems(self, outcomes: Sequence[SlotOutcome]) -> list[str]:
        processes = self.core.processes
        return super().problems(outcomes) + [
            f"{name} was not started, because no host has reported it. It starts as soon as a "
            f"host does. Hint: start its hosts, or add [group:{name}] to one of them"
            for name in sorted(processes.rules.applications)
            if self._is_sequenced(name) and not processes.members(name)
        ]

    def _is_sequenced(self, name: str) -> bool:
        return self.core.slots.application_rule(name).start_sequence > 0


# --- the records ---------------------------------------------------------------------------


def _start(core: Components, name: str, cause: Cause) -> Records:
    outcomes = _sequenced(core, name)
    if _is_running(outcomes) and not any(job.is_stopped for job in _enabled_jobs(core, name)):
        raise RequestRejectedError("ALREADY_STARTED", f"{name} is already running")
    if not any(outcome.slot.active_run for outcome in outcomes):
        yield from repeat_init_jobs([outcome.slot for outcome in outcomes], cause)
    yield from _forget_arguments(outcomes, cause)
    yield DesiredState(name, start=cause)


def _sequenced(core: Components, name: str) -> list[SlotOutcome]:
    """Return the current results for an application's programs that have a start sequence.

    The command is rejected if none of them is enabled, and no scheduled job either.
    """
    outcomes = core.control_loop.of_application(name)
    sequenced = [outcome for outcome in outcomes if outcome.slot.rule.start_sequence > 0]
    if all(o.slot.desired.is_disabled for o in sequenced) and not _enabled_jobs(core, name):
        text = (
            f"{name} has no process that can be started: each one is disabled or has no "
            "start_sequence above 0 in the rules; see 'supvisors rules show' and "
            "'supvisors why'"
        )
        raise RequestRejectedError("FAILED", text)
    return sequenced


def _enabled_jobs(core: Components, name: str) -> list[DesiredState]:
    slots = (outcome.slot for outcome in core.control_loop.of_application(name))
    return [s.desired for s in slots if s.rule.schedule and not s.desired.is_disabled]


def _forget_arguments(outcomes: Sequence[SlotOutcome], cause: Cause) -> Records:
    """Yield records that clear the extra arguments of programs stopped with `supervisorctl`."""
    for outcome in outcomes:
        slot = outcome.slot
        if outcome.status.state is State.STOPPED_BY_OPERATOR and slot.desired.arguments.timestamp:
            yield DesiredState(slot.namespec, slot.replica, arguments=cause)


def _is_running(outcomes: Sequence[SlotOutcome]) -> bool:
    """Return whether an application with these sequenced programs has nothing left to start."""
    return any(each.slot.active_run for each in outcomes) and all(map(_needs_no_start, outcomes))


def _needs_no_start(outcome: SlotOutcome) -> bool:
    status = outcome.status
    if status.reason is Reason.COMPLETED:
        return outcome.slot.rule.completes_once
    is_optional = status.state is State.DISABLED and not outcome.slot.rule.required
    is_optional |= outcome.slot.desired.is_surplus
    return is_optional or status.state in (State.READY, State.OUTDATED, State.ABSENT)


def _why_not_started(slot: Slot) -> str:
    is_needed = slot.rule.required and not (slot.desired.is_surplus or slot.live_runs)
    return rejections.disabled(slot.namespec) if is_needed and slot.desired.is_disabled else ""
