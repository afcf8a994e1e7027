"""Starts, stops and restarts of whole applications, in the sequences of their rules."""

from __future__ import annotations

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    to_master,
)
from supvisors.agent.handlers.new_groups import check_rules_known
from supvisors.agent.handlers.targets import (
    check_start,
    namespecs_of,
    processes_of,
    start_order,
    starting_strategy_name,
)
from supvisors.core.operators.commands.applications import (
    RestartApplication,
    StartAll,
    StartApplication,
    StopAll,
    StopApplication,
)
from supvisors.core.operators.commands.programs import StopPrograms


def start_application(
    context: CommandContext, strategy: str | int, name: str, wait: bool
) -> Deferred[bool]:
    """Start an application's processes in the start sequence that its rules define."""
    _check_sequence(context, name)
    chosen = starting_strategy_name(strategy)
    check_start(context)
    return to_master(StartApplication((name,), strategy=chosen), wait)


def restart_application(
    context: CommandContext, strategy: str | int, name: str, wait: bool
) -> Deferred[bool]:
    """Stop an application's processes in their stop sequence, then start them in sequence."""
    _check_sequence(context, name)
    chosen = starting_strategy_name(strategy)
    check_start(context)
    return to_master(RestartApplication((name,), strategy=chosen), wait)


def stop_application(context: CommandContext, name: str, wait: bool) -> Deferred[bool]:
    """Stop an application's processes on all hosts, in the stop sequence that its rules define."""
    _check_managed(context, name)
    targets = namespecs_of(processes_of(context, name))

    is_planned = any(plan.application == name for plan in context.view.plans)
    is_held = all(
        lookup.desired_state(context.view, "process", each) == "stopped" for each in targets
    )
    runs = any(status.addresses for status in processes_of(context, name))
    may_run = runs or any(map(context.may_run_unreported, targets))
    if not is_planned and not may_run and is_held:
        raise CommandRejectedError(
            "NOT_RUNNING",
            f"no process of {name} is running or due to start: there is nothing to stop",
        )

    if context.view.master is None:  # without a master, stop all at once and ignore stop_sequence
        return to_master(StopPrograms(targets, is_for_application=True), wait)
    lookup.check_master(context.view)
    return to_master(StopApplication((name,)), wait)


def restart_sequence(context: CommandContext, wait: bool) -> Deferred[bool]:
    """Start every application that has a start sequence, in that sequence."""
    check_start(context)
    return to_master(StartAll(), wait)


def stop_all_applications(context: CommandContext, wait: bool) -> Deferred[bool]:
    """Stop every managed application, in the applications' stop sequence."""
    if context.view.master is None:  # without a master, stop all at once and ignore stop_sequence
        managed = [
            s for s in context.view.processes if context.rules.is_managed(s.application_name)
        ]
        return to_master(StopPrograms(namespecs_of(managed), is_for_all=True), wait)
    lookup.check_master(context.view)
    return to_master(StopAll(), wait)


def _check_managed(context: CommandContext, application: str) -> None:
    """Reject an application that is unknown or has no rules."""
    lookup.application(context.view, application)
    check_rules_known(context, application)
    if not context.rules.is_managed(application):
        raise CommandRejectedError(
            "FAILED",
            f"{application} is not managed, so it has no start and stop order. Give it the option "
            f"failover, or use '{application}:*' to start or stop its processes directly",
        )


def _check_sequence(context: CommandContext, application: str) -> None:
    """Reject an application that is not managed, or has no process in its start sequence."""
    _check_managed(context, application)
    if not start_order(context, application):
        raise CommandRejectedError(
            "FAILED",
            f"no process of {application} has a start_sequence above 0, so nothing would start. "
            f"Hint: set start_sequence in its rules, or start '{application}:*'",
        )
