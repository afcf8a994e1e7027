"""`drain` and `undrain`."""

from __future__ import annotations

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    to_master,
)
from supvisors.core.operators.commands.drain import Drain, Undrain
from supvisors.domain.name_lists import names_are


def hosts_in(context: CommandContext, name: str) -> list[str]:
    """Return the distinct hosts that an argument names, or raise `CommandRejectedError`."""
    hosts = list(dict.fromkeys(each.strip() for each in name.split(",")))
    for host in hosts:
        lookup.check_address(context.addresses, host)
    return hosts


def drain(context: CommandContext, name: str, wait: bool) -> Deferred[bool]:
    """Move the managed programs of some hosts to others, and start no more programs on them."""
    view = context.view
    named = hosts_in(context, name)
    if not (hosts := [each for each in named if not _is_drained(context, each)]):
        raise CommandRejectedError(
            "FAILED",
            f"{names_are(named)} already drained. Hint: run 'supvisors undrain {' '.join(named)}' "
            "to undo that",
        )
    lookup.check_master(view)
    lookup.check_quorum(view)
    return to_master(Drain(tuple(hosts)), wait)


def undrain(context: CommandContext, name: str) -> Deferred[bool]:
    """Allow programs to be started on some drained hosts again."""
    named = hosts_in(context, name)
    if not (hosts := [each for each in named if _is_drained(context, each)]):
        raise CommandRejectedError(
            "FAILED", f"{names_are(named)} not drained: there is nothing to undo"
        )
    return to_master(Undrain(tuple(hosts)))


def _is_drained(context: CommandContext, host: str) -> bool:
    return lookup.desired_state(context.view, "address", host) == "drained"
