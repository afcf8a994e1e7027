"""Commands that start, stop and restart processes and applications.

Commands that the master executes are rejected if there is no master, and those that start a process
also need a quorum. Stopping a process and starting one on this host need neither (semantics,
section 4).

The parameter `named` is a namespec, or `group:*` for all processes of a group.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import Final

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    to_master,
)
from supvisors.agent.handlers.new_groups import check_rules_known, check_stop_lasts
from supvisors.api.roles import Role
from supvisors.api.table import HEALTHY_TIME_MAX_S
from supvisors.core import rejections
from supvisors.core.operators.commands.applications import (
    RestartApplication,
    StartAll,
    StartApplication,
    StopAll,
    StopApplication,
)
from supvisors.core.operators.commands.conflicts import Conciliate, Keep
from supvisors.core.operators.commands.move import Move
from supvisors.core.operators.commands.programs import (
    RestartPrograms,
    RollingRestart,
    StartAnyProgram,
    StartPrograms,
    StopPrograms,
)
from supvisors.core.operators.commands.shutdown import RestartCluster, ShutDownCluster
from supvisors.core.protocol.inputs import DirectCommand, MasterRequest
from supvisors.core.reconciler.model import MOVABLE_WHILE_DOWN
from supvisors.domain.model import (
    AddressState,
    ConciliationStrategy,
    Distribution,
    ExtraArgs,
    ProcessRule,
    ProcessState,
    ProcessStatus,
    StartingStrategy,
)
from supvisors.domain.patterns import PatternError, compile_pattern

#: The programs that the plugin adds.
AGENT: Final = "supvisors:supvisors"
HTTP_SERVER: Final = "supvisors_http:supvisors_http"
#: The maximum length of the extra arguments of a start, in characters.
EXTRA_ARGS_MAX: Final = 8_000


# --- processes -----------------------------------------------------------------------------


def start_args(context: CommandContext, named: str, extra_args: str, wait: bool) -> Deferred[bool]:
    """Start processes on this host, with extra arguments."""
    targets = tuple(startable_here(context, named, extra_args))
    return Deferred(lambda request: DirectCommand(request, targets, extra_args, wait))


def startable_here(context: CommandContext, named: str, extra_args: str) -> dict[str, ProcessState]:
    """Validate a start on this host, and return the state of each of its processes here."""
    view = context.view
    targets = _startable(context, named)
    counted = tuple(n for n in targets if lookup.desired_state(view, "process", n) != "surplus")
    targets = counted or targets  # the plugin explains why these cannot start
    here = {e.info.namespec: e.info.state for e in view.infos if e.address == view.local}
    missing = [name for name in targets if name not in here]
    if missing:
        raise CommandRejectedError(
            "BAD_NAME",
            f"{missing[0]} is not configured on this host ({view.local}). Hint: name a host that "
            f"has the program, with 'supvisors start {missing[0]} --host HOST'",
        )
    _check_args(context, targets, extra_args, is_here=True)
    return {name: here[name] for name in targets}


def start_process(
    context: CommandContext, strategy: str | int, named: str, extra_args: str, wait: bool
) -> Deferred[bool]:
    """Start processes on the hosts that their rules and the strategy select."""
    return _start(StartPrograms, context, strategy, _startable(context, named), extra_args, wait)


def start_any_process(
    context: CommandContext, strategy: str | int, pattern: str, extra_args: str, wait: bool
) -> Deferred[str]:
    """Start the first matching process that is down and can start, and return its namespec.

    The master chooses, so that two simultaneous calls start different processes.
    """
    chosen = _starting_strategy_name(strategy)
    _check_args(context, (), extra_args)
    try:
        matches = compile_pattern(pattern).matches
    except PatternError as error:
        raise CommandRejectedError(
            "BAD_ARGUMENTS", rejections.bad_pattern(pattern, error)
        ) from None
    _check_start(context)

    candidates = list(filter(matches, _names(context.view.processes)))
    for group in dict.fromkeys(name.partition(":")[0] for name in candidates):
        check_rules_known(context, group)
    _check_role(context, candidates, extra_args)
    keeps = _keeps_args(context, candidates, extra_args)

    request = StartAnyProgram(
        pattern=pattern, strategy=chosen, extra_args=extra_args, keeps_arguments=keeps
    )
    return Deferred(lambda request_id: MasterRequest(request_id, request, wait), str)


def restart_process(
    context: CommandContext, strategy: str | int, named: str, extra_args: str, wait: bool
) -> Deferred[bool]:
    """Stop processes on all hosts, then start them where their rules and the strategy select."""
    targets = _restartable(context, named)
    return _start(RestartPrograms, context, strategy, targets, extra_args, wait)


def _start(
    kind: type[StartPrograms | RestartPrograms],
    context: CommandContext,
    strategy: str | int,
    targets: tuple[str, ...],
    extra_args: str,
    wait: bool,
    address: str = "",
) -> Deferred[bool]:
    chosen = _starting_strategy_name(strategy)
    keeps = _keeps_args(context, targets, extra_args) and address in ("", context.view.local)
    _check_args(context, targets, extra_args, is_here=keeps)
    _check_start(context)
    command = kind(
        targets, strategy=chosen, address=address, extra_args=extra_args, keeps_arguments=keeps
    )
    return to_master(command, wait)


def stop_process(context: CommandContext, named: str, wait: bool) -> Deferred[bool]:
    """Stop processes on every host where they run."""
    check_stop_lasts(context, named)
    targets = _names(_unordered(context, named))
    _check_not_internal(targets)
    if not any(_is_present(context, name) or _may_start(context, name) for name in targets):
        text = f"{', '.join(targets)} is not running on any host: there is nothing to stop"
        raise CommandRejectedError("NOT_RUNNING", text)
    return to_master(StopPrograms(targets), wait)


def restart_in_batches(
    context: CommandContext,
    named: str,
    strategy: str | int,
    at_a_time: int,
    wait: bool,
    healthy_s: int,
) -> Deferred[bool]:
    """Request a rolling restart. With a starting strategy, each process is placed again."""
    targets = _restartable(context, named)
    if at_a_time < 1:
        raise CommandRejectedError(
            "BAD_ARGUMENTS",
            f"cannot restart {at_a_time} processes at a time: the number must be 1 or more",
        )
    if not 0 <= healthy_s <= HEALTHY_TIME_MAX_S:
        text = f"invalid healthy time {healthy_s}: it must be from 0 to {HEALTHY_TIME_MAX_S} s"
        raise CommandRejectedError("BAD_ARGUMENTS", text)
    if (chosen := _starting_strategy_name(strategy)) == StartingStrategy.LOCAL:
        text = "'rolling' cannot be combined with the strategy LOCAL. Hint: use 'supvisors move'"
        raise CommandRejectedError("INCORRECT_PARAMETERS", text)

    running = tuple(name for name in targets if _is_present(context, name))
    if not running:
        raise CommandRejectedError(
            "NOT_RUNNING",
            f"{named} is not running on any host. Hint: start it with 'supvisors start {named}'",
        )

    _check_start(context)
    return to_master(RollingRestart(running, at_a_time, healthy_s, strategy=chosen), wait)


# --- the copy on one host ------------------------------------------------------------------


def start_on_host(
    context: CommandContext, named: str, address: str, extra_args: str, wait: bool
) -> Deferred[bool]:
    """Start processes on one host."""
    targets = _startable(context, named)
    _check_on_host(context, targets, address)
    return _start(StartPrograms, context, "", targets, extra_args, wait, address)


def restart_on_host(
    context: CommandContext, named: str, address: str, extra_args: str, wait: bool
) -> Deferred[bool]:
    """Restart a process on the host `address`; for a group, its processes that run there."""
    targets = _startable(context, named)
    _check_on_host(context, targets, address)
    if len(targets) > 1:
        there = _names([s for s in lookup.processes(context.view, named) if address in s.addresses])
        targets = tuple(name for name in targets if name in there)
    if not targets:
        raise CommandRejectedError(
            "NOT_RUNNING",
            f"no enabled process of {named} is running on {address}. Hint: run 'supvisors start "
            f"{named} --host {address}'",
        )
    return _start(RestartPrograms, context, "", targets, extra_args, wait, address)


def stop_on_host(context: CommandContext, named: str, address: str, wait: bool) -> Deferred[bool]:
    """Stop processes on the host `address` only.

    A process that runs on several hosts need not be running there; it is then kept stopped.
    """
    check_stop_lasts(context, named)
    statuses = _unordered(context, named)
    lookup.check_address(context.addresses, address)
    _check_no_agent(_names(statuses))

    (state,) = (each.state for each in context.addresses if each.address_name == address)
    is_reachable = state is AddressState.RUNNING
    if is_reachable:
        statuses = [s for s in statuses if _is_configured(context, lookup.name_of(s), address)]
    if not statuses:
        text = f"{named} is not configured on {address}. Hint: see 'supvisors why {named}'"
        raise CommandRejectedError("FAILED", text)

    targets = _names([s for s in statuses if address in s.addresses or _has_replicas(context, s)])
    if targets:
        return to_master(StopPrograms(targets, address), wait)

    if is_reachable:
        raise CommandRejectedError("NOT_RUNNING", f"{named} is not running on {address}")
    text = (
        f"{named} cannot be stopped on {address}, because that host is {state.name}. Hint: run "
        "'supvisors status' to see why"
    )
    raise CommandRejectedError("FAILED", text)


def move_process(context: CommandContext, named: str, address: str, wait: bool) -> Deferred[bool]:
    """Move a single-instance process to the host `address`.

    For a group, move all of its single-instance processes that are running, are being retried, or
    wait for a host that is shut down.
    """
    check_rules_known(context, named)
    statuses = _without_jobs(context, lookup.processes(context.view, named))
    singles = (each for each in statuses if not _has_replicas(context, each))
    movable = [each for each in singles if each.addresses or _is_coming_back(context, each)]
    targets = _names(movable or statuses)  # the master explains why these cannot be moved
    _check_on_host(context, targets, address)
    return to_master(Move(targets, address), wait)


def keep_copy(context: CommandContext, named: str, address: str, wait: bool) -> Deferred[bool]:
    """Keep processes that run on too many hosts on `address`, and stop them everywhere else."""
    statuses = lookup.processes(context.view, named)
    if address == "*" and not context.rules.application(statuses[0].application_name).is_colocated:
        address = ""  # the master chooses a host for each process
    else:
        lookup.check_address(context.addresses, address)

    targets = tuple(name for name in _names(statuses) if name in context.view.conflicts)
    if not targets:
        raise CommandRejectedError("FAILED", rejections.not_in_conflict(named))

    group = statuses[0].application_name
    is_together = context.rules.application(group).distribution is Distribution.SINGLE_INSTANCE
    if is_together and any(address in each.addresses for each in statuses):
        statuses = lookup.processes(context.view, f"{group}:*")  # or the application would be split
        if not all(address in each.addresses for each in statuses if each.addresses):
            return move_process(context, f"{group}:*", address, wait)
        targets = tuple(name for name in _names(statuses) if name in context.view.conflicts)

    lookup.check_master(context.view)
    return to_master(Keep(targets, address), wait)


def _check_on_host(context: CommandContext, targets: Sequence[str], address: str) -> None:
    lookup.check_address(context.addresses, address)
    _check_no_agent(targets)
    _check_start(context)


def _is_configured(context: CommandContext, name: str, address: str) -> bool:
    return any(each.address == address for each in context.infos(name))


def _has_replicas(context: CommandContext, status: ProcessStatus) -> bool:
    rule = context.rules.process(status.application_name, status.process_name)
    return context.rules.is_managed(status.application_name) and not rule.single


def _is_coming_back(context: CommandContext, status: ProcessStatus) -> bool:
    found = context.why(lookup.name_of(status))
    return found is not None and any(each.reason in MOVABLE_WHILE_DOWN for each in found.slots)


# --- applications --------------------------------------------------------------------------


def start_application(
    context: CommandContext, strategy: str | int, name: str, wait: bool
) -> Deferred[bool]:
    """Start an application's processes in the start sequence that its rules define."""
    _check_sequence(context, name)
    chosen = _starting_strategy_name(strategy)
    _check_start(context)
    return to_master(StartApplication((name,), strategy=chosen), wait)


def restart_application(
    context: CommandContext, strategy: str | int, name: str, wait: bool
) -> Deferred[bool]:
    """Stop an application's processes in their stop sequence, then start them in sequence."""
    _check_sequence(context, name)
    chosen = _starting_strategy_name(strategy)
    _check_start(context)
    return to_master(RestartApplication((name,), strategy=chosen), wait)


def stop_application(context: CommandContext, name: str, wait: bool) -> Deferred[bool]:
    """Stop an application's processes on all hosts, in the stop sequence that its rules define."""
    _check_managed(context, name)
    targets = _names(_processes_of(context, name))

    is_planned = any(plan.application == name for plan in context.view.plans)
    is_held = all(
        lookup.desired_state(context.view, "process", each) == "stopped" for each in targets
    )
    runs = any(status.addresses for status in _processes_of(context, name))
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
    _check_start(context)
    return to_master(StartAll(), wait)


def stop_all_applications(context: CommandContext, wait: bool) -> Deferred[bool]:
    """Stop every managed application, in the applications' stop sequence."""
    if context.view.master is None:  # without a master, stop all at once and ignore stop_sequence
        managed = [
            s for s in context.view.processes if context.rules.is_managed(s.application_name)
        ]
        return to_master(StopPrograms(_names(managed), is_for_all=True), wait)
    lookup.check_master(context.view)
    return to_master(StopAll(), wait)


# --- conflicts and the whole system --------------------------------------------------------


def conciliate(context: CommandContext, strategy: str | int) -> Deferred[bool]:
    """Resolve all conflicts (processes that run on too many hosts) with the given strategy."""
    chosen = lookup.strategy(ConciliationStrategy, "conciliation", strategy)
    chosen = chosen or context.strategies.conciliation
    if chosen is None or chosen is ConciliationStrategy.USER:
        raise CommandRejectedError("BAD_ARGUMENTS", rejections.USER_STRATEGY)
    if not context.view.conflicts:
        raise CommandRejectedError("FAILED", rejections.NO_CONFLICT)
    lookup.check_master(context.view)
    return to_master(Conciliate(strategy=chosen), wait=False)


def restart(context: CommandContext) -> Deferred[bool]:
    """Stop all applications in their stop sequence, then restart every supervisord."""
    lookup.check_master(context.view)
    return to_master(RestartCluster(), wait=False)


def shutdown(context: CommandContext) -> Deferred[bool]:
    """Stop all applications in their stop sequence, then shut down every supervisord."""
    lookup.check_master(context.view)
    return to_master(ShutDownCluster(), wait=False)


# --- helpers ---------------------------------------------------------------------------


def _check_start(context: CommandContext) -> None:
    lookup.check_master(context.view)
    lookup.check_quorum(context.view)


def _starting_strategy_name(strategy: str | int) -> str:
    """Return the name of a starting strategy, or '' to use the strategy of the rules."""
    chosen = lookup.strategy(StartingStrategy, "starting", strategy)
    return chosen.name if chosen is not None else ""


def _check_args(
    context: CommandContext, targets: Sequence[str], extra_args: str, *, is_here: bool = False
) -> None:
    if len(extra_args) > EXTRA_ARGS_MAX:
        raise CommandRejectedError(
            "BAD_ARGUMENTS",
            f"the extra arguments are too long: the limit is {EXTRA_ARGS_MAX} characters",
        )
    try:
        shlex.split(extra_args)
    except ValueError as error:
        text = f"the extra arguments are invalid ({error}). Hint: quote them as for a shell"
        raise CommandRejectedError("INCORRECT_PARAMETERS", text) from None

    _check_role(context, targets, extra_args)
    if not extra_args:
        return
    for name in targets:
        if reason := rejections.extra_arguments(name, _allowed(context, name), is_here=is_here):
            raise CommandRejectedError("FAILED", reason)


def _check_role(context: CommandContext, targets: Sequence[str], extra_args: str) -> None:
    """Reject arguments that could give the role `operate` the rights of a program's user."""
    if not extra_args or context.role is not Role.OPERATE:
        return
    for name in targets:
        group, _, process = name.partition(":")
        if context.rules.process(group, process).extra_args is None:
            raise CommandRejectedError(
                "FORBIDDEN",
                f"extra arguments for {name} require the role admin. Hint: use a token with that "
                "role, or set extra_args to local or all in the program's rule",
            )


def _allowed(context: CommandContext, name: str) -> ExtraArgs:
    group, _, process = name.partition(":")
    return context.rules.process(group, process).extra_args or context.strategies.extra_args


def _keeps_args(context: CommandContext, targets: Sequence[str], extra_args: str) -> bool:
    """Return whether an operator on this host gave extra arguments that must stay on it."""
    is_local = (_allowed(context, name) is ExtraArgs.LOCAL for name in targets)
    return bool(extra_args) and not context.console and all(is_local)


def _without_jobs(context: CommandContext, statuses: list[ProcessStatus]) -> list[ProcessStatus]:
    """Omit the scheduled jobs beside other processes, unless a start has to end their stop."""
    rules = _rules_of(context, statuses[0].application_name)
    jobs = {name for name in _names(statuses) if rules[name].schedule}
    if len(jobs) == len(statuses):
        return statuses
    omitted = {n for n in jobs if lookup.desired_state(context.view, "process", n) != "stopped"}
    return [each for each in statuses if lookup.name_of(each) not in omitted]


def _startable(context: CommandContext, named: str) -> tuple[str, ...]:
    """Return the namespecs of the matching processes that are not disabled.

    Raises:
        CommandRejectedError: no process matches, or all matching ones are disabled.
    """
    check_rules_known(context, named)
    targets = _names(_without_jobs(context, _unordered(context, named)))
    enabled = tuple(
        n for n in targets if lookup.desired_state(context.view, "process", n) != "disabled"
    )
    if enabled:
        return enabled
    raise CommandRejectedError("FAILED", rejections.disabled(named))


def _restartable(context: CommandContext, named: str) -> tuple[str, ...]:
    """Return the namespecs of the matching processes that are enabled or running.

    The master does not restart a disabled process that is running, but names it in its result.

    Raises:
        CommandRejectedError: all matching processes are disabled, or one is the agent or the HTTP
            server.
    """
    startable = _startable(context, named)
    targets = _names(_without_jobs(context, lookup.processes(context.view, named)))
    _check_not_internal(targets)
    return tuple(name for name in targets if name in startable or _is_present(context, name))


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


def _check_not_internal(targets: Sequence[str]) -> None:
    """Reject a command that would stop the HTTP servers or the agents.

    Stopped agents could neither reply to the command nor be started through the cluster again.
    """
    check_not_http_server(targets)
    _check_no_agent(targets)


def _check_no_agent(targets: Sequence[str]) -> None:
    if AGENT in targets:
        raise CommandRejectedError(
            "FAILED",
            "the agent cannot be stopped or restarted through the cluster. Hint: run 'supvisors "
            f"stop {AGENT}' or 'supvisors restart {AGENT}' on the host itself, or use "
            "supervisorctl on that host",
        )


def _may_start(context: CommandContext, name: str) -> bool:
    """Return whether a process that is not known to be running might still be started.

    If so, a stop command is useful, because it prevents or ends that start.
    """
    if context.may_run_unreported(name):
        return True
    if any(name in plan.active or name in plan.waiting for plan in context.view.plans):
        return True
    is_managed = context.rules.is_managed(name.partition(":")[0])
    return is_managed and lookup.desired_state(context.view, "process", name) != "stopped"


def _is_present(context: CommandContext, name: str) -> bool:
    return any(each.addresses for each in context.view.processes if lookup.name_of(each) == name)


def _names(statuses: Sequence[ProcessStatus]) -> tuple[str, ...]:
    return tuple(map(lookup.name_of, statuses))


def _processes_of(context: CommandContext, application: str) -> list[ProcessStatus]:
    return [each for each in context.view.processes if each.application_name == application]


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


def _unordered(context: CommandContext, named: str) -> list[ProcessStatus]:
    """Return the matching processes. To ignore an application's order, `named` needs its `:*`."""
    found = lookup.processes(context.view, named)
    if ":" not in named and len(found) > 1 and is_ordered(context, named):
        raise CommandRejectedError(
            "BAD_NAME",
            f"{named} is an application with a start or stop order, which this command would "
            f"ignore. Hint: name one process, or use '{named}:*' for all of them at once",
        )
    return found


def _rules_of(context: CommandContext, application: str) -> dict[str, ProcessRule]:
    return {
        lookup.name_of(status): context.process_rule(application, status.process_name)
        for status in _processes_of(context, application)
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
