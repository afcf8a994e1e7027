"""Starts, stops and restarts whatever a name refers to, for the command line, `top` and the web UI.

A name is a process (`group:name`), all processes of a group at once (`group:*`), or an application,
whose start and stop order then applies. The previews in `what_if` call the same handlers.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from functools import partial

from supvisors.agent.handlers import applications, lookup, targets
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    Parallel,
    Verified,
    to_master,
)
from supvisors.agent.handlers.new_groups import check_rules_known, check_stop_lasts
from supvisors.agent.handlers.outcome import UP_STATES, StateVerifier
from supvisors.agent.handlers.targets import (
    EXTRA_ARGS_MAX,
    check_no_agent,
    check_not_http_server,
    check_on_host,
    check_start,
    has_replicas,
    is_ordered,
    namespecs_of,
    starting_strategy_name,
    without_jobs,
)
from supvisors.api.results import ControlBody
from supvisors.api.roles import Role
from supvisors.api.table import HEALTHY_TIME_MAX_S, exclusive_pair
from supvisors.core import rejections
from supvisors.core.operators.commands.programs import (
    RestartPrograms,
    RollingRestart,
    StartAnyProgram,
    StartPrograms,
    StopPrograms,
)
from supvisors.core.protocol.inputs import DirectCommand, MasterRequest, RemoteQuery
from supvisors.core.reconciler.model import Reason
from supvisors.core.rulebook import rule_of
from supvisors.domain.model import AddressState, ProcessState, ProcessStatus
from supvisors.domain.patterns import PatternError, compile_pattern
from supvisors.domain.rules import ExtraArgs, StartingStrategy
from supvisors.domain.runs import ProgramKind
from supvisors.text.signal_names import signal_name
from supvisors.text.unknown_names import listed


def start_programs(
    context: CommandContext,
    name: str,
    strategy: str | int,
    address: str,
    extra_args: str,
    here: bool,
    wait: bool,
) -> Verified:
    """Start processes or an application, and succeed also if they were running already."""
    request = partial(_start_request, context, name, strategy, address, extra_args, here, wait)
    names = lookup.namespecs(context.view, name)
    if not address and (ordered := targets.start_order(context, name)):
        # The start of a running application does not repeat a one-shot program that has completed.
        statuses = context.why_application(name).items()
        done = {each for each, status in statuses if status and status.reason == Reason.COMPLETED}
        names = [each for each, rule in ordered.items() if not rule.wait_exit and each not in done]
    names = [each for each in names if not context.rules.process(*each.split(":", 1)).schedule]
    held = ("disabled", "surplus")
    enabled = [n for n in names if lookup.desired_state(context.view, "process", n) not in held]
    host = context.view.local if here and _is_direct(context, name) else address
    verifier = StateVerifier(name, enabled, host, wait)
    return Verified(request, "ALREADY_STARTED", partial(verifier.of_start, extra_args))


def stop_programs(context: CommandContext, name: str, address: str, wait: bool) -> Verified:
    """Stop processes or an application, and succeed also if they were stopped already."""
    verifier = StateVerifier(name, lookup.namespecs(context.view, name), address, wait)
    request = partial(_stop_request, context, name, address, wait)
    return Verified(request, "NOT_RUNNING", verifier.of_stop)


def restart_programs(
    context: CommandContext,
    name: str,
    strategy: str | int,
    address: str,
    extra_args: str,
    rolling: int,
    wait: bool,
    healthy_s: int,
) -> Verified:
    """Stop processes or an application, and then start them."""
    verifier = StateVerifier(name, lookup.namespecs(context.view, name), address, wait)
    request = partial(
        _restart_request, context, name, strategy, address, extra_args, rolling, wait, healthy_s
    )
    return Verified(request, None, verifier.of_restart)


def signal_programs(
    context: CommandContext, name: str, signal: str | int, address: str
) -> Parallel[ControlBody]:
    """Send a signal to every running copy. This needs no master."""
    try:
        known = signal_name(signal)
    except ValueError as error:
        raise CommandRejectedError("BAD_ARGUMENTS", str(error)) from None
    if address:
        lookup.check_address(context.addresses, address)
    found = {lookup.name_of(s): s for s in lookup.processes(context.view, lookup.as_namespec(name))}
    if targets.AGENT in found or targets.HTTP_SERVER in found:
        text = f"cannot signal {name}, which is part of Supvisors. Hint: use 'supvisors restart'"
        raise CommandRejectedError("FAILED", text)

    # A reload of the application must not drop its address. Only a name for it alone selects it.
    if others := {each: found[each] for each in found if not _is_floating_address(context, each)}:
        found = others

    query = partial(RemoteQuery, action="signal", argument=known)
    parts = {
        f"{namespec} on {host}": partial(query, address=host, namespec=namespec)
        for namespec, status in found.items()
        for host in status.addresses
        if address in ("", host)
    }
    if not parts:
        text = f"{name} is not running on {address or 'any host'}. Hint: see 'supvisors why {name}'"
        raise CommandRejectedError("NOT_RUNNING", text)

    def result(errors: Mapping[str, CommandRejectedError]) -> ControlBody:
        sent = [copy for copy in parts if copy not in errors]
        text = f"sent {known} to {listed(sent) if sent else 'no process'}"
        if not errors:
            return {"changed": True, "message": text, "notes": []}
        hint = f"see 'supvisors status', then run 'supvisors signal {known} {name} --host HOST'"
        failed = listed([f"{copy} ({error.text})" for copy, error in errors.items()])
        raise CommandRejectedError("FAILED", f"{text}; failed for {failed}. Hint: {hint}")

    return Parallel(parts, result)


def _is_floating_address(context: CommandContext, namespec: str) -> bool:
    return any(each.info.kind is ProgramKind.FLOATING_ADDRESS for each in context.infos(namespec))


def _start_request(
    context: CommandContext,
    name: str,
    strategy: str | int,
    address: str,
    extra_args: str,
    here: bool,
    wait: bool,
) -> Deferred[bool]:
    _check_exclusive(address=address != "", here=here, strategy=strategy != "")

    if address:
        named = _processes(context, name, "address")
        return start_on_host(context, named, address, extra_args, wait)

    if extra_args:
        name = _processes(context, name, "args")
    if here and _is_direct(context, name):
        states = startable_here(context, lookup.as_namespec(name), extra_args)
        down = tuple(each for each, state in states.items() if state not in UP_STATES)
        if not down:
            raise CommandRejectedError("ALREADY_STARTED", f"{name} is already running")
        return Deferred(lambda request: DirectCommand(request, down, extra_args, wait))

    strategy = "LOCAL" if here else strategy
    if targets.start_order(context, name):
        return applications.start_application(context, strategy, name, wait)
    return start_process(context, strategy, lookup.as_namespec(name), extra_args, wait)


def _stop_request(context: CommandContext, name: str, address: str, wait: bool) -> Deferred[bool]:
    if address:
        return stop_on_host(context, _processes(context, name, "address"), address, wait)
    if ":" in name or not context.rules.is_managed(name):
        return stop_process(context, lookup.as_namespec(name), wait)
    return applications.stop_application(context, name, wait)


def _restart_request(
    context: CommandContext,
    name: str,
    strategy: str | int,
    address: str,
    extra_args: str,
    rolling: int,
    wait: bool,
    healthy_s: int,
) -> Deferred[bool]:
    _check_exclusive(
        address=address != "", strategy=strategy != "", rolling=rolling != 0, args=extra_args != ""
    )

    if rolling:
        named = lookup.as_namespec(name)
        return restart_in_batches(context, named, strategy, rolling, wait, healthy_s)
    if address:
        named = _processes(context, name, "address")
        return restart_on_host(context, named, address, extra_args, wait)
    if extra_args or not targets.is_ordered(context, name):
        named = _processes(context, name, "args")
        return restart_process(context, strategy, named, extra_args, wait)

    if not targets.start_order(context, name):
        raise CommandRejectedError(
            "FAILED",
            f"the rules give {name} a stop order but no start order, so it cannot be restarted. "
            f"Hint: run 'supvisors stop {name}' and 'supvisors start {name}', or restart "
            f"'{name}:*' to ignore the order",
        )
    return applications.restart_application(context, strategy, name, wait)


def _is_direct(context: CommandContext, name: str) -> bool:
    """Return whether `here` bypasses the master, which only the caller's own agent can do."""
    return not context.console and not lookup.is_application(context.view, context.rules, name)


def _check_exclusive(**is_given: bool) -> None:
    if pair := exclusive_pair(**is_given):
        text = f"'{pair[0]}' cannot be combined with '{pair[1]}'"
        raise CommandRejectedError("INCORRECT_PARAMETERS", text)


def _processes(context: CommandContext, name: str, parameter: str) -> str:
    """Return the namespec for a parameter that ignores an application's order, if it has none."""
    is_several = len(lookup.namespecs(context.view, name)) > 1
    if is_several and targets.is_ordered(context, name):
        raise CommandRejectedError(
            "INCORRECT_PARAMETERS",
            f"'{parameter}' applies to processes, and {name} is an application with a start or "
            f"stop order. Hint: name one process, or use '{name}:*' for all of them at once",
        )
    return lookup.as_namespec(name)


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
    context = context.about(named)
    return _start(StartPrograms, context, strategy, _startable(context, named), extra_args, wait)


def start_any_process(
    context: CommandContext, strategy: str | int, pattern: str, extra_args: str, wait: bool
) -> Deferred[str]:
    """Start the first matching process that is down and can start, and return its namespec.

    The master chooses, so that two simultaneous calls start different processes.
    """
    chosen = starting_strategy_name(strategy)
    _check_args(context, (), extra_args)
    try:
        matches = compile_pattern(pattern).matches
    except PatternError as error:
        raise CommandRejectedError(
            "BAD_ARGUMENTS", rejections.bad_pattern(pattern, error)
        ) from None
    check_start(context)

    candidates = list(filter(matches, namespecs_of(context.view.processes)))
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
    context = context.about(named)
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
    chosen = starting_strategy_name(strategy)
    keeps = _keeps_args(context, targets, extra_args) and address in ("", context.view.local)
    _check_args(context, targets, extra_args, is_here=keeps)
    check_start(context)
    command = kind(
        targets, strategy=chosen, address=address, extra_args=extra_args, keeps_arguments=keeps
    )
    return to_master(command, wait)


def stop_process(context: CommandContext, named: str, wait: bool) -> Deferred[bool]:
    """Stop processes on every host where they run."""
    context = context.about(named)
    check_stop_lasts(context, named)
    targets = namespecs_of(_unordered(context, named))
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
    if (chosen := starting_strategy_name(strategy)) == StartingStrategy.LOCAL:
        text = "'rolling' cannot be combined with the strategy LOCAL. Hint: use 'supvisors move'"
        raise CommandRejectedError("INCORRECT_PARAMETERS", text)

    running = tuple(name for name in targets if _is_present(context, name))
    if not running:
        raise CommandRejectedError(
            "NOT_RUNNING",
            f"{named} is not running on any host. Hint: start it with 'supvisors start {named}'",
        )

    check_start(context)
    return to_master(RollingRestart(running, at_a_time, healthy_s, strategy=chosen), wait)


def start_on_host(
    context: CommandContext, named: str, address: str, extra_args: str, wait: bool
) -> Deferred[bool]:
    """Start processes on one host."""
    targets = _startable(context, named)
    check_on_host(context, targets, address)
    return _start(StartPrograms, context, "", targets, extra_args, wait, address)


def restart_on_host(
    context: CommandContext, named: str, address: str, extra_args: str, wait: bool
) -> Deferred[bool]:
    """Restart a process on the host `address`; for a group, its processes that run there."""
    targets = _startable(context, named)
    check_on_host(context, targets, address)
    if len(targets) > 1:
        there = namespecs_of(
            [s for s in lookup.processes(context.view, named) if address in s.addresses]
        )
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
    state = lookup.check_address(context.addresses, address)
    check_no_agent(namespecs_of(statuses))

    is_reachable = state is AddressState.RUNNING
    if is_reachable:
        statuses = [s for s in statuses if _is_configured(context, lookup.name_of(s), address)]
    if not statuses:
        text = f"{named} is not configured on {address}. Hint: see 'supvisors why {named}'"
        raise CommandRejectedError("FAILED", text)

    targets = namespecs_of(
        [s for s in statuses if address in s.addresses or has_replicas(context, s)]
    )
    if targets:
        return to_master(StopPrograms(targets, address), wait)

    if is_reachable:
        raise CommandRejectedError("NOT_RUNNING", f"{named} is not running on {address}")
    text = (
        f"{named} cannot be stopped on {address}, because that host is {state.name}. Hint: run "
        "'supvisors status' to see why"
    )
    raise CommandRejectedError("FAILED", text)


def _is_configured(context: CommandContext, name: str, address: str) -> bool:
    return any(each.address == address for each in context.infos(name))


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
        if rule_of(context.rules, name).extra_args is None:
            raise CommandRejectedError(
                "FORBIDDEN",
                f"extra arguments for {name} require the role admin. Hint: use a token with that "
                "role, or set extra_args to local or all in the program's rule",
            )


def _allowed(context: CommandContext, name: str) -> ExtraArgs:
    return rule_of(context.rules, name).extra_args or context.strategies.extra_args


def _keeps_args(context: CommandContext, targets: Sequence[str], extra_args: str) -> bool:
    """Return whether an operator on this host gave extra arguments that must stay on it."""
    is_local = (_allowed(context, name) is ExtraArgs.LOCAL for name in targets)
    return bool(extra_args) and not context.console and all(is_local)


def _startable(context: CommandContext, named: str) -> tuple[str, ...]:
    """Return the namespecs of the matching processes that are not disabled.

    Raises:
        CommandRejectedError: no process matches, or all matching ones are disabled.
    """
    check_rules_known(context, named)
    targets = namespecs_of(without_jobs(context, _unordered(context, named)))
    if enabled := lookup.enabled(context.view, targets):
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
    targets = namespecs_of(without_jobs(context, lookup.processes(context.view, named)))
    _check_not_internal(targets)
    return tuple(name for name in targets if name in startable or _is_present(context, name))


def _check_not_internal(targets: Sequence[str]) -> None:
    """Reject a command that would stop the HTTP servers or the agents.

    Stopped agents could neither reply to the command nor be started through the cluster again.
    """
    check_not_http_server(targets)
    check_no_agent(targets)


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
