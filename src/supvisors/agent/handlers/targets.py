"""Finds and checks the processes that a start, a stop or a move names.

The parameter `named` is a namespec, or `group:*` for all processes of a group.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, CommandRejectedError
from supvisors.domain.model import ProcessStatus
from supvisors.domain.rules import ProcessRule, StartingStrategy

#: The programs that the plugin adds.
AGENT: Final = "supvisors:supvisors"
HTTP_SERVER: Final = "supvisors_http:supvisors_http"
#: The maximum length of the extra arguments of a start, in characters.
EXTRA_ARGS_MAX: Final = 8_000


def check_on_host(context: CommandContext, targets: Sequence[str], address: str) -> None:
    """Reject a start of processes on a named host that cannot be requested now."""
    lookup.check_address(context.addresses, address)
    check_no_agent(targets)
    check_start(context)


def has_replicas(context: CommandContext, status: ProcessStatus) -> bool:
    """Return whether the rules give a process one copy on each host."""
    rule = context.rules.process(status.application_name, status.process_name)
    return context.rules.is_managed(status.application_name) and not rule.single


def check_start(context: CommandContext) -> None:
    """Reject a start without a master or a quorum."""
    # `start --here` works too, but would run a second copy beside one on a host that is cut off.
    alternative = "Meanwhile, try 'supervisorctl start' on the host that last ran the program"
    lookup.check_master(context.view, alternative)
    lookup.check_quorum(context.view, alternative)


def starting_strategy_name(strategy: str | int) -> str:
    """Return the name of a starting strategy, or '' to use the strategy of the rules."""
    chosen = lookup.strategy(StartingStrategy, "starting", strategy)
    return chosen.name if chosen is not None else ""


def without_jobs(context: CommandContext, statuses: list[ProcessStatus]) -> list[ProcessStatus]:
    """Omit the scheduled jobs beside other processes, unless a start has to end their stop."""
    rules = _rules_of(context, statuses[0].application_name)
    jobs = {name for name in namespecs_of(statuses) if rules[name].schedule}
    if len(jobs) == len(statuses):
        return statuses
    omitted = {n for n in jobs if lookup.desired_state(context.view, "process", n) != "stopped"}
    return [each for each in statuses if lookup.name_of(each) not in omitted]


def check_not_http_server(targets: Sequence[str]) -> None:
    """Reject a command that would stop the HTTP server, and with it the hooks, on all hosts."""
    if HTTP_SERVER in targets:
        hint = (
            f"name one host, as in 'supvisors stop {HTTP_SERVER} --host HOST', or remove "
            "http_port from that host's configuration"
        )
        raise CommandRejectedError(
            "FAILED",
            f"this would stop the HTTP server and notification hooks on every host. Hint: {hint}",
        )


def check_no_agent(targets: Sequence[str]) -> None:
    """Reject a command that names the agent, which could then not reply."""
    if AGENT in targets:
        raise CommandRejectedError(
            "FAILED",
            "the agent cannot be stopped or restarted through the cluster. Hint: run 'supvisors "
            f"stop {AGENT}' or 'supvisors restart {AGENT}' on the host itself, or use "
            "supervisorctl on that host",
        )


def namespecs_of(statuses: Sequence[ProcessStatus]) -> tuple[str, ...]:
    """Return `group:name` of each process."""
    return tuple(map(lookup.name_of, statuses))


def processes_of(context: CommandContext, application: str) -> list[ProcessStatus]:
    """Return the statuses of the processes of an application."""
    return [each for each in context.view.processes if each.application_name == application]


def _rules_of(context: CommandContext, application: str) -> dict[str, ProcessRule]:
    return {
        lookup.name_of(status): context.process_rule(application, status.process_name)
        for status in processes_of(context, application)
    }


def start_order(context: CommandContext, application: str) -> dict[str, ProcessRule]:
    """Return the rules of an application's processes that its start concerns, by namespec."""
    rules = _rules_of(context, application)
    is_group = len(rules) > 1  # the start of a lone job runs it now
    return {n: r for n, r in rules.items() if r.start_sequence > 0 or (r.schedule and is_group)}


def is_ordered(context: CommandContext, application: str) -> bool:
    """Return whether the rules give an application's processes a start or stop order."""
    rules = _rules_of(context, application).values()
    has_stop_order = len({rule.stop_rank for rule in rules}) > 1
    return has_stop_order or bool(start_order(context, application))
