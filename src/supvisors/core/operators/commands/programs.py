"""Starts, stops and restarts of single processes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

import msgspec

from supvisors.core import rejections
from supvisors.core.explain import cause_texts, command_texts
from supvisors.core.explain.dry_run import DryRunOutcome, PlannedCommand
from supvisors.core.operators.command import (
    MasterlessCommand,
    Records,
    StartingCommand,
    Submission,
    Written,
)
from supvisors.core.operators.components import Components
from supvisors.core.operators.program_wait import ProgramWait, StopWait
from supvisors.core.operators.waiting import Reply, Wait
from supvisors.core.protocol.limits import Count, Names, Text
from supvisors.core.protocol.messages import CallResult
from supvisors.core.protocol.records import (
    NO_CAUSE,
    Cause,
    CauseKind,
    DesiredState,
    is_pattern_scope,
    pattern_scope,
)
from supvisors.core.reconciler.model import IN_PROGRESS, Reason, Slot, SlotOutcome, State
from supvisors.core.rejections import RequestRejectedError
from supvisors.core.state.address import ISOLATED_STATES, Address
from supvisors.core.state.process import Process
from supvisors.core.view import ClusterView
from supvisors.domain.model import AddressState
from supvisors.domain.patterns import OWN_GROUPS, PatternError, compile_pattern
from supvisors.domain.runs import Phase

_AFTER_CRASH: Final = (CauseKind.CRASH, CauseKind.FAILURE_RESTARTS_APPLICATION)


class _WithArguments(StartingCommand, frozen=True, kw_only=True):
    """A start that can add arguments to the command lines.

    Attributes:
        address: the host to which it applies, or '' for any.
        keeps_arguments: `extra_args` stay on the operator's host, so the master must start the
            programs there.
    """

    address: str = ""
    extra_args: str = msgspec.field(default="", name="argument")
    keeps_arguments: bool = False

    def why_invalid(self) -> str:
        if self.keeps_arguments and self.extra_args:
            return "extra arguments that must stay on the sender's host"
        return super().why_invalid()

    def cause(self, timestamp: int) -> Cause:
        return replace(super().cause(timestamp), address=self.address)

    def submit(self, core: Components, call: Submission) -> None:
        sent = self
        if self.keeps_arguments and core.leadership.master is not core.addresses.local:
            core.direct.awaiting_arguments.add(self.by)
            sent = msgspec.structs.replace(self, extra_args="")

        def accepted(reply: Reply) -> None:
            if self.keeps_arguments and reply.timestamp:
                self._store_arguments(core, reply)
            core.direct.awaiting_arguments.discard(self.by)
            self._finish(core, call, reply)

        call.send(sent, accepted)

    def _finish(self, core: Components, call: Submission, reply: Reply) -> None:
        call.finish(self.wait(core), reply)

    def _store_arguments(self, core: Components, reply: Reply) -> None:
        """Add the text of the extra arguments to the records that the master has written."""
        cause = self.cause(reply.timestamp)
        processes = core.processes.find_all(self.names)
        core.desired.write([self._arguments(core, process, cause) for process in processes])

    def _enabled(self, core: Components) -> list[Process]:
        """Return the processes that may start, after checking that they accept the arguments."""
        if self.extra_args and not self.keeps_arguments:
            for name in self.names:
                if refused := rejections.extra_arguments(name, core.desired.allowed(name)):
                    raise RequestRejectedError("FAILED", refused)
        return core.checks.enabled(self.names)

    def _targets(self, core: Components, process: Process, cause: Cause) -> list[Slot]:
        slots = core.checks.targets(process, self.address, cause)
        if self.keeps_arguments:
            core.checks.check_starts_at_caller(slots, cause)
        return slots

    def _arguments(self, core: Components, process: Process, cause: Cause) -> DesiredState:
        """Return the desired state record that stores the extra command-line arguments."""
        _, name, replica = core.slots.key_at(process.namespec, self.address)
        return DesiredState(name, replica, arguments=replace(cause, arguments=self.extra_args))

    def _start_surplus(self, core: Components, cause: Cause) -> Records:
        """Record a group's start for its surplus processes, so that a higher count starts them."""
        for name in self.names:
            if core.desired.of_slot(name).is_surplus:
                replica = core.processes.replica_at(name, self.address)
                yield DesiredState(name, replica, start=cause)


class StartPrograms(_WithArguments, frozen=True, tag="start_process"):
    """Starts processes, whatever the start sequence of their application."""

    names: Names

    kind = CauseKind.START

    def records(self, core: Components, cause: Cause) -> Records:
        processes = self._enabled(core)
        missing = [process for process in processes if not _runs(core, process, self.address)]

        if self.address:
            for process in processes:
                core.checks.check_not_elsewhere(process, self.address)
        if not missing:
            text = f"{', '.join(self.names)} is already running"
            raise RequestRejectedError("ALREADY_STARTED", text)

        yield from self._start_surplus(core, cause)
        for process in missing:
            slots = self._targets(core, process, cause)
            yield from repeat_init_jobs(slots, cause)
            yield self._arguments(core, process, cause)
            yield from _in_scope(process, slots, cause, start=cause)

    def wait(self, core: Components) -> Wait:
        return _StartWait(core, self, self.address)

    def _store_arguments(self, core: Components, reply: Reply) -> None:
        # The start of a group has left out the processes that were running.
        cause = self.cause(reply.timestamp)
        for process in core.processes.find_all(self.names):
            is_running = any(self.address in ("", host.name) for host in process.awake)
            if len(self.names) == 1 or not is_running:
                core.desired.write([self._arguments(core, process, cause)])


class StartAnyProgram(_WithArguments, frozen=True, kw_only=True, tag="start_any_process"):
    """Starts the first matching process that is down and can start, and returns its namespec.

    Attributes:
        pattern: a regular expression for the namespec.
    """

    pattern: Text = ""

    kind = CauseKind.START
    is_repeatable = False

    def _start_of(self, name: str) -> StartPrograms:
        return StartPrograms(
            (name,),
            strategy=self.strategy,
            extra_args=self.extra_args,
            keeps_arguments=self.keeps_arguments,
            **self.origin,
        )

    def records(self, core: Components, cause: Cause) -> Records:
        problem = ""
        for process in self._matching(core):
            try:
                if _is_down(core, process):
                    return iter(self._start_of(process.namespec).plan(core, cause.timestamp))
            except RequestRejectedError as error:
                problem = problem or str(error)
        why = problem or "each one is running or starting. Hint: check 'supvisors status'"
        text = f"no process that matches '{self.pattern}' can be started: {why}"
        raise RequestRejectedError("FAILED", text)

    def check_records(self, core: Components, records: list[DesiredState], cause: Cause) -> None:
        """Do nothing, because the choice of the process has included the checks."""

    def _matching(self, core: Components) -> list[Process]:
        """Return the processes that match, in namespec order; there is at least one."""
        text = self.pattern
        try:
            pattern = compile_pattern(text)
        except PatternError as error:
            raise RequestRejectedError(
                "BAD_ARGUMENTS", rejections.bad_pattern(text, error)
            ) from None

        processes = (each for each in core.processes if each.group not in OWN_GROUPS)
        found = [each for each in processes if pattern.matches(each.namespec)]
        if not found:
            problem = (
                f"no process matches '{text}'. Hint: the pattern is a regular expression for "
                "'group:name'; run 'supvisors status' to list the processes"
            )
            raise RequestRejectedError("FAILED", problem)
        return sorted(found, key=lambda each: each.namespec)

    def result(self, records: Written) -> str:
        return records[0].key[1]

    def wait(self, core: Components) -> Wait:
        return _AnyStartWait(core, self)

    def _store_arguments(self, core: Components, reply: Reply) -> None:
        self._start_of(reply.outcome.result)._store_arguments(core, reply)


class RestartPrograms(_WithArguments, frozen=True, tag="restart_process"):
    """Stops processes on all hosts or on one, and starts them again."""

    names: Names

    kind = CauseKind.RESTART

    def records(self, core: Components, cause: Cause) -> Records:
        processes = self._enabled(core)

        # A stored restart would replace all copies, so `_finish` sends it to the one host.
        if self.address and any(process.in_conflict for process in processes):
            self._check_duplicates(core)
            return

        yield from self._start_surplus(core, cause)
        for process in processes:
            if self.address:
                core.checks.check_not_elsewhere(process, self.address)

            slots = self._targets(core, process, cause)
            if self.extra_args:
                yield self._arguments(core, process, cause)
            if not self.address:
                yield from keep_stopped_replicas(core, process, cause)
            yield from _in_scope(process, slots, cause, start=cause, restart=cause)

    def _check_duplicates(self, core: Components) -> None:
        """Reject the restart of duplicate processes on one host, unless all can restart there."""
        for process in map(core.checks.find, self.names):
            if not process.in_conflict:
                text = (
                    "some of these processes are in conflict and others are not, so they cannot be "
                    "restarted together. Hint: restart them one by one"
                )
                raise RequestRejectedError("FAILED", text)
            core.checks.enabled([process.namespec])
            core.checks.check_runs_on(process, self.address)
            core.checks.check_host(process, self.address, starts=True)

    def wait(self, core: Components) -> Wait:
        return _RestartWait(core, self, self.address)

    def _finish(self, core: Components, call: Submission, reply: Reply) -> None:
        if self.address and not reply.timestamp and not reply.outcome.fault:
            self._restart_duplicates(core, call)
        else:
            super()._finish(core, call, reply)

    def _restart_duplicates(self, core: Components, call: Submission) -> None:
        """Restart one host's copies directly."""
        targets = [(name, core.addresses[self.address]) for name in self.names]
        cause = self.cause(0)
        send = partial(core.direct.send, targets, waits=True, cause=cause)
        before = list(map(core.desired.of_slot, self.names))

        def finished(result: CallResult) -> None:
            if call.waits:
                call.respond(result)

        def stopped(result: CallResult) -> None:
            if result.fault:
                finished(result)
            elif before != list(map(core.desired.of_slot, self.names)):
                text = (
                    f"the copy on {self.address} was stopped but not started again, because a "
                    "later command overrides the restart. Hint: check 'supvisors history'"
                )
                finished(CallResult("", "ABNORMAL_TERMINATION", text))
            else:
                send(finished, is_start=True, arguments=self.extra_args)

        send(stopped, is_start=False)
        if not call.waits:
            call.respond(CallResult(""))

    def direct_preview(self, view: ClusterView) -> DryRunOutcome | None:
        if not self.address or self.names[0] not in view.conflicts:
            return None
        commands = (
            PlannedCommand(step, action, name, self.address)
            for step, action in ((1, "stop"), (2, "start"))
            for name in self.names
        )
        return DryRunOutcome(tuple(commands))

    def why_skipped(self, slot: Slot) -> str:
        return why_not_restarted(slot) if slot.namespec in self.names else ""


class RollingRestart(StartingCommand, frozen=True, tag="rolling_restart"):
    """Restarts the running processes in turn.

    Attributes:
        at_a_time, healthy_s: see `Cause`.
    """

    names: Names
    at_a_time: Count = 1
    healthy_s: Count = 0

    kind = CauseKind.ROLLING_RESTART

    def cause(self, timestamp: int) -> Cause:
        cause = super().cause(timestamp)
        return replace(cause, at_a_time=max(1, self.at_a_time), healthy_s=self.healthy_s)

    def records(self, core: Components, cause: Cause) -> Records:
        processes = [each for each in core.checks.enabled(self.names) if each.alive]
        if not processes:
            raise RequestRejectedError("NOT_RUNNING", f"none of {', '.join(self.names)} is running")

        for process in processes:
            _check_not_restarting(core, process)
            slots = core.checks.targets(process, "", cause)
            start = NO_CAUSE if process.managed else cause
            if start is cause:
                yield from keep_stopped_replicas(core, process, cause)
            yield from _in_scope(process, slots, cause, start=start, restart=cause)

    def wait(self, core: Components) -> Wait:
        return _RollingWait(core, self)

    def why_skipped(self, slot: Slot) -> str:
        return why_not_restarted(slot) if slot.namespec in self.names else ""


class StopPrograms(MasterlessCommand, frozen=True, tag="stop_process"):
    """Stops processes at once, whatever the stop sequence of their application.

    Attributes:
        address: the host to which it applies, or '' for all.
        is_for_all: it stands for a `stop --all` that cannot follow the sequences.
        is_for_application: it stands for the stop of a whole application, for the same reason.
    """

    names: Names
    address: str = ""
    is_for_all: bool = False
    is_for_application: bool = False

    kind = CauseKind.STOP

    def cause(self, timestamp: int) -> Cause:
        return replace(super().cause(timestamp), address=self.address)

    def records(self, core: Components, cause: Cause) -> Records:
        host = self.address
        for process in map(core.checks.find, self.names):
            name = process.namespec
            if not process.managed:
                # Nothing holds it down, but a start that is on its way is called off.
                for replica, outcome in core.control_loop.of_program(name).items():
                    if host in ("", replica) and outcome.status.state is not State.STOPPED:
                        yield DesiredState(name, replica, stop=cause)
                if any(core.desired.arguments(name, each.name) for each in process.alive):
                    yield DesiredState(name, host, arguments=cause)
            elif not process.rule.single:
                replicas = [host] if host else _reachable_replicas(core)
                yield from (DesiredState(name, replica, stop=cause) for replica in replicas)
            elif not _is_direct_stop(process, host):
                if host:
                    core.checks.check_runs_on(process, host)
                yield DesiredState(name, stop=cause)

        yield from self._stop_unreported(core, cause)

    def _stop_unreported(self, core: Components, cause: Cause) -> Records:
        """Extend a stop of whole applications to the programs that this agent does not know.

        An example is a worker whose only host has been off since this agent started.
        """
        if self.is_for_all:
            yield from stop_all(core, cause)

        # On an isolated host, the stop must leave out the replicas that it cannot reach.
        elif self.is_for_application and _reachable_replicas(core) == [""]:
            for name in sorted({core.checks.find(each).group for each in self.names}):
                yield DesiredState(name, stop=cause)

    def direct_stops(self, core: Components) -> list[tuple[str, Address]]:
        return [
            (process.namespec, address)
            for process in core.processes.find_all(self.names)
            if _is_direct_stop(process, self.address)
            for address in process.alive
            if self.address in ("", address.name)
        ]

    def wait(self, core: Components) -> Wait:
        return _LocalStopWait(core, self, self.address)

    def direct_preview(self, view: ClusterView) -> DryRunOutcome:
        named = frozenset(self.names)
        commands: list[PlannedCommand] = []
        down = []
        for status in view.processes:
            name = f"{status.application_name}:{status.process_name}"
            hosts = [host for host in status.addresses if self.address in ("", host)]
            if name in named and hosts:
                commands += (PlannedCommand(1, "stop", name, host) for host in hosts)
                if len(hosts) == len(status.addresses):
                    down.append(name)
        return DryRunOutcome(tuple(commands), tuple(sorted(down)))


# --- the waits -----------------------------------------------------------------------------


class _StartWait(ProgramWait):
    def is_final(self, outcome: SlotOutcome) -> bool:
        # The start of an init job by name does not wait for the job's end.
        if outcome.status.state is State.STARTING:
            run = outcome.slot.run
            return run is not None and run.has_started and not run.awaits_readiness
        return super().is_final(outcome)


class _AnyStartWait(_StartWait):
    @property
    def names(self) -> tuple[str, ...]:
        return (self.reply.outcome.result,)


class _RestartWait(_StartWait):
    restarts = needs_required = True


class _RollingWait(ProgramWait):
    restarts = needs_required = replaces_in_turn = True

    def __init__(self, core: Components, command: RollingRestart) -> None:
        super().__init__(core, command)
        self._healthy_s = command.healthy_s

    def last_written(self, desired: DesiredState) -> Cause:
        return desired.restart

    def has_settled(self, outcome: SlotOutcome) -> bool:
        # The new process must survive its healthy time.
        if outcome.is_on_probation:
            return self._has_crashed(outcome)
        return super().has_settled(outcome)

    def obstacle(self, outcome: SlotOutcome) -> str:
        name = outcome.slot.namespec
        crash = f"{name} exited after its restart. Hint: run 'supvisors tail {name}'"
        has_crashed = self._healthy_s and self._has_crashed(outcome)
        return super().obstacle(outcome) or (crash if has_crashed else "")

    def wanted_replacement(self, outcome: SlotOutcome) -> bool:
        # A later rolling restart has taken over, and has failed before it reached this process.
        run = outcome.slot.run
        is_skipped = run is not None and run.skipped_for and run.cause.timestamp < self.timestamp
        return bool(is_skipped) or super().wanted_replacement(outcome)

    def excuses_failure(self, outcome: SlotOutcome) -> bool:
        return not self.is_cause_of(outcome)  # it was down already

    def _has_crashed(self, outcome: SlotOutcome) -> bool:
        """Return whether a process that this restart has started has crashed or quit."""
        run = outcome.slot.run
        if run is None or run.generation < self.timestamp or run.skipped_for:
            return False
        return run.failures > 0 or run.has_failed_probation or run.cause.kind in _AFTER_CRASH


class _LocalStopWait(StopWait):
    def has_arrived(self, outcomes: Sequence[SlotOutcome]) -> bool:
        return True  # this agent has written it too


# --- the records, some of which the commands for applications need too ---------------------


def stop_all(core: Components, cause: Cause) -> Records:
    """Yield the stops of the managed applications, in the sequence that the next master needs."""
    stop_order = core.control_loop.requirements.index.stop_order
    for name in sorted(managed_applications(core), key=stop_order, reverse=True):
        yield DesiredState(name, stop=cause)
    for pattern in core.processes.rules.patterns:
        yield DesiredState(pattern_scope(pattern), stop=cause)


def managed_applications(core: Components) -> list[str]:
    """Return the managed applications, including those that no host has reported yet."""
    names = {*core.control_loop.applications, *core.processes.rules.applications}
    stopped = (each.name for each in core.desired if each.is_stopped and not each.address)
    names.update(name for name in stopped if ":" not in name and not is_pattern_scope(name))
    return sorted(filter(core.slots.is_managed, names))


def repeat_init_jobs(slots: Sequence[Slot], cause: Cause) -> Records:
    """Yield restart records for completed jobs and one-shot programs, so that they run again."""
    for slot in slots:
        if slot.rule.completes_once and slot.run is not None and slot.run.phase is Phase.COMPLETED:
            yield DesiredState(slot.namespec, slot.replica, restart=cause)


def keep_stopped_replicas(core: Components, process: Process, cause: Cause) -> Records:
    """Yield stop records so that restarting a program does not start its stopped replicas."""
    desired = core.desired.of_slot(process.namespec)
    is_spare = desired.is_surplus and not desired.is_stopped
    if process.rule.single or not (process.awake or is_spare):
        return
    for replica, outcome in core.control_loop.of_program(process.namespec).items():
        status = outcome.own_status
        if status.state is State.STOPPED_BY_OPERATOR or outcome.slot.desired.is_stopped:
            stop = outcome.slot.desired.stop if desired.is_surplus else status.cause
            stop = replace(stop, timestamp=cause.timestamp + 1)
            yield DesiredState(process.namespec, replica, stop=stop)


def why_not_restarted(slot: Slot) -> str:
    """Return why a restart will leave a program running, or ''."""
    if slot.desired.is_surplus or not slot.live_runs:
        return ""
    return command_texts.left_running(slot, is_drain=False)


def _in_scope(
    process: Process,
    slots: Sequence[Slot],
    cause: Cause,
    *,
    start: Cause,
    restart: Cause = NO_CAUSE,
) -> Records:
    name = process.namespec
    if process.managed and (process.rule.single or not cause.address):
        move = cause if cause.address else NO_CAUSE
        yield DesiredState(name, start=start, restart=restart, move=move)
    else:
        yield from (DesiredState(name, s.replica, start=start, restart=restart) for s in slots)


def _reachable_replicas(core: Components) -> list[str]:
    """Return the hosts to which the stop of a replicated program applies.

    The result is [''], which stands for all hosts, unless hosts are isolated and at most half
    of the cluster is RUNNING. In that case it lists the RUNNING hosts.
    """
    near = core.addresses.of(core.addresses.in_state(AddressState.RUNNING))
    is_fenced = core.addresses.in_state(*ISOLATED_STATES) & core.addresses.all
    is_cut_off = is_fenced and 2 * len(near) <= len(core.addresses)
    return [address.name for address in near] if is_cut_off else [""]


def _is_direct_stop(process: Process, host: str) -> bool:
    """Return whether a stop goes straight to the hosts, without being stored.

    This applies to a program that has no rules, and to one duplicate of a single-instance
    program.
    """
    if not process.managed:
        return True
    is_there = any(each.name == host for each in process.alive)
    return process.rule.single and is_there and any(a.name != host for a in process.awake)


def _runs(core: Components, process: Process, host: str) -> bool:
    """Return whether a process is already running or starting, so that a start is pointless."""
    if not process.managed:
        return any(host in ("", address.name) for address in process.awake)
    outcomes = core.control_loop.of_program(process.namespec)
    outcome = outcomes.get("" if process.rule.single else host)
    return (
        outcome is not None
        and outcome.slot.active_run is not None
        and outcome.status.state is not State.STOPPING
        and outcome.status.reason is not Reason.RETRYING
    )


def _is_down(core: Components, process: Process) -> bool:
    """Return whether a process is neither alive on any host nor about to start."""
    outcomes = core.control_loop.of_program(process.namespec).values()
    is_due = any(each.slot.live_runs or each.status.state in IN_PROGRESS for each in outcomes)
    return not process.alive and not is_due


def _check_not_restarting(core: Components, process: Process) -> None:
    """Reject a rolling restart of a program that an ordinary restart has yet to stop.

    A program stores only its latest restart, so the ordinary one would lose its stop sequence,
    and would remain unfinished if the rolling one failed.
    """
    for outcome in core.control_loop.of_program(process.namespec).values():
        restart = outcome.slot.desired.restart
        if outcome.status.state is State.STOPPING and outcome.status.cause == restart:
            text = (
                f"{process.namespec} is already being restarted: {cause_texts.describe(restart)}"
                ". Hint: follow that restart with 'supvisors status --plans', then try again"
            )
            raise RequestRejectedError("FAILED", text)
