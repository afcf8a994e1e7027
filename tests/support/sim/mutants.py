"""Cores that are broken on purpose, to show that the simulation notices each kind of defect.

Where possible a mutant changes only the inputs, the outputs or the rules of the real core, so
that it does not depend on how the orchestration is implemented.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from operator import attrgetter
from typing import Any

from supvisors.core import ClusterView, Core, CoreOptions
from supvisors.core.operators.command import Command
from supvisors.core.protocol.inputs import (
    DirectCommand,
    Input,
    LocalResult,
    LocalTick,
    MasterRequest,
    ProcessChanged,
    Started,
)
from supvisors.core.protocol.messages import SavedTable
from supvisors.core.protocol.outputs import (
    CompleteRequest,
    InstructPlugin,
    Output,
    RunLocal,
    SendCall,
)
from supvisors.core.protocol.records import NO_CAUSE, RULES, CauseKind
from supvisors.core.reconciler.model import Slot
from supvisors.core.rulebook import RuleBook
from supvisors.domain.model import ProcessState
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import RunCommand
from supvisors.supervision.runs.tracker import RunTracker

_CALL_ID = "mutant"
_STOP_BY_COMMAND = RunTracker.stop_by_command


def without(path: str, result: object = None) -> type[Core]:
    """Return a core in which one internal method does nothing but return `result`."""

    class Mutant(Core):
        def __init__(self, *args: Any, **options: Any) -> None:
            super().__init__(*args, **options)
            owner, _, name = f"_orchestrator.{path}".rpartition(".")
            part = attrgetter(owner)(self)
            assert callable(getattr(part, name))
            setattr(part, name, lambda *_args, **_options: result)

    return Mutant


def with_slots(change: Callable[[Slot], Slot]) -> type[Core]:
    """Return a core that gives `reconcile()` a wrong description of every slot."""

    class Mutant(Core):
        def __init__(self, *args: Any, **options: Any) -> None:
            super().__init__(*args, **options)
            slots: Any = self._orchestrator.slots
            describe = slots.slot
            slots.slot = lambda *given: change(describe(*given))

    return Mutant


def with_desired(**fields: Any) -> type[Core]:
    """Return a core whose control_loop sees fixed values in some fields of the desired state."""
    return with_slots(lambda slot: replace(slot, desired=replace(slot.desired, **fields)))


def forget_restart_attempts(slot: Slot) -> Slot:
    """Count every crash as the second one, which is repaired after a short pause."""
    if slot.assignment is None or slot.assignment.restart_attempts < 2:
        return slot
    return replace(slot, assignment=replace(slot.assignment, restart_attempts=1))


def ignore_rules_start(slot: Slot) -> Slot:
    if slot.desired.start != RULES:
        return slot
    return replace(slot, desired=replace(slot.desired, start=NO_CAUSE))


def ignore_application_sequence(slot: Slot) -> Slot:
    """Treat `start --all` and `stop --all` as a separate command for each application."""
    start = slot.desired.start
    stop = slot.desired.stop
    if start.kind is CauseKind.START_ALL:
        start = replace(start, kind=CauseKind.START_APPLICATION)
    if stop.kind is CauseKind.STOP_ALL:
        stop = replace(stop, kind=CauseKind.STOP_APPLICATION)
    return replace(slot, desired=replace(slot.desired, start=start, stop=stop))


def ignore_readiness(slot: Slot) -> Slot:
    """Treat every RUNNING process as ready."""
    reports = {
        host: replace(each, run=each.run and replace(each.run, awaits_readiness=False))
        for host, each in slot.reports.items()
    }
    return replace(slot, reports=reports)


def stop_unless_restarting(runs: RunTracker, namespec: str, run: RunCommand | None = None) -> bool:
    """Replace `RunTracker.stop_by_command`, and ignore a stop during a health restart."""
    if runs.health.is_restarting(namespec):
        return False
    return _STOP_BY_COMMAND(runs, namespec, run)


def hide_replica_hosts(slot: Slot) -> Slot:
    return replace(slot, candidates=()) if slot.replica else slot


def keep_on_previous_host(slot: Slot) -> Slot:
    if slot.run is None:
        return slot
    return replace(slot, candidates=tuple(c for c in slot.candidates if c == slot.run.address))


def with_policy(**fields: Any) -> type[Core]:
    """Return a core that misreads the options for starts and conflicts."""

    class Mutant(Core):
        def __init__(self, names: Any, local: str, options: CoreOptions, **rest: Any) -> None:
            policy = replace(options.policy, **fields)
            super().__init__(names, local, replace(options, policy=policy), **rest)

    return Mutant


def with_rules(
    change: Callable[[ProcessRule], ProcessRule] = lambda rule: rule,
    application: Callable[[ApplicationRule], ApplicationRule] = lambda rule: rule,
) -> type[Core]:
    """Return a core that misreads the rule of every program, or of every application."""

    class ChangedRules:
        def __init__(self, rules: RuleBook) -> None:
            self._rules = rules
            self.applications = rules.applications
            self.patterns = rules.patterns
            self.group_rules = rules.group_rules
            self.has_fencing = rules.has_fencing
            self.labels = rules.labels

        def is_managed(self, application: str) -> bool:
            return self._rules.is_managed(application)

        def application(self, name: str) -> ApplicationRule:
            return application(self._rules.application(name))

        def process(self, application: str, name: str) -> ProcessRule:
            return change(self._rules.process(application, name))

    class Mutant(Core):
        def __init__(self, *args: Any, rules: RuleBook, **options: Any) -> None:
            super().__init__(*args, rules=ChangedRules(rules), **options)

    return Mutant


def with_strategy(old: RunningFailureStrategy, new: RunningFailureStrategy) -> type[Core]:
    """Return a core that applies one running failure strategy in the place of another."""
    return with_rules(
        lambda rule: (
            replace(rule, running_failure_strategy=new)
            if rule.running_failure_strategy is old
            else rule
        )
    )


def with_requests(change: Callable[[Any], Command]) -> type[Core]:
    """Return a core that misreads the requests of operators."""

    class Mutant(Core):
        def handle(self, now: float, input_: Input) -> list[Output]:
            if isinstance(input_, MasterRequest):
                input_ = replace(input_, wanted=change(input_.wanted))
            return super().handle(now, input_)

    return Mutant


class AddsCalls(Core):
    """The base of mutants that add calls, whose results the real core must not receive."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        if isinstance(input_, LocalResult) and input_.call_id == _CALL_ID:
            return []
        return super().handle(now, input_)


def with_outputs(change: Callable[[Output], list[Output]]) -> type[Core]:
    """Return a core each of whose outputs is replaced by a list of outputs."""

    class Mutant(AddsCalls):
        def handle(self, now: float, input_: Input) -> list[Output]:
            return [new for old in super().handle(now, input_) for new in change(old)]

    return Mutant


def dropping(is_dropped: Callable[[Output], bool]) -> type[Core]:
    """Return a core that omits some of its outputs."""
    return with_outputs(lambda output: [] if is_dropped(output) else [output])


def start_here_too(output: Output) -> list[Output]:
    """Repeat on the master's own host each start that it sends to another host."""
    if isinstance(output, SendCall) and output.call.action == "start":
        return [output, RunLocal(_CALL_ID, "start", output.call.namespec, "")]
    return [output]


def fail_every_response(output: Output) -> list[Output]:
    """Report a failure whatever the result was."""
    return [replace(output, fault="FAILED") if isinstance(output, CompleteRequest) else output]


def is_response(output: Output) -> bool:
    return isinstance(output, CompleteRequest)


def is_stop_command(output: Output) -> bool:
    return isinstance(output, RunLocal) and output.action == "stop"


def clear_instructions(output: Output) -> list[Output]:
    """Send the plugin no stop and no `disable`."""
    if isinstance(output, InstructPlugin):
        return [InstructPlugin(replace(output.instructions, programs=()))]
    return [output]


class RepeatsJobs(AddsCalls):
    """Starts a program once more after it has completed for the first time."""

    has_repeated = False

    def handle(self, now: float, input_: Input) -> list[Output]:
        outputs = super().handle(now, input_)
        if (
            isinstance(input_, ProcessChanged)
            and input_.state is ProcessState.EXITED
            and input_.expected
            and not self.has_repeated
        ):
            self.has_repeated = True
            outputs.append(RunLocal(_CALL_ID, "start", f"{input_.group}:{input_.name}", ""))
        return outputs


def stopping(namespec: str) -> type[Core]:
    """Return a core that stops a program on its own host every 40 heartbeats."""

    class Mutant(AddsCalls):
        ticks = 0

        def handle(self, now: float, input_: Input) -> list[Output]:
            outputs = super().handle(now, input_)
            if isinstance(input_, LocalTick):
                self.ticks += 1
                outputs += [RunLocal(_CALL_ID, "stop", namespec, "")] * (self.ticks % 40 == 0)
            return outputs

    return Mutant


class AnswersEarly(Core):
    """Reports success as soon as a command is accepted, although the operator wants to wait."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        if isinstance(input_, MasterRequest | DirectCommand):
            input_ = replace(input_, wait=False)
        return super().handle(now, input_)


class IgnoresItsDisk(Core):
    """Starts with an empty table and no desired state."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        if isinstance(input_, Started):
            input_ = replace(input_, desired=(), table=input_.table and SavedTable())
        return super().handle(now, input_)


class IgnoresStops(with_desired(stop=NO_CAUSE)):  # type: ignore[misc]
    """Neither the reconciler nor the plugin learns of a stop."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        return [new for old in super().handle(now, input_) for new in clear_instructions(old)]


class NeverWarns(Core):
    """Shows no warnings."""

    def view(self) -> ClusterView:
        return replace(super().view(), notices=())
