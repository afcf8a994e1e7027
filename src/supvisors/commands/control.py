"""Commands that start, stop and restart.

Must not touch: where something is started and in which order: the master decides that.
Invariants: what only a master does is refused without one, and what starts something without a
quorum; stops and starts on this very address need neither (semantics, section 4).
Tests: tests/commands/test_control.py, tests/live/test_rpc.py.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from supvisors.commands import lookup
from supvisors.commands.context import CommandContext, CommandRejectedError, Deferred
from supvisors.core import refusals
from supvisors.core.cluster.intents import HELD
from supvisors.core.inputs import DirectCommand, MasterRequest
from supvisors.core.messages import Request, RequestVerb
from supvisors.model import ConciliationStrategy, ProcessStatus, StartingStrategy

#: The programs that the plugin adds.
AGENT: Final = "supvisors:supvisors"
DOOR: Final = "supvisors_http:supvisors_http"
#: Longest extra arguments of a start, in characters.
EXTRA_ARGS_MAX: Final = 8_000


# --- processes -----------------------------------------------------------------------------


def start_args(context: CommandContext, named: str, extra_args: str, wait: bool) -> Deferred:
    """Start processes of this very address, with arguments added."""
    view = context.view
    meant = _startable(context, named)
    here = [each.info.namespec for each in view.infos if each.address == view.local]
    missing = [name for name in meant if name not in here]
    if missing:
        raise CommandRejectedError(
            "BAD_NAME",
            f"{missing[0]} is not configured on this host ({view.local}). Hint: run the command on "
            "a host that has the program",
        )
    _check_args(context, meant, extra_args, is_here=True)
    return Deferred(lambda request: DirectCommand(request, "start", meant, extra_args, wait))


def start_process(
    context: CommandContext, strategy: str | int, named: str, extra_args: str, wait: bool
) -> Deferred:
    """Start processes where their rules and the strategy say."""
    return _start("start_process", context, strategy, _startable(context, named), extra_args, wait)


def restart_process(
    context: CommandContext, strategy: str | int, named: str, extra_args: str, wait: bool
) -> Deferred:
    """Stop processes everywhere, then start them where their rules and the strategy say."""
    meant = _restartable(context, named)
    return _start("restart_process", context, strategy, meant, extra_args, wait)


def _start(
    verb: RequestVerb,
    context: CommandContext,
    strategy: str | int,
    meant: tuple[str, ...],
    extra_args: str,
    wait: bool,
) -> Deferred:
    chosen = _starting(strategy)
    _check_args(context, meant, extra_args)
    _check_start(context)
    return _request(verb, wait, names=meant, strategy=chosen, argument=extra_args)


def stop_process(context: CommandContext, named: str, wait: bool) -> Deferred:
    """Stop processes on every address where they run."""
    meant = _names(lookup.processes(context.view, named))
    _check_others(meant)
    return Deferred(lambda request: DirectCommand(request, "stop", meant, wait=wait))


def rolling_restart(context: CommandContext, named: str, at_a_time: int, wait: bool) -> Deferred:
    """Restart those of some processes that run, so many at a time, until one fails."""
    meant = _restartable(context, named)
    if at_a_time < 1:
        raise CommandRejectedError(
            "BAD_ARGUMENTS",
            f"cannot restart {at_a_time} processes at a time: the number must be 1 or more",
        )
    running = [name for name in meant if _is_present(context, name)]
    if not running:
        raise CommandRejectedError(
            "NOT_RUNNING",
            f"{named} is not running on any host. Hint: start it with 'supvisors start {named}'",
        )
    _check_start(context)
    return _request("rolling_restart", wait, names=tuple(running), at_a_time=at_a_time)


# --- applications --------------------------------------------------------------------------


def start_application(
    context: CommandContext, strategy: str | int, name: str, wait: bool
) -> Deferred:
    """Start an application in the order of its rules."""
    _check_sequence(context, name)
    chosen = _starting(strategy)
    _check_start(context)
    return _request("start_application", wait, names=(name,), strategy=chosen)


def restart_application(
    context: CommandContext, strategy: str | int, name: str, wait: bool
) -> Deferred:
    """Stop an application, then start it, both in the order of its rules."""
    _check_sequence(context, name)
    chosen = _starting(strategy)
    _check_start(context)
    return _request("restart_application", wait, names=(name,), strategy=chosen)


def stop_application(context: CommandContext, name: str, wait: bool) -> Deferred:
    """Stop an application in the order of its rules, wherever it runs."""
    _check_managed(context, name)
    is_planned = any(plan.application == name for plan in context.view.plans)
    meant = _names(_members(context, name))
    is_held = all(lookup.wanted(context.view, "process", each) in HELD for each in meant)
    runs = any(status.addresses for status in _members(context, name))
    if not is_planned and not runs and is_held:
        raise CommandRejectedError(
            "NOT_RUNNING",
            f"no process of {name} is running or due to start: there is nothing to stop",
        )
    if context.view.master is None:  # stops go on without one, at once and not by rank
        return Deferred(lambda request: DirectCommand(request, "stop", meant, wait=wait))
    lookup.check_master(context.view)
    return _request("stop_application", wait, names=(name,))


# --- conflicts and the whole system --------------------------------------------------------


def conciliate(context: CommandContext, strategy: str | int) -> Deferred:
    """Resolve every conflict by a strategy."""
    chosen = lookup.strategy(ConciliationStrategy, "conciliation", strategy)
    chosen = chosen or context.strategies.conciliation
    if chosen is ConciliationStrategy.USER:
        raise CommandRejectedError("BAD_ARGUMENTS", refusals.USER_STRATEGY)
    if not context.view.conflicts:
        raise CommandRejectedError("FAILED", refusals.NO_CONFLICT)
    lookup.check_master(context.view)
    return _request("conciliate", wait=False, strategy=chosen.name)


def restart(context: CommandContext) -> Deferred:
    """Stop everything in the order of the rules, and restart every supervisord."""
    lookup.check_master(context.view)
    return _request("restart", wait=False)


def shutdown(context: CommandContext) -> Deferred:
    """Stop everything in the order of the rules, and shut every supervisord down."""
    lookup.check_master(context.view)
    return _request("shutdown", wait=False)


# --- what they share -----------------------------------------------------------------------


def _request(verb: RequestVerb, wait: bool, **wanted: Any) -> Deferred:
    return Deferred(lambda request: MasterRequest(request, Request(verb, **wanted), wait))


def _check_start(context: CommandContext) -> None:
    lookup.check_master(context.view)
    lookup.check_quorum(context.view)


def _starting(strategy: str | int) -> str:
    """Return the name of a starting strategy, '' for the one of the rules."""
    chosen = lookup.strategy(StartingStrategy, "starting", strategy)
    return chosen.name if chosen is not None else ""


def _check_args(
    context: CommandContext, meant: Sequence[str], extra_args: str, *, is_here: bool = False
) -> None:
    if len(extra_args) > EXTRA_ARGS_MAX:
        raise CommandRejectedError(
            "BAD_ARGUMENTS",
            f"the extra arguments are too long: the limit is {EXTRA_ARGS_MAX} characters",
        )
    for name in meant if extra_args else ():
        group, _, process = name.partition(":")
        allowed = context.rules.process(group, process).extra_args or context.strategies.extra_args
        refused = refusals.extra_arguments(name, allowed, is_here=is_here)
        if refused:
            raise CommandRejectedError("FAILED", refused)


def _startable(context: CommandContext, named: str) -> tuple[str, ...]:
    """Return the processes that are meant and may be started, at least one.

    A disabled one is left out of a group.

    Raises:
        CommandRejectedError: all that are meant are disabled, or there is none.
    """
    meant = _names(lookup.processes(context.view, named))
    enabled = tuple(n for n in meant if lookup.wanted(context.view, "process", n) != "disabled")
    if enabled:
        return enabled
    raise CommandRejectedError("FAILED", refusals.disabled(named))


def _restartable(context: CommandContext, named: str) -> tuple[str, ...]:
    """Return the processes that are meant; of the disabled ones those that run.

    The master leaves these as they are, and names them.

    Raises:
        CommandRejectedError: all that are meant are disabled, or one is an agent.
    """
    startable = _startable(context, named)
    meant = _names(lookup.processes(context.view, named))
    _check_others(meant)
    return tuple(name for name in meant if name in startable or _is_present(context, name))


def check_no_door(meant: Sequence[str]) -> None:
    """Refuse to shut the doors of all hosts with one word: the hooks would fall silent too."""
    if DOOR in meant:
        cure = (
            "use supervisorctl on one host instead, or remove http_port from that host's "
            "configuration"
        )
        raise CommandRejectedError(
            "FAILED",
            f"this would stop the HTTP server and notification hooks on every host. Hint: {cure}",
        )


def _check_others(meant: Sequence[str]) -> None:
    """Refuse to stop the agents: none could answer, and nobody would start them again."""
    check_no_door(meant)
    if AGENT in meant:
        raise CommandRejectedError(
            "FAILED",
            "the agent cannot be stopped or restarted through the cluster. Hint: run 'supvisors "
            f"stop {AGENT}' or 'supvisors restart {AGENT}' on the host itself, or use "
            "supervisorctl on that host",
        )


def _is_present(context: CommandContext, name: str) -> bool:
    return any(each.addresses for each in context.view.processes if lookup.name_of(each) == name)


def _names(statuses: Sequence[ProcessStatus]) -> tuple[str, ...]:
    return tuple(map(lookup.name_of, statuses))


def _members(context: CommandContext, application: str) -> list[ProcessStatus]:
    return [each for each in context.view.processes if each.application_name == application]


def _check_managed(context: CommandContext, application: str) -> None:
    """Refuse to sequence what no rule orders."""
    lookup.application(context.view, application)
    if not context.rules.is_managed(application):
        raise CommandRejectedError(
            "FAILED",
            f"{application} is not managed: the rules file does not define its start and stop "
            f"order. Add it to the rules file, or use '{application}:*' to start or stop its "
            "processes directly",
        )


def _check_sequence(context: CommandContext, application: str) -> None:
    """Refuse to start what has no order, or nobody in it."""
    _check_managed(context, application)
    names = [status.process_name for status in _members(context, application)]
    if all(context.rules.process(application, name).start_sequence <= 0 for name in names):
        raise CommandRejectedError(
            "FAILED",
            f"no process of {application} has a start_sequence above 0, so nothing would start. "
            f"Hint: set start_sequence in the rules file, or start '{application}:*'",
        )
