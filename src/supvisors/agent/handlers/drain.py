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


def hosts_in(name: str) -> list[str]:
    """Return the distinct hosts that the argument of a drain names."""
    return list(dict.fromkeys(each.strip() for each in name.split(",")))


def drain(context: CommandContext, name: str, wait: bool) -> Deferred[bool]:
    """Move the managed programs of some hosts to others, and start no more programs on them."""
    view = context.view
    named = hosts_in(name)
    for host in named:
        lookup.check_address(view.addresses, host)

    hosts = [each for each in named if lookup.desired_state(view, "address", each) != "drained"]
    if not hosts:
        raise CommandRejectedError(
            "FAILED",
            f"{', '.join(named)} {'are' if len(named) > 1 else 'is'} already drained. Hint: run "
            f"'supvisors undrain {' '.join(named)}' to undo that",
        )
    lookup.check_master(view)
    lookup.check_quorum(view)
    return to_master(Drain(tuple(hosts)), wait)


def undrain(context: CommandContext, name: str) -> Deferred[bool]:
    """Allow programs to be started on a drained host again."""
    lookup.check_address(context.addresses, name)
    if lookup.desired_state(context.view, "address", name) != "drained":
        raise CommandRejectedError("FAILED", f"{name} is not drained: there is nothing to undo")
    return to_master(Undrain((name,)))
