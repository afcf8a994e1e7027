"""Resolves the names in a command's parameters, and checks for a master and a quorum.

The error for an unknown name suggests a similar one, or else lists the valid names.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterable
from enum import StrEnum
from typing import TypeVar

from supvisors.agent.handlers.context import CommandContext, CommandRejectedError
from supvisors.core import ClusterView
from supvisors.core.cluster.system_state import ENDING
from supvisors.core.rulebook import RuleBook
from supvisors.core.view import Intent, IntentState
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    ApplicationStatus,
    ProcessStatus,
    SupvisorsState,
    namespec,
)
from supvisors.text.unknown_names import listed, unknown_name

_Strategy = TypeVar("_Strategy", bound=StrEnum)


def unknown(what: str, name: str, known: Iterable[str]) -> CommandRejectedError:
    """Return the error for an unknown name; `what` is its kind, such as 'host'."""
    return CommandRejectedError("BAD_NAME", unknown_name(what, name, known))


def name_of(status: ProcessStatus) -> str:
    """Return the namespec of a process."""
    return namespec(status.application_name, status.process_name)


def application(view: ClusterView, name: str) -> ApplicationStatus:
    """Return the status of an application.

    Raises:
        CommandRejectedError: the application or its state is unknown.
    """
    for status in view.applications:
        if status.application_name == name:
            return status
    if any(status.application_name == name for status in view.processes):
        raise CommandRejectedError(
            "FAILED",
            f"the state of {name} is unknown, because this host cannot reach any director. "
            "Hint: run 'supvisors status' to see why",
        )
    raise unknown("application", name, (a.application_name for a in view.applications))


def processes(view: ClusterView, named: str) -> list[ProcessStatus]:
    """Return the processes that match a namespec.

    As in Supervisor, `group:` or `group:*` means a whole group, and `name` means `name:name`. If
    there is no such process, `name` means the group, and `group:program` all of its `numprocs`.

    Raises:
        CommandRejectedError: no process matches.
    """
    group, name = _parts(named)
    members = [status for status in view.processes if status.application_name == group]
    if found := [status for status in members if name in ("*", status.process_name)]:
        return found

    if members and ":" not in named:
        return members

    infos = (each.info for each in view.infos if each.info.group == group)
    if names := {info.name for info in infos if info.program == name}:
        return [status for status in members if status.process_name in names]

    if ":" in named and name != "*":
        raise unknown("process", named, map(name_of, view.processes))
    groups = {status.application_name for status in view.processes}
    # A process in a group is often typed without the group.
    short_names = {status.process_name: name_of(status) for status in reversed(view.processes)}
    text = unknown_name("program or application", group, groups, short_names)
    raise CommandRejectedError("BAD_NAME", text)


def as_namespec(name: str) -> str:
    """Return `group:*` for the name of an application, and a namespec unchanged."""
    return name if ":" in name else f"{name}:*"


def namespecs(view: ClusterView, name: str) -> list[str]:
    """Return the processes of an application or a namespec, or raise `CommandRejectedError`."""
    return [name_of(status) for status in processes(view, as_namespec(name))]


def is_application(view: ClusterView, rules: RuleBook, name: str) -> bool:
    """Return whether a name is an application in the rules, and not just one `[program:name]`."""
    names = [status.process_name for status in view.processes if status.application_name == name]
    return ":" not in name and rules.is_managed(name) and names != [name]


def one_process(context: CommandContext, named: str) -> ProcessStatus:
    """Return the single process that a namespec identifies.

    Raises:
        CommandRejectedError: no process matches, or the namespec means a whole group.
    """
    known = context.why(named)
    if known is not None and name_of(known.status) == named:
        return known.status
    view = context.view
    found = processes(view, named)
    if is_group(named) or len(found) > 1:
        names = listed(list(map(name_of, found)))
        raise CommandRejectedError(
            "BAD_NAME",
            f"'{named}' is a group, but this command needs a single process. "
            f"Hint: choose one of {names}",
        )
    return found[0]


def is_group(named: str) -> bool:
    """Return whether a namespec means a whole group."""
    return _parts(named)[1] == "*"


def _parts(named: str) -> tuple[str, str]:
    group, colon, name = named.partition(":")
    return group, name or ("*" if colon else group)


def enabled(view: ClusterView, names: Iterable[str]) -> tuple[str, ...]:
    """Return those of some processes that are not disabled."""
    return tuple(name for name in names if desired_state(view, "process", name) != "disabled")


def check_address(addresses: Collection[AddressStatus], name: str) -> AddressState:
    """Return the state of a host, or raise `CommandRejectedError` if no host has this name."""
    for status in addresses:
        if status.address_name == name:
            return status.state
    raise unknown("host", name, [status.address_name for status in addresses])


def strategy(kinds: type[_Strategy], what: str, name_or_number: str | int) -> _Strategy | None:
    """Return the strategy with a given name or number, or None for ''.

    Names are case-insensitive. Numbers count from 0, in the order that `get_strategies` returns.

    Args:
        what: the kind of strategy, for the error message.

    Raises:
        CommandRejectedError: there is no such strategy.
    """
    members = list(kinds)
    text = str(name_or_number).strip()
    if not text:
        return None
    for number, member in enumerate(members):
        if text.upper() == member.name or text == str(number):
            return member
    known = ", ".join(f"{number} {member.name}" for number, member in enumerate(members))
    raise CommandRejectedError(
        "BAD_ARGUMENTS",
        f"unknown {what} strategy '{text}'. Hint: choose one of {known}, or omit it to use the "
        "configured strategy",
    )


def intent_of(view: ClusterView, kind: str, name: str) -> Intent | None:
    """Return the operator's request (such as a stop or drain) for a process or host, or None."""
    first = bisect_left(view.intents, (kind, name), key=lambda each: (each.kind, each.name))
    whole = (each for each in view.intents[first : first + 1] if not each.address)
    return next((each for each in whole if (each.kind, each.name) == (kind, name)), None)


def desired_state(view: ClusterView, kind: str, name: str) -> IntentState:
    """Return the state that was requested for a process or host, or 'auto' if there is none."""
    intent = intent_of(view, kind, name)
    return intent.wanted if intent is not None else "auto"


def check_master(view: ClusterView, alternative: str = "") -> None:
    """Raise `CommandRejectedError` if there is no master, or the cluster is shutting down.

    Args:
        alternative: a sentence about what the operator can do if no master is to be expected.
    """
    if view.supvisors.state in (*ENDING, SupvisorsState.SHUTDOWN):
        raise CommandRejectedError(
            "SHUTDOWN_STATE",
            f"Supvisors is {view.supvisors.state.name} and accepts no new commands. Hint: try "
            "again when it is back in operation",
        )
    if view.master is None:
        raise _without_master(view, "no master", alternative)


def check_quorum(view: ClusterView, alternative: str = "") -> None:
    """Raise `CommandRejectedError` if too few hosts are RUNNING to form a quorum."""
    if not view.has_quorum:
        raise _without_master(view, "no quorum", alternative)


def _without_master(view: ClusterView, problem: str, alternative: str) -> CommandRejectedError:
    text = view.why_no_master or (
        f"{problem}. Hint: run 'supvisors status' to see which hosts are missing"
    )
    if view.needs_recovery and alternative:
        text += f". {alternative}"
    return CommandRejectedError("FAILED", text, not_yet=view.has_quorum)
