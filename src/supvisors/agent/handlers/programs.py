"""Starts, stops and restarts whatever a name refers to, for the command line, `top` and the web UI.

A name is a process (`group:name`), all processes of a group at once (`group:*`), or an application,
whose start and stop order then applies. The previews in `what_if` call the same handlers.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Final

from supvisors.agent.handlers import control, lookup
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    Parallel,
    Verified,
)
from supvisors.agent.handlers.new_groups import check_rules_known
from supvisors.agent.handlers.outcome import UP_STATES, StateVerifier
from supvisors.api.results import ControlBody
from supvisors.api.table import exclusive_pair
from supvisors.core import rejections
from supvisors.core.operators.commands.scale import Scale
from supvisors.core.protocol.inputs import DirectCommand, MasterRequest, RemoteQuery
from supvisors.core.reconciler.model import Reason, State
from supvisors.domain.runs import ProgramKind
from supvisors.text.signal_names import signal_name
from supvisors.text.unknown_names import listed, unknown_name

_IDLE: Final = (State.STOPPED, State.STOPPED_BY_OPERATOR, State.DISABLED)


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
    if not address and (ordered := control.start_order(context, name)):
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
    if control.AGENT in found or control.HTTP_SERVER in found:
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


def scale(context: CommandContext, name: str, count: int, wait: bool) -> Deferred[ControlBody]:
    """Set how many of a program's `numprocs` processes may run."""
    group = name.partition(":")[0]
    program = name if ":" in name else f"{name}:{name}"
    infos = (each.info for each in context.view.infos if each.info.program)
    programs = {info.namespec: f"{info.group}:{info.program}" for info in infos}
    names = [each for each in programs if programs[each] == program]
    if not names:
        text = unknown_name("program", name, set(programs.values()), programs)
        raise CommandRejectedError("BAD_NAME", text)
    check_rules_known(context, group)
    if not context.rules.is_managed(group):
        raise CommandRejectedError(
            "FAILED",
            f"cannot scale {program}: {group} is not in the rules. Hint: add 'failover = spread' "
            "to its section on every host, then run 'supvisors cluster update'",
        )
    if not 0 <= count <= len(names):
        raise CommandRejectedError(
            "BAD_ARGUMENTS", rejections.bad_count(program, count, len(names))
        )
    lookup.check_master(context.view)
    lookup.check_quorum(context.view)

    def result(_: str) -> ControlBody:
        found = context.why_application(group) if wait else {}
        idle = [
            n
            for n in names
            if (s := found.get(n)) and s.state in _IDLE and s.reason != Reason.SURPLUS
        ]
        note = (
            f"scaling does not start the stopped {listed(idle)}. Hint: see 'supvisors why {group}'"
        )
        text = f"{program} is scaled to {count} of {len(names)}"
        return {"changed": True, "message": text, "notes": [note] if idle else []}

    request = Scale((program,), count)
    return Deferred(lambda request_id: MasterRequest(request_id, request, wait), result)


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
        return control.start_on_host(context, named, address, extra_args, wait)

    if extra_args:
        name = _processes(context, name, "args")
    if here and _is_direct(context, name):
        states = control.startable_here(context, lookup.as_namespec(name), extra_args)
        down = tuple(each for each, state in states.items() if state not in UP_STATES)
        if not down:
            raise CommandRejectedError("ALREADY_STARTED", f"{name} is already running")
        return Deferred(lambda request: DirectCommand(request, down, extra_args, wait))

    strategy = "LOCAL" if here else strategy
    if control.start_order(context, name):
        return control.start_application(context, strategy, name, wait)
    return control.start_process(context, strategy, lookup.as_namespec(name), extra_args, wait)


def _stop_request(context: CommandContext, name: str, address: str, wait: bool) -> Deferred[bool]:
    if address:
        return control.stop_on_host(context, _processes(context, name, "address"), address, wait)
    if ":" in name or not context.rules.is_managed(name):
        return control.stop_process(context, lookup.as_namespec(name), wait)
    return control.stop_application(context, name, wait)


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
        return control.restart_in_batches(context, named, strategy, rolling, wait, healthy_s)
    if address:
        named = _processes(context, name, "address")
        return control.restart_on_host(context, named, address, extra_args, wait)
    if extra_args or not control.is_ordered(context, name):
        named = _processes(context, name, "args")
        return control.restart_process(context, strategy, named, extra_args, wait)

    if not control.start_order(context, name):
        raise CommandRejectedError(
            "FAILED",
            f"the rules give {name} a stop order but no start order, so it cannot be restarted. "
            f"Hint: run 'supvisors stop {name}' and 'supvisors start {name}', or restart "
            f"'{name}:*' to ignore the order",
        )
    return control.restart_application(context, strategy, name, wait)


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
    if is_several and control.is_ordered(context, name):
        raise CommandRejectedError(
            "INCORRECT_PARAMETERS",
            f"'{parameter}' applies to processes, and {name} is an application with a start or "
            f"stop order. Hint: name one process, or use '{name}:*' for all of them at once",
        )
    return lookup.as_namespec(name)
